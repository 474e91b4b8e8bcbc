"""Tests what a goal for the true error searches, and that a trial cannot move its yardstick."""

import pytest

from priomon_sim.tune.search import load_problem

GOSSIP = ["strategy", "period", "fanout", "flushes", "degree"]


def find_axes(file, goals, minimise="bytes"):
    return {axis.name: axis for axis in load_problem(file, [], [goals], minimise, [], 1).space.axes}


@pytest.mark.parametrize(
    ("goals", "minimise", "names"),
    [
        ("mean_error <= 1 bound", "bytes", ["bounds", "priorities"]),
        ("cpu_rms_error <= 3%", "bytes", ["cpu_bound", "cpu_priority"]),
        ("true_error_p99 <= 2 bounds, lag_p99 <= 2 s", "bytes", [*GOSSIP, "bounds", "priorities"]),
        ("bytes <= 200 B/s", "cpu_mean_error", [*GOSSIP, "cpu_bound", "cpu_priority"]),
        ("cpu_error_p99 <= 9%", "bytes", [*GOSSIP, "bounds"]),
        ("accuracy >= 90%", "bytes", GOSSIP),
    ],
)
def test_goals_decide_the_axes(small, goals, minimise, names):
    assert list(find_axes(small, goals, minimise)) == names


def test_goal_for_accuracy_cannot_be_met_by_widening_a_bound(small):
    assert max(find_axes(small, "mean_error <= 9 bounds")["bounds"].choices) == 4
    assert max(find_axes(small, "mean_error <= 9 bounds, accuracy >= 90%")["bounds"].choices) == 1


def test_priority_of_one_metric_takes_each_value_once(small):
    choices = find_axes(small, "cpu_mean_error <= 3%")["cpu_priority"].choices.values()
    assert [each["metrics.cpu.priority"] for each in choices] == [
        "low",
        "medium",
        "high",
        "critical",
    ]
