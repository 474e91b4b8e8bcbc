"""Compares the machines that alerts follow with a full reading, in every evaluation."""

import pytest

from priomon_node.cluster.machine_tracker import MachineTracker
from priomon_node.cluster.machines import collect_machines
from tests.histories.history import History
from tests.histories.player import play

STEPS = [
    ("memory", "a2", 85),
    ("disk", "a2", "/var", 20),
    ("start", "guest8"),
    ("crash", "a2"),
    ("stop", "guest8"),
    ("crash", "a1"),
    ("start", "a1"),
    ("rename", "a2", "a20"),
]


@pytest.mark.verify
def test_tracker_is_never_behind_a_full_reading(monkeypatch):
    update, names = MachineTracker.update, set()

    def update_and_compare(tracker, _ignored, exact, now):
        update(tracker, set(), exact, now)
        expected = collect_machines(tracker._agent, tracker.by_key)
        assert tracker.by_key == expected
        assert tracker.by_name == {machine.name: machine for machine in expected.values()}
        names.update(tracker.by_name)

    monkeypatch.setattr(MachineTracker, "update", update_and_compare)
    steps = [each for step in STEPS for each in (step, ("wait", 25))]
    assert not play(History("a1 a2", steps)).violations
    assert names == {"a1", "a2", "a20", "guest8"}
