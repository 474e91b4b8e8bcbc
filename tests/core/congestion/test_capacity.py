"""Tests for measuring the capacity of a node's network link."""

from __future__ import annotations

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
