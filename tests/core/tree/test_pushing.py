"""Tests that `rumor` and `tree` deliver every update, without gaps and within the size limit."""

from collections.abc import Callable, Sequence

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from priomon_core.baselines.rumor import Rumor
from priomon_core.config import NO_LIMIT, SECOND, GossipSettings
from priomon_core.filter import Change
from priomon_core.metrics import Metric, Priority
from priomon_core.purposes import Purpose
from priomon_core.state import table
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Delta, Message, Push, State
from priomon_core.state.replica import AgentReplica
from priomon_core.tree import Tree
from priomon_core.tree.links import Flow, Link, SyncState
from tests.support.core_cluster import CoreCluster
from tests.support.lossy_network import CRITICAL, METRICS, Factory, LossyNetwork, LossyNode

STRATEGIES = (Rumor, Tree)
SETTINGS = st.builds(
    GossipSettings,
    fanout=st.integers(1, 2),
    datagram_limit=st.sampled_from([256, 300, 1200, NO_LIMIT]),
    burst=st.sampled_from([1, 2, 8]),
    settling=st.integers(0, 3),
    flushes=st.integers(1, 4),
    repair=st.sampled_from([1, 3, 10]),
    hot=st.integers(1, 3),
    degree=st.integers(2, 4),
)
TIGHT = GossipSettings(datagram_limit=256, burst=1)


@settings(max_examples=50, deadline=None)
@given(
    st.sampled_from(STRATEGIES),
    st.integers(2, 9),
    SETTINGS,
    st.integers(0, 2**32),
    st.sampled_from([0.0, 0.2, 0.4]),
    st.booleans(),
)
@example(Tree, 9, TIGHT, 1, 0.4, True)
@example(Rumor, 9, TIGHT, 1, 0.4, True)
def test_cluster_converges(
    strategy: Factory, count: int, gossip: GossipSettings, seed: int, loss: float, rough: bool
) -> None:
    network = LossyNetwork(count, strategy, gossip, seed, loss, rough)
    for _ in range(12):
        network.publish_some()
        network.run(0.7)
    network.seconds_to_converge(200)


@settings(max_examples=30, deadline=None)
@given(
    st.sampled_from(STRATEGIES),
    st.integers(3, 8),
    SETTINGS,
    st.integers(0, 2**32),
    st.sampled_from([0.0, 0.2]),
    st.floats(0, 15),
)
def test_cluster_converges_after_a_crash_and_a_late_join(
    strategy: Factory, count: int, gossip: GossipSettings, seed: int, loss: float, before: float
) -> None:
    network = LossyNetwork(count, strategy, gossip, seed, loss)
    network.run(before)
    next(iter(network.nodes.values())).alive = False
    network.publish_some()
    network.run(before)
    network.start(f"n{count}")
    network.publish_some()
    network.seconds_to_converge(200)


@settings(max_examples=30, deadline=None)
@given(
    st.sampled_from(STRATEGIES),
    st.integers(3, 6),
    SETTINGS,
    st.integers(0, 2**32),
    st.floats(0, 15),
)
def test_restarted_node_is_a_new_origin(
    strategy: Factory, count: int, gossip: GossipSettings, seed: int, before: float
) -> None:
    network = LossyNetwork(count, strategy, gossip, seed)
    network.run(before)
    next(iter(network.nodes.values())).alive = False
    network.start("n0", 2)
    network.publish_some()
    network.seconds_to_converge(200)


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_idle_cluster_sends_little(strategy: Factory) -> None:
    network = LossyNetwork(12, strategy, GossipSettings())
    network.run(40)
    assert network.converged()
    network.sent.clear()
    network.run(10)
    kinds = {kind for kind, _ in network.sent}
    assert kinds <= {"Summary", "Push"}, "equal replicas exchange only hashes"
    assert sum(size + 28 for _, size in network.sent) / 12 / 10 < 150


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_critical_update_is_sent_at_once_and_low_priority_update_waits_for_the_round(
    strategy: Factory,
) -> None:
    network = LossyNetwork(8, strategy, GossipSettings())
    network.run(30)
    member = network.living()[0]
    network.run((member.node.round_due - network.now) / SECOND + 0.01)  # just after a round
    network.sent.clear()
    low = next(i for i, metric in enumerate(METRICS) if metric.priority == Priority.LOW)
    network.publish(member, [low])
    assert not network.sent
    version = len(network.history[member.identity.key])

    def holders() -> int:
        return sum(
            other.replica.versions[other.replica.known(member.identity.key) or 0] >= version
            for other in network.living()
        )

    network.run((member.node.round_due - network.now) / SECOND - 0.01)
    assert "Push" not in {kind for kind, size in network.sent if size > 40}, (
        "it was flushed before the round"
    )
    network.run(0.2)
    assert holders() > 1
    version += 1
    network.publish(member, [CRITICAL])
    assert network.sent[-1][0] == "Push"
    network.run(0.15)
    assert holders() >= (8 if strategy is Tree else 2)


def test_nodes_without_a_critical_metric_forward_a_critical_update_at_once() -> None:
    network = LossyNetwork(0, Tree, GossipSettings())
    others = [network.start(f"n{i}", metrics=METRICS[:CRITICAL]) for i in range(11)]
    member = network.start("n11")
    network.run(30)
    network.run((member.node.round_due - network.now) / SECOND + 0.4)  # far from any pulse
    network.publish(member, [CRITICAL])
    network.run(0.2)
    version = len(network.history[member.identity.key])
    assert {
        other.replica.versions[other.replica.known(member.identity.key) or 0] for other in others
    } == {version}


def test_tree_sends_each_update_over_each_link_once() -> None:
    network = LossyNetwork(30, Tree, GossipSettings(degree=4, repair=1000))
    network.run(60)
    links = [len(member.node.strategy.links) for member in network.living()]  # type: ignore[attr-defined]
    assert sum(links) == 2 * 29
    assert max(links) <= 5
    before = [member.replica.delivered for member in network.living()]
    network.publish(network.living()[7], [0])
    network.run(6)
    delivered = [
        member.replica.delivered - past
        for member, past in zip(network.living(), before, strict=True)
    ]
    assert delivered.count(0) == 1 and delivered[7] == 0
    assert sum(delivered) <= 29 + 3, "only a concurrent comparison may deliver it twice"


def test_cached_checksum_stays_correct() -> None:
    network = LossyNetwork(20, Tree, GossipSettings(), 1, 0.2)
    for _ in range(40):
        network.publish_some()
        network.run(0.2)
        for replica in (member.replica for member in network.living()):
            assert replica.checksum() == table.compute_checksum(
                replica.present(), replica.values.keys
            )


def test_tree_reconnects_after_its_root_crashes() -> None:
    network = LossyNetwork(15, Tree, GossipSettings())
    network.run(20)
    root = min(network.living(), key=lambda member: member.identity.key)
    root.alive = False
    network.run(40)
    assert sum(len(member.node.strategy.links) for member in network.living()) == 2 * 13  # type: ignore[attr-defined]
    network.publish(network.living()[3], [0])
    network.run(3)
    assert network.converged()


@pytest.mark.parametrize("hot", [1, 3])
def test_rumor_with_a_higher_hot_setting_reaches_more_nodes_without_anti_entropy(hot: int) -> None:
    network = LossyNetwork(40, Rumor, GossipSettings(repair=1000, hot=hot))
    network.run(60)
    assert network.converged()
    network.publish(network.living()[0], [0])
    network.run(0.9)  # less than a lull, in which hashes would be compared
    network.run(6)
    key, version = (
        network.living()[0].identity.key,
        len(network.history[network.living()[0].identity.key]),
    )
    missing = sum(
        member.replica.versions[member.replica.known(key) or 0] < version
        for member in network.living()
    )
    assert missing <= (20 if hot == 1 else 2)


def flow_with_updates(
    metrics: Sequence[Metric], gossip: GossipSettings, changes: Callable[[int, int], list[Change]]
) -> Flow:
    """Return the flow of a node that has version 2 of 40 origins, and has sent version 1.

    Each origin published `changes(number, version)`.
    """
    replica = AgentReplica(Identity("n", 1, Address("10.0.0.1", 7946)), metrics)
    flow = Flow(replica, gossip)
    for version in (1, 2):
        for number in range(40):
            slot = replica.introduce(
                Identity(f"n{number}", 1, Address("10.0.0.2", 7946), replica.identity.about)
            )
            assert slot is not None
            replica.versions[slot] = version
            replica.latest.publish(slot, version, changes(number, version), 0)
        replica.survey()
    for slot in {*range(41)} - {replica.own}:
        flow.start_child_log().log_published(slot, 1)
    return flow


def test_flush_over_the_size_limit_keeps_the_urgent_updates() -> None:
    flow = flow_with_updates(
        METRICS, TIGHT, lambda number, version: [(0 if number % 2 else 2, version)]
    )
    assert METRICS[0].priority < METRICS[2].priority
    chosen = [
        slot
        for part in flow.pending(flow.children, Priority.LOW, 0, keyed=True)
        for slot, *_ in part
    ]
    changed = [metric for slot in chosen for metric, _ in flow.replica.values.changes(slot, 1, 2)]
    assert len(changed) == len(chosen) < 40 and changed.count(0) == 20


def test_each_push_of_a_flush_has_its_own_sequence_number() -> None:
    """Otherwise the peer would not notice the loss of the last one."""
    metrics = [Metric(f"m{i}", "B", 1.0) for i in range(56)]
    flow = flow_with_updates(
        metrics,
        GossipSettings(),
        lambda number, version: [(m, 9_000_000 + version) for m in range(56)],
    )
    before = flow.number
    pushes = flow.build_pushes(
        flow.pending(flow.children, Priority.LOW, 0, keyed=False), link=7, since=before
    )
    assert len(pushes) > 1
    assert [(push.since, push.number) for push in pushes] == [
        (before + i, before + i + 1) for i in range(len(pushes))
    ]


@pytest.mark.parametrize("keyed", [False, True])
def test_default_burst_has_room_for_a_wide_update_of_every_node(keyed: bool) -> None:
    metrics = [Metric(f"m{i}", "B", 1.0) for i in range(56)]

    def count_sent(gossip: GossipSettings) -> int:
        flow = flow_with_updates(
            metrics, gossip, lambda number, version: [(m, -version) for m in range(56)]
        )
        return sum(part.count for part in flow.pending(flow.children, Priority.LOW, 0, keyed))

    assert count_sent(GossipSettings()) == 40
    assert count_sent(GossipSettings(burst=8)) < 25


def test_only_lost_pushes_are_retransmitted() -> None:
    flow = flow_with_updates(METRICS, GossipSettings(), lambda number, version: [(0, version)])
    numbers = {}
    for slot in (3, 5, 3, 7, 3):  # each new version is sent in its own push
        flow.mark_all_sent()
        flow.replica.versions[slot] += 1
        flow.children.log_published(slot, flow.replica.versions[slot] - 1)
        (part,) = flow.pending(flow.children, Priority.LOW, 0, keyed=False)
        flow.mark_sent([part], flow.children)
        numbers[part.number] = slot
    first = min(numbers)

    def repeated(after: int, upto: int) -> set[int]:
        return {
            slot
            for part in flow.retransmission(flow.children, 0, after, upto, keyed=False)
            for slot, *_ in part
        }

    assert repeated(first, first + 1) == {5}
    assert repeated(first + 1, first + 2) == {3}, "a later push also has it, but may be lost too"
    assert repeated(first + 1, first + 3) == {3, 7}


def test_rest_of_an_outgrown_push_has_new_numbers_even_beyond_the_burst() -> None:
    flow = flow_with_updates(METRICS, TIGHT, lambda number, version: [(0, version)])
    (lost,) = flow.pending(flow.children, Priority.LOW, 0, keyed=False)
    flow.mark_sent([lost], flow.children)
    parts = flow.retransmission(flow.children, 0, 0, lost.number, keyed=True)
    assert [part.number for part in parts] == [lost.number, lost.number + 1]
    assert [slot for part in parts for slot, *_ in part] == [slot for slot, *_ in lost]
    (again,) = flow.retransmission(flow.children, lost.number, lost.number, flow.number, keyed=True)
    assert [entry[:4] for entry in again] == [entry[:4] for entry in parts[1]]


@pytest.mark.parametrize("lost_part", [1, 0])
def test_resend_that_outgrows_its_datagram_loses_no_update(lost_part: int) -> None:
    network = LossyNetwork(24, Tree, GossipSettings(datagram_limit=256, burst=8, repair=1000))
    network.run(60)
    assert network.converged()
    root, *others = sorted(network.living(), key=lambda member: member.identity.key)
    child, flush = next(iter(links_of(root))), network._flush
    resends: list[Push] = []
    has_healed = False

    def is_lost(peer: Address, message: Message) -> bool:
        if peer != child or not (isinstance(message, Push) and message.entries.count):
            return False
        if has_healed and message.sent_as == Purpose.RESENDS:
            resends.append(message)
            return len(resends) - 1 == lost_part
        return not has_healed

    def flush_with_losses(member: LossyNode) -> None:
        if member is root:
            root.node.outbox[:] = [sent for sent in root.node.outbox if not is_lost(*sent)]
        flush(member)

    network._flush = flush_with_losses  # type: ignore[method-assign]
    for member in others:
        network.publish_levels(member, [(0, 11)])
    network.run(2)
    for member in others[1::2]:  # the lost entries of these origins grow
        network.publish_levels(member, [(metric, 2**40) for metric in range(CRITICAL)])
    network.run(2)
    has_healed = True
    network.run(10)
    assert network.converged()
    assert len(resends) > 1


def test_link_reports_missing_pushes() -> None:
    link = Link(1, "peer", 2, sent=0, now=0, expected=11)
    assert link.mark_received(10, 11, 0) and link.missing() == 0
    assert not link.mark_received(12, 13, 0) and not link.mark_received(15, 17, 0)
    assert link.missing() == 0b1101  # 12, 14 and 15, counted from 12 on
    assert link.mark_received(11, 12, 0) and link.missing() == 0b11
    assert not link.mark_received(1 << 60, 1 << 62, 0) and link.missing().bit_length() <= 35
    assert link.mark_received(13, 15, 0) and link.expected == 18


@given(st.lists(st.tuples(st.integers(0, 12), st.integers(1, 3))))
@example([(5, 3), (2, 1), (5, 1), (0, 2), (3, 2)])
def test_link_misses_exactly_the_pushes_that_have_not_arrived(spans: list[tuple[int, int]]) -> None:
    link = Link(1, "peer", 2, sent=0, now=0, expected=1)
    arrived: set[int] = set()
    for since, count in spans:
        link.mark_received(since, since + count, 0)
        arrived.update(range(since + 1, since + count + 1))
        lost = set(range(1, max(arrived))) - arrived
        assert link.expected == min(lost, default=max(arrived) + 1)
        assert link.missing() == sum(1 << number - link.expected for number in lost)
        assert link.has_gap == bool(lost)


def test_link_remembers_a_limited_number_of_early_pushes() -> None:
    link = Link(1, "peer", 2, sent=0, now=0, expected=1)
    for since in [*range(1, 100), 0]:
        link.mark_received(since, since + 1, 0)
    assert link.expected == 2 + 64


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_failures_are_detected_over_any_strategy(strategy: Factory) -> None:
    cluster = CoreCluster(10, loss=0.1, strategy=strategy)
    cluster.until(cluster.well, 40)
    cluster.crash("n4")
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n4"), 30)
    assert all(
        cluster.state(a, b) == State.ALIVE for a in cluster.live() for b in cluster.live() if a != b
    )
    cluster.start("n4", 2)
    cluster.until(cluster.well, 40)


@pytest.mark.parametrize("root", [True, False])
def test_tree_drops_a_dead_neighbour_immediately(root: bool) -> None:
    network = LossyNetwork(9, Tree, GossipSettings(degree=3))
    network.run(30)
    first, *others = sorted(network.living(), key=lambda member: member.identity.key)
    victim = first if root else max(others, key=lambda member: len(links_of(member)))
    survivors = [member for member in network.living() if member is not victim]
    victim.alive = False
    for member in survivors:
        member.node.strategy.departed = {victim.identity.key}
    network.run(1.2)
    assert all(victim.identity.address not in links_of(member) for member in survivors)
    network.run(4)
    network.publish(survivors[-1], [0])
    network.run(3)
    key = survivors[-1].identity.key
    version = len(network.history[key])
    assert all(
        member.replica.versions[member.replica.known(key) or 0] == version for member in survivors
    ), "the tree has reconnected"


def test_nodes_that_start_together_converge_within_half_a_second() -> None:
    network = LossyNetwork(20, Tree, GossipSettings())
    network.run(0.5)
    assert network.converged()


@pytest.mark.verify
def test_new_node_requests_the_next_batch_as_soon_as_one_arrives() -> None:
    """A round trip fetches 16 of 70 origins, so one request per round would take five rounds."""
    network = LossyNetwork(70, Tree, GossipSettings(burst=1))
    network.run(10)
    newcomer = network.start("n70")
    network.run(0.6)
    assert newcomer.replica.roster_size == 71
    assert network.converged(), "the other nodes know the new one"


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        ("delta", SyncState.NEEDS_DIGEST),
        ("digest", SyncState.AWAITING_DELTA),
        ("digest delta", SyncState.IN_SYNC),
        ("digest introductions", SyncState.AWAITING_DELTA),
        ("digest split delta", SyncState.NEEDS_DIGEST),
        ("digest request delta", SyncState.NEEDS_DIGEST),
        ("digest delta request", SyncState.AWAITING_DELTA),
        ("digest delta request delta", SyncState.IN_SYNC),
    ],
)
def test_anti_entropy_exchange_completes_only_when_the_digest_is_answered(events, expected):
    link = Link(1, "peer", 2, sent=0, now=0, expected=1)
    actions = {
        "digest": link.note_digest,
        "delta": lambda: link.note_delta(has_introductions=False),
        "introductions": lambda: link.note_delta(has_introductions=True),
        "split": link.restart_sync,
        "request": link.note_request,
    }
    for event in events.split():
        actions[event]()
    assert link.sync is expected


def test_critical_updates_sent_in_a_delta_are_also_queued_for_a_reliable_push():
    flow = flow_with_updates(
        METRICS, GossipSettings(), lambda number, version: [(0 if number else CRITICAL, version)]
    )
    flow.mark_all_sent()
    versions = flow.replica.versions
    since = table.row_of([1] * len(versions))
    delta = Delta(flow.replica.key, 9, 0, len(versions), versions, since, 0, 40, 0, 0)
    flow.requeue_critical(delta, flow.children, 0)
    (part,) = flow.pending(flow.children, Priority.LOW, 0, keyed=True)
    assert [flow.replica.values.identity(slot).name for slot, *_ in part] == ["n0"]


def test_tree_links_are_rebalanced_after_two_trees_merge() -> None:
    network = LossyNetwork(1, Tree, GossipSettings())
    (seed,) = network.nodes
    for number in range(1, 20):
        network.start(f"n{number}").node.peers = [seed]
    network.run(30)
    assert network.converged()
    assert max(len(links_of(member)) for member in network.living()) <= 3


def links_of(member: LossyNode) -> dict[Address, Link]:
    links: dict[Address, Link] = member.node.strategy.links  # type: ignore[attr-defined]
    return links


def test_update_that_misses_its_turn_reaches_the_root_without_waiting_for_the_next() -> None:
    network = LossyNetwork(8, Tree, GossipSettings())
    network.run(20)
    root, *others = sorted(network.living(), key=lambda member: member.identity.key)
    for member in 2 * others:  # at different times of the round
        network.publish(member, [0])
        member.node.strategy.flush(network.now)
        network._flush(member)
        network.run(0.3)
        assert root.highest[member.identity.key] == len(network.history[member.identity.key])
        network.run(4)  # in a busy tree, a flush out of turn would push nothing
