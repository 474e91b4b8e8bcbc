"""Simulate shops that reach only their hubs, and compare them with an open network.

Usage: python -m benchmarks.failures.firewalls [--nodes N ...] [--seed SEED]

Each row has the worst of four runs: with one and two hubs, and with 0 and 3% packet loss.
"""

from __future__ import annotations

import argparse
import math
from itertools import product
from typing import Any, NamedTuple

import priomon_sim as sim
from benchmarks.tables import format_table

# In periods. Traffic is measured between the first two, and the reads follow the crash.
WARM_UP, CRASH, READS, END = 60, 130, 160, 170
READ_COUNT = 30
HEADINGS = (
    *("Nodes", "Period", "False deaths", "Mean traffic", "Busiest node", "Lag p99"),
    *("Slowest alarm", "Crash known to all", "Failed reads"),
)


class Figures(NamedTuple):
    """The results of one run. More is worse in each."""

    false_deaths: float
    traffic: float
    busiest: float
    lag: float
    alarm: float
    crash: float
    failed_reads: float


def measure(nodes: int, period: int, hubs: int, loss: str, seed: int, is_open: bool) -> Figures:
    """Run a cluster in which three shops raise an alarm, one crashes, and one reads."""
    spike = {"kind": "spike", "metric": "memory", "value": 99.9, "exact": False}
    faults: list[dict[str, Any]] = [
        spike | {"at": (WARM_UP + 15.3 * shop) * period, "nodes": f"shops-{shop}"}
        for shop in (1, 2, 3)
    ]
    result = sim.run(
        groups={
            "hubs": {"count": hubs},
            "shops": {"count": nodes - hubs, **({} if is_open else {"reaches": "hubs"})},
        },
        start="seed",
        seed=seed,
        duration=END * period,
        gossip={"period": period},
        network={"latency": "20 ms", "loss": loss},
        metrics={"memory": {"alarm": 99}},
        faults=[*faults, {"kind": "crash", "at": CRASH * period, "nodes": "shops-4"}],
        queries={
            "level": "majority",
            "from": "shops-5",
            "after": READS * period,
            "rate": READ_COUNT / (END - READS) / period,
        },
        measure={"after": WARM_UP * period, "every": 0.9 * period},
        quiet=True,
    )

    def ask(sql: str) -> float:
        (value,) = result.db.execute(sql).fetchone()
        return math.inf if value is None else float(value)

    rate = "(max(bytes_sent) - min(bytes_sent)) / (max(t) - min(t))"
    steady = f"t BETWEEN {WARM_UP * period} AND {CRASH * period}"
    return Figures(
        ask("SELECT count(*) FROM false_positive WHERE kind LIKE 'dea%'"),
        ask(f"SELECT {rate} FROM sample WHERE {steady}"),
        ask(f"SELECT {rate} FROM node_sample WHERE {steady} GROUP BY node ORDER BY 1 DESC"),
        ask("SELECT lag_p99_seconds FROM runs"),
        ask(f"SELECT max(coalesce(t99, 1e999)) FROM alarm WHERE {steady}"),
        ask("SELECT seconds_to_all FROM failures"),
        ask("SELECT sum(NOT ok) FROM query"),
    )


def measure_row(nodes: int, period: int, seed: int) -> list[str]:
    """Return the worst figures, with mean traffic and crashes relative to an open network."""
    runs = []
    for loss in ("0%", "3%"):
        base = measure(nodes, period, 2, loss, seed, is_open=True)
        for hubs in (1, 2):
            star = measure(nodes, period, hubs, loss, seed, is_open=False)
            traffic, crash = star.traffic / base.traffic, star.crash / base.crash
            runs.append(star._replace(traffic=traffic, crash=crash))
    worst = Figures(*map(max, *runs))
    return [
        *(str(nodes), f"{period} s", f"{worst.false_deaths:.0f}", f"{worst.traffic:.2f}x"),
        *(f"{worst.busiest / 1000:.1f} kB/s", f"{worst.lag:.1f} s", f"{worst.alarm:.1f} s"),
        *(f"{worst.crash:.1f}x", f"{worst.failed_reads:.0f}"),
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[12, 40, 100])
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    cases = product(options.nodes, (1, 10))
    print(format_table(HEADINGS, [measure_row(*case, options.seed) for case in cases]))


if __name__ == "__main__":
    main()
