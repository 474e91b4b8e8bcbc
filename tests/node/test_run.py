"""Tests for starting, stopping and restarting the agent as a process."""

from __future__ import annotations

import http.client
import os
import pty
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import psutil
import pytest

from priomon_node.network.keys import Key, write_key
from tests.support.agent_process import UNCOMMON, Running
from tests.support.waiting import WAIT_SECONDS, until

pytestmark = pytest.mark.verify

Start = Callable[..., Running]


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Yield a function that starts agents, and kill any that are left at the end."""
    agents: list[Running] = []

    def run(name: str, *arguments: str, **more: Any) -> Running:
        agents.append(Running(tmp_path, name, *arguments, **more))
        return agents[-1]

    yield run
    for agent in agents:
        agent.process.kill()
        agent.process.wait()


@pytest.mark.parametrize(
    "environment", [{}, {"PRIOMON_KEY": Key.generate().text}], ids=["plain", "sealed"]
)
def test_agents_join_through_a_seed_and_see_each_other(
    start: Start, environment: dict[str, str]
) -> None:
    first = start("first", environment=environment)
    second = start("second", "--seeds", first.address, environment=environment)
    for agent in (first, second):
        known = agent.complete("first", "second")
        for shown in (first, second):
            node = known[shown.name]
            assert (node["address"], node["generation"]) == (shown.address, shown.generation)
            assert node["self"] == (shown is agent)
            assert (
                node["metrics"]["memory"]["low"]
                <= node["metrics"]["memory"]["value"]
                <= node["metrics"]["memory"]["high"]
                <= 110
            )
    assert ("no key" in first.log) == (not environment)


def test_agent_without_the_key_cannot_join(start: Start) -> None:
    inside = start("inside", environment={"PRIOMON_KEY": Key.generate().text})
    stranger = start(
        "stranger", "--seeds", inside.address, environment={"PRIOMON_KEY": Key.generate().text}
    )
    plain = start("plain", "--seeds", inside.address)
    dropped = until(
        lambda: (
            (counters := inside.get("/v1/status")["counters"]).get("dropped_unknown_key")
            and counters.get("dropped_plain")
            and counters
        )
    )
    assert (
        dropped["datagrams_received"] == dropped["dropped_unknown_key"] + dropped["dropped_plain"]
    )
    assert [agent.nodes().keys() for agent in (inside, stranger, plain)] == [
        {"inside"},
        {"stranger"},
        {"plain"},
    ]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_stops_an_agent_with_an_open_event_stream(
    start: Start, number: signal.Signals
) -> None:
    agent = start("one")
    with closing(
        http.client.HTTPConnection("127.0.0.1", agent.http, timeout=WAIT_SECONDS)
    ) as listener:
        listener.request("GET", "/v1/events")
        events = listener.getresponse()
        assert events.readline() == b": connected\n"
        agent.process.send_signal(number)
        assert agent.process.wait(WAIT_SECONDS) == 0
        # Read the whole stream, which may have more events on a slow machine.
        assert events.read().endswith(b"\n")
    assert "stopped name=one" in agent.log
    assert "Traceback" not in agent.log


def test_sighup_reloads_unless_the_terminal_was_closed(start: Start) -> None:
    master, terminal = pty.openpty()
    agent = start("one", terminal=terminal)
    os.close(terminal)
    agent.started()
    agent.process.send_signal(signal.SIGHUP)
    until(lambda: "reloaded" in agent.log)
    os.close(master)
    assert agent.process.wait(WAIT_SECONDS) == 0
    assert "the terminal was closed" in agent.log
    assert "stopped name=one" in agent.log


def test_leave_stops_the_agent(start: Start, tmp_path: Path) -> None:
    write_key(tmp_path / "token", Key.generate())  # which is as good a token as any
    agent = start("one", "--http-command-token-file", str(tmp_path / "token"))
    command = [
        sys.executable,
        "-m",
        "priomon_node",
        "leave",
        "--url",
        f"http://127.0.0.1:{agent.http}",
    ]
    environment = {**UNCOMMON, "PRIOMON_HTTP_COMMAND_TOKEN_FILE": str(tmp_path / "token")}
    asked = subprocess.run(command, capture_output=True, text=True, env=environment, check=False)
    assert (asked.returncode, asked.stderr) == (0, "")
    assert agent.process.wait(WAIT_SECONDS) == 0
    assert "stopped name=one" in agent.log


@pytest.mark.parametrize(
    ("kind", "flag", "message"),
    [
        (socket.SOCK_DGRAM, "--bind", "cannot gossip at {}: Address already in use"),
        (socket.SOCK_STREAM, "--http", "cannot serve HTTP at {}: Address already in use"),
    ],
)
def test_port_in_use_gives_exit_code_1(start: Start, kind: int, flag: str, message: str) -> None:
    with socket.socket(socket.AF_INET, kind) as taken:
        taken.bind(("127.0.0.1", 0))
        if kind == socket.SOCK_STREAM:
            taken.listen()
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        agent = start("late", flag, address)
        assert agent.process.wait(WAIT_SECONDS) == 1
    assert f"Error: {message.format(address)}" in agent.log
    assert ("--http off" if flag == "--http" else flag) in agent.log.partition("Error: ")[2]
    assert "Traceback" not in agent.log


@pytest.mark.parametrize("seed", ["nowhere.invalid:7946", "no..name:7946"])
def test_unresolved_seed_does_not_stop_the_agent(start: Start, seed: str) -> None:
    # .invalid never resolves (RFC 6761); the options keep a machine without a name server from
    # thinking for long.
    agent = start("alone", "--seeds", seed, environment={"RES_OPTIONS": "timeout:1 attempts:1"})
    until(lambda: f"priomon_node: waiting for the name of a seed seed={seed}" in agent.log)
    assert agent.complete("alone")["alone"]["self"]
    assert agent.end() == 0


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (
            ["--bind", "0.0.0.0:0"],
            "there is no key, so anyone could join and forge data; "
            "create a key with `priomon keygen`",
        ),
        (["--http", "0.0.0.0:0"], "there is neither a key nor a token; set key_file"),
        (["--fanout", "0"], "flag --fanout: fanout: expected 1 to 99 peers, found '0'"),
        (["--seeds", "10.0.0.1:http"], "flag --seeds: seeds: expected host:port"),
        (["--state-dri", "x"], "--state-dir"),
    ],
)
def test_invalid_settings_give_exit_code_2(
    start: Start, arguments: list[str], message: str
) -> None:
    agent = start("wrong", *arguments)
    assert agent.process.wait(WAIT_SECONDS) == 2
    assert message in agent.log
    assert "started" not in agent.log


def test_restarted_agent_has_a_newer_generation_and_rejoins_through_saved_peers(
    start: Start, tmp_path: Path
) -> None:
    stays = start("stays")
    memory = ["--state-dir", str(tmp_path / "state")]
    before = start("returns", *memory, "--seeds", stays.address)
    # At its end an agent waits only a second for the disk.
    until((tmp_path / "state/peers.json").exists)
    assert before.end() == 0
    after = start("returns", *memory)
    assert after.generation > before.generation
    after.complete("stays", "returns")
    until(lambda: stays.nodes()["returns"]["generation"] > before.generation)
    returned = stays.nodes()["returns"]
    assert (returned["generation"], returned["address"]) == (after.generation, after.address)


def test_suspended_agent_catches_up(start: Start, tmp_path: Path) -> None:
    reading = tmp_path / "queue"
    reading.write_text("5")
    settings = tmp_path / "agent.yaml"
    settings.write_text(f"metrics:\n  queue: {{unit: jobs, bound: 1, file: {reading}}}\n")

    def queue(observer: Running) -> float | None:
        metrics = observer.nodes().get("busy", {"metrics": {}})["metrics"]
        return metrics["queue"]["value"] if "queue" in metrics else None

    busy = start("busy", "--config", str(settings))
    sleeper = start(
        "sleeper", "--config", str(settings), "--disable", "queue", "--seeds", busy.address
    )
    until(lambda: queue(sleeper) == 5)
    sleeper.process.send_signal(signal.SIGSTOP)
    until(lambda: psutil.Process(sleeper.process.pid).status() == psutil.STATUS_STOPPED)
    reading.write_text("80")
    until(lambda: queue(busy) == 80)
    sleeper.process.send_signal(signal.SIGCONT)
    until(lambda: queue(sleeper) == 80)
    assert sleeper.end() == 0
