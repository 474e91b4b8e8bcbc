"""Who belongs to the cluster: everybody who was ever met, until a person removes them."""

from __future__ import annotations

import pytest

from priomon_core.cluster.members import (
    GUEST_TAG,
    GUEST_TIMEOUT_SECONDS,
    RETURN_TIMEOUT_SECONDS,
    SHARE_DELAY_SECONDS,
    SHARE_JITTER_SECONDS,
    Member,
    MemberRegistry,
)
from priomon_core.compat.notes import Note
from priomon_core.config import SECOND
from priomon_core.errors import MemberError
from priomon_core.messages import State
from tests.support.core_cluster import CoreCluster

NOON = 1_800_000_000  # when the clusters of these tests begin (Unix seconds)


class Members:
    """A cluster whose nodes keep a roll.

    `stored` and `notes` are what each of them finds again after a restart.
    """

    def __init__(self, names: int, **settings: object) -> None:
        self.cluster = CoreCluster(names, **settings)  # type: ignore[arg-type]
        self.rolls = {
            name: MemberRegistry(self.cluster.members[name].node) for name in self.cluster.members
        }
        self.stored: dict[str, list[Member]] = {}
        self.notes: dict[str, list[Note]] = {}

    def run(self, seconds: int) -> None:
        for _ in range(seconds):
            self.cluster.run(1)
            for name in self.cluster.live():
                self.rolls[name].update(self.cluster.now, self.clock)
                self.stored[name] = self.rolls[name].snapshot(self.clock)
                self.notes[name] = self.cluster.members[name].node.notes.lasting(self.cluster.now)

    @property
    def clock(self) -> int:
        return NOON + self.cluster.now // SECOND

    def start(self, name: str, generation: int = 1, forgetful: bool = False) -> None:
        member = self.cluster.start(name, generation)
        self.rolls[name] = MemberRegistry(
            member.node, () if forgetful else self.stored.get(name, ())
        )
        for note in () if forgetful else self.notes.get(name, ()):
            member.node.notes.restore(note, self.cluster.now)

    def known(self) -> dict[str, list[str]]:
        """The members that each running node knows."""
        return {name: sorted(self.rolls[name].members) for name in self.cluster.live()}

    def agree(self, *names: str) -> bool:
        return all(known == sorted(names) for known in self.known().values())


def test_after_a_power_cut_a_machine_that_stays_away_is_still_a_member() -> None:
    it = Members(4)
    it.run(20)
    it.cluster.crash("n0", "n1", "n2", "n3")
    it.cluster.run(600)
    for name in ("n0", "n1", "n2"):
        it.start(name, generation=2)
    it.run(20)
    assert it.agree("n0", "n1", "n2", "n3")
    for name in ("n0", "n1", "n2"):
        (absent,) = it.rolls[name].absent()
        assert (absent.name, absent.heard, absent.away) == ("n3", NOON + 20, False)


def test_a_clock_that_is_behind_puts_nobody_into_the_future() -> None:
    cluster = CoreCluster(2)
    cluster.run(5)
    roll = MemberRegistry(
        cluster.members["n0"].node, [nas := Member("nas", 1, "10.9.9.9:7946", (), NOON - 900, NOON)]
    )
    for clock in (0, 60):
        roll.update(cluster.now, clock)
        assert roll.last_seen(nas) == 5 * SECOND
        cluster.run(60)


def test_the_roll_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    """Whatever names come and go: those are dropped that have been missing for longest."""
    monkeypatch.setattr("priomon_core.cluster.members.MAX_MEMBERS", 4)
    cluster = CoreCluster(2)
    gone = [
        Member(f"gone-{i}", 1, "10.9.9.9:7946", (), NOON - 900, NOON - 10 * i) for i in range(9)
    ]
    cluster.run(5)
    roll = MemberRegistry(cluster.members["n0"].node, gone)
    roll.update(cluster.now, NOON)
    assert sorted(roll.members) == ["gone-0", "gone-1", "n0", "n1"]


def test_a_newcomer_and_one_without_a_memory_hear_of_the_missing() -> None:
    it = Members(4, loss=0.1)
    it.run(20)
    it.cluster.crash("n3")
    it.run(SHARE_DELAY_SECONDS + SHARE_JITTER_SECONDS + 30)
    for name in ("n0", "n1", "n2"):
        it.cluster.crash(name)
        it.start(name, generation=2, forgetful=name == "n1")
        it.run(10)
    it.start("n4")
    it.run(30)
    assert it.agree("n0", "n1", "n2", "n3", "n4")
    assert it.rolls["n4"].absent()[0].heard == pytest.approx(NOON + 20, abs=30)


def test_a_member_outlives_its_tombstone() -> None:
    it = Members(3, tombstone=30 * SECOND)
    it.run(10)
    it.cluster.crash("n2")
    it.run(150)
    assert it.agree("n0", "n1", "n2")
    assert [member.name for member in it.rolls["n0"].absent()] == ["n2"]


def test_who_was_removed_stays_away_though_an_old_roll_returns_and_is_back_once_it_starts() -> None:
    it = Members(5)
    it.run(20)
    it.cluster.crash("n3", "n4")
    it.run(20)
    with pytest.raises(MemberError, match="n1 is still running"):
        it.rolls["n0"].remove("n1", it.cluster.now)
    it.rolls["n0"].remove("n4", it.cluster.now)
    it.run(10)
    assert it.agree("n0", "n1", "n2", "n3")
    with pytest.raises(MemberError, match="not a member"):
        it.rolls["n1"].remove("n4", it.cluster.now)
    it.start("n3", generation=2)  # it did not hear of that, and its roll has all five
    it.run(20)
    assert it.agree("n0", "n1", "n2", "n3")
    it.start("n4", generation=2)
    it.run(20)
    assert it.agree("n0", "n1", "n2", "n3", "n4")
    it.cluster.crash("n4")
    it.run(20)
    assert it.agree("n0", "n1", "n2", "n3", "n4")


def test_a_node_that_lives_objects_to_its_removal_during_a_partition() -> None:
    it = Members(5)
    it.run(20)
    it.cluster.split(["n0", "n1", "n2", "n3"], ["n4"])
    it.run(30)
    it.rolls["n0"].remove("n4", it.cluster.now)
    it.run(5)
    assert it.known()["n1"] == ["n0", "n1", "n2", "n3"]
    it.cluster.heal()
    it.run(60)
    it.cluster.crash("n4")
    it.run(60)
    assert it.agree("n0", "n1", "n2", "n3", "n4")


def test_a_goodbye_is_no_end_unless_the_machine_says_so() -> None:
    it = Members(4)
    it.run(20)
    it.cluster.leave("n2")
    it.rolls["n3"].remove("n3", it.cluster.now)
    it.cluster.leave("n3")
    it.run(10)
    assert it.agree("n0", "n1", "n2")
    assert it.rolls["n0"].members["n2"].away


def test_guests_come_and_go() -> None:
    it = Members(3)
    it.run(10)
    roll = it.rolls["n0"]
    old = Member(
        "old", 1, "10.0.0.9:7946", (GUEST_TAG,), NOON, it.clock - GUEST_TIMEOUT_SECONDS - 1
    )
    roll.members |= {
        "late": old._replace(name="late", heard=it.clock),
        "gone": old._replace(name="gone", heard=it.clock, away=True),
        "old": old,
    }
    it.start("n3")  # something has to change, or nobody looks
    it.run(10)
    assert sorted(roll.members) == ["late", "n0", "n1", "n2", "n3"]
    it.run(GUEST_TIMEOUT_SECONDS)
    assert sorted(roll.members) == ["n0", "n1", "n2", "n3"]


def test_nothing_is_sent_while_all_are_there() -> None:
    it = Members(5)
    it.run(60)
    assert not any(member.node.notes for member in it.cluster.members.values())


@pytest.mark.parametrize("tags", [(), ("role=db", "site=a b", "rack=" + "x" * 150, "room=1")])
def test_a_note_says_all_that_fits(tags: tuple[str, ...]) -> None:
    member = Member("Größe", 7, "[fd00::1]:7946", tags, NOON, NOON + 1, away=True)
    told = Member.from_text(member.name, member.to_text())
    assert told == member._replace(
        tags=tuple(tag for tag in tags if len(tag) < 100 and " " not in tag)
    )
    assert Member.from_text("n1", "what a later release writes") is None


def test_who_does_not_come_back_is_first_missed_and_then_down() -> None:
    it = Members(4)
    it.run(20)
    it.cluster.leave("n2")
    it.run(2)
    it.cluster.crash("n0", "n1", "n3")
    it.cluster.run(600)
    for name in ("n0", "n1"):
        it.start(name, generation=2)
    it.run(RETURN_TIMEOUT_SECONDS - 5)

    def states(name: str) -> dict[str, State]:
        return {
            member.name: it.rolls[name].state(member, it.cluster.now)
            for member in it.rolls[name].absent()
        }

    assert states("n0") == states("n1") == {"n2": State.LEFT, "n3": State.SUSPECT}
    it.run(10)
    assert states("n0") == states("n1") == {"n2": State.LEFT, "n3": State.DEAD}
    it.run(RETURN_TIMEOUT_SECONDS)
    it.start("n4")
    it.run(10)
    assert states("n4")["n3"] == State.DEAD, "others have missed it for long"


def test_who_sees_no_majority_writes_nothing_of_the_missing() -> None:
    it = Members(2)
    it.run(20)
    it.cluster.crash("n1")
    roll, notes = it.rolls["n0"], it.cluster.members["n0"].node.notes
    for tells in (False, True):
        for _ in range(SHARE_DELAY_SECONDS + SHARE_JITTER_SECONDS + 20):
            it.cluster.run(1)
            roll.update(it.cluster.now, it.clock, tells)
        assert bool(notes.find("missing", it.cluster.now)) == tells
