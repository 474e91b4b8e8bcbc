"""Freeze the state of a machine with containers and every kind of configuration.

The snapshot's folder `configured/` has:

    db-1/          the state directory, with the history of a real container and a job's output
    export.yaml    the output of `priomon export --secrets`
    answers.yaml   the name of the container, and what the agent said about its history

Making it needs a Docker engine, and takes over a minute.
"""

from __future__ import annotations

import json
import time
import urllib.request
from typing import TYPE_CHECKING

import yaml

from tests.released import offer
from tests.released.alerting import Cluster
from tests.support.docker_engine import own_containers
from tests.support.waiting import until
from tests.support.webhook_server import WebhookServer, serving

if TYPE_CHECKING:
    from tests.released.make import Release

HOST = "127.0.89.2"  # of the channels and checks; the state names it, so tests listen on it too
TOKEN = "5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278"
JOB_OUTPUT = "tar: /srv: Cannot open"
STEP_SECONDS = 300  # of the containers' history
CONFIGURATION = """
settings: {{public_url: "https://monitor.example.org", status_title: "2024"}}
channels:
  pager: {{address: "http://{address}/pager", severity: [critical], rules: [down, check_*]}}
rules:
  disk_filling: {{severity: "off"}}
  disk_full: [{{above: 99.5}}, {{nodes: [db-1], subjects: [/boot], above: 99.9, for: 90s}}]
  deep_queue: {{metric: depth, above: 1000, for: 10m, severity: critical, advice: Platte prüfen}}
checks:
  api:
    target: "http://ops:secret@{address}/health"
    headers: {{X-Key: secret}}
    expect: [status == ok]
    paused: true
    depends: [port]
  port: {{target: "{address}", every: 10s, public: Shop, group: Sales}}
heartbeats:
  backup: {{cron: 0 3 1 1 *, timezone: Europe/Berlin, grace: 4h, token: {token}}}
silences:
  db-1: [{{cron: 0 2 29 2 *, timezone: Europe/Berlin, for: 1h, reason: kernel upgrade}}]
required:
  db-1: [{{container: {container}}}]
"""
ONLY_CONTAINERS = """
import os
os.environ.update(DOCKER_HOST={host!r}, PRIOMON_DISABLE_HEALTH="unit,md,zfs,btrfs,disk,process")
"""


def save_configured_agent(release: Release, port: int) -> None:
    """Run an agent on the two ports from `port`, configure it, and save its state and answers."""
    folder, cluster = release.folder / "configured", Cluster(release, port)
    url, state = f"127.0.0.1:{port + 1}", folder / "db-1"
    options = ["--check-networks", "loopback", "--state-dir", str(state)]
    folder.mkdir()
    webhook = WebhookServer(HOST, port)
    with own_containers() as containers, serving(webhook):
        container = containers.start("web", "while true; do sleep 1; done")
        setup = ONLY_CONTAINERS.format(host=containers.docker_host)
        # With this clock, a step of the history ends between the first two inspections.
        late = (int(time.time()) + 30) % STEP_SECONDS
        with release.agent("db-1", port, port, *options, late=late, setup=setup):
            until(lambda: cluster.states() == {"db-1": "alive"})
            file = release.place / "configuration.yaml"
            text = CONFIGURATION.format(address=webhook.address, token=TOKEN, container=container)
            file.write_text(text, "utf-8")
            cluster.run("apply", str(file))
            urllib.request.urlopen(f"http://{url}/ping/{TOKEN}/start").close()
            urllib.request.urlopen(f"http://{url}/ping/{TOKEN}/2", JOB_OUTPUT.encode()).close()
            time.sleep(60)  # until the second inspection
            until(lambda: any(state.glob("containers/*")))
            cluster.run("export", "--secrets", "--output", str(folder / "export.yaml"))
            history = container_history(url, container)
    for file in state.glob("history.db*"):  # state/ has a history
        file.unlink()
    answers = {"port": port, "container": container, "history": history}
    (folder / "answers.yaml").write_text(yaml.safe_dump(answers))


def container_history(url: str, container: str) -> dict[int, list[float]]:
    """Return whether a container ran and its memory, for each step of the last day with a value."""
    with offer.got(url, f"/v1/container-history?container={container}&seconds=86400") as answer:
        history = json.load(answer)["history"]
    rows = zip(history["times"], history["running_percent"], history["memory_bytes"], strict=True)
    return {start: values for start, *values in rows if values[0] is not None}
