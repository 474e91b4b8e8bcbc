"""Tests how a live run measures agents that stall. The agents run in virtual time."""

from __future__ import annotations

from concurrent.futures import Future
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from priomon_core.config import SECOND
from priomon_lab.experiment.participant import EARLY_NS, Participant
from priomon_lab.orchestrator.agents import Member
from priomon_lab.orchestrator.live import LiveError, LiveRun
from priomon_results.measure.summary import Summary
from priomon_results.store import Store
from priomon_sim.engine.generations import node_identities
from priomon_sim.host.provenance import run_header
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import load
from tests.lab.experiment.test_participant import START, Cluster
from tests.support.virtual_cluster import VirtualLoop

TRACE = Path(__file__).parents[3] / "scenarios/traces/workstation.csv.gz"
SCENARIO = f"""
nodes: 3
gossip: {{period: 100 ms}}
workload: {{kind: trace, path: {TRACE}}}
measure: {{every: 200 ms, spread_every: 100 ms}}
defaults: simulator
"""


def run_with_stall(
    loop: Any, folder: Path, stall: float, duration: float, faults: str = "[]", **changes: Any
) -> tuple[Summary, dict[float, int]]:
    """Stall all agents for `stall` seconds, starting 1.55 s into the run.

    Return the run's summary, and the number of live nodes by time in seconds.
    """
    path = folder / "stall.yaml"
    path.write_text(f"{SCENARIO}duration: {duration} s\nfaults: {faults}\n")
    scenario = load(path, [])
    plan = plan_cluster(scenario)
    client: Any = None
    members = [Member(node.name, node.address, client) for node in node_identities(3)]

    def advance_clock(seconds: float = stall) -> None:
        loop.now += seconds

    with Store(folder / "stall.db") as store:
        with store.begin(run_header(scenario, "live", plan.notes)) as writer:
            run = LiveRun(scenario, plan, members, writer, lambda now: None)
            assignments = [
                replace(run._assignment(node), start=START, **changes) for node in range(3)
            ]
            cluster = Cluster(loop, assignments, sleep=advance_clock)
            cluster.run(2 + duration + stall, meanwhile=advance_clock)
            for node, participant in enumerate(cluster.participants):
                response: Future[Any] = Future()
                response.set_result({"first": 0, "entries": participant.trace})
                run._handle_response(node, response)
            run.traces.feed_observer(run.observer, range(3))
            summary = run.summary()
            writer.finish(
                "complete",
                wall_seconds=0,
                virtual_seconds=run.now / SECOND,
                trace_hash="",
                summary=summary,
            )
        rows = store.rows(writer.run, "sample")
    return summary, dict(zip(rows["t"].tolist(), rows["live"].tolist(), strict=True))


@pytest.mark.parametrize(
    ("stall", "duration", "skipped_per_agent"),
    [(0.0, 1.6, 0), (0.17, 1.7, 1), (0.17, 1.6, 1), (0.73, 3.0, 6)],
    ids=["no stall", "last full snapshot", "very last snapshot", "middle of the run"],
)
def test_brief_stall_keeps_nodes_live(
    virtual_loop: Any, tmp_path: Path, stall: float, duration: float, skipped_per_agent: int
) -> None:
    summary, live = run_with_stall(virtual_loop, tmp_path, stall, duration)
    assert summary["coverage_final"] == 1
    assert set(live.values()) == {3}
    assert 1.6 in live
    assert summary["examination"]["finding"] is None
    assert summary["timers"]["skipped_snapshots"] == 3 * skipped_per_agent


def test_snapshot_that_was_due_just_before_the_end_of_a_long_stall_is_left_out(
    virtual_loop, tmp_path
):
    _, live = run_with_stall(virtual_loop, tmp_path, stall=3.5, duration=5.4)
    assert (live[5.0], live[5.2]) == (0, 3)


def test_long_stall_counts_as_down_from_start_to_end(virtual_loop: Any, tmp_path: Path) -> None:
    summary, live = run_with_stall(virtual_loop, tmp_path, stall=3.6, duration=5.4)
    assert {count for time, count in live.items() if 1.6 <= time <= 5.0} == {0}
    assert (live[1.4], live[5.2]) == (3, 3)
    assert summary["timers"]["skipped_snapshots"] == 0


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        ("{kind: crash, at: 1 s, nodes: node1}", [2, 2, 2, 2]),
        ("{kind: crash, at: 1.9 s, nodes: node1}", [3, 3, 2, 2]),
        ("{kind: crash, at: 1 s, nodes: node1, back_after: 0.9 s}", [2, 2, 3, 3]),
        ("{kind: pause, at: 1.7 s, nodes: node1, lasts: 0.2 s}", [3, 2, 3, 3]),
    ],
    ids=["earlier crash", "crash", "restart", "pause"],
)
def test_faults_count_as_down_during_a_stall(
    virtual_loop: Any, tmp_path: Path, fault: str, expected: list[int]
) -> None:
    _, live = run_with_stall(virtual_loop, tmp_path, stall=0.83, duration=3, faults=f"[{fault}]")
    assert [live[time] for time in (1.6, 1.8, 2.0, 2.2)] == expected


def test_no_snapshot_is_early_while_the_clock_is_corrected(virtual_loop, tmp_path, monkeypatch):
    early, schedule = [], Participant._schedule_probe

    def schedule_probe(self):
        early.append(self._last_probe_at - max(0, self.now()))
        self.clock.correct(self.clock._wanted_start + SECOND)
        schedule(self)

    monkeypatch.setattr(Participant, "_schedule_probe", schedule_probe)
    run_with_stall(virtual_loop, tmp_path, stall=0, duration=2)
    assert len(early) > 30 and max(early) <= EARLY_NS


def test_run_fails_if_an_agent_cannot_carry_out_a_fault(virtual_loop, tmp_path, monkeypatch):
    monkeypatch.setattr("priomon_lab.experiment.participant.change_links", lambda *_: 1 / 0)
    virtual_loop.set_exception_handler(lambda *_: None)
    faults = "[{kind: partition, at: 1 s, nodes: node1}]"
    with pytest.raises(LiveError, match=r"node0 could not .* at 1 s \(CutLinks: ZeroDivision"):
        run_with_stall(virtual_loop, tmp_path, stall=0, duration=2, faults=faults)


def test_versions_between_full_snapshots_follow_from_the_arrivals(tmp_path):
    faults = "[{kind: crash, at: 0.52 s, nodes: node1, back_after: 0.53 s}]"
    results = []
    for lists_versions in (True, False):
        with closing(VirtualLoop()) as loop:
            results.append(
                run_with_stall(loop, tmp_path, 0, 2, faults, lists_versions=lists_versions)
            )
    listed, derived = results
    assert listed == derived
    assert listed[0]["delivery"]["count"] > 10
