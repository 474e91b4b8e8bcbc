"""A node of the tree accepts a limited number of links, and exempts some peers from that limit."""

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Pulse
from tests.support.lone_tree import ROOT
from tests.support.tree_rules import TreeRules

ASKER = 7
TIGHT, GENEROUS = 10**7, 10**13  # bytes per month
OTHER_TREE = Pulse(ROOT + 1, 1, 0)


def make_full(**options):
    """Return a node with a parent and two children, which is all that a small cluster allows."""
    node = TreeRules(**options)
    node.follow(0, Pulse(ROOT, 10, 1))
    node.link(1, 2)
    return node


def accepts(node, peer):
    return node.admission.accepts(peer, node.keys[peer])


def ask(node, times, pulse=OTHER_TREE, pause=1):
    for _ in range(times):
        node.now += round(pause * SECOND)
        node.admission.note_request(pulse, ASKER, node.now)


@pytest.mark.parametrize(
    ("nodes", "degree", "links"), [(2, 8, 3), (31, 8, 3), (32, 8, 4), (64, 8, 5), (64, 2, 2)]
)
def test_limit_grows_with_the_cluster_up_to_the_degree(nodes, degree, links):
    assert TreeRules(nodes - 1, degree=degree).admission.count_free_links() == links


def test_node_refuses_once_its_last_link_is_taken():
    node = TreeRules()
    node.link(0, 1)
    assert accepts(node, ASKER)
    node.link(2, is_open=False)
    assert not accepts(node, ASKER)


@pytest.mark.parametrize(
    ("times", "pulse", "pause", "is_exempt"),
    [
        (2, OTHER_TREE, 1, False),
        (3, OTHER_TREE, 1, True),
        (3, Pulse(ROOT, 8, 2), 1, True),
        (3, Pulse(ROOT, 9, 2), 1, False),  # the tree supplies the peer
        (3, OTHER_TREE, 0.1, False),  # it has had no time to try others
        (3, OTHER_TREE, 21, False),  # these are separate searches
    ],
)
def test_stranded_peer_is_exempt_after_three_requests(times, pulse, pause, is_exempt):
    node = make_full()
    ask(node, times, pulse, pause)
    assert accepts(node, ASKER) is is_exempt
    assert not accepts(node, ASKER - 1)
    assert not node.strategy.outbox


def test_requests_do_not_count_while_nodes_are_joining():
    node = make_full(is_stable=False)
    ask(node, 3)
    assert not accepts(node, ASKER)


def test_requests_do_not_count_while_a_link_is_free():
    node = TreeRules()
    ask(node, 3)
    node.link(0, 1, 2)
    assert not accepts(node, ASKER)


def test_requests_of_a_neighbour_do_not_count():
    node = make_full()
    node.link(ASKER)
    ask(node, 3)
    assert not accepts(node, ASKER)


def test_relay_accepts_every_peer_and_keeps_it():
    node = make_full()
    node.strategy.guests = 1
    assert accepts(node, ASKER)
    node.link(ASKER)
    assert node.admission.choose_surplus() is None


def test_metered_leaves_need_no_free_link():
    node = make_full(peer_budgets=[TIGHT])
    assert accepts(node, 8)
    node.link(8)
    assert node.admission.count_free_links() == 0


@pytest.mark.parametrize(("budget", "is_tight", "links"), [(TIGHT, True, 1), (GENEROUS, False, 3)])
def test_only_a_tight_budget_makes_a_node_a_leaf(budget, is_tight, links):
    node = TreeRules(budget=budget)
    assert node.replica.has_budget(node.replica.key)
    assert node.neighbours.intervals.is_tight is is_tight
    assert node.admission.count_free_links() == links


def test_surplus_is_the_newest_child_and_never_the_parent():
    node = TreeRules()
    newest = node.link(1, 2, 3)
    assert node.admission.choose_surplus() is None
    node.follow(0, Pulse(ROOT, 10, 1))
    assert node.admission.choose_surplus() is newest


def test_no_child_is_surplus_while_a_graft_is_unanswered():
    node = make_full()
    node.link(3)
    node.link(4, is_open=False)
    assert node.admission.choose_surplus() is None


def test_exempt_peer_displaces_no_child():
    node = make_full()
    ask(node, 3)
    node.link(ASKER)
    assert node.admission.choose_surplus() is None
    assert node.link(3) is node.admission.choose_surplus()


@pytest.mark.parametrize(
    ("rates", "free_links", "is_too_slow"),
    [([1200], 0, False), ([1199], 0, True), ([1199, 5000], 0, True), ([1199, 0], 3, False)],
)
def test_slow_node_takes_no_children_until_its_limit_ends(rates, free_links, is_too_slow):
    node = TreeRules()
    for rate in rates:
        node.limit_rate(rate)
    assert node.admission.count_free_links() == free_links
    assert node.admission.is_too_slow is is_too_slow
