"""A failure detector that follows the manual gets members, heartbeats and parameters."""

import json
from pathlib import Path

import pytest

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_node.settings.agent import load
from priomon_sim.tune.report import agent_settings

ACCRUAL = """
from math import log
from priomon.plugins import NEVER, parameter

class Accrual:
    probes = False
    deadline = NEVER
    threshold: float = parameter(3.0, gt=0)

    def __init__(self, actions, settings, period):
        self.actions, self.prior, self.seen = actions, settings.heartbeat, {}

    def wake(self, now):
        self.actions.send_heartbeat(now)
        for key, version in self.actions.members().items():
            known, last, mean = self.seen.setdefault(key, (version, now, self.prior))
            if version != known:
                self.seen[key] = version, now, 0.9 * mean + 0.1 * (now - last)
            elif (now - last) / mean / log(10) > self.threshold:
                self.actions.accuse(key, now, "phi is too high")

    def contacted(self, key, now): pass
    def heard(self, key, now): pass
    def stalled(self, late): pass
"""
METRICS, CONSTANT = ("cpu", "memory", "network", "storage"), {"model": "constant", "value": 10}
QUIET = {"nodes": 6, "duration": 120, "workload": dict.fromkeys(METRICS, CONSTANT), "quiet": True}


@pytest.fixture(autouse=True, params=["priomon.plugins", "priomon_sim"])
def _accrual(user_folder, request):
    imports = f"NEVER\nfrom {request.param} import parameter"
    user_folder.write("accrual.py", ACCRUAL.replace("NEVER, parameter", imports))


def detection(**settings):
    return {"detector": "accrual:Accrual", **settings}


def test_threshold_and_heartbeat_set_the_time_to_detect_and_nobody_else_is_suspected():
    def detect(heartbeat, threshold):
        settings = detection(heartbeat=heartbeat, parameters={"threshold": threshold})
        faults = [{"kind": "crash", "at": 30, "nodes": 1}]
        found = sim.run(**QUIET, detection=settings, faults=faults).summary["detection"]
        assert not any(found["false_suspicions"].values())
        return found["seconds"]["first"]["p50"]

    assert detect(2, 2) < detect(2, 4) < detect(5, 4)


def test_unknown_parameter_is_refused_with_the_known_one():
    with pytest.raises(PriomonError, match=r"detection\.parameters.*threshold'\?$"):
        sim.load(nodes=3, duration=5, detection=detection(parameters={"treshold": 1}))


def test_agent_gets_the_parameters_of_a_scenario(user_folder):
    scenario = sim.load(nodes=3, duration=5, detection=detection(parameters={"threshold": 7}))
    user_folder.write("agent.yaml", json.dumps(agent_settings(scenario)))
    assert load({"name": "a"}, {}, Path("agent.yaml"))[0].detection.load_detector().threshold == 7
    user_folder.write(
        "agent.yaml", "detector: accrual:Accrual\ndetector_parameters: {threshold: 0}"
    )
    with pytest.raises(PriomonError, match=r"detector_parameters.*threshold"):
        load({"name": "a"}, {}, Path("agent.yaml"))
