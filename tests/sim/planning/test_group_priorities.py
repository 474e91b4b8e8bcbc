"""Tests that each value is sent, judged and shown with the priority of its own machine."""

import json

import pytest

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_core.metrics import Priority
from priomon_results.overview.groups import group_metric_section
from priomon_results.overview.tables import metric_section
from priomon_results.plots.values import plot_values
from priomon_sim.experiments.run_all import record_replay
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import load
from priomon_sim.sweeps.goals import available_measures
from priomon_sim.tune.report import write_agent_file
from priomon_sim.tune.space import _scale_silences
from tests.support.recordings import unpack

FLEET = {
    "duration": 30,
    "groups": {
        "db": {"count": 2, "metrics": {"cpu": {"priority": "critical", "silence": 3}}},
        "kiosks": {"count": 4, "metrics": {"cpu": "low"}},
    },
    "metrics": {name: {"enabled": False} for name in ("network", "storage")},
}


@pytest.fixture(scope="module")
def run():
    return sim.run(**FLEET, quiet=True)


def test_every_generation_announces_and_is_forwarded_with_its_own_settings():
    restart = {"kind": "crash", "at": 5, "nodes": "all", "back_after": 1}
    driver = build_simulation(sim.load(**FLEET, faults=[restart])).driver
    generations = driver.generations
    for slot, (identity, node) in enumerate(
        zip(generations.origins, generations.node, strict=True)
    ):
        is_db, cpu = generations.names[node].startswith("db"), identity.metrics[0]
        assert (cpu.priority, cpu.silence) == (
            (Priority.CRITICAL, 3) if is_db else (Priority.LOW, None)
        )
        assert driver.publications.priority[2 * slot] == cpu.priority


def test_results_of_a_priority_are_those_of_the_group_that_has_it(run):
    assert [*run.priorities] == [*run.lag_seconds_by_class] == ["critical", "medium", "low"]
    for group, priority in (("db", "critical"), ("kiosks", "low")):
        cpu, samples = run.node_groups[group]["truth"]["metrics"]["cpu"], run.priorities[priority]
        assert (samples["metrics"], samples["skipped"]) == ([f"cpu of {group}"], cpu["skipped"])
        assert run.truth["priorities"][priority]["reaction_seconds"] == cpu["reaction_seconds"]
        assert samples["updates"] > 0 < run.delivery["by_priority"][priority]["count"]


def test_table_of_metrics_has_a_row_for_each_priority(run):
    rows = metric_section(run._rows.run).rows
    expected = [["cpu of db", "critical"], ["memory", "medium"], ["cpu of kiosks", "low"]]
    assert [row[:2] for row in rows] == expected
    by_group = group_metric_section(run._rows.run).rows
    assert [row[2:-1] for row in by_group if row[1] == "cpu"] == [row[1:] for row in rows[::2]]


def test_goals_know_the_values_of_each_group_and_the_priorities_in_use(run):
    known = available_measures(sim.load(**FLEET))
    value = {name: measure.read(run.summary) for name, measure in known.items()}
    assert value["db_cpu_accuracy"] > value["cpu_accuracy"] > value["kiosks_cpu_accuracy"]
    assert value["db_cpu_reaction_time_p50"] < 1
    assert value["db_cpu_missed_changes"] < value["kiosks_cpu_missed_changes"]
    assert value["db_cpu_samples_skipped"] < value["kiosks_cpu_samples_skipped"]
    assert "critical_latency_p50" in known and "high_latency_p50" not in known


def test_chart_of_values_names_the_priority_of_its_machine(run):
    for group, priority in (("db", "critical"), ("kiosks", "low")):
        [panel] = plot_values({"": [run._rows]}, group, "cpu").panels
        assert panel.title.startswith(f"cpu: {priority} priority")


def test_replay_promises_the_bound_only_where_the_priority_keeps_it():
    header, _ = unpack(record_replay(sim.load(**FLEET | {"duration": 2}), lambda now: None))
    db, kiosks = header["groups"]
    assert [header["names"][node] for node in db["nodes"]] == ["db-0", "db-1"]
    assert (db["metrics"][0], kiosks["metrics"][0]) == ({"keeps": True}, {"keeps": False})


@pytest.mark.parametrize("silence", ["auto", "priority", "7 s"])
def test_stored_scenario_keeps_the_silence_of_a_group(silence):
    groups = {"db": {"count": 2, "metrics": {"cpu": {"silence": silence}}}}
    stored = sim.load(duration=1, groups=groups, metrics={"cpu": {"silence": 2}}).dump()
    cpu = sim.load(**stored).enabled_metrics("db")[0]
    assert cpu.longest_silence == {"auto": 2, "priority": 60, "7 s": 7}[silence]


def test_override_of_a_disabled_metric_is_refused():
    with pytest.raises(PriomonError, match="cpu is disabled"):
        sim.load(**FLEET | {"metrics": {"cpu": {"enabled": False}}})


def test_tuning_scales_each_silence_and_passes_on_the_settings_of_groups(tmp_path):
    path = tmp_path / "fleet.yaml"
    path.write_text(json.dumps(FLEET))
    scenario = load(path, [*_scale_silences(2, load(path)).items()])
    write_agent_file(scenario, tmp_path / "agent.yaml", [])
    text = (tmp_path / "agent.yaml").read_text()
    assert "of db, give cpu the priority critical and the silence 6." in text
    assert "of kiosks, give cpu the priority low and the silence 600." in text
