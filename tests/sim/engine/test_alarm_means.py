"""An alarm does not move the mean of what a machine and its peers show."""

from dataclasses import replace

import numpy as np
import pytest

from benchmarks.gossip.alarm_means import (
    PERIODS,
    ROWS_PER_SECOND,
    Load,
    build_cluster,
    draw_cpu,
    draw_network,
    measure,
)
from priomon_core.config import SECOND
from priomon_core.metrics import CPU
from priomon_results.stats.quantiles import median
from priomon_sim.engine.node_facts import NodeFacts

SEEDS = range(200, 206)
WATCHED = replace(CPU, alarm=80.0)


def repeat_job(*phases):
    """Return a load from the seconds and the value of each phase."""
    rows = [np.full(round(seconds * ROWS_PER_SECOND), value, float) for seconds, value in phases]
    return Load(WATCHED, np.tile(np.concatenate(rows), 20))


@pytest.mark.verify
@pytest.mark.parametrize("period", PERIODS[::-1])
def test_mean_of_a_random_cpu_load_stays(period):
    runs = [measure(draw_cpu(seed), period, seed) for seed in SEEDS]
    own, peer = np.abs([(run.own - run.true, run.peer - run.true) for run in runs]).T
    assert median(own) <= 1.5 and max(own) <= 7.5
    assert median(peer) <= 3 and max(peer) <= 15


@pytest.mark.verify
@pytest.mark.parametrize("period", PERIODS[::-1])
def test_bytes_of_random_bursts_stay(period):
    runs = [measure(draw_network(seed), period, seed) for seed in SEEDS]
    assert median([abs(run.own / run.true - 1) for run in runs]) <= 0.15
    assert median([abs(run.peer / run.true - 1) for run in runs]) <= 0.15


@pytest.mark.essential
@pytest.mark.parametrize(
    ("period", "load"),
    [
        pytest.param(10, repeat_job((1, 100), (2.07, 5)), id="short bursts"),
        pytest.param(10, repeat_job((2, 100), (8, 65), (13, 5)), id="job with a tail"),
        pytest.param(60, repeat_job((2, 100), (8, 65), (87, 5)), id="rare job"),
    ],
)
def test_mean_of_a_regular_job_stays_within_the_bound(period, load):
    run = measure(load, period, seed=1, nodes=8)
    assert (run.own, run.peer) == pytest.approx((run.true, run.true), abs=CPU.bound)


@pytest.mark.parametrize(("budgets", "jobs"), [([10**7, 0], 12), ([0, 10**7], 30)], ids=str)
def test_follow_ups_leave_tokens_of_a_data_budget_to_the_alarms(budgets, jobs):
    load = repeat_job((100, 5), *[(3, 100), (3, 10), (3, 60), (3, 10)] * jobs)
    driver = build_cluster(load, 10, seed=1, nodes=2, facts=NodeFacts(budgets=budgets))
    slot, peer = driver.slots

    def view_at(seconds):
        driver.clock.run_to(seconds * SECOND)
        return CPU.value(driver.publications.levels[slot, driver.versions[peer, slot], 0])

    assert view_at(106) == 10
    assert all(view_at(103 + 12 * job) >= 80 > view_at(106 + 12 * job) for job in range(1, jobs))
