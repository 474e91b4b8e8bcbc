"""Tests the fault `spike`."""

from random import Random

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.runner.building.replicas import build_simulation, plan_cluster
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError
from tests.support import bare

SCENARIO = """
nodes: 3
duration: 6 s
workload: {kind: synthetic}
faults: [{kind: spike, at: 2 s, nodes: node1, metric: memory, value: 99}]
"""


def load_with(folder, setting, value):
    (folder / "spike.yaml").write_text(SCENARIO)
    return load(folder / "spike.yaml", [(setting, value)])


def spiking_samples(scenario):
    """Run a scenario, and return the times of the samples of node1, and of those that spike."""
    simulation = build_simulation(scenario)
    log = simulation.driver.sample_logs[simulation.plan.names.index("node1")] = []
    simulation.driver.clock.run_to(scenario.duration)
    return [entry[0] for entry in log], [entry[0] for entry in log if entry[3][1] == 99]


@pytest.mark.parametrize(("lasts", "end"), [("2 s", 4), ("none", 7)])
def test_spike_replaces_the_samples_within_its_time(tmp_path, lasts, end):
    times, spiking = spiking_samples(load_with(tmp_path, "faults.0.lasts", lasts))
    assert spiking == [time for time in times if 2 * SECOND <= time < end * SECOND] != []


def test_short_spike_is_missed_unless_it_is_inexact(tmp_path):
    scenario = load_with(tmp_path, "faults.0.lasts", "1 ms")
    assert spiking_samples(scenario)[1] == []
    settings = [("faults.0.lasts", "1 ms"), ("faults.0.exact", "false")]
    times, spiking = spiking_samples(load(tmp_path / "spike.yaml", settings))
    assert spiking == [min(time for time in times if time >= 2 * SECOND)]


def test_spike_is_over_when_a_node_that_missed_it_comes_back(tmp_path):
    faults = """[{kind: spike, at: 2 s, lasts: 1 ms, nodes: node1, metric: memory, value: 99},
                 {kind: crash, at: 2.001 s, nodes: node1, back_after: 2 s}]"""
    times, spiking = spiking_samples(load_with(tmp_path, "faults", faults))
    assert times[-1] > 4 * SECOND and not spiking


@pytest.mark.parametrize(("period", "at"), [(1, 10.9), (10, 89)])
def test_alarm_never_comes_before_its_spike(period, at):
    run = bare.run(
        nodes=6,
        duration=at + 3 * period,
        gossip={"period": period},
        metrics={"cpu": {"alarm": 99}},
        measure={"every": "9.9 s"},
        faults=[{"kind": "spike", "at": at, "nodes": 6, "metric": "cpu", "value": 100}],
    )
    times = [row["t"] for row in run.db.query("SELECT t FROM updates WHERE alarm")]
    assert len(times) == 6 and at <= min(times) <= max(times) < at + 2 * period


@pytest.mark.parametrize(
    ("setting", "value", "message"),
    [
        ("faults.0.metric", "memroy", "did you mean 'memory'"),
        ("faults.0.value", "-1", "set metrics.memory.signed"),
        ("gossip.strategy", "priomon_sim.protocols:Cyclon", "does not support this setting"),
    ],
)
def test_impossible_spike_is_rejected(tmp_path, setting, value, message):
    with pytest.raises(ScenarioError, match=message):
        load_with(tmp_path, setting, value)


def plan_with(faults, period, every=1):
    spikes = [{"kind": "spike", "nodes": "all", "value": 98} | fault for fault in faults]
    settings = {"gossip": {"period": period}, "workload": {"kind": "synthetic", "every": every}}
    return plan_cluster(
        sim.load(nodes=2, duration=130, defaults="agent", faults=spikes, **settings)
    )


@pytest.mark.parametrize("seed", range(9))
def test_exact_spikes_are_read_like_the_same_values_in_a_trace(seed):
    random, period, every = Random(seed), (1, 10, 60)[seed % 3], (1, 0.25)[seed % 2]
    faults = [
        {"at": random.randrange(100), "lasts": random.choice([1, 2, 25]), "metric": metric}
        | {"value": random.randrange(100), "exact": True}
        for metric in ("cpu", "memory") * 5
    ]
    plan = plan_with(faults, period, every)
    rows = np.array(plan.series)
    for node, spike in plan.spikes:
        rows[node, spike.start // plan.step : spike.end // plan.step, spike.metric] = spike.value
    spiked = TrueValues(plan.series, plan.step, [0, 0], plan.spikes, averaging=plan.averagings)
    traced = TrueValues(rows, plan.step, [0, 0], averaging=plan.averagings)
    for tick, now in enumerate(range(SECOND + random.randrange(SECOND), 130 * SECOND, SECOND // 4)):
        if tick % (4 * period) == 0:
            assert spiked.sample(0, now) == traced.sample(0, now)
        assert spiked.check(0, [0, 1], now) == traced.check(0, [0, 1], now)


@pytest.mark.parametrize(("period", "lasts"), [(1, 0.2), (10, 1), (10, 2.5), (10, 13.337)])
def test_means_keep_the_area_of_an_exact_spike_that_does_not_fit_the_rows(period, lasts):
    plan = plan_with([{"at": 19.9, "lasts": lasts, "metric": "cpu", "exact": True}], period, period)
    workload = TrueValues(np.zeros((2, 1, 4)), plan.step, spikes=plan.spikes)
    samples = [workload.sample(0, time * SECOND)[0] for time in range(0, 60, period)]
    assert sum(samples) * period == pytest.approx(98 * lasts, rel=0.01)
