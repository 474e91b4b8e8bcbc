"""When a node pushes a rumour, and when it loses interest in it."""

import pytest

from priomon_core.baselines.rumor import Rumor
from priomon_core.config import SECOND, GossipSettings
from priomon_core.state.messages import Feedback, Push
from priomon_core.state.table import row_of
from tests.support.lone_node import METRICS, replica_with_peers
from tests.support.lone_tree import CRITICAL, HIGH, LOW


class Gossiper:
    """A node with one peer, and nothing to tell yet."""

    def __init__(self, **settings):
        self.replica, _ = replica_with_peers(1, METRICS)
        self.rumor = Rumor(self.replica, GossipSettings(**settings))
        self.rumor.choose = lambda: ["peer"]
        self.rumor.assume_synchronized()

    def publish(self, metric):
        self.replica.publish([(metric, self.replica.versions[self.replica.own])], 0)

    def pushes(self, action, *arguments):
        action(*arguments)
        sent = [message for _, message in self.rumor.outbox if isinstance(message, Push)]
        self.rumor.outbox.clear()
        return sent

    def round(self):
        return self.pushes(self.rumor.round, ["peer"], 0)

    def answer(self, push, count=1):
        """Report that the peer already had the push's update."""
        self.rumor.receive(Feedback(1, push.number, row_of([1] * count), count), "peer", 0)


@pytest.mark.parametrize(
    ("hot", "answers"),
    [(1, "r"), (2, "rr"), (3, "rrr"), (2, "r.rr"), (2, "rxrr"), (2, "rurr")],
)
def test_update_is_pushed_until_enough_pushes_in_a_row_were_redundant(hot, answers):
    """An answer is "redundant" (r), missing (.), for another push (x), or after an update (u)."""
    node = Gossiper(hot=hot)
    node.publish(LOW)
    for answer in answers:
        (push,) = node.round()
        if answer == "u":
            node.publish(LOW)
        if answer != ".":
            node.answer(push, count=1 + (answer == "x"))
    assert node.round() == []


@pytest.mark.parametrize(("later", "counts"), [(15, True), (16, False)])
def test_feedback_counts_only_for_the_last_16_pushes(later, counts):
    node = Gossiper(hot=1)
    node.publish(LOW)
    (first,), *_ = [node.round() for _ in range(1 + later)]
    node.answer(first)
    assert (node.round() == []) is counts


@pytest.mark.parametrize(
    ("metric", "pushes"), [(CRITICAL, [1, 1, 1]), (HIGH, [0, 1, 1]), (LOW, [0, 0, 1])]
)
def test_priority_decides_whether_an_update_waits_for_a_flush_or_a_round(metric, pushes):
    node = Gossiper(flushes=4)
    node.publish(metric)
    at_once = node.pushes(node.rumor.published, 0)
    flushed = node.pushes(node.rumor.flush, SECOND)
    assert node.rumor.deadline == 1.25 * SECOND
    assert [len(sent) for sent in (at_once, flushed, node.round())] == pushes
