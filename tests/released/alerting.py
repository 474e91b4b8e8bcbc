"""Freeze the state of a cluster that alerts: its configuration and its open incidents.

The snapshot's folder `alerting/` has:

    db-1/, db-2/, web-1/   state directories; web-1 was killed and reported as down
    config/                options.json, which `priomon up` saves
    root/                  db-1's fake root directory, with the files of the root service
    facts.yaml             the channel's port, the heartbeats' ping paths, and the alerts sent
"""

from __future__ import annotations

import json
import shutil
import time
import urllib.request
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import yaml

from tests.released import offer
from tests.support.waiting import until
from tests.support.webhook_server import WebhookServer, serving

if TYPE_CHECKING:
    from tests.released.make import Release

MACHINES = ("db-1", "db-2", "web-1", "old-1")
MDSTAT = "md0 : active raid1 sda1[0]\n      100 blocks [2/1] [U_]\n"
# Runs the root service once on the directory argv[1], and saves options in the directory argv[2].
ROOT_SERVICE = """
import sys
from pathlib import Path
from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.root_service import RootService
from priomon_node.cli.saved_options import AgentPaths, save_options
root, config = map(Path, sys.argv[1:])
save_options(AgentPaths(config, config), {"name": "db-1", "tags": "role=db", "data": "1GB/month"})
host = Host({}, root)
host.sleep = lambda seconds: sys.exit()
RootService(host).run()
"""
# Makes an agent inspect the directory `root` instead of the machine on which it runs.
INSPECT = """
from pathlib import Path
from priomon_monitor.health import wiring
from priomon_monitor.health.inspection.host import Host
wiring.Host = lambda environment, root: Host({{}}, Path({root!r}))
"""
# The rule and the subject's name of each incident that stays open.
OPEN_INCIDENTS = {
    ("down", "web-1"),
    ("long_queue", "db-1"),
    ("long_queue", "db-2"),
    ("array_degraded", "md0"),
    ("check_down", "shop"),
    ("heartbeat_failed", "backup"),
}
# The state names this address, so a test that uses the state must be able to listen on it.
CHANNEL_HOST = "127.0.89.1"


@dataclass(frozen=True)
class Cluster:
    """The agents of a release, whose first one gossips on `port`."""

    release: Release
    port: int

    def run(self, *words: str) -> str:
        """Run a command against the first agent, and return its output."""
        url = f"http://127.0.0.1:{self.port + 1}"
        return self.release.run("-m", "priomon_node", *words, "--url", url)

    def states(self) -> dict[str, str]:
        """Return the state of each machine that the first agent knows."""
        try:
            with offer.got(f"127.0.0.1:{self.port + 1}", "/v1/nodes") as answer:
                return {node["name"]: node["state"] for node in json.load(answer)["nodes"]}
        except OSError:
            return {}

    def add_heartbeat(self, name: str, ping: str, *schedule: str) -> str:
        """Add a heartbeat, ping it with the suffix `ping`, and return its ping path."""
        output = self.run("heartbeat", "add", name, *schedule)
        path = "/ping/" + output.partition("/ping/")[2].split()[0]
        urllib.request.urlopen(f"http://127.0.0.1:{self.port + 1}{path}{ping}").close()
        return path


def save_alerting_cluster(release: Release, port: int) -> None:
    """Run four agents on the eight ports from `port`, raise incidents, and save their state."""
    folder, cluster = release.folder / "alerting", Cluster(release, port)
    webhook = WebhookServer(CHANNEL_HOST, port)
    _run_root_service(release, folder)
    with serving(webhook), ExitStack() as stack:
        agents = {}
        for index, name in enumerate(MACHINES):
            root = folder / "root" if name == "db-1" else release.place / "empty"
            options = ["--check-networks", "loopback", "--state-dir", str(folder / name)]
            setup = INSPECT.format(root=str(root))
            agents[name] = stack.enter_context(
                release.agent(name, port + 2 * index, port, *options, setup=setup)
            )
        until(lambda: cluster.states() == dict.fromkeys(MACHINES, "alive"))
        time.sleep(3)  # until they are members
        agents["old-1"].terminate()
        until(lambda: cluster.states()["old-1"] == "left")
        time.sleep(3)  # until the registry of members has noticed that too
        cluster.run("forget", "old-1")
        pings = _configure(cluster, webhook)
        agents["web-1"].kill()
        until(lambda: reported(webhook) >= OPEN_INCIDENTS)
        time.sleep(5)  # until both agents have saved the record of these notifications
    shutil.rmtree(folder / "old-1")
    for file in folder.glob("*/history.db*"):  # state/ has a history
        file.unlink()
    facts = {"channel_port": webhook.server_port, "pings": pings, "sent": _alerts(webhook)}
    (folder / "facts.yaml").write_text(yaml.safe_dump(facts, sort_keys=False))


def _run_root_service(release: Release, folder: Path) -> None:
    root = folder / "root"
    for name in ("proc", "run/priomon-inspect", "var/lib/priomon-inspect"):
        (root / name).mkdir(parents=True)
    (root / "proc/mdstat").write_text(MDSTAT)
    release.run("-c", ROOT_SERVICE, root, folder / "config")


def _configure(cluster: Cluster, webhook: WebhookServer) -> dict[str, str]:
    """Add each kind of configuration, and return the ping path of each heartbeat."""
    removed = f"http://{webhook.address}/removed"
    cluster.run("alerts", "notify", removed)
    cluster.run("alerts", "notify", removed, "--remove")
    cluster.run("alerts", "notify", f"http://{webhook.address}/hook")
    for rule in ("disk_full", "memory_full", "alarm", "not_measured"):
        cluster.run("alerts", "rule", rule, "off")
    cluster.run("alerts", "silence", "db-2", "--rule", "down", "--for", "365d", "--reason", "move")
    cluster.run("check", "add", webhook.address, "--name", "port", "--every", "10s")
    # This check fails, because the server's home page is broken.
    cluster.run("check", "add", f"http://{webhook.address}/", "--name", "shop", "--every", "10s")
    return {
        "backup": cluster.add_heartbeat("backup", "/fail", "--every", "300d"),
        "report": cluster.add_heartbeat("report", "", "--cron", "0 3 1 1 *"),
    }


def _alerts(webhook: WebhookServer) -> list[offer.Json]:
    return [alert for body in webhook.bodies for alert in body["alerts"]]


def reported(webhook: WebhookServer, state: str = "firing") -> set[tuple[str, str]]:
    """Return the rule and the subject's name of each alert that was received in this state."""
    alerts = (alert for alert in _alerts(webhook) if alert["state"] == state)
    return {(alert["rule"], alert["subject"]["name"]) for alert in alerts}
