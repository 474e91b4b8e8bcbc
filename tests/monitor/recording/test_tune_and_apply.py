"""The commands of the guide on tuning, with real agents in virtual time."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from priomon_monitor.configuration.commands import apply
from priomon_sim.cli.main import main
from priomon_sim.scenario.document import load
from priomon_sim.tune.report import TuningResult
from tests.monitor.recording.two_sites import TwoSites

pytestmark = pytest.mark.verify


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(TuningResult, "_plot", lambda *_: [])
    with TwoSites() as cluster:
        cluster.start("a1", "a2", "a3")
        cluster.wait(15)
        assert cluster.export("--scenario", "mine", "--for", "30s").exit_code == 0
        yield cluster


def tune_and_apply(cluster, goal):
    command = "tune mine/scenario.yaml --trials 6 --seeds 1..1 --on serial --sampler latin --json"
    tuned = CliRunner().invoke(main, [*command.split(), "--goal", goal], catch_exceptions=False)
    assert tuned.exit_code == 0, tuned.output
    options = ["--url", cluster["a1"].url, "--key-file", str(cluster["a1"].key_file)]
    applied = CliRunner().invoke(apply, ["results/mine/mine-cluster.yaml", *options])
    assert applied.exit_code == 0, applied.output
    cluster.wait(5)
    return json.loads(tuned.stdout)


def list_settings(metrics):
    return {metric.name: (metric.bound, metric.priority) for metric in metrics}


def test_all_that_a_goal_for_the_true_error_chooses_is_in_effect(cluster):
    before = list_settings(cluster["a3"].agent.metrics)
    result = tune_and_apply(cluster, "mean_error <= 2 bounds")
    chosen = list_settings(load(Path("results/mine/mine-tuned.yaml")).enabled_metrics())
    assert list_settings(cluster["a3"].agent.metrics) == chosen != before
    assert result["change_on_each_machine"] == {}
    cpu = result["price"]["best"]["metrics"]["cpu"]
    assert cpu["bound"] != 5
    assert result["best"]["measures"]["mean_error"] == pytest.approx(cpu["mean_error"] / 5)


def test_longer_period_has_nothing_to_apply_and_detects_a_crash_later(cluster):
    result = tune_and_apply(cluster, "lag_p99 <= 20 s")
    assert result["apply"] == {"metrics": {}}
    assert "There is nothing to apply" in Path("results/mine/mine-cluster.yaml").read_text()
    period = result["change_on_each_machine"]["period"]
    own, best = (result["price"][key]["crash_detection_seconds"] for key in ("own", "best"))
    assert period >= 2
    assert best == pytest.approx(period * own, rel=0.3)

    cluster.crash("a3")
    cluster.wait(own - 3)
    assert cluster["a1"].agent.registry.is_present("a3")
    cluster.wait(6)
    assert not cluster["a1"].agent.registry.is_present("a3")
