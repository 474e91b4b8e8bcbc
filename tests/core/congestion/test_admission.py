"""Which messages a node drops when a slow line or a long queue has no room for them."""

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.budget import Kind
from priomon_core.congestion.echoes import Echo
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.state.messages import Ask, Buckets, Call, Delta, Digest, Push, Summary
from priomon_core.state.table import Row
from priomon_core.state.update_log import new_entries
from tests.support.lone_node import LoneNode, report_of


def push(**flags):
    return Push(1, 1, 0, 0, 0, False, new_entries(0), 30, **flags)


MESSAGES = {
    "echo": Echo(1, 1, False, 0, ()),
    "push": push(),
    "graft": push(begin=True),
    "prune": push(prune=True),
    "ping": Call(1, Ask.PING),
    "summary": Summary(1, 0),
    "probing digest": Digest(1, 0, 0, None, None, 30, probe=True),
    "introductions": Delta(1, 2, 0, 0, Row(0), Row(0), 1, 0, 0, 30),
    "delta": Delta(1, 2, 0, 0, Row(0), Row(0), 0, 1, 0, 30),
    "digest": Digest(1, 0, 0, None, None, 30),
    "buckets": Buckets(1, 0, Row(1)),
}


def admitted(node, names, answers_probe=False):
    node.outbox[:] = [(node.peer(node.keys[0]), MESSAGES[name]) for name in names]
    node.monitor.enforce_rate(0, node.now, answers_probe)
    kept = [message for _, message in node.sent()]
    return [name for name in names if MESSAGES[name] in kept]


@pytest.fixture
def node():
    return LoneNode()


def test_saturated_line_drops_only_what_anti_entropy_will_repeat(node):
    node.congestion.controller.add_report(report_of(node.keys[0]), node.now)
    node.sharing.admit_bulk(node.peer(node.keys[0]), 1000, node.now)
    assert MESSAGES.keys() - admitted(node, MESSAGES) == {"delta", "digest", "buckets"}
    assert admitted(node, ["delta", "digest"], answers_probe=True) == ["delta"]


def exhaust_budget(node, seconds):
    node.congestion.controller.back_off(seconds * SECOND, node.now)
    for kind in Kind:
        node.congestion.controller.budget.admit(kind, node.keys[0], 1000, node.now)


@pytest.mark.parametrize(("seconds", "answers"), [(4, ["push", "prune", "summary"]), (5, [])])
def test_spent_budget_drops_requests_and_repairs_and_behind_a_long_queue_answers(
    node, seconds, answers
):
    node.congestion.share_among([node.keys[1]], {node.peer(node.keys[1])})
    exhaust_budget(node, seconds)
    assert admitted(node, MESSAGES) == ["echo", *answers]


def test_spent_budget_lets_a_tree_neighbour_catch_up(node):
    node.congestion.share_among([node.keys[0]], {node.peer(node.keys[0])})
    exhaust_budget(node, 4)
    names = ["push", "graft", "ping", "introductions", "delta"]
    assert admitted(node, names) == names
    assert admitted(node, names) == ["push", "introductions", "delta"]
    exhaust_budget(node, 5)
    assert admitted(node, names) == ["push"]


def test_requests_to_unknown_nodes_count_against_the_budget(node):
    node.congestion.controller.back_off(2 * SECOND, node.now)
    node.outbox[:] = [(("10.9.9.9", port), MESSAGES["probing digest"]) for port in range(9)]
    node.monitor.enforce_rate(0, node.now)
    assert len(node.outbox) == 2


def test_spent_budget_lets_one_answer_reach_a_newcomer(node):
    node.congestion.share_among([node.keys[1]], {node.peer(node.keys[1])})
    exhaust_budget(node, 4)
    node.congestion.make_room_for_newcomer(node.peer(node.keys[0]))
    assert admitted(node, ["introductions", "digest"]) == ["introductions"]
    assert admitted(node, ["introductions"]) == []


def test_spent_budget_keeps_the_updates_of_a_node_without_a_tree(node):
    exhaust_budget(node, 5)
    assert admitted(node, ["probing digest", "delta"]) == ["delta"]


def test_admitted_messages_count_against_the_rate(node):
    node.limit()
    node.sharing.rate = 1000
    assert admitted(node, ["push", "digest"]) == ["push", "digest"]
    assert node.sharing.backlog(node.now) == 2 * (30 + DATAGRAM_OVERHEAD) * SECOND // 1000
