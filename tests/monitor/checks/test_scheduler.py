"""When a machine probes the shared checks that are assigned to it."""

import asyncio
import time
from dataclasses import replace
from itertools import pairwise
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from priomon_core.cluster.verdict import Ballot, Status, Verdict
from priomon_core.cluster.votes import Outcome, Vote
from priomon_core.config import SECOND
from priomon_monitor.checks.definitions import parse_definition
from priomon_monitor.checks.scheduler import Scheduler
from priomon_node.probes.result import Cause, ProbeResult


class Machine:
    """The scheduler of the machine "me", which probes each check together with "peer"."""

    def __init__(self, loop):
        self.checks, self.verdicts, self.failing = {}, {}, set()
        self.probe_seconds = 0
        self._loop = loop
        self._probes = []
        agent = SimpleNamespace(
            now_ns=lambda: round(loop.time() * SECOND),
            identity=SimpleNamespace(name="me"),
            node=SimpleNamespace(detection=None),
            unix_time=time.time,
        )
        self.scheduler = Scheduler(agent, self._probe, Mock())

    def add(self, name, host=None, machines=("me", "peer"), **options):
        fields = {"target": f"{host or name}.test:80", "every": "1d", **options}
        self.checks[name] = parse_definition(fields, name)
        self.verdicts[name] = Verdict(Status.UP, tuple(Ballot(m, "", None) for m in machines))

    def hear(self, name, outcome):
        """Receive the peer's vote on a check."""
        ballots = (Ballot("me", "", None), Ballot("peer", "", Vote(outcome)))
        self.verdicts[name] = Verdict(Status.UP, ballots)

    async def _probe(self, check):
        self._probes.append((check.name, self._loop.time()))
        await asyncio.sleep(self.probe_seconds)
        return ProbeResult(Cause.REFUSED if check.name in self.failing else None)

    def run(self, seconds):
        """Advance the time, and return the probes that started, as (check, seconds from now)."""
        start = self._loop.time()
        for _ in range(seconds):
            self.scheduler.update(self.checks, dict(self.verdicts))
            self._loop.run_until_complete(asyncio.sleep(1))
        probes, self._probes = self._probes, []
        return [(name, round(at - start, 1)) for name, at in probes]


@pytest.fixture
def machine(virtual_loop, monkeypatch):
    monkeypatch.setattr(time, "time", lambda: 1_800_000_000 + virtual_loop.time())
    machine = Machine(virtual_loop)
    task = virtual_loop.create_task(machine.scheduler.run())
    yield machine
    task.cancel()


def pauses(probes):
    return [later - earlier for (_, earlier), (_, later) in pairwise(probes)]


def test_check_is_probed_at_once_and_then_in_this_machines_turn(machine):
    machine.add("shop", every="30s")
    machine.add("other", machines=["peer"])
    probes = machine.run(130)
    assert probes[0] == ("shop", 0) and pauses(probes)[0] >= 10
    assert set(pauses(probes)[1:]) == {30}
    machine.add("shop", every="30s", machines=["peer", "me"])
    machine.run(45)
    assert (130 + 45 + machine.run(30)[0][1] - probes[-1][1]) % 30 == 15


def test_failure_is_confirmed_after_ten_seconds_and_then_probed_every_minute(machine):
    machine.add("shop")
    machine.failing = {"shop"}
    first, second, *later = pauses(machine.run(260))
    assert (first, set(later)) == (10, {60}) and 10 <= second <= 70


def test_peers_failure_brings_forward_the_same_host_and_the_dependencies(machine):
    machine.add("db")
    machine.add("shop", depends=["db"])
    machine.add("shop-api", host="shop")
    machine.add("blog")
    machine.run(4)
    machine.hear("shop", Outcome.RETRYING)
    assert sorted(machine.run(20)) == [("db", 6), ("shop", 6), ("shop-api", 6)]
    machine.hear("shop", Outcome.FAILING)
    machine.hear("blog", Outcome.PASSING)
    assert machine.run(5) == []  # neither is news to this machine


def test_peers_recovery_brings_forward_a_failing_check(machine):
    machine.add("shop")
    machine.failing = {"shop"}
    machine.run(12)
    machine.hear("shop", Outcome.PASSING)
    assert machine.run(9) == [("shop", 8)]


def test_edited_check_and_changed_network_cause_early_probes(machine):
    machine.add("shop")
    machine.add("blog")
    machine.run(20)
    machine.checks["shop"] = replace(machine.checks["shop"], revision="new")
    assert machine.run(4) == [("shop", 0)]
    machine.scheduler.expedite_all()
    assert machine.run(10) == [("blog", 0), ("shop", 6)]


def test_slow_probes_start_one_after_the_other_and_at_most_32_run_at_once(machine):
    machine.probe_seconds = 30
    for number in range(34):
        machine.add(f"c{number}")
    assert pauses(machine.run(20)) == pytest.approx([5] + [0.1] * 30)
    del machine.verdicts["c32"]  # while it waits
    assert machine.run(20) == [("c33", 10)]
