"""Tests the section `metrics` on whole agents, through the commands that an admin types."""

import json

import pytest

from priomon_core.metrics import SWAP
from priomon_node.measure import Collector, samples
from tests.support.agent_server import run
from tests.support.programs import Cluster

pytestmark = pytest.mark.verify

PRECISE = "metrics: {memory: {bound: 0.5, priority: high}}"


@pytest.fixture
def site():
    """A cluster whose machines are not started yet. Commands go to a1."""
    with Cluster(period=2, alerts={"memory_full": {"for": 10}}) as site:
        site.direct_commands_to("a1")
        yield site


def start(site, **settings):
    for name in ("a1", "a2", "a3"):
        site.start(name, **settings.get(name, {}))
        site.wait(0.3)
    site.wait(20)


def apply(site, text, *options):
    (file := site.folder / "cluster.yaml").write_text(text)
    result = run("apply", str(file), *options)
    assert result.exit_code == 0, result.output
    return result.stderr.splitlines()


def show_settings():
    rows = run("show").stdout.partition("\n\nmetric ")[2].partition("\n\n")[0].splitlines()[1:]
    return [" ".join(row.split()) for row in rows]


def test_cluster_sets_what_machines_do_not_through_reloads_and_restarts(site):
    start(site, a2={"metrics": {"memory": {"bound": 2}}})  # which repeats the default
    warning = "Warning: metrics.memory.bound is overridden by the settings file on a2"
    assert apply(site, PRECISE, "--dry-run") == apply(site, PRECISE) == [warning]
    site.wait(10)
    assert show_settings() == [
        "memory 0.5 (cluster) high (cluster) a1 and a3",
        "memory 2 (machine; the cluster sets 0.5) high (cluster) a2",
    ]
    assert run("export").stdout.endswith(
        "metrics:\n  memory:\n    bound: 0.5\n    priority: high\n"
    )

    site["a2"].reload(metrics=None)
    site["a3"].stop()
    site["a3"].start()
    (node,) = site["a3"].expect("GET", "/v1/nodes/a3")["nodes"]
    assert node["metrics"]["memory"]["bound"] == 0.5  # from its first sample on
    site.wait(15)
    assert show_settings() == ["memory 0.5 (cluster) high (cluster) a1, a2 and a3"]

    apply(site, "metrics: {}", "--prune")
    site.wait(10)
    assert (show_settings(), site.channel.titles) == ([], [])
    assert "metrics" not in run("export").stdout


def test_ranges_stay_true_and_alerts_stay_as_they_are_while_bounds_change(site):
    broken = {"battery": {"unit": "%", "bound": 1, "file": str(site.folder / "absent")}}
    memory = {"a1": 40, "a2": 99, "a3": 43}
    for name, percent in memory.items():
        site[name].hardware.set_memory(percent)
    start(site, a3={"metrics": broken, "alerts": {"not_measured": {"for": 10}}})
    site.wait(60)
    assert "memory" in str(site.channel.titles) and "battery" in str(site.channel.titles)
    site.channel.messages.clear()
    site.logged.clear()
    site.loss = lambda source, target: 0.1
    for bound, priority in ((0.01, "low"), (7, "critical"), (0.5, "high"), (3, "low")):
        apply(site, json.dumps({"metrics": {"memory": {"bound": bound, "priority": priority}}}))
        for _ in range(20):
            site.wait(1)
            readings = [
                (node["metrics"]["memory"], memory[node["name"]])
                for host in site.hosts.values()
                for node in host.expect("GET", "/v1/nodes")["nodes"]
                if node["metrics"]
            ]
            assert all(each["low"] <= truth <= each["high"] for each, truth in readings)
        assert [each["bound"] for each, _ in readings] == [bound] * 9
    assert site.channel.titles == []
    for word in ("resolved", "node died", "node restarted"):
        assert not [line for line in site.logged if word in line]


def test_optional_metric_may_vanish_with_any_bound(site, monkeypatch):
    class Swap(Collector):
        measures, is_quick = (SWAP,), True

        def read(self, now):
            return readings

    readings, collectors = {"swap": 10.0}, [*samples.collector_classes(), Swap]
    with monkeypatch.context() as patch:
        patch.setattr(samples, "collector_classes", lambda: collectors)
        start(site, a1={"alerts": {"not_measured": {"for": 10}}})
        apply(site, "metrics: {swap: {bound: 1}}")
        site.wait(10)
        readings.clear()
        site.wait(50)
    assert run("show").stdout.count("not measured for") == 3
    assert site.channel.titles == []


def test_machine_without_room_keeps_its_metrics_and_is_named(site):
    start(site, a3={"tags": [f"t{number}={'x' * 69}" for number in range(10)]})
    assert apply(site, PRECISE) == [
        "Warning: metrics.memory does not fit; use fewer metrics or tags on a3"
    ]
    site.wait(10)
    assert show_settings()[1].startswith("memory 2 (default; the cluster sets 0.5)")
