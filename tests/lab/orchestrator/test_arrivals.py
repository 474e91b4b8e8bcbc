"""Tests that reported arrivals are reconciled with the snapshots."""

from types import SimpleNamespace

import numpy as np
import pytest

from priomon_lab.orchestrator.arrivals import ArrivalLog


def snapshot(now, version, slots=(0, 1), published=(0,) * 7):
    versions = np.array([[0, version], [0, 0]])
    times = np.array([published, published])
    publications = SimpleNamespace(newest=(times <= now).sum(axis=1) - 1, times=times)
    return SimpleNamespace(
        now=now, versions=versions, live=True, slots=np.array(slots), publications=publications
    )


@pytest.mark.parametrize(
    ("reported", "snapshots", "expected"),
    [
        ({30: 1, 70: 3, 150: 4}, [3, 4], [(30, 0, 1), (70, 1, 3), (150, 3, 4)]),
        ({102: 1}, [1, 1], [(100, 0, 1)]),  # the snapshot was taken late
        ({50: 1}, [0, 1], [(200, 0, 1)]),  # the snapshot was skipped
        ({50: 5, 250: 6}, [5, 0, 6], [(50, 0, 5), (250, 0, 6)]),  # the origin was forgotten
    ],
)
def test_arrivals_lead_from_each_snapshot_to_the_next(reported, snapshots, expected):
    log, found = ArrivalLog([0, 1]), []
    for at, version in reported.items():
        log.add(at, 0, 1, version)
    for step, version in enumerate(snapshots, 1):
        found += log.take(snapshot(100 * step, version)).tolist()
    assert found == [[at, 0, 1, before, after] for at, before, after in expected]


def test_versions_of_a_restarted_origin_start_again():
    log = ArrivalLog([0, 1])
    for at, slot, version in ((50, 1, 1), (220, 1, 2), (250, 2, 2)):
        log.add(at, 0, slot, version)
    assert log.take(snapshot(100, 1)).tolist() == [[50, 0, 1, 0, 1]]
    assert log.take(snapshot(200, 1, (0, 2))).tolist() == []
    assert log.take(snapshot(300, 2, (0, 2))).tolist() == [[250, 0, 1, 0, 2]]


def test_update_never_arrives_before_it_is_published_whatever_the_clocks_say():
    log, published = ArrivalLog([0, 1]), (0, 52, 101)
    log.add(50, 0, 1, 1)
    log.add(99, 0, 1, 2)
    assert log.take(snapshot(100, 1, published=published)).tolist() == [[52, 0, 1, 0, 1]]
    assert log.take(snapshot(200, 2, published=published)).tolist() == [[101, 0, 1, 1, 2]]
