"""A link works from the first push that answers its graft, even if the acceptance is lost."""

from priomon_core.state.messages import Pulse, Push
from priomon_core.state.update_log import new_entries
from tests.support.lone_node import MS
from tests.support.lone_tree import ROOT, LoneTree

PARENT = 0


def half_open():
    """Return a node whose graft is unanswered, and the pulse of that peer."""
    node, pulse = LoneTree(), Pulse(ROOT, 1, 3, busy=True)
    assert node.offer(PARENT, pulse) == [(PARENT, "graft")]
    node.now += 20 * MS
    return node, pulse


def test_link_whose_acceptance_is_lost_syncs_at_once_and_reports_later_gaps():
    node, pulse = half_open()
    assert (PARENT, "comparison") in node.push(PARENT, lost=1, pulse=pulse)
    node.push(PARENT, lost=1)
    assert (PARENT, "graft") not in node.run(1)
    assert node.last(PARENT, "ack").missing == 0b1


def test_acceptance_that_was_overtaken_opens_no_gap():
    node, pulse = half_open()
    node.push(PARENT, lost=1, pulse=pulse)
    link = node.tree.links[PARENT]
    fields = (link.sent + 1, node.replica.roster_checksum, False, new_entries(0), 30)
    node.receive(PARENT, Push(node.keys[PARENT], 1, 1, *fields, begin=True))
    node.push(PARENT)
    assert link.is_open()
    assert not link.has_gap


def test_push_that_does_not_acknowledge_the_graft_opens_no_link():
    node, _ = half_open()
    link = node.tree.links[PARENT]
    node.push(PARENT, got=link.sent)  # over a link that this node has dropped
    assert not link.is_open()
    assert (PARENT, "graft") in node.run(1)
