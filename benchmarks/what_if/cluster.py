"""Runs real agents in two sites. Their network shares no code with the simulator's."""

import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from random import random, randrange, uniform

from benchmarks.live.tun import address_of, carry_packets
from benchmarks.peers.monitors import get_json
from benchmarks.peers.testbed import Machine, Testbed
from benchmarks.peers.workload import Usage, read_trace
from priomon_node.network.keys import Key, write_key
from priomon_node.network.tokens import Permission, derive_token
from priomon_node.settings.values import GOSSIP_PORT, HTTP_PORT

PRIOMON = (sys.executable, "-m", "priomon")
LOSS = 0.05
LOCAL_DELAY_SECONDS, REMOTE_DELAY_SECONDS = 0.001, 0.040  # one way
JITTER = 0.1
WORKLOADS = 12
QUIET_CPU_FACTOR = 0.1
START_TIMEOUT_SECONDS = 120


def is_in_branch(index: int) -> bool:
    """Return whether a machine is in the smaller site, which has a third of them."""
    return index % 3 == 2


def make_workloads(size: int, seconds: int) -> Iterator[list[Usage]]:
    """Yield different excerpts of the shipped recording, each from a random starting point.

    A machine repeats its excerpt, so every measurement of this length sees the same work.
    """
    trace = read_trace()
    for index in range(size):
        start = index % WORKLOADS * len(trace) // WORKLOADS
        factor = QUIET_CPU_FACTOR if index % 4 == 3 else 1
        rows = [Usage(factor * cpu, memory) for cpu, memory in (2 * trace)[start : start + seconds]]
        offset = randrange(seconds)
        yield rows[offset:] + rows[:offset]


def draw_delay(source: int, target: int) -> float | None:
    """Return the seconds that a packet takes between two machines, or None if it is lost."""
    if random() < LOSS:
        return None
    is_local = is_in_branch(source) == is_in_branch(target)
    delay = LOCAL_DELAY_SECONDS if is_local else REMOTE_DELAY_SECONDS
    return delay * uniform(1 - JITTER, 1 + JITTER)


class Cluster:
    """An agent on each machine, with encryption and the four built-in metrics."""

    def __init__(self, machines: Sequence[Machine]) -> None:
        self._machines = machines
        self._key = machines[0].folder / "cluster.key"
        key = Key.generate()
        write_key(self._key, key)
        self._password = derive_token(key, Permission.READ)
        for index, machine in enumerate(machines):
            machine.start(
                *(*PRIOMON, "run", f"--key-file={self._key}", f"--seeds={address_of(0)}"),
                *(f"--bind={address_of(index)}:{GOSSIP_PORT}", f"--http=0.0.0.0:{HTTP_PORT}"),
                *("--scope=machine", "--disable-health=all"),
                *(f"--state-dir={machine.folder / 'state'}", "--history=off"),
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
                nodes = get_json(self._machines[0], HTTP_PORT, "/v1/nodes", self._password)["nodes"]
                bounds = [node["metrics"]["cpu"]["bound"] for node in nodes]
                if bounds == [bound] * len(self._machines):
                    return
        raise TimeoutError(f"not all machines publish their CPU usage with a bound of {bound}")


@contextmanager
def start_cluster(size: int, seconds: int) -> Iterator[Cluster]:
    """Yield a new cluster whose workloads repeat after `seconds`."""
    with (
        Testbed(size, [*make_workloads(size, seconds)]) as bed,
        carry_packets([each.namespace for each in bed.machines], draw_delay),
    ):
        yield Cluster(bed.machines)
