"""Checks the bookkeeping of a live run with relays and with nodes that join."""

import pytest

from priomon_lab.experiment.traced_agent import TracedAgent
from priomon_results.store import Store
from tests.lab.orchestrator.virtual_run import play_with_twin
from tests.support import bare

CLUSTER = {
    "duration": 20,
    "detection": {"detector": "swim"},
    "workload": {"kind": "synthetic"},
    "measure": {"spread_every": "1 s", "every": "1 s", "after": "10 s"},
}


def test_relayed_datagrams_count_as_traffic(tmp_path, monkeypatch):
    forwarded, count = [], TracedAgent.on_forward
    monkeypatch.setattr(TracedAgent, "on_forward", lambda *call: forwarded.append(count(*call)))
    groups = {"hub": {"count": 1}, "shops": {"count": 3, "reaches": "hub"}}
    with Store(tmp_path / "runs.db") as store:
        live, _ = play_with_twin(bare.load(**CLUSTER, groups=groups, queries={"rate": 2}), store)
    assert len(forwarded) > 20
    assert live.summary["examination"]["finding"] is None
    assert live.summary["received_share"] == pytest.approx(1 - live.summary["loss"], abs=0.01)


def test_values_that_arrive_before_a_joiners_first_snapshot_count_as_known(tmp_path):
    faults = [{"kind": "join", "at": 3.05, "nodes": 2}]
    with Store(tmp_path / "runs.db") as store:
        runs = play_with_twin(bare.load(**CLUSTER, nodes=5, faults=faults), store)
    assert [run.summary["truth"]["unknown"] for run in runs] == [0, 0]
