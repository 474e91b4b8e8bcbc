"""Tests the fault `spike`."""

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.runner.build import build_simulation
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError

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


def test_short_spike_lasts_until_the_next_sample(tmp_path):
    times, spiking = spiking_samples(load_with(tmp_path, "faults.0.lasts", "1 ms"))
    assert spiking == [min(time for time in times if time >= 2 * SECOND)]


def test_spike_is_over_when_a_node_that_missed_it_comes_back(tmp_path):
    faults = """[{kind: spike, at: 2 s, lasts: 1 ms, nodes: node1, metric: memory, value: 99},
                 {kind: crash, at: 2.001 s, nodes: node1, back_after: 2 s}]"""
    times, spiking = spiking_samples(load_with(tmp_path, "faults", faults))
    assert times[-1] > 4 * SECOND and not spiking


@pytest.mark.parametrize(("period", "at"), [(1, 10.9), (10, 89)])
def test_alarm_never_comes_before_its_spike(period, at):
    run = sim.run(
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
