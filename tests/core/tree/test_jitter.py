"""A push that is late or overtaken is resent as quickly as a lost one, but counts as no loss."""

import pytest

from priomon_core.config import SECOND
from tests.support.lone_node import MS
from tests.support.lone_tree import LOW, LoneTree

CHILD = 1


def run_rounds(node, rounds):
    for _ in range(rounds):
        node.push(CHILD)
        node.publish(LOW)
        node.run(1)


def root_after(rounds, round_trip=60 * MS):
    """Return a root that has just sent an update to its only child."""
    node = LoneTree()
    node.add_child(CHILD)
    node.tree.links[CHILD].note_round_trip(round_trip, 250 * MS)
    run_rounds(node, rounds)
    return node


def request_last_push(node, after):
    """Let the child miss the last push, and return whether that made the link lossy."""
    link = node.tree.links[CHILD]
    node.now += after
    assert node.push(CHILD, got=link.sent, asks=True) == [(CHILD, "updates")]
    is_lossy = link.lossy_until > node.now
    link.lossy_until = 0
    return is_lossy


@pytest.mark.parametrize(("after", "is_lossy"), [(100 * MS, False), (400 * MS, True)])
def test_request_that_may_have_crossed_a_push_gets_it_again_but_proves_no_loss(after, is_lossy):
    assert request_last_push(root_after(12), after) == is_lossy


def test_short_link_has_little_jitter():
    assert request_last_push(root_after(12, round_trip=MS), 10 * MS)


def test_resend_that_is_lost_too_proves_the_loss():
    node = root_after(12)
    assert [request_last_push(node, 200 * MS) for _ in range(2)] == [False, True]


@pytest.mark.parametrize(("rounds", "is_lossy"), [(110, True), (130, False)])
def test_early_request_counts_as_a_loss_for_two_minutes_after_a_proof(rounds, is_lossy):
    node = root_after(12)
    request_last_push(node, 400 * MS)
    node.run(0.6)
    run_rounds(node, rounds)
    assert request_last_push(node, 100 * MS) == is_lossy


@pytest.mark.parametrize(("after", "is_proof"), [(100 * MS, False), (400 * MS, True)])
def test_new_link_needs_no_proof_but_can_give_one(after, is_proof):
    node = root_after(5)
    assert request_last_push(node, after)
    node.now += SECOND - after
    run_rounds(node, 10)
    assert request_last_push(node, 100 * MS) == is_proof


@pytest.mark.parametrize(("after", "is_proof"), [(100 * MS, False), (200 * MS, True)])
def test_gap_that_stays_open_on_a_lossy_link_proves_the_loss(after, is_proof):
    node = root_after(12)
    node.tree.links[CHILD].lossy_until = node.now + SECOND
    node.push(CHILD, lost=1)
    node.now += after
    node.push(CHILD)
    node.tree.links[CHILD].mark_received(0, 1000, node.now)
    node.now += SECOND - after
    run_rounds(node, 2)
    assert request_last_push(node, 100 * MS) == is_proof
