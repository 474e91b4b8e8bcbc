"""Measure what an agent writes to its disk, and scale that to a day.

    python -m benchmarks.agent.disk_writes [--minutes 15]

Two clusters of three agents run side by side, and one of them loses a machine. Each agent has an
ext4 file system of its own, so the counters of that device include the journal, and no other
program's writes. Needs root on Linux.
"""

import os
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

import click

from benchmarks.agent.agent_size import AGENTS, Agent
from benchmarks.peers.testbed import isolate
from benchmarks.tables import format_table

WARM_UP_SECONDS = 120
SECONDS_PER_DAY = 86_400
IMAGE_BYTES = 1 << 30
# Without these options, the kernel would go on formatting during the measurement.
FORMAT = ["mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0"]
# Positions in a block device's `stat` file, which always counts in sectors of this size.
SECTORS_WRITTEN, FLUSHES, SECTOR_BYTES = 6, 15, 512


class Writes(NamedTuple):
    """The totals of a machine, or their growth."""

    device_bytes: float
    process_bytes: float
    flushes: float


# For each field of `Writes`: the heading of its row, its scale and its unit.
ROWS = [
    ("Writes that reach the device", 1e6, " MB"),
    ("Writes that Linux attributes to the process", 1e6, " MB"),
    ("Flushes of the device's cache", 1, ""),
]


class Machine:
    """An agent whose state is on a file system of its own."""

    def __init__(self, stack: ExitStack, variables: dict[str, str]) -> None:
        state = mount_new_disk(stack)
        device = state.stat().st_dev
        self._counters = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        options = ["--state-dir", str(state), "--disable-health", "container,unit,disk"]
        self.agent = Agent(stack, sys.executable, variables, options)

    def count_writes(self) -> Writes:
        """Return the totals so far."""
        counters = [int(word) for word in self._counters.read_text().split()]
        process_bytes = self.agent.process.io_counters().write_bytes
        return Writes(counters[SECTORS_WRITTEN] * SECTOR_BYTES, process_bytes, counters[FLUSHES])


def mount_new_disk(stack: ExitStack) -> Path:
    """Return the root of an empty file system, which lasts until `stack` is closed."""
    folder = Path(stack.enter_context(TemporaryDirectory()))
    image, root = folder / "image", folder / "root"
    root.mkdir()
    with image.open("wb") as file:
        file.truncate(IMAGE_BYTES)
    subprocess.run([*FORMAT, image], check=True)
    subprocess.run(["mount", "-o", "loop", image, root], check=True)
    stack.callback(subprocess.run, ["umount", root], check=True)
    return root


def start_cluster(stack: ExitStack) -> list[Machine]:
    """Start agents that share a new key."""
    key = subprocess.check_output([sys.executable, "-m", "priomon", "keygen"], text=True).strip()
    machines: list[Machine] = []
    for _ in range(AGENTS):
        seeds = ",".join(machine.agent.address for machine in machines)
        machines.append(Machine(stack, {"PRIOMON_KEY": key, "PRIOMON_SEEDS": seeds}))
    return machines


def measure_days(clusters: list[list[Machine]], seconds: float) -> list[list[Writes]]:
    """Wait, and return what each machine would write in a day at the same rate."""
    before = {machine: machine.count_writes() for cluster in clusters for machine in cluster}
    time.sleep(seconds)

    def scale_to_day(machine: Machine) -> Writes:
        pairs = zip(before[machine], machine.count_writes(), strict=True)
        return Writes(*((last - first) * SECONDS_PER_DAY / seconds for first, last in pairs))

    return [[scale_to_day(machine) for machine in cluster] for cluster in clusters]


def format_range(values: list[float]) -> str:
    """Return the smallest and largest value as whole numbers, or only one if they are equal."""
    low, high = f"{min(values):,.0f}", f"{max(values):,.0f}"
    return low if low == high else f"{low} to {high}"


@click.command(help=__doc__)
@click.option("--minutes", default=15.0, show_default=True)  # the period of the rarest save
def main(minutes: float) -> None:
    """Run the clusters, and print a table."""
    if sys.platform != "linux" or os.geteuid():
        raise click.UsageError("run this as root on Linux, because it mounts file systems")
    isolate()
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with ExitStack() as stack:
        whole, reduced = start_cluster(stack), start_cluster(stack)
        time.sleep(WARM_UP_SECONDS / 2)
        reduced.pop().agent.process.kill()
        time.sleep(WARM_UP_SECONDS / 2)
        columns = measure_days([whole, reduced], minutes * 60)
    rows = [
        [heading, *(format_range([day[field] / scale for day in days]) + unit for days in columns)]
        for field, (heading, scale, unit) in enumerate(ROWS)
    ]
    print(format_table(["Per agent and day", "All machines up", "One machine dead"], rows))


if __name__ == "__main__":
    main()
