"""Simulated reads: their readers and targets, their results, and the stored rows."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path

import numpy as np
import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Answer, Message, Query
from priomon_core.wire import Codec
from priomon_results.store import Store
from priomon_sim.engine.driver import Driver
from priomon_sim.experiments.run_all import run_all
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.errors import ScenarioError

pytestmark = pytest.mark.usefixtures("empty_pictures")

MakeScenario = Callable[..., Scenario]
READS = ("nodes=12", "duration=20 s", "start=known", "network.latency=10 ms")


def run_queries(scenario: Scenario) -> tuple[Driver, list]:
    """Run a scenario, and return its driver and its finished reads."""
    simulation = build_simulation(scenario)
    simulation.driver.clock.run_to(scenario.duration)
    return simulation.driver, simulation.queries.take_finished()


def test_lossless_read_takes_one_round_trip_and_two_messages_per_answer(scenario):
    _, queries = run_queries(scenario(*READS, "queries={rate: 20, level: from(3)}"))
    assert len(queries) in range(290, 430)
    assert all(query.ok and not query.partial and query.messages == 6 for query in queries)
    assert {query.latency for query in queries} == {20_000_000}
    assert {query.reader for query in queries} == set(range(12))
    assert {query.target for query in queries} == set(range(12))


def test_age_and_staleness_of_a_read_match_the_publication_log(scenario):
    driver, queries = run_queries(scenario(*READS, "queries={rate: 20, level: all}"))
    log = driver.publications
    for query in queries:
        ended = query.at + query.latency
        slot = driver.slots[query.target]
        times = log.times[slot, 1 : log.newest[slot] + 1]
        published = times[times <= ended]
        assert ended - query.age == published[len(published) - 1 - query.behind]
    # The target itself is asked, so a read misses only what it published after its answer.
    assert sum(query.behind == 0 for query in queries) > 300


def test_reads_use_the_configured_readers_targets_and_start(scenario):
    reads = "queries={rate: 20, level: local, from: 'node02, node03', targets: node07, after: 5 s}"
    driver, queries = run_queries(scenario(*READS, reads))
    names = driver.generations.names
    assert {names[query.reader] for query in queries} == {"node02", "node03"}
    assert {names[query.target] for query in queries} == {"node07"}
    assert min(query.at for query in queries) >= 5 * SECOND
    assert all(query.messages == 0 and query.latency == 0 for query in queries)


def test_reads_are_deterministic_for_a_seed(scenario):
    crash = "faults=[{kind: crash, at: 5 s, nodes: 4, back_after: 5 s}]"
    settings = (*READS, "network.loss=20%", crash, "queries={rate: 20, level: majority}")

    def reads(seed):
        driver, queries = run_queries(scenario(*settings, f"seed={seed}"))
        return driver.traffic.trace_hash(), [query.row() for query in queries]

    assert reads(1) == reads(1) != reads(2)


def test_read_without_enough_live_nodes_returns_a_partial_result_at_once(scenario):
    crash = "faults=[{kind: crash, at: 2 s, nodes: 8}]"
    reads = "queries={rate: 10, level: majority, after: 70 s}"
    settings = (*READS, "duration=80 s", "detection.detector=swim", crash, reads)
    _, queries = run_queries(scenario(*settings))
    assert len(queries) > 50 and all(query.partial and not query.ok for query in queries)
    assert max(query.latency or 0 for query in queries) <= SECOND // 10


def test_read_of_an_unknown_node_fails(scenario):
    partition = "faults=[{kind: partition, at: 0 s, nodes: node07}]"
    reads = "queries={rate: 20, level: local, targets: node07, from: not node07}"
    _, queries = run_queries(scenario(*READS, "start=cold", partition, reads))
    assert len(queries) > 300
    for query in queries:
        assert not query.ok and not query.partial
        assert (query.latency, query.age, query.behind) == (None, None, None)


@pytest.mark.verify
@pytest.mark.parametrize(
    "fault",
    [
        "{kind: pause, at: 3 s, nodes: node02, lasts: 5 s}",
        "{kind: skew, at: 1 s, nodes: node02, rate: 1.5}",
    ],
)
def test_paused_or_skewed_reader_finishes_its_reads(scenario, fault):
    reads = "queries={rate: 20, level: all, from: node02, deadline: 1 s}"
    _, queries = run_queries(scenario(*READS, f"faults=[{fault}]", "network.loss=10%", reads))
    starts = np.array([query.at for query in queries]) / SECOND
    assert (starts < 3).sum() > 20 and (starts > 10).sum() > 100
    late = [query for query in queries if (query.latency or 0) > 1.01 * SECOND]
    assert all(2 * SECOND <= query.at <= 3 * SECOND for query in late)


def test_query_and_answer_sizes_match_their_encoding(scenario: MakeScenario) -> None:
    simulation = build_simulation(
        scenario(*READS, "detection.detector=swim", "queries={rate: 20, level: agree(2)}")
    )
    codec, kinds = Codec("test"), set()

    def check(source: int, message: Message, now: int) -> None:
        kinds.add(type(message))
        assert (
            len(codec.encode(message, simulation.driver.nodes[source].replica, now)) == message.size
        )

    simulation.driver.on_send = check
    simulation.driver.clock.run_to(10 * SECOND)
    assert {Query, Answer} < kinds


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ("{level: from(12)}", r"level from\(12\): expected at most 11"),
        ("{level: most}", "expected local, from"),
        ("{rate: 0}", "rate"),
        ("{targets: '120%'}", "at most 100%"),
        ("{from: true}", "expected nodes such as"),
    ],
)
def test_invalid_query_settings_are_refused_on_load(
    scenario: MakeScenario, settings: str, message: str
) -> None:
    with pytest.raises(ScenarioError, match=message):
        scenario("nodes=12", f"queries={settings}")


def test_run_stores_and_summarises_its_reads(scenario: MakeScenario, tmp_path: Path) -> None:
    (summary,) = run_all(
        [scenario(*READS, "queries={rate: 20, level: from(2)}")],
        [],
        tmp_path,
        lambda _: nullcontext(lambda _: None),
        ["test"],
    )
    with Store(tmp_path / "small.db", readonly=True) as store:
        rows = store.load().rows("query")
    assert rows["number"].tolist() == list(range(len(rows["t"])))
    assert len(rows["t"]) > 290
    found, start = summary["queries"], summary["start_up"]["seconds"]
    rows = {name: column[rows["t"] >= start] for name, column in rows.items()}
    assert found["count"] == len(rows["t"]) > 0
    assert found["success"] == rows["ok"].mean() == 1
    assert found["messages_per_query"] == rows["messages"].mean() == 4
    assert found["latency_seconds"]["max"] == rows["latency"].max() == 0.02
    assert found["age_seconds"]["max"] == rows["age"].max()
    assert set(rows["level"].tolist()) == {"from(2)"}
    assert (tmp_path / "plots" / "queries.svg").is_file()
