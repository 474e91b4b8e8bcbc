"""Tests `cluster --network kernel` with real agents."""

import json
import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

import priomon_sim as sim
from tests.lab.cli.test_cluster import has_live_rows
from tests.support.comparisons import compare_summaries
from tests.support.waiting import WAIT_SECONDS, until

pytestmark = [pytest.mark.verify, pytest.mark.usefixtures("kernel_network")]

# The nodes offer far more than their lines carry, so a busy machine does not change the traffic.
SCENARIO = """
nodes: 3
duration: 20 s
gossip: {strategy: scuttlebutt, period: 100 ms, sealed: true}
network: {latency: 5 ms, bandwidth: 4 kbit/s, queue: 2 kB}
filter: none
workload: {kind: synthetic}
measure: {after: 5 s, every: 2.5 s}
"""


@pytest.fixture
def command(tmp_path):
    scenario = tmp_path / "brief.yaml"
    scenario.write_text(SCENARIO)
    options = ["--network", "kernel", "--json", "-o", tmp_path]
    return [sys.executable, "-m", "priomon_lab", "cluster", scenario, *options]


@pytest.mark.essential
def test_traffic_matches_the_link_model_and_not_one_with_half_the_bandwidth(command, tmp_path):
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.stdout, result.stderr
    document = json.loads(result.stdout)
    verdicts = {row["measure"]: row["inside"] for row in document["comparison"]["rows"]}
    assert verdicts["bytes per node"] is True
    live = document["runs"][0]["live"]
    assert live["lost"]["queue"] > 0
    assert "netem" in Path(document["report"]).read_text("utf-8")

    halved = {"latency": "5 ms", "bandwidth": "2 kbit/s", "queue": "2 kB", "burst": "1500 B"}
    wrong = sim.run(tmp_path / "brief.yaml", network=halved, quiet=True).summary
    verdicts = {row.measure.name: row.inside for row in compare_summaries([wrong], [live])}
    assert verdicts["bytes per node"] is False


def namespace_of(process):
    return Path(f"/proc/{process}/ns/net").readlink()


def has_exited(process):
    with suppress(psutil.NoSuchProcess):
        return process.status() == psutil.STATUS_ZOMBIE
    return True


@pytest.mark.parametrize(("stop", "code"), [(signal.SIGINT, 130), (signal.SIGKILL, -9)])
def test_run_needs_no_privileges_and_leaves_nothing_behind(command, tmp_path, stop, code):
    if subprocess.run(["unshare", "--map-root-user", "true"]).returncode:
        pytest.skip("user namespaces are not allowed")
    if os.geteuid() == 0:
        command = ["setpriv", "--bounding-set", "-sys_admin,-net_admin", *command]
    with subprocess.Popen(
        [*command, "--set", "duration=10min", "--set", "measure.every=0.5s"]
    ) as process:
        try:
            until(lambda: process.poll() is not None or has_live_rows(tmp_path / "brief.db"))
            children = psutil.Process(process.pid).children(recursive=True)
            assert len(children) >= 3
            assert namespace_of(process.pid) != namespace_of("self")
            process.send_signal(stop)
            assert process.wait(WAIT_SECONDS) == code
        finally:
            process.kill()
    # Only these processes refer to the namespaces.
    until(lambda: all(map(has_exited, children)))
