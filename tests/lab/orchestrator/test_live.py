"""Scenarios run by real agents on loopback: undisturbed, and with agents that are killed or
suspended in mid-run.

What compares them with a simulation has rounds of half a second, which a busy machine can keep up.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from threading import Event, Timer
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest

from priomon_core.errors import SettingError
from priomon_core.identity import Address
from priomon_lab.orchestrator import live
from priomon_lab.orchestrator.agents import Member
from priomon_lab.orchestrator.fleet import Fleet, start_agents
from priomon_lab.orchestrator.live import LiveError, LiveRun, check_live_scenario
from priomon_lab.orchestrator.validation import execute_live, validate
from priomon_node.client import Client, UnreachableError
from priomon_results.schema import RunRows
from priomon_results.store import Store
from priomon_sim.runner.build import plan_cluster
from priomon_sim.runner.experiment import InterruptedRunError
from priomon_sim.scenario.document import Scenario, load
from tests.until import PATIENCE

TRACE = Path(__file__).parents[3] / "scenarios/traces/workstation.csv.gz"
SCENARIO = f"""
nodes: 3
duration: 10 s
gossip: {{period: 500 ms}}
network: {{latency: {{kind: uniform, low: 10 ms, high: 50 ms}}}}
workload: {{kind: trace, path: {TRACE}}}
measure: {{every: 1 s, spread_every: 1 s}}
"""


def scenario(folder: Path, text: str = SCENARIO, **settings: str) -> Scenario:
    path = folder / "brief.yaml"
    path.write_text(text)
    return load(path, [*settings.items()])


@pytest.fixture(autouse=True)
def brisk(monkeypatch: pytest.MonkeyPatch) -> None:
    """Look more often than once a second, at runs of a few seconds; and wait for agents that a busy
    machine or a test holds up.
    """
    monkeypatch.setattr(live, "POLL_INTERVAL_SECONDS", 0.2)
    monkeypatch.setattr(live, "AGENT_TIMEOUT_SECONDS", 15.0)


def undisturbed(now: int) -> None:
    pass


@contextmanager
def watch(one: Scenario, mode: str) -> Iterator[Callable[[int], None]]:
    yield undisturbed


def run_live(
    one: Scenario,
    fleet: Fleet,
    store: Store,
    progress: Callable[[int], None],
    stop: Event | None = None,
) -> RunRows:
    number, _, _ = execute_live(one, fleet.members, store, progress, stop or Event())
    return RunRows(
        store.run(number),
        {table: store.rows(number, table) for table in ("sample", "node_sample")}.__getitem__,
    )


def living(rows: RunRows) -> dict[float, int]:
    """How many nodes lived at each probe, by time in seconds."""
    sample = rows.rows("sample")
    return dict(zip(sample["t"].tolist(), sample["live"].tolist(), strict=True))


@pytest.mark.verify
def test_what_machines_measure_is_replayed_by_the_twin(tmp_path: Path) -> None:
    one = scenario(
        tmp_path,
        SCENARIO.replace(f"workload: {{kind: trace, path: {TRACE}}}", ""),
        # Idle machines have news, too.
        **{"gossip.sealed": "true", "metrics.cpu.filter": "none", "metrics.memory.bound": "0.01"},
        **{"gossip.strategy": "scuttlebutt"},  # a tree depends on who of two is heard first
    )

    @contextmanager
    def agents(one: Scenario) -> Iterator[Sequence[Member]]:
        with Fleet(one.nodes, one.gossip.sealed) as fleet:
            yield fleet.members
            for process in fleet.processes:
                # Each takes part once, and nobody has to end it.
                assert process.popen.wait(PATIENCE) == 0

    ((lived, twin),), _ = validate([one], agents, tmp_path, watch, Event(), ["cluster"])
    with Store(tmp_path / "brief.db", readonly=True) as store:
        assert [(run.mode, run.status) for run in store.runs()] == [
            ("live", "complete"),
            ("sim", "complete"),
        ]
        real, simulated = (store.load(run.id) for run in store.runs())
        assert "replay what live nodes measured" in simulated.run.notes[0]
        # Each node took its samples at the same phases, so it published the same ones; the last may
        # fall on either side of the end.
        difference = np.abs(
            real.rows("metric_count")["published"] - simulated.rows("metric_count")["published"]
        )
        assert difference.max() <= 1
        assert living(real).keys() == living(simulated).keys()
        assert np.median([*living(real).values()]) == 3
        sent, received = (
            real.rows("node_sample")[name][-3:].sum() for name in ("bytes_sent", "bytes_received")
        )
    assert lived["coverage_final"] == twin["coverage_final"] == 1
    assert lived["bytes_per_node_per_second"] == pytest.approx(
        twin["bytes_per_node_per_second"], rel=0.1
    )
    assert lived["convergence_rounds"] == pytest.approx(twin["convergence_rounds"], abs=2)
    assert lived["published"]["cpu"] > 0
    assert lived["examination"]["finding"] is None and lived["examination"]["converged_after"] < 10
    # Nothing is lost here: what the nodes count as sent, the others count as received, but for what
    # was on its way at the last look.
    assert 0.97 * sent < received < 1.03 * sent


@pytest.mark.verify
def test_an_agent_that_is_killed_is_missing_and_the_run_completes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live, "AGENT_TIMEOUT_SECONDS", 5.0)
    one = scenario(tmp_path)
    with Store(tmp_path / "test.db") as store, Fleet(one.nodes, sealed=False) as fleet:

        def kill(now: int) -> None:
            if now >= 5e9:
                fleet.processes[1].popen.kill()

        rows = run_live(one, fleet, store, kill)
    assert rows.run.status == "complete"
    lived = living(rows)
    assert (lived[2.0], lived[10.0]) == (3, 2)
    assert rows.rows("sample")["coverage"][-1] == 1  # those that are left know each other
    assert rows.run.summary["virtual_seconds"] == pytest.approx(10)


@pytest.mark.verify
def test_an_agent_that_is_suspended_comes_back_and_catches_up(tmp_path: Path) -> None:
    one = scenario(tmp_path, duration="20 s")
    with Store(tmp_path / "test.db") as store, Fleet(one.nodes, sealed=False) as fleet:
        process = fleet.processes[1].popen
        stopped: list[int] = []

        def suspend(now: int) -> None:
            if not stopped and now >= 2.5e9:
                process.send_signal(signal.SIGSTOP)
                stopped.append(now)
                wake.start()

        wake = Timer(7.5, process.send_signal, [signal.SIGCONT])
        rows = run_live(one, fleet, store, suspend)
    lived = living(rows)
    assert lived[2.0] == 3
    assert 3 <= [*lived.values()].count(2) <= 10  # probes in the 7.5 s
    assert (lived[20.0], rows.rows("sample")["coverage"][-1]) == (3, 1)
    last = rows.rows("node_sample")
    assert last["known"][last["t"] == 20.0].tolist() == [3, 3, 3]
    assert rows.rows("sample")["lag_p99"][-1] < 5


FAULTS = """
detection: {detector: swim, probe_timeout: 250 ms}
faults:
  - {kind: skew, at: 2.5 s, nodes: node0, rate: 1.1}
  - {kind: crash, at: 5 s, nodes: node1, back_after: 15 s}
  - {kind: pause, at: 10 s, lasts: 6 s, nodes: node2}
  - {kind: partition, at: 22.5 s, lasts: 5 s, nodes: node3}
  - {kind: leave, at: 25 s, nodes: node4, back_after: 7.5 s}
"""


@pytest.mark.verify
def test_faults_happen_to_agents_as_to_their_twin(tmp_path: Path) -> None:
    seeds = [
        scenario(tmp_path, SCENARIO + FAULTS, nodes="5", duration="45 s", seed=str(seed))
        for seed in (1, 2, 3)
    ]
    pairs, _ = validate(seeds, start_agents, tmp_path, watch, Event(), ["cluster"])
    lived, twin = pairs[0]
    with Store(tmp_path / "brief.db", readonly=True) as store:
        real, simulated = (store.load(run.id) for run in store.runs()[:2])
        real_living, simulated_living = living(real), living(simulated)
        assert real_living.keys() == simulated_living.keys()
        differing = [t for t, number in real_living.items() if number != simulated_living[t]]
        assert len(differing) <= 5  # where a node comes or goes about the time of a look
        for rows in (real, simulated):
            assert [*rows.rows("fault")["kind"]] == [
                "skew",
                "crash",
                "pause",
                "partition",
                "partition",
                "leave",
            ]
        # All trust each other again.
        assert (real.rows("belief")["low"][-1], real.rows("belief")["high"][-1]) == (5, 5)
    assert lived["coverage_final"] == twin["coverage_final"] == 1
    assert lived["examination"]["finding"] is None, lived["examination"]["verdict"]
    # Of the 12.5 s after the last node is back.
    assert lived["examination"]["converged_after"] < 12.5
    # The traffic of recovering from faults varies by about 6% from run to run on each side, so a
    # single pair cannot show agreement.
    live_bytes, simulated_bytes = np.mean(
        [[summary["bytes_per_node_per_second"] for summary in pair] for pair in pairs], axis=0
    )
    assert live_bytes == pytest.approx(simulated_bytes, rel=0.15)
    for found in (lived["detection"], twin["detection"]):
        assert (found["crashes"], found["leaves"], found["unnoticed"]) == (1, 1, 0)
        assert 0.25 < found["seconds"]["first"]["max"] < 10
        assert found["false_deaths"]["healthy"] == 0


def test_agents_of_a_busy_machine_start_later_but_together(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = 0.0
    starts: list[int] = []
    runs: set[str] = set()

    class Busy:
        """An agent that takes a second for every answer."""

        def request(self, method: str, path: str, field: str, document: Any = None) -> Any:
            nonlocal clock
            clock += 1.0
            if document:
                starts.append(document["start"])
                runs.add(document["run"])
            return {}

        def close(self) -> None:
            pass

    monkeypatch.setattr(
        live, "time", SimpleNamespace(monotonic=lambda: clock, time_ns=lambda: round(clock * 1e9))
    )
    one = scenario(tmp_path, nodes="2")
    client: Any = Busy()
    writer: Any = None
    stop = Event()
    stop.set()
    LiveRun(
        one,
        plan_cluster(one),
        [Member("agent", Address("127.0.0.1", port), client) for port in (1, 2)],
        writer,
        undisturbed,
    ).run(stop)
    # Two assignments took two seconds, which was too late.
    assert [round(start / 1e9, 2) for start in starts] == [1.04, 1.04, 10, 10]
    assert len(runs) == 1


def test_a_run_without_agents_fails_and_says_so(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(live, "AGENT_TIMEOUT_SECONDS", 0.5)
    one = scenario(tmp_path, nodes="2", duration="60 s")
    with Store(tmp_path / "test.db") as store, Fleet(one.nodes, sealed=False) as fleet:

        def kill_all(now: int) -> None:
            for process in fleet.processes:
                process.popen.kill()

        with pytest.raises(LiveError, match=r"brief: no agent has responded for 0.5 s"):
            run_live(one, fleet, store, kill_all)
        assert [run.status for run in store.runs()] == ["failed"]


def test_a_run_that_is_stopped_keeps_what_it_saw_and_lets_its_agents_go(tmp_path: Path) -> None:
    one = scenario(tmp_path, nodes="2", duration="60 s")
    stop = Event()

    def soon(now: int) -> None:
        if now >= 2e9:
            stop.set()

    with Store(tmp_path / "test.db") as store, Fleet(one.nodes, sealed=False) as fleet:
        with pytest.raises(
            InterruptedRunError,
            match=r"brief: interrupted at .* of 60 s; partial results are in .*/test.db as run 1",
        ):
            run_live(one, fleet, store, soon, stop)
        (run,) = store.runs()
        assert run.status == "interrupted"
        assert len(store.rows(run.id, "sample")["t"]) >= 2
        for process in fleet.processes:
            assert process.popen.wait(PATIENCE) == 0


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        (
            {"gossip.strategy": "demon"},
            (
                "gossip.strategy: found demon, which agents do not support; expected another, "
                "such as tree"
            ),
        ),
        (
            {"start": "known"},
            "start: found known, but real agents start with no state; expected cold",
        ),
        (
            {"older": "1"},
            "older: found 1, but real agents run the installed release; expected none",
        ),
        (
            {"network.routers": "[1]"},
            ("network.routers: real agents cannot emulate routers; expected none"),
        ),
        (
            {"duration": "3601 s"},
            "duration: found 3601 s, expected at most 3600 s with real agents",
        ),
    ],
)
def test_what_only_a_simulator_can_run_is_refused(
    tmp_path: Path, settings: dict[str, str], words: str
) -> None:
    with pytest.raises(SettingError) as caught:
        check_live_scenario(scenario(tmp_path, **settings))
    assert str(caught.value) == words


def test_a_run_needs_as_many_agents_as_nodes_and_all_must_answer(tmp_path: Path) -> None:
    one = scenario(tmp_path, nodes="2")
    gone = Member("gone", Address("127.0.0.1", 1), Client("http://127.0.0.1:1"))
    other = Member("other", Address("127.0.0.1", 2), Client("http://127.0.0.1:2"))
    writer: Any = None
    with pytest.raises(
        LiveError, match="brief needs 2 agents, found 1; set nodes, or start more agents"
    ):
        LiveRun(one, plan_cluster(one), [gone], writer, undisturbed)
    with pytest.raises(
        UnreachableError, match=r"no agent answers at http://127.0.0.1:[12] .*refused"
    ):
        LiveRun(one, plan_cluster(one), [gone, other], writer, undisturbed).run(Event())
