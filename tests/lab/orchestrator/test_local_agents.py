"""Tests starting and stopping local agent processes."""

from __future__ import annotations

import os
import signal
import sys
import tempfile
import time
from itertools import count
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from priomon_lab.cli.agent import agent
from priomon_lab.orchestrator import local_agents
from priomon_lab.orchestrator.local_agents import AgentProcess, LocalAgents, StartError
from tests.support.waiting import WAIT_SECONDS


@pytest.fixture(autouse=True, params={False, local_agents.CAN_FORK}, ids="forks={}".format)
def forks(request, monkeypatch):
    monkeypatch.setattr(local_agents, "CAN_FORK", request.param)
    return request.param


def fake_interpreter(monkeypatch: pytest.MonkeyPatch, folder: Path, program: str) -> None:
    """Replace the Python interpreter of new processes with a shell script."""
    script = folder / "python"
    script.write_text(f"#!/bin/sh\n{program}\n")
    script.chmod(0o700)
    monkeypatch.setattr(sys, "executable", str(script))


@pytest.mark.verify
def test_all_agents_are_started_and_stopped(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, forks: bool
) -> None:
    original = AgentProcess.wait_or_kill

    def wait_for_all_but_one(process: AgentProcess, timeout: float) -> None:
        original(process, 0.1 if process is agents.processes[1] else WAIT_SECONDS)

    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setattr(AgentProcess, "wait_or_kill", wait_for_all_but_one)
    with LocalAgents(3, sealed=True) as agents:
        assert [*tmp_path.iterdir()] == []  # the key and token files have been deleted
        statuses = [member.client.request("GET", "/v1/status", "name") for member in agents.members]
        assert [status["name"] for status in statuses] == ["agent0", "agent1", "agent2"]
        assert [status["address"] for status in statuses] == [
            str(member.gossip) for member in agents.members
        ]
        assert len({member.greeting.instance for member in agents.members}) == 3  # random numbers
        processes = [psutil.Process(process.popen.pid) for process in agents.processes]
        parents = {process.ppid() for process in processes}
        assert len(parents) == 1 and (parents == {os.getpid()}) != forks
        assert not any("no key" in line for process in agents.processes for line in process.log)
        processes[1].send_signal(signal.SIGSTOP)  # a stopped process ignores SIGTERM
        processes[2].kill()
    assert not any(process.is_running() for process in processes)
    assert not forks or not psutil.pid_exists(*parents)
    assert [process.popen.returncode for process in agents.processes] == [
        0,
        -signal.SIGKILL,
        -signal.SIGKILL,
    ]


@pytest.mark.parametrize(
    ("program", "message"),
    [
        (
            "echo 'no port is free' >&2; exit 3",
            "agent0 exited with code 3 during startup: no port is free",
        ),
        ("exit 1", "agent0 exited with code 1 during startup: no output"),
        (
            "echo 12 >&2; echo '{\"message\": 5}' >&2; exec sleep 100",
            'agent0 did not start in time: {"message": 5}',
        ),
    ],
)
def test_startup_failure_includes_the_last_log_line(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, program: str, message: str
) -> None:
    fake_interpreter(monkeypatch, tmp_path, program)
    agents, later = LocalAgents(2, sealed=False), count(0.0, local_agents.START_TIMEOUT_SECONDS)

    def monotonic() -> float:
        """Jump past the deadline once the hanging agent has written its output."""
        return next(later) if '{"message": 5}' in agents.processes[0].log else 0.0

    monkeypatch.setattr(
        local_agents, "time", SimpleNamespace(monotonic=monotonic, sleep=time.sleep)
    )
    with pytest.raises(StartError) as caught, agents:
        pass
    assert str(caught.value) == message
    assert len(agents.processes) == 2
    assert all(process.popen.returncode is not None for process in agents.processes)


def test_first_of_many_agents_waits_as_long_as_the_last_may_take_to_start(monkeypatch):
    launches = []
    monkeypatch.setattr(LocalAgents, "_launch", lambda _, each: launches.extend(each))
    with LocalAgents(300, sealed=False):
        options = agent.make_context("agent", [*launches[0].arguments]).params
    assert options["extra_seconds"] == 300 * local_agents.START_SECONDS_PER_AGENT


def test_missing_interpreter_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "executable", "/nowhere/python")
    with (
        pytest.raises(StartError, match=r"cannot start agent0 .No such file.*; use fewer nodes"),
        LocalAgents(2, False),
    ):
        pass


def test_interrupt_during_startup_stops_all_agents(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    fake_interpreter(monkeypatch, tmp_path, "exec sleep 100")
    agents = LocalAgents(3, sealed=False)

    pauses, pause = iter([KeyboardInterrupt]), time.sleep

    def interrupted_once(seconds: float) -> None:
        for interruption in pauses:
            raise interruption
        pause(seconds)

    monkeypatch.setattr(time, "sleep", interrupted_once)
    with pytest.raises(KeyboardInterrupt), agents:
        pass
    assert [process.popen.returncode for process in agents.processes] == [-signal.SIGTERM] * 3


@pytest.mark.verify
def test_deadline_grows_while_agents_become_ready(monkeypatch):
    monkeypatch.setenv("PRIOMON_PURE", "1")  # the server must then leave compiled modules alone
    original, deadlines, clock = AgentProcess.wait_until_ready, [], SimpleNamespace(now=0)

    def take_50_seconds(process, deadline):
        deadlines.append(deadline)
        clock.now += 50
        return original(process, deadline)

    slow_time = SimpleNamespace(monotonic=lambda: clock.now, sleep=time.sleep)
    monkeypatch.setattr(local_agents, "time", slow_time)
    monkeypatch.setattr(AgentProcess, "wait_until_ready", take_50_seconds)
    with LocalAgents(2, sealed=False):
        assert deadlines == [64, 114]  # with two seconds for each agent
