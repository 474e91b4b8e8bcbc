"""A sweep runs the points that were asked for, or says why it has fewer."""

import json
from cProfile import Profile

import pytest

import priomon_sim as sim
from priomon_results.store import Store
from priomon_sim.experiments.twin import remove_filters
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
def test_range_between_integers_keeps_its_points(small, sweep):
    assert len(load_plan(small, [("sweep", sweep % "from: 1, to: 2")]).points) == 5
    assert len(load_plan(small, [("sweep", sweep % "from: 10000, to: 10001")]).points) == 5


@pytest.mark.parametrize(
    ("path", "values"),
    [
        ("gossip.fanout", [1, 2]),
        ("faults.0.nodes", [1, 2]),
        ("gossip.period", [1, 1.25, 1.5, 1.75, 2]),
    ],
)
def test_range_is_rounded_only_for_an_integer_setting(small, path, values):
    sweep = f"{{grid: {{{path}: {{from: 1, to: 2, points: 5}}}}}}"
    plan = load_plan(small, [("faults", "[{kind: crash, at: 1 s, nodes: 1}]"), ("sweep", sweep)])
    assert [point.values[path] for point in plan.points] == values


def test_grid_may_supply_the_nodes(tmp_path):
    file = tmp_path / "s.yaml"
    file.write_text("duration: 1\nsweep: {grid: {nodes: {from: 4, to: 5, points: 3}}}")
    assert [point.values["nodes"] for point in load_plan(file).points] == [4, 5]


def test_unfiltered_baseline_is_each_point_without_its_filters(small):
    grid = "{gossip.period: [1 s, 2 s], metrics.memory.filter: [bounded, weighted]}"
    sweep = f"{{baseline: {{filter: none}}, grid: {grid}}}"
    plan = load_plan(small, [("sweep", sweep), ("metrics.cpu.filter", "bounded")])
    assert len(plan.points) == 4 + 2
    for point in plan.points[:4]:
        own, baseline = (
            plan.base.variant(each.values, 1) for each in (point, plan.points[point.baseline - 1])
        )
        assert baseline.dump() == remove_filters(own).dump()


@pytest.mark.parametrize(("path", "is_wrong"), [("gossip.period", True), ("duration", False)])
def test_saving_of_an_earlier_release_is_marked(tmp_path, path, is_wrong):
    settings = {"defaults": "agent", "nodes": 2, "duration": 3}
    sweep = {"grid": {path: ["2 s", "3 s"]}, "baseline": {"filter": "none"}, "seeds": 1}
    assert "Before" not in str(sim.sweep(**settings, sweep=sweep, folder=tmp_path))
    with Store(database := tmp_path / "notebook-sweep.db") as store:
        store.query("UPDATE sweep SET code_version = '0.13.0+0'")
        store.query("""UPDATE point SET axes = json_remove(axes, '$."gossip.period"')
            WHERE is_baseline""")
    assert ("Before 0.14.0" in str(sim.reopen(database))) == is_wrong


@pytest.mark.parametrize("points", [2, 3, 7, 500])
@pytest.mark.parametrize("ends", [(1, 9), (40, 2), (1.00001, 1.02), ("1 s", "1.01 s")])
def test_range_has_the_value_of_every_step(ends, points):
    axis = Axis.model_validate({"from": ends[0], "to": ends[1], "points": points})
    assert len(axis.steps()) == points
    assert axis.steps(True) == [*dict.fromkeys(axis.all_steps(True))]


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


def test_points_that_a_plot_leaves_out_do_not_change_its_caption(tmp_path):
    either = [{"grid": {"faults.0.rate": [1.1, 1.2]}}, {"grid": {"nodes": [3, 4]}}]
    faults = [{"kind": "skew", "at": 0, "nodes": "all", "rate": 1.0}]
    sweep = sim.sweep(nodes=2, duration=2, faults=faults, sweep={"either": either, "seeds": 1})
    sweep.plot("faults.0.rate", "bytes per node").save(tmp_path / "plot.svg")
    assert "quartile" not in (tmp_path / "plot.svg").read_text("utf-8")
