"""A sweep runs the points that were asked for, or says why it has fewer."""

import json
import re
from cProfile import Profile

import pytest

import priomon_sim as sim
from priomon_sim.host.plain_python import is_compiling_quicker
from priomon_sim.scenario.sweep import Axis
from priomon_sim.sweeps.plan import load_plan


@pytest.mark.parametrize(
    ("arguments", "runs"),
    [
        ({}, 2),
        ({"grid": {"nodes": [2, 3]}}, 4),
        ({"seeds": 1}, 1),
        ({"grid": {"nodes": [2]}, "sweep": {"seeds": 1, "zip": {"duration": [1, 2, 3]}}}, 3),
    ],
)
def test_arguments_are_merged_into_the_sweep_of_the_file(tmp_path, arguments, runs):
    (tmp_path / "s.yaml").write_text("nodes: 2\nduration: 1\nsweep: {seeds: 2, grid: {nodes: [2]}}")
    assert len(sim.sweep(tmp_path / "s.yaml", quiet=True, **arguments).runs["seed"]) == runs


@pytest.mark.parametrize(
    "sweep",
    [
        "{grid: {metrics.cpu.bound: {%s, points: 5}}}",
        "{either: [{latin: {points: 5, over: {metrics.cpu.bound: {%s}}}}]}",
    ],
)
def test_note_on_merged_points_has_the_spelling_that_keeps_them(small, sweep):
    [note] = load_plan(small, [("sweep", sweep % "from: 1, to: 2")]).describe_merged_points()
    assert "metrics.cpu.bound has 2 values instead of 5" in note
    plan = load_plan(small, [("sweep", sweep % re.search("`(.*)`", note)[1])])
    assert (len(plan.points), plan.describe_merged_points()) == (5, [])


@pytest.mark.parametrize("points", [2, 3, 7, 500])
@pytest.mark.parametrize("ends", [(1, 9), (40, 2), (1.00001, 1.02), ("1 s", "1.01 s")])
def test_range_has_the_value_of_every_step(ends, points):
    axis = Axis.model_validate({"from": ends[0], "to": ends[1], "points": points})
    assert axis.steps() == [*dict.fromkeys(axis.value_at(n / (points - 1)) for n in range(points))]


def test_work_of_planning_a_list_grows_linearly(tmp_path):
    def count_calls(points):
        sweep = {"list": [{"duration": n + 1, "nodes": n + 2} for n in range(points)]}
        (tmp_path / "s.yaml").write_text(json.dumps({"nodes": 2, "duration": 1, "sweep": sweep}))
        with Profile() as profile:
            load_plan(tmp_path / "s.yaml")
        return sum(entry.callcount for entry in profile.getstats())

    count_calls(1)  # fills caches
    assert count_calls(40) < 4.2 * count_calls(10)


@pytest.mark.parametrize(("base", "largest", "compiles"), [(20, 1000, True), (1000, 21, False)])
def test_decision_to_compile_counts_the_points(small, base, largest, compiles):
    sweep = f"{{grid: {{nodes: [20, {largest}]}}}}"
    plan = load_plan(small, [("nodes", str(base)), ("duration", "60"), ("sweep", sweep)])
    assert is_compiling_quicker(plan.sample_variants(), plan.count_runs()) == compiles
