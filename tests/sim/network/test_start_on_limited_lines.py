"""A cold start does not flood limited lines."""

from pathlib import Path
from statistics import fmean

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import build_simulation

DEMO = Path(__file__).parents[3] / "scenarios" / "loss20-calm.yaml"


@pytest.mark.essential
def test_start_leaves_most_nodes_without_a_rate_limit():
    scenario = sim.load(DEMO, nodes=40, seed=1, network={"bandwidth": "48 kbit/s"})
    driver = build_simulation(scenario).driver
    driver.clock.run_to(6 * SECOND)
    assert sum(node.congestion.rate > 0 for node in driver.nodes) <= 12
    assert fmean(node.replica.roster_size for node in driver.nodes) > 38


@pytest.mark.parametrize(
    ("nodes", "remote", "line", "seed"),
    [
        pytest.param(60, 30, "64 kbit/s", 31, marks=pytest.mark.essential),
        *(pytest.param(60, 30, "48 kbit/s", seed, marks=pytest.mark.verify) for seed in (32, 33)),
        *(pytest.param(70, 40, "64 kbit/s", seed, marks=pytest.mark.verify) for seed in (34, 35)),
    ],
)
def test_site_behind_a_slow_line_starts_in_seconds(nodes, remote, line, seed):
    site = {"nodes": remote, "latency": "20 ms", "bandwidth": line}
    scenario = sim.load(
        nodes=nodes,
        seed=seed,
        start="seed",
        duration="12 s",
        network={"latency": "1 ms"},
        topology={"kind": "sites", "remote": [site]},
    )
    driver = build_simulation(scenario).driver
    for second in range(1, 13):
        driver.clock.run_to(second * SECOND)
        if (known := min(node.replica.roster_size for node in driver.nodes)) == nodes:
            break
    assert known == nodes


@pytest.mark.verify
def test_large_cluster_on_limited_lines_converges_and_delivers_its_alarms():
    settings = {"nodes": 400, "network": {"bandwidth": "256 kbit/s"}, "quiet": True}
    summaries = [sim.run(DEMO, seed=seed, **settings).summary for seed in (1, 2, 3)]
    assert fmean(summary["convergence_seconds"] for summary in summaries) <= 20
    assert fmean(summary["truth"]["alarms"]["in_time"] for summary in summaries) >= 0.9
    assert not any(summary["detection"]["accused"]["death"] for summary in summaries)
