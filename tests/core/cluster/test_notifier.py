"""Who tells people of an incident: one node, another if that fails, and nobody what is not true."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from priomon_core.cluster.incidents import CLUSTER, AlertDetails, NotificationLog, RecordState
from priomon_core.cluster.members import MemberRegistry
from priomon_core.cluster.notifier import (
    LEASE_PREFIX,
    LEASE_TIME_NS,
    REMINDER_INTERVAL_NS,
    RESOLVE_DELAY_NS,
    SEND_TIMEOUT_NS,
    Change,
    Notifier,
)
from priomon_core.cluster.outages import Outages
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from tests.support.core_cluster import CoreCluster, CoreMember

Opinions = dict[str, bool | None]


class People:
    """Asks every node once a second what it has to tell, and keeps what people `heard`: (seconds,
    from whom, changes).

    `rules` gives the opinions of a node beside those of outages. `channel` says what becomes of a
    message: whether it arrives, or None if the node never hears of it again. `roll` gives that of a
    node, if it keeps one.
    """

    def __init__(self, cluster: CoreCluster) -> None:
        self.cluster = cluster
        self.heard: list[tuple[float, str, list[Change]]] = []
        self.rules: Callable[[str], Opinions] = lambda name: {}
        self.channel: Callable[[str], bool | None] = lambda name: True
        self._voices: dict[int, tuple[Outages, Notifier]] = {}
        self.roll: Callable[[str], MemberRegistry | None] = lambda name: None

    def run(self, seconds: int) -> None:
        """Let time pass."""
        for _ in range(seconds):
            self.cluster.run(1)
            self.ask()

    def ask(self) -> None:
        """Ask all nodes now."""
        for name in self.cluster.live():
            self._ask(name, self.cluster.members[name])

    def _ask(self, name: str, member: CoreMember) -> None:
        now = self.cluster.now
        if id(member) not in self._voices:
            outages = Outages(member.node, self.roll(name))
            self._voices[id(member)] = outages, Notifier(member.node, outages)
        outages, notifier = self._voices[id(member)]
        changes = notifier.due_changes(outages.evaluate(now) | self.rules(name), now)
        if not changes:
            return
        arrives = self.channel(name)
        if arrives:
            self.heard.append((now / 1e9, name, changes))
            notifier.mark_sent(changes, now)
        elif arrives is not None:
            notifier.mark_failed(changes, now)

    @property
    def changes(self) -> list[Change]:
        """All that people heard."""
        return [change for _, _, changes in self.heard for change in changes]


def settled(count: int, seed: int = 1, loss: float = 0.1) -> People:
    """A cluster in which everybody knows everybody, and people who have heard nothing."""
    cluster = CoreCluster(count, seed, loss=loss)
    cluster.until(cluster.well, 60)
    people = People(cluster)
    people.run(12)
    assert not people.heard
    return people


def test_people_hear_once_of_a_crash_and_once_of_its_end() -> None:
    people = settled(8)
    people.cluster.crash("n5")
    people.run(40)
    assert people.changes == [("down n5", True)]
    people.cluster.start("n5", 2)
    people.run(50)
    assert len(people.heard) == 1
    people.run(60)
    assert people.changes == [("down n5", True), ("down n5", False)]
    people.run(200)
    assert len(people.heard) == 2


def test_another_node_tells_people_if_one_cannot_or_dies_meanwhile() -> None:
    people = settled(8)
    tried: list[str] = []

    def channel(name: str) -> bool | None:
        tried.append(name)
        if len(tried) == 2:
            people.cluster.crash(name)
            return None
        return len(tried) > 2

    people.channel = channel
    people.cluster.crash("n5")
    people.run(60)
    assert len(set(tried)) >= 3
    assert people.changes == [("down n5", True), (f"down {tried[1]}", True)]


def test_a_node_that_never_says_what_became_of_a_message_is_not_waited_for_for_ever() -> None:
    people = settled(5)
    tried: list[str] = []

    def channel(name: str) -> bool | None:
        tried.append(name)
        return True if len(tried) > 1 else None

    people.channel = channel
    people.rules = lambda name: {"disk n1": True}
    people.run(SEND_TIMEOUT_NS // SECOND)
    assert len(tried) == 1
    people.run(20)
    assert people.changes == [("disk n1", True)] and tried[0] != tried[1]


def test_a_node_that_missed_a_claim_leaves_people_to_the_node_that_is_telling_them() -> None:
    people = settled(5)
    tried: list[str] = []
    people.channel = lambda name: tried.append(name)
    people.rules = lambda name: {"disk n1": True}
    people.run(5)
    people.cluster.run(0.5)
    assert len(tried) == 1
    rival = next(name for name in people.cluster.members if [name] != tried)
    people.cluster.members[rival].node.notes.put(
        {f"{LEASE_PREFIX}disk": "claimed"}, people.cluster.now, LEASE_TIME_NS
    )
    people.run(SEND_TIMEOUT_NS // SECOND // 2)
    assert len(tried) == 1


def test_people_hear_of_a_node_that_is_cut_off_together_with_the_node_that_tells_its_end() -> None:
    people = settled(9)
    people.cluster.crash("n5")
    people.run(40)
    people.cluster.start("n5", 2)
    teller = people.heard[0][1]

    def channel(name: str) -> bool:
        if len(people.heard) == 1:
            people.cluster.split(
                [teller, "n5"],
                [other for other in people.cluster.members if other not in (teller, "n5")],
            )
        return True

    people.channel = channel
    people.run(100)
    assert people.changes[:2] == [("down n5", True), ("down n5", False)]
    assert sorted(people.changes[2:]) == sorted(
        [("cut-off", True), ("down n5", True), (f"down {teller}", True)]
    )


def test_a_node_that_is_cut_off_before_it_tells_an_end_leaves_it_to_the_others() -> None:
    people = settled(9)
    people.rules = lambda name: {"down web": True}
    people.run(15)
    teller = people.heard[0][1]
    people.rules = lambda name: {"down web": False}
    people.run(RESOLVE_DELAY_NS // SECOND)
    people.cluster.split([teller], [other for other in people.cluster.members if other != teller])
    for i in range(9):
        people.cluster.members[teller].node.notes.put(
            {"written meanwhile": f"{i}"}, people.cluster.now, 60 * SECOND
        )
    people.run(10)
    # It has noticed that it sees no majority.
    people.rules = lambda name: {"down web": None if name == teller else False}
    people.run(40)
    people.cluster.heal()
    people.run(100)
    assert people.changes.count(("down web", False)) == 1


def test_an_end_that_a_node_took_with_it_is_in_doubt() -> None:
    """It was cut off when it had told people.

    Another node is about to tell them too when the incident fires again.
    """
    people = settled(9)
    people.rules = lambda name: {"down web": True}
    people.run(15)
    teller = people.heard[0][1]
    others = [other for other in people.cluster.members if other != teller]

    def channel(name: str) -> bool:
        people.cluster.split([teller], others)
        return True

    people.channel = channel
    people.rules = lambda name: {"down web": False}
    people.run(RESOLVE_DELAY_NS // SECOND + 5)
    assert people.changes == [("down web", True), ("down web", False)]
    nodes = [people.cluster.members[name].node for name in others]
    while not any(
        NotificationLog(node.notes).announcer_of("down web", people.cluster.now) == node.replica.key
        for node in nodes
    ):
        people.run(1)
    people.rules = lambda name: {"down web": None if name == teller else True}
    people.run(15)
    assert (
        people.changes.count(("down web", False)) == 1
        and people.changes.count(("down web", True)) == 2
    )


def test_an_incident_that_fires_again_before_its_end_is_told_goes_on_for_people() -> None:
    people = settled(5)
    people.rules = lambda name: {"disk n1": True}
    people.run(10)
    teller = people.heard[0][1]
    people.rules = lambda name: {"disk n1": False}
    notes = people.cluster.members[teller].node.notes
    while NotificationLog(notes).announcer_of("disk n1", people.cluster.now) is None:
        people.run(1)
    assert len(people.heard) == 1
    people.rules = lambda name: {"disk n1": True}
    people.run(5)
    people.cluster.crash(teller)
    people.run(200)
    assert people.changes == [("disk n1", True), (f"down {teller}", True)]


@pytest.mark.parametrize("seed", range(3))
def test_a_majority_gives_one_list_and_a_minority_says_that_it_is_cut_off(seed: int) -> None:
    people = settled(9, seed)
    inside, outside = ["n0", "n2", "n4", "n6"], ["n1", "n3", "n5", "n7", "n8"]
    people.cluster.split(inside, outside)
    people.run(60)
    assert sorted(people.changes) == [
        ("cut-off", True),
        *((f"down {name}", True) for name in inside),
    ]
    assert all(
        (name in inside) == (changes[0][0] == "cut-off") for _, name, changes in people.heard
    )
    assert len(people.heard) <= 3
    people.cluster.heal()
    people.run(150)
    assert sorted(people.changes[5:]) == [
        ("cut-off", False),
        *((f"down {name}", False) for name in inside),
    ]


def test_a_cluster_may_lose_most_of_its_nodes_one_after_the_other() -> None:
    people = settled(7)
    for i in range(6):
        people.cluster.crash(f"n{i}")
        people.run(40)
    assert people.changes == [(f"down n{i}", True) for i in range(6)]


@pytest.mark.parametrize(
    ("count", "sides"), [(2, [["n0"], ["n1"]]), (4, [["n0", "n1"], ["n2", "n3"]])]
)
def test_of_two_halves_one_speaks_for_the_majority_and_of_two_nodes_each_tells_of_the_other(
    count: int, sides: list[list[str]]
) -> None:
    people = settled(count)
    people.cluster.split(*sides)
    people.run(60)
    if count == 2:
        assert sorted(people.changes) == [("down n0", True), ("down n1", True)]
    else:
        cut_off = next(side for side in sides if f"down {side[0]}" in dict(people.changes))
        assert sorted(people.changes) == [
            ("cut-off", True),
            *((f"down {name}", True) for name in cut_off),
        ]


def test_nodes_that_disagree_do_not_contradict_each_other() -> None:
    people = settled(6)
    people.rules = lambda name: {"disk n1": name == "n3"}
    people.run(600)
    assert people.changes == [("disk n1", True)]
    people.rules = lambda name: {"disk n1": False}
    people.run(70)
    assert people.changes == [("disk n1", True), ("disk n1", False)]


def test_an_incident_that_comes_and_goes_makes_no_storm() -> None:
    people = settled(5)
    fires = False

    people.rules = lambda name: {"disk n1": fires}
    for _ in range(40):
        fires = not fires
        people.run(90)
    assert len(people.heard) <= 10


def test_a_restarted_cluster_member_does_not_repeat_what_people_know() -> None:
    people = settled(5)
    people.rules = lambda name: {"disk n1": True}
    people.run(10)
    for i in range(5):
        people.cluster.crash(f"n{i}")
        people.cluster.start(f"n{i}", 2)
        people.run(30)
    assert people.changes == [("disk n1", True)]


def test_people_are_reminded_of_a_dead_node_once_a_day_by_another_node_if_the_first_has_gone() -> (
    None
):
    people = settled(5)
    people.rules = lambda name: {"down web": True, "disk n1": True}
    people.run(10)
    teller = next(name for _, name, changes in people.heard if changes == [("down web", True)])

    def almost_a_day_later(seconds: int) -> None:
        people.heard.clear()
        now, store = people.cluster.now, people.cluster.members[teller].node.stores.incidents
        store.put(
            {entry.key: entry.text for entry in store.find("told ", now)},
            now,
            None,
            age=REMINDER_INTERVAL_NS // SECOND - seconds,
        )

    almost_a_day_later(20)
    people.run(15)
    assert not people.heard
    people.run(25)
    assert [(name, changes) for _, name, changes in people.heard] == [
        (teller, [("down web", True)])
    ]
    almost_a_day_later(60)
    people.run(3)
    people.cluster.crash(teller)
    people.run(90)
    assert sorted(people.changes) == sorted([(f"down {teller}", True), ("down web", True)])
    people.heard.clear()
    people.rules = lambda name: {"down web": False, "disk n1": True}
    # Reminders do not make it wait as if the node had been down often.
    people.run(RESOLVE_DELAY_NS // SECOND + 30)
    assert people.changes == [("down web", False)]


def test_one_living_node_keeps_what_people_know_and_no_audience_knows_what_another_was_told() -> (
    None
):
    people = settled(6)
    people.rules = lambda name: {"disk n1": True}
    people.run(10)
    ((_, teller, _),) = people.heard
    told = {
        name: Notifier(member.node, Outages(member.node))
        for name, member in people.cluster.members.items()
    }
    said = {"disk n1": AlertDetails("critical", 1_797_531_862)}
    told[teller].log.record({"disk n1": RecordState.RESOLVED}, people.cluster.now)
    told[teller].log.record({"disk n1": RecordState.FIRING}, people.cluster.now, said)

    def keepers(seconds: int) -> list[str]:
        found = []
        for _ in range(seconds):
            people.cluster.run(1)
            found = [
                name for name in people.cluster.live() if told[name].adopt_all(people.cluster.now)
            ]
        return found

    assert keepers(10) == [teller]
    people.cluster.crash(teller)
    (heir,) = keepers(40)
    assert told[heir].log.get("disk n1", people.cluster.now).details == said["disk n1"]
    assert (
        Notifier(
            people.cluster.members[heir].node, Outages(people.cluster.members[heir].node), CLUSTER
        ).adopt_all(people.cluster.now)
        == []
    )


def test_an_incident_that_no_note_can_name_is_refused() -> None:
    people = settled(1)
    people.rules = lambda name: {"disk " + "x" * 300: True}
    with pytest.raises(SettingError, match="too long"):
        people.run(3)


def test_an_end_that_waits_for_others_does_not_keep_people_from_hearing_news() -> None:
    people = settled(5)
    people.rules = lambda name: {"disk n1": True}
    people.run(10)
    teller = people.heard[0][1]
    people.rules = lambda name: {"disk n1": False, "disk n2": None}
    people.run(RESOLVE_DELAY_NS // SECOND + 3)
    people.rules = lambda name: {"disk n1": False, "disk n2": None, "disk n3": name != teller}
    people.run(10)
    assert people.changes == [("disk n1", True), ("disk n3", True)]
    people.run(20)
    assert people.changes[2:] == [("disk n1", False)]
