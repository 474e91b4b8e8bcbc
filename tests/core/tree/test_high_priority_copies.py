"""High priority buys a copy of each push, but only where copies help."""

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_core.tree.redundancy import CopyCredit

BURSTS = {"kind": "bursts", "lasts": "200 ms", "apart": "800 ms", "of": "link"}


def high_and_medium(**settings):
    """Run a small demo twice, and measure after the nodes have had time to try their copies."""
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
    assert high.lag_seconds["p99"] < 0.7 * medium.lag_seconds["p99"]
    assert high.within_bound["by_metric"]["cpu"] > medium.within_bound["by_metric"]["cpu"] + 0.03
    assert high.bytes_per_node_per_second > 1.3 * medium.bytes_per_node_per_second


@pytest.mark.verify
@pytest.mark.parametrize("loss", ["0%", "2%", BURSTS], ids=["none", "rare", "bursts"])
def test_high_priority_costs_little_more_where_copies_do_not_help(loss):
    high, medium = high_and_medium(network={"loss": loss})
    assert high.bytes_per_node_per_second < 1.15 * medium.bytes_per_node_per_second


@pytest.mark.parametrize(
    ("answers", "is_paused"),
    [([2, 1, 2, 1, 0, 1, 2], False), ([2] * 12 + [1], True), ([2, 2, 0, 2, 0, 1], True)],
    ids=["random loss", "rare loss", "bursts"],
)
def test_copies_pause_unless_they_often_overcome_a_loss(answers, is_paused):
    credit = CopyCredit()
    for count in answers * 10:
        credit.note_answers(count, 0)
    assert credit.is_paused(119 * SECOND) == is_paused
    assert not credit.is_paused(120 * SECOND)


def test_copies_get_a_trial_at_first_and_after_each_pause():
    credit = CopyCredit()
    for now in (0, 120 * SECOND):
        useless_copies = 0
        while not credit.is_paused(now) and useless_copies < 100:
            credit.note_answers(2, now)
            useless_copies += 1
        assert useless_copies == 20


def test_copies_pause_soon_after_a_long_time_of_loss_has_ended():
    credit = CopyCredit()
    for count in [1] * 1000 + [2] * 60:
        credit.note_answers(count, 0)
    assert credit.is_paused(0)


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
    assert run.delivery["p50"] <= 0.6
    assert run.lag_seconds["p99"] <= 1.2
    assert run.bytes_per_node_per_second <= 1400
