"""What rumor and tree promise: everything arrives, without gaps and within the limit, whatever the
network does.
"""

from collections.abc import Callable, Sequence

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from priomon_core import table
from priomon_core.config import NO_LIMIT, SECOND, GossipSettings
from priomon_core.filter import Change
from priomon_core.identity import Address, Identity
from priomon_core.links import Flow, Link
from priomon_core.messages import State
from priomon_core.metrics import Metric, Priority
from priomon_core.replica import AgentReplica
from priomon_core.tree import Tree
from priomon_sim.strategies.rumor import Rumor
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
def test_a_flock_converges(
    strategy: Factory, count: int, gossip: GossipSettings, seed: int, loss: float, rough: bool
) -> None:
    flock = LossyNetwork(count, strategy, gossip, seed, loss, rough)
    for _ in range(12):
        flock.publish_some()
        flock.run(0.7)
    flock.seconds_to_converge(200)


@settings(max_examples=30, deadline=None)
@given(
    st.sampled_from(STRATEGIES),
    st.integers(3, 8),
    SETTINGS,
    st.integers(0, 2**32),
    st.sampled_from([0.0, 0.2]),
    st.floats(0, 15),
)
def test_nodes_that_vanish_and_join_late_break_nothing(
    strategy: Factory, count: int, gossip: GossipSettings, seed: int, loss: float, before: float
) -> None:
    flock = LossyNetwork(count, strategy, gossip, seed, loss)
    flock.run(before)
    next(iter(flock.nodes.values())).alive = False
    flock.publish_some()
    flock.run(before)
    flock.start(f"n{count}")
    flock.publish_some()
    flock.seconds_to_converge(200)


@settings(max_examples=30, deadline=None)
@given(
    st.sampled_from(STRATEGIES),
    st.integers(3, 6),
    SETTINGS,
    st.integers(0, 2**32),
    st.floats(0, 15),
)
def test_a_node_that_restarts_is_a_new_origin(
    strategy: Factory, count: int, gossip: GossipSettings, seed: int, before: float
) -> None:
    flock = LossyNetwork(count, strategy, gossip, seed)
    flock.run(before)
    next(iter(flock.nodes.values())).alive = False
    flock.start("n0", 2)
    flock.publish_some()
    flock.seconds_to_converge(200)


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_quiet_flock_says_little(strategy: Factory) -> None:
    flock = LossyNetwork(12, strategy, GossipSettings())
    flock.run(40)
    assert flock.converged()
    flock.sent.clear()
    flock.run(10)
    kinds = {kind for kind, _ in flock.sent}
    assert kinds <= {"Summary", "Push"}, "equal knowledge is found equal by its hash alone"
    assert sum(size + 28 for _, size in flock.sent) / 12 / 10 < 150


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_critical_update_leaves_at_once_and_a_low_one_waits_for_the_round(
    strategy: Factory,
) -> None:
    flock = LossyNetwork(8, strategy, GossipSettings())
    flock.run(30)
    bird = flock.living()[0]
    flock.run((bird.node.round_due - flock.now) / SECOND + 0.01)  # just after a round
    flock.sent.clear()
    low = next(i for i, metric in enumerate(METRICS) if metric.priority == Priority.LOW)
    flock.publish(bird, [low])
    assert not flock.sent
    version = len(flock.history[bird.identity.key])

    def holders() -> int:
        return sum(
            other.replica.versions[other.replica.known(bird.identity.key) or 0] >= version
            for other in flock.living()
        )

    flock.run((bird.node.round_due - flock.now) / SECOND - 0.01)
    assert "Push" not in {kind for kind, size in flock.sent if size > 40}, (
        "it was flushed before the round"
    )
    flock.run(0.2)
    assert holders() > 1
    version += 1
    flock.publish(bird, [CRITICAL])
    assert flock.sent[-1][0] == "Push"
    flock.run(0.15)
    assert holders() >= (8 if strategy is Tree else 2)


def test_nodes_without_a_critical_metric_forward_a_critical_update_at_once() -> None:
    flock = LossyNetwork(0, Tree, GossipSettings())
    others = [flock.start(f"n{i}", metrics=METRICS[:CRITICAL]) for i in range(11)]
    bird = flock.start("n11")
    flock.run(30)
    flock.run((bird.node.round_due - flock.now) / SECOND + 0.4)  # far from any pulse
    flock.publish(bird, [CRITICAL])
    flock.run(0.2)
    version = len(flock.history[bird.identity.key])
    assert {
        other.replica.versions[other.replica.known(bird.identity.key) or 0] for other in others
    } == {version}


def test_in_a_tree_each_update_goes_over_each_link_once() -> None:
    flock = LossyNetwork(30, Tree, GossipSettings(degree=4, repair=1000))
    flock.run(60)
    links = [len(bird.node.strategy.links) for bird in flock.living()]  # type: ignore[attr-defined]
    assert sum(links) == 2 * 29
    assert max(links) <= 5
    before = [bird.replica.delivered for bird in flock.living()]
    flock.publish(flock.living()[7], [0])
    flock.run(6)
    delivered = [
        bird.replica.delivered - past for bird, past in zip(flock.living(), before, strict=True)
    ]
    assert delivered.count(0) == 1 and delivered[7] == 0
    assert sum(delivered) <= 29 + 3, "only a comparison at the wrong moment may bring it twice"


def test_nodes_know_the_hash_of_what_they_know_whatever_came_since_they_worked_it_out() -> None:
    flock = LossyNetwork(40, Tree, GossipSettings(), 1, 0.2)
    for _ in range(40):
        flock.publish_some()
        flock.run(0.2)
        for replica in (bird.replica for bird in flock.living()):
            assert replica.checksum() == table.compute_checksum(
                replica.present(), replica.values.keys
            )


def test_a_tree_grows_together_again_when_its_root_is_gone() -> None:
    flock = LossyNetwork(15, Tree, GossipSettings())
    flock.run(20)
    root = min(flock.living(), key=lambda bird: bird.identity.key)
    root.alive = False
    flock.run(40)
    assert sum(len(bird.node.strategy.links) for bird in flock.living()) == 2 * 13  # type: ignore[attr-defined]
    flock.publish(flock.living()[3], [0])
    flock.run(3)
    assert flock.converged()


@pytest.mark.parametrize("hot", [1, 3])
def test_more_pushes_in_vain_leave_less_to_repair(hot: int) -> None:
    flock = LossyNetwork(40, Rumor, GossipSettings(repair=1000, hot=hot))
    flock.run(60)
    assert flock.converged()
    flock.publish(flock.living()[0], [0])
    flock.run(0.9)  # less than a lull, in which hashes would be compared
    flock.run(6)
    key, version = (
        flock.living()[0].identity.key,
        len(flock.history[flock.living()[0].identity.key]),
    )
    missing = sum(
        bird.replica.versions[bird.replica.known(key) or 0] < version for bird in flock.living()
    )
    assert missing <= (20 if hot == 1 else 2)


def stocked(
    metrics: Sequence[Metric], gossip: GossipSettings, changes: Callable[[int, int], list[Change]]
) -> Flow:
    """What a node has to tell that has heard version 2 of 40 others, and has told version 1.

    They published `changes(number, version)`.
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


def test_the_urgent_go_first_where_a_burst_is_too_small() -> None:
    flow = stocked(METRICS, TIGHT, lambda number, version: [(0 if number % 2 else 2, version)])
    assert METRICS[0].priority < METRICS[2].priority
    chosen = [
        slot
        for part in flow.pending(flow.children, Priority.LOW, 0, keyed=True)
        for slot, *_ in part
    ]
    changed = [metric for slot in chosen for metric, _ in flow.replica.values.changes(slot, 1, 2)]
    assert len(changed) == len(chosen) < 40 and changed.count(0) == 20


def test_each_push_of_a_flush_has_its_own_number_however_large_the_entries_are() -> None:
    """Else nobody notices that the last one was lost."""
    metrics = [Metric(f"m{i}", "B", 1.0) for i in range(56)]
    flow = stocked(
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


def test_only_what_was_lost_is_repeated() -> None:
    flow = stocked(METRICS, GossipSettings(), lambda number, version: [(0, version)])
    numbers = {}
    for slot in (3, 5, 3, 7, 3):  # each time one more version, told in a push of its own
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
    assert repeated(first + 1, first + 2) == {3}, (
        "though a later push tells it too: that may be lost as well"
    )
    assert repeated(first + 1, first + 3) == {3, 7}


def test_a_link_knows_which_pushes_are_missing() -> None:
    link = Link(1, "peer", 2, sent=0, now=0, got=11)
    assert link.mark_received(10, 11, 0) and link.missing() == 0
    assert not link.mark_received(12, 13, 0) and not link.mark_received(15, 17, 0)
    assert link.missing() == 0b1101  # 12, 14 and 15, counted from 12 on
    assert link.mark_received(11, 12, 0) and link.missing() == 0b11
    assert not link.mark_received(1 << 60, 1 << 62, 0) and link.missing().bit_length() <= 35
    assert link.mark_received(13, 15, 0) and link.got == 18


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
def test_a_tree_gives_up_whoever_is_held_dead_at_once(root: bool) -> None:
    flock = LossyNetwork(9, Tree, GossipSettings(degree=3))
    flock.run(30)
    first, *others = sorted(flock.living(), key=lambda bird: bird.identity.key)
    victim = first if root else max(others, key=lambda bird: len(links_of(bird)))
    survivors = [bird for bird in flock.living() if bird is not victim]
    victim.alive = False
    for bird in survivors:
        bird.node.strategy.departed = {victim.identity.key}
    flock.run(1.2)
    assert all(victim.identity.address not in links_of(bird) for bird in survivors)
    flock.run(4)
    flock.publish(survivors[-1], [0])
    flock.run(3)
    key = survivors[-1].identity.key
    version = len(flock.history[key])
    assert all(
        bird.replica.versions[bird.replica.known(key) or 0] == version for bird in survivors
    ), "the tree has closed again"


def test_nodes_that_start_together_know_each_other_at_once() -> None:
    flock = LossyNetwork(20, Tree, GossipSettings())
    flock.run(0.5)
    assert flock.converged()


def test_a_newcomer_asks_on_as_soon_as_an_answer_has_come() -> None:
    """Each round trip brings 32 of 150 origins, so a newcomer that asks once a round needs several
    rounds.
    """
    flock = LossyNetwork(150, Tree, GossipSettings(burst=2))
    flock.run(20)
    newcomer = flock.start("n150")
    flock.run(0.6)
    assert newcomer.replica.roster_size == 151
    assert flock.converged(), "the others know the newcomer"


def test_links_are_shared_out_after_trees_have_merged() -> None:
    flock = LossyNetwork(1, Tree, GossipSettings())
    (seed,) = flock.nodes
    for number in range(1, 20):
        flock.start(f"n{number}").node.peers = [seed]
    flock.run(30)
    assert flock.converged()
    assert max(len(links_of(bird)) for bird in flock.living()) <= 3


def links_of(bird: LossyNode) -> dict[Address, Link]:
    links: dict[Address, Link] = bird.node.strategy.links  # type: ignore[attr-defined]
    return links
