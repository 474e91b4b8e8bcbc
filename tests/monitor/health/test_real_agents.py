"""Tests facts, health, containers and the busiest processes with two agent processes."""

from contextlib import ExitStack
from urllib.request import Request, urlopen

import psutil
import pytest

from priomon_monitor.health.inspection.usage import Usage
from priomon_node.network.keys import Key
from tests.support.agent_process import Running
from tests.support.agent_server import run
from tests.support.fake_host import container, item
from tests.support.inspected_agent import report_as_root_service, start_inspecting_agent
from tests.support.passwords import reader_headers
from tests.support.secret_files import write_secret
from tests.support.waiting import until
from tests.support.webhook_server import WebhookServer, serving

pytestmark = pytest.mark.verify

BUSIEST = [Usage("process", "<b>postgres", 40.0, 10**9)]


def test_degraded_array_raises_an_alert_that_a_peer_can_show_and_accept(tmp_path):
    root = tmp_path / "nas"
    key_file = write_secret(tmp_path, Key.generate().text, "cluster.key")
    webhook = WebhookServer()
    # The test machine's own disks and memory must not raise alerts.
    settings = tmp_path / "agent.yaml"
    settings.touch(0o600)
    settings.write_text(
        "alerts: {disk_full: off, memory_full: off, alarm: off, down: off, not_measured: off}\n"
        f"notify: http://{webhook.address}/\n"
    )
    options = ["--config", str(settings), "--period", "0.5", "--key-file", str(key_file)]

    with ExitStack() as stack:
        stack.enter_context(serving(webhook))
        desk = Running(tmp_path, "desk", *options)
        stack.callback(desk.end)
        # Agents assume that their peers serve HTTP on the same port as they do.
        options += ["--bind", "127.0.0.2:0", "--http", f"127.0.0.2:{desk.http}"]
        report_as_root_service(root, [item("md", "md0")], BUSIEST)
        nas = start_inspecting_agent(root, "nas", *options, "--seeds", desk.address, is_quick=True)
        stack.callback(nas.end)

        def seen(key):
            return desk.nodes().get("nas", {}).get(key)

        assert until(lambda: seen("health"))["summary"] == "1 RAID array"
        assert 0 < until(lambda: seen("facts"))["memory_bytes"] <= psutil.virtual_memory().total
        processes = until(lambda: desk.get("/v1/busiest/nas")["busiest"]["cpu"])
        assert processes == [BUSIEST[0]._asdict()]

        degraded = item("md", "md0", "warning", "is degraded: 1 of 2 disks", damage=1)
        report_as_root_service(root, [degraded], BUSIEST)
        until(lambda: "md0 on nas is degraded: 1 of 2 disks" in _titles(webhook))

        # nas may have sent the notification. desk can resolve only an alert that it has seen fire.
        until(lambda: _array_alerts(desk) == [("firing", "condition")])
        url = f"http://127.0.0.1:{desk.http}"
        result = run("accept", "nas", "md0", "--url", url, "--key-file", str(key_file))
        assert result.exit_code == 0, result.output
        assert seen("health")["items"][0]["accepted"]
        until(lambda: _array_alerts(desk) == [("resolved", "accepted")])


def test_peer_lists_a_machines_containers_and_their_history_and_requires_one(tmp_path):
    root = tmp_path / "nas"
    key_file = write_secret(tmp_path, Key.generate().text, "cluster.key")
    options = ["--period", "0.5", "--key-file", str(key_file)]
    with ExitStack() as stack:
        desk = Running(tmp_path, "desk", *options)
        stack.callback(desk.end)
        options += ["--bind", "127.0.0.2:0", "--http", f"127.0.0.2:{desk.http}"]
        options += ["--seeds", desk.address, "--state-dir", str(tmp_path / "state")]
        items = [container("web"), container("db", "stopped")]
        report_as_root_service(root, items, usage=[Usage("container", "web", 12.5, 10**9)])
        stack.callback(start_inspecting_agent(root, "nas", *options, is_quick=True).end)

        def command(*words):
            url = f"http://127.0.0.1:{desk.http}"
            return run(*words, "--url", url, "--key-file", str(key_file)).output

        until(lambda: desk.nodes().get("nas", {}).get("health"))
        lines = [" ".join(line.split()) for line in command("show", "nas").splitlines()]
        expected = {
            "Health 2 containers (1 running, 1 stopped)",
            "db stopped - -",
            "web running 12.5% 1 GB",
        }
        assert expected <= set(lines)
        history = desk.get("/v1/container-history/nas?container=web&seconds=3600")["history"]
        assert len(history["times"]) == 12 and 12.5 in history["max_cpu_percent"]
        with urlopen(
            Request(f"http://127.0.0.2:{desk.http}/metrics", headers=reader_headers(key_file))
        ) as response:
            series = response.read().decode().splitlines()
        assert 'priomon_container_cpu_ratio{name="web"} 0.125' in series
        assert 'priomon_container_state{name="db",state="stopped"} 1' in series

        assert "now raises an alert" in command("require", "nas", "db")
        assert command("require").split()[3:] == ["nas", "container", "db"]
        (problem,) = until(lambda: desk.nodes()["nas"]["health"]["items"])
        assert problem["reason"] == "db is required, but is stopped."
        assert "no longer required" in command("require", "nas", "db", "--undo")
        assert "is not required" in command("require", "nas", "db", "--undo")
        until(lambda: not desk.nodes()["nas"]["health"]["items"])


def _array_alerts(agent):
    alerts = agent.get("/v1/alerts")["alerts"]
    return [(each["state"], each["reason"]) for each in alerts if each["rule"] == "array_degraded"]


def _titles(webhook):
    return [alert["title"] for body in webhook.bodies for alert in body["alerts"]]
