"""The member registry: a machine stays a member until a user removes it."""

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
from priomon_core.config import SECOND
from priomon_core.errors import MemberError
from priomon_core.state.messages import State
from tests.support.core_cluster import CoreCluster
from tests.support.member_cluster import NOON, MemberCluster


def test_machine_that_stays_off_after_a_power_cut_is_still_a_member() -> None:
    harness = MemberCluster(4)
    harness.run(20)
    harness.cluster.crash("n0", "n1", "n2", "n3")
    harness.cluster.run(600)
    for name in ("n0", "n1", "n2"):
        harness.start(name, generation=2)
    harness.run(20)
    assert harness.agree("n0", "n1", "n2", "n3")
    for name in ("n0", "n1", "n2"):
        (absent,) = harness.registries[name].absent()
        assert (absent.name, absent.heard, absent.away) == ("n3", NOON + 20, False)


def test_last_seen_is_never_in_the_future_when_the_clock_is_behind() -> None:
    cluster = CoreCluster(2)
    cluster.run(5)
    registry = MemberRegistry(
        cluster.members["n0"].node, [nas := Member("nas", 1, "10.9.9.9:7946", (), NOON - 900, NOON)]
    )
    for clock in (0, 60):
        registry.update(cluster.now, clock)
        assert registry.last_seen(nas) == 5 * SECOND
        cluster.run(60)


def test_full_registry_evicts_the_members_that_have_been_absent_longest(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("priomon_core.cluster.members.MAX_MEMBERS", 4)
    cluster = CoreCluster(2)
    gone = [
        Member(f"gone-{i}", 1, "10.9.9.9:7946", (), NOON - 900, NOON - 10 * i) for i in range(9)
    ]
    cluster.run(5)
    registry = MemberRegistry(cluster.members["n0"].node, gone)
    registry.update(cluster.now, NOON)
    assert sorted(registry.members) == ["gone-0", "gone-1", "n0", "n1"]


def test_nodes_without_saved_state_learn_of_missing_members() -> None:
    harness = MemberCluster(4, loss=0.1)
    harness.run(20)
    harness.cluster.crash("n3")
    harness.run(SHARE_DELAY_SECONDS + SHARE_JITTER_SECONDS + 30)
    for name in ("n0", "n1", "n2"):
        harness.cluster.crash(name)
        harness.start(name, generation=2, without_state=name == "n1")
        harness.run(10)
    harness.start("n4")
    harness.run(30)
    assert harness.agree("n0", "n1", "n2", "n3", "n4")
    assert harness.registries["n4"].absent()[0].heard == pytest.approx(NOON + 20, abs=30)


def test_dead_node_stays_a_member_after_its_tombstone_expires() -> None:
    harness = MemberCluster(3, tombstone=30 * SECOND)
    harness.run(10)
    harness.cluster.crash("n2")
    harness.run(150)
    assert harness.agree("n0", "n1", "n2")
    assert [member.name for member in harness.registries["n0"].absent()] == ["n2"]


def test_removed_member_rejoins_only_when_it_restarts() -> None:
    harness = MemberCluster(5)
    harness.run(20)
    harness.cluster.crash("n3", "n4")
    harness.run(20)
    with pytest.raises(MemberError, match="n1 is still running"):
        harness.registries["n0"].remove("n1", harness.cluster.now)
    harness.registries["n0"].remove("n4", harness.cluster.now)
    harness.run(10)
    assert harness.agree("n0", "n1", "n2", "n3")
    with pytest.raises(MemberError, match="not a member"):
        harness.registries["n1"].remove("n4", harness.cluster.now)
    harness.start("n3", generation=2)  # n3 missed the removal, so its saved registry has all five
    harness.run(20)
    assert harness.agree("n0", "n1", "n2", "n3")
    harness.start("n4", generation=2)
    harness.run(20)
    assert harness.agree("n0", "n1", "n2", "n3", "n4")
    harness.cluster.crash("n4")
    harness.run(20)
    assert harness.agree("n0", "n1", "n2", "n3", "n4")


def test_member_removed_during_a_partition_is_restored_when_the_partition_heals() -> None:
    harness = MemberCluster(5)
    harness.run(20)
    harness.cluster.split(["n0", "n1", "n2", "n3"], ["n4"])
    harness.run(30)
    harness.registries["n0"].remove("n4", harness.cluster.now)
    harness.run(5)
    assert harness.known()["n1"] == ["n0", "n1", "n2", "n3"]
    harness.cluster.heal()
    harness.run(60)
    harness.cluster.crash("n4")
    harness.run(60)
    assert harness.agree("n0", "n1", "n2", "n3", "n4")


def test_node_that_leaves_stays_a_member_unless_it_is_also_removed() -> None:
    harness = MemberCluster(4)
    harness.run(20)
    harness.cluster.leave("n2")
    harness.registries["n3"].remove("n3", harness.cluster.now)
    harness.cluster.leave("n3")
    harness.run(10)
    assert harness.agree("n0", "n1", "n2")
    assert harness.registries["n0"].members["n2"].away


def test_guest_member_is_dropped_after_leaving_or_timing_out() -> None:
    harness = MemberCluster(3)
    harness.run(10)
    registry = harness.registries["n0"]
    old = Member(
        "old", 1, "10.0.0.9:7946", (GUEST_TAG,), NOON, harness.clock - GUEST_TIMEOUT_SECONDS - 1
    )
    registry.members |= {
        "late": old._replace(name="late", heard=harness.clock),
        "gone": old._replace(name="gone", heard=harness.clock, away=True),
        "old": old,
    }
    harness.start("n3")  # the registry refreshes only when the roster changes
    harness.run(10)
    assert sorted(registry.members) == ["late", "n0", "n1", "n2", "n3"]
    registry.update(harness.cluster.now, harness.clock + GUEST_TIMEOUT_SECONDS)
    assert sorted(registry.members) == ["n0", "n1", "n2", "n3"]


def test_registry_writes_no_shared_state_while_all_members_are_present() -> None:
    harness = MemberCluster(5)
    harness.run(60)
    assert not any(member.node.stores.members for member in harness.cluster.members.values())


@pytest.mark.parametrize("tags", [(), ("role=db", "site=a b", "rack=" + "x" * 150, "room=1")])
def test_member_round_trips_as_text_except_for_tags_that_do_not_fit(tags: tuple[str, ...]) -> None:
    member = Member("Größe", 7, "[fd00::1]:7946", tags, NOON, NOON + 1, away=True)
    parsed = Member.from_text(member.name, member.to_text())
    assert parsed == member._replace(
        tags=tuple(tag for tag in tags if len(tag) < 100 and " " not in tag)
    )
    assert Member.from_text("n1", "what a later release writes") is None


def test_absent_member_is_suspect_first_and_then_dead() -> None:
    harness = MemberCluster(4)
    harness.run(20)
    harness.cluster.leave("n2")
    harness.run(2)
    harness.cluster.crash("n0", "n1", "n3")
    harness.cluster.run(600)
    for name in ("n0", "n1"):
        harness.start(name, generation=2)
    harness.run(RETURN_TIMEOUT_SECONDS - 5)

    def states(name: str) -> dict[str, State]:
        return {
            member.name: harness.registries[name].state(member, harness.cluster.now)
            for member in harness.registries[name].absent()
        }

    assert states("n0") == states("n1") == {"n2": State.LEFT, "n3": State.SUSPECT}
    harness.run(10)
    assert states("n0") == states("n1") == {"n2": State.LEFT, "n3": State.DEAD}
    harness.run(RETURN_TIMEOUT_SECONDS)
    harness.start("n4")
    harness.run(10)
    assert states("n4")["n3"] == State.DEAD, "others have missed it for long"


def test_node_without_a_majority_does_not_publish_missing_members() -> None:
    harness = MemberCluster(2)
    harness.run(20)
    harness.cluster.crash("n1")
    registry, store = harness.registries["n0"], harness.cluster.members["n0"].node.stores.members
    for may_share in (False, True):
        for _ in range(SHARE_DELAY_SECONDS + SHARE_JITTER_SECONDS + 20):
            harness.cluster.run(1)
            registry.update(harness.cluster.now, harness.clock, may_share)
        assert bool(store.find("missing", harness.cluster.now)) == may_share


def test_identities_are_read_again_only_after_a_change(monkeypatch) -> None:
    cluster = CoreCluster(2)
    cluster.run(5)
    node = cluster.members["n0"].node
    registry = MemberRegistry(node)
    registry.update(cluster.now, NOON)
    monkeypatch.setattr("priomon_core.cluster.members.Member", None)  # so that building one fails
    assert not registry.update(cluster.now, NOON)


def lone_registry(*members: Member):
    """Return the registry of the node n0, which has just started, and its member store."""
    node = CoreCluster(1).members["n0"].node
    registry = MemberRegistry(node, members)
    registry.update(0, NOON)
    return registry, node.stores.members


def absent(name: str, *tags: str) -> Member:
    return Member(name, 5, "10.0.0.9:7946", tags, NOON - 900, NOON - 600)


@pytest.mark.parametrize(("tags", "life"), [((), 366 * 86_400), ((GUEST_TAG,), 3600 - 720)])
def test_missing_member_is_shared_within_two_minutes_and_a_guest_only_for_its_hour(tags, life):
    registry, store = lone_registry(absent("db", *tags))
    registry.update(59 * SECOND, NOON + 59)
    assert len(store) == 0
    registry.update(120 * SECOND, NOON + 120)
    assert [entry.life for entry in store.find("missing db", 120 * SECOND)] == [life]


def test_removed_member_stays_removed_when_an_outdated_node_reports_it_missing():
    registry, store = lone_registry(absent("db"))
    assert not registry.is_last_member(0)
    registry.remove("db", 0)
    store.put(
        {"missing db": absent("db").to_text(), "missing web": "1 2 3 away nowhere:1"}, 0, None
    )
    registry.update(SECOND, NOON + 1)
    assert list(registry.members) == ["n0"]
    assert store.get("missing db", SECOND) is None
    assert [name for name in ("n0", "db", "web") if registry.is_removed(name, SECOND)] == ["db"]
    assert registry.is_last_member(SECOND)
    assert not lone_registry()[0].is_last_member(0)


@pytest.mark.parametrize("tags", [(), (GUEST_TAG,)])
def test_only_a_guest_removes_itself_when_it_leaves(tags):
    registry, store = lone_registry()
    registry.members["n0"] = registry.members["n0"]._replace(tags=tags)
    registry.leave(0)
    assert [entry.life for entry in store.find("removed n0", 0)] == [3600] * len(tags)
