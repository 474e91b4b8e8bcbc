"""Tests for anti-entropy between in-memory agents, with loss, duplication and reordering."""

from dataclasses import replace

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from priomon_core.config import NO_LIMIT, SECOND, GossipSettings
from priomon_core.repair import Scuttlebutt
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Delta, Digest, Update
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import AGE_BYTES, Row
from tests.support.lossy_network import CODEC, METRICS, LossyNetwork

SETTINGS = st.builds(
    GossipSettings,
    fanout=st.integers(1, 2),
    datagram_limit=st.sampled_from([256, 300, 1200, NO_LIMIT]),
    burst=st.sampled_from([1, 2, 8]),
    settling=st.integers(0, 3),
)
TIGHT = GossipSettings(datagram_limit=256, burst=1)


@settings(max_examples=40)
@given(st.integers(2, 7), SETTINGS, st.integers(0, 2**32), st.sampled_from([0.0, 0.2, 0.5]))
@example(7, TIGHT, 1, 0.5)
def test_cluster_converges(count: int, gossip: GossipSettings, seed: int, loss: float) -> None:
    network = LossyNetwork(count, Scuttlebutt, gossip, seed, loss, rough=loss > 0)
    for _ in range(5):
        network.publish_some()
        network.run(1)
    network.seconds_to_converge(80)


@settings(max_examples=30)
@given(
    st.integers(3, 6),
    SETTINGS,
    st.integers(0, 2**32),
    st.sampled_from([0.0, 0.3]),
    st.integers(0, 8),
)
def test_restarted_node_is_a_new_origin(
    count: int, gossip: GossipSettings, seed: int, loss: float, before: int
) -> None:
    network = LossyNetwork(count, Scuttlebutt, gossip, seed, loss, rough=loss > 0)
    for _ in range(before):
        network.publish_some()
        network.run(1)
    restarted = network.start("n0", 2).identity
    for _ in range(3):
        network.publish_some()
        network.run(1)
    network.seconds_to_converge(80)
    for _ in range(5):  # datagrams that are still in flight change nothing
        network.run(1)
        assert network.converged()
    assert {member.replica.latest.current("n0") for member in network.living()} == {restarted}


@pytest.mark.verify
@pytest.mark.parametrize("gossip", [TIGHT, replace(TIGHT, burst=3), GossipSettings()])
def test_large_cluster_converges_with_small_datagrams(gossip: GossipSettings) -> None:
    network = LossyNetwork(60, Scuttlebutt, gossip, seed=3)
    for _ in range(3):
        network.publish_some()
        network.run(1)
    network.seconds_to_converge(120)


def test_cluster_with_stable_membership_omits_node_keys_from_digests() -> None:
    network = LossyNetwork(6, Scuttlebutt, GossipSettings(settling=2), seed=5)
    network.seconds_to_converge(30)
    network.run(4)
    strategy = network.living()[0].node.strategy
    strategy.round([network.living()[1].identity.address], network.now)
    ((_, digest),) = strategy.outbox
    assert digest.roster is not None
    assert digest.size == 8 + 4 + 1 + 6  # header, roster, count, and a byte per version


def test_delta_for_an_older_generation_is_dropped() -> None:
    network = LossyNetwork(2, Scuttlebutt, GossipSettings())
    requester, responder = network.living()
    requester.node.strategy.round([responder.identity.address], 0)
    question = CODEC.encode(requester.node.strategy.outbox[0][1], requester.replica, 0)
    responder.node.strategy.receive(
        CODEC.decode(question, responder.replica), requester.identity.address, 0
    )
    ((_, delta),) = responder.node.strategy.outbox
    answer = CODEC.encode(delta, responder.replica, 0)
    restarted = network.start("n0", 2)
    for member in (restarted, requester):
        member.node.strategy.outbox.clear()
        member.node.strategy.receive(
            CODEC.decode(answer, member.replica), responder.identity.address, 0
        )
    assert list(restarted.replica.versions).count(0) == len(restarted.replica.versions) - 1
    assert restarted.node.strategy.outbox == []
    assert 0 not in requester.replica.versions


def node_with_updates(
    count: int, gossip: GossipSettings, published: int
) -> tuple[Scuttlebutt, list[int]]:
    """Return a node with updates of `count` origins, and their keys.

    Origin i has changed metric i % 5 at the time `published`.
    """
    replica = AgentReplica(Identity("me", 1, Address("10.0.0.1", 7946)), METRICS)
    about = replica.identity.about
    others = sorted(
        (Identity(f"node{i:02}", 1, Address("10.0.0.2", 7946), about) for i in range(count)),
        key=lambda other: other.key,
    )
    for i, other in enumerate(others):
        slot = replica.introduce(other)
        assert slot is not None
        replica.values.store(slot, Update(1, 0, ((i % len(METRICS), 5),)), published)
        replica.versions[slot] = 1
    replica.survey()
    return Scuttlebutt(replica, gossip), [other.key for other in others]


def keys_sent(strategy: Scuttlebutt, now: int) -> set[int]:
    """Return the keys of the origins that the node sends in answer to an empty digest."""
    assert isinstance(strategy.replica, AgentReplica)
    strategy.receive(
        Digest(1, 0, len(strategy.replica.versions), Row(len(strategy.replica.versions)), None, 0),
        "peer",
        now,
    )
    keys: set[int] = set()
    assert 0 < len(strategy.outbox) <= strategy.settings.burst
    for _, delta in strategy.outbox:
        assert isinstance(delta, Delta)
        assert (
            len(CODEC.encode(delta, strategy.replica, now))
            == delta.size
            <= strategy.settings.datagram_limit
        )
        keys |= {
            strategy.replica.values.keys[slot]
            for slot, version in enumerate(delta.row, delta.start)
            if version
        }
    strategy.outbox.clear()
    return keys


@pytest.mark.parametrize("burst", [1, 2, 3])
def test_oversized_delta_keeps_the_urgent_updates(burst: int) -> None:
    strategy, keys = node_with_updates(40, replace(TIGHT, burst=burst), published=0)
    urgency = {key: METRICS[i % len(METRICS)].priority for i, key in enumerate(keys)}
    for _ in range(6):
        sent = sorted(urgency[key] for key in keys_sent(strategy, 0))
        assert len(sent) < 40
        assert sent == sorted(urgency.values())[: len(sent)]


@pytest.mark.parametrize("burst", [1, 2, 3])
def test_equally_urgent_updates_take_turns(burst: int) -> None:
    """This must hold even if the peer never receives the answers."""
    strategy, keys = node_with_updates(40, replace(TIGHT, burst=burst), published=0)
    long_after = 100 * SECOND
    answers = [keys_sent(strategy, long_after) for _ in range(80)]
    assert all(len(once) < 40 for once in answers)
    assert set().union(*answers) == set(keys)


def test_exchange_takes_three_messages() -> None:
    network = LossyNetwork(2, Scuttlebutt, GossipSettings())
    a, b = network.living()
    sent = []
    a.node.strategy.round([b.identity.address], 0)
    for source, target in ((a, b), (b, a), (a, b)):
        ((_, message),) = source.node.strategy.outbox
        sent.append(type(message))
        data = CODEC.encode(message, source.replica, 0)
        target.node.strategy.receive(CODEC.decode(data, target.replica), source.identity.address, 0)
        source.node.strategy.outbox.clear()
    assert sent == [Digest, Delta, Delta]
    assert network.converged() and not b.node.strategy.outbox


@pytest.mark.parametrize("theirs", [[0, 0, 0], [1, 1, 1], [3, 3, 3], [0, 1, 3]])
def test_size_of_uniform_updates_equals_their_encoding(theirs: list[int]) -> None:
    """The peer needs introductions (0) or updates (1), or has newer versions (3)."""
    strategy, keys = node_with_updates(3, GossipSettings(), 0)
    replica = strategy.replica
    row = Row(len(replica.versions))
    for i, (key, version) in enumerate(zip(keys, theirs, strict=True)):
        slot = replica.values.find(key)
        replica.values.store(slot, Update(2, 0, ((i, 6),)), 0)
        replica.versions[slot], row[slot] = 2, version
    replica.survey()
    replica.values.uniform = AGE_BYTES + 2, replica.values.introduction[slot]  # a mask and a value
    strategy.receive(Digest(1, 0, len(row), row, None, 0), "peer", 0)
    ((_, delta),) = strategy.outbox
    assert delta.size == len(CODEC.encode(delta, replica, 0))
