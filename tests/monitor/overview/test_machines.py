"""Tests for the cluster overview: order, severities, heading and incremental updates."""

from __future__ import annotations

import json
from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from priomon_core import __version__
from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS, Member
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.failure.detection import FailureDetection
from priomon_core.failure.explain import format_explanation
from priomon_core.metrics import ABSENT, BUILT_IN, GPU, LOAD, Metric
from priomon_core.repair import Scuttlebutt
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_monitor.overview.machines import OverviewTracker
from priomon_node.cluster.views import explain_state
from tests.support.overview import build_overview

New = Callable[..., Any]


def host(number: int) -> Address:
    return Address(f"10.0.0.{number}", 7946)


@pytest.fixture
def agent(still_agent: New) -> Any:
    """An agent that knows db and web."""
    agent = still_agent()
    agent.replica.publish(((0, 20),), 0)
    agent.add_node(Identity("db", 1, host(8)), 3, ((0, 10), (3, 935)))
    agent.add_node(Identity("web", 1, host(9)), 3, ((0, 10), (1, ABSENT + 4)))
    return agent


def notice(node: str, severity: str = "warn", since: float = 1.0) -> dict[str, Any]:
    return {
        "node": node,
        "severity": severity,
        "text": f"{node} needs space",
        "since_seconds": since,
    }


def test_machines_with_problems_come_first(agent: Any) -> None:
    agent.now = 2 * SECOND
    found = build_overview(agent, [notice("web"), notice("web", "bad"), notice("db")])
    assert [(node["name"], node["severity"]) for node in found["nodes"]] == [
        ("web", "bad"),
        ("db", "warn"),
        ("me", "fine"),
    ]
    assert found["headline"] == "1 of 3 machines is fine"
    assert found["nodes"][1] == {
        "name": "db",
        "address": "10.0.0.8:7946",
        "behind": None,
        "tags": {},
        "release": __version__,
        "state": None,
        "state_seconds": None,
        "age_seconds": 2.0,
        "self": False,
        "severity": "warn",
        "values": [[5.0, 0.0, 10.0], None, None, [93.5, 92.5, 94.5]],
    }
    assert found["nodes"][0]["values"][1] is None  # not measured any more
    assert json.loads(json.dumps(found)) == found


def test_overview_heading_summarizes_cluster_health(agent: Any, still_agent: New) -> None:
    assert build_overview(agent, [])["headline"] == "All 3 machines are fine"
    assert build_overview(still_agent(), [])["headline"] == "This machine is fine"
    assert (
        build_overview(still_agent(), [notice("me")])["headline"] == "This machine needs attention"
    )


def test_optional_metric_is_listed_if_most_machines_have_it(still_agent: New) -> None:
    agent, queue = still_agent((*BUILT_IN, LOAD, GPU)), Metric("queue", "jobs", 5.0)
    agent.replica.publish(((0, 20),), 0)

    def listed() -> list[str]:
        return [
            metric["name"] for metric in build_overview(agent, [])["metrics"] if metric["listed"]
        ]

    built_in = [metric.name for metric in BUILT_IN]
    assert listed() == [*built_in, "gpu"]
    changes = OverviewTracker()
    revision, _ = changes.changes_since(0, agent, [])
    agent.add_node(
        Identity("db", 1, host(8), format_description((*BUILT_IN, LOAD, queue))), 1, ((0, 10),)
    )
    assert listed() == built_in
    # A change of columns triggers a complete overview.
    assert "metrics" in changes.changes_since(revision, agent, [])[1]
    agent.add_node(
        Identity("web", 1, host(9), format_description((*BUILT_IN, LOAD, queue))), 1, ((0, 10),)
    )
    assert listed() == [*built_in, "queue"]


def test_dead_machine_is_shown_as_unhealthy_even_before_its_alert_fires(agent: Any) -> None:
    mark_dead(agent, "web")
    found = build_overview(agent, [])
    assert found["headline"] == "2 of 3 machines are fine"
    assert found["nodes"][0]["name"] == "web"


def mark_dead(agent: Any, name: str) -> None:
    gossip, detection = GossipSettings(), DetectionSettings()
    agent.detection = FailureDetection(
        agent.replica,
        Scuttlebutt(agent.replica, gossip),
        agent.replica,
        gossip,
        detection,
        Random(1),
    )
    agent.detection.condemn(agent.replica.latest.current(name).key, SECOND, "it was silent")


def test_absent_member_is_shown_as_unhealthy(agent: Any) -> None:
    changes = OverviewTracker()
    agent.registry.update(0, 1_800_000_000)
    revision, _ = changes.changes_since(0, agent, [])
    agent.registry.members["nas"] = Member(
        "nas", 1, "10.0.0.7:7946", ("role=files",), 1_700_000_000, 1_799_999_940
    )
    found = build_overview(agent, [])
    assert found["headline"] == "3 of 4 machines are fine"
    nas = found["nodes"][0]
    assert (nas["name"], nas["address"], nas["tags"], nas["state"]) == (
        "nas",
        "10.0.0.7:7946",
        {"role": "files"},
        "suspect",
    )
    assert (nas["state_seconds"], nas["age_seconds"], nas["severity"], nas["values"]) == (
        60.0,
        None,
        "warn",
        [None] * 4,
    )
    revision, update = changes.changes_since(revision, agent, [])
    assert [node["name"] for node in update["nodes"]] == ["nas"]
    agent.now = (RETURN_TIMEOUT_SECONDS + 1) * SECOND
    agent.registry.update(agent.now, 1_800_000_000 + RETURN_TIMEOUT_SECONDS + 1)
    assert [
        (node["name"], node["state"])
        for node in changes.changes_since(revision, agent, [])[1]["nodes"]
    ] == [("nas", "dead")]


def test_returning_member_is_listed_once(agent: Any) -> None:
    agent.registry.members["nas"] = Member(
        "nas", 1, "10.0.0.7:7946", (), 1_700_000_000, 1_799_996_400
    )
    agent.registry.update(0, 1_800_000_000)
    agent.add_node(Identity("nas", 2, Address("10.0.0.7", 7946)), 1, ((0, 20),))
    assert [
        node["values"][0][0] for node in build_overview(agent, ())["nodes"] if node["name"] == "nas"
    ] == [10]


def test_explain_state_describes_a_member_that_left_and_is_expected_back(agent: Any) -> None:
    mark_dead(agent, "web")
    agent.registry.members["nas"] = Member(
        "nas", 1, "10.0.0.7:7946", (), 1_700_000_000, 1_799_996_400, away=True
    )
    agent.registry.update(0, 1_800_000_000)
    reasons = explain_state(agent, "nas")
    assert reasons is not None
    assert format_explanation(reasons) == [
        "nas said goodbye 60 min ago, and is expected back",
        "protocol: left, it said goodbye, generation 1, incarnation 0",
    ]


def test_removed_machine_is_not_listed(agent: Any) -> None:
    agent.registry.update(0, 1_800_000_000)
    mark_dead(agent, "web")
    agent.registry.update(SECOND, 1_800_000_001)
    assert "web" in [node["name"] for node in build_overview(agent, [])["nodes"]]
    agent.registry.remove("web", SECOND)
    found = build_overview(agent, [])
    assert [node["name"] for node in found["nodes"]] == ["db", "me"] and found[
        "headline"
    ] == "Both machines are fine"


def test_overview_heading_reports_reachability_if_most_machines_are_unresponsive(
    agent: Any,
) -> None:
    agent.add_node(Identity("nas", 1, host(7)), 1, ())
    mark_dead(agent, "web")
    assert agent.detection is not None
    for name in ("db", "nas"):
        agent.detection.accuse(agent.replica.latest.current(name).key, SECOND, "it was silent")
    agent.now = SECOND
    assert build_overview(agent, [])["headline"] == "me reaches none of 3 other machines"


def test_suspected_machine_counts_as_healthy_only_briefly(agent: Any) -> None:
    mark_dead(agent, "web")
    agent.detection.accuse(agent.replica.latest.current("db").key, SECOND, "it was silent")
    agent.add_node(Identity("nas", 1, host(7)), 1, ())
    for seconds, headline in ((2, "3 of 4 machines are fine"), (10, "2 of 4 machines are fine")):
        agent.now = seconds * SECOND
        assert build_overview(agent, [])["headline"] == headline


def test_isolated_agent_does_not_judge_the_health_of_unreachable_machines(agent: Any) -> None:
    mark_dead(agent, "web")
    found = build_overview(agent, [notice("me", "bad") | {"rule": CUT_OFF}])
    assert found["headline"] == "me reaches 1 of 2 other machines"
    assert {node["name"]: node["severity"] for node in found["nodes"]} == {
        "me": "bad",
        "db": "fine",
        "web": "gone",
    }


def test_tracker_returns_only_changes_since_a_revision(agent: Any) -> None:
    changes = OverviewTracker()

    def poll(revision: int, *notices: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        revision, update = changes.changes_since(revision, agent, notices)
        assert update["headline"]
        others = {name: update[name] for name in ("notices", "metrics") if name in update}
        return revision, {"nodes": [node["name"] for node in update["nodes"]]} | others

    early, all_of_it = poll(0)
    assert all_of_it.keys() == {"nodes", "notices", "metrics"}
    agent.now = SECOND
    early, nothing = poll(early)
    assert nothing == {"nodes": []}  # ageing alone is not a change
    agent.add_node(Identity("db", 1, host(8)), 4, ((0, 11),))
    late, update = poll(early, notice("web"))
    assert update == {"nodes": ["web", "db"], "notices": [notice("web")]}
    assert poll(late, notice("web", since=9.0))[1] == {"nodes": []}
    assert poll(early, notice("web"))[1] == update  # a slower reader has missed nothing

    # It restarted, so its former generation is gone.
    agent.add_node(Identity("db", 2, host(8)), 1, ((0, 10),))
    assert poll(late, notice("web"))[1].keys() == {"nodes", "notices", "metrics"}
