"""Tests of the scenario and agent settings files that tuning writes."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from priomon_node.settings.agent import load as load_agent
from priomon_sim.experiments.outputs import write_scenario, write_settings
from priomon_sim.scenario.document import Scenario, load
from priomon_sim.tune.report import agent_settings, write_agent_file

ROOT = Path(__file__).parents[3]
Make = Callable[..., Scenario]


def test_written_scenario_has_comments_and_loads_unchanged(scenario: Make, tmp_path: Path) -> None:
    original = scenario("gossip.fanout=3", "metrics.cpu.silence=7 s", "detection.detector=swim")
    write_settings(original.dump(), tmp_path / "out.yaml", ["from somewhere", "met: all"])
    assert (
        (tmp_path / "out.yaml")
        .read_text()
        .startswith("# from somewhere\n# met: all\nname: small\n")
    )
    assert load(tmp_path / "out.yaml") == original


@pytest.mark.parametrize("folder", [".", "deep/er"])
def test_written_scenario_still_finds_its_files(tmp_path: Path, folder: str) -> None:
    source_folder = tmp_path / "a"
    source_folder.mkdir()
    (source_folder / "trace.csv").write_text("time_s,cpu_percent\n0,1\n1,2\n")
    (source_folder / "graph.txt").write_text("0 1\n")
    (source_folder / "in.yaml").write_text(
        "nodes: 2\nduration: 5 s\nmetrics: {memory: {enabled: false}, network: {enabled: false}, "
        "storage: {enabled: false}}\n"
        "workload: {kind: trace, path: trace.csv, columns: {cpu: cpu_percent}}\ntopology: {kind: "
        "file, path: graph.txt}\n"
    )
    out = tmp_path / folder / "out.yaml"
    out.parent.mkdir(parents=True, exist_ok=True)
    original = load(source_folder / "in.yaml")
    write_scenario(original, out)
    moved = load(out)
    for path in (moved.workload.path, moved.topology.path):  # type: ignore[union-attr]
        assert moved.locate(path).resolve().parent == source_folder
    assert original.dump()["workload"]["path"] == "trace.csv"


def test_generated_agent_config_has_the_settings_of_the_scenario(
    scenario: Make, tmp_path: Path
) -> None:
    original = scenario(
        "gossip={period: 500 ms, fanout: 2}",
        "sample_every=2 s",
        "filter=schedule",
        (
            "metrics={cpu: {bound: 7, alarm: 90, silence: 8 s}, network: {bound: 1.5, floor: "
            "5000, priority: low}, storage: {enabled: false}}"
        ),
        "detection={detector: phi, suspicion: 5, probe_timeout: 250 ms, tombstone: 1 h}",
    )
    write_agent_file(original, tmp_path / "agent.yaml", ["about"])
    agent, _ = load_agent({}, {}, tmp_path / "agent.yaml")
    assert (agent.gossip.period, agent.gossip.fanout, agent.sample_interval) == (
        original.gossip.period,
        original.gossip.fanout,
        original.sample_every,
    )
    detection, expected = agent.detection, original.detection.settings()
    for name in ("detector", "suspicion", "probe_timeout", "tombstone"):
        assert getattr(detection, name) == getattr(expected, name)
    assert agent.disable == ("storage",)
    assert (
        tuple(metric for metric in agent.declared if metric.name != "storage")
        == original.enabled_metrics()
    )


def test_generated_agent_config_omits_default_settings(scenario: Make) -> None:
    assert agent_settings(scenario()) == {
        "period": 1.0,
        "fanout": 1,
        "sample_every": 1.0,
        "alarm_every": 0.25,
    }
    pushed = agent_settings(scenario("gossip={strategy: rumor, flushes: 4, hot: 3}"))
    assert {name: pushed[name] for name in ("strategy", "flushes", "hot")} == {
        "strategy": "rumor",
        "flushes": 4,
        "hot": 3,
    }


def test_generated_agent_config_has_comments_about_omitted_settings(
    scenario: Make, tmp_path: Path
) -> None:
    path = tmp_path / "agent.yaml"
    write_agent_file(scenario("detection.detector=swim"), path)
    assert [line for line in path.read_text().splitlines() if line.startswith("# ")] == [
        "# Add each machine's name, bind, seeds and key_file, here or as flags."
    ]
    original = scenario(
        "gossip.burst=4",
        "detection={detector: phi, heartbeat: 1 s}",
        "metrics.heat={unit: degC, bound: 2}",
        "workload.heat={model: constant, value: 4}",
    )
    write_agent_file(original, path)
    text = path.read_text()
    assert (
        "# The scenario sets gossip.burst, detection.heartbeat, which agents do not support."
        in text
    )
    assert "# Add the custom metric heat (degC, bound 2) together with its source." in text
    write_agent_file(scenario(), path)
    assert "# The agents will also detect failures" in path.read_text()


def test_detected_metric_needs_no_source(scenario, tmp_path):
    gpu = "metrics.gpu={unit: '%', bound: 2}", "workload.gpu={model: constant, value: 4}"
    write_agent_file(scenario(*gpu), path := tmp_path / "agent.yaml")
    assert "custom" not in path.read_text()
    assert load_agent({}, {}, path)[0].declared[-1].bound == 2


def test_defaults_of_the_simulator_change_no_setting_of_an_agent(scenario, tmp_path):
    write_agent_file(scenario(), tmp_path / "tuned.yaml")
    (tmp_path / "empty.yaml").write_text("{}")
    tuned, usual = (load_agent({}, {}, tmp_path / name)[0] for name in ("tuned.yaml", "empty.yaml"))
    for name in ("gossip", "detection", "sample_interval", "declared"):
        assert getattr(tuned, name) == getattr(usual, name)


def test_agents_lose_failure_detection_only_by_choice(scenario, tmp_path):
    path = tmp_path / "agent.yaml"
    write_agent_file(scenario("detection.detector=none"), path)
    assert load_agent({}, {}, path)[0].detector == "none"
    assert "will not notice dead machines" in path.read_text()
