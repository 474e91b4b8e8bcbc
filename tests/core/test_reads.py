"""Quorum reads: which nodes are queried and when, and how a read ends."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import NEVER, SECOND
from priomon_core.errors import QueryError
from priomon_core.metrics import BUILT_IN
from priomon_core.reads import (
    INITIAL_RETRY_NS,
    MAX_PARALLEL_QUERIES,
    MAX_READS,
    Outcome,
    Reads,
    parse_level,
)
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Answer, Query, State, Update, decode_age
from priomon_core.state.replica import AgentReplica
from priomon_core.strategy import Outbox
from priomon_core.wire import Codec

CODEC = Codec("test")
OWN_LEVELS = ((0, 10), (1, 20))
TARGET = Identity("target", 1, Address("10.0.0.99", 7946))


class Reader:
    """A node that knows `others` nodes and version 5 of the target. Tests play all peers."""

    def __init__(self, others: int, seed: int = 1) -> None:
        self.replica = AgentReplica(Identity("me", 1, Address("10.0.0.1", 7946)), BUILT_IN)
        self.replica.publish([(0, 1)], 0)
        self.others = [
            Identity(f"n{i}", 1, Address("10.0.1.1", 1000 + i)) for i in range(others - 1)
        ]
        for identity in self.others:
            learn(self.replica, identity, 1, ())
        learn(self.replica, TARGET, 5, OWN_LEVELS)
        self.outbox: Outbox = []
        self.states: dict[int, State] = {}
        self.reads = Reads(self.replica, self.outbox, self.replica, Random(seed))
        self.keys = {identity.address: identity.key for identity in (*self.others, TARGET)}

    def begin(self, level: str, within: int = 10 * SECOND, now: int = 0) -> int:
        return self.reads.start(
            TARGET.key,
            parse_level(level),
            within,
            now,
            lambda key: self.states.get(key, State.ALIVE),
        )

    def asked(self) -> list[tuple[int, Query]]:
        """Return the (key, query) pairs that were sent since the last call."""
        sent = [(self.keys[peer], message) for peer, message in self.outbox]
        self.outbox.clear()
        for _, message in sent:
            assert isinstance(message, Query)
            assert len(CODEC.encode(message, self.replica, 0)) == message.size
        return sent

    def answer(
        self,
        key: int,
        query: Query,
        version: int,
        now: int,
        levels: tuple[tuple[int, int], ...] = (),
        age: int = 0,
    ) -> None:
        self.reads.receive(Answer(key, query.number, version, age, levels, 0), None, now)

    def outcome(self) -> Outcome:
        """Return the outcome of the only read."""
        (outcome,) = self.reads.outcomes
        assert self.reads.deadline == NEVER
        return outcome


def learn(
    replica: AgentReplica, identity: Identity, version: int, levels: tuple[tuple[int, int], ...]
) -> None:
    slot = replica.introduce(identity)
    assert slot is not None
    replica.values.store(slot, Update(version, 0, levels), 0)
    replica.versions[slot] = version
    replica.survey()


def test_local_read_sends_no_queries() -> None:
    reader = Reader(5)
    reader.begin("local", now=3 * SECOND)
    outcome = reader.outcome()
    assert reader.asked() == [] and outcome.met and outcome.messages == 0 and outcome.answers == ()
    assert (outcome.result.key, outcome.result.version, outcome.result.levels) == (
        reader.replica.key,
        5,
        OWN_LEVELS,
    )


@pytest.mark.parametrize(
    ("level", "asked"), [("from(3)", 3), ("agree(2)", 2), ("majority", 5), ("all", 9)]
)
def test_read_queries_as_many_nodes_as_its_consistency_level_requires(
    level: str, asked: int
) -> None:
    reader = Reader(9)
    reader.begin(level)
    assert len({key for key, _ in reader.asked()}) == asked


def test_read_merges_the_freshest_answer_with_the_local_copy() -> None:
    reader = Reader(9)
    reader.begin("from(3)")
    queries = reader.asked()
    assert {query.since for _, query in queries} == {5}
    for (key, query), version in zip(queries, (5, 8, 4), strict=True):
        reader.answer(key, query, version, SECOND // 10, ((1, 77),) if version > 5 else ())
    outcome = reader.outcome()
    assert outcome.met and outcome.messages == 6 and outcome.ended == SECOND // 10
    assert (outcome.result.key, outcome.result.version, outcome.result.levels) == (
        queries[1][0],
        8,
        ((0, 10), (1, 77)),
    )
    # The first metric comes from the reader's own copy.
    assert [outcome.result.times[metric] + decode_age(0) for metric in (0, 1)] == [0, SECOND // 10]
    assert [(held.key, held.version) for held in outcome.answers] == [
        (queries[i][0], version) for i, version in enumerate((5, 8, 4))
    ]


def test_read_queries_another_node_at_once_if_one_does_not_know_the_target() -> None:
    reader = Reader(9)
    reader.begin("from(2)")
    (first, query), _ = reader.asked()
    reader.answer(first, query, 0, 1000)
    ((third, _),) = reader.asked()
    assert third != first and reader.reads.outcomes == []


def test_agreement_read_requires_equal_versions_and_equal_values() -> None:
    reader = Reader(9)
    reader.begin("agree(2)")
    queries = reader.asked()
    assert {query.since for _, query in queries} == {0}
    for i, (version, levels) in enumerate(
        [(6, ((0, 1),)), (6, ((0, 2),)), (7, ((0, 2),)), (6, ((0, 2),))]
    ):
        assert reader.reads.outcomes == []
        key, query = queries[i]
        reader.answer(key, query, version, 1000, levels)
        queries += reader.asked()
    outcome = reader.outcome()
    assert outcome.met and (outcome.result.version, outcome.result.levels) == (6, ((0, 2),))


def test_read_doubles_the_number_of_queries_after_each_timeout() -> None:
    reader = Reader(60)
    reader.begin("from(3)")
    seen: list[int] = []
    for expected in (3, 6, 12, 24):
        keys = [key for key, _ in reader.asked()]
        assert len(keys) == expected and not set(keys) & set(seen)
        seen += keys
        reader.reads.wake(reader.reads.deadline)


def test_silent_nodes_are_queried_again_with_backoff() -> None:
    reader = Reader(3)
    reader.begin("all", within=20 * INITIAL_RETRY_NS)
    times = []
    while not reader.reads.outcomes:
        assert len(reader.asked()) == 3
        times.append(now := reader.reads.deadline)
        reader.reads.wake(now)
    assert times == [
        INITIAL_RETRY_NS,
        3 * INITIAL_RETRY_NS,
        7 * INITIAL_RETRY_NS,
        15 * INITIAL_RETRY_NS,
        20 * INITIAL_RETRY_NS,
    ]
    assert not reader.outcome().met


def test_dead_nodes_are_not_queried_and_suspects_come_last() -> None:
    reader = Reader(9)
    dead, suspects = [one.key for one in reader.others[:3]], [one.key for one in reader.others[3:6]]
    reader.states = dict.fromkeys(dead, State.DEAD) | dict.fromkeys(suspects, State.SUSPECT)
    reader.begin("from(4)")
    asked = [key for key, _ in reader.asked()]
    assert (
        not set(asked) & set(dead) and set(asked[:3]).isdisjoint(suspects) and asked[3] in suspects
    )


def test_read_that_cannot_succeed_ends_early() -> None:
    reader = Reader(9)
    reader.states = dict.fromkeys([one.key for one in reader.others[:6]], State.DEAD)
    reader.begin("majority")
    for key, query in reader.asked():
        reader.answer(key, query, 6, 2000)
    outcome = reader.outcome()
    assert (
        not outcome.met
        and outcome.ended == 2000
        and outcome.result.version == 6
        and len(outcome.answers) == 3
    )


def test_read_does_not_wait_for_a_node_that_has_died() -> None:
    reader = Reader(2)
    reader.begin("all")
    (first, query), (second, _) = reader.asked()
    reader.answer(first, query, 5, 1000)
    reader.states[second] = State.DEAD
    reader.reads.wake(reader.reads.deadline)
    assert not reader.outcome().met


def test_read_queries_another_node_if_one_dies_before_answering() -> None:
    reader = Reader(9)
    reader.begin("from(3)")
    (one, _), (other, _), (third, query) = reader.asked()
    reader.states = dict.fromkeys((one, other), State.DEAD)
    reader.answer(third, query, 5, 1000)
    replacements = reader.asked()
    assert len({key for key, _ in replacements} - {one, other, third}) == 2
    for key, query in replacements:
        reader.answer(key, query, 5, 2000)
    assert reader.outcome().met and reader.outcome().ended == 2000


def test_read_queries_another_node_if_one_restarts_before_answering() -> None:
    """The queried key then disappears without ever being suspected."""
    reader = Reader(9)
    reader.begin("from(2)")
    (restarted, _), (second, query) = reader.asked()
    reader.replica.forget(restarted)
    reader.answer(second, query, 5, 1000)
    ((replacement, _),) = reader.asked()
    assert replacement not in (restarted, second)


def test_majority_counts_dead_nodes_but_not_those_that_left() -> None:
    reader = Reader(9)
    gone = [one.key for one in reader.others[:4]]
    reader.states = dict.fromkeys(gone, State.LEFT)
    reader.begin("majority")
    assert len(reader.asked()) == 3
    reader.states = dict.fromkeys(gone, State.DEAD)
    reader.begin("majority")
    assert len(reader.asked()) == 5


def test_read_of_all_nodes_limits_the_queries_in_flight() -> None:
    reader = Reader(200)
    reader.begin("all")
    queries = reader.asked()
    assert len(queries) == MAX_PARALLEL_QUERIES
    answered = 0
    while queries:
        key, query = queries.pop()
        reader.answer(key, query, 5, 1000)
        answered += 1
        queries += reader.asked()
        assert len(queries) <= MAX_PARALLEL_QUERIES
    assert answered == 200 and reader.outcome().met


def test_impossible_read_is_refused_without_sending() -> None:
    reader = Reader(3)
    with pytest.raises(QueryError, match="is not known here"):
        reader.reads.start(12345, parse_level("local"), SECOND, 0, lambda key: State.ALIVE)
    with pytest.raises(QueryError, match=r"from\(4\): expected at most 3"):
        reader.begin("from(4)")
    assert reader.asked() == [] and reader.reads.outcomes == []
    for _ in range(MAX_READS):
        reader.begin("all")
    with pytest.raises(QueryError, match="reads are under way"):
        reader.begin("all")


@pytest.mark.parametrize("since", [0, 4, 5, 9])
def test_answer_carries_only_changes_newer_than_the_version_in_the_query(since: int) -> None:
    reader = Reader(3)
    reader.reads.receive(Query(7, 3, TARGET.key, since), "asker", SECOND)
    ((peer, answer),) = reader.outbox
    assert isinstance(answer, Answer) and peer == "asker"
    assert (answer.sender, answer.number, answer.version) == (reader.replica.key, 3, 5)
    assert answer.levels == (OWN_LEVELS if since < 5 else ())
    assert len(CODEC.encode(answer, reader.replica, 0)) == answer.size


def test_query_for_an_unknown_origin_is_answered_with_version_zero() -> None:
    reader = Reader(3)
    reader.reads.receive(Query(7, 3, 12345, 0), "asker", SECOND)
    ((_, answer),) = reader.outbox
    assert answer == Answer(
        reader.replica.key, 3, 0, 0, (), len(CODEC.encode(answer, reader.replica, 0))
    )


Act = tuple[str, int]
KINDS = ("answer", "nothing", "again", "stranger", "late", "die", "wait")
ACTS = st.lists(st.tuples(st.sampled_from(KINDS), st.integers(0, 10**6)), max_size=80)


@given(
    st.sampled_from(("from(3)", "majority", "all", "agree(3)")),
    st.integers(4, 20),
    st.integers(0, 10**6),
    ACTS,
)
def test_read_invariants_hold_for_any_sequence_of_events(
    level: str, others: int, seed: int, acts: list[Act]
) -> None:
    """Each node counts once, and a read is met exactly if enough nodes answered.

    A read never outlives its timeout, and fails earlier only if every live node has answered.
    """
    reader, random = Reader(others, seed), Random(seed)
    within, now = SECOND, 0
    number = reader.begin(level, within)
    asked: dict[int, Query] = {}
    answered_with: dict[int, int] = {}

    def act(kind: str, choice: int) -> None:
        nonlocal now
        asked.update(reader.asked())
        silent = sorted(set(asked) - set(answered_with))
        if kind in ("answer", "nothing") and silent:
            key = silent[choice % len(silent)]
            answered_with[key] = 0 if kind == "nothing" else random.choice((5, 6))
            reader.answer(key, asked[key], answered_with[key], now)
        elif kind == "again" and answered_with:
            key = sorted(answered_with)[choice % len(answered_with)]
            reader.answer(key, asked[key], 6, now)
        elif kind == "stranger" and (strangers := sorted(set(reader.keys.values()) - set(asked))):
            reader.answer(strangers[choice % len(strangers)], Query(0, number, 0, 0), 6, now)
        elif kind == "late":
            reader.answer(choice, Query(0, number + 1, 0, 0), 6, now)
        elif kind == "die":
            reader.states[sorted(reader.keys.values())[choice % others]] = State.DEAD
        elif kind == "wait":
            now = min(now + choice * 1000, reader.reads.deadline)
            reader.reads.wake(now)

    for kind, choice in acts:
        if not reader.reads.outcomes:
            act(kind, choice)
            assert reader.reads.outcomes or now <= reader.reads.deadline <= within
    while not reader.reads.outcomes:
        now = reader.reads.deadline
        reader.reads.wake(now)
    outcome = reader.outcome()
    assert outcome.ended <= within
    if not outcome.met and outcome.ended < within:
        assert all(
            key in answered_with or reader.states.get(key) == State.DEAD
            for key in reader.keys.values()
        )
    assert {held.key: held.version for held in outcome.answers} == {
        key: version for key, version in answered_with.items() if version
    }
    assert len({held.key for held in outcome.answers}) == len(outcome.answers)
    versions = [held.version for held in outcome.answers]
    most = max(map(versions.count, versions), default=0) if level == "agree(3)" else len(versions)
    assert outcome.met == (most >= parse_level(level).others(others + 1))
    assert outcome.result.version == max([5, *versions]) or (level == "agree(3)" and outcome.met)


def test_same_seed_queries_the_same_nodes() -> None:
    def asked(seed: int) -> list[int]:
        reader = Reader(30, seed)
        reader.begin("from(5)")
        return [key for key, _ in reader.asked()]

    assert asked(3) == asked(3)
    assert len({tuple(asked(seed)) for seed in range(5)}) > 1
