"""`suspicion_unit` gives quick verdicts at a long period, and a shorter pause becomes a death."""

import pytest

from priomon_core.config import SECOND, STRATEGIES, DetectionSettings, GossipSettings
from priomon_core.errors import PriomonError
from priomon_core.events import Died, Stalled
from priomon_core.state.messages import State
from priomon_lab.experiment.json_fields import from_json, to_json
from priomon_node.settings.agent import load
from priomon_node.settings.values import SettingWarning
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.tune.report import write_agent_file
from tests.support import bare
from tests.support.core_cluster import CoreCluster

QUICK = DetectionSettings(suspicion_unit=3 * SECOND)


def start_cluster(unit):
    gossip = GossipSettings(period=10 * SECOND)
    tree = STRATEGIES.load("tree")
    cluster = CoreCluster(5, gossip=gossip, strategy=tree, suspicion_unit=unit and unit * SECOND)
    cluster.run(150)
    return cluster


def load_scenario(unit, period=10, strategy="tree", detector="swim"):
    return bare.load(
        nodes=3,
        duration=60,
        gossip={"period": period, "strategy": strategy},
        detection={"detector": detector, "suspicion_unit": unit},
        **bare.UNCHECKED,
    )


@pytest.mark.parametrize(("unit", "seconds"), [(3, 9), (None, 30)])
def test_confirmed_suspicion_lasts_three_units(unit, seconds):
    cluster = start_cluster(unit)
    cluster.crash("n3")
    cluster.until(lambda: cluster.state("n0", "n3") == State.SUSPECT, 100)
    waited = cluster.until(lambda: cluster.all_hold(State.DEAD, "n3"), 100)
    assert waited == pytest.approx(seconds, abs=1)


def test_pause_of_eight_seconds_is_noticed_and_survived_with_a_unit_of_three():
    cluster = start_cluster(3)
    for name in cluster.live():
        cluster.pause(name, 8)
        cluster.run(21.7)
    assert cluster.events(Stalled) and not cluster.events(Died)


def test_scenario_and_agent_agree_on_the_setting(tmp_path):
    scenario = load_scenario("3 s")
    write_agent_file(scenario, tmp_path / "agent.yaml", [])
    agent, _ = load({}, {}, tmp_path / "agent.yaml")
    assert agent.detection == scenario.detection.settings() == QUICK


def test_default_is_not_sent_to_agents():
    assert "suspicion_unit" not in to_json(DetectionSettings())
    assert from_json("detection", to_json(QUICK), DetectionSettings) == QUICK


def test_unit_below_a_second_is_refused():
    with pytest.raises(PriomonError, match="found 500 ms, expected at least 1 s"):
        load_scenario("500 ms")
    with pytest.raises(PriomonError, match="suspicion_unit: expected 1 to 3600 s"):
        load({"suspicion_unit": "0.5"}, {})


@pytest.mark.parametrize(
    ("others", "reason"),
    [
        ({"period": 2}, "longer than the period"),
        ({"period": 1}, "at a period below 2 s"),
        ({"period": 10, "strategy": "rumor"}, "without the strategy tree"),
        ({"period": 10, "detector": "phi"}, "the detector swim"),
    ],
)
def test_unit_without_effect_is_named(others, reason):
    assert any(reason in note for note in plan_cluster(load_scenario("3 s", **others)).notes)
    with pytest.warns(SettingWarning, match=reason):
        agent, _ = load({"suspicion_unit": "3", **others}, {})
    assert agent.detection.choose_unit(agent.gossip) == agent.gossip.period
