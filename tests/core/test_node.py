"""`GossipNode`: the timing of rounds and samples, the choice of peers, and probes."""

import math
from collections.abc import Sequence
from itertools import pairwise
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import NEVER, SECOND, DetectionSettings, GossipSettings
from priomon_core.errors import SampleError, SettingError
from priomon_core.failure.detection import FailureDetection
from priomon_core.metrics import BUILT_IN
from priomon_core.node import GossipNode
from priomon_core.repair import Scuttlebutt
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Ask, Call, Claim, Digest, State, Summary, Update
from priomon_core.state.replica import AgentReplica, Replica
from priomon_core.state.table import row_of
from priomon_core.strategy import Peer, Strategy

PERIOD = 2 * SECOND
FIRST = SECOND // 2
NO_DETECTION = DetectionSettings(detector="none")


class RecordingStrategy(Strategy):
    """A strategy that records its rounds and the messages that it receives."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.rounds: list[tuple[int, list[Peer]]] = []
        self.received: list[tuple[Any, Peer, int]] = []

    def round(self, peers: Sequence[Peer], now: int) -> None:
        self.rounds.append((now, list(peers)))

    def receive(self, message: Any, source: Peer, now: int) -> None:
        self.received.append((message, source, now))


def node(
    peers: Sequence[Peer] = ("a", "b", "c"), fanout: int = 1, seed: int = 1
) -> tuple[GossipNode, RecordingStrategy]:
    replica = AgentReplica(Identity("me", 1, Address("10.0.0.1", 7946)), BUILT_IN)
    gossip = GossipSettings(period=PERIOD, fanout=fanout)
    made = GossipNode(
        replica,
        replica,
        BUILT_IN,
        peers,
        gossip,
        NO_DETECTION,
        0,
        lambda purpose: Random(seed),
        RecordingStrategy,
        FIRST,
    )
    assert isinstance(made.strategy, RecordingStrategy)
    return made, made.strategy


def test_rounds_start_at_their_deadlines() -> None:
    gossip, strategy = node()
    for now in range(0, 10 * SECOND, SECOND // 2):
        gossip.wake(now)
    assert [now for now, _ in strategy.rounds] == [FIRST + i * PERIOD for i in range(5)]


def test_nodes_that_reload_together_do_not_republish_together() -> None:
    def first_repeat(seed: int) -> int:
        gossip, _ = node(seed=seed)
        gossip.set_metrics(BUILT_IN)
        return [
            second
            for second in range(600)
            if gossip.publisher.select([1.0] * len(BUILT_IN), second * SECOND)
        ][1]

    assert len({first_repeat(seed) for seed in range(5)}) > 1


def test_wake_before_the_deadline_starts_no_round() -> None:
    gossip, strategy = node()
    gossip.wake(FIRST - 1)
    assert strategy.rounds == [] and gossip.deadline == FIRST


def test_late_wake_does_not_shift_the_next_round() -> None:
    gossip, _ = node()
    gossip.wake(FIRST + PERIOD - 1)
    assert gossip.deadline == FIRST + PERIOD


@given(st.integers(PERIOD, 100 * PERIOD))
def test_missed_rounds_are_skipped(late: int) -> None:
    gossip, strategy = node()
    gossip.wake(FIRST + late)
    gossip.wake(FIRST + late)
    assert len(strategy.rounds) == 1
    assert gossip.deadline == FIRST + late + PERIOD


@given(st.integers(1, 8), st.integers(0, 6), st.integers(0, 1000))
def test_partners_of_a_round_are_distinct(fanout: int, count: int, seed: int) -> None:
    gossip, strategy = node(range(count), fanout, seed)
    for _ in range(5):
        gossip.wake(gossip.deadline)
    assert len(strategy.rounds) == (5 if count else 0)
    for _, peers in strategy.rounds:
        assert len(set(peers)) == len(peers) == min(fanout, count)
        assert set(peers) <= set(range(count))


def test_rounds_are_skipped_without_peers() -> None:
    gossip, strategy = node(())
    gossip.wake(FIRST)
    assert strategy.rounds == [] and gossip.deadline == FIRST + PERIOD
    gossip.peers = ("late",)
    gossip.wake(FIRST + PERIOD)
    assert strategy.rounds == [(FIRST + PERIOD, ["late"])]


@pytest.mark.parametrize("fanout", [1, 2])
def test_peers_are_chosen_uniformly(fanout: int) -> None:
    gossip, strategy = node(range(4), fanout)
    for _ in range(4000):
        gossip.wake(gossip.deadline)
    chosen = [peer for _, peers in strategy.rounds for peer in peers]
    share = fanout / 4
    assert all(
        abs(chosen.count(peer) - 4000 * share) < 4 * math.sqrt(4000 * share * (1 - share))
        for peer in range(4)
    )


def test_same_seed_chooses_the_same_peers() -> None:
    rounds = []
    for seed in (1, 1, 2):
        gossip, strategy = node(range(10), 2, seed)
        for _ in range(10):
            gossip.wake(gossip.deadline)
        rounds.append(strategy.rounds)
    assert rounds[0] == rounds[1] != rounds[2]


def test_strategy_receives_messages_and_shares_the_outbox() -> None:
    gossip, strategy = node()
    hello, reply = Summary(1, None), Summary(2, None)
    gossip.receive(hello, "a", 7)
    assert strategy.received == [(hello, "a", 7)]
    strategy.outbox.append(("a", reply))
    assert gossip.outbox == [("a", reply)]


def test_only_significant_samples_are_published() -> None:
    gossip, _ = node()
    versions = []
    for now, cpu in enumerate([50.0, 51.0, 56.0, math.nan]):
        gossip.sample((cpu, 40.0, 0.0, 70.0), now)
        versions.append(gossip.replica.versions[0])
    assert versions == [1, 1, 2, 2]
    assert gossip.replica.values.changes(0, 1, 2) == ((0, 112),)
    assert gossip.publisher.missing == [1, 0, 0, 0]


def test_refused_sample_is_not_published() -> None:
    gossip, _ = node()
    with pytest.raises(SampleError):
        gossip.sample((50.0, -1.0, 0.0, 70.0), 0)
    assert gossip.replica.versions[0] == 0 and gossip.publisher.published == [0, 0, 0, 0]


@pytest.mark.parametrize(
    ("field", "smallest", "unit"),
    [
        ("period", 1, "ns"),
        ("fanout", 1, "peers"),
        ("datagram_limit", 256, "B"),
        ("burst", 1, "datagrams"),
        ("settling", 0, "rounds"),
    ],
)
def test_invalid_gossip_settings_are_refused(field: str, smallest: int, unit: str) -> None:
    assert getattr(GossipSettings(**{field: smallest}), field) == smallest
    with pytest.raises(
        SettingError, match=f"{field}: expected at least {smallest} {unit}, found {smallest - 1}"
    ):
        GossipSettings(**{field: smallest - 1})


def node_with_detection() -> tuple[GossipNode, AgentReplica]:
    """Return a node with failure detection that knows three peers, and its replica."""
    replica = AgentReplica(Identity("me", 1, Address("10.0.0.1", 7946)), BUILT_IN)
    replica.publish(((0, 1),), 0)
    for i, other in enumerate(OTHERS):
        slot = replica.introduce(other)
        assert slot is not None
        replica.values.store(slot, Update(1, 0, ((0, i),)), 0)
        replica.versions[slot] = 1
    replica.survey()
    gossip = GossipSettings(period=PERIOD)
    peers = [other.address for other in OTHERS]
    return GossipNode(
        replica,
        replica,
        BUILT_IN,
        peers,
        gossip,
        DetectionSettings(),
        0,
        lambda purpose: Random(1),
        Scuttlebutt,
        FIRST,
    ), replica


OTHERS = [Identity(f"other{i}", 1, Address(f"10.0.0.{i + 2}", 7946)) for i in range(3)]
KEYS = [other.key for other in OTHERS]


def drain(gossip: GossipNode) -> list[tuple[Peer, Any]]:
    messages = list(gossip.outbox)
    gossip.outbox.clear()
    return messages


def test_gossip_partners_are_chosen_round_robin_and_probed() -> None:
    gossip, _ = node_with_detection()
    partners = []
    for _ in range(6):
        gossip.wake(gossip.round_due)
        ((peer, digest),) = drain(gossip)
        assert digest.probe and digest.claims == ()
        gossip.receive(
            Call(KEYS[gossip.peers.index(peer)], Ask.ACK), peer, gossip.round_due - PERIOD + 1
        )
        partners.append(peer)
    assert sorted(partners[:3]) == sorted(partners[3:]) == sorted(gossip.peers)


def test_answered_probe_cancels_its_timeout() -> None:
    gossip, _ = node_with_detection()
    gossip.wake(FIRST)
    ((peer, _),) = drain(gossip)
    assert gossip.deadline == FIRST + SECOND // 4
    gossip.receive(Call(KEYS[gossip.peers.index(peer)], Ask.ACK), peer, FIRST + 1)
    gossip.wake(gossip.deadline)
    assert gossip.deadline == gossip.round_due == FIRST + PERIOD and drain(gossip) == []


def test_unanswered_probe_is_retried_directly_and_then_indirectly() -> None:
    gossip, _ = node_with_detection()
    gossip.wake(FIRST)
    ((peer, _),) = drain(gossip)
    target = KEYS[gossip.peers.index(peer)]
    gossip.wake(gossip.deadline)
    assert drain(gossip) == [(peer, Call(gossip.replica.key, Ask.PING))]
    gossip.wake(gossip.deadline)
    (again, ping), *requests = drain(gossip)
    assert again == peer and ping == Call(gossip.replica.key, Ask.PING)
    assert {helper for helper, _ in requests} == set(gossip.peers) - {peer}
    assert {request for _, request in requests} == {
        Call(gossip.replica.key, Ask.PING_REQUEST, gossip.replica.key, target)
    }


@pytest.mark.parametrize(
    ("call", "answers"),
    [
        (Call(KEYS[0], Ask.PING), [(0, Ask.ACK, 0, 0)]),
        (Call(KEYS[0], Ask.ACK), []),
        # As the helper: ack the requester, and forward the request.
        (
            Call(KEYS[0], Ask.PING_REQUEST, KEYS[0], KEYS[1]),
            [(0, Ask.ACK, 0, 0), (1, Ask.PING_REQUEST, KEYS[0], KEYS[1])],
        ),
        # As the target: reply via the helper, and directly.
        (
            Call(KEYS[1], Ask.PING_REQUEST, KEYS[0], -1),
            [(1, Ask.INDIRECT_ACK, KEYS[0], -1), (0, Ask.ACK, 0, 0)],
        ),
        # As the helper: forward the indirect ack.
        (
            Call(KEYS[1], Ask.INDIRECT_ACK, KEYS[0], KEYS[1]),
            [(0, Ask.INDIRECT_ACK, KEYS[0], KEYS[1])],
        ),
        # Nothing is forwarded twice.
        (Call(KEYS[2], Ask.PING_REQUEST, KEYS[0], KEYS[1]), []),
        (Call(KEYS[2], Ask.INDIRECT_ACK, KEYS[0], KEYS[1]), []),
        # Nothing is forwarded to an unknown target.
        (Call(KEYS[0], Ask.PING_REQUEST, KEYS[0], 12345), [(0, Ask.ACK, 0, 0)]),
    ],
)
def test_pings_are_answered_and_indirect_probes_are_forwarded_one_hop(
    call: Call, answers: list[tuple[int, Ask, int, int]]
) -> None:
    gossip, replica = node_with_detection()
    asked = Call(
        call.sender,
        Ask(call.kind),
        call.requester,
        replica.key if call.target == -1 else call.target,
    )
    gossip.receive(asked, gossip.peers[KEYS.index(call.sender)], 1)
    expected = [
        (gossip.peers[i], Call(replica.key, kind, of, replica.key if about == -1 else about))
        for i, kind, of, about in answers
    ]
    assert drain(gossip) == expected


def test_probe_gets_an_explicit_ack_if_there_is_no_other_reply() -> None:
    gossip, replica = node_with_detection()
    digest = Digest(KEYS[0], 0, 4, row_of(replica.versions), replica.roster, 20)
    gossip.receive(digest, gossip.peers[0], 1)
    assert drain(gossip) == []
    digest.probe = True
    gossip.receive(digest, gossip.peers[0], 1)
    assert drain(gossip) == [(gossip.peers[0], Call(replica.key, Ask.ACK))]


def test_every_message_to_a_suspect_carries_the_accusation() -> None:
    gossip, replica = node_with_detection()
    gossip.receive(
        Call(KEYS[1], Ask.ACK, claims=(Claim(KEYS[0], State.SUSPECT, 0, KEYS[1]),)),
        gossip.peers[1],
        1,
    )
    assert drain(gossip) == [
        (
            gossip.peers[0],
            Call(replica.key, Ask.PING, claims=(Claim(KEYS[0], State.SUSPECT, 0, KEYS[1]),)),
        )
    ]
    heard = {}
    # Other nodes get the claim a few times, however often the suspect got it.
    for peer in (0, 2):
        heard[peer] = 0
        for _ in range(20):
            gossip.receive(Call(KEYS[peer], Ask.PING), gossip.peers[peer], 2)
            ((_, ack),) = drain(gossip)
            heard[peer] += ack.claims == (Claim(KEYS[0], State.SUSPECT, 0, KEYS[1]),)
    assert heard[0] == 20
    assert 0 < heard[2] < 20


def test_accusation_against_this_node_is_refuted_at_once() -> None:
    gossip, replica = node_with_detection()
    gossip.receive(
        Call(KEYS[1], Ask.ACK, claims=(Claim(replica.key, State.SUSPECT, 0, KEYS[2]),)),
        gossip.peers[1],
        1,
    )
    assert drain(gossip) == [
        (gossip.peers[1], Call(replica.key, Ask.ACK, claims=(Claim(replica.key, State.ALIVE, 1),)))
    ]


def test_dead_node_that_a_peer_still_lists_is_pinged_once_in_the_next_round() -> None:
    """A ping per message would cause a storm when many nodes restart at once."""
    gossip, replica = node_with_detection()
    assert gossip.detection is not None
    gossip.detection.condemn(KEYS[0], 1, "a mistake")
    dead, other = gossip.peers[0], gossip.peers[1]
    for _ in range(20):
        gossip.receive(Digest(KEYS[1], 0, 4, row_of(replica.versions), None, 20), other, 2)
    assert drain(gossip) == []
    gossip.wake(FIRST)
    assert [type(message) for peer, message in drain(gossip) if peer == dead] == [Call]


def test_node_ignores_messages_from_itself() -> None:
    gossip, replica = node_with_detection()
    gossip.receive(Call(replica.key, Ask.PING), gossip.peers[0], 1)
    assert drain(gossip) == []


def test_node_sends_nothing_after_its_leave_message() -> None:
    gossip, replica = node_with_detection()
    gossip.leave()
    goodbyes = drain(gossip)
    assert {peer for peer, _ in goodbyes} == set(gossip.peers)
    assert {call for _, call in goodbyes} == {
        Call(replica.key, Ask.ACK, claims=(Claim(replica.key, State.LEFT, 1),))
    }
    gossip.wake(100 * PERIOD)
    gossip.receive(Call(KEYS[0], Ask.PING), gossip.peers[0], 1)
    assert drain(gossip) == [] and gossip.deadline == NEVER


def test_node_without_failure_detection_sends_no_leave_message() -> None:
    gossip, strategy = node()
    gossip.leave()
    gossip.wake(100 * PERIOD)
    assert gossip.outbox == [] and strategy.rounds == []


def test_detector_none_disables_failure_detection() -> None:
    gossip, strategy = node()
    assert gossip.detection is None
    with pytest.raises(SettingError, match="detector: none needs no failure detection"):
        FailureDetection(
            gossip.replica,
            strategy,
            AgentReplica(OTHERS[0], BUILT_IN),
            GossipSettings(),
            NO_DETECTION,
            Random(1),
        )


def sampled(
    period: int, every: int, seed: int = 1, seconds: int = 60
) -> tuple[list[int], list[int]]:
    """Return the times of a node's samples and rounds under a punctual driver."""
    replica = AgentReplica(Identity("me", 1, Address("10.0.0.1", 7946)), BUILT_IN)
    gossip, random = GossipSettings(period=period), Random(seed)
    it = GossipNode(
        replica,
        replica,
        BUILT_IN,
        "abc",
        gossip,
        NO_DETECTION,
        0,
        lambda purpose: random,
        RecordingStrategy,
        sample_every=every,
    )
    samples, rounds, now = [], [], 0
    while now < seconds * SECOND:
        if now >= it.sample_due:
            samples.append(now)
            it.sample([0.0] * len(BUILT_IN), now)
        if now >= it.round_due:
            rounds.append(now)
        it.wake(now)
        now = min(it.deadline, it.sample_due)
    return samples, rounds


@pytest.mark.parametrize(
    "every", [SECOND - 1_000_000, SECOND, SECOND + 1_000_000, 5 * SECOND, 3 * SECOND // 2]
)
def test_samples_are_taken_at_the_start_of_gossip_rounds(every: int) -> None:
    samples, rounds = sampled(SECOND, every)
    assert {*samples} <= {*rounds}
    assert len(samples) == pytest.approx(60 * SECOND / every, abs=2)


@pytest.mark.parametrize("every", [SECOND // 10, SECOND // 3, 7 * SECOND // 10])
def test_sampling_faster_than_gossip_still_samples_at_the_start_of_most_rounds(every: int) -> None:
    samples, rounds = sampled(SECOND, every)
    assert len(samples) == pytest.approx(60 * SECOND / every, rel=0.1)
    assert len({*rounds[2:]} - {*samples}) < 0.1 * len(rounds)
    assert min(later - sooner for sooner, later in pairwise(samples[1:])) >= every // 2


def test_nodes_that_start_together_sample_in_different_rounds() -> None:
    second = [sampled(SECOND, 5 * SECOND, seed)[0][1] // SECOND for seed in range(200)]
    assert min(second.count(round_) for round_ in range(3, 7)) > 20
