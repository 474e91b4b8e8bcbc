"""A setting is refused if the run would answer another question than the user asks."""

import re

import pytest
import yaml

import priomon_sim as sim
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.sweeps.plan import load_plan

CRASH = "faults: [{at: 2 s, kind: crash, nodes: %s}]"
RUMOR = "gossip: {strategy: rumor, hot: 9}"
MISTAKES = {
    "network: {latency: 30}": "3:20: network.latency: found 30 without a unit; write 30 ms or 30 s",
    "network: {latency: {kind: uniform, low: 0.5, high: '20'}}": "network.latency.high: found 20",
    "network: {loss: 1}": "network.loss: found 1 without a unit; write 1% or 100%",
    "faults: [{at: 1, kind: degrade, nodes: 1, conditions: {loss: 1}}]": "conditions.loss: found 1",
    "sweep: {grid: {network.latency: [0.5, 20]}}": "network.latency[1]: found 20",
    "gossip: {hot: 9}": "3:10: gossip.hot: has no effect with the strategy tree",
    "gossip: {strategy: scuttlebutt, degree: 2}": "gossip.degree: has no effect",
    "detection: {phi_threshold: 2}": "phi_threshold: has no effect with the detector swim",
    "detection: {detector: none, suspicion: 9}": "suspicion: has no effect with the detector none",
    "filter_parameters: {x: 1}": "filter_parameters: has no effect",
    "alarm_every: 100 ms": "alarm_every: has no effect",
    CRASH % "4%": "faults[0]: has no effect, because it changes no node",
    "network: {burst: 2 kB}": "network.burst: has no effect without a bandwidth",
    "network: {links: [{from: node1, to: node2}]}": "network.links[0]: has no effect",
}


@pytest.fixture
def write(tmp_path):
    def write_file(text):
        (file := tmp_path / "it.yaml").write_text(f"nodes: 10\nduration: 10 s\n{text}\n")
        return file

    return write_file


@pytest.mark.parametrize("text", MISTAKES)
def test_mistake_is_refused_in_a_file_and_in_python(write, text):
    with pytest.raises(ScenarioError, match=re.escape(MISTAKES[text])):
        load(write(text))
    with pytest.raises(ScenarioError):
        sim.load(nodes=10, duration=10, **yaml.safe_load(text))


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("text", MISTAKES)
def test_stored_copy_is_not_refused(write, text, version):
    load(write(f"{text}\nstored_format: {version}"), [("seed", "2")])


@pytest.mark.parametrize(
    "text",
    [
        "network: {latency: 0.03, loss: 1.0}",
        "network: {loss: 100%, latency: {kind: lognormal, median: 20 ms, sigma: 1}}",
        "metrics: {latency: {unit: ms, bound: 5, alarm: 30}}",
        "sweep: {grid: {network.latency: {from: 1 ms, to: 9 ms, points: 5}, network.loss: [0, 1]}}",
        "gossip: {hot: 2}",
        "gossip: {hot: 9}\nsweep: {grid: {gossip.strategy: [tree, rumor]}}",
        CRASH % "0%",
        "faults: [{at: 9 s, kind: churn, per_minute: 0.001, steady: false}]",
    ],
)
def test_file_that_means_what_it_says_is_accepted(write, text):
    load(write(text))


@pytest.mark.parametrize(
    ("text", "override"),
    [
        (RUMOR, ("gossip.strategy", "tree")),
        ("gossip: {hot: 9}", ("gossip.strategy", "rumor")),
        (CRASH % "10%", ("nodes", "3")),
    ],
)
def test_override_may_leave_a_setting_idle(write, text, override):
    load(write(text), [override])


def test_loaded_scenario_is_not_refused_later(write):
    scenario = sim.load(write(RUMOR), gossip={"strategy": "tree"})
    assert sim.load(scenario, seed=2).gossip.hot == 9


@pytest.mark.parametrize("text", ["", "stored_format: 2"])
@pytest.mark.parametrize("override", [("gossip.hot", "9"), ("network", "{latency: 30}")])
def test_override_is_checked_itself(write, text, override):
    with pytest.raises(ScenarioError, match=f"^--set {override[0]}: "):
        load(write(text), [override])


def test_sweep_needs_a_point_that_uses_each_of_its_settings(write):
    with pytest.raises(ScenarioError, match=r"3:\d+: gossip.hot: .* at every point") as raised:
        load_plan(write("sweep: {grid: {gossip.hot: [2, 3], gossip.fanout: [1, 2]}}"))
    assert len(raised.value.problems) == 1
    plan = load_plan(write("sweep: {grid: {gossip.strategy: [tree, rumor], gossip.hot: [2, 3]}}"))
    assert len(plan.points) == 4
