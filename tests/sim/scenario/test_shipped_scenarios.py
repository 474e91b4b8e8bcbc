"""Tests of the example scenarios in scenarios/."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

import priomon_sim as sim
from priomon_sim.scenario.document import load, schema
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.sweeps.plan import load_plan

SHIPPED = Path(__file__).parents[3] / "scenarios"
PLAIN = ("quick", "loss20", "baseline-demon", "lan", "wan", "edge-tree", "trace", "tournament")
FAULTY = ("failures", "churn", "partition", "flapping", "one-way", "slow-nodes", "restart-storm")


def test_shipped_schema_is_current() -> None:
    assert json.loads((SHIPPED / "schema.json").read_text()) == schema()


@pytest.mark.parametrize("name", [*PLAIN, *FAULTY, "two-sites"])
def test_shipped_scenarios_load_and_name_their_schema(name: str) -> None:
    path = SHIPPED / f"{name}.yaml"
    scenario = load(path)
    assert scenario.name == name
    assert len(scenario.description) > 20
    assert path.read_text().startswith("# yaml-language-server: $schema=schema.json\n# ")


def test_nezha_scenario_needs_a_trace_and_accepts_another() -> None:
    path = SHIPPED / "traces" / "nezha.yaml"
    scenario = load(path, [("workload.path", "workstation.csv.gz")])
    assert (scenario.nodes, scenario.gossip.strategy, scenario.sweep is not None) == (
        1000,
        "tree",
        True,
    )
    with pytest.raises(
        ScenarioError, match=r"workload\.path: found 'absent\.csv\.gz', expected a file"
    ):
        load(path, [("workload.path", "absent.csv.gz")])


@pytest.mark.parametrize("name", FAULTY)
def test_fault_scenarios_enable_detection(name: str) -> None:
    scenario = load(SHIPPED / f"{name}.yaml")
    assert (scenario.detection.detector, scenario.start) == ("swim", "known")
    assert scenario.faults


@pytest.mark.parametrize("name", [*FAULTY, "loss20", "lan", "wan", "edge-tree", "filter-saving"])
def test_deployments_have_the_detector_and_encryption_of_agents(name: str) -> None:
    scenario = load(SHIPPED / f"{name}.yaml")
    assert scenario.detection.detector == "swim" and scenario.gossip.sealed


@pytest.mark.parametrize("name", ["quick", "demo", "live-alarms"])
def test_first_scenarios_have_the_defaults_of_agents(name: str) -> None:
    assert load(SHIPPED / f"{name}.yaml").defaults == "agent"


def test_baseline_differs_from_loss20_only_in_the_protocol() -> None:
    loss20, baseline = load(SHIPPED / "loss20-calm.yaml"), load(SHIPPED / "baseline-demon.yaml")
    for name in (
        "seed",
        "nodes",
        "duration",
        "topology",
        "network",
        "workload",
        "sample_every",
        "start",
        "faults",
        "measure",
    ):
        assert getattr(loss20, name) == getattr(baseline, name), name
    assert (baseline.gossip.strategy, baseline.gossip.fanout, baseline.filter) == (
        "demon",
        3,
        "none",
    )


def test_demo_is_the_benchmark_with_a_real_alarm_and_faults() -> None:
    demo = load(SHIPPED / "loss20.yaml")
    assert [fault.kind for fault in demo.faults] == ["spike", "crash"]
    calm = load(SHIPPED / "loss20.yaml", [("metrics.memory.alarm", "5"), ("faults", "[]")])
    assert calm.hash == load(SHIPPED / "loss20-calm.yaml").hash


def test_index_lists_every_scenario_once() -> None:
    listed = re.findall(r"\]\((\S+\.yaml)\)", (SHIPPED / "README.md").read_text())
    assert sorted(SHIPPED / name for name in listed) == sorted(SHIPPED.rglob("*.yaml"))


@pytest.mark.parametrize("file", sorted(SHIPPED.glob("*.yaml")), ids=lambda file: file.stem)
def test_shipped_scenario_loads_from_any_folder(file, tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    path = Path("scenarios", file.name)
    scenario = sim.load(path)
    assert scenario.hash == load(path).hash
    assert scenario.workload is None or scenario.workload.every is not None
    assert all(name.startswith("priomon_sim.") for name in scenario.classes)
    if scenario.classes and scenario.sweep:
        assert load_plan(file).points


def test_shipped_scenario_does_not_replace_a_missing_one_of_the_user(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("scenarios").mkdir()
    with pytest.raises(ScenarioError, match="cannot be read"):
        sim.load("scenarios/quick.yaml")


@pytest.mark.parametrize("file", sorted(SHIPPED.glob("*.yaml")), ids=lambda file: file.stem)
def test_shipped_workload_is_sampled_as_by_agents_at_any_period(file) -> None:
    scenario = load(file)
    if scenario.workload is not None and scenario.level == "replica" and not scenario.classes:
        for name in ("cpu", "network"):
            assert scenario.metrics[name].average or not scenario.metrics[name].enabled
