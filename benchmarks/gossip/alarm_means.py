"""Measure how far an alarm moves the mean of what a machine and its peers show.

python -m benchmarks.gossip.alarm_means [--loads 80] [--first-seed 1000] [--loss 0.2]

One of 30 simulated nodes has a random load with an alarm, and the others are idle. The reference is
the plain mean of the load's rows. "Peer" is the node whose view is furthest from that. To save
time, the network loads run on four nodes.
"""

from __future__ import annotations

import argparse
from dataclasses import replace
from functools import cache
from pathlib import Path
from random import Random
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from benchmarks.tables import format_table
from priomon_core.alarm_checks import DEFAULT_ALARM_EVERY_NS
from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import CPU, NETWORK, Metric
from priomon_core.strategy import create_strategy
from priomon_results.stats.quantiles import quantile
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.traffic import DeliveryLog
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.inputs.row_means import Averaging
from priomon_sim.network.links import LinkModel, Links, Loss
from tests.support.delays import constant

WORKSTATION = Path(__file__).parents[2] / "scenarios/traces/workstation.csv.gz"
PERIODS = (1, 10, 60)
ROWS_PER_SECOND = 16
LOAD_SECONDS = 1800
MIN_SECONDS = 600  # a load is cut to this time, or to 30 periods if that is longer
WARM_UP_PERIODS = 4
HEADINGS = ("Period", "CPU, own", "CPU, peer", "Network, own", "Network, peer")


class Load(NamedTuple):
    """A metric with an alarm, and its true values, which repeat."""

    metric: Metric
    rows: NDArray[np.float64]


class Shown(NamedTuple):
    """The means of a run, and its traffic in B/s per node."""

    true: float
    own: float
    peer: float
    traffic: float


@cache
def _read_workstation(column: str) -> NDArray[np.float64]:
    rows = np.genfromtxt(WORKSTATION, delimiter=",", names=True)[column]
    return np.repeat(rows, ROWS_PER_SECOND)


def _draw_jobs(random: Random, usual: float, peak: float, tail: float) -> NDArray[np.float64]:
    """Return regular bursts of the value `peak`. In half of the loads, a `tail` follows each."""
    every = random.choice([3, 5, 13, 30, 100, 300]) * random.uniform(1, 1.3)
    peak_ends = random.uniform(0.3, min(every / 2, 6))
    tail_ends = peak_ends + random.choice([0, random.uniform(0, every / 3)])
    times = np.arange(LOAD_SECONDS * ROWS_PER_SECOND) / ROWS_PER_SECOND % every
    return np.select([times < peak_ends, times < tail_ends], [peak, tail], usual)


def draw_cpu(seed: int) -> Load:
    """Return bursts or dips of the CPU, or for every eighth seed the recorded workstation."""
    random = Random(f"{seed} cpu")
    metric = replace(CPU, alarm=random.uniform(15, 92))
    if seed % 8 == 0:
        return Load(metric, _read_workstation("cpu_percent"))
    usual, peak = random.choice([(5, 100), (5, 100), (95, 5)])
    return Load(metric, _draw_jobs(random, usual, peak, random.uniform(20, 70)))


def draw_network(seed: int) -> Load:
    """Return bursts of traffic, or for every eighth seed the recorded workstation."""
    random = Random(f"{seed} network")
    peak = 10 ** random.uniform(6, 8)
    metric = replace(NETWORK, alarm=peak * random.uniform(0.05, 0.9), lasting_error=3.0)
    if seed % 8 == 0:
        return Load(metric, _read_workstation("network_bytes_per_second"))
    return Load(metric, _draw_jobs(random, 50_000, peak, peak * random.uniform(0.02, 0.5)))


def build_cluster(
    load: Load, period: int, seed: int, nodes: int = 30, loss: float = 0, **options: Any
) -> Driver:
    """Return a cluster in which the first node has the load. `options` are those of `Driver`."""
    series = [load.rows[:, None], *[np.zeros((1, 1))] * (nodes - 1)]
    driver = Driver(
        Clock(),
        [load.metric],
        GossipSettings(period=period * SECOND),
        create_strategy,
        [[peer for peer in range(nodes) if peer != node] for node in range(nodes)],
        Links(nodes, seed, LinkModel(constant(SECOND // 50), Loss(loss))),
        TrueValues(series, SECOND // ROWS_PER_SECOND, averaging=Averaging((0,), ROWS_PER_SECOND)),
        period * SECOND,
        seed,
        alarm_every=DEFAULT_ALARM_EVERY_NS,
        **options,
    )
    for idle in driver.nodes[1:]:
        idle.checks.indexes.clear()  # their checks would take most of the time, and find nothing
    driver.introduce_all()
    return driver


def measure(load: Load, period: int, seed: int, **options: Any) -> Shown:
    """Play a load once, after a warm-up. `options` are those of `build_cluster`."""
    load = load._replace(rows=load.rows[: max(MIN_SECONDS, 30 * period) * ROWS_PER_SECOND])
    driver = build_cluster(load, period, seed, **options)
    nodes, slot, log = len(driver.nodes), driver.slots[0], driver.publications
    batches: list[NDArray[np.int64]] = []
    held = np.zeros((nodes, 1), np.int32)
    deliveries = DeliveryLog([slot], held, lambda rows: batches.append(rows.copy()))
    driver.delivery_logs.append(deliveries)
    seconds = len(load.rows) // ROWS_PER_SECOND
    start = WARM_UP_PERIODS * period * SECOND
    end = start + seconds * SECOND
    driver.clock.run_to(start)
    sent_before = sum(driver.traffic.bytes_sent)
    driver.clock.run_to(end)
    deliveries.flush()

    versions = np.arange(log.newest[slot] + 1)
    values = np.array([load.metric.value(level) for level in log.levels[slot, versions, 0]])

    def average(times: NDArray[np.int64], versions: NDArray[np.int64]) -> float:
        durations = np.diff(np.clip([0, *times, end], start, end))
        return float(np.average(values[[1, *versions]], weights=durations))

    at, observer, _, version, *_ = np.vstack(batches).T
    views = [average(at[observer == node], version[observer == node]) for node in range(1, nodes)]
    true = float(load.rows.mean())
    return Shown(
        true,
        own=average(log.times[slot, versions], versions),
        peer=max(views, key=lambda view: abs(view - true)),
        traffic=(sum(driver.traffic.bytes_sent) - sent_before) / nodes / seconds,
    )


def _format_quantiles(values: list[float], *shares: float) -> str:
    return "; ".join(f"{quantile(values, share):.2f}" for share in shares)


def _measure_row(period: int, seeds: range, loss: float) -> list[str]:
    cpu = [measure(draw_cpu(seed), period, seed, loss=loss) for seed in seeds]
    network = [measure(draw_network(seed), period, seed, nodes=4, loss=loss) for seed in seeds]
    return [
        f"{period} s",
        _format_quantiles([abs(run.own - run.true) for run in cpu], 0.5, 0.95),
        _format_quantiles([abs(run.peer - run.true) for run in cpu], 0.5, 0.95),
        _format_quantiles([run.own / run.true for run in network], 0.05, 0.5, 0.95),
        _format_quantiles([run.peer / run.true for run in network], 0.05, 0.5, 0.95),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--loads", type=int, default=80)
    parser.add_argument("--first-seed", type=int, default=1000)
    parser.add_argument("--loss", type=float, default=0)
    arguments = parser.parse_args()
    seeds = range(arguments.first_seed, arguments.first_seed + arguments.loads)
    print("CPU: the error of the mean in points (median; 95th percentile).", end=" ")
    print("Network: bytes shown per byte sent (5th percentile; median; 95th percentile).\n")
    print(format_table(HEADINGS, [_measure_row(each, seeds, arguments.loss) for each in PERIODS]))


if __name__ == "__main__":
    main()
