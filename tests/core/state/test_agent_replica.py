"""`AgentReplica`: slots in key order, generations, and limits."""

from ipaddress import IPv4Address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import SECOND
from priomon_core.errors import VersionOverflowError
from priomon_core.metrics import BUILT_IN, CPU, Metric
from priomon_core.state import replica as replica_module
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Push, Update, decode_age, introduction_overhead
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import MAX_VERSION, level_size
from tests.support.datagrams import entries_of, introduce

HOME = Address("10.0.0.1", 7946)
ME = Identity("me", 5, HOME)


@given(st.lists(st.tuples(st.integers(0, 5), st.integers(1, 4)), max_size=30))
def test_replica_keeps_only_the_highest_generation_of_each_node_name(
    introductions: list[tuple[int, int]],
) -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    for name, generation in introductions:
        introduce(
            replica,
            Identity(f"n{name}", generation, Address(f"10.0.0.{generation}", 1)),
            generation,
        )
    best: dict[str, int] = {"me": 1}
    for name, generation in introductions:
        best[f"n{name}"] = max(generation, best.get(f"n{name}", 0))
    values = replica.values
    found = {values.identity(slot).name: version for slot, version in enumerate(replica.versions)}
    assert found == best
    assert list(values.keys) == sorted(values.keys) and len(values.keys) == len(
        replica.versions
    ) == len(best)
    assert values.keys[replica.own] == ME.key
    assert replica.roster == (len(best), sum(values.keys) % (1 << 32))
    for slot, version in enumerate(replica.versions):
        assert values.changes(slot, 0, version) == ((0, version),)
        assert values.introduction[slot] == introduction_overhead(values.identity(slot))


def test_rejecting_an_old_generation_frees_its_storage_in_the_replica() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    old, new = Identity("other", 1, HOME), Identity("other", 2, Address("10.9.9.9", 1))
    introduce(replica, new, 1)
    assert (
        replica.slot(old.key) is not None
    )  # as if from the digest of a node that missed the restart
    assert introduce(replica, old, 9) is None
    assert replica.latest.find(old.key) is None
    assert replica.latest.current("other") == new


def test_conflicting_identity_for_a_known_node_is_flagged_and_not_applied() -> None:
    """Either identity could be false, and only the origin knows which."""
    replica = AgentReplica(ME, BUILT_IN)
    other = Identity(
        "other", 1, HOME, format_description((*BUILT_IN, Metric("queue", "jobs", 5.0)))
    )
    slot = introduce(replica, other, 1)
    assert slot is not None
    replica.values.store(slot, Update(2, 0, ((0, 7), (4, 9))), 0)
    for false in (
        Identity("other", 1, Address("2001:db8::9", 99), other.about),
        Identity("other", 1, HOME),
    ):
        replica.contested.clear()
        assert replica.introduce(false) is None
        assert replica.contested.keys() == {other.key}
    assert replica.values.identity(slot) == other
    assert replica.values.changes(slot, 0, 2) == ((0, 7), (4, 9))


def test_own_identity_stays_indexed_after_a_node_with_the_same_name_is_removed() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    younger = Identity("me", ME.generation + 4, Address("10.9.9.9", 1))
    introduce(replica, younger, 1)
    replica.introduce(Identity(ME.full_name, 9, ME.address))
    replica.tidy()  # never gets a version
    assert replica.latest.generations_of(replica.identity) == [younger, replica.identity]
    assert replica.latest.at(ME.address) == ME.key


@pytest.mark.parametrize("generation", [4, 5, 6])
def test_received_identity_never_overwrites_the_local_identity(generation: int) -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    introduce(replica, Identity("me", generation, Address("6.6.6.6", 6)), 9)
    assert replica.values.keys[replica.own] == ME.key == replica.key
    assert replica.values.identity(replica.own) == ME and replica.versions[replica.own] == 1


def test_full_replica_refuses_new_origins(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replica_module, "MAX_ORIGINS", 3)
    replica = AgentReplica(ME, BUILT_IN)
    a, b, c = (Identity(name, 1, HOME) for name in "abc")
    assert introduce(replica, a, 1) is not None and introduce(replica, b, 1) is not None
    assert replica.slot(c.key) is None and introduce(replica, c, 1) is None
    assert replica.slot(a.key) == replica.latest.find(a.key)
    # The new generation takes the slot of the old one.
    assert introduce(replica, Identity("a", 2, HOME), 1) is not None


def test_origin_whose_key_is_stored_without_data_is_not_counted_as_known() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    assert replica.roster == (0, 0)
    replica.publish(((0, 1),), 0)
    assert replica.roster == (1, ME.key)
    slot = replica.slot(ME.key ^ 1)
    replica.survey()
    assert replica.roster == (1, ME.key) and slot is not None
    with pytest.raises(LookupError, match=f"origin {ME.key ^ 1:08x} has not been introduced"):
        replica.values.identity(slot)


def test_publish_assigns_increasing_versions_and_stores_the_changes() -> None:
    metrics = (CPU, Metric("t", "K", 1.0, signed=True))
    replica = AgentReplica(ME, metrics)
    assert [
        replica.publish(changes, now) for now, changes in enumerate([((0, 7), (1, -70)), ((1, 3),)])
    ] == [1, 2]
    values = replica.values
    assert values.changes(0, 0, 2) == ((0, 7), (1, 3)) and values.changes(0, 1, 2) == ((1, 3),)
    assert list(values.changed) == [1, 2]
    assert list(values.width) == [level_size(7), level_size(3)]
    assert values.age(0, 2, now=5) == 4


def test_values_of_unknown_metrics_are_dropped() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    slot = replica.introduce(
        Identity("later", 1, Address("10.0.0.2", 1), "b\nu\tload\tof_the_future\tswap")
    )
    assert slot is not None
    replica.values.store(slot, Update(1, 0, ((0, 50), (4, 7), (5, 7))), 0)
    replica.values.store(slot, Update(2, 0, ((0, 51), (6, 7))), SECOND, base=1)
    assert replica.values.changes(slot, 0, 2) == ((0, 51), (4, 7))


def test_each_metric_keeps_its_own_sample_time() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    others = [Identity(f"n{i}", 1, Address(f"10.0.0.{i}", 1)) for i in range(2, 5)]
    for second, other in enumerate(others):
        slot = introduce(replica, other, 1)
        assert slot is not None
        replica.values.store(slot, Update(2, 0, ((1, 7),)), 10 * second)
        replica.values.store(slot, Update(3, 0, ((2, 7),)), 20 * second)
    replica.forget(others[0].key)  # slots move
    for second, other in enumerate(others[1:], 1):
        slot = replica.latest.find(other.key)
        assert slot is not None
        assert [time + decode_age(0) for time in replica.values.sampled(slot, 3)][:3] == [
            0,
            10 * second,
            20 * second,
        ]


@pytest.mark.parametrize(
    ("version", "level", "after", "forwarded"),
    [
        (2, 50, 1, (3,)),  # the next version, in which only storage changed
        (2, 51, 1, (0, 3)),  # cpu changed as well
        (3, 50, 1, (0, 1, 2, 3)),  # all may have changed in version 2, and changed back
        # The others may have been published again after their longest silence.
        (2, 50, 40, (0, 1, 2, 3)),
    ],
)
def test_unchanged_values_are_not_forwarded_as_changes(
    version: int, level: int, after: int, forwarded: tuple[int, ...]
) -> None:
    replica = AgentReplica(ME, BUILT_IN)
    other = Identity("other", 1, Address("10.0.0.2", 1))
    slot = replica.introduce(other)
    assert slot is not None
    replica.values.store(slot, Update(1, 0, ((0, 50), (1, 50), (2, 50), (3, 50))), 0)
    replica.versions[slot] = 1
    update = Update(version, 0, ((0, level), (1, 50), (2, 50), (3, 51)))
    push = Push(
        other.key, 2, 1, 0, 0, False, entries_of([(slot, 0, version, 0)]), 0, updates={slot: update}
    )
    assert replica.take(push, 1, after * SECOND) is None
    assert tuple(metric for metric, _ in replica.values.changes(slot, 1, version)) == forwarded
    assert dict(replica.values.changes(slot, 0, version)) == dict(update.levels)


def test_publish_raises_when_version_numbers_are_exhausted() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.versions[0] = MAX_VERSION - 1
    assert replica.publish(((0, 1),), 0) == MAX_VERSION
    with pytest.raises(
        VersionOverflowError,
        match="origin 'me' has used all 1073741823 versions of its generation; restart it",
    ):
        replica.publish(((0, 2),), 0)
    assert replica.versions[0] == MAX_VERSION and replica.values.changes(0, 0, MAX_VERSION) == (
        (0, 1),
    )


def test_forgotten_origin_is_refused_until_it_is_readmitted() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    other = Identity("other", 1, Address("10.0.0.2", 1))
    introduce(replica, other, 3)
    assert (
        replica.key_at(other.address) == other.key and replica.peer_of(other.key) == other.address
    )
    replica.forget(other.key)
    assert (
        replica.roster_size == 1
        and replica.key_at(other.address) is replica.peer_of(other.key) is None
    )
    assert introduce(replica, other, 4) is None and replica.slot(other.key) is None
    replica.admit(other.key)
    assert introduce(replica, other, 4) is not None and replica.known(other.key) is not None
    assert list(replica.arrived) == [other, other]


def test_shared_address_maps_to_the_most_recently_added_origin() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    address = Address("10.0.0.2", 1)
    first, second = Identity("first", 1, address), Identity("second", 1, address)
    introduce(replica, first, 1)
    introduce(replica, second, 1)
    assert replica.key_at(address) == second.key
    replica.forget(first.key)
    assert replica.key_at(address) == second.key


def test_replica_drops_origins_whose_identity_never_arrived() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    introduce(replica, Identity("other", 1, HOME), 1)
    for key in (7, 4_000_000_000):
        assert replica.slot(key) is not None
    replica.tidy()
    assert {replica.values.identity(slot).name for slot in range(len(replica.versions))} == {
        "me",
        "other",
    }
    assert replica.values.keys[replica.own] == ME.key


def test_peer_restart_is_reported_once_despite_repeated_announcements() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    old, new = Identity("other", 1, HOME), Identity("other", 2, Address("10.9.9.9", 1))
    for identity in (old, new, old, new):
        introduce(replica, identity, 1)
    assert list(replica.superseded) == [(old.key, new.key)] and list(replica.arrived) == [old]


def test_new_generation_of_a_forgotten_node_joins_again() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    first, second = (Identity("other", generation, HOME) for generation in (1, 2))
    introduce(replica, first, 1)
    replica.forget(first.key)
    replica.arrived.clear()
    assert introduce(replica, second, 1) is not None
    assert list(replica.arrived) == [second] and not replica.superseded


def test_forgetting_a_generation_also_refuses_older_ones() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    first, second = (Identity("other", generation, HOME) for generation in (1, 2))
    introduce(replica, second, 1)
    replica.forget(second.key)
    assert introduce(replica, first, 1) is None and list(replica.outdated) == [(first, second)]
    replica.admit(second.key)
    assert introduce(replica, first, 1) is not None


def test_forgetting_a_node_with_the_same_name_makes_the_local_generation_current_again() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    rival, former = (
        Identity("me", 9, Address("10.0.0.2", 1)),
        Identity("me", 4, Address("10.0.0.3", 1)),
    )
    introduce(replica, rival, 1)
    assert replica.latest.current("me") == rival
    replica.forget(rival.key)
    assert replica.latest.current("me") == ME and introduce(replica, former, 1) is None


def sizes(replica: AgentReplica) -> list[int]:
    """Return the sizes of all collections that a peer can make grow."""
    held = replica.latest
    names = len(held._by_name) // 2  # each origin has a name and a full name
    return [
        names,
        *(
            len(each)
            for each in (
                replica.versions,
                held.keys,
                held._identities,
                held._by_address,
                replica._refused,
            )
        ),
    ]


def test_flood_of_forged_identities_uses_bounded_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replica_module, "MAX_ORIGINS", 50)
    replica = AgentReplica(ME, BUILT_IN)
    # Mix moved nodes, new names and new generations, some of them with a version.
    for number in range(20_000):
        address = Address(str(IPv4Address(0x0A000000 + number)), 7946)
        identity = Identity(
            f"moves{number % 7}" if number % 2 else f"new{number}", 1 + number // 5000, address
        )
        if number % 3:
            replica.introduce(identity)
        else:
            introduce(replica, identity, 1)
        if number % 500 == 0:
            replica.tidy()
        assert max(sizes(replica)) <= 50
    for key in set(replica.values.keys) - {ME.key}:
        replica.forget(key)
        replica.admit(key)
    replica.tidy()
    assert max(sizes(replica)) == 1
