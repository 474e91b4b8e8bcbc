"""A node of the tree follows the best pulse, and may decline to be the root."""

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Pulse, Summary
from priomon_core.tree.links import NO_ROOT, ROOT_TIMEOUT_PERIODS, RUNNING_PULSES
from tests.support.lone_tree import ROOT
from tests.support.tree_rules import TreeRules

PARENT, SENDER = 0, 7
BUDGET = 10**7  # bytes per month


def is_better(node, pulse, sender=SENDER):
    return node.election.is_better(pulse, node.keys[sender], node.now)


def make_child(**options):
    """Return a node that is four hops from the root of a running tree."""
    node = TreeRules(**options)
    node.follow(PARENT, Pulse(ROOT, 10, 3))
    return node


def complain(node, senders, pulses=3, behind=0, checksum=1, forced=True):
    """Let a root send some pulses, and some peers ask for a repair after each."""
    for _ in range(pulses):
        node.now += SECOND
        node.pulses.beat(True, node.now)
        own = node.pulses.pulse
        for peer in senders:
            pulse = Pulse(own.root, own.number - behind, 1)
            offer = Summary(node.keys[peer], checksum, pulse, asks=True, forced=forced)
            node.election.note_complaint(offer, node.now)


@pytest.mark.parametrize(
    ("offered", "expected"),
    [
        (Pulse(ROOT, 10, 2), True),
        (Pulse(ROOT, 10, 3), False),
        (Pulse(ROOT, 9, 0), False),
        (Pulse(ROOT - 1, 1, 9), True),
        (Pulse(ROOT - 1, 0, 0), False),  # a lone node
        (Pulse(ROOT + 1, 99, 0), False),
        (Pulse(NO_ROOT, 0, 0), False),
    ],
)
def test_smaller_root_or_shorter_path_is_better(offered, expected):
    assert is_better(make_child(), offered) is expected


def test_unreachable_root_is_neither_better_nor_a_successor():
    node, pulse = make_child(), Pulse(ROOT - 1, RUNNING_PULSES, 0)
    assert is_better(node, pulse) and node.election.is_successor(pulse)
    node.strategy.departed = {pulse.root}
    assert not is_better(node, pulse) and not node.election.is_successor(pulse)


def test_metered_leaf_is_never_a_better_parent():
    node, pulse = make_child(peer_budgets=[BUDGET]), Pulse(ROOT, 10, 0)
    assert is_better(node, pulse)
    assert not is_better(node, pulse, sender=8)


@pytest.mark.parametrize(
    ("number", "has_child", "peer_budgets", "joins"),
    [
        (RUNNING_PULSES, False, [], True),
        (RUNNING_PULSES - 1, False, [], False),
        (RUNNING_PULSES, True, [], False),
        (RUNNING_PULSES, False, [BUDGET], False),
    ],
)
def test_only_lone_node_joins_a_running_tree_with_a_worse_root(
    number, has_child, peer_budgets, joins
):
    node = TreeRules(peer_budgets=peer_budgets)
    node.link(1, is_open=has_child)
    worse_root = max(node.keys[:8])
    assert worse_root > node.replica.key
    assert is_better(node, Pulse(worse_root, number, 0)) is joins


@pytest.mark.parametrize(
    ("complaints", "declines"),
    [
        ({"senders": [0, 1]}, True),
        ({"senders": [0]}, False),
        ({"senders": [0, 8]}, False),  # a budget sets that peer's pace
        ({"senders": [0, 1], "pulses": 2}, False),
        ({"senders": [0, 1], "behind": 1}, False),  # loss explains the request
        ({"senders": [0, 1], "checksum": None}, False),  # a request for an extra pulse
        ({"senders": [0, 1], "forced": False}, False),
    ],
)
def test_root_declines_if_most_children_complain_about_three_pulses(complaints, declines):
    node = TreeRules(peer_budgets=[BUDGET])
    node.link(0, 1, 2)
    complain(node, **complaints)
    assert node.election.is_outpaced() is declines
    assert node.pulses.is_root() is not declines
    assert not node.strategy.outbox


def test_outpaced_node_is_the_root_again_if_no_other_takes_over():
    node = TreeRules()
    node.link(0)
    complain(node, [0])
    for _ in range(ROOT_TIMEOUT_PERIODS + 1):
        assert not node.pulses.is_root()
        node.election.note_round()
    assert node.pulses.is_root()


def test_slow_node_declines_until_its_limit_ends():
    node = TreeRules()
    node.limit_rate(500)
    assert node.pulses.pulse.root == NO_ROOT
    assert is_better(node, Pulse(max(node.keys), 1, 0))
    node.limit_rate(0)
    assert node.pulses.is_root()
