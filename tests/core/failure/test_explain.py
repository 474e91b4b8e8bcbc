"""Explanations of a node's state, as data and as text."""

import json

import pytest

from priomon_core.config import SECOND
from priomon_core.failure.explain import explain_state, format_explanation
from priomon_core.state.messages import State
from tests.support.core_cluster import CoreCluster


@pytest.fixture
def cluster() -> CoreCluster:
    cluster = CoreCluster(6, tombstone=40 * SECOND)
    cluster.until(cluster.well, 20)
    cluster.run(20)
    return cluster


def test_explanation_of_a_healthy_node_gives_its_last_contact(cluster: CoreCluster) -> None:
    explanation = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert (
        explanation["state"] == "alive"
        and explanation["generation"] == 1
        and "rule" not in explanation
    )
    (contact,) = explanation["contacts"]
    assert contact["path"] == "direct" and 0 <= contact["seconds_ago"] <= 12
    assert format_explanation(explanation) == [
        f"n3 is fine: it answered {contact['seconds_ago']:.1f} s ago",
        "protocol: alive, generation 1, incarnation 0",
    ]


def test_explanation_names_the_accusers_of_a_suspect(cluster: CoreCluster) -> None:
    cluster.crash("n3")
    cluster.until(lambda: cluster.state("n0", "n3") == State.SUSPECT, 20)
    explanation = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert explanation["state"] == "suspect" and explanation["for_seconds"] >= 0
    assert {one["name"] for one in explanation["accusers"]} <= set(cluster.live())
    assert explanation["confirmations"] == {"found": len(explanation["accusers"]) - 1, "needed": 3}
    assert 0 < explanation["dead_in_seconds"] <= 18
    state, evidence, deadline, _ = format_explanation(explanation)
    assert state.startswith("n3 has been suspected for ")
    assert (
        explanation["accusers"][0]["name"] in evidence
        and " could not reach it; it last answered " in evidence
    )
    assert deadline.startswith("it counts as down in ") and deadline.endswith(
        " s at the latest, unless it answers"
    )


def test_dead_node_keeps_its_explanation_until_it_is_forgotten(cluster: CoreCluster) -> None:
    cluster.crash("n3")
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n3"), 40)
    explanations = {
        name: explain_state(cluster.members[name].detection, "n3", cluster.now)
        for name in cluster.live()
    }
    assert all(
        explanation["state"] == "dead"
        and explanation["accusers"]
        and 0 < explanation["forgotten_in_seconds"] <= 40
        for explanation in explanations.values()
    )
    assert all(
        format_explanation(explanation)[0].startswith("n3 has been down for ")
        for explanation in explanations.values()
    )
    rules = {explanation["rule"] for explanation in explanations.values()}
    assert any(rule.startswith("suspicion timed out after ") for rule in rules)
    assert all(rule.startswith(("suspicion timed out after ", "reported by n")) for rule in rules)
    cluster.run(45)
    explanation = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert explanation["state"] == "forgotten" and 0 < explanation["refused_for_seconds"] <= 40
    assert format_explanation(explanation)[0] == "n3 was down or left, and has been forgotten"


def test_explanation_mentions_that_a_node_recovered_after_being_declared_dead(
    cluster: CoreCluster,
) -> None:
    cluster.cut = lambda source, target: "n3" in (source, target)
    cluster.until(lambda: cluster.all_hold(State.DEAD, "n3"), 40)
    cluster.heal()
    cluster.until(cluster.well, 30)
    explanation = explain_state(cluster.members["n0"].detection, "n3", cluster.now)
    assert (
        explanation["state"] == "alive"
        and explanation["returns"] == 1
        and explanation["rule"] == "reported by the node itself"
    )
    assert "it was down once recently" in format_explanation(explanation)


def test_explanation_names_the_node_that_relayed_an_indirect_probe(cluster: CoreCluster) -> None:
    cluster.cut = lambda source, target: (source, target) == ("n3", "n0")
    cluster.run(40)
    paths = {
        contact["path"]
        for contact in explain_state(cluster.members["n0"].detection, "n3", cluster.now)["contacts"]
    }
    assert paths & {"n1", "n2", "n4", "n5"}


def test_explanation_covers_the_local_node_and_unknown_names(cluster: CoreCluster) -> None:
    detection = cluster.members["n0"].detection
    assert format_explanation(explain_state(detection, "n0", cluster.now)) == [
        "n0 is fine: it answered you itself",
        "protocol: self, generation 1, incarnation 0",
    ]
    assert format_explanation(explain_state(detection, "nobody", cluster.now)) == [
        "nobody: no node with this name is known"
    ]


def test_explanation_is_json_serializable(cluster: CoreCluster) -> None:
    cluster.crash("n3")
    cluster.run(40)
    for name in ("n0", "n1", "n3", "nobody"):
        explanation = explain_state(cluster.members["n0"].detection, name, cluster.now)
        assert json.loads(json.dumps(explanation)) == explanation
