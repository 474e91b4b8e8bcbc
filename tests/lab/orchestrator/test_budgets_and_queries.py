"""Compares the data budgets and the quorum reads of real agents with their simulation."""

from dataclasses import replace

import pytest

from priomon_results.comparison.agreement import compare_groups
from priomon_results.store import Store
from tests.lab.orchestrator.virtual_run import play_with_twin
from tests.support import bare

CLUSTER = {
    "nodes": 4,
    "detection": {"detector": "swim"},
    "network": {"latency": "20 ms"},
    "workload": {"kind": "synthetic"},
    "measure": {"spread_every": "500 ms", "every": "1 s", "after": "4 s"},
}


def test_agents_make_the_reads_of_their_simulation(tmp_path):
    faults = [{"kind": "crash", "at": "7 s", "nodes": 2}]
    queries = {"rate": 8, "level": "from(2)", "deadline": "1 s"}
    scenario = bare.load(**CLUSTER, duration=11, faults=faults, queries=queries)
    with Store(tmp_path / "runs.db") as store:
        runs = play_with_twin(scenario, store)
        live, twin = (store.rows(run.id, "query") for run in runs)
    assert live["t"] == pytest.approx(twin["t"])
    settled = twin["t"] > 3
    for column in ("node", "target", "ok", "partial"):
        assert live[column][settled].tolist() == twin[column][settled].tolist()
    measured, predicted = (run.summary["queries"] for run in runs)
    assert 0.3 < measured["success"] == predicted["success"] < 0.7
    for key in ("latency_seconds", "age_seconds"):
        assert measured[key]["p50"] == pytest.approx(predicted[key]["p50"], rel=0.2)
    too_good = replace(runs[1], summary={**runs[1].summary, "queries": predicted | {"success": 1}})
    for model, is_inside in [(runs[1], True), (too_good, False)]:
        verdicts = {row.measure.name: row.inside for row in compare_groups([model], [runs[0]])}
        assert verdicts["query success"] is is_inside


def test_a_metered_agent_sends_as_little_as_in_its_simulation(tmp_path):
    scenario = bare.load(**CLUSTER, duration=20, data={"budget": "100 MB/month", "nodes": "node3"})
    metered = scenario.node_names().index("node3")
    with Store(tmp_path / "runs.db") as store:
        runs = play_with_twin(scenario, store)
        totals = [store.rows(run.id, "node_sample")["bytes_sent"].reshape(-1, 4) for run in runs]
    live, twin = (sent[-1] - sent[5] for sent in totals)
    assert live[metered] == pytest.approx(twin[metered], rel=0.1)
    assert live[metered] < 0.6 * sorted(live)[1]
    assert runs[0].summary["examination"]["finding"] is None
    used, predicted = (run.summary["budget_used"]["max"] for run in runs)
    assert used == pytest.approx(predicted, rel=0.04)
