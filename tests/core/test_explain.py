"""Why a node is held for what it is: the same facts as values and as lines."""

import json

import pytest

from priomon_core.config import SECOND
from priomon_core.explain import explain_state, format_explanation
from priomon_core.messages import State
from tests.support.core_cluster import CoreCluster


@pytest.fixture
def cluster() -> CoreCluster:
    cluster = CoreCluster(6, tombstone=40 * SECOND)
    cluster.until(cluster.well, 20)
    cluster.run(20)
    return cluster


def test_nothing_is_held_against_a_node_that_was_always_alive(cluster: CoreCluster) -> None:
    reasons = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert reasons["state"] == "alive" and reasons["generation"] == 1 and "rule" not in reasons
    (contact,) = reasons["contacts"]
    assert contact["path"] == "direct" and 0 <= contact["seconds_ago"] <= 12
    assert format_explanation(reasons) == [
        f"n3 is fine: it answered {contact['seconds_ago']:.1f} s ago",
        "protocol: alive, generation 1, incarnation 0",
    ]


def test_the_accusers_of_a_suspect_are_named(cluster: CoreCluster) -> None:
    cluster.crash("n3")
    cluster.until(lambda: cluster.state("n0", "n3") == State.SUSPECT, 20)
    reasons = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert reasons["state"] == "suspect" and reasons["for_seconds"] >= 0
    assert {one["name"] for one in reasons["accusers"]} <= set(cluster.live())
    assert reasons["confirmations"] == {"found": len(reasons["accusers"]) - 1, "needed": 3}
    assert 0 < reasons["dead_in_seconds"] <= 18
    state, evidence, deadline, _ = format_explanation(reasons)
    assert state.startswith("n3 has been suspected for ")
    assert (
        reasons["accusers"][0]["name"] in evidence
        and " could not reach it; it last answered " in evidence
    )
    assert deadline.startswith("it counts as down in ") and deadline.endswith(
        " s at the latest, unless it answers"
    )


def test_a_dead_node_keeps_its_story_until_it_is_forgotten(cluster: CoreCluster) -> None:
    cluster.crash("n3")
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n3"), 40)
    stories = {
        name: explain_state(cluster.members[name].detection, "n3", cluster.now)
        for name in cluster.live()
    }
    assert all(
        story["state"] == "dead" and story["accusers"] and 0 < story["forgotten_in_seconds"] <= 40
        for story in stories.values()
    )
    assert all(
        format_explanation(story)[0].startswith("n3 has been down for ")
        for story in stories.values()
    )
    rules = {story["rule"] for story in stories.values()}
    assert any(rule.startswith("suspicion timed out after ") for rule in rules)
    assert all(rule.startswith(("suspicion timed out after ", "reported by n")) for rule in rules)
    cluster.run(45)
    reasons = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert reasons["state"] == "forgotten" and 0 < reasons["refused_for_seconds"] <= 40
    assert format_explanation(reasons)[0] == "n3 was down or left, and has been forgotten"


def test_who_came_back_from_the_dead_is_said_to_have(cluster: CoreCluster) -> None:
    cluster.cut = lambda source, target: "n3" in (source, target)
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n3"), 40)
    cluster.heal()
    cluster.until(cluster.well, 30)
    reasons = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert (
        reasons["state"] == "alive"
        and reasons["returns"] == 1
        and reasons["rule"] == "reported by the node itself"
    )
    assert "it was down once recently, so it gets more time to answer" in format_explanation(
        reasons
    )


def test_a_contact_over_another_path_is_told(cluster: CoreCluster) -> None:
    cluster.cut = lambda source, target: (source, target) == ("n3", "n0")
    cluster.run(40)
    paths = {
        contact["path"]
        for contact in explain_state(cluster.members["n0"].detection, "n3", cluster.now)["contacts"]
    }
    assert paths & {"n1", "n2", "n4", "n5"}


def test_a_node_asked_about_itself_and_about_strangers(cluster: CoreCluster) -> None:
    watch = cluster.members["n0"].detection
    assert format_explanation(explain_state(watch, "n0", cluster.now)) == [
        "n0 is fine: it answered you itself",
        "protocol: self, generation 1, incarnation 0",
    ]
    assert format_explanation(explain_state(watch, "nobody", cluster.now)) == [
        "nobody: no node with this name is known"
    ]


def test_the_reasons_are_plain_values(cluster: CoreCluster) -> None:
    cluster.crash("n3")
    cluster.run(40)
    for name in ("n0", "n1", "n3", "nobody"):
        reasons = explain_state(cluster.members["n0"].detection, name, cluster.now)
        assert json.loads(json.dumps(reasons)) == reasons
