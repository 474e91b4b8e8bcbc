"""Tests `cluster --network real` on hosts with their own clocks and a network that is slow."""

import os
import shutil

import pytest

from benchmarks.live.hosts import Hosts
from priomon_results.store import Store
from tests.journeys.reader import ANY_VERDICT

pytestmark = [pytest.mark.verify, pytest.mark.linux]

SCENARIO = """
nodes: 3
duration: 8 s
gossip: {period: 500 ms}
network: {latency: 1 s, loss: 50%}
metrics: {cpu: {priority: critical, filter: none}}
workload: {kind: synthetic}
measure: {every: 1.9 s, after: 2 s}
"""
DELAY_SECONDS = 0.1
OFFSETS = [0, 2, -2]


def test_run_measures_the_network_and_the_clocks(tmp_path):
    if os.geteuid() or not (shutil.which("faketime") and shutil.which("ip")):
        pytest.skip("needs root, iproute2 and faketime")
    (tmp_path / "three.yaml").write_text(SCENARIO)
    with Hosts(tmp_path, 3, lambda source, target: DELAY_SECONDS) as hosts:
        for host, offset in enumerate(OFFSETS):
            hosts.start_agent(host, offset, ppm=100 * offset)
        process = hosts.start_cluster("three.yaml", "--network=real", "--seeds=1..2", "--output=.")
        output, _ = process.communicate()
    assert process.returncode in ANY_VERDICT and "report: " in output, output
    with Store(tmp_path / "three.db", readonly=True) as store:
        runs = store.runs()
    assert [run.mode for run in runs] == ["live", "sim"] * 2
    assert len({run.scenario_hash for run in runs}) == 1
    for run in runs:
        # The limits allow for a busy machine, but not for a delay that is applied twice.
        latency = run.summary["delivery"]["by_priority"]["critical"]["p50"]
        assert 0.8 * DELAY_SECONDS < latency < 1.9 * DELAY_SECONDS
    live = runs[0].summary
    assert live["examination"]["finding"] is None
    assert live["resolution"] == {"convergence": 0.2, "convergence time": 0.1}
    for host, agent in enumerate(live["agents"]):
        assert (agent["name"], agent["address"]) == (f"host{host}", f"10.0.1.{host + 1}:7946")
        assert agent["clock_offset_seconds"] == pytest.approx(OFFSETS[host], abs=0.05)
    report = (tmp_path / "report.html").read_text("utf-8")
    for text in ("Real network", "10.0.1.3:7946", "Not measured: bandwidth", "--network=real"):
        assert text in report
