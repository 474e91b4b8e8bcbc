"""An idle tree sends few datagrams, so neither a repair nor news can wait for the next one."""

import pytest

from priomon_core.config import SECOND
from priomon_core.events import Died, Suspected
from priomon_core.state.messages import Claim, Pulse, State
from priomon_core.tree import Tree
from tests.support.core_cluster import CoreCluster, seeds
from tests.support.lone_tree import LOW, ROOT, LoneTree

PARENT, CHILD = 0, 1
NEWS = (Claim(77, State.SUSPECT, 0, 78),)


def idle_node(**settings):
    node = LoneTree(**settings)
    node.follow(PARENT, Pulse(ROOT, 1, 3))
    return node


def count_requests(node, peer, seconds):
    """Advance the time, and return how many pushes have asked a peer for an ack."""
    node.log.clear()
    node.run(seconds)
    return sum(to == peer and hasattr(m, "entries") and m.asks for _, to, m in node.log)


def test_node_asks_its_parent_for_a_late_pulse_until_it_gives_up():
    node = idle_node()
    assert count_requests(node, PARENT, 4.2) == 0
    assert 3 <= count_requests(node, PARENT, 1.8) <= 8
    assert count_requests(node, PARENT, 3) == 0


def test_parent_asks_a_near_child_in_the_round_of_its_missing_keepalive():
    node = LoneTree()
    node.run(0.95)
    node.add_child(CHILD)
    assert count_requests(node, CHILD, 4) == 0
    assert count_requests(node, CHILD, 0.1) == 1
    assert node.tree.silent == [node.keys[CHILD]]


def test_retransmission_asks_for_the_ack_that_ends_it():
    node = idle_node()
    node.tree.links[PARENT].lossy_until = node.now + 30 * SECOND
    node.run(1.1)
    node.publish(LOW)
    assert node.run(1.5).count((PARENT, "updates")) > 1
    assert node.last(PARENT, "updates").asks


@pytest.mark.parametrize(("source", "expected"), [(None, [PARENT, CHILD]), (PARENT, [CHILD])])
def test_news_goes_to_every_neighbour_except_its_source(source, expected):
    node = idle_node()
    node.add_child(CHILD)
    node.tree._core_announce(NEWS, source)
    assert [(peer, push.claims) for peer, push in node.tree.outbox] == [(p, NEWS) for p in expected]


@pytest.mark.parametrize(("budget", "queue"), [(10**7, 0), (0, 2 * SECOND)])
def test_news_waits_under_a_data_budget_and_behind_a_queue(budget, queue):
    node = idle_node(budget=budget)
    node.congestion.controller.back_off(queue, node.now)
    node.tree._core_announce(NEWS, None)
    assert not node.tree.outbox


def idle_cluster(size, seed=1, strategy=Tree):
    cluster = CoreCluster(size, seed, strategy=strategy)
    cluster.run(40)
    return cluster


@pytest.mark.parametrize("seed", seeds(3))
def test_packet_loss_does_not_rebuild_the_tree(seed):
    cluster = idle_cluster(12, seed)
    cluster.loss = 0.1
    links = set()
    for _ in range(120):
        links.update(*(member.node.strategy.links.values() for member in cluster.everybody))
        cluster.run(1)
    assert len(links) / 2 - 11 <= 10


@pytest.mark.parametrize("seed", seeds(3))
def test_all_nodes_hear_of_a_crash_within_a_few_hops(seed):
    cluster = idle_cluster(12, seed)
    leaf = min(cluster.everybody, key=lambda member: len(member.node.strategy.links))
    cluster.crash(leaf.identity.name)
    cluster.run(25)
    for kind in (Suspected, Died):
        times = [event.at for _, event in cluster.events(kind)]
        assert len(times) == 11
        assert max(times) - min(times) < 0.2 * SECOND


def test_many_simultaneous_crashes_cause_no_storm():
    announced = []

    class CountingTree(Tree):
        def _core_announce(self, claims, source):
            announced.extend(claims)
            super()._core_announce(claims, source)

    cluster = idle_cluster(24, strategy=CountingTree)
    crashed = cluster.live()[12:]
    cluster.crash(*crashed)
    cluster.until(lambda: cluster.all_hold(State.DEAD, *crashed), 90)
    # After a single crash, each node passes on five claims.
    assert 0 < len(announced) / len(cluster.live()) < 2 * len(crashed)


@pytest.mark.parametrize("seed", seeds(4))
def test_suspect_that_returns_just_before_the_verdict_survives(seed):
    cluster = idle_cluster(5, seed)
    cluster.split(["n4"], ["n0", "n1", "n2", "n3"])
    others = [member.detection.membership for member in cluster.everybody[:4]]
    cluster.until(lambda: min(each.deadline for each in others) - cluster.now < 0.4 * SECOND, 30)
    cluster.heal()
    cluster.run(5)
    assert not cluster.events(Died, "n4")
