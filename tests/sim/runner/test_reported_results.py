"""Reported results that are compared with the truth of a small run."""

from pathlib import Path

import networkx as nx
import numpy as np
import pytest

import priomon_sim as sim
from priomon_sim.runner.building.replicas import plan_cluster
from tests.support import bare

RECORDING = Path(__file__).parents[3] / "scenarios/traces/workstation.csv.gz"


def run(**settings):
    return bare.run(**{"nodes": 4, "duration": "4 s", "quiet": True} | settings)


def test_error_of_a_rate_that_is_zero_is_zero():
    idle = {"kind": "synthetic", "network": {"model": "constant", "value": 0}}
    assert run(workload=idle).error["network"]["max"] == 0


def test_convergence_plot_follows_the_coverage_between_probes():
    settings = {"nodes": 60, "duration": "2 s", "network": {"latency": "80 ms", "loss": "20%"}}
    (panel,) = run(**settings).plot("convergence")._chart.panels
    drawn = panel.shapes[-1]
    for row in run(**settings, measure={"every": "250 ms"}).db["sample"].rows:
        assert np.interp(row["t"], drawn.x, drawn.y) == pytest.approx(row["coverage"], abs=0.05)


def test_partition_is_one_fault():
    assert run(faults=[{"kind": "partition", "at": "1 s", "nodes": 2}]).faults == 1


def test_links_are_described_in_bits_per_second():
    assert "16 kbit/s links" in str(run(network={"bandwidth": "2 kB/s"}))


def test_edge_with_a_bandwidth_uses_the_queue_of_the_network():
    graph = nx.Graph([(0, 1, {"bandwidth": "64 kbit/s"}), (1, 2, {})])
    small, large = (
        sim.load(topology=graph, duration="5 s", network={"queue": size}) for size in (4000, 8000)
    )
    assert plan_cluster(sim.load(**small.dump())).network.overrides[0, 1].queue == 4000
    assert small.hash != large.hash
