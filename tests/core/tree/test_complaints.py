"""A root whose gossip period is longer than the others' leaves that role to one of them."""

from contextlib import closing

import pytest

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.state.identity import origin_key
from priomon_core.state.messages import Pulse, Summary
from priomon_core.tree.links import NO_ROOT
from tests.support.lone_tree import LoneTree
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop

NAMES = sorted((f"n{index}" for index in range(5)), key=lambda name: origin_key(name, 1))


def count_datagrams(first_period, is_busy):
    """Return the traffic of 40 s if the agent with the smallest key has this period."""
    with closing(VirtualLoop()) as loop:
        cluster = VirtualCluster(loop, DetectionSettings())
        for name in NAMES:
            cluster.gossip = GossipSettings(
                period=(first_period if name == NAMES[0] else 1) * SECOND
            )
            cluster.start(name)

        def count_after(seconds):
            for second in range(seconds):
                cluster.values[NAMES[-1]] = (10 + 40 * (is_busy and second % 2), 40, 2e5, 70)
                cluster.wait(1)
            return sum(agent.counters["datagrams_sent"] for agent in cluster.agents.values())

        before = count_after(30 + first_period * (6 if is_busy else 16))
        sent = count_after(40) - before
        assert cluster.all_alive()
        return sent


@pytest.mark.parametrize(("period", "is_busy"), [(10, True), (3, True), (10, False)])
def test_slow_agent_with_the_smallest_key_does_not_raise_the_traffic(period, is_busy):
    assert count_datagrams(period, is_busy) < 1.3 * count_datagrams(1, is_busy)


def ask_for_pulse(node):
    node.offer(6, Pulse(NO_ROOT, 0, 0), asks=True)
    return node.last(6, "answer").pulse


def complain(senders=(0, 1), pulses=3, behind=0, pause=4):
    """Return a root with three children, some of which have asked for repairs."""
    node = LoneTree()
    assert all(map(node.add_child, range(3)))
    for _ in range(pulses):
        node.times_of(0, "pulse", pause, lambda: list(map(node.push, range(3))))
        pulse = Pulse(node.replica.key, ask_for_pulse(node).number - behind, 1)
        for peer in senders:
            node.receive(peer, Summary(node.keys[peer], 1, pulse, asks=True, forced=True))
    return node


@pytest.mark.parametrize(
    "weaker", [{"senders": [0]}, {"pulses": 2}, {"behind": 1}, {"pause": 12}], ids=str
)
def test_root_stays_after_lost_pulses_or_scattered_complaints(weaker):
    node = complain(**weaker)
    assert ask_for_pulse(node).root == node.replica.key


def test_outpaced_root_declines_but_returns_if_no_other_node_takes_over():
    node = complain()
    node.run(6)
    assert ask_for_pulse(node).root == NO_ROOT
    node.run(2)
    assert ask_for_pulse(node).root == node.replica.key


def test_outpaced_node_does_not_succeed_the_next_root():
    node = complain()
    node.follow(4)
    node.times_of(4, "ack", 20, node.pulses_from(4))
    node.run(10)
    assert ask_for_pulse(node).root == NO_ROOT
