"""Tests of expanding a sweep into points, and of the errors for invalid sweeps."""

from __future__ import annotations

import math
from collections import Counter
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.sweep import Space
from priomon_sim.scenario.units import sample_unit_cube
from priomon_sim.sweeps.plan import Plan, load_plan

HEAD = "nodes: 8\nduration: 60 s\nworkload: {kind: synthetic}\n"


@pytest.fixture
def plan_from(tmp_path: Path) -> Any:
    """Return a function that plans the sweep section with the given text."""

    def make(sweep: str, *overrides: tuple[str, str], limit: int | None = None) -> Plan:
        path = tmp_path / "small.yaml"
        path.write_text(f"{HEAD}sweep:\n{sweep}")
        return load_plan(path, overrides, limit)

    return make


def values(plan: Plan, *, baselines: bool = False) -> list[tuple[Any, ...]]:
    return [tuple(point.values.values()) for point in plan.points if point.is_baseline == baselines]


def error_of(plan_from: Any, sweep: str, **more: Any) -> str:
    with pytest.raises(ScenarioError) as caught:
        plan_from(sweep, **more)
    return str(caught.value).replace(str(Path(caught.value.problems[0].file).parent) + "/", "")


def test_grid_has_all_combinations_and_the_last_setting_changes_fastest(plan_from: Any) -> None:
    plan = plan_from("  grid:\n    gossip.fanout: [1, 2]\n    network.loss: [0%, 10%, 20%]\n")
    assert values(plan) == [
        (1, "0%"),
        (1, "10%"),
        (1, "20%"),
        (2, "0%"),
        (2, "10%"),
        (2, "20%"),
    ]
    assert [point.number for point in plan.points] == [1, 2, 3, 4, 5, 6]
    assert list(plan.seeds) == [1, 2, 3, 4, 5, 6]


def test_each_setting_has_its_own_unit(plan_from: Any) -> None:
    plan = plan_from(
        "  grid: {gossip.period: [500 ms, 1 s], network.bandwidth: [1 kB/s], gossip.fanout: [1, "
        "2]}\n"
    )
    assert plan.units() == {"gossip.period": "s", "network.bandwidth": "B/s", "gossip.fanout": ""}


def test_zip_section_varies_settings_together(plan_from: Any) -> None:
    plan = plan_from(
        "  zip:\n    gossip.fanout: [1, 2]\n    metrics.cpu.bound: [5, 10]\n  grid: {nodes: [8, "
        "16]}\n"
    )
    assert plan.paths == ("nodes", "gossip.fanout", "metrics.cpu.bound")
    assert values(plan) == [(8, 1, 5), (8, 2, 10), (16, 1, 5), (16, 2, 10)]


def test_either_section_combines_point_sets_and_fills_gaps_from_the_scenario(
    plan_from: Any,
) -> None:
    plan = plan_from(
        "  either:\n  - grid: {gossip.fanout: [1, 2]}\n  - list: [{gossip.period: 2 s, "
        "gossip.fanout: 3}]\n"
    )
    assert plan.paths == ("gossip.fanout", "gossip.period")
    assert values(plan) == [(1, "1 s"), (2, "1 s"), (3, "2 s")]


def test_duplicate_points_run_once(plan_from: Any) -> None:
    assert values(
        plan_from("  list: [{gossip.fanout: 1}, {gossip.fanout: 2}, {gossip.fanout: 1}]\n")
    ) == [(1,), (2,)]


@pytest.mark.parametrize(
    ("axis", "expected"),
    [
        ("gossip.fanout: {from: 1, to: 7, points: 3}", [1, 4, 7]),
        (
            "gossip.period: {from: 100 ms, to: 10 s, points: 3, scale: log}",
            ["100 ms", "1 s", "10 s"],
        ),
        (
            "gossip.period: {from: 100 ms, to: 1 s, points: 3, scale: log}",
            ["100 ms", "316200 us", "1 s"],
        ),
        ("network.loss: {from: 0%, to: 30%, points: 4}", ["0%", "10%", "20%", "30%"]),
        ("nodes: {from: 2, to: 4, points: 9, scale: log}", [2, 3, 4]),
        ("metrics.cpu.bound: {from: 0.5, to: 2, points: 3}", [0.5, 1.25, 2]),
    ],
)
def test_range_expands_to_evenly_spaced_values(
    plan_from: Any, axis: str, expected: list[Any]
) -> None:
    assert [value for (value,) in values(plan_from(f"  grid: {{{axis}}}\n"))] == expected


def test_skip_where_condition_removes_sweep_points(plan_from: Any) -> None:
    sweep = (
        "  grid:\n    gossip.fanout: [1, 2]\n    network.loss: [0%, 10%]\n    gossip.period: "
        "[500 ms, 2 s]\n"
    )
    plan = plan_from(sweep + "  skip_where: fanout == 1 and loss > 0.05 or period < '1 s'\n")
    assert values(plan) == [(1, "0%", "2 s"), (2, "0%", "2 s"), (2, "10%", "2 s")]


def test_baseline_runs_once_per_cluster(plan_from: Any) -> None:
    sweep = "  grid:\n    gossip.fanout: [1, 2]\n    nodes: [8, 16]\n"
    plan = plan_from(sweep + "  baseline: {gossip.strategy: demon}\n")
    assert values(plan, baselines=True) == [(8, "demon"), (16, "demon")]
    assert [point.baseline for point in plan.points] == [5, 6, 5, 6, None, None]


@pytest.mark.parametrize(
    ("metrics", "baselines"), [("{cpu: low}", [3, 3]), ("{gpu: {unit: W, bound: 5}}", [3, 4])]
)
def test_baseline_has_the_same_metrics_as_its_point(plan_from: Any, metrics, baselines) -> None:
    workload = "{kind: synthetic, gpu: {model: constant, value: 1}}"
    second = (
        f"{{metrics: {metrics}, workload: {workload}}}"
        if "gpu" in metrics
        else f"{{metrics: {metrics}}}"
    )
    plan = plan_from(f"  list: [{{metrics: {{}}}}, {second}]\n  baseline: {{gossip.fanout: 2}}\n")
    assert [point.baseline for point in plan.points[:2]] == baselines
    assert ("metrics" in plan.points[-1].values) is ("gpu" in metrics)


def test_sweep_point_can_be_the_baseline_of_other_points(plan_from: Any) -> None:
    plan = plan_from(
        "  grid:\n    nodes: [8, 16]\n    gossip.strategy: [scuttlebutt, demon]\n  baseline: "
        "{gossip.strategy: demon}\n"
    )
    assert not values(plan, baselines=True)
    assert [point.baseline for point in plan.points] == [2, 2, 4, 4]


def test_sweep_section_does_not_change_the_scenario_hash(plan_from: Any, tmp_path: Path) -> None:
    plan = plan_from("  grid: {gossip.fanout: [1, 2]}\n")
    alone = tmp_path / "alone.yaml"
    alone.write_text(HEAD)
    assert plan.scenario.hash == load(alone).hash
    assert "sweep" not in plan.scenario.dump()
    point = plan.base.variant(plan.points[1].values, 7)
    assert (point.gossip.fanout, point.seed, point.sweep) == (2, 7, None)


def test_overrides_apply_to_the_scenario_and_the_sweep(plan_from: Any) -> None:
    plan = plan_from(
        "  grid: {gossip.fanout: [1, 2]}\n", ("nodes", "16"), ("sweep.seeds", "2"), ("seed", "40")
    )
    assert plan.base.variant(plan.points[0].values, 1).nodes == 16
    assert list(plan.seeds) == [40, 41]


def test_limit_samples_from_the_whole_grid_and_keeps_the_order(plan_from: Any) -> None:
    sweep = (
        "  grid:\n    gossip.fanout: {from: 1, to: 7, points: 7}\n    metrics.cpu.bound: {from: "
        "1, to: 100, points: 100}\n"
    )
    plan = plan_from(sweep, limit=50)
    assert len(plan.points) == 50
    assert values(plan) == sorted(values(plan))
    assert len({fanout for fanout, _ in values(plan)}) == 7


def test_more_than_a_million_runs_need_a_limit(plan_from: Any) -> None:
    axis = "{from: 1, to: 3000, points: 3000}"
    sweep = f"  seeds: 1\n  grid: {{metrics.cpu.bound: {axis}, metrics.memory.bound: {axis}}}\n"
    assert (
        "found 9,000,000 runs of 9,000,000 points, expected at most 1,000,000 runs; use --limit"
        in error_of(plan_from, sweep)
    )
    assert len(plan_from(sweep, limit=10).points) == 10


@pytest.mark.parametrize(
    ("sweep", "problem"),
    [
        (
            "  grid: {gossip.fanuot: [1]}\n",
            "small.yaml:5:10: gossip.fanuot: unknown key 'fanuot'; did you mean 'fanout'?",
        ),
        (
            "  grid:\n    network.loss:\n    - 1%\n    - 200%\n",
            "small.yaml:8:7: network.loss: found 200%, expected a percentage",
        ),
        (
            "  grid: {gossip.fanout: [9]}\n",
            "small.yaml:5:26: gossip.fanout: found 9, expected at most 7",
        ),
        (
            "  grid: {gossip.fanout: []}\n",
            "small.yaml:5:25: sweep.grid.gossip.fanout: found no values",
        ),
        (
            "  grid: {gossip.fanout: [1, 1]}\n",
            "small.yaml:5:25: sweep.grid.gossip.fanout: found 1 twice",
        ),
        ("  grid: {gossip.period: [1 s, 1000 ms]}\n", "found '1000 ms' twice"),
        ("  grid: {gossip.fanout: 3}\n", "found 3, expected a list"),
        (
            "  grid: {seed: [1]}\n",
            "cannot be varied: use sweep.seeds instead",
        ),
        ("  grid: {gossip..fanout: [1]}\n", "expected keys joined by dots"),
        ("  grid: {nodes: {from: 4, to: 10}}\n", "found a range from 4 to 10 without points"),
        ("  grid: {nodes: {from: 4, to: 4, points: 2}}\n", "expected two different ends"),
        (
            "  grid: {network.loss: {from: 0%, to: 1 s, points: 2}}\n",
            "expected the same kind of unit at both ends",
        ),
        (
            "  grid: {network.loss: {from: 0%, to: 1%, points: 2, scale: log}}\n",
            "expected both ends above 0 on a log scale",
        ),
        ("  grid: {nodes: {from: few, to: many, points: 2}}\n", "expected numbers or quantities"),
        (
            "  grid: {nodes: {values: [4], from: 2}}\n",
            "found both values and a range, expected only one of them",
        ),
        (
            "  grid: {nodes: [4]}\n  zip: {nodes: [8]}\n",
            "found nodes in two parts of the sweep that are combined",
        ),
        (
            "  grid: {network: [{loss: 0}], network.loss: [0]}\n",
            "found network and network.loss in two parts of the sweep that are combined",
        ),
        ("  zip: {nodes: [4, 8], gossip.fanout: [1]}\n", "nodes has 2, gossip.fanout has 1"),
        ("  list: [{}]\n", "found nothing to vary"),
        (
            "  random: {points: 2, over: {nodes: {from: 2, to: 4, points: 2}}}\n",
            "a range under `over` cannot set `points`",
        ),
        ("  seeds: 2\n", "found nothing to vary"),
        ("  grid: {nodes: [4]}\n  skip_where: nodes > 2\n", "all points are skipped"),
        (
            "  grid: {nodes: [4]}\n  skip_where: nodse > 2\n",
            "small.yaml:6:15: sweep.skip_where: unknown setting 'nodse'; did you mean 'nodes'?",
        ),
        ("  grid: {nodes: [4]}\n  baseline: {seed: 3}\n", "sweep.baseline.seed: cannot be varied"),
        ("  gird: {nodes: [4]}\n", "unknown key 'gird'; did you mean 'grid'?"),
    ],
)
def test_invalid_sweep_is_reported_with_its_location(
    plan_from: Any, sweep: str, problem: str
) -> None:
    assert problem in error_of(plan_from, sweep)


def test_missing_sweep_error_shows_an_example(small: Path) -> None:
    with pytest.raises(ScenarioError, match=r"found nothing to vary, expected a sweep such as"):
        load_plan(small)


def grid(sizes: list[int]) -> dict[str, Any]:
    return {"grid": {f"a{number}": [*range(size)] for number, size in enumerate(sizes)}}


def points_of(space: dict[str, Any]) -> list[tuple[Any, ...]]:
    return [tuple(point.values()) for point in Space.model_validate(space).points()]


@given(st.lists(st.integers(1, 4), min_size=1, max_size=4))
def test_grid_yields_each_combination_once(sizes: list[int]) -> None:
    found = points_of(grid(sizes))
    assert (
        len(found)
        == Space.model_validate(grid(sizes)).size()
        == math.prod(sizes)
        == len(set(found))
    )
    assert found == sorted(found)


@given(st.lists(st.integers(1, 4), min_size=1, max_size=4))
def test_sweep_key_either_concatenates_the_points_of_its_alternatives(sizes: list[int]) -> None:
    assert points_of({"either": [grid([size]) for size in sizes]}) == [
        (value,) for size in sizes for value in range(size)
    ]


def test_sweep_points_are_sampled_uniformly() -> None:
    space = Space.model_validate(
        {**grid([4, 5]), "either": [{"list": [{"b": 0}]}, {"grid": {"b": [1, 2, 3]}}]}
    )
    assert space.size() == 80
    drawn = Counter(tuple(point.values()) for point in space.sample(8000, Random(1)))
    assert len(drawn) == 80
    assert all(60 <= count <= 145 for count in drawn.values())


@given(st.integers(1, 40), st.integers(0, 5))
def test_latin_hypercube_samples_each_stratum_of_each_range_once(count: int, seed: int) -> None:
    drawn = sample_unit_cube("abc", count, seed, latin=True)
    for name in "abc":
        assert sorted(int(point[name] * count) for point in drawn) == list(range(count))


def test_random_sample_is_uniform_and_reproducible() -> None:
    drawn = [point["a"] for point in sample_unit_cube("a", 1000, 1, latin=False)]
    assert drawn == [point["a"] for point in sample_unit_cube("a", 1000, 1, latin=False)]
    assert all(80 <= sum(int(share * 10) == part for share in drawn) <= 120 for part in range(10))


def test_latin_hypercube_samples_from_ranges_and_lists(plan_from: Any) -> None:
    over = "{gossip.fanout: [1, 2, 3], gossip.period: {from: 100 ms, to: 10 s, scale: log}}"
    plan = plan_from(f"  latin: {{points: 6, seed: 5, over: {over}}}\n")
    assert sorted(fanout for fanout, _ in values(plan)) == [1, 1, 2, 2, 3, 3]
    assert len({period for _, period in values(plan)}) == 6


def test_omitted_setting_follows_the_rest_of_its_point(tmp_path):
    (file := tmp_path / "it.yaml").write_text(
        "nodes: 4\nduration: 5 s\n"
        "sweep: {list: [{gossip.strategy: demon}, {gossip.strategy: rumor}, "
        "{detection.detector: phi}]}"
    )
    detectors = [point.values["detection.detector"] for point in load_plan(file).points]
    assert detectors == ["none", "swim", "phi"]
