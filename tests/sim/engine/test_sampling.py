"""Tests the readings of simulated nodes: checks between samples, and means."""

from itertools import pairwise
from random import Random

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.faults.spikes import Spike
from priomon_sim.inputs.row_means import Averaging
from priomon_sim.runner.building.lean import Samples
from priomon_sim.runner.building.replicas import build_simulation, plan_cluster
from priomon_sim.scenario.errors import ScenarioError
from tests.support import bare, bursts

AVERAGED = {"cpu": {"average": True}, "network": {"average": True}}


def wander(metric="memory", every="1 s", mean=72, deviation=6, relaxation="15 s"):
    model = {"mean": mean, "deviation": deviation, "relaxation": relaxation}
    return {"kind": "synthetic", "every": every, metric: {"model": "ornstein-uhlenbeck", **model}}


def load(metric="memory", period=10, **settings):
    defaults = {
        "nodes": 8,
        "duration": 200,
        "start": "known",
        "gossip": {"period": period},
        "network": {"latency": "20 ms"},
        "measure": {"every": 19, "after": 40},
        "metrics": {metric: {"alarm": 80}},
        "workload": wander(metric),
    }
    return bare.load(**defaults | settings)


def run(scenario):
    return sim.run(scenario, quiet=True).summary


def list_published(scenario, series=None):
    """Return the times (s) and values of the first metric in the first node's updates."""
    simulation = build_simulation(scenario, series)
    driver = simulation.driver
    driver.clock.run_to(scenario.duration)
    log, slot = driver.publications, driver.slots[0]
    return [
        (log.times[slot, version] / SECOND, log.declared[0].value(log.levels[slot, version, 0]))
        for version in range(1, log.newest[slot] + 1)
    ]


def test_alarm_does_not_wait_for_a_long_period():
    alarms = run(load())["truth"]["alarms"]
    assert alarms["count"] > 30 and alarms["missed"] <= 0.05 * alarms["count"]
    assert alarms["reaction_seconds"]["p50"] < 0.4 and alarms["reaction_seconds"]["p99"] < 1.5


def test_alarm_takes_at_most_half_the_time_of_a_routine_change_by_default():
    truth = run(load(period=1, duration=100))["truth"]
    medium = truth["priorities"]["medium"]["reaction_seconds"]["p50"]
    assert truth["alarms"]["reaction_seconds"]["p50"] < medium / 2


def test_lasting_flapping_costs_no_more_than_without_checks():
    workload = wander(every="250 ms", mean=80, deviation=0.2, relaxation="100 ms")
    checked, unchecked = (
        run(load(workload=workload, alarm_every=each))["bytes_per_node_per_second"]
        for each in ("auto", "none")
    )
    assert checked < 1.25 * unchecked


@pytest.mark.parametrize(
    ("metric", "settings", "is_checked"),
    [
        ("memory", {"sample_every": 10}, True),
        ("memory", {"sample_every": 10, "alarm_every": "500 ms"}, True),
        ("storage", {}, False),
    ],
)
def test_checks_need_a_quick_metric_and_go_on_with_sample_every(metric, settings, is_checked):
    given, off = (
        run(load(metric, **settings | more))["trace_hash"] for more in ({}, {"alarm_every": "none"})
    )
    assert (given != off) == is_checked


def test_check_sees_a_short_spike_and_leaves_it_for_the_sample():
    workload = TrueValues([np.zeros((1, 2))], 10, spikes=[(0, Spike(0, 9, 3, 5))])
    assert [workload.check(0, [0], now) for now in (2, 4, 7)] == [{0: 0}, {0: 9}, {0: 9}]
    assert workload.check(0, [1], 7) == {1: 0}
    assert workload.sample(0, 8) == [9, 0] and workload.check(0, [0], 9) == {0: 0}


@pytest.mark.parametrize("value", [100, 20], ids=["rise", "fall"])
def test_mean_publishes_no_false_crossing_after_a_check(tmp_path, value):
    path = tmp_path / "step.csv"
    off = {name: {"enabled": False} for name in ("memory", "network", "storage")}
    for step_at in range(30, 40):
        rows = [f"{time},{value if time >= step_at else 120 - value}\n" for time in range(80)]
        path.write_text("time_s,cpu_percent\n" + "".join(rows))
        scenario = load(
            nodes=2,
            duration=60,
            metrics={"cpu": {"alarm": 80, "average": True}, **off},
            workload={"kind": "trace", "path": str(path), "every": "recorded"},
        )
        pairs = pairwise(list_published(scenario))
        [crossed_at] = [at for (_, old), (at, new) in pairs if (old >= 80) != (new >= 80)]
        assert step_at - 1 <= crossed_at <= step_at + 0.25


@pytest.mark.parametrize(("period", "cpu"), bursts.CASES, ids=str)
def test_alarm_does_not_make_short_bursts_less_accurate(tmp_path, period, cpu):
    path = tmp_path / "bursts.csv"
    times = np.arange(0.025, bursts.EVERY, 0.05)
    path.write_text("time_s,cpu_percent\n" + "".join(f"{t:.3f},{cpu.value_at(t)}\n" for t in times))
    off = {name: {"enabled": False} for name in ("memory", "network", "storage")}

    def measure_error(**alarm):
        scenario = load(
            nodes=2,
            period=period,
            duration=2 * period + 131,
            measure={"every": 61, "after": 2 * period},
            metrics={"cpu": {"average": True, **alarm}, **off},
            workload={"kind": "trace", "path": str(path), "every": "recorded"},
        )
        return run(scenario)["truth"]["metrics"]["cpu"]["error"]["mean"]

    assert measure_error(alarm=cpu.alarm) < measure_error() + 1


@pytest.mark.parametrize("seed", range(10))
def test_means_agree_with_the_differences_of_a_counter(seed):
    random = Random(seed)
    rows = np.array([[random.random()] * 2 for _ in range(7)])
    counter = np.append(0, np.tile(rows[:, 0], 20).cumsum())  # at the start of each row
    workload = TrueValues([rows], 10, [0], averaging=Averaging((0,), check_rows=3))
    sampled = [5, *sorted(random.sample(range(6, 100), 10))]
    assert workload.sample(0, 55) == rows[5].tolist()
    for previous, row in pairwise(sampled):
        assert workload.check(0, [0], row * 10)[0] == pytest.approx(
            (counter[row + 1] - counter[row - 2]) / 3
        )
        mean = (counter[row + 1] - counter[previous + 1]) / (row - previous)
        assert workload.sample(0, row * 10) == pytest.approx([mean, rows[row % 7, 1]])
    workload.note_restart(0, 1200)
    assert workload.sample(0, 1200) == rows[120 % 7].tolist()


def test_spikes_set_values_and_gaps_are_not_averaged():
    rows = np.array([[1.0], [np.nan], [3.0], [5.0], [np.nan]])
    workload = TrueValues([rows], 1, [0], [(0, Spike(0, 90, 6, 7))], averaging=Averaging((0,), 1))
    samples = [workload.sample(0, now)[0] for now in (0, 3, 4, 7, 8)]
    assert samples == pytest.approx([1, 4, np.nan, 90, 5], nan_ok=True)
    workload.spikes_of(0).set_value(0, 70, 12)
    assert workload.sample(0, 13) == [70]


def test_averaging_changes_nothing_at_one_row_per_sample_or_for_measured_samples():
    plain, averaged = (load(period=1, duration=50, metrics=each) for each in ({}, AVERAGED))
    assert list_published(plain) == list_published(averaged)
    series = [np.random.default_rng(node).uniform(0, 100, (20, 4)) for node in range(8)]
    plain, averaged = (load(metrics=each) for each in ({}, AVERAGED))
    assert list_published(plain) != list_published(averaged)
    assert list_published(plain, series) == list_published(averaged, series)


def test_node_without_a_replica_reads_means_too():
    scenario = sim.load(
        nodes=2, duration=20, sample_every=4, metrics=AVERAGED, workload=wander("cpu")
    )
    rows, clock = plan_cluster(scenario).series[1], Clock()
    clock.run_to(9 * SECOND)
    sample = Samples(scenario, clock).latest(1)
    assert (sample["cpu"], sample["memory"]) == pytest.approx((rows[5:9, 0].mean(), rows[8, 1]))


@pytest.mark.parametrize(
    ("settings", "note"),
    [
        ({"metrics": AVERAGED, "alarm_every": "1 s"}, "you have set no metric's alarm"),
        ({"period": 1, "alarm_every": "1 s"}, "not shorter than the sampling interval"),
        ({"period": 1, "alarm_every": "0.1 s", "metric": "storage"}, "no effect on storage"),
        ({"period": 1, "alarm_every": "0.1 s"}, None),
    ],
)
def test_note_names_a_setting_that_is_idle(settings, note):
    notes = plan_cluster(load(**settings, **bare.UNCHECKED)).notes
    assert [note in each for each in notes] == [True] if note else not notes


def test_absurdly_short_interval_is_refused():
    with pytest.raises(ScenarioError, match="alarm_every: found 1 ns, expected at least 1 ms"):
        load(alarm_every="1 ns")
