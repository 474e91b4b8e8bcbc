"""Measure the convergence time of loss20-calm.yaml: after a cold start, and for a new node.

python -m benchmarks.gossip.convergence
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from benchmarks.tables import format_table
from priomon_core.config import SECOND
from priomon_results.stats.quantiles import median
from priomon_sim.engine.driver import Driver
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import load

SCENARIO = Path(__file__).parents[2] / "scenarios/loss20-calm.yaml"
SEEDS = (1, 2, 3)
NEWCOMERS = range(0, 1000, 83)
SETTLED = 30  # seconds
STEP = SECOND // 20


def build_cluster(seed: int) -> Driver:
    """Return the scenario's nodes before they have met."""
    return build_simulation(load(SCENARIO, [("seed", str(seed))])).driver


def seconds_until(driver: Driver, condition: Callable[[], bool]) -> float:
    """Run until `condition` holds, and return how long that took."""
    started = driver.now
    while not condition():
        driver.clock.run_to(driver.now + STEP)
    return (driver.now - started) / SECOND


def cold_start(seed: int) -> tuple[float, float]:
    """Return the seconds until coverage reaches 99% and 100%."""
    driver = build_cluster(seed)
    nearly = seconds_until(driver, lambda: (driver.versions > 0).mean() >= 0.99)
    return nearly, nearly + seconds_until(driver, lambda: (driver.versions > 0).all())


def join(driver: Driver, node: int) -> tuple[float, float]:
    """Start `node`. Return the seconds until it knows all nodes, and until all nodes know it."""
    driver.start(node, 1)
    knows = seconds_until(driver, lambda: (driver.versions[node] > 0).sum() >= sum(driver.running))
    later = seconds_until(driver, lambda: (driver.versions[driver.running, node] > 0).all())
    return knows, knows + later


def main() -> None:
    nearly, fully = zip(*map(cold_start, SEEDS), strict=True)
    driver = build_cluster(SEEDS[0])
    for node in NEWCOMERS:
        driver.stop(node)
    driver.clock.run_to(SETTLED * SECOND)
    knows, known = zip(*(join(driver, node) for node in NEWCOMERS), strict=True)
    events = {
        "After a cold start, coverage reaches 99%": nearly,
        "After a cold start, every node knows every other": fully,
        "A new node knows all others": knows,
        "All others know a new node": known,
    }
    rows = [
        (name, f"{median(times):.1f} s", f"{max(times):.1f} s") for name, times in events.items()
    ]
    print(format_table(("Event", "Median", "Maximum"), rows))


if __name__ == "__main__":
    main()
