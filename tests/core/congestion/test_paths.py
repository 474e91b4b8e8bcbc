"""Tests for telling distance from queues on each path, with made-up round trips."""

from __future__ import annotations

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.paths import MAX_PATHS, ROUTE_CHANGE_NS, SAMPLE_TTL_NS, Paths

MS = SECOND // 1000
NEAR, FAR, OTHER_FAR, UNKNOWN = 1, 2, 3, 4


def measure(paths, key, *milliseconds, now=SECOND):
    """Record round trips, and return the queueing delay of the last one in ms."""
    return [paths.record(key, each * MS, now) for each in milliseconds][-1] // MS


@pytest.fixture
def paths():
    paths = Paths()
    measure(paths, NEAR, 2)
    return paths


@pytest.mark.parametrize(
    ("round_trips", "is_undecided", "delay"),
    [
        ([40], False, 0),
        ([40, 900], False, 860),
        ([1500], True, 1498),
        ([1500, 1520], True, 1518),
        ([1500, 1520, 1490], False, 0),
        ([1500, 1520, 1490, 2500], False, 1010),
        ([1500, 900], False, 898),  # a draining queue
        ([1500, 1500, 2200, 1500], False, 1498),
        ([1200, 1700, 1400, 1900, 1500, 1300, 1800, 1400, 1600, 1250], False, 50),  # jitter
        ([8000, 8000, 8000], False, 7998),  # a full queue; nothing is that far away
    ],
)
def test_round_trip_is_split_into_distance_and_queueing_delay(
    paths, round_trips, is_undecided, delay
):
    assert measure(paths, FAR, *round_trips) == delay
    assert paths.is_undecided(FAR, SECOND) is is_undecided


@pytest.mark.parametrize("is_explained", [False, True])
def test_steady_round_trip_is_no_distance_while_the_nearest_peer_is_late(paths, is_explained):
    paths.record(NEAR, 900 * MS, SECOND, is_explained)
    assert measure(paths, FAR, 1000, 1000, 1000) == 998
    assert not paths.is_undecided(FAR, SECOND)
    measure(paths, NEAR, 2)
    assert measure(paths, FAR, 1000, 1000, 1000) == 0


def test_reply_from_before_a_queue_filled_sets_the_base():
    paths = Paths()
    paths.note_estimate(NEAR, 100 * MS)
    assert measure(paths, NEAR, 1000, 1000, 1000) == 900


def test_peak_of_a_drained_queue_fades_by_half_every_30_seconds(paths):
    measure(paths, FAR, 900, now=0)  # one round's burst
    assert paths.peak_delay(0) == 0
    measure(paths, FAR, 9000, 2, now=0)
    assert paths.longest_delay == 0
    assert [paths.peak_delay(at * SECOND) // MS for at in (0, 30, 60)] == [4000, 2000, 1000]


def test_one_slow_path_says_nothing_about_other_peers(paths):
    measure(paths, FAR, 5000)
    assert paths.own_delay(FAR) == 4998 * MS
    assert (paths.own_delay(UNKNOWN), paths.expected_round_trip(UNKNOWN)) == (0, 0)


def test_queue_ends_with_a_timely_echo_or_when_its_sample_expires(paths):
    measure(paths, FAR, 5000, 40)
    assert paths.longest_delay == 0
    measure(paths, FAR, 5000)
    assert paths.longest_delay > 0
    paths.expire(SAMPLE_TTL_NS + 7 * SECOND)
    assert paths.slow == {}


def test_queues_that_a_rate_limit_explains_are_not_taken_for_a_shared_one(paths):
    for key in (FAR, OTHER_FAR):
        paths.record(key, 5 * SECOND, SECOND, is_explained=True)
    assert paths.longest_delay == 0
    assert paths.longest_round_trip == 5 * SECOND


def test_unmeasured_peer_may_be_as_far_away_as_any_other(paths):
    measure(paths, FAR, 1500, 1500, 1500)
    measure(paths, OTHER_FAR, 1500)
    measure(paths, UNKNOWN + 1, 1500)
    assert paths.longest_delay == 0
    assert paths.expected_round_trip(UNKNOWN) == 1500 * MS
    assert paths.expected_round_trip(NEAR) == 2 * MS


def test_overdue_answers_show_a_shared_queue_before_any_echo_has_crossed_it(paths):
    for key in (FAR, OTHER_FAR):
        paths.note_overdue(key, since=SECOND, now=4 * SECOND)
    assert paths.longest_delay == 2998 * MS
    assert paths.nearest_first() == [NEAR]


def test_delay_that_persists_becomes_the_base_of_a_new_route(paths):
    assert measure(paths, NEAR, 1500, 1500, 1500) == 1498
    assert measure(paths, NEAR, 1500, 1500, 1500, now=2 * SECOND + ROUTE_CHANGE_NS) == 0
    assert measure(paths, UNKNOWN, 1520, now=2 * SECOND + ROUTE_CHANGE_NS) == 0


def test_estimate_from_the_old_route_does_not_become_the_base_of_the_new_one(paths):
    paths.note_estimate(FAR, 40 * MS)
    assert measure(paths, FAR, 1500, 1500, 1500) == 1460
    assert measure(paths, FAR, 1500, 1500, 1500, now=2 * SECOND + ROUTE_CHANGE_NS) == 0


def test_number_of_paths_is_limited_and_the_nearest_one_stays(paths):
    for key in range(10, 10 + 2 * MAX_PATHS):
        measure(paths, key, 5000)
    assert len(paths.slow) < len(paths.nearest_first()) == MAX_PATHS
    assert paths.nearest_first()[0] == NEAR
