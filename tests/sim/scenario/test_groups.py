"""The section `groups`: what it accepts, what it refuses, and where a group's name works."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest
import yaml

import priomon_sim as sim
from priomon_sim.faults.targets import parse_targets
from priomon_sim.scenario.document import load
from priomon_sim.scenario.errors import ScenarioError

FLEET = """\
duration: 5 s
groups:
  web: {count: 2}
  web_eu: {count: 1}
  shops: {count: 3, latency: 80 ms, bandwidth: 256 kbit/s, data: 2 GB/month, reaches: web}
"""


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "fleet.yaml").write_text(FLEET)
    return tmp_path / "fleet.yaml"


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        ("web", "web-0 web-1"),
        ("web_eu, shops-2", "web_eu-0 shops-2"),
        ("not shops", "web-0 web-1 web_eu-0"),
        ("3 of shops", "shops-0 shops-1 shops-2"),
    ],
)
def test_a_name_selects_the_members(file: Path, selector: str, expected: str) -> None:
    names = load(file).node_names()
    chosen = parse_targets(selector).choose(names, [True] * len(names), Random(1))
    assert [names[node] for node in chosen] == expected.split()


@pytest.mark.parametrize(
    ("path", "value", "advice"),
    [
        ("nodes", "9", "change a count, such as groups.shops.count"),
        ("groups.shops.period", "10 s", "give it a budget, such as data:"),
        ("groups.shops.filter", "none", "move it to the top level"),
        ("groups.shops.priority", "low", "set it for a metric"),
        ("groups.shops.metrics.cpu.bound", "1", "priority, silence and jump"),
        ("groups.shops.metrics.cpu.alarm", "90", "priority, silence and jump"),
        ("groups.shops.metrics.cpus", "low", "did you mean"),
        ("groups.shops.delay", "5 ms", "did you mean 'latency'"),
        ("groups.shops.count", "-1", "at least 0"),
        ("groups.shops.count", "70000", "expected 2 to 65,536 nodes"),
        ("groups.shops.line", "shared", "topology.kind: sites"),
        ("groups.shops.latency", "{kind: normal}", "under network.links"),
        ("groups.shops.reaches", "webs", "did you mean 'web'"),
        ("groups.web.reaches", "web_eu", "no path to shops"),
        ("groups.web.workload", "{kind: synthetic, gpu: {model: constant, value: 1}}", "'gpu'"),
        ("groups.lab-us.count", "1", "such as web_eu"),
        ("groups.all.count", "1", "choose another name"),
        ("data", "1 GB/month", "give each group its budget"),
        ("network.routers", "[shops]", "set each group's nat"),
        ("network.latency", "{kind: lognormal, median: 5 ms, sigma: 1}", "another distribution"),
        ("topology", "ring", "needs topology: complete"),
        ("topology", "{kind: complete, role: underlay}", "use role: overlay"),
        ("gossip.strategy", "scuttlebutt", "needs gossip.strategy: tree"),
        ("older", "node3", "expected a group (web, web_eu, shops)"),
        ("older", "shops-3", "go from shops-0 to shops-2"),
        ("faults", "[{kind: partition, at: 1, edge: [web, shops]}]", "such as web-0"),
    ],
)
def test_a_refusal_names_the_alternative(file: Path, path: str, value: str, advice: str) -> None:
    with pytest.raises(ScenarioError) as raised:
        load(file, [(path, value)])
    (problem,) = raised.value.problems
    assert advice in problem.message


def test_a_saved_fleet_is_the_same_and_can_be_resized(file: Path) -> None:
    scenario = load(file, [("groups.web.bandwidth", "none"), ("defaults", "agent")])
    file.write_text(yaml.safe_dump(scenario.dump(), sort_keys=False))

    assert load(file).hash == scenario.hash
    assert load(file, [("groups.shops.count", "10")]).nodes == 13


def test_a_scenario_without_groups_does_not_mention_them() -> None:
    assert "groups" not in sim.load(nodes=3, duration=5).dump()


def test_queries_and_processes_take_names_of_groups(file: Path) -> None:
    def slow_shops(env: Any, cluster: Any) -> Iterator[Any]:
        yield env.timeout(1)
        cluster.degrade("shops", latency="5 ms")

    queries = {"from": "web_eu", "targets": "shops-1", "level": "local", "rate": 5}
    run = sim.run(file, queries=queries, processes=[slow_shops])

    assert run.summary["queries"]["count"] > 0
    assert run.summary["fault_groups"][0]["count"] == 1
    assert "3" in run.summary["fault_groups"][0]["who"]
