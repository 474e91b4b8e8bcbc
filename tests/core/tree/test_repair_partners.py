"""With which peer a node of the tree runs its regular anti-entropy."""

from itertools import cycle

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Pulse, Summary
from priomon_core.tree.links import NO_FREE_LINK_HOPS
from tests.support.lone_node import identity_of, introduce
from tests.support.lone_tree import ROOT, LoneTree

PARENT, STRANGER = 0, 7


@pytest.fixture
def node():
    """Return a node with a working parent, whose repair is due."""
    node = LoneTree(repair=10)
    node.follow(PARENT)
    node.times_of(STRANGER, "offer", 10, node.pulses_from(PARENT))
    return node


@pytest.mark.parametrize(
    ("root", "versions", "partners"),
    [
        (ROOT, "same", []),
        (ROOT, "other", [PARENT]),
        (ROOT, "not stated, as before 0.7.0", [PARENT]),
        (ROOT + 1, "same", []),
        (ROOT + 1, "other", [STRANGER]),
    ],
)
def test_node_repairs_with_its_parent_unless_it_meets_another_tree(node, root, versions, partners):
    assert node.last(STRANGER, "offer").checksum is None
    own = node.replica.checksum()
    checksum = {"same": own, "other": own ^ 1}.get(versions)
    answer = Summary(node.keys[STRANGER], checksum, Pulse(root, 1, 9))
    assert node.receive(STRANGER, answer) == [(peer, "comparison") for peer in partners]
    assert node.receive(STRANGER, answer) == []


def test_answer_to_an_offer_has_the_hash_of_the_versions(node):
    node.offer(STRANGER, Pulse(ROOT, 1, 9), asks=True)
    assert node.last(STRANGER, "answer").checksum == node.replica.checksum()


@pytest.mark.parametrize("queue", [0, SECOND])
def test_node_without_pulses_repairs_with_any_peer_unless_a_queue_explains_that(node, queue):
    node.congestion.controller.back_off(queue, node.now)
    assert (STRANGER, "offer") in node.run(5)
    assert node.last(STRANGER, "offer").forced == (not queue)


@pytest.mark.parametrize(("root", "repairs"), [(ROOT - 1, True), (ROOT, False)])
def test_node_repairs_in_each_round_with_a_full_peer_of_a_better_tree(node, root, repairs):
    def refuse_link():
        pulse()
        node.offer(STRANGER, Pulse(root, 1, NO_FREE_LINK_HOPS), asks=True)

    pulse = node.pulses_from(PARENT)
    assert len(node.times_of(STRANGER, "comparison", 5, refuse_link)) == 5 * repairs


def count_comparisons(node, seconds):
    return len(node.times_of(STRANGER, "comparison", seconds, node.pulses_from(PARENT)))


@pytest.mark.parametrize("has_metered_member", [False, True])
def test_full_peer_of_a_better_tree_is_asked_for_ten_rounds_without_an_answer(
    node, has_metered_member
):
    if has_metered_member:
        introduce(node.replica, identity_of(20, budget=50_000_000))
    node.offer(STRANGER, Pulse(ROOT - 1, 9, NO_FREE_LINK_HOPS), asks=True)
    assert count_comparisons(node, 10) == 10
    assert count_comparisons(node, 10) <= 1


def test_full_peer_is_left_alone_once_it_has_the_same_root(node):
    node.offer(STRANGER, Pulse(ROOT - 1, 9, NO_FREE_LINK_HOPS), asks=True)
    node.offer(STRANGER, Pulse(ROOT, 9, NO_FREE_LINK_HOPS), asks=True)
    assert count_comparisons(node, 5) == 0


@pytest.mark.parametrize(("seconds", "offers"), [(5, 5), (45, 8)])
def test_hub_asks_its_only_stranger_after_a_parent_change_and_with_each_repair(seconds, offers):
    node = LoneTree(peers=32, repair=15)
    node.follow(PARENT)
    children = [peer for peer in (1, 2, 3) if node.add_child(peer)]
    rotation = cycle([PARENT, *children, STRANGER])
    node.tree.choose = lambda: [next(rotation)]

    def each_second():
        node.pulses_from(PARENT)()
        for child in children:
            node.push(child)
        if node.log[-1][1] == STRANGER or STRANGER in [peer for _, peer, _ in node.log[-6:]]:
            node.offer(STRANGER, Pulse(ROOT, 1, 9))

    assert len(node.times_of(STRANGER, "offer", seconds, each_second)) >= offers


def test_hub_repairs_with_a_stranger_while_nodes_are_joining():
    node = LoneTree(peers=32)
    node.follow(PARENT)
    assert node.add_child(1) and node.add_child(2)
    rotation = cycle([PARENT, STRANGER])  # the round's partner is always the parent
    node.tree.choose = lambda: [next(rotation)]
    introduce(node.replica, identity_of(40))
    assert (STRANGER, "offer") in node.run(1)
    assert node.last(STRANGER, "offer").forced
