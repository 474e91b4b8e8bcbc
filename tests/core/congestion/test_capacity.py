"""Tests for measuring the capacity of a node's network link."""

from __future__ import annotations

from itertools import accumulate, cycle

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.capacity import Capacity

MS = SECOND // 1000


@pytest.mark.parametrize(
    ("downlink_gap", "train_gaps", "rate"),
    [
        (1, [], 100_000),
        (1, [200], 100_000),  # one train is not enough
        (1, [200, 200], 1000),
        (1, [100, 200, 200, 700, 200], 1000),  # other traffic has changed two gaps
        (1, [200, -5], 100_000),  # jitter has reordered the answers
        (100, [700, 200, 500], 1000),  # both directions are equally fast
        (100, [2, 2], 1000),
    ],
)
def test_capacity_is_that_of_the_slower_direction(downlink_gap, train_gaps, rate):
    capacity = Capacity()
    capacity.note_arrival(100, SECOND)
    capacity.note_arrival(100, SECOND + downlink_gap * MS)
    for gap in train_gaps:
        capacity.note_train(first=7, last=9, size=200, now=0)
        for now, number in sorted([(SECOND, 7), (SECOND + 1, 8), (SECOND + gap * MS, 9)]):
            capacity.note_answer(number, now)
    assert capacity.rate == rate


@pytest.mark.parametrize(
    ("gaps", "sizes", "rate"),
    [
        ([100, 102, 98, 100, 1], [1, 2], 1000),
        ([100, 100, 100, 1], [1, 2], 100_000),  # too few gaps
        ([100, 150, 100, 150, 1], [1, 2], 100_000),
        ([*[100] * 4, 1], [1], 100_000),  # a periodic sender
        ([*[100] * 4, *[400] * 4, 1], [1, 2], 1000),  # a slower peer
        ([*[100] * 4, *[50] * 4, 1], [1, 2], 2000),
        ([*[100] * 4, 80], [1, 2], 1250),  # no burst
    ],
)
def test_rate_of_a_token_bucket_applies_if_a_queue_follows_a_burst(gaps, sizes, rate):
    capacity, fastest = Capacity(), 100_000 // min(gaps)
    for gap, size in zip([1000, *gaps], cycle(sizes)):  # in ms per 100 B, and in 100 B
        capacity.note_arrival(100 * size, capacity.received_at + gap * size * MS)
    assert capacity.rate == fastest
    capacity.note_queue(capacity.received_at)
    assert capacity.rate == rate
    capacity.note_arrival(100, 700 * SECOND)
    assert capacity.rate == fastest


@pytest.mark.parametrize(
    ("gaps", "is_confirmed"),
    [([], False), ([100, 300, 170, 100, 900, 100], False), ([100, 300, 104, 100, 900, 100], True)],
)
def test_capacity_is_confirmed_once_the_four_fastest_pairs_agree(gaps, is_confirmed):
    capacity = Capacity()
    for now in accumulate([1000, *gaps]):
        capacity.note_arrival(100, now * MS)
    assert capacity.is_confirmed is is_confirmed


def after_trains(*gaps, capacity=None):
    """Return the capacity of a link with a fast downlink, after trains with these gaps in ms."""
    capacity = capacity or Capacity()
    for gap in gaps:
        capacity.note_arrival(100, capacity.received_at + SECOND)
        capacity.note_arrival(100, capacity.received_at + MS)
        capacity.note_train(first=7, last=9, size=200, now=0)
        capacity.note_answer(7, SECOND)
        capacity.note_answer(9, SECOND + gap * MS)
    return capacity


@pytest.mark.parametrize(("gaps", "rate"), [((201, 200, 1), 1000), ((210, 200, 1), 100_000)])
def test_two_equal_trains_reveal_a_token_bucket_on_the_uplink(gaps, rate):
    capacity = after_trains(*gaps)
    capacity.note_queue(capacity.received_at)
    assert capacity.rate == rate


@pytest.mark.parametrize(("throughput", "is_due"), [(1000, True), (50_000, False)])
def test_uplink_is_measured_again_if_it_fills_far_below_its_estimate(throughput, is_due):
    capacity = after_trains(1, 1)
    capacity.doubt_trains(throughput)
    assert capacity.needs_train(5 * SECOND) is is_due


@pytest.mark.parametrize(("gaps", "rate"), [((200, 200), 1000), ((300, 200), 100_000)])
def test_only_equal_trains_overrule_a_fast_one(gaps, rate):
    capacity = after_trains(1)
    capacity.doubt_trains(1000)
    assert after_trains(*gaps, capacity=capacity).rate == rate
