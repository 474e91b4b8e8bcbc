"""The benchmarks run the workloads that they claim to. Their speed is not tested."""

from __future__ import annotations

import gc
import re
from itertools import count
from pathlib import Path
from unittest.mock import Mock

import pytest

from priomon_results.store import Store
from priomon_sim.cli import benchmarks as bench
from priomon_sim.network.latency import UNIFORM
from tests.support.sim_cli import invoke


def assert_time_per_event_adds_up(figures: dict) -> None:
    seconds = figures["microseconds_per_event"] * figures["events"] / 1e6
    assert seconds == pytest.approx(figures["wall_seconds"])


def test_exchange_benchmark_converges_and_is_deterministic() -> None:
    figures = bench.exchange(nodes=40, seconds=20, loss=0.2)
    assert figures["coverage"] == 1.0
    assert_time_per_event_adds_up(figures)
    assert figures["events_per_second"] * figures["wall_seconds"] == pytest.approx(
        figures["events"]
    )
    assert 10 < figures["bytes_per_node_per_second"] / 40 < 15  # about one update of each origin
    assert 20 < figures["peak_memory_mb"] < 20_000
    rounds = 40 * 20
    # Each round is one timer and up to three messages.
    assert rounds + 0.8 * rounds * 0.9 < figures["events"] < 4 * rounds
    assert figures["trace_hash"] == bench.exchange(nodes=40, seconds=20, loss=0.2)["trace_hash"]


@pytest.mark.parametrize(
    ("loss", "events_per_round"), [(0.0, 4.0), (0.2, 1 + 0.8 + 0.64 + 0.512), (1.0, 1.0)]
)
def test_clock_benchmark_fires_as_many_events_as_an_exchange(
    loss: float, events_per_round: float
) -> None:
    figures = bench.clock(nodes=100, seconds=50, loss=loss)
    assert figures["events"] == pytest.approx(100 * 50 * events_per_round, rel=0.03)
    assert_time_per_event_adds_up(figures)


def test_store_benchmark_writes_every_row_in_both_modes(tmp_path: Path) -> None:
    figures = bench.store(nodes=5, seconds=4, folder=tmp_path)
    assert figures["row_by_row"]["commits"] == 5 * 4 + 1  # and the end of the run
    assert figures["batched"]["commits"] < 5
    assert figures["rows"] == 20
    for name in ("batched", "row_by_row"):
        with Store(tmp_path / f"{name}.db", readonly=True) as stored:
            rows = stored.rows(1, "node_sample")
        assert sorted(zip(rows["t"].tolist(), rows["node"].tolist(), strict=True)) == [
            (float(t), n) for t in range(4) for n in range(5)
        ]


def test_exchange_benchmark_has_latencies_from_10_to_100_ms(monkeypatch) -> None:
    monkeypatch.setattr(bench, "LinkModel", spy := Mock(wraps=bench.LinkModel))
    bench.exchange(nodes=4, seconds=1, loss=0)
    assert spy.call_args.args[0] == (UNIFORM, 10_000_000, 90_000_000)  # the start and the width


@pytest.mark.parametrize("name", ["exchange", "clock", "store"])
def test_command_prints_a_line_for_each_figure_and_times_only_the_run(name, monkeypatch) -> None:
    monkeypatch.setattr(bench, "time", Mock(perf_counter=count(100, 1.5).__next__))
    lines = invoke("bench", name, "--nodes", 3, "--seconds", 1).output.splitlines()
    times = [line for line in lines if re.search(r"wall.seconds\W+1\.5\b", line)]
    assert len(times) == (2 if name == "store" else 1) and gc.isenabled()
