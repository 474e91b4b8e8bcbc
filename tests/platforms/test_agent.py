"""An agent on emulated Windows or 32-bit ARM joins an agent on Linux.

The tests share one cluster per system, and the last one ends it.
"""

import json
import re
from typing import NamedTuple

import psutil
import pytest

from tests.support.emulated import Machine, emulated_python
from tests.support.ports import free_port
from tests.support.waiting import WAIT_SECONDS
from tests.support.webhook_server import WebhookServer, serving


class Cluster(NamedTuple):
    linux: Machine
    guest: Machine
    webhook: WebhookServer


@pytest.fixture(
    scope="module",
    params=[
        pytest.param("windows", marks=pytest.mark.windows),
        pytest.param("arm", marks=pytest.mark.arm),
    ],
)
def cluster(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp(request.param)
    linux = Machine("linux", folder)
    guest = Machine(request.param, folder, emulated_python(request.param))
    webhook = WebhookServer()
    (guest.config / "queue").write_text("500")
    settings = {
        "metrics": {
            "queue": {"file": "queue", "unit": "jobs", "bound": 1},
            "answer": {"shell": "echo 42", "unit": "items", "bound": 1},
            "page": {"check": f"{linux.url}/healthz"},
            "port": {"check": f"127.0.0.1:{free_port()}"},
        },
        "scope": "machine",  # like psutil, ignore the memory limit of a container
        "check_networks": "loopback",
        "alerts": {"long_queue": {"metric": "queue", "above": 100, "for": "0 s"}},
        "notify": [f"http://{webhook.address}/hook"],  # the Linux agent has no channel
    }
    (guest.config / "agent.yaml").touch(0o600)
    (guest.config / "agent.yaml").write_text(json.dumps(settings))
    code = linux.save_invitation(uses=1)
    with serving(webhook), linux.agent("up"), guest.agent("join", linux.address, code):
        yield Cluster(linux, guest, webhook)


def value_on_linux(cluster, metric):
    """Wait until the Linux agent has a value of the guest, and return it."""

    def find():
        node = cluster.linux.node(cluster.guest.name) or {"metrics": {}}
        value = node["metrics"].get(metric, {}).get("value")
        return None if value is None else [value]

    return cluster.guest.until(find)[0]


def test_agent_runs_on_the_emulated_system(cluster):
    output = cluster.guest.run("-c", "import sys; print(sys.platform, sys.maxsize.bit_length())")
    assert (
        output.split() == {"windows": ["win32", "63"], "arm": ["linux", "31"]}[cluster.guest.name]
    )


def test_built_in_metrics_reach_the_linux_agent(cluster):
    assert 0 <= value_on_linux(cluster, "cpu") <= 100
    assert 0 < value_on_linux(cluster, "storage") <= 100
    assert value_on_linux(cluster, "network") >= 0
    memory = value_on_linux(cluster, "memory")
    assert memory == pytest.approx(psutil.virtual_memory().percent, abs=25)
    cluster.guest.until(lambda: cluster.guest.node("linux"))


def test_commands_and_checks_are_measured(cluster):
    assert value_on_linux(cluster, "answer") == pytest.approx(42, rel=0.2)
    cluster.guest.until(lambda: value_on_linux(cluster, "page") == 0)  # 0 means that it passes
    assert value_on_linux(cluster, "port") == 1
    assert value_on_linux(cluster, "queue") == pytest.approx(500, abs=1)


def test_facts_reach_the_linux_agent(cluster):
    guest = cluster.guest
    facts = guest.until(lambda: (cluster.linux.node(guest.name) or {}).get("facts"))
    assert re.match({"windows": "AMD64", "arm": "armv7"}[guest.name], facts["architecture"])
    assert facts["kernel"].startswith({"windows": "Windows", "arm": "Linux"}[guest.name])


def state_on_linux(cluster, check):
    return cluster.linux.get(f"/v1/checks/{check}")["check"]["state"]


def test_agent_probes_a_shared_check(cluster):
    linux, guest = cluster.linux, cluster.guest
    guest.until(lambda: linux.node(guest.name))
    options = ("--name", "site", "--every", "10s", "--nodes", guest.name)
    linux.priomon("check", "add", f"{linux.url}/healthz", *options)
    guest.until(lambda: state_on_linux(cluster, "site") == "up")


def test_job_reports_to_a_heartbeat_in_a_named_time_zone(cluster):
    linux, guest = cluster.linux, cluster.guest
    linux.priomon("heartbeat", "add", "job", "--cron", "0 3 * * *", "--timezone", "Asia/Tokyo")
    guest.until(lambda: guest.get("/v1/heartbeats")["heartbeats"])
    job = ["cmd", "/c", "exit"] if guest.name == "windows" else ["true"]
    assert "no agent confirmed" not in guest.priomon("heartbeat", "run", "job", "--", *job)
    guest.until(lambda: state_on_linux(cluster, "job") == "up")


def test_agent_sends_an_alert(cluster):
    def rules():
        return {alert["rule"] for body in cluster.webhook.bodies for alert in body["alerts"]}

    cluster.guest.until(lambda: "long_queue" in rules())


def test_page_and_prometheus_metrics_are_served(cluster):
    guest = cluster.guest
    guest.until(lambda: guest.node("linux"))
    assert "uPlot" in guest.fetch("/static/vendor/uPlot.iife.min.js")
    assert "linux" in guest.fetch("/text")
    assert "\nprocess_resident_memory_bytes " in guest.fetch("/metrics")


def test_client_commands_work(cluster):
    guest = cluster.guest
    guest.until(lambda: guest.node("linux"))
    assert "linux" in guest.priomon()
    assert "memory" in guest.priomon("history", "linux")
    assert "Settings reloaded" in guest.priomon("reload")


def test_agent_leaves_and_saves_its_state(cluster):
    guest = cluster.guest
    guest.priomon("leave")
    assert guest.process.wait(WAIT_SECONDS) == 0
    assert (guest.folder / "state/members.json").exists()
    problems = [line for line in guest.log if "Traceback" in line or "state directory" in line]
    assert not problems, "".join(guest.log)
