"""Tests for the limits on paths with a queue beyond the node's own link."""

from __future__ import annotations

import pytest

from priomon_core.config import SECOND
from tests.support.lone_node import MS, LoneNode, report_of


@pytest.fixture
def node():
    node = LoneNode()
    node.sharing.neighbours = node.keys[:1]
    return node


def echo(node, seconds):
    """Return the limit towards the neighbour after an echo with this queueing delay."""
    node.measure(node.keys[0], 10 * MS + int(seconds * SECOND))
    return node.sharing.path_limits.rates.get(node.keys[0], 0)


def test_limit_starts_with_the_second_long_delay_and_keeps_a_kilobyte_in_the_queue(node):
    assert [echo(node, seconds) for seconds in (2, 2, 2, 1, 4)] == [0, 500, 500, 1000, 250]


def test_short_bursts_set_no_limit(node):
    assert {echo(node, seconds) for seconds in (0.8, 0.9, 3, 0, 3, 0.5)} == {0}


@pytest.mark.parametrize("has_backlog", [False, True])
def test_limit_ends_soon_after_the_queue_unless_updates_are_waiting(node, has_backlog):
    echo(node, 20)
    assert echo(node, 20) == 50
    node.congestion.note_backlog(node.keys[0], has_backlog * SECOND, node.now)
    rates = [echo(node, 0) for _ in range(13)]
    assert rates[:2] == [1000, 1250]
    assert (rates[-1] > 0) is has_backlog


def test_limit_stays_on_a_nearly_full_line_whose_echoes_are_only_sometimes_late(node):
    echo(node, 2)
    assert all(echo(node, seconds) for seconds in [2, *[0, 0, 0, 0.3] * 10])


@pytest.mark.parametrize(("waited", "rate"), [(0, 0), (SECOND, 1000)])
def test_waiting_updates_do_not_flood_the_line_when_the_neighbours_limit_ends(node, waited, rate):
    key = node.keys[0]
    node.receive(key, report_of(key, rate=300))
    node.congestion.note_backlog(key, waited, node.now)
    node.receive(key, report_of(key, rate=0, number=2))
    node.round()
    assert node.congestion.link_rate(key) == rate
