"""High priority buys copies of pushes, in proportion to the loss."""

from random import Random
from statistics import mean

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_core.tree.redundancy import Redundancy

BURSTS = {"kind": "bursts", "lasts": "200 ms", "apart": "800 ms", "of": "link"}


def high_and_medium(**settings):
    """Run a small demo twice, and measure after the nodes have had time to measure the loss."""
    return [
        sim.run(
            "scenarios/loss20-calm.yaml",
            nodes=24,
            duration="130 s",
            measure={"after": "70 s"},
            metrics={"cpu": {"priority": priority}},
            quiet=True,
            **settings,
        )
        for priority in ("high", "medium")
    ]


@pytest.mark.verify
def test_high_priority_is_fresher_and_costs_more_under_random_loss():
    high, medium = high_and_medium()
    assert high.lag_seconds["p99"] < 0.8 * medium.lag_seconds["p99"]
    assert high.within_bound["by_metric"]["cpu"] > medium.within_bound["by_metric"]["cpu"] + 0.03
    assert high.bytes_per_node_per_second > 1.1 * medium.bytes_per_node_per_second


@pytest.mark.verify
@pytest.mark.parametrize("loss", [BURSTS, "2%", "0%"], ids=["bursts", "rare", "none"])
def test_high_priority_costs_little_more_where_copies_do_not_help(loss):
    """At rare loss, the ratio of single seeds ranges from 1 to 1.2, so the limit is for a mean."""
    runs = [high_and_medium(network={"loss": loss}, seed=seed) for seed in range(1, 5)]
    high, medium = (
        [run.bytes_per_node_per_second for run in each] for each in zip(*runs, strict=True)
    )
    assert mean(high) < 1.15 * mean(medium)


def run_pushes(redundancy, loss, count, random, in_bursts=False, start=0):
    """Send a push in each second, and return how many copies each one got."""
    levels = []
    is_lost = False
    for second in range(start, start + count):
        copies = redundancy.count_high_copies(second * SECOND)
        redundancy.note_push(copies, is_lost)
        if copies:
            redundancy.note_high_push(is_lost, second * SECOND)
        is_lost = random.random() < loss ** (1 if in_bursts else copies + 1)
        levels.append(copies)
    return levels


@pytest.mark.parametrize(("loss", "copies"), [(0, 0), (0.02, 0), (0.12, 1), (0.3, 2)])
def test_copies_follow_the_loss_that_they_hide(loss, copies):
    levels = run_pushes(Redundancy(), loss, 5000, Random(1))
    assert levels.count(copies) > 0.6 * len(levels)
    assert abs(sum(levels) / len(levels) - copies) < 0.4


def test_copies_end_after_a_long_time_of_loss():
    redundancy, random = Redundancy(), Random(1)
    assert run_pushes(redundancy, 0.4, 5000, random)[-1] == 2
    assert run_pushes(redundancy, 0, 3000, random, start=5000)[-1] == 0


def test_copies_pause_in_bursts_of_loss_and_return_with_random_loss():
    redundancy, random = Redundancy(), Random(1)
    # A trial takes about 35 pushes, and a pause 120.
    assert run_pushes(redundancy, 0.2, 5000, random, in_bursts=True).count(0) > 0.7 * 5000
    assert redundancy.allows_critical_copies(5000 * SECOND)
    assert all(run_pushes(redundancy, 0.2, 500, random, start=5000)[200:])


@pytest.mark.verify
def test_demo_with_200_nodes_is_fresh_and_cheap():
    """The lag of single seeds ranges from 1.5 to 2 s, so the limits are for means."""
    settings = {"nodes": 200, "duration": "47 s", "gossip": {"sealed": False}, "quiet": True}
    settings["measure"] = {"after": "20 s", "spread_origins": 32}
    runs = [sim.run("scenarios/loss20-calm.yaml", seed=seed, **settings) for seed in range(1, 9)]
    assert mean(run.within_bound["by_metric"]["cpu"] for run in runs) >= 0.80
    assert mean(run.delivery["p50"] for run in runs) <= 0.65
    assert mean(run.lag_seconds["p99"] for run in runs) <= 1.7
    assert mean(run.bytes_per_node_per_second for run in runs) <= 900
