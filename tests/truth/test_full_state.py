"""Tests that full-state gossip converges in as many rounds as theory predicts.

The reference gives means of a few runs in steps of 0.05, and is assumed to be off by at most 0.15.
Nearly all runs of one setting end in one of two adjacent rounds, so the standard deviation of a run
is at most 0.5.
"""

from collections.abc import Callable
from math import sqrt

import numpy as np
import pytest

from priomon_sim.engine.driver import Driver, StrategyFactory

RUNS = {50: 30, 100: 24, 300: 8, 1000: 4}
REFERENCE_ERROR = 0.15
DEVIATION = 0.5

Cluster = Callable[..., Driver]
Strategies = dict[str, StrategyFactory]


def rounds(driver: Driver, together: bool) -> int:
    """Return the round after which every node knows every other."""
    period = driver.settings.period
    for number in range(1, 100):
        driver.clock.run_to(number * period + (period // 2 if together else -1))
        if driver.versions.all():
            return number
    raise AssertionError("the cluster did not converge")


def mean_rounds(
    cluster: Cluster, strategy: StrategyFactory, row: dict[str, str], together: bool
) -> tuple[float, float]:
    """Return the mean number of rounds, and the tolerance for comparing it."""
    nodes, fanout = int(row["n"]), int(row["fanout"])
    found = [
        rounds(cluster(strategy, nodes, seed, together, fanout=fanout), together)
        for seed in range(RUNS[nodes])
    ]
    print(
        f"\n{strategy.__name__:12} n={nodes:4} fan-out {fanout}: {np.mean(found):.2f} rounds",
        end="",
    )
    return float(np.mean(found)), REFERENCE_ERROR + 3 * DEVIATION / sqrt(len(found))


@pytest.mark.reference("full_state_rounds.csv", sample=1)
def test_convergence_with_synchronous_rounds_matches_the_reference_model(
    row: dict[str, str], cluster: Cluster, strategies: Strategies
) -> None:
    mean, tolerance = mean_rounds(cluster, strategies["pushpull"], row, together=True)
    assert mean == pytest.approx(float(row["sync_rounds"]), abs=tolerance)


@pytest.mark.reference("full_state_rounds.csv", sample=1)
def test_convergence_with_sequential_contacts_matches_the_reference_model(
    row: dict[str, str], cluster: Cluster, strategies: Strategies
) -> None:
    mean, tolerance = mean_rounds(cluster, strategies["in turn"], row, together=False)
    assert mean == pytest.approx(float(row["async_rounds"]), abs=tolerance)


@pytest.mark.reference("full_state_rounds.csv", sample=1)
def test_scuttlebutt_convergence_lies_between_the_sequential_and_synchronous_models(
    row: dict[str, str], cluster: Cluster, strategies: Strategies
) -> None:
    """Its nodes act one after another, but the contacts of one node's round are simultaneous."""
    mean, tolerance = mean_rounds(cluster, strategies["scuttlebutt"], row, together=False)
    assert float(row["async_rounds"]) - tolerance <= mean <= float(row["sync_rounds"])
