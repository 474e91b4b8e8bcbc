"""Tests of the note that explains why a sweep does not resume."""

from dataclasses import replace

import pytest

from priomon_results.store import Store
from priomon_sim.sweeps.plan import load_plan
from priomon_sim.sweeps.resume import explain_restart, find_resumable
from priomon_sim.sweeps.run import make_pool, run_sweep, store_plan

SETTINGS = [("duration", "2 s"), ("sweep", "{seeds: 1, grid: {gossip.fanout: [1]}}")]


@pytest.fixture
def store(tmp_path):
    with Store(tmp_path / "sweep.db") as opened:
        yield opened


def run(planned, store):
    run_sweep(
        store_plan(planned, store), store, make_pool(planned.base, "serial", 1), lambda counts: None
    )


def test_new_sweep_prints_no_restart_notice(small, store):
    assert explain_restart(load_plan(small, SETTINGS), store) is None


def test_changed_sweep_without_results_prints_no_restart_notice(small, store):
    store_plan(load_plan(small, SETTINGS), store)
    assert explain_restart(load_plan(small, [*SETTINGS, ("nodes", "9")]), store) is None


def test_sweep_resumes_after_values_are_added_to_its_grid(small, store):
    run(load_plan(small, SETTINGS), store)
    assert (
        explain_restart(
            load_plan(small, [*SETTINGS, ("sweep.grid", "{gossip.fanout: [1, 2]}")]), store
        )
        is None
    )


def test_older_sweep_in_the_store_can_be_resumed(small, store):
    run(load_plan(small, SETTINGS), store)
    run(load_plan(small, [*SETTINGS, ("nodes", "9")]), store)
    assert explain_restart(load_plan(small, SETTINGS), store) is None


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ([("gossip.period", "2 s"), ("seed", "5")], "the scenario has changed (gossip.period)"),
        ([("sweep.grid", "{nodes: [4]}")], "varies gossip.fanout, nodes instead of gossip.fanout"),
        (
            [("filter", "none"), ("nodes", "9")],
            "metrics.network.filter and metrics.storage.filter)",
        ),
    ],
)
def test_restart_notice_names_the_changed_settings(small, store, changes, reason):
    run(load_plan(small, SETTINGS), store)
    note = explain_restart(load_plan(small, [*SETTINGS, *changes]), store)
    assert f"{reason}. The earlier results stay in {store.path} as sweep 1." in note


def test_restart_notice_names_the_old_and_the_new_code_version(small, store):
    planned = load_plan(small, SETTINGS)
    run(planned, store)
    upgraded = replace(planned, base=replace(planned.base, code_version="9.0"))
    assert f"PrioMon has changed from {planned.base.code_version} to 9.0" in explain_restart(
        upgraded, store
    )


@pytest.mark.parametrize(
    ("setting", "reason"),
    [
        (
            ("workload", "{kind: trace, path: a.csv}"),
            "the content of a.csv has changed",
        ),
        (
            ("sweep.grid", "{workload: [{kind: trace, path: a.csv}]}"),
            "repeating the runs that use a.csv",
        ),
    ],
)
def test_restart_notice_reports_a_changed_input_file(small, store, record, setting, reason):
    record("a.csv", 1)
    planned = load_plan(small, [*SETTINGS, setting])
    run(planned, store)
    assert explain_restart(planned, store) is None
    record("a.csv", 20)
    assert reason in explain_restart(planned, store)


def test_settings_that_a_release_adds_are_no_change_of_the_scenario(small, store):
    settings = [*SETTINGS, ("faults", "[{kind: crash, at: 1, nodes: 1}]")]
    run(load_plan(small, settings), store)
    store.connection.execute(
        "UPDATE sweep SET code_version = '0.5.0', scenario_hash = 'other', parameters ="
        " json_remove(parameters, '$.fault_seed', '$.measure.custom_after', '$.faults[0].at')"
    )
    note = explain_restart(load_plan(small, settings), store)
    assert "PrioMon has changed" in note and note.count("has changed") == 1
    assert "(nodes)" in explain_restart(load_plan(small, [*settings, ("nodes", "9")]), store)


def test_sweep_resumes_after_a_node_is_followed(small, store):
    run(load_plan(small, SETTINGS), store)
    following = load_plan(small, [*SETTINGS, ("measure.follow", "node1")])
    assert find_resumable(following, store) == 1
