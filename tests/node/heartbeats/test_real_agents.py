"""Tests heartbeats with real agents, the real command line and a real webhook."""

import json
import sys
from urllib.parse import urlsplit
from urllib.request import ProxyHandler, build_opener

import pytest

from priomon_node.network.keys import Key, write_key
from tests.support.agent_process import Running
from tests.support.agent_server import run
from tests.support.waiting import WAIT_SECONDS, until
from tests.support.webhook_server import WebhookServer, serving


@pytest.fixture
def start(tmp_path):
    write_key(tmp_path / "key", Key.generate())
    agents = []

    def start_agent(name, *arguments):
        options = ["--key-file", str(tmp_path / "key"), "--state-dir", str(tmp_path / name)]
        options += ["--period", "0.5", "--log-level", "debug"]
        agents.append(Running(tmp_path, name, *options, *arguments))
        return agents[-1]

    yield start_agent
    for agent in agents:
        agent.process.kill()
        agent.process.wait()


@pytest.mark.verify
def test_failed_and_missed_jobs_are_sent_and_pings_survive_their_agent(start, tmp_path):
    def priomon(agent, command, *arguments):
        options = ["--url", f"http://127.0.0.1:{agent.http}", "--key-file", str(tmp_path / "key")]
        return run(*command.split(), *options, *arguments)

    def states(agent):
        return {row["name"]: row["state"] for row in agent.get("/v1/checks")["checks"]}

    def titles():
        parts = [part for body in hook.bodies for part in body["alerts"]]
        return sorted(part["title"] for part in parts if part["subject"]["kind"] == "heartbeat")

    hook = WebhookServer()
    with serving(hook):
        notify = ("--notify", f"http://{hook.address}/")
        first = start("first", *notify)
        second = start("second", *notify, "--seeds", first.address)
        first.complete("first", "second")
        priomon(first, "heartbeat add missed --every 10s --grace 1s")
        priomon(first, "heartbeat add broken --cron @yearly --timezone Europe/Berlin")
        added = json.loads(priomon(first, "heartbeat add fine --every 1d --json").stdout)
        path = urlsplit(added["ping_url"]).path
        until(lambda: len(states(second)) == 3)

        job = ("--", sys.executable, "-c", "raise SystemExit(3)")
        assert priomon(second, "heartbeat run broken", *job).exit_code == 3
        url = f"http://127.0.0.1:{second.http}{path}"
        build_opener(ProxyHandler({})).open(url, b"log " * 10_000, WAIT_SECONDS).close()
        second.process.kill()
        second.process.wait()

        until(lambda: len(titles()) == 2)
        assert titles() == [
            "broken failed with exit code 3",
            "missed is late: it has never reported",
        ]
        assert states(first) == {"broken": "down", "fine": "up", "missed": "down"}
        assert "broken failed with exit code 3" in priomon(first, "history").stdout
        until(lambda: "uptime" in priomon(first, "history fine --last 1m").stdout)
        assert first.end() == 0

    alone = start("second")  # only its own disk can tell it about the ping
    assert alone.get("/v1/heartbeats")["heartbeats"][1]["due_in_seconds"] > 0
    saved_pings = json.loads((tmp_path / "second" / "store-pings.json").read_text())["entries"]
    assert sorted(text for key, text, *_ in saved_pings if key.startswith("end")) == ["3", "ok"]
    assert (tmp_path / "first" / "uptime.json").exists()
    assert path.removeprefix("/ping/") not in first.log + second.log
