"""The suspects that the tree routes around."""

import pytest

from priomon_core.failure.unreachable import Unreachable
from priomon_core.state.messages import Claim, State
from tests.support.lone_node import Prober


@pytest.mark.parametrize(
    ("accusers", "factor", "is_avoided"),
    [([], 1, False), ([2], 1, False), ([2, 3], 1, True), (["self"], 1, True), ([2, 3], 2, False)],
)
def test_suspect_is_avoided_on_good_evidence_until_it_refutes(accusers, factor, is_avoided):
    node = Prober()
    key, membership = node.keys[1], node.membership
    unreachable = Unreachable(membership)
    for accuser in accusers:
        if accuser == "self":
            node.detection.accuse(key, node.now, "no answer")
        else:
            membership.apply_claim(Claim(key, State.SUSPECT, 0, node.keys[accuser]), node.now)
    membership.extend_suspicions(lambda keys, now: dict.fromkeys(keys, factor), 0)
    assert (key in unreachable) is is_avoided
    membership.apply_claim(Claim(key, State.ALIVE, 1), node.now)
    assert key not in unreachable
    membership.declare_dead(key, node.now, "its port is closed")
    assert key in unreachable


@pytest.mark.parametrize("helpers_answer", [True, False])
def test_failed_probe_is_enough_only_if_the_helpers_answered(helpers_answer):
    node = Prober()
    key = node.keys[1]
    node.detection.probe(key, node.now)
    while node.membership.state(key) == State.ALIVE:
        node.now = node.detection.next_deadline()
        node.detection.wake(node.now)
        for peer, _ in node.sent():
            if helpers_answer and peer != 1:
                node.receive(peer)
    assert (key in Unreachable(node.membership)) is helpers_answer
