"""What an agent measures: one file for each kind of source, and a frame that survives their
failures.

A collector is a class with a `read` method. samples.py reads all of them, checks what they say, and
knows which this machine has. To add one, write its file here and its test: nothing else has to know
of it.

One odd line, device or value costs exactly that value. So a collector leaves out what it cannot
read, and may say why; the frame catches what it raises. A device that vanishes or sleeps is looked
for again at the next reading.
"""

from __future__ import annotations

import math
import os
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, TypeVar

from priomon_core.config import SECOND
from priomon_core.metrics import Metric
from priomon_node.concurrency import now_ns

if TYPE_CHECKING:
    from priomon_node.measure.system import Container


ROOT = Path("/")
READ_CHUNK_BYTES = 1 << 16  # bytes at a time

KEY_VALUE_LINE = re.compile(r"^(\w+):?[ \t]+(\d+)", re.MULTILINE | re.ASCII)

Entry = TypeVar("Entry")
# NaN if it is not measured now, such as that of a GPU which sleeps; or why it cannot be measured.
Value = float | str


class AccessDenied(str):
    """Why something is not measured though it works: this user may not see it."""

    __slots__ = ()


class Collector:
    """One source of values.

    `root` is that of the machine's file systems, so that tests can bring a machine of their own.
    `limits` are those of the container in which the agent runs, if it has any, and `interfaces` the
    network interfaces that people chose.
    """

    measures: ClassVar[Sequence[Metric]] = ()
    """What such sources measure, as every release knows it."""
    is_quick: ClassVar[bool] = False
    """Whether it is read with every sample, because it never waits.

    Others are read every `SLOW_INTERVAL_NS`, in a thread.
    """
    in_containers: ClassVar[bool] = False
    """Whether a container with limits has it of its own. The rest is its host's."""

    def __init__(
        self, root: Path = ROOT, limits: Container | None = None, interfaces: Sequence[str] = ()
    ) -> None:
        self._root = root
        self._limits = limits
        self._interfaces = interfaces
        self.prepare()

    @classmethod
    @cache
    def names(cls) -> Set[str]:
        """The names of the metrics in `measures`."""
        return frozenset(metric.name for metric in cls.measures)

    def prepare(self) -> None:
        """Set up the state that it keeps between two readings."""

    @classmethod
    def exists(cls, root: Path) -> bool:
        """Whether such a source may be there; others are not made."""
        return True

    def metrics(self) -> Sequence[Metric]:
        """What this machine has of it, with the alarms that its devices declare.

        What is there and fails is among them.
        """
        found = self.read(now_ns())
        return [
            metric
            for metric in self.measures
            if isinstance(value := found.get(metric.name, math.nan), str) or math.isfinite(value)
        ]

    def read(self, now: int) -> Mapping[str, Value]:
        """The values by name at `now` (ns of a monotonic clock), also of parts that people may want
        to tell apart, such as a disk.
        """
        raise NotImplementedError


SLOW_INTERVAL_NS = 10 * SECOND


class KernelFile:
    """A file of the kernel that is read again and again.

    It stays open: on a machine at rest, opening it takes as long as reading it.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._descriptor: int | None = None

    def read(self, encoding: str = "ascii", errors: str = "replace") -> str:
        """What it says now. Raises `OSError`."""
        if self._descriptor is not None:
            try:
                return self._read(self._descriptor).decode(encoding, errors)
            except OSError:  # what made the file may have begun again, as lxcfs does
                self.close()
        self._descriptor = os.open(self._path, os.O_RDONLY | os.O_CLOEXEC)
        return self._read(self._descriptor).decode(encoding, errors)

    @staticmethod
    def _read(descriptor: int) -> bytes:
        found = os.pread(descriptor, READ_CHUNK_BYTES, 0)
        while more := os.pread(descriptor, READ_CHUNK_BYTES, len(found)):
            found += more
        return found

    # When a program ends, `os` may be gone before the source.
    def close(self, close: Callable[[int], None] = os.close) -> None:
        if self._descriptor is not None:
            close(self._descriptor)
            self._descriptor = None

    __del__ = close


def read_text(path: Path, encoding: str = "ascii", errors: str = "replace") -> str:
    """What a file of the kernel says. Raises `OSError`."""
    return KernelFile(path).read(encoding, errors)


def read_or_empty(path: Path, encoding: str = "ascii") -> str:
    """The content of a file, empty if it cannot be read."""
    try:
        return read_text(path, encoding).strip()
    except OSError:  # ENODEV and the like come from devices that are gone or asleep
        return ""


def read_number(path: Path) -> float:
    """The number in a file, NaN if it cannot be read."""
    try:
        return float(read_or_empty(path))
    except ValueError:
        return math.nan


def parse_key_values(text: str) -> Mapping[str, int]:
    """The numbers in lines such as "MemTotal: 1024 kB". Lines of another kind are left out."""
    return {name: int(number) for name, number in KEY_VALUE_LINE.findall(text)}


def count_cores(root: Path) -> int:
    """How many processors a machine has."""
    lines = read_or_empty(root / "proc/stat").splitlines()
    return sum(line[:3] == "cpu" and line[3:4].isdigit() for line in lines) or os.cpu_count() or 1


class RateCounter:
    """Counters that rise, such as the bytes of network interfaces, and how much they have risen
    since the last reading.

    No real one moves more than `fastest` a second: a driver has made that up.
    """

    def __init__(self, fastest: float) -> None:
        self._fastest = fastest
        self._last: tuple[int, Mapping[str, int]] | None = None

    def rate(self, counts: Mapping[str, int], now: int) -> float:
        """The sum of what all moved since then, a second; NaN at first, and if no time has passed.

        What is seen for the first time counts from its next reading on: what it moved before is not
        of this interval.
        """
        last, self._last = self._last, (now, counts)
        if last is None or (seconds := (now - last[0]) / SECOND) <= 0:
            return math.nan
        before, total = last[1], 0
        for name, count in counts.items():
            if (
                name in before
                and (moved := self._moved(before[name], count)) <= self._fastest * seconds
            ):
                total += moved
        return total / seconds

    @staticmethod
    def _moved(before: int, count: int) -> int:
        if count >= before:
            return count - before
        if count > before // 2:  # some drivers count back a little
            return 0
        return count  # it began again, at 0 or after 2^32


def parse_lines(lines: Iterable[str], parse: Callable[[str], Entry]) -> Iterator[Entry]:
    """What `parse` makes of each line. One that it cannot read is left out."""
    for line in lines:
        try:
            yield parse(line)
        except (ValueError, LookupError):
            continue
