"""Tests of the search space: its axes, choices and neighbours."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from priomon_core.errors import SettingError
from priomon_sim.tune.search import TuningProblem, load_problem
from priomon_sim.tune.space import FACTORS, SearchSpace

ROOT = Path(__file__).parents[3]
LAG = "lag_p99 <= 3 s"
Make = Callable[..., TuningProblem]


@pytest.fixture
def problem(small: Path) -> Make:
    """Return a function that builds a tuning problem for the small scenario."""

    def make(
        goals: Sequence[str] = (LAG,),
        settings: Sequence[tuple[str, str]] = (),
        kept: Sequence[str] = (),
    ) -> TuningProblem:
        return load_problem(small, settings, goals, "bytes", kept, 2)

    return make


def values(space: SearchSpace, name: str) -> list[object]:
    (axis,) = [axis for axis in space.axes if axis.name == name]
    return [*axis.choices]


def test_tuned_settings_depend_on_the_goals(problem: Make) -> None:
    names = ["strategy", "period", "fanout", "flushes", "degree"]
    assert [axis.name for axis in problem().space.axes] == names
    assert [axis.name for axis in problem([LAG, "error_p99 <= 2 bounds"]).space.axes] == [
        *names,
        "bounds",
    ]
    assert [axis.name for axis in problem([LAG, "cpu_error_p99 <= 5%"]).space.axes] == [
        *names,
        "bounds",
    ]
    assert [axis.name for axis in problem([LAG, "age_p99 <= 60 s"]).space.axes] == [
        *names,
        "silences",
    ]
    assert [axis.name for axis in problem(kept=["strategy", "degree"]).space.axes] == [
        "period",
        "fanout",
        "flushes",
    ]


@pytest.mark.parametrize(
    ("goals", "factors"),
    [
        # A wider bound breaks the goal, a narrower one only costs bytes.
        (["error_max <= 1 bound"], None),
        (["error_max <= 2 bounds"], [1.0, 1.4, 2.0]),
        (["error_max <= 0.5 bounds"], [0.5, 1.0]),
        (["error_p99 <= 1 bound"], [*FACTORS]),
        (["error_p99 <= 1 bound", "error_max <= 1.4 bounds"], [0.25, 0.35, 0.5, 0.7, 1.0, 1.4]),
    ],
)
def test_goal_for_the_error_of_up_to_date_nodes_limits_how_far_error_bounds_are_widened(
    problem: Make, goals: list[str], factors: list[float] | None
) -> None:
    space = problem([LAG, *goals]).space
    assert (
        values(space, "bounds") if any(axis.name == "bounds" for axis in space.axes) else None
    ) == factors


def test_periods_are_rounded_and_include_the_original(problem: Make) -> None:
    space = problem(settings=[("gossip.period", "333 ms")]).space
    assert values(space, "period") == [
        "83 ms",
        "120 ms",
        "170 ms",
        "230 ms",
        "333 ms",
        "470 ms",
        "670 ms",
        "930 ms",
        "1300 ms",
    ]
    assert dict(space.candidate())["period"] == "333 ms"


def test_values_invalid_for_the_scenario_are_excluded_from_the_search(problem: Make) -> None:
    assert values(problem(settings=[("nodes", "3")]).space, "fanout") == [1, 2]
    assert values(problem(settings=[("duration", "2 s")]).space, "period")[-1] == "2 s"


def test_original_strategy_is_always_a_choice(problem: Make) -> None:
    assert values(problem(settings=[("gossip.strategy", "demon")]).space, "strategy") == [
        "demon",
        "scuttlebutt",
        "rumor",
        "tree",
    ]


def test_candidates_omit_settings_that_do_not_affect_their_strategy(problem: Make) -> None:
    space = problem(settings=[("gossip.strategy", "scuttlebutt")]).space
    names = {
        strategy: [name for name, _ in space.candidate(strategy=strategy)]
        for strategy in ("scuttlebutt", "rumor", "tree")
    }
    assert names["scuttlebutt"] == ["strategy", "period", "fanout"]
    assert names["rumor"] == [*names["scuttlebutt"], "flushes"]
    assert names["tree"] == [*names["scuttlebutt"], "degree"]
    assert space.candidate(degree=3) == space.candidate()
    assert space.values(space.candidate(strategy="tree", degree=6)) == {
        "gossip.strategy": "tree",
        "gossip.period": "1 s",
        "gossip.fanout": 1,
        "gossip.degree": 6,
    }


def test_neighbouring_candidates_differ_by_one_step_in_one_setting(problem: Make) -> None:
    space = problem(settings=[("gossip.strategy", "rumor")], kept=["flushes", "degree"]).space
    here = {"period": "250 ms", "fanout": 3}
    assert {*space.neighbours(space.candidate(**here))} == {
        *(space.candidate(strategy=strategy, **here) for strategy in ("scuttlebutt", "tree")),
        *(space.candidate(**here | {"fanout": fanout}) for fanout in (2, 4)),
        space.candidate(**here | {"period": "350 ms"}),
    }


def test_neighbours_exclude_the_candidate_itself(problem: Make) -> None:
    space = problem(settings=[("gossip.strategy", "scuttlebutt")], kept=["period", "fanout"]).space
    assert {*space.neighbours(space.candidate())} == {
        space.candidate(strategy=strategy) for strategy in ("rumor", "tree")
    }


def test_fixing_the_strategy_limits_the_search_to_the_settings_it_uses(problem: Make) -> None:
    space = problem(settings=[("gossip.strategy", "rumor")], kept=["strategy"]).space
    assert [name for name, _ in space.candidate()] == ["period", "fanout", "flushes"]


def test_error_bound_factor_applies_on_linear_and_log_scales(problem: Make) -> None:
    loaded = problem([LAG, "error_p99 <= 4 bounds"])
    candidate = loaded.space.candidate(bounds=2.0)
    before, after = (
        loaded.plan.base.variant(loaded.space.values(one), 1).enabled_metrics()
        for one in (loaded.space.candidate(), candidate)
    )
    for original, wide in zip(before, after, strict=True):
        assert original.error(0, 12345.0) == pytest.approx(2 * wide.error(0, 12345.0), rel=1e-5)


def test_silence_factor_scales_the_maximum_silence_interval_of_each_metric(problem: Make) -> None:
    loaded = problem([LAG, "age_p99 <= 60 s"], settings=[("metrics.cpu.silence", "8 s")])
    candidate = loaded.space.candidate(silences=0.25)
    metrics = loaded.plan.base.variant(loaded.space.values(candidate), 1).enabled_metrics()
    assert {metric.name: metric.longest_silence for metric in metrics} == {
        "cpu": 2.0,
        "memory": 15.0,
        "network": 15.0,
        "storage": 75.0,
    }


def test_longer_period_does_not_reduce_sampling(small: Path) -> None:
    small.write_text(
        f"defaults: simulator\nnodes: 5\nduration: 9 s\ngossip: {{period: 3 s}}\nworkload: "
        f"{{kind: trace, path: {ROOT}/scenarios/traces/workstation.csv.gz}}\n"
    )
    loaded = load_problem(small, [], [LAG], "bytes", [], 1)
    for candidate in (loaded.space.candidate(), loaded.space.candidate(period="750 ms")):
        scenario = loaded.plan.base.variant(loaded.space.values(candidate), 1)
        assert (scenario.sample_every, scenario.alarm_interval) == (3_000_000_000, 250_000_000)
        assert (
            scenario.workload is not None
            and scenario.workload.model_dump()["every"] == 3_000_000_000
        )
    assert "sample_every" not in small.read_text()


@pytest.mark.parametrize(
    ("minimise", "goals", "kept", "message"),
    [
        ("bytes", ["lag_p98 <= 3 s"], [], "goal 'lag_p98 <= 3 s': unknown measure 'lag_p98'"),
        ("byts", [LAG], [], "--minimise byts: unknown measure"),
        ("lag_p99", [LAG], [], "all goals are about lag_p99, which is being minimised"),
        ("bytes", [LAG], ["perod"], "--keep perod: unknown axis 'perod'; did you mean 'period'?"),
        ("bytes", [LAG], ["bounds"], "--keep bounds: unknown axis 'bounds'"),
        (
            "bytes",
            [LAG],
            ["strategy", "period", "fanout", "flushes", "degree"],
            "nothing is left to tune",
        ),
    ],
)
def test_invalid_tuning_problem_is_explained(
    small: Path, minimise: str, goals: list[str], kept: list[str], message: str
) -> None:
    with pytest.raises(SettingError) as caught:
        load_problem(small, [], goals, minimise, kept, 1)
    assert message in str(caught.value)
