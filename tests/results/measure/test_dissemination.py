"""Tests dissemination times with hand-written sequences of snapshots."""

import math

import numpy as np
import pytest

from priomon_results.measure.dissemination import SHARES, DisseminationTracker, TrackedUpdate

SECOND = 1_000_000_000


def observe(
    tracker: DisseminationTracker,
    node_versions: list[int],
    published: list[float],
    now: float,
    origin: int = 0,
    stopped: tuple[int, ...] = (),
) -> None:
    """Take a snapshot at `now` (s), given each node's version and the publication times (s)."""
    nodes = len(node_versions)
    versions = np.zeros((nodes, nodes), np.uint16)
    versions[:, origin] = node_versions
    times = np.zeros((nodes, len(published) + 1), np.int64)
    times[origin, 1:] = np.array(published) * SECOND
    newest = np.zeros(nodes, np.int64)
    newest[origin] = len(published)
    live = np.ones(nodes, np.bool_)
    live[list(stopped)] = False
    tracker.update(versions, newest, times, live, round(now * SECOND))


def test_tracker_records_the_time_to_reach_50_99_and_100_percent_of_the_nodes() -> None:
    tracker = DisseminationTracker([0], 5)
    observe(tracker, [1, 0, 0, 0, 0], [1.0], 1.0)
    assert np.isnan(tracker.updates()[0].reached).all()
    observe(tracker, [1, 1, 1, 0, 0], [1.0], 2.0)  # two of the four others
    observe(tracker, [1, 1, 1, 1, 0], [1.0], 3.5)
    observe(tracker, [1, 1, 1, 1, 1], [1.0], 4.0)
    assert tracker.updates() == [TrackedUpdate(0, 1, SECOND, [1.0, 3.0, 3.0])]


def test_older_versions_count_as_delivered_with_a_newer_version() -> None:
    tracker = DisseminationTracker([0], 3)
    observe(tracker, [1, 0, 0], [0.0], 0.5)
    observe(tracker, [3, 3, 0], [0.0, 1.0, 2.0], 2.5)
    observe(tracker, [3, 3, 2], [0.0, 1.0, 2.0], 4.0)
    observe(tracker, [3, 3, 3], [0.0, 1.0, 2.0], 5.0)
    reached = {update.version: update.reached for update in tracker.updates()}
    assert reached == {1: [2.5, 4.0, 4.0], 2: [1.5, 3.0, 3.0], 3: [0.5, 3.0, 3.0]}


def test_undelivered_update_has_no_propagation_time() -> None:
    tracker = DisseminationTracker([0], 3)
    observe(tracker, [1, 1, 0], [0.0], 1.0)
    (update,) = tracker.updates()
    assert update.reached[0] == 1.0
    assert all(math.isnan(seconds) for seconds in update.reached[1:])
    assert tracker.histogram(0.5).total == 1
    assert tracker.histogram(1.0).total == 0


def test_only_chosen_origins_are_tracked() -> None:
    tracker = DisseminationTracker([2], 3)
    observe(tracker, [1, 1, 1], [0.0], 1.0, origin=1)
    assert tracker.updates() == []
    observe(tracker, [1, 1, 1], [0.0], 1.0, origin=2)
    assert [update.origin for update in tracker.updates()] == [2]


def test_first_contact_time_is_when_a_node_learns_of_the_first_tracked_origin() -> None:
    tracker = DisseminationTracker([0], 4)
    observe(tracker, [1, 0, 0, 0], [1.0], 1.0)
    observe(tracker, [1, 1, 0, 0], [1.0], 2.0)
    observe(tracker, [2, 1, 2, 0], [1.0, 2.0], 4.0)  # the third node skips the first version
    assert tracker.first_contact.tolist() == pytest.approx([0.0, 1.0, 3.0, math.nan], nan_ok=True)


def test_histogram_has_the_times_of_all_updates() -> None:
    tracker = DisseminationTracker([0], 3)
    observe(tracker, [1, 1, 1], [0.0], 1.0)
    observe(tracker, [2, 2, 2], [0.0, 2.0], 4.0)
    for share in SHARES:
        times = tracker.histogram(share)
        assert times.total == 2
        assert times.quantile(0.5) == pytest.approx(1.5, rel=0.02)
        assert times.maximum == 2.0


def test_only_live_nodes_have_to_be_reached() -> None:
    tracker = DisseminationTracker([0], 5)
    observe(tracker, [1, 1, 0, 0, 0], [0.0], 1.0, stopped=(2, 4))  # one of the two others
    # The versions of stopped nodes do not count.
    observe(tracker, [1, 1, 1, 0, 1], [0.0], 2.0, stopped=(2, 4))
    observe(tracker, [1, 1, 0, 1, 0], [0.0], 3.0, stopped=(2, 4))
    assert [update.reached for update in tracker.updates()] == [[1.0, 3.0, 3.0]]


def test_updates_of_a_stopped_origin_keep_spreading() -> None:
    tracker = DisseminationTracker([0], 3)
    observe(tracker, [1, 0, 0], [0.0], 1.0)
    observe(tracker, [1, 1, 0], [0.0], 2.0, stopped=(0,))  # both others run, one of them has it
    observe(tracker, [1, 1, 1], [0.0], 3.0, stopped=(0,))
    assert [update.reached for update in tracker.updates()] == [[2.0, 3.0, 3.0]]


def test_update_has_no_propagation_time_while_all_other_nodes_are_down() -> None:
    tracker = DisseminationTracker([0], 2)
    observe(tracker, [1, 1], [0.0], 1.0, stopped=(1,))
    assert all(math.isnan(seconds) for seconds in tracker.updates()[0].reached)
    observe(tracker, [1, 1], [0.0], 2.0)
    assert tracker.updates()[0].reached == [2.0, 2.0, 2.0]


def test_late_joiner_gets_its_first_contact_time_when_it_joins() -> None:
    tracker = DisseminationTracker([0], 3)
    observe(tracker, [1, 1, 0], [0.0], 1.0, stopped=(2,))
    observe(tracker, [1, 1, 1], [0.0], 5.0)  # by now no update is under way
    assert tracker.first_contact.tolist() == [0.0, 1.0, 5.0]


def test_dropped_origin_is_no_longer_tracked() -> None:
    tracker = DisseminationTracker([0, 1], 3)
    observe(tracker, [1, 1, 0], [0.0], 1.0)
    tracker.drop(0)
    tracker.drop(2)
    observe(tracker, [2, 2, 2], [2.0, 2.5], 3.0)
    observe(tracker, [0, 1, 1], [2.0], 3.0, origin=1)
    assert [
        (update.origin, update.version, update.published_at) for update in tracker.updates()
    ] == [(0, 1, 0), (1, 1, 2 * SECOND)]
    assert tracker.updates()[0].reached[:1] + tracker.updates()[1].reached[:1] == [1.0, 1.0]
    assert np.isnan(tracker.updates()[0].reached[1:]).all()
