"""The scenarios that come with the simulator."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from priomon_sim.scenario.document import load, schema
from priomon_sim.scenario.errors import ScenarioError

SHIPPED = Path(__file__).parents[3] / "scenarios"
PLAIN = ("quick", "loss20", "baseline-demon", "lan", "wan", "edge-tree", "trace", "tournament")
FAULTY = ("failures", "churn", "partition", "flapping", "one-way", "slow-nodes", "restart-storm")


def test_the_shipped_schema_is_current() -> None:
    assert json.loads((SHIPPED / "schema.json").read_text()) == schema()


@pytest.mark.parametrize("name", [*PLAIN, *FAULTY])
def test_shipped_scenarios_load_and_name_their_schema(name: str) -> None:
    path = SHIPPED / f"{name}.yaml"
    it = load(path)
    assert it.name == name
    assert len(it.description) > 20
    assert path.read_text().startswith("# yaml-language-server: $schema=schema.json\n# ")


def test_the_scenario_whose_trace_is_not_shipped_says_so_and_takes_another() -> None:
    path = SHIPPED / "traces" / "nezha.yaml"
    it = load(path, [("workload.path", "workstation.csv.gz")])
    assert (it.nodes, it.gossip.strategy, it.sweep is not None) == (1000, "tree", True)
    with pytest.raises(
        ScenarioError, match=r"workload\.path: found 'absent\.csv\.gz', expected a file"
    ):
        load(path, [("workload.path", "absent.csv.gz")])


@pytest.mark.parametrize("name", FAULTY)
def test_shipped_scenarios_of_failures_detect_them(name: str) -> None:
    it = load(SHIPPED / f"{name}.yaml")
    assert (it.detection.detector, it.start) == ("swim", "known")
    assert it.faults


def test_the_baseline_differs_from_loss20_in_the_protocol_only() -> None:
    ours, prototype = load(SHIPPED / "loss20.yaml"), load(SHIPPED / "baseline-demon.yaml")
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
        assert getattr(ours, name) == getattr(prototype, name), name
    assert (prototype.gossip.strategy, prototype.gossip.fanout, prototype.filter) == (
        "demon",
        3,
        "none",
    )
