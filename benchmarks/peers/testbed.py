"""Builds machines from network namespaces on one bridge, which has no route to anywhere else."""

import json
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from tempfile import mkdtemp
from typing import NamedTuple

import psutil

from benchmarks.peers.workload import UPDATES_PER_SECOND, Usage, Workload, read_trace
from priomon_lab.kernel.namespaces import Namespace

BOOT = """set -e
hostname "$0"
mount --bind stat /proc/stat
mount --bind meminfo /proc/meminfo
mount -t tmpfs tmpfs /sys/fs/cgroup  # agents prefer it to a replaced /proc/stat, as under LXC
mount --bind ../hosts /etc/hosts
mount --bind ../nsswitch.conf /etc/nsswitch.conf
exec "$@"
"""


def isolate() -> None:
    """Restart this program as the first process of new PID, mount and network namespaces.

    However the program ends, the kernel then removes its processes, interfaces and temporary files.
    The empty /run holds those files, and hides the sockets of the host's services.
    """
    if os.environ.pop("PEERS_ISOLATED", None) is None:
        command = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable]
        os.execvpe(command[0], command + sys.orig_argv[1:], os.environ | {"PEERS_ISOLATED": "1"})
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/run"], check=True)


class Counters(NamedTuple):
    """The totals of a machine since it started."""

    sent_bytes: int
    received_bytes: int
    cpu_seconds: float


class Machine:
    """A network namespace with a host name, a folder and a workload."""

    def __init__(self, number: int, parent: Path, trace: list[Usage], switch: Namespace) -> None:
        self.name = f"node{number}"
        self.address = f"10.0.0.{number}"
        self.folder = parent / self.name
        self.folder.mkdir()
        self.workload = Workload(self.folder, trace, time.monotonic())
        self.namespace = Namespace()
        self._switch = switch
        self._programs: list[psutil.Popen] = []
        switch.run(f"ip link add {self.name} type veth peer eth0 netns {self.namespace.path}")
        switch.run(f"ip link set {self.name} master br0 up")
        setup = [
            "link set lo up",
            f"address add {self.address}/24 dev eth0",
            # Without segmentation offload, the counters include the headers of every TCP segment.
            "link set eth0 gso_max_segs 1 addrgenmode none",
            "link set eth0 up",
            "route add 239.0.0.0/8 dev eth0",
        ]
        self.namespace.run("ip -batch -", setup)

    def start(self, *command: str) -> None:
        """Start a program in the machine's folder."""
        with self.namespace.entered(), (self.folder / "output").open("a") as output:
            program = psutil.Popen(
                ["unshare", "--mount", "--uts", "sh", "-c", BOOT, self.name, *command],
                cwd=self.folder,
                env={"PATH": os.environ["PATH"], "HOME": str(self.folder)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
            )
        self._programs.append(program)

    def check_programs(self) -> None:
        """Raise `RuntimeError` if a program has exited by itself."""
        if any(program.poll() is not None for program in self._programs):
            output = (self.folder / "output").read_text()
            raise RuntimeError(f"a program on {self.name} exited:\n{output[-2000:]}")

    def connect(self, port: int) -> socket.socket:
        """Connect over the machine's loopback interface, which is neither counted nor lossy."""
        with self.namespace.entered():
            return socket.create_connection(("127.0.0.1", port), timeout=10)

    def kill(self) -> None:
        for process in self._processes():
            with suppress(psutil.NoSuchProcess):
                process.kill()
        while self._programs:
            self._programs.pop().wait()

    def disconnect(self) -> None:
        self._switch.run(f"ip link set {self.name} nomaster")

    def set_loss(self, percent: int) -> None:
        """Drop a share of the incoming IP packets at random."""
        rules = [
            "flush ruleset",
            "table ip lossy { chain incoming { type filter hook prerouting priority 0; }; }",
            f"add rule ip lossy incoming iif eth0 numgen random mod 100 < {percent} drop",
        ]
        self.namespace.run("nft -f -", rules)

    def read_counters(self) -> Counters:
        (link,) = json.loads(self.namespace.run("ip -json -statistics link show eth0"))
        seconds = sum(sum(process.cpu_times()[:4]) for process in self._processes())
        return Counters(link["stats64"]["tx"]["bytes"], link["stats64"]["rx"]["bytes"], seconds)

    def resident_bytes(self) -> int:
        return sum(process.memory_info().rss for process in self._processes())

    def _processes(self) -> list[psutil.Process]:
        running = [program for program in self._programs if program.poll() is None]
        return running + [child for each in running for child in each.children(recursive=True)]


class Testbed(ExitStack):
    """Machines that replay their `traces`, or else the recording from different offsets."""

    def __init__(self, size: int, traces: Sequence[list[Usage]] = ()) -> None:
        super().__init__()
        folder, trace, switch = Path(mkdtemp(dir="/run")), read_trace(), Namespace()
        self.callback(switch.close)
        with switch.entered(), suppress(FileNotFoundError):  # IPv6 would add its own traffic
            Path("/proc/sys/net/ipv6/conf/default/disable_ipv6").write_text("1")
        switch.run("ip link add br0 up type bridge mcast_snooping 0")
        self.machines: list[Machine] = []
        for index in range(size):
            offset = index * len(trace) // size
            rows = traces[index] if traces else trace[offset:] + trace[:offset]
            machine = Machine(index + 1, folder, rows, switch)
            self.callback(machine.namespace.close)
            self.callback(machine.kill)
            self.machines.append(machine)
        hosts = "".join(f"{machine.address} {machine.name}\n" for machine in self.machines)
        (folder / "hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        (folder / "nsswitch.conf").write_text("hosts: files\n")
        self.repeat(self._advance_workloads, 1 / UPDATES_PER_SECOND)

    def repeat(self, action: Callable[[], None], interval: float, delay: float = 0) -> None:
        """Call `action` regularly in a thread. Closing the testbed raises its exception, if any."""
        closed = threading.Event()

        def loop() -> None:
            due = time.monotonic() + delay
            while not closed.wait(due - time.monotonic()):
                action()
                due = max(due + interval, time.monotonic())

        self.callback(self.enter_context(ThreadPoolExecutor(1)).submit(loop).result)
        self.callback(closed.set)

    def _advance_workloads(self) -> None:
        for machine in self.machines:
            machine.workload.advance(time.monotonic())
