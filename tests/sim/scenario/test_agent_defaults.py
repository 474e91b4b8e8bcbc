"""A scenario simulates installed agents. test_export_scenario.py compares it with real agents."""

import pytest

import priomon_sim as sim
from priomon_core import ROOT
from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.errors import ScenarioError

SMALL = {"nodes": 4, "duration": "2 min"}
TRACE = ROOT / "scenarios/traces/workstation.csv.gz"
CYCLON = {"strategy": "priomon_sim.protocols:Cyclon"}
UNDONE = {
    "gossip": {"sealed": False},
    "detection": {"detector": "none"},
    "metrics": {
        "cpu": {"average": False},
        "network": {"average": False, "lasting_error": "none"},
        "memory": {"filter": "weighted"},
        "storage": {"filter": "weighted"},
    },
    "workload": {"every": "sample"},
}


def load(**settings):
    return sim.load(**SMALL, **settings)


def test_explicit_keys_undo_all_of_it():
    assert load(**UNDONE).dump() == load(defaults="simulator").dump() | {"defaults": "agent"}


@pytest.mark.parametrize("settings", [{}, UNDONE])
def test_saved_scenario_has_the_same_effective_settings(settings):
    assert sim.load(**load(**settings).dump()).hash == load(**settings).hash


def test_top_level_filter_replaces_the_agents_but_not_a_metrics_own():
    scenario = load(filter="none", metrics={"memory": {"filter": "schedule"}})
    filters = [metric.filter for metric in scenario.enabled_metrics()]
    assert filters == ["none", "schedule", "none", "none"]


def test_trace_is_replayed_at_its_recorded_speed(tmp_path):
    (tmp_path / "t.csv").write_text("time,cpu,memory,network,storage\n0,5,5,5,5\n30,9,9,9,9\n")
    plan = plan_cluster(load(workload={"kind": "trace", "path": tmp_path / "t.csv"}))
    assert plan.step == 30 * SECOND


def test_linear_network_has_no_lasting_error():
    assert load(metrics={"network": {"scale": "linear"}}).metrics["network"].lasting_error is None


@pytest.mark.parametrize(
    "workload", ["", "workload: synthetic", f"workload: {{kind: trace, path: {TRACE}}}"]
)
def test_machines_keep_their_speed_at_a_long_period(tmp_path, workload):
    (tmp_path / "slow.yaml").write_text(f"gossip: {{period: 60 s}}\n{workload}")
    plan = plan_cluster(sim.load(tmp_path / "slow.yaml", **SMALL), is_simulated=True)
    assert plan.step == pytest.approx(SECOND, rel=0.01)
    assert plan.averagings[0].metrics == (0, 2)


@pytest.mark.parametrize(
    ("settings", "blamed"),
    [
        ({"metrics": 3}, "metrics: "),
        ({"gossip": CYCLON, "defaults": "agent"}, "defaults: .* remove it"),
    ],
)
def test_error_names_only_what_the_user_wrote(settings, blamed):
    with pytest.raises(ScenarioError, match=blamed) as raised:
        load(**settings)
    assert len(raised.value.problems) == 1


def test_plain_file_detects_its_crash_without_a_note(tmp_path, capsys):
    file = tmp_path / "plain.yaml"
    file.write_text("nodes: 6\nduration: 40 s\nfaults: [{kind: crash, at: 20 s, nodes: 1}]")
    assert sim.run(file).detection["never"]["first"] == 0
    assert "note" not in capsys.readouterr().err
    assert sim.load(file).workload is None  # real agents measure their machines


def test_protocol_without_replicas_keeps_its_own_defaults():
    assert load(gossip=CYCLON) == load(gossip=CYCLON, defaults="simulator")


@pytest.mark.parametrize(
    ("settings", "is_noted"),
    [
        ({"metrics": {"storage": {"priority": "low"}}}, True),
        ({"metrics": {"memory": {"priority": "low"}}}, True),
        ({"metrics": {"cpu": {"priority": "low"}, "memory": {"priority": "high"}}}, False),
        ({"metrics": {"memory": {"priority": "low", "filter": "weighted"}}}, False),
        ({"metrics": {"memory": {"priority": "low"}}, "filter": "weighted"}, True),
    ],
)
def test_note_says_if_a_low_priority_does_not_delay(settings, is_noted):
    plan, name = plan_cluster(load(**settings)), next(iter(settings["metrics"]))
    (metric,) = (metric for metric in plan.metrics if metric.name == name)
    assert (f"does not delay {name}" in " ".join(plan.notes)) == is_noted == metric.keeps_bound
    assert "does not delay" not in " ".join(
        plan_cluster(load(defaults="simulator", **settings)).notes
    )


@pytest.mark.parametrize(("period", "averaged"), [(1, None), (5, ["cpu", "network"])])
def test_summary_names_the_metrics_that_were_really_averaged(period, averaged):
    run = sim.run(nodes=2, duration=5, gossip={"period": period})
    assert run.summary.get("averaged_metrics") == averaged
