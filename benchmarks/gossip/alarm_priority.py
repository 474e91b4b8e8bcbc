"""Measure how soon a new alarm arrives in a storm and on a data budget, and what dropouts cost.

python -m benchmarks.gossip.alarm_priority [--seeds 2 3 11 12] [--only storm]

Each row shows the median over the seeds, and then every seed. All times are in seconds.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable, Generator, Sequence
from math import inf
from pathlib import Path
from random import Random
from typing import Any

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_core.budget.data_budget import MONTH
from priomon_core.config import SECOND
from priomon_results.stats.quantiles import median
from priomon_sim.runner.building.replicas import build_simulation

CALM, BUSY = 30, 97
CPU_ALARM, MEMORY_ALARM = 80, 90
BUDGET = 10_000_000  # bytes per month
STEADY = {"model": "constant", "value": CALM}
COMMON: dict[str, Any] = {
    "quiet": True,
    "metrics": {"cpu": {"alarm": CPU_ALARM}, "memory": {"alarm": MEMORY_ALARM}},
    "workload": dict.fromkeys(("cpu", "memory", "network", "storage"), STEADY),
    "measure": {"every": 59},
}
STORM_ALARMS = 12

Process = Generator[Any, Any, None]


def time_alarm(
    env: Any, cluster: Any, origin: str, observers: Sequence[str], delays: dict[str, float]
) -> Process:
    """Fill a node's memory, and store the time until all observers show that."""
    start, delays[origin] = env.now, inf
    cluster.set_value(origin, "memory", BUSY)
    for observer in observers:
        while cluster.view(observer, origin)["memory"] < MEMORY_ALARM:
            yield env.timeout(0.05)
    delays[origin] = env.now - start


def time_alarms_after_jobs(seed: int, jobs: int = 150) -> list[float]:
    """Return the delays of three devices' memory alarms, ten minutes after many CPU alarms."""
    servers, devices = ["node0", "node1"], ["node2", "node3", "node4"]
    delays: dict[str, float] = {}

    def work(env: Any, cluster: Any) -> Process:
        yield env.timeout(200)
        for cpu in [BUSY, CALM] * jobs:
            for device in devices:
                cluster.set_value(device, "cpu", cpu)
            yield env.timeout(4)
        yield env.timeout(600)
        for device in devices:
            env.process(time_alarm(env, cluster, device, servers, delays))
            yield env.timeout(37)

    data = {"budget": f"{BUDGET // 1000} kB/month", "nodes": ", ".join(devices)}
    settings = COMMON | {"data": data, "network": {"latency": "30 ms"}, "processes": [work]}
    sim.run(nodes=5, seed=seed, duration=8 * jobs + 1100, **settings)
    return list(delays.values())


def time_alarms_in_storm(
    seed: int, nodes: int, kbit: int, period: int, lasts: int = 90
) -> list[float]:
    """Return the delays of memory alarms while every CPU crosses its alarm about every 5 s."""
    random, start = Random(seed), max(60, 8 * period)
    delays: dict[str, float] = {}

    def flap(env: Any, cluster: Any) -> Process:
        busy: set[str] = set()
        yield env.timeout(start)
        for _ in range(lasts):
            for node in random.sample(cluster.nodes, nodes // 5):
                busy ^= {node}
                cluster.set_value(node, "cpu", BUSY if node in busy else CALM)
            yield env.timeout(1)

    def fill(env: Any, cluster: Any) -> Process:
        for index, origin in enumerate(random.sample(cluster.nodes, STORM_ALARMS)):
            yield env.timeout(start + (index + random.random()) * lasts / STORM_ALARMS - env.now)
            env.process(time_alarm(env, cluster, origin, cluster.nodes, delays))

    network = {"latency": "20 ms", "bandwidth": f"{kbit} kbit/s", "queue": "16 kB"}
    settings = COMMON | {"network": network, "gossip": {"period": period}, "start": "known"}
    sim.run(nodes=nodes, seed=seed, duration=start + lasts + 30, processes=[flap, fill], **settings)
    return list(delays.values())


def measure_spending(seed: int, has_nat: bool) -> list[float]:
    """Return what ten devices with dropouts spend in three hours, against their budget's rate."""
    devices = [f"node{index:02}" for index in range(2, 12)]
    start, end = 900, 3 * 3600
    loss = {"kind": "bursts", "lasts": "60 s", "apart": "20 min", "usual": "2%", "of": devices}
    scenario = sim.load(
        nodes=12,
        seed=seed,
        duration=end,
        data={"budget": f"{BUDGET // 1000} kB/month", "nodes": ", ".join(devices)},
        network={"latency": "50 ms", "loss": loss, "routers": devices if has_nat else []},
    )
    driver = build_simulation(scenario).driver
    spent = driver.traffic.budget_spent
    driver.clock.run_to(start * SECOND)
    before = {node: spent(node) for node in map(driver.generations.names.index, devices)}
    driver.clock.run_to(end * SECOND)
    allowed = BUDGET * (end - start) * SECOND / MONTH
    return [(spent(node) - earlier) / allowed for node, earlier in before.items()]


def time_alarms_under_loss(seed: int) -> float:
    """Return the median reaction time to the demo's alarms."""
    run = sim.run(Path(__file__).parents[2] / "scenarios/loss20-calm.yaml", seed=seed, quiet=True)
    return float(run.summary["truth"]["alarms"]["reaction_seconds"]["p50"])


def _median_in_large_storm(period: int) -> Callable[[int], float]:
    return lambda seed: median(time_alarms_in_storm(seed, 60, 16, period))


FIGURES: dict[str, Callable[[int], float]] = {
    "after 150 jobs, worst (s)": lambda seed: max(time_alarms_after_jobs(seed)),
    "storm of 40, 32 kbit/s, worst (s)": lambda seed: max(time_alarms_in_storm(seed, 40, 32, 10)),
    "storm of 60, 16 kbit/s, period 1 s, median (s)": _median_in_large_storm(1),
    "storm of 60, 16 kbit/s, period 10 s, median (s)": _median_in_large_storm(10),
    "storm of 60, 16 kbit/s, period 60 s, median (s)": _median_in_large_storm(60),
    "dropouts behind NAT, median spending": lambda seed: median(measure_spending(seed, True)),
    "dropouts without NAT, median spending": lambda seed: median(measure_spending(seed, False)),
    "loss20, median (s)": time_alarms_under_loss,
}


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, nargs="+", default=[2, 3, 11, 12])
    parser.add_argument("--only", nargs="+", default=[""], help="the rows with any of these words")
    options = parser.parse_args()
    rows = []
    for name, measure in FIGURES.items():
        if any(word in name for word in options.only):
            values = [measure(seed) for seed in options.seeds]
            rows.append((name, f"{median(values):.2f}", ", ".join(f"{v:.2f}" for v in values)))
    if not rows:
        parser.error("no row has these words")
    print(format_table(("Figure", "Median", "By seed"), rows))


if __name__ == "__main__":
    main()
