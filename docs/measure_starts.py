"""Measures how soon nodes know all others, in the cluster of scenarios/loss20.yaml: python
docs/measure_starts.py

First all nodes start together, then newcomers come one after the other.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from priomon_core.config import SECOND
from priomon_results.stats.quantiles import median
from priomon_sim.engine.driver import Driver
from priomon_sim.runner.build import build_simulation
from priomon_sim.scenario.document import load

SCENARIO = Path(__file__).parents[1] / "scenarios/loss20.yaml"
SEEDS = (1, 2, 3)
NEWCOMERS = range(0, 1000, 83)
SETTLED = 30  # seconds
STEP = SECOND // 20


def cluster(seed: int) -> Driver:
    """The nodes of the scenario, which know nothing yet."""
    return build_simulation(load(SCENARIO, [("seed", str(seed))])).driver


def seconds_until(driver: Driver, true: Callable[[], bool]) -> float:
    """Let time pass until something holds; returns how long that took."""
    began = driver.now
    while not true():
        driver.clock.run_to(driver.now + STEP)
    return (driver.now - began) / SECOND


def starts() -> None:
    """Print when nodes that start together know all others."""
    most, whole = [], []
    for seed in SEEDS:
        driver = cluster(seed)
        most.append(
            seconds_until(driver, lambda driver=driver: (driver.versions > 0).mean() >= 0.99)
        )  # type: ignore[misc]
        whole.append(
            most[-1] + seconds_until(driver, lambda driver=driver: (driver.versions > 0).all())
        )  # type: ignore[misc]
    print(
        f"all start together: 99 % is known after {median(most):.1f} s, "
        f"all to all after {median(whole):.1f} s (at most {max(whole):.1f} s)"
    )


def newcomers() -> None:
    """Print when a newcomer knows all others, and when all know it."""
    driver = cluster(SEEDS[0])
    for node in NEWCOMERS:
        driver.stop(node)
    driver.clock.run_to(SETTLED * SECOND)
    knows, known = [], []
    for node in NEWCOMERS:
        driver.start(node, 1)
        knows.append(
            seconds_until(
                driver, lambda node=node: (driver.versions[node] > 0).sum() >= sum(driver.running)
            )
        )  # type: ignore[misc]
        known.append(
            knows[-1]
            + seconds_until(
                driver, lambda node=node: (driver.versions[driver.running, node] > 0).all()
            )
        )  # type: ignore[misc]
    print(
        f"a newcomer: knows all after {median(knows):.1f} s (at most {max(knows):.1f} s), "
        f"is known to all after {median(known):.1f} s"
    )


if __name__ == "__main__":
    starts()
    newcomers()
