"""Tests that a mass failure and its recovery each send only one notification."""

from __future__ import annotations

import runpy
from pathlib import Path

import pytest

from tests.support.notifying_cluster import settled

pytestmark = pytest.mark.verify

BENCHMARK = Path(__file__).parents[3] / "benchmarks/alerts/mass_failure.py"


def test_failure_and_recovery_of_245_of_500_machines_each_send_one_message():
    down, back, _ = runpy.run_path(str(BENCHMARK))["measure"](500)
    assert (down, back) == ([245], [245])


def test_machines_that_boot_at_different_speeds_share_one_resolved_notification():
    people, names = settled(9), ["n1", "n2", "n3", "n4"]
    people.cluster.crash(*names)
    people.run(40)
    people.received.clear()
    for name in names:
        people.cluster.start(name, 2)
        people.run(15)
    people.run(80)
    assert [sorted(changes) for _, _, changes in people.received] == [
        [(f"down {name}", False) for name in names]
    ]
