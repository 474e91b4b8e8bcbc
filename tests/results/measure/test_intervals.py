"""Tests the arrivals that an interval infers from the snapshots."""

import numpy as np

from priomon_results.measure.intervals import TIME, ClusterSnapshot, IntervalBuffer
from priomon_results.measure.staleness import Publications


def test_versions_that_a_restart_loses_are_no_arrivals():
    buffer, live = IntervalBuffer([0, 1], nodes=2, step=10), np.ones(2, bool)
    publications = Publications(np.array([3, 3]), None, None, None)
    for now, versions, slots in [(1, [[3, 3], [3, 3]], [0, 1]), (2, [[3, 0], [0, 0]], [0, 2])]:
        snapshot = ClusterSnapshot(now, np.array(versions), publications, live, np.array(slots))
        buffer.add(snapshot, None, [])
    assert buffer.take().arrivals[:, TIME].tolist() == [1, 1]
