"""Workloads: determinism, the statistics of each model, and the replay of recordings."""

import json
import math
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import TypeAdapter, ValidationError

from priomon_core.config import SECOND
from priomon_sim.engine.workload import create_rows, replay_note, replay_series, synthetic_series
from priomon_sim.inputs.trace import Trace
from priomon_sim.scenario.document import load
from priomon_sim.scenario.workload import MetricModel, Model, Series

ADAPTER: TypeAdapter[MetricModel] = TypeAdapter(Model)


def model(name: str, **settings: Any) -> MetricModel:
    """Return a metric model from its scenario settings."""
    return ADAPTER.validate_python({"model": name, **settings})


MODELS = [
    model("constant", value=42.0),
    model("random-walk", deviation=3.0),
    model("ornstein-uhlenbeck", mean=40.0, deviation=8.0, relaxation=30),
    model("diurnal", mean=50.0, amplitude=20.0, noise=2.0),
    model("bursts", base=1e4, peak=1e7, on=20, off=60),
]


def series(
    model: MetricModel, steps: int, interval: float = 1.0, seed: int = 1, node: int = 0
) -> Series:
    return synthetic_series([model], interval, seed, node, steps)[:, 0]


@pytest.mark.parametrize(
    ("every", "steps", "note"),
    [
        ("recorded", [1, 1, 1, 2, 2, 2], ""),
        (
            "period",
            [1, 2, 3, 1, 2, 3],
            "3 times faster than the recording: one row every 1 s instead of every 3 s",
        ),
        (
            "6 s",
            [1, 1, 1, 1, 1, 1],
            "2 times slower than the recording: one row every 6 s instead of every 3 s",
        ),
    ],
)
def test_trace_replay_speed_follows_the_setting_and_is_reported(
    tmp_path: Path, every: str, steps: list[int], note: str
) -> None:
    (tmp_path / "t.csv").write_text("time,cpu\n0,1\n3,2\n6,3\n")
    file = tmp_path / "s.yaml"
    off = "{memory: {enabled: false}, network: {enabled: false}, storage: {enabled: false}}"
    file.write_text(
        f"nodes: 2\nduration: 4 s\nmetrics: {off}\nworkload: "
        f"{{kind: trace, path: t.csv, every: {every}}}\n"
    )
    scenario = load(file)
    assert scenario.workload is not None
    values, step, notes, _ = create_rows(
        scenario, scenario.workload, scenario.enabled_metrics(), SECOND
    )
    assert [values[0][second * SECOND // step, 0] for second in range(6)] == steps
    assert note in notes[1] and ("than the recording" in notes[1]) == bool(note)
    assert load(file, [("workload.every", scenario.dump()["workload"]["every"])]) == scenario


@given(st.integers(0, 2**63), st.integers(0, 20_000), st.integers(0, 40), st.integers(0, 40))
def test_shorter_synthetic_series_is_a_prefix_of_a_longer_one(
    seed: int, node: int, steps: int, more: int
) -> None:
    shorter, longer = (
        synthetic_series(MODELS, 1.0, seed, node, each) for each in (steps, steps + more)
    )
    assert shorter.shape == (steps, len(MODELS))
    assert np.array_equal(shorter, longer[:steps])


def test_series_differ_by_seed_node_and_metric() -> None:
    walks = [model("random-walk", deviation=3.0)] * 2
    first = synthetic_series(walks, 1.0, 1, 0, 50)
    others = [
        synthetic_series(walks, 1.0, 2, 0, 50)[:, 0],
        synthetic_series(walks, 1.0, 1, 1, 50)[:, 0],
        first[:, 1],
    ]
    assert not any(np.array_equal(first[:, 0], other) for other in others)


def test_constant_model_returns_its_value() -> None:
    assert series(model("constant", value=42.0), 3).tolist() == [42.0] * 3


@given(st.integers(0, 2**32), st.floats(0, 500), st.floats(-50, 50), st.floats(1, 80))
def test_random_walk_stays_in_range_and_reflection_never_enlarges_a_step(
    seed: int, deviation: float, low: float, width: float
) -> None:
    walk = series(
        model("random-walk", deviation=deviation, low=low, high=low + width), 60, seed=seed
    )
    assert low - 1e-9 <= walk.min() and walk.max() <= low + width + 1e-9
    free = np.random.default_rng([seed, 0, 0, 0]).standard_normal(60)[1:] * deviation
    assert (np.abs(np.diff(walk)) <= np.abs(free) + 1e-6).all()


def test_random_walk_far_from_its_limits_has_normal_steps() -> None:
    steps = np.diff(series(model("random-walk", deviation=2.0, low=-1e6, high=1e6), 20_000))
    assert abs(steps.mean()) < 4 * 2 / math.sqrt(20_000)
    assert abs(steps.std() / 2 - 1) < 4 / math.sqrt(2 * 20_000)


@pytest.mark.parametrize("interval", [1.0, 15.0])
def test_ornstein_uhlenbeck_has_its_mean_deviation_and_autocorrelation(interval: float) -> None:
    path = series(
        model("ornstein-uhlenbeck", mean=40.0, deviation=5.0, relaxation=30), 50_000, interval
    )
    correlation = math.exp(-interval / 30)
    effective = 50_000 * (1 - correlation) / (1 + correlation)
    assert abs(path.mean() - 40) < 4 * 5 / math.sqrt(effective)
    assert abs(path.var() / 25 - 1) < 4 * math.sqrt(2 / effective)
    assert abs(np.corrcoef(path[:-1], path[1:])[0, 1] - correlation) < 4 * math.sqrt(
        (1 - correlation**2) / 50_000
    )


def test_ornstein_uhlenbeck_starts_in_its_stationary_distribution() -> None:
    slow = model("ornstein-uhlenbeck", mean=40.0, deviation=5.0, relaxation=1e6)
    starts = np.array([series(slow, 1, node=node)[0] for node in range(2000)])
    assert abs(starts.std() / 5 - 1) < 4 / math.sqrt(4000)


def test_clipped_models_stay_in_range() -> None:
    around = {"mean": 5.0, "low": 2.0, "high": 9.0}
    for wide in (
        model("ornstein-uhlenbeck", deviation=20.0, relaxation=3, **around),
        model("diurnal", amplitude=20.0, period=60, noise=3.0, **around),
    ):
        path = series(wide, 500)
        assert path.min() == 2.0 and path.max() == 9.0


def test_diurnal_model_is_a_sine_with_noise() -> None:
    path = series(model("diurnal", mean=50.0, amplitude=20.0, period=240), 4, interval=60.0)
    assert path.tolist() == pytest.approx([50.0, 70.0, 50.0, 30.0])
    noise = series(model("diurnal", mean=50.0, amplitude=0.0, noise=2.0), 20_000) - 50
    assert abs(noise.std() / 2 - 1) < 4 / math.sqrt(40_000)


@pytest.mark.parametrize("interval", [1.0, 30.0])
def test_bursts_have_the_configured_frequency_and_length(interval: float) -> None:
    path = series(model("bursts", base=1e4, peak=1e7, on=20, off=60, spread=0.0), 50_000, interval)
    busy = path > 1e6
    assert set(np.unique(path)) == {1e4, 1e7}
    memory = math.exp(-interval * (1 / 20 + 1 / 60))
    effective = 50_000 * (1 - memory) / (1 + memory)
    assert abs(busy.mean() - 0.25) < 4 * math.sqrt(0.1875 / effective)
    ended = (busy[:-1] & ~busy[1:]).sum() / busy[:-1].sum()
    assert abs(ended - 0.75 * (1 - memory)) < 4 * math.sqrt(ended * (1 - ended) / busy.sum())


def test_burst_values_are_lognormally_distributed() -> None:
    levels = np.log(
        series(model("bursts", base=100.0, peak=100.0, on=1, off=1, spread=0.4), 20_000)
    )
    assert abs(levels.mean() - math.log(100)) < 4 * 0.4 / math.sqrt(20_000)
    assert abs(levels.std() / 0.4 - 1) < 4 / math.sqrt(40_000)


@pytest.mark.parametrize(
    ("name", "settings", "message"),
    [
        ("random-walk", {"deviation": -1.0}, "greater than or equal to 0"),
        (
            "random-walk",
            {"deviation": 1.0, "low": 5.0, "high": 5.0},
            r"expected more than 5 \(low\)",
        ),
        ("random-walk", {"deviation": 1.0, "high": math.inf}, "finite number"),
        (
            "ornstein-uhlenbeck",
            {"mean": 50.0, "deviation": 1.0, "relaxation": 0},
            "expected a duration from 1 ns",
        ),
        (
            "ornstein-uhlenbeck",
            {"mean": 5000.0, "deviation": 1.0},
            r"found 5000, expected a mean between low \(0\) and high \(100\)",
        ),
        (
            "diurnal",
            {"mean": -1.0, "amplitude": 1.0},
            r"found -1, expected a mean between low \(0\) and high \(100\)",
        ),
        ("bursts", {"base": 0.0, "peak": 1.0}, "greater than 0"),
    ],
)
def test_out_of_range_model_settings_are_refused(
    name: str, settings: dict[str, Any], message: str
) -> None:
    with pytest.raises(ValidationError, match=message):
        model(name, **settings)


def recording(*lengths: int, filled: int = 0) -> Trace:
    return Trace(
        [f"m{at}" for at in range(len(lengths))],
        [
            1000.0 * at + np.arange(length, dtype=np.float64)[:, None]
            for at, length in enumerate(lengths)
        ],
        1.0,
        filled,
    )


def test_each_node_replays_its_own_recorded_machine_in_a_loop() -> None:
    first, second = replay_series(recording(3, 5), range(2), 1, 7)
    assert first[:, 0].tolist() == [0, 1, 2, 0, 1, 2, 0]
    assert second[:4, 0].tolist() == [1000, 1001, 1002, 1003]


def test_nodes_that_replay_the_same_recorded_machine_start_at_different_offsets() -> None:
    replayed = [series[:, 0] for series in replay_series(recording(50), range(50), 1, 60)]
    assert sorted(int(row[0]) for row in replayed) == list(range(50))
    assert all((np.diff(row) % 50 == 1).all() for row in replayed)
    assert np.array_equal(replay_series(recording(50), range(50), 1, 9)[7][:, 0], replayed[7][:9])
    assert [series[0, 0] for series in replay_series(recording(50), range(50), 2, 1)] != [
        row[0] for row in replayed
    ]


def test_recorded_machines_are_assigned_round_robin_even_if_one_has_a_single_row() -> None:
    first_values = [int(series[0, 0]) for series in replay_series(recording(1, 4), range(9), 1, 1)]
    assert [value // 1000 for value in first_values] == [0, 1, 0, 1, 0, 1, 0, 1, 0]
    assert {first_values[node] for node in (3, 5, 7)} == {1001, 1002, 1003}


@pytest.mark.parametrize(
    ("trace", "nodes", "steps", "note"),
    [
        (recording(90), 1, 60, "1 node replays 1 recorded machine: 60 s of 90 s, from the start"),
        (
            recording(2000),
            1000,
            60,
            "1,000 nodes replay 1 recorded machine: 60 s of 33 min; "
            "all but 1 of the nodes begin at a random point in the recording",
        ),
        (
            recording(90, 80),
            2,
            60,
            "2 nodes replay 2 recorded machines: 60 s of 90 s, from the start",
        ),
        (
            recording(90, 80),
            2,
            85,
            (
                "2 nodes replay 2 recorded machines: 85 s of 90 s, from the start; "
                "the run needs 85 rows and the recording has "
                "80, so it repeats"
            ),
        ),
        (
            recording(5, filled=3),
            7,
            5,
            "7 nodes replay 1 recorded machine: 5 s of 5 s; "
            "all but 1 of the nodes begin at a random point in the recording; "
            "the shortest recording has 5 rows, so some of its "
            "offsets repeat; 3 values were filled in where the recording has gaps",
        ),
    ],
)
def test_replay_note_reports_reuse_repetition_and_gaps(
    trace: Trace, nodes: int, steps: int, note: str
) -> None:
    assert replay_note(trace, nodes, steps) == note


def test_metric_named_every_has_a_model_that_survives_saving(tmp_path: Path) -> None:
    file = tmp_path / "every.yaml"
    file.write_text(
        "nodes: 2\nduration: 2 s\nmetrics: {every: {unit: x, bound: 1}}\n"
        "workload: {kind: synthetic, every: {model: constant, value: 7}}"
    )
    scenario = load(file)
    assert scenario.workload.every is None
    assert scenario.workload.metrics["every"] == model("constant", value=7.0)
    file.write_text(json.dumps(scenario.dump()))
    assert load(file).workload == scenario.workload
