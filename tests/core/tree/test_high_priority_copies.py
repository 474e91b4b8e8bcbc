"""High priority buys copies of pushes, in proportion to the loss."""

from random import Random

import pytest

import priomon_sim as sim
from priomon_core.tree.redundancy import LossLevel


def high_and_medium(**settings):
    """Run a small demo twice, and measure after the nodes have had time to measure the loss."""
    return [
        sim.run(
            "scenarios/loss20.yaml",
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
@pytest.mark.parametrize("loss", ["0%", "2%"], ids=["none", "rare"])
def test_high_priority_costs_little_more_where_copies_do_not_help(loss):
    high, medium = high_and_medium(network={"loss": loss})
    assert high.bytes_per_node_per_second < 1.15 * medium.bytes_per_node_per_second


def run_pushes(level, loss, count, random):
    """Send pushes with as many copies as the level says, and return the level after each."""
    levels = []
    is_lost = False
    for _ in range(count):
        copies = level.level
        level.note_push(copies, is_resent=is_lost)
        is_lost = random.random() < loss ** (copies + 1)
        levels.append(level.level)
    return levels


@pytest.mark.parametrize(("loss", "copies"), [(0, 0), (0.02, 0), (0.12, 1), (0.3, 2)])
def test_copies_follow_the_loss_that_they_hide(loss, copies):
    levels = run_pushes(LossLevel(), loss, 5000, Random(1))
    assert levels.count(copies) > 0.6 * len(levels)
    assert abs(sum(levels) / len(levels) - copies) < 0.4


def test_copies_end_after_a_long_time_of_loss():
    level, random = LossLevel(), Random(1)
    assert run_pushes(level, 0.4, 5000, random)[-1] == 2
    assert run_pushes(level, 0, 3000, random)[-1] == 0


@pytest.mark.verify
def test_demo_with_200_nodes_is_fresh_and_cheap():
    measure = {"after": "20 s", "spread_origins": 32}
    run = sim.run(
        "scenarios/loss20.yaml",
        nodes=200,
        duration="47 s",
        gossip={"sealed": False},
        measure=measure,
        quiet=True,
    )
    assert run.within_bound["by_metric"]["cpu"] >= 0.81
    assert run.delivery["p50"] <= 0.65  # 0.54 to 0.63 s over five seeds
    assert run.lag_seconds["p99"] <= 1.7
    assert run.bytes_per_node_per_second <= 900
