"""Simulates separate machines with network namespaces, in which tests run real commands."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.support.agent_process import NO_HOST_ALERTS
from tests.support.waiting import WAIT_SECONDS


def run_as_root(*words: str) -> None:
    subprocess.run(words, check=True, capture_output=True, text=True, timeout=WAIT_SECONDS)


class Machine:
    """A machine with its own network namespace, configuration and state directory."""

    def __init__(self, folder: Path, space: str, name: str) -> None:
        self.namespace, self._programs, self.name = space, list[subprocess.Popen[str]](), name
        program = folder / "bin/priomon"
        if not program.exists():
            program.parent.mkdir()
            program.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -m priomon "$@"\n')
            program.chmod(0o755)
        config = folder / name / "config"
        config.mkdir(parents=True, exist_ok=True)
        (config / "agent.yaml").write_text(NO_HOST_ALERTS)
        clean = {
            variable: value
            for variable, value in os.environ.items()
            if not variable.startswith("PRIOMON_")
        }
        own = {
            "CONFIGURATION_DIRECTORY": str(config),
            "STATE_DIRECTORY": f"{folder / name}/state",
            "PRIOMON_NAME": name,
            "PRIOMON_DISABLE_HEALTH": "all",
        }
        self.environment = clean | own | {"PATH": f"{program.parent}:{clean['PATH']}"}

    def start(self, line: str) -> subprocess.Popen[str]:
        """Start a shell command on the machine."""
        words = ["ip", "netns", "exec", self.namespace, "sh", "-c", f"exec {line}"]
        self._programs.append(
            subprocess.Popen(
                words,
                env=self.environment,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                text=True,
            )
        )
        return self._programs[-1]

    def ip(self, line: str) -> None:
        """Run an `ip` command in the machine's namespace."""
        run_as_root("ip", "-n", self.namespace, *line.split())

    def run(self, line: str) -> str:
        """Run a shell command, assert that it succeeds, and return its output."""
        program = self.start(line)
        out, errors = program.communicate(timeout=WAIT_SECONDS)
        assert program.returncode == 0, errors
        return out

    def nodes(self) -> dict[str, Any]:
        """Return the nodes that the agent knows by name, or none while it is starting."""
        program = self.start("priomon nodes --json")
        out, _ = program.communicate(timeout=WAIT_SECONDS)
        return (
            {node["name"]: node for node in json.loads(out)["nodes"]}
            if program.returncode == 0
            else {}
        )

    def node_states(self) -> dict[str, Any]:
        """Return the state of each node that the agent knows, by name."""
        return {name: node["state"] for name, node in self.nodes().items()}

    def stop(self) -> None:
        for program in self._programs:
            program.kill()
            program.communicate()


class Namespaces:
    """A set of network namespaces, the links between them, and their machines."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._made: list[str] = []
        self._machines: list[Machine] = []

    def add_namespace(self) -> str:
        """Create a namespace, or skip the test if that is impossible."""
        space = f"priomon-{os.getpid()}-{len(self._made)}"
        try:
            run_as_root("ip", "netns", "add", space)
        except subprocess.CalledProcessError as error:
            pytest.skip(f"no network namespaces here: {error.stderr.strip()}")
        self._made.append(space)
        self.ip(space, "link set lo up")
        return space

    def ip(self, space: str, line: str) -> None:
        run_as_root("ip", "-n", space, *line.split())

    def add_switch(self, space: str, name: str = "switch") -> None:
        """Create a bridge in a namespace."""
        self.ip(space, f"link add {name} type bridge")
        self.ip(space, f"link set {name} up")

    def link(self, space: str, to: str, address: str, switch: str = "switch") -> None:
        """Connect a namespace to a bridge in the namespace `to`, and assign it an address."""
        port = f"port{self._made.index(space)}"
        self.ip(to, f"link add {port} type veth peer name eth0 netns {space}")
        self.ip(to, f"link set {port} master {switch} up")
        self.ip(space, f"addr add {address} dev eth0")
        self.ip(space, "link set eth0 up")

    def add_machine(self, space: str, name: str) -> Machine:
        self._machines.append(Machine(self._folder, space, name))
        return self._machines[-1]

    def close(self) -> None:
        for machine in self._machines:
            machine.stop()
        for space in self._made:
            run_as_root("ip", "netns", "delete", space)


@contextmanager
def namespaces(folder: Path) -> Iterator[Namespaces]:
    """Yield an empty `Namespaces` and clean it up. Skip the test without root and iproute2."""
    if os.geteuid() or not shutil.which("ip"):
        pytest.skip("needs root and iproute2")
    made = Namespaces(folder)
    try:
        yield made
    finally:
        made.close()


@contextmanager
def on_one_switch(folder: Path, names: Sequence[str]) -> Iterator[list[Machine]]:
    """Yield machines with the addresses 10.0.0.1, 10.0.0.2 and so on."""
    with namespaces(folder) as network:
        network.add_switch(switch := network.add_namespace())
        machines = []
        for i, name in enumerate(names, start=1):
            network.link(space := network.add_namespace(), switch, f"10.0.0.{i}/24")
            machines.append(network.add_machine(space, name))
        yield machines


@contextmanager
def behind_routers(
    folder: Path, server: str, offices: Sequence[Sequence[str]]
) -> Iterator[list[Machine]]:
    """Yield a server at 203.0.113.1, followed by the machines of several offices.

    Each office is behind a NAT router that lets only replies in. All use the same private
    addresses.
    """
    if not shutil.which("nft"):
        pytest.skip("needs nftables")
    with namespaces(folder) as network:
        network.add_switch(internet := network.add_namespace())
        network.link(space := network.add_namespace(), internet, "203.0.113.1/24")
        machines = [network.add_machine(space, server)]
        for number, names in enumerate(offices):
            network.link(router := network.add_namespace(), internet, f"203.0.113.{7 + number}/24")
            network.add_switch(router, "office")
            network.ip(router, "addr add 192.168.1.254/24 dev office")
            inside = ["ip", "netns", "exec", router]
            run_as_root(*inside, "sysctl", "-qw", "net.ipv4.ip_forward=1")
            run_as_root(
                *inside,
                "nft",
                (
                    "add table ip nat; add chain ip nat out { type nat hook postrouting priority "
                    "100; }"
                ),
            )
            run_as_root(*inside, "nft", "add rule ip nat out oifname eth0 masquerade")
            for i, name in enumerate(names, start=1):
                network.link(
                    space := network.add_namespace(), router, f"192.168.1.{i}/24", "office"
                )
                network.ip(space, "route add default via 192.168.1.254")
                machines.append(network.add_machine(space, name))
        yield machines
