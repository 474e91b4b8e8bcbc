"""Runs real agents in two sites. Their network shares no code with the simulator's."""

import asyncio
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from random import Random

from benchmarks.peers.monitors import get_json
from benchmarks.peers.testbed import Machine, Testbed
from benchmarks.peers.workload import Usage, read_trace
from benchmarks.tun import open_tun
from priomon_node.settings.values import GOSSIP_PORT, HTTP_PORT

PRIOMON = (sys.executable, "-m", "priomon")
LOSS = 0.05
LOCAL_DELAY_SECONDS, REMOTE_DELAY_SECONDS = 0.001, 0.040  # one way
JITTER = 0.1
WORKLOADS = 12
QUIET_CPU_FACTOR = 0.1
START_TIMEOUT_SECONDS = 120


def address_of(index: int) -> str:
    return f"10.0.1.{index + 1}"


def is_in_branch(index: int) -> bool:
    """Return whether a machine is in the smaller site, which has a third of them."""
    return index % 3 == 2


def make_workloads(size: int, seconds: int) -> Iterator[list[Usage]]:
    """Yield different excerpts of the shipped recording, each from a random starting point.

    A machine repeats its excerpt, so every measurement of this length sees the same work.
    """
    trace, random = read_trace(), Random()
    for index in range(size):
        start = index % WORKLOADS * len(trace) // WORKLOADS
        factor = QUIET_CPU_FACTOR if index % 4 == 3 else 1
        rows = [Usage(factor * cpu, memory) for cpu, memory in (2 * trace)[start : start + seconds]]
        offset = random.randrange(seconds)
        yield rows[offset:] + rows[:offset]


@contextmanager
def carry_packets(machines: Sequence[Machine]) -> Iterator[None]:
    """Connect the machines through a thread that delays and drops their IP packets."""
    devices = [open_tun(each.namespace, address_of(index)) for index, each in enumerate(machines)]
    indexes = {socket.inet_aton(address_of(index)): index for index in range(len(machines))}
    loop, random = asyncio.new_event_loop(), Random()

    def carry(source: int) -> None:
        packet = os.read(devices[source], 2048)
        target = indexes.get(packet[16:20])
        if target is not None and random.random() >= LOSS:
            is_local = is_in_branch(source) == is_in_branch(target)
            delay = LOCAL_DELAY_SECONDS if is_local else REMOTE_DELAY_SECONDS
            delay *= random.uniform(1 - JITTER, 1 + JITTER)
            loop.call_later(delay, os.write, devices[target], packet)

    for index, device in enumerate(devices):
        loop.add_reader(device, carry, index)
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
        for device in devices:
            os.close(device)


class Cluster:
    """An agent on each machine, with encryption and the four built-in metrics."""

    def __init__(self, machines: Sequence[Machine]) -> None:
        self._machines = machines
        self._key = machines[0].folder / "cluster.key"
        subprocess.run([*PRIOMON, "keygen", self._key], check=True, capture_output=True)
        for index, machine in enumerate(machines):
            machine.start(
                *(*PRIOMON, "run", f"--key-file={self._key}", f"--seeds={address_of(0)}"),
                *(f"--bind={address_of(index)}:{GOSSIP_PORT}", f"--http=0.0.0.0:{HTTP_PORT}"),
                *("--scope=machine", "--disable-health=all"),
                "--disable=load,swap,disk,temperature,battery",  # these would be the host's
            )

    def run(self, *arguments: str) -> str:
        """Run a subcommand of `priomon` on the first machine, and return its output."""
        command = [*PRIOMON, *arguments, f"--key-file={self._key}"]
        with self._machines[0].namespace.entered():
            return subprocess.check_output(
                [*command, f"--url=http://127.0.0.1:{HTTP_PORT}"], text=True
            )

    def wait_for_cpu_bound(self, bound: float) -> None:
        """Wait until all machines publish their CPU usage with this bound."""
        for _ in range(START_TIMEOUT_SECONDS):
            time.sleep(1)
            for machine in self._machines:
                machine.check_programs()
            with suppress(OSError, KeyError):
                nodes = get_json(self._machines[0], HTTP_PORT, "/v1/nodes")["nodes"]
                bounds = [node["metrics"]["cpu"]["bound"] for node in nodes]
                if bounds == [bound] * len(self._machines):
                    return
        raise TimeoutError(f"not all machines publish their CPU usage with a bound of {bound}")


@contextmanager
def start_cluster(size: int, seconds: int) -> Iterator[Cluster]:
    """Yield a new cluster whose workloads repeat after `seconds`."""
    with Testbed(size, [*make_workloads(size, seconds)]) as bed, carry_packets(bed.machines):
        yield Cluster(bed.machines)
