"""Real agents start from one seed, and let removed nodes go, as simulated ones do."""

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_lab.experiment.participant import Participant
from priomon_lab.orchestrator.script import Script
from priomon_results.store import Store
from priomon_sim.faults.actions import StopNode
from priomon_sim.runner.building.replicas import plan_cluster
from tests.lab.orchestrator.virtual_run import play_with_twin


@pytest.fixture
def scenario():
    faults = [
        {"kind": "leave", "at": 4, "nodes": "node3", "removed": True},
        {"kind": "leave", "at": 4, "nodes": "node4"},
    ]
    workload = {"kind": "synthetic"}
    return sim.load(
        nodes=5, start="seed", defaults="agent", duration=20, faults=faults, workload=workload
    )


def test_agents_call_the_seed_first_and_a_removed_node_no_more(scenario, tmp_path, monkeypatch):
    names, transmit = scenario.node_names(), Participant._transmit
    first_called, called_late = {}, set()

    def watch(self, data, address, due):
        target = names[self.assignment.nodes.index(address)]
        first_called.setdefault(names[self.assignment.node], target)
        if due > 8 * SECOND:
            called_late.add(target)
        transmit(self, data, address, due)

    monkeypatch.setattr(Participant, "_transmit", watch)
    with Store(tmp_path / "runs.db") as store:
        play_with_twin(scenario, store)
    del first_called["node0"]
    assert set(first_called.values()) == {"node0"}
    assert called_late == set(names) - {"node3"}


def test_changed_run_is_simulated_with_its_removals(scenario):
    plan = plan_cluster(scenario)
    script = Script(scenario, plan)
    script.add(9 * SECOND, StopNode(plan.names.index("node1")))
    assert plan_cluster(script.to_scenario()).guest_keys == plan.guest_keys != frozenset()
