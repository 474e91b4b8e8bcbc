"""Keeps a week of the state, CPU and memory of this machine's containers.

There is one file per day (UTC). It has a header, and one line of JSON for every five minutes:

    {"version": 1}
    [UNIX_TIME, {NAME: [RUNNING, MEAN_CPU, MAX_CPU, MEAN_MEMORY, MAX_MEMORY], ...}]

RUNNING is the percentage of the checks in which the container ran. The files are only appended to
or deleted, so a power cut or a full disk can damage one line at most, which is then skipped. The
header may be empty. A file of a later version is neither read nor appended to.
"""

from __future__ import annotations

import errno
import json
import math
import os
import re
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from priomon_core.shared.status import DECODE_ERRORS, decode_amount
from priomon_node.runtime.concurrency import DiskWorker

FOLDER_NAME = "containers"  # in the state directory
FORMAT_VERSION = 1
STEP_SECONDS = 300
DAY_SECONDS = 24 * 3600
RETENTION_SECONDS = 7 * DAY_SECONDS
KEPT_FILES = RETENTION_SECONDS // DAY_SECONDS + 1  # before today's; the spare is for a wrong date
MAX_CONTAINERS = 200  # in one step
MAX_UNSAVED_STEPS = 12
MAX_POINTS = 336  # in an answer; a week then has one point per half hour
DISK_TIMEOUT_SECONDS = 3.0


class Point(NamedTuple):
    """One container over a period of time. A value is None if it was not measured."""

    running_percent: float | None = None
    cpu_percent: float | None = None
    max_cpu_percent: float | None = None
    memory_bytes: float | None = None
    max_memory_bytes: float | None = None


Step = tuple[int, Mapping[str, Point]]  # the start in Unix seconds, and the points by name


def combine_points(points: Sequence[Point]) -> Point:
    """Return the means and maxima of points that cover periods of equal length."""
    running, cpu, max_cpu, memory, max_memory = (
        [point[field] for point in points] for field in range(len(Point._fields))
    )
    return Point(
        _reduce(_mean, running),
        _reduce(_mean, cpu, digits=2),
        _reduce(max, max_cpu, digits=2),
        _reduce(_mean, memory),
        _reduce(max, max_memory),
    )


def _mean(values: list[float]) -> float:
    return sum(values) / len(values)


def _reduce(
    function: Callable[[list[float]], float],
    values: Iterable[float | None],
    digits: int | None = None,
) -> float | None:
    known = [value for value in values if value is not None]
    return round(function(known), digits) if known else None


class ContainerHistory:
    """The history in `folder`. `failure` says why the last write failed, if it did."""

    def __init__(self, folder: Path) -> None:
        self.failure: str | None = None
        self._folder = folder
        self._worker = DiskWorker(DISK_TIMEOUT_SECONDS)
        self._start = 0  # of the current step
        self._samples: dict[str, list[Point]] = {}  # in the current step
        self._unsaved = deque[Step](maxlen=MAX_UNSAVED_STEPS)

    async def record(self, samples: Mapping[str, Point], unix_now: float) -> None:
        """Add the results of one check, and save the previous step if it is complete."""
        start = int(unix_now // STEP_SECONDS * STEP_SECONDS)
        if start != self._start:
            await self.save(unix_now)
            self._start = start
        for name, sample in samples.items():
            if name in self._samples or len(self._samples) < MAX_CONTAINERS:
                self._samples.setdefault(name, []).append(sample)

    async def save(self, unix_now: float) -> None:
        """Write all that is not on disk, including the samples of the current step."""
        self._unsaved.extend(self._current_steps())
        self._samples = {}
        if steps := list(self._unsaved):
            try:
                await self._worker.call(lambda: self._save(steps, unix_now))
            except OSError as error:
                self.failure = error.strerror or "the disk does not respond"
            else:
                self.failure = None
                self._unsaved.clear()

    async def read(self, name: str, seconds: float, unix_now: float) -> dict[int, Point]:
        """Return a container's last `seconds` by Unix time, in equal steps. Raises `OSError`."""
        width = STEP_SECONDS * math.ceil(seconds / STEP_SECONDS / MAX_POINTS)
        first = int((unix_now - seconds) // width + 1) * width
        recent = [*self._unsaved, *self._current_steps()]
        saved = await self._worker.call(lambda: list(self._load(name, first, unix_now)))
        saved += [(start, points[name]) for start, points in recent if name in points]
        groups: dict[int, list[Point]] = {
            start: [] for start in range(first, int(unix_now) + 1, width)
        }
        # A restart divides a step into two lines, and a failed write can repeat a line.
        for start, point in dict.fromkeys(saved):
            groups.get(start // width * width, []).append(point)
        return {start: combine_points(points) for start, points in groups.items()}

    def _current_steps(self) -> list[Step]:
        points = {name: combine_points(samples) for name, samples in self._samples.items()}
        return [(self._start, points)] if points else []

    def _file_of(self, unix_time: float) -> Path:
        return self._folder / time.strftime("%Y-%m-%d.jsonl", time.gmtime(unix_time))

    def _save(self, steps: Iterable[Step], unix_now: float) -> None:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._delete_old_files(self._file_of(unix_now))
        for step in steps:
            flags = os.O_RDWR | os.O_CREAT | os.O_APPEND
            with open(os.open(self._file_of(step[0]), flags, 0o600), "r+b") as file:  # noqa: PTH123
                if header := file.readline():
                    _require_known_version(header)
                else:
                    file.write(json.dumps({"version": FORMAT_VERSION}).encode())
                # The line break comes first, to end a line that an earlier write left incomplete.
                file.write(b"\n" + json.dumps(step, separators=(",", ":")).encode())

    def _delete_old_files(self, today: Path) -> None:
        """Keep a number of files on each side of today's, because the clock may be wrong."""
        files = sorted(self._folder.glob("*.jsonl"))
        earlier = [file for file in files if file < today]
        later = [file for file in files if file > today]
        for file in (*earlier[:-KEPT_FILES], *later[KEPT_FILES + 1 :]):
            file.unlink()

    def _load(self, name: str, since: int, until: float) -> Iterator[tuple[int, Point]]:
        # Parsing whole lines would spend nearly all the time on the other containers.
        entry = re.compile(re.escape(json.dumps(name).encode()) + rb":(\[[^\]]*\])")
        for day in range(since // DAY_SECONDS, int(until // DAY_SECONDS) + 1):
            with suppress(FileNotFoundError), self._file_of(day * DAY_SECONDS).open("rb") as file:
                _require_known_version(file.readline())
                for line in file:
                    if match := entry.search(line):
                        with suppress(*DECODE_ERRORS):  # a damaged line
                            start = int(line[1 : line.index(b",")])
                            values = json.loads(match[1])[: len(Point._fields)]
                            yield start, Point(*map(decode_amount, values))


def _require_known_version(header: bytes) -> None:
    """Raise `OSError` if a file's first line says that a later release wrote it."""
    with suppress(*DECODE_ERRORS):  # the line is damaged or empty
        if (version := json.loads(header)["version"]) > FORMAT_VERSION:
            raise OSError(errno.EINVAL, f"a later release wrote it in format version {version}")
