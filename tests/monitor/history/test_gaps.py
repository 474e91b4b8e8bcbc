"""Tests the bookkeeping of other machines' gaps."""

import json
from math import inf

import pytest

from priomon_monitor.history.gaps import MAX_GAPS_PER_MACHINE, Gap, Gaps, decode_gaps, encode_gaps


def collect(*gaps):
    collected = Gaps()
    for gap in gaps:
        collected.add(gap)
    return collected


def test_overlapping_gaps_of_one_machine_are_joined():
    gaps = collect(Gap("a", 5, 20, False), Gap("a", 10, 15), Gap("b", 10), Gap("a", 30))
    assert list(gaps) == [Gap("a", 5, 20), Gap("a", 30), Gap("b", 10)]


def test_oldest_gaps_are_joined_rather_than_lost():
    gaps = list(collect(*(Gap("a", 10 * it, 10 * it + 1) for it in range(20))))
    assert len(gaps) == MAX_GAPS_PER_MACHINE
    assert (gaps[0].since, gaps[0].until, gaps[-1].until) == (0, 121, 191)


def test_gap_that_has_grown_during_its_fetch_stays_open():
    gaps = collect(Gap("a", 5, 20), Gap("a", 20))
    gaps.close(Gap("a", 5, 20))
    assert list(gaps) == [Gap("a", 5, inf)]


def test_only_the_gaps_of_the_requested_period_are_described():
    gaps = collect(Gap("a", 5, 20), Gap("a", 40, 50), Gap("a", 70, 80))
    assert [each["since_unix_seconds"] for each in gaps.describe(20, 60)] == [40]


@pytest.mark.parametrize(
    "row", [None, [], [1, 2, 3, True], ["a", "x", 3, True], ["a", 9, 3, True], ["a", inf, None, 1]]
)
def test_invalid_row_is_skipped_and_the_others_are_read(row):
    gaps = [Gap("a", 5, 20, False), Gap("b", 10)]
    assert list(decode_gaps([row, *json.loads(json.dumps(encode_gaps(gaps)))])) == gaps
