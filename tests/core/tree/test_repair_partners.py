"""With which peer a node of the tree runs its regular anti-entropy."""

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Pulse, Summary
from priomon_core.tree.links import NO_FREE_LINK_HOPS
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
