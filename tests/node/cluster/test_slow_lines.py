"""Tests that slow network links are shown in the API, on the web page and in /metrics."""

from __future__ import annotations

import json
import shutil

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.line_reports import LineStatus
from priomon_core.state.identity import Address, Identity
from priomon_node.cluster.slow_lines import slow_lines
from priomon_node.web import prometheus
from tests.support.fake_agent import MACHINE, FakeAgent
from tests.support.namespaces import on_one_switch
from tests.support.two_sites import two_sites
from tests.support.waiting import until

PI = Identity("pi", 1, Address("10.0.0.2", 7946))


@pytest.fixture
def agent():
    agent = FakeAgent()
    agent.add_node(PI, 1, ((0, 1),))
    agent.node.lines = {PI.key: LineStatus(1000, is_bottleneck=True, behind=12 * SECOND)}
    return agent


def test_api_and_prometheus_metrics_show_the_slow_link_of_another_machine(agent):
    assert slow_lines(agent) == [
        {
            "node": "pi",
            "rate_bytes_per_second": 1000,
            "bottleneck": True,
            "overloaded": False,
            "behind_seconds": 12,
        }
    ]
    rows = [
        row.split()
        for row in "".join(prometheus.render_chunks(agent, {}, MACHINE)).splitlines()
        if row.startswith("priomon_line_")
    ]
    assert {name: float(value) for name, value in rows} == {
        'priomon_line_rate_bytes_per_second{node="pi"}': 1000,
        'priomon_line_bottleneck{node="pi"}': 1,
        'priomon_line_overloaded{node="pi"}': 0,
        'priomon_line_behind_seconds{node="pi"}': 12,
    }


@pytest.mark.verify
@pytest.mark.skipif(not shutil.which("tc"), reason="needs tc")
def test_real_agent_on_a_slow_link_is_reported_to_its_peers(tmp_path):
    names = ["a", "b", "c", "slow"]
    metrics = {
        f"n{i}": {"unit": "x", "bound": 0.001, "priority": "low", "file": "/proc/uptime"}
        for i in range(20)
    }
    (tmp_path / "agent.yaml").write_text(json.dumps({"metrics": metrics}))
    with on_one_switch(tmp_path, names) as machines:
        first, slow = machines[0], machines[-1]
        first.run(f"priomon keygen {tmp_path}/key")
        slow.run("tc qdisc add dev eth0 root tbf rate 2kbit burst 1600 limit 1600")
        options = f"--config {tmp_path}/agent.yaml --seeds 10.0.0.1"
        for i, machine in enumerate(machines, start=1):
            machine.environment["PRIOMON_KEY_FILE"] = f"{tmp_path}/key"
            machine.start(f"priomon run {options} --bind 10.0.0.{i}:7946 2>{tmp_path}/agent{i}.log")
        until(first.node_states)

        def bottlenecks():
            return [
                line["node"]
                for line in json.loads(first.run("priomon status --json"))["slow_lines"]
                if line["bottleneck"]
            ]

        until(lambda: "slow" in bottlenecks())
        until(lambda: "slow has a slow line" in first.run("priomon nodes"))
        until(lambda: first.node_states() == dict.fromkeys(names, "alive"))
        for i in range(1, len(names) + 1):
            log = (tmp_path / f"agent{i}.log").read_text()
            assert "node joined" in log
            assert "node died" not in log


@pytest.mark.verify
@pytest.mark.skipif(not shutil.which("tc"), reason="needs tc")
def test_real_agents_in_two_sites_on_a_slow_line_report_only_a_real_crash(tmp_path):
    with two_sites(tmp_path, size=3) as sites:
        assert all(direction["bytes"] > 1000 for direction in sites.line_statistics())
        assert sites.log_lines("node died") == []
        sites.crash_last_machine()
        assert all("west-3" in line for line in sites.log_lines("node died"))
