"""Tests dissemination times with hand-written sequences of snapshots."""

import math

import numpy as np
import pytest

from priomon_core.metrics import CPU
from priomon_results.measure.dissemination import SHARES, TrackedUpdate
from priomon_results.measure.fleet import Fleet
from priomon_results.measure.intervals import ClusterSnapshot
from priomon_results.measure.staleness import Publications
from priomon_results.measure.tracking import Tracking
from priomon_results.measure.warmup import Windows

SECOND = 1_000_000_000


def track(origins, nodes):
    return Tracking(origins, Fleet.without_groups(nodes, [CPU]), Windows(1), None)


def times_of(tracker):
    return tracker.dissemination.updates()["reached"].tolist()


def observe(
    tracker: Tracking,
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
    no_values = np.zeros((*times.shape, 1), np.int64)
    publications = Publications(newest, times, no_values, no_values)
    tracker.add(ClusterSnapshot(round(now * SECOND), versions, publications, live), None, [])
    tracker.flush()


def test_tracker_records_the_time_to_reach_50_99_and_100_percent_of_the_nodes() -> None:
    tracker = track([0], 5)
    observe(tracker, [1, 0, 0, 0, 0], [1.0], 1.0)
    assert np.isnan(times_of(tracker)[0]).all()
    observe(tracker, [1, 1, 1, 0, 0], [1.0], 2.0)  # two of the four others
    observe(tracker, [1, 1, 1, 1, 0], [1.0], 3.5)
    observe(tracker, [1, 1, 1, 1, 1], [1.0], 4.0)
    assert list(tracker.dissemination.rows()) == [TrackedUpdate(0, 1, 1.0, 1.0, 3.0, 3.0, False)]


def test_older_versions_count_as_delivered_with_a_newer_version() -> None:
    tracker = track([0], 3)
    observe(tracker, [1, 0, 0], [0.0], 0.5)
    observe(tracker, [3, 3, 0], [0.0, 1.0, 2.0], 2.5)
    observe(tracker, [3, 3, 2], [0.0, 1.0, 2.0], 4.0)
    observe(tracker, [3, 3, 3], [0.0, 1.0, 2.0], 5.0)
    reached = dict(enumerate(times_of(tracker), 1))
    assert reached == {1: [2.5, 4.0, 4.0], 2: [1.5, 3.0, 3.0], 3: [0.5, 3.0, 3.0]}


def test_undelivered_update_has_no_propagation_time() -> None:
    tracker = track([0], 3)
    observe(tracker, [1, 1, 0], [0.0], 1.0)
    (reached,) = times_of(tracker)
    assert reached[0] == 1.0
    assert all(math.isnan(seconds) for seconds in reached[1:])
    assert tracker.dissemination.histogram(0.5, 0, tracker.node_weights).total == 1
    assert tracker.dissemination.histogram(1.0, 0, tracker.node_weights).total == 0


def test_only_chosen_origins_are_tracked() -> None:
    tracker = track([2], 3)
    observe(tracker, [1, 1, 1], [0.0], 1.0, origin=1)
    assert list(tracker.dissemination.rows()) == []
    observe(tracker, [1, 1, 1], [0.0], 1.0, origin=2)
    assert [update.origin for update in list(tracker.dissemination.rows())] == [2]


def test_first_contact_time_is_when_a_node_learns_of_the_first_tracked_origin() -> None:
    tracker = track([0], 4)
    observe(tracker, [1, 0, 0, 0], [1.0], 1.0)
    observe(tracker, [1, 1, 0, 0], [1.0], 2.0)
    observe(tracker, [2, 1, 2, 0], [1.0, 2.0], 4.0)  # the third node skips the first version
    assert tracker.dissemination.first_contact.tolist() == pytest.approx(
        [0.0, 1.0, 3.0, math.nan], nan_ok=True
    )


def test_histogram_has_the_times_of_all_updates() -> None:
    tracker = track([0], 3)
    observe(tracker, [1, 1, 1], [0.0], 1.0)
    observe(tracker, [2, 2, 2], [0.0, 2.0], 4.0)
    for share in SHARES:
        times = tracker.dissemination.histogram(share, 0, tracker.node_weights)
        assert times.total == 2
        assert times.quantile(0.5) == pytest.approx(1.5, rel=0.02)
        assert times.maximum == 2.0


def test_only_live_nodes_have_to_be_reached() -> None:
    tracker = track([0], 5)
    observe(tracker, [1, 1, 0, 0, 0], [0.0], 1.0, stopped=(2, 4))  # one of the two others
    # The versions of stopped nodes do not count.
    observe(tracker, [1, 1, 1, 0, 1], [0.0], 2.0, stopped=(2, 4))
    observe(tracker, [1, 1, 0, 1, 0], [0.0], 3.0, stopped=(2, 4))
    assert times_of(tracker) == [[1.0, 3.0, 3.0]]


def test_updates_of_a_stopped_origin_keep_spreading() -> None:
    tracker = track([0], 3)
    observe(tracker, [1, 0, 0], [0.0], 1.0)
    observe(tracker, [1, 1, 0], [0.0], 2.0, stopped=(0,))  # both others run, one of them has it
    observe(tracker, [1, 1, 1], [0.0], 3.0, stopped=(0,))
    assert times_of(tracker) == [[2.0, 3.0, 3.0]]


def test_update_has_no_propagation_time_while_all_other_nodes_are_down() -> None:
    tracker = track([0], 2)
    observe(tracker, [1, 0], [0.0], 0.5, stopped=(1,))
    observe(tracker, [1, 1], [0.0], 1.0, stopped=(1,))
    assert all(math.isnan(seconds) for seconds in times_of(tracker)[0])
    observe(tracker, [1, 1], [0.0], 2.0)
    observe(tracker, [1, 1], [0.0], 3.0)
    assert times_of(tracker)[0] == [2.0, 2.0, 2.0]


def test_late_joiner_gets_its_first_contact_time_when_it_joins() -> None:
    tracker = track([0], 3)
    observe(tracker, [1, 1, 0], [0.0], 1.0, stopped=(2,))
    observe(tracker, [1, 1, 1], [0.0], 5.0)  # by now no update is under way
    assert tracker.dissemination.first_contact.tolist() == [0.0, 1.0, 5.0]
