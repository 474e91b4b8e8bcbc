"""Resends that repair nothing make a node check its line, even if earlier checks found no queue."""

import pytest

from priomon_core.congestion.controller import MAX_CHECK_PAUSE_NS, State
from tests.support.lone_tree import CRITICAL, LoneTree


@pytest.mark.parametrize(("is_stuck", "state"), [(False, State.OPEN), (True, State.CHECKING)])
def test_push_that_a_talking_peer_lacks_for_seconds_starts_a_check(is_stuck, state):
    node = LoneTree()
    node.add_child(0)
    controller, link = node.congestion.controller, node.tree.links[0]
    controller._checked_at, controller._check_pause = node.now, MAX_CHECK_PAUSE_NS
    first = link.sent + 1
    for _ in range(8):
        got = first if is_stuck else link.sent + 1
        node.publish(CRITICAL)
        node.run(0.45)
        assert (0, "updates") in node.push(0, got=got, asks=True)
        if not is_stuck:
            node.push(0)
    assert controller.state is state
