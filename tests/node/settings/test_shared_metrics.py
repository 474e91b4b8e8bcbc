"""Combining the cluster's settings for a metric with those of a machine."""

import pytest

from priomon_core.metrics import Priority
from priomon_node.settings.agent import load
from priomon_node.settings.shared_metrics import SharedMetric, find_own_keys


@pytest.mark.parametrize(
    ("own", "bound", "priority"),
    [
        ("alarm: 80", 3, Priority.CRITICAL),
        ("bound: 7", 7, Priority.CRITICAL),
        ("priority: low", 3, Priority.LOW),
        ("scale: log", 2, Priority.CRITICAL),  # 3 points would become a factor of 3
    ],
)
def test_cluster_sets_only_what_the_machine_leaves_open(tmp_path, own, bound, priority):
    file = tmp_path / "agent.yaml"
    file.write_text(f"metrics:\n  memory:\n    {own}\n")
    settings = load({}, {}, file)[0]
    (memory,) = [metric for metric in settings.declared if metric.name == "memory"]
    adjusted = SharedMetric("memory", 3, Priority.CRITICAL).adjust(memory, find_own_keys(memory))
    assert (adjusted.bound, adjusted.priority) == (bound, priority)
