"""A cold start does not flood limited lines."""

from pathlib import Path
from statistics import fmean

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import build_simulation

DEMO = Path(__file__).parents[3] / "scenarios" / "loss20.yaml"


@pytest.mark.essential
def test_start_leaves_most_nodes_without_a_rate_limit():
    scenario = sim.load(DEMO, nodes=40, seed=1, network={"bandwidth": "48 kbit/s"})
    driver = build_simulation(scenario).driver
    driver.clock.run_to(6 * SECOND)
    assert sum(node.congestion.rate > 0 for node in driver.nodes) <= 12
    assert fmean(node.replica.roster_size for node in driver.nodes) > 38


@pytest.mark.verify
def test_large_cluster_on_limited_lines_converges_and_delivers_its_alarms():
    settings = {"nodes": 400, "network": {"bandwidth": "256 kbit/s"}, "quiet": True}
    summaries = [sim.run(DEMO, seed=seed, **settings).summary for seed in (1, 2, 3)]
    assert fmean(summary["convergence_seconds"] for summary in summaries) <= 20
    assert fmean(summary["truth"]["alarms"]["in_time"] for summary in summaries) >= 0.9
    assert not any(summary["detection"]["accused"]["death"] for summary in summaries)
