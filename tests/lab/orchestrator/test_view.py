"""The live page's view of the agents' traces, which arrive in any order."""

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import Metric
from priomon_core.state.messages import State
from priomon_lab.orchestrator.view import ClusterView
from priomon_sim.engine.generations import Generations

CPU = Metric("cpu", "%", 5.0, alarm=80)
GENERATIONS = Generations.of([2, 1])
FIRST_KEY, RESTARTED_KEY = (GENERATIONS.origins[slot].key for slot in GENERATIONS.slots[0])


@pytest.fixture
def view():
    return ClusterView(GENERATIONS, [CPU])


def publish(view, values):
    """Let node 0 publish version n after n seconds."""
    for version, value in enumerate(values, 1):
        view.add_entries(0, [["published", version, version * SECOND, [(0, CPU.level(value))]]])


def test_membership_is_about_the_newest_generation_that_a_node_knows(view):
    snapshot = {"truth": [20], "held": [RESTARTED_KEY, 1], "beliefs": [FIRST_KEY, State.DEAD]}
    view.add_entries(1, [["look", SECOND, snapshot]])
    assert view.describe_node(1, is_running=True)["membership"][0] == "alive"


def test_arrival_may_be_reported_before_its_alarm(view):
    for version in (1, 2, 3):
        view.add_entries(1, [["arrived", (version + 0.25) * SECOND, [(FIRST_KEY, version)], 0]])
    publish(view, [20, 90, 20])
    (alarm,) = view.describe_alarms()
    assert alarm["arrivals"][1:] == [{"node": 1, "seconds": 0.25, "sender": 0}]


def test_only_the_latest_alarms_are_kept(view):
    publish(view, [20, 90] * 10)
    assert [alarm["at_seconds"] for alarm in view.describe_alarms()] == [*range(6, 21, 2)]
