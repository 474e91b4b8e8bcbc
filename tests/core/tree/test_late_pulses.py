"""When a child asks for a late pulse, and which children get copies instead."""

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Pulse, Push
from priomon_core.state.update_log import new_entries
from priomon_core.tree.links import PulseTracker
from tests.support.lone_node import MS, replica_with_peers
from tests.support.lone_tree import HIGH, ROOT, LoneTree

PARENT, CHILD = 0, 1


@pytest.mark.parametrize(("round_trip", "margin"), [(569, 200), (2, 50)])
def test_pulse_that_comes_from_far_away_may_be_later(round_trip, margin):
    pulses = PulseTracker(replica_with_peers(0)[0], SECOND)
    pulses.follow(Pulse(ROOT, 7, 0, busy=True), round_trip * MS, 1000 * SECOND)
    assert (pulses.late_at() - 1001 * SECOND) // MS == margin


def test_lost_request_for_a_pulse_is_repeated_within_the_round():
    node = LoneTree()
    node.follow(PARENT)
    for _ in range(3):
        node.run(1)
        node.pulses_from(PARENT)()
    node.tree.links[PARENT].note_loss(node.now)
    node.log.clear()
    node.run(1.5)
    first, second, *_ = (at for at, _, sent in node.log if isinstance(sent, Push) and sent.asks)
    assert 100 * MS <= second - first <= 150 * MS


def test_child_gets_copies_only_while_it_forwards_the_updates_of_others():
    node = LoneTree()
    node.add_child(CHILD)

    def count_datagrams(rounds):
        """Return how often the last round's update is sent, over a lossy link."""
        for _ in range(rounds):
            node.push(CHILD)
            node.tree.links[CHILD].note_loss(node.now)
            node.publish(HIGH)
            sent = node.run(1)
        return sent.count((CHILD, "updates"))

    for _ in range(12):
        assert count_datagrams(1) == 1
        node.now += 10 * MS
        node.push(CHILD, got=node.tree.links[CHILD].sent, asks=True)  # the last push was lost
    entries = new_entries(2)
    for slot in (2, 3):
        entries.put(slot, slot, 1, 0, 0, 0)
    node.push(CHILD, entries=entries)
    assert (count_datagrams(20), count_datagrams(20)) == (3, 1)
