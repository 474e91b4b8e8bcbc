"""Tests for changing addresses, with real agents in network namespaces."""

from __future__ import annotations

import json
import os
import time
from pathlib import Path

import pytest

from tests.support.namespaces import Machine, on_one_switch
from tests.support.waiting import WAIT_SECONDS, until

CUTS = int(os.environ.get("CUTS", "4"))  # twenty take a quarter of an hour
NAMES = ("web-1", "web-2", "web-3", "web-4")


def knows(machine: Machine, name: str, host: str) -> bool:
    node = machine.nodes().get(name, {})
    return (node.get("address"), node.get("state")) == (f"{host}:7946", "alive")


def is_watching(machine: Machine) -> bool:
    """Return whether the agent has answered `priomon watch`, which must be its only client."""
    return "bytes_received" in machine.run("ss --tcp --info state established dport = :7947")


@pytest.mark.verify
def test_peers_learn_the_new_addresses_of_machines_that_moved(tmp_path: Path) -> None:
    with on_one_switch(tmp_path, NAMES) as machines:
        first, _, moving, late = machines
        agents = [first.start("priomon up --log-format text")]
        until(first.node_states)
        line = first.run("priomon invite").strip()
        for machine in machines[1:]:
            bound = " --bind 10.0.0.3:7946" if machine is moving else ""
            agents.append(machine.start(f"{line} --log-format text{bound}"))
        until(
            lambda: all(
                machine.node_states() == dict.fromkeys(NAMES, "alive") for machine in machines
            )
        )

        for machine, former, host in (
            (moving, "10.0.0.3", "10.0.0.33"),
            (first, "10.0.0.1", "10.0.0.31"),
        ):
            machine.ip(f"addr del {former}/24 dev eth0")
            machine.ip(f"addr add {host}/24 dev eth0")
            began = time.monotonic()
            until(lambda: all(knows(other, machine.name, host) for other in machines))  # noqa: B023
            print(f"all knew {machine.name} again after {time.monotonic() - began:.1f} s")

        stopping = agents.pop()
        stopping.terminate()
        stopping.communicate(timeout=WAIT_SECONDS)  # it holds its port until it has saved its state
        until(lambda: first.node_states()["web-4"] == "left")
        late.ip("addr del 10.0.0.4/24 dev eth0")
        agents.append(late.start("priomon up --log-format text"))
        until(late.node_states)
        late.ip("addr add 10.0.0.44/24 dev eth0")
        until(lambda: all(knows(other, "web-4", "10.0.0.44") for other in machines))

        for agent in agents:
            agent.terminate()
            _, logged = agent.communicate(timeout=WAIT_SECONDS)
            assert "node died" not in logged
            assert "alert fires" not in logged


@pytest.mark.verify
def test_reconnected_machine_declares_no_peer_dead(tmp_path: Path) -> None:
    """Reconnect while the isolated machine suspects its peers, has lost one, or has lost all."""
    names = (*NAMES, "web-5")
    alive = dict.fromkeys(names, "alive")
    with on_one_switch(tmp_path, names) as machines:
        machines[0].start("priomon up")
        until(machines[0].node_states)
        for machine in machines[1:]:
            machine.start(machines[0].run("priomon invite").strip())
        until(lambda: all(machine.node_states() == alive for machine in machines))
        events = [tmp_path / f"{name}.jsonl" for name in names]
        for machine, file in zip(machines, events, strict=True):
            machine.start(f"priomon watch --json > {file}")
        until(lambda: all(map(is_watching, machines)))
        for number in range(CUTS):
            kind, count = (("suspected", 1), ("suspected", 4), ("died", 1), ("died", 4))[number % 4]
            before = events[-1].read_text().count(f"node {kind}")
            machines[-1].ip("link set eth0 down")
            until(lambda: events[-1].read_text().count(f"node {kind}") >= before + count)  # noqa: B023
            machines[-1].ip("link set eth0 up")
            until(lambda: all(machine.node_states() == alive for machine in machines))
            print(f"cut {number + 1}: until {count} {kind}")
        logged = [
            json.loads(line) for file in events[:-1] for line in file.read_text().splitlines()
        ]
        died = [event for event in logged if event["event"] == "node died"]
        assert "web-5" in {event["name"] for event in died}
        assert [event for event in died if event["name"] != "web-5"] == []
