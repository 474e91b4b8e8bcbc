"""The fault `join` starts nodes that did not exist before."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.faults.actions import StartNode
from priomon_sim.planning.plan import create_plan
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.errors import ScenarioError

JOIN = {"kind": "join", "at": "20 s", "nodes": "new"}
FLEET: dict[str, Any] = {
    "duration": "30 s",
    "defaults": "agent",
    "groups": {"old": {"count": 4}, "new": {"count": 3, "latency": "100 ms"}},
    "faults": [JOIN],
}


@pytest.mark.parametrize("start", ["cold", "known"])
def test_nobody_knows_or_calls_a_node_before_it_joins(start: str) -> None:
    simulation = build_simulation(sim.load(**FLEET, start=start))
    driver, new = simulation.driver, simulation.plan.groups["new"]
    traffic = driver.traffic

    driver.clock.run(until=20 * SECOND - 1)
    assert [traffic.bytes_sent[node] + traffic.bytes_received[node] for node in new] == [0, 0, 0]
    assert driver.versions[new].sum() + driver.versions[:, new].sum() == 0

    driver.clock.run(until=30 * SECOND)
    assert driver.versions.all()
    assert [len(node.peers) for node in driver.nodes] == [6] * 7


@pytest.mark.parametrize("seed", [1, 2])
def test_the_summary_times_the_join_as_a_recount_of_the_views_does(seed: int) -> None:
    seen: dict[str, float] = {}

    def recount(env: Any, cluster: Any) -> Iterator[Any]:
        pairs = [(a, b) for a in cluster.nodes for b in cluster.nodes if a != b and "new" in a]
        yield env.timeout(20)
        while len(seen) < 2:
            yield env.timeout(0.005)
            if all(cluster.view(a, b) for a, b in pairs):
                seen.setdefault("knew_all", env.now - 20)
            if all(cluster.view(b, a) for a, b in pairs):
                seen.setdefault("known_by_all", env.now - 20)

    run = sim.run(**FLEET, seed=seed, processes=[recount])

    (group,) = run.summary["fault_groups"]
    assert group["join_seconds"] == pytest.approx(seen, rel=0.02, abs=0.015)
    assert "At 20 s, 3 nodes of new joined; they knew everybody within" in " ".join(
        repr(run).split()
    )
    assert not any(run.summary["detection"]["false_suspicions"].values())


def test_a_join_that_does_not_complete_is_not_shown_as_fine() -> None:
    cut = {"kind": "partition", "at": "15 s", "nodes": "new-1"}
    run = sim.run(**FLEET | {"faults": [JOIN, cut]})
    assert "not everybody learned of them" in " ".join(repr(run).split())


def test_a_node_does_not_lag_from_before_it_joined() -> None:
    run = sim.run(**FLEET, measure={"every": "670 ms"})  # one probe comes 0.1 s after the join
    (longest,) = run.db.execute("SELECT max(lag) FROM node_sample").fetchone()
    assert longest < 5


def test_other_faults_leave_an_absent_node_alone() -> None:
    faults = [
        {"kind": "crash", "at": 1, "nodes": "all", "back_after": 1},
        {"kind": "restart", "at": 3, "nodes": "down"},
        {"kind": "churn", "steady": False, "at": 4, "lasts": 3, "lifetime": 1, "down": 0.1},
        {"kind": "join", "at": 20, "nodes": 2},
        {"kind": "join", "at": 25, "nodes": 2},
    ]
    timeline = create_plan(sim.load(nodes=5, duration=30, faults=faults)).timeline

    assert sorted(timeline.joins.values()) == [20 * SECOND] * 2 + [25 * SECOND] * 2
    for node, at in timeline.joins.items():
        own = [each for each in timeline.actions if getattr(each[1], "node", None) == node]
        assert own == [(at, StartNode(node, 1))]


@pytest.mark.parametrize(
    ("faults", "message"),
    [([JOIN, JOIN], "use kind: restart"), ([JOIN | {"nodes": "all"}], "let fewer nodes join")],
)
def test_impossible_joins_are_refused(faults: list[Any], message: str) -> None:
    with pytest.raises(ScenarioError, match=message):
        sim.load(**FLEET | {"faults": faults})
