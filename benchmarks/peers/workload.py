"""Replays a recorded machine into files that replace a node's /proc/stat and /proc/meminfo."""

import csv
import gzip
import re
from collections import deque
from pathlib import Path
from typing import NamedTuple

import numpy as np

TRACE = Path(__file__).parents[2] / "scenarios/traces/workstation.csv.gz"
UPDATES_PER_SECOND = 25
MEMORY_KB = 16_000_000
FIRST_TICK = 1_000_000  # keeps the counters, and so the files, at a constant width


class Usage(NamedTuple):
    """The load during one second, in percent."""

    cpu: float
    memory: float


def read_trace() -> list[Usage]:
    with gzip.open(TRACE, "rt") as file:
        rows = list(csv.DictReader(file))
    return [Usage(float(row["cpu_percent"]), float(row["memory_percent"])) for row in rows]


class Workload:
    """The load of a machine with one core. A busy core counts 100 ticks per second."""

    def __init__(self, folder: Path, trace: list[Usage], now: float) -> None:
        self.started = now
        self.forced: dict[str, float] = {}  # overrides these fields of the recording
        self.memory = 0.0
        self._folder = folder
        self._trace = trace
        self._busy = self._idle = float(FIRST_TICK)
        self._history = deque([(now, self._busy)], maxlen=2 * UPDATES_PER_SECOND)
        self._other_counters = "".join(
            re.findall(r"(?m)^(?:ctxt|btime|proc).*\n", Path("/proc/stat").read_text())
        )
        self._memory_keys = re.findall(r"(?m)^[^:]+", Path("/proc/meminfo").read_text())
        for name in ("stat", "meminfo"):
            (folder / name).touch()
        self.advance(now)

    def advance(self, now: float) -> None:
        """Bring both files up to date."""
        recorded = self._trace[int(now - self.started) % len(self._trace)]
        cpu, self.memory = recorded._replace(**self.forced)
        seconds = now - self._history[-1][0]
        self._busy += seconds * cpu
        self._idle += seconds * (100 - cpu)
        self._history.append((now, self._busy))
        ticks = f"{self._busy:.0f} 0 0 {self._idle:.0f} 0 0 0 0 0 0"
        self._overwrite("stat", f"cpu  {ticks}\ncpu0 {ticks}\n{self._other_counters}")

        free = round(MEMORY_KB * (1 - self.memory / 100))
        sizes = {"MemTotal": MEMORY_KB, "MemFree": free, "MemAvailable": free}
        lines = (f"{key}: {sizes.get(key, 0):9} kB\n" for key in self._memory_keys)
        self._overwrite("meminfo", "".join(lines))

    def true_cpu(self) -> float:
        """Return the mean CPU usage of the last second, in percent."""
        times, busy = zip(*self._history.copy(), strict=True)
        return busy[-1] - float(np.interp(times[-1] - 1, times, busy))

    def _overwrite(self, name: str, text: str) -> None:
        """Write in place, because the file is mounted and a reader must never find it empty."""
        with (self._folder / name).open("r+") as file:
            file.write(text)
