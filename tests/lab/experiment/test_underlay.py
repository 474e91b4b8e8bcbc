"""Real agents apply an underlay's rules and faults to the right edges."""

import json

import priomon_sim as sim
from priomon_lab.experiment.assignment import read_assignment
from priomon_lab.experiment.json_fields import to_json
from priomon_lab.orchestrator.assignments import describe_underlay
from priomon_sim.faults.actions import change_links
from priomon_sim.runner.building.replicas import plan_cluster
from tests.lab.experiment.test_assignment import document


def test_agent_applies_an_end_to_end_rule_and_a_fault_on_a_distant_edge():
    fault = {"kind": "degrade", "at": 1, "edge": [0, 2], "conditions": {"latency": "7 ms"}}
    rule = {"from": "node1", "to": "node2", "latency": "50 ms"}
    star = {"kind": "star", "role": "underlay"}
    plan = plan_cluster(
        sim.load(nodes=3, duration=5, topology=star, network={"links": [rule]}, faults=[fault])
    )
    sent = document(
        underlay=to_json(describe_underlay(plan)), actions=to_json(tuple(plan.timeline.actions))
    )
    assignment = read_assignment(json.loads(json.dumps(sent)))
    links = assignment.new_links()
    assert links.arrivals(1, 2, 100, 0) == (50_000_000,)
    change_links(links, assignment.actions[0][1])
    assert links.arrivals(1, 2, 100, 0) == (57_000_000,)
