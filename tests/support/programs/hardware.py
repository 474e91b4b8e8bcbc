"""A host's memory, file systems and root service, as files under a root directory."""

import os
import time
from itertools import count

from priomon_core.metrics import CPU, NETWORK
from priomon_monitor.health.inspection.snapshot import Snapshot, write_snapshot
from priomon_node.measure import Collector
from priomon_node.measure.storage import FileSystem
from priomon_node.state.root_snapshot import SNAPSHOT_PATH
from tests.support.fake_host import FakeHost

CORES = 4
MEMORY_KIB = 16 * 10**9 // 1024
DISK_BYTES = 100 * 10**9


class SteadyLoad(Collector):
    measures, is_quick = (CPU, NETWORK), True

    def read(self, now):
        return {CPU.name: 12.0, NETWORK.name: 2e5}


class Hardware(FakeHost):
    """The machine that an agent measures and inspects.

    While `has_root_service` is true, that service reports `items` and `busiest`.
    """

    def __init__(self, root):
        super().__init__(root)
        self.has_root_service = False
        self.items = {}  # by name
        self.busiest = []
        self.private_mounts = set()  # only root can measure these
        self._report_numbers = count()
        self.write("proc/stat", "".join(f"cpu{number}\n" for number in range(CORES)))
        self.write("proc/filesystems", "\text4\n")
        self.set_memory(40)
        self.set_disks({"/": 70})

    def unix_time(self):
        return time.time()

    def monotonic_time(self):
        return time.monotonic()

    def set_memory(self, percent):
        available = round(MEMORY_KIB * (100 - percent) / 100)
        self.write("proc/meminfo", f"MemTotal: {MEMORY_KIB} kB\nMemAvailable: {available} kB\n")

    def set_disks(self, percents):
        """Mount only these file systems, given as the percentage in use by mount point."""
        self._disks = percents
        mounts = [
            f"{index} 1 8:{index} / {path} rw - ext4 /dev/sda{index} rw\n"
            for index, path in enumerate(percents, 1)
        ]
        self.write("proc/self/mountinfo", "".join(mounts))

    def stat_filesystem(self, path):
        if path in self.private_mounts:
            raise PermissionError
        percent = self._disks[path]
        return FileSystem(path, DISK_BYTES * percent // 100, DISK_BYTES, float(percent), 10.0)

    def report(self, *items):
        """Start the root service, and add or replace items in its next reports."""
        self.has_root_service = True
        self.items |= {each.name: each for each in items}

    def write_report(self):
        """Write the root service's file now."""
        items = list(self.items.values())
        write_snapshot(self.root, Snapshot(time.monotonic(), items, frozenset(), self.busiest, {}))
        # The agent rereads the file when this time changes, and the real clock is too coarse.
        modified = next(self._report_numbers)
        os.utime(self.root / SNAPSHOT_PATH, (modified, modified))
