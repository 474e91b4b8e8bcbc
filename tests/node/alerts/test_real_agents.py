"""Three real agents, one of which is killed: people hear of it once, and once that it is back."""

from __future__ import annotations

import asyncio
import io
import json
import signal
from typing import Any

import pytest

from priomon_node.logs import Log
from priomon_node.network.keys import Key, write_key
from priomon_node.shared_state import SharedState
from priomon_node.state import StateDirectory
from tests.node import test_run
from tests.node.cli.test_client_commands import run
from tests.node.conftest import FakeAgent
from tests.until import until

start = test_run.start  # a fixture


@pytest.mark.verify  # an alert counts as over after a minute
def test_a_killed_agent_costs_one_message_and_its_return_another(
    start: test_run.Start, hook: str, heard: list[Any]
) -> None:
    usual = ("--period", "0.5", "--notify", f"http://{hook}/")
    first = start("first", *usual)
    seeds = ("--seeds", first.address)
    others = [start(name, *usual, *seeds) for name in ("second", "third")]
    first.complete("first", "second", "third")
    # Until then it does not know what people were told.
    until(lambda: first.get("/v1/status")["uptime_seconds"] > 12)
    others[1].process.kill()
    until(lambda: heard)
    start("third", *usual, *seeds)
    until(lambda: len(heard) > 1)
    titles = [message["title"] for _, _, message in heard]
    assert titles[0] == "third answers, but PrioMon does not run there"
    assert titles[1].startswith("Resolved: third is back after")
    assert len(titles) == 2


def test_confirmed_configuration_survives_sigkill(start, hook, tmp_path):
    token_file = tmp_path / "token"
    write_key(token_file, Key.generate())
    options = ("--state-dir", str(tmp_path / "state"), "--http-command-token-file", str(token_file))
    environment = {"PRIOMON_KEY": Key.generate().text}

    def alerts(agent, *arguments):
        url = f"http://127.0.0.1:{agent.http}"
        result = run("alerts", *arguments, "--url", url, "--token-file", str(token_file))
        assert result.exit_code == 0, result.output
        return result.stdout

    agent = start("nas", *options, environment=environment)
    alerts(agent, "notify", f"http://{hook}/")
    alerts(agent, "rule", "memory_full", "--above", "91")
    alerts(agent, "silence", "nas", "--reason", "upgrade")
    agent.process.kill()
    assert agent.process.wait() == -signal.SIGKILL

    restored = json.loads(alerts(start("nas", *options, environment=environment), "--json"))
    shared_rules = [(rule["rule"], rule["above"]) for rule in restored["rules"] if rule["shared"]]
    assert shared_rules == [("memory_full", 91)]
    assert [channel["channel"] for channel in restored["channels"]] == ["http 127.0.0.1"]
    assert [silence["reason"] for silence in restored["silences"]] == ["upgrade"]


def test_doctor_warns_before_the_configuration_store_is_full(start, tmp_path):
    previous_run, folder = FakeAgent(), tmp_path / "state"
    config = previous_run.stores.config
    config.put({f"rule {number}": "x" for number in range(config.quota * 85 // 100)}, 0, None)
    state = StateDirectory(folder, Log("text", "error", io.StringIO()))
    assert asyncio.run(SharedState(previous_run, state).commit()) is None

    agent = start("nas", "--state-dir", str(folder))
    result = run("doctor", "--url", f"http://127.0.0.1:{agent.http}")
    assert "rules, channels and silences is 85% full" in result.output
    assert result.exit_code == 1
