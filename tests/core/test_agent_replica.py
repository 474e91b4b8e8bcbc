"""What an agent holds: slots in the order of keys, generations, room, and the limits of a row."""

from ipaddress import IPv4Address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core import replica as replica_module
from priomon_core.config import SECOND
from priomon_core.description import format_description
from priomon_core.errors import VersionOverflowError
from priomon_core.identity import Address, Identity
from priomon_core.messages import Push, Update, decode_age, introduction_overhead
from priomon_core.metrics import BUILT_IN, CPU, Metric
from priomon_core.replica import AgentReplica
from priomon_core.table import MAX_VERSION, level_size
from tests.support.datagrams import told

HOME = Address("10.0.0.1", 7946)
ME = Identity("me", 5, HOME)


def hear(replica: AgentReplica, identity: Identity, version: int) -> int | None:
    """Take an introduction, as wire.py does, without a message around it; returns the slot."""
    slot = replica.introduce(identity)
    if slot is not None:
        replica.values.store(slot, Update(version, 0, ((0, version),)), 0)
        replica.versions[slot] = version
        replica.survey()
    return slot


@given(st.lists(st.tuples(st.integers(0, 5), st.integers(1, 4)), max_size=30))
def test_the_highest_generation_of_a_name_stays(heard: list[tuple[int, int]]) -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    for name, generation in heard:
        hear(
            replica,
            Identity(f"n{name}", generation, Address(f"10.0.0.{generation}", 1)),
            generation,
        )
    best: dict[str, int] = {"me": 1}
    for name, generation in heard:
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


def test_a_dropped_generation_leaves_no_trace_when_it_is_named_again() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    old, new = Identity("other", 1, HOME), Identity("other", 2, Address("10.9.9.9", 1))
    hear(replica, new, 1)
    assert replica.slot(old.key) is not None  # a digest of somebody who has not heard yet
    assert hear(replica, old, 9) is None
    assert replica.latest.find(old.key) is None
    assert replica.latest.current("other") == new


def test_a_generation_stays_who_it_is() -> None:
    """What differs is false, or what was held is: the origin itself has to say."""
    replica = AgentReplica(ME, BUILT_IN)
    other = Identity(
        "other", 1, HOME, format_description((*BUILT_IN, Metric("queue", "jobs", 5.0)))
    )
    slot = hear(replica, other, 1)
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


def test_who_has_gone_leaves_the_names_to_those_who_are_there() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    younger = Identity("me", ME.generation + 4, Address("10.9.9.9", 1))
    hear(replica, younger, 1)
    replica.introduce(Identity(ME.full_name, 9, ME.address))
    replica.tidy()  # nothing was heard of that one
    assert replica.latest.generations_of(replica.identity) == [younger, replica.identity]
    assert replica.latest.at(ME.address) == ME.key


@pytest.mark.parametrize("generation", [4, 5, 6])
def test_nobody_tells_a_node_who_it_is(generation: int) -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    hear(replica, Identity("me", generation, Address("6.6.6.6", 6)), 9)
    assert replica.values.keys[replica.own] == ME.key == replica.key
    assert replica.values.identity(replica.own) == ME and replica.versions[replica.own] == 1


def test_room_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replica_module, "MAX_ORIGINS", 3)
    replica = AgentReplica(ME, BUILT_IN)
    a, b, c = (Identity(name, 1, HOME) for name in "abc")
    assert hear(replica, a, 1) is not None and hear(replica, b, 1) is not None
    assert replica.slot(c.key) is None and hear(replica, c, 1) is None
    assert replica.slot(a.key) == replica.latest.find(a.key)
    # Takes the room of the generation before.
    assert hear(replica, Identity("a", 2, HOME), 1) is not None


def test_what_is_only_named_is_not_known() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    assert replica.roster == (0, 0)
    replica.publish(((0, 1),), 0)
    assert replica.roster == (1, ME.key)
    slot = replica.slot(ME.key ^ 1)
    replica.survey()
    assert replica.roster == (1, ME.key) and slot is not None
    with pytest.raises(LookupError, match=f"origin {ME.key ^ 1:08x} has not been introduced"):
        replica.values.identity(slot)


def test_publications_are_numbered_and_remembered() -> None:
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


def test_metrics_that_this_release_does_not_know_are_left_out() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    slot = replica.introduce(
        Identity("later", 1, Address("10.0.0.2", 1), "b\nu\tload\tof_the_future\tswap")
    )
    assert slot is not None
    replica.values.store(slot, Update(1, 0, ((0, 50), (4, 7), (5, 7))), 0)
    replica.values.store(slot, Update(2, 0, ((0, 51), (6, 7))), SECOND, base=1)
    assert replica.values.changes(slot, 0, 2) == ((0, 51), (4, 7))


def test_each_value_has_the_age_of_its_own_sample() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    others = [Identity(f"n{i}", 1, Address(f"10.0.0.{i}", 1)) for i in range(2, 5)]
    for second, other in enumerate(others):
        slot = hear(replica, other, 1)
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
    ("version", "level", "after", "passed_on"),
    [
        (2, 50, 1, (3,)),  # the next version, in which only storage changed
        (2, 51, 1, (0, 3)),  # cpu changed as well
        (3, 50, 1, (0, 1, 2, 3)),  # all may have changed in version 2, and changed back
        # The others may have been published again after their longest silence.
        (2, 50, 40, (0, 1, 2, 3)),
    ],
)
def test_a_repetition_of_all_values_is_passed_on_as_what_changed(
    version: int, level: int, after: int, passed_on: tuple[int, ...]
) -> None:
    replica = AgentReplica(ME, BUILT_IN)
    other = Identity("other", 1, Address("10.0.0.2", 1))
    slot = replica.introduce(other)
    assert slot is not None
    replica.values.store(slot, Update(1, 0, ((0, 50), (1, 50), (2, 50), (3, 50))), 0)
    replica.versions[slot] = 1
    news = Update(version, 0, ((0, level), (1, 50), (2, 50), (3, 51)))
    push = Push(
        other.key, 2, 1, 0, 0, False, told([(slot, 0, version, 0)]), 0, updates={slot: news}
    )
    assert replica.take(push, 1, after * SECOND) is None
    assert tuple(metric for metric, _ in replica.values.changes(slot, 1, version)) == passed_on
    assert dict(replica.values.changes(slot, 0, version)) == dict(news.levels)


def test_versions_end() -> None:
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


def test_what_was_forgotten_is_refused_until_it_is_admitted() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    other = Identity("other", 1, Address("10.0.0.2", 1))
    hear(replica, other, 3)
    assert (
        replica.key_at(other.address) == other.key and replica.peer_of(other.key) == other.address
    )
    replica.forget(other.key)
    assert (
        replica.roster_size == 1
        and replica.key_at(other.address) is replica.peer_of(other.key) is None
    )
    assert hear(replica, other, 4) is None and replica.slot(other.key) is None
    replica.admit(other.key)
    assert hear(replica, other, 4) is not None and replica.known(other.key) is not None
    assert list(replica.arrived) == [other, other]


def test_an_address_belongs_to_who_was_introduced_last() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    address = Address("10.0.0.2", 1)
    first, second = Identity("first", 1, address), Identity("second", 1, address)
    hear(replica, first, 1)
    hear(replica, second, 1)
    assert replica.key_at(address) == second.key
    replica.forget(first.key)
    assert replica.key_at(address) == second.key


def test_slots_that_nobody_introduced_are_given_back() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    replica.publish(((0, 1),), 0)
    hear(replica, Identity("other", 1, HOME), 1)
    for key in (7, 4_000_000_000):
        assert replica.slot(key) is not None
    replica.tidy()
    assert {replica.values.identity(slot).name for slot in range(len(replica.versions))} == {
        "me",
        "other",
    }
    assert replica.values.keys[replica.own] == ME.key


def test_a_restart_is_noted_once() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    old, new = Identity("other", 1, HOME), Identity("other", 2, Address("10.9.9.9", 1))
    for identity in (old, new, old, new):
        hear(replica, identity, 1)
    assert list(replica.superseded) == [(old.key, new.key)] and list(replica.arrived) == [old]


def test_who_returns_after_being_forgotten_joins_again() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    first, second = (Identity("other", generation, HOME) for generation in (1, 2))
    hear(replica, first, 1)
    replica.forget(first.key)
    replica.arrived.clear()
    assert hear(replica, second, 1) is not None
    assert list(replica.arrived) == [second] and not replica.superseded


def test_with_a_generation_older_ones_are_forgotten() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    first, second = (Identity("other", generation, HOME) for generation in (1, 2))
    hear(replica, second, 1)
    replica.forget(second.key)
    assert hear(replica, first, 1) is None and list(replica.outdated) == [(first, second)]
    replica.admit(second.key)
    assert hear(replica, first, 1) is not None


def test_a_younger_node_of_the_same_name_leaves_no_gap_when_it_goes() -> None:
    replica = AgentReplica(ME, BUILT_IN)
    rival, former = (
        Identity("me", 9, Address("10.0.0.2", 1)),
        Identity("me", 4, Address("10.0.0.3", 1)),
    )
    hear(replica, rival, 1)
    assert replica.latest.current("me") == rival
    replica.forget(rival.key)
    assert replica.latest.current("me") == ME and hear(replica, former, 1) is None


def sizes(replica: AgentReplica) -> list[int]:
    """How much an agent holds, by everything that a peer can make grow."""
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


def test_hostile_introductions_take_bounded_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(replica_module, "MAX_ORIGINS", 50)
    replica = AgentReplica(ME, BUILT_IN)
    # Moving nodes, new names, new generations, and some that are learnt.
    for number in range(20_000):
        address = Address(str(IPv4Address(0x0A000000 + number)), 7946)
        identity = Identity(
            f"moves{number % 7}" if number % 2 else f"new{number}", 1 + number // 5000, address
        )
        if number % 3:
            replica.introduce(identity)
        else:
            hear(replica, identity, 1)
        if number % 500 == 0:
            replica.tidy()
        assert max(sizes(replica)) <= 50
    for key in set(replica.values.keys) - {ME.key}:
        replica.forget(key)
        replica.admit(key)
    replica.tidy()
    assert max(sizes(replica)) == 1
