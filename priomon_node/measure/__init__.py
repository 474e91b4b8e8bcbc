"""Collectors that measure this machine, with one module for each kind of source.

A collector is a subclass of `Collector` with a `read` method. samples.py discovers all collectors,
runs those that apply to the machine, validates their values and catches their errors. To add a
collector, add its module to this package; it does not have to be registered anywhere.

psutil is the portable base (portable.py). A collector reads Linux's /proc and /sys itself only
where that is more correct, and its module says why.

A malformed line, device or value must not affect any other value. A collector therefore omits what
it cannot read, or returns an error message in its place. It looks for a missing or suspended device
again at the next reading.
"""

from __future__ import annotations

import math
import os
import re
import sys
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, TypeVar

from priomon_core.config import SECOND
from priomon_core.metrics import Metric
from priomon_node.measure.sliding_mean import SlidingMean
from priomon_node.runtime.concurrency import now_ns

if TYPE_CHECKING:
    from priomon_node.measure.system import Container

ROOT = Path("/")
IS_LINUX = sys.platform == "linux"  # tests turn this off to get the collectors of other systems
SLOW_INTERVAL_NS = 10 * SECOND  # the time between readings of collectors that may block
READ_CHUNK_BYTES = 1 << 16
KEY_VALUE_LINE = re.compile(r"^(\w+):?[ \t]+(\d+)", re.MULTILINE | re.ASCII)
COUNTER_32_BIT_LIMIT = 1 << 32
WRAP_WINDOW = 1 << 29  # a counter that falls from this close to the limit has wrapped

Entry = TypeVar("Entry")

Value = float | str
"""A reading: a number, NaN if there is none now (as for a suspended GPU), or an error message."""


class Collector:
    """The base class for a source of measurements.

    `root` is the root of the file system, which tests replace. `limits` are those of the agent's
    container, if it has any. `interfaces` are the network interfaces chosen in the settings.
    """

    measures: ClassVar[Sequence[Metric]] = ()
    """The metrics that this collector can provide."""
    is_quick: ClassVar[bool] = False
    """If true, `read` never blocks and runs for every sample. If false, it runs in a thread."""
    in_containers: ClassVar[bool] = False
    """True if the collector applies inside a container, not only to the host."""
    linux_only: ClassVar[bool] = False
    """True if the collector has no source on other systems."""
    lxcfs_file: ClassVar[str] = ""
    """A file in /proc that enables this collector in a container if the runtime virtualises it."""

    def __init__(
        self, root: Path = ROOT, limits: Container | None = None, interfaces: Sequence[str] = ()
    ) -> None:
        self._root = root
        self._limits = limits
        self._interfaces = interfaces
        self._is_linux = is_linux()
        self._sliding_means: defaultdict[str, SlidingMean] = defaultdict(SlidingMean)
        self.prepare()

    @classmethod
    @cache
    def names(cls) -> Set[str]:
        """Return the names of the metrics in the class attribute `measures`."""
        return frozenset(metric.name for metric in cls.measures)

    def prepare(self) -> None:
        """Set up any state that the collector keeps between readings."""

    @classmethod
    def exists(cls, root: Path) -> bool:
        """Return whether the machine may have this source. If not, no collector is created."""
        return True

    def metrics(self) -> Sequence[Metric]:
        """Return the metrics that this machine has, including those that currently fail.

        Subclasses may add alarm thresholds that their devices declare.
        """
        readings = self.read(now_ns())
        present = []
        for metric in self.measures:
            value = readings.get(metric.name, math.nan)
            if isinstance(value, str) or math.isfinite(value):
                present.append(metric)
        return present

    def read(self, now: int) -> Mapping[str, Value]:
        """Return the current readings by name. `now` is a monotonic time in nanoseconds.

        Besides metrics, the result may name individual devices, such as one disk.
        """
        raise NotImplementedError

    def average(self, name: str, value: float, now: int) -> float:
        """Return the mean for an alarm check, given each `value` that `read` has returned."""
        self._sliding_means[name].add(value, now)
        return self._sliding_means[name].read()


def is_linux() -> bool:
    """Return whether the Linux-specific sources are in use."""
    return IS_LINUX


class KernelFile:
    """A file in /proc or /sys that is read repeatedly.

    The file stays open, because on an idle machine opening it takes as long as reading it.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._descriptor: int | None = None

    def read(self, encoding: str = "ascii", errors: str = "replace") -> str:
        """Return the file's current content. Raises `OSError`."""
        if not hasattr(os, "pread"):  # Windows
            return self._path.read_bytes().decode(encoding, errors)
        if self._descriptor is not None:
            try:
                return self._read_all(self._descriptor).decode(encoding, errors)
            except OSError:  # a file system such as lxcfs may have restarted, so reopen the file
                self.close()
        self._descriptor = os.open(self._path, os.O_RDONLY)
        return self._read_all(self._descriptor).decode(encoding, errors)

    @staticmethod
    def _read_all(descriptor: int) -> bytes:
        data = os.pread(descriptor, READ_CHUNK_BYTES, 0)
        while chunk := os.pread(descriptor, READ_CHUNK_BYTES, len(data)):
            data += chunk
        return data

    # `os.close` is bound here, because the module may be gone when `__del__` runs at exit.
    def close(self, close: Callable[[int], None] = os.close) -> None:
        """Close the file. The next `read` opens it again."""
        if self._descriptor is not None:
            close(self._descriptor)
            self._descriptor = None

    __del__ = close


def read_or_empty(path: Path, encoding: str = "ascii") -> str:
    """Return the stripped content of a file, or "" if it cannot be read."""
    try:
        return KernelFile(path).read(encoding).strip()
    except OSError:  # such as ENODEV from a device that is gone or suspended
        return ""


def read_number(path: Path) -> float:
    """Return the number in a file, or NaN if it cannot be read."""
    try:
        return float(read_or_empty(path))
    except ValueError:
        return math.nan


def parse_key_values(text: str) -> Mapping[str, int]:
    """Return the numbers in lines such as "MemTotal: 1024 kB" by name, skipping other lines."""
    return {name: int(number) for name, number in KEY_VALUE_LINE.findall(text)}


def parse_lines(lines: Iterable[str], parse: Callable[[str], Entry]) -> Iterator[Entry]:
    """Yield the result of `parse` for each line, skipping malformed lines."""
    for line in lines:
        try:
            yield parse(line)
        except (ValueError, LookupError):
            continue


def count_cores(root: Path) -> int:
    """Return the number of logical processors."""
    lines = read_or_empty(root / "proc/stat").splitlines()
    count = sum(line.startswith("cpu") and line[3:4].isdigit() for line in lines)
    return count or os.cpu_count() or 1


def find_virtualised_files(root: Path) -> Set[str]:
    """Return the /proc files that a runtime such as lxcfs replaces with per-container versions."""
    if not is_linux():
        return frozenset()
    mountinfo = read_or_empty(root / "proc/self/mountinfo", "latin-1")
    mounts = re.findall(r" (/proc/(?:meminfo|stat|diskstats)) .* - (\S+) ", mountinfo)
    # Outside a container, the systemd unit mounts the kernel's own files there.
    return {path for path, kind in mounts if kind != "proc"}


class RateCounter:
    """Converts cumulative counters, such as the bytes of each interface, into one total rate.

    A counter that rises by more than `max_rate` per second is treated as a driver bug and ignored.
    """

    def __init__(self, max_rate: float) -> None:
        self._max_rate = max_rate
        self._previous: tuple[int, Mapping[str, int]] | None = None

    def rate(self, counts: Mapping[str, int], now: int) -> float:
        """Return the total increase per second since the previous call.

        The result is NaN on the first call, if no time has passed, and if all counters are new. A
        new counter contributes from its second reading on, because its first value covers an
        unknown interval.
        """
        rates = self.rates(counts, now)
        return math.nan if rates is None else math.fsum(rates.values())

    def rates(self, counts: Mapping[str, int], now: int) -> dict[str, float] | None:
        """Return each counter's part of `rate`, or None if that is NaN."""
        previous, self._previous = self._previous, (now, counts)
        if previous is None:
            return None
        previous_time, previous_counts = previous
        seconds = (now - previous_time) / SECOND
        if seconds <= 0 or (counts and counts.keys().isdisjoint(previous_counts)):
            return None
        rates = {}
        for name, count in counts.items():
            rate = self._increase(previous_counts.get(name, count), count) / seconds
            rates[name] = rate if rate <= self._max_rate else 0.0
        return rates

    @staticmethod
    def _increase(previous: int, count: int) -> int:
        if count >= previous:
            return count - previous
        if count > previous // 2:
            return 0  # the counters of some drivers occasionally decrease slightly
        if 0 < COUNTER_32_BIT_LIMIT - previous <= WRAP_WINDOW:
            return COUNTER_32_BIT_LIMIT - previous + count
        return count  # the counter was reset
