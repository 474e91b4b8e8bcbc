"""Keeps a week of the state, CPU and memory of this machine's containers.

There is one file per day (UTC), with one line of JSON for every five minutes:

    [UNIX_TIME, {NAME: [RUNNING, MEAN_CPU, MAX_CPU, MEAN_MEMORY, MAX_MEMORY], ...}]

RUNNING is the percentage of the checks in which the container ran. The files are only appended to
or deleted, so a power cut or a full disk can damage one line at most, which is then skipped.
"""

from __future__ import annotations

import json
import math
import os
import time
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

from priomon_core.shared.status import DECODE_ERRORS, decode_amount
from priomon_node.runtime.concurrency import DiskWorker

FOLDER_NAME = "containers"  # in the state directory
STEP_SECONDS = 300
DAY_SECONDS = 24 * 3600
RETENTION_SECONDS = 7 * DAY_SECONDS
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
        _reduce(fmean, running),
        _reduce(fmean, cpu, digits=2),
        _reduce(max, max_cpu, digits=2),
        _reduce(fmean, memory),
        _reduce(max, max_memory),
    )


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
        is_new_step = start != self._start
        if is_new_step:
            self._unsaved.extend(self._current_steps())
            self._start, self._samples = start, {}
        for name, sample in samples.items():
            if name in self._samples or len(self._samples) < MAX_CONTAINERS:
                self._samples.setdefault(name, []).append(sample)
        if is_new_step and self._unsaved:
            steps = list(self._unsaved)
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
        saved = await self._worker.call(lambda: dict(self._load(name, first, unix_now)))
        saved |= {start: points[name] for start, points in recent if name in points}
        groups: dict[int, list[Point]] = {
            start: [] for start in range(first, int(unix_now) + 1, width)
        }
        for start, point in saved.items():
            groups.get(start // width * width, []).append(point)
        return {start: combine_points(points) for start, points in groups.items()}

    def _current_steps(self) -> list[Step]:
        points = {name: combine_points(samples) for name, samples in self._samples.items()}
        return [(self._start, points)] if points else []

    def _file_of(self, unix_time: float) -> Path:
        return self._folder / time.strftime("%Y-%m-%d.jsonl", time.gmtime(unix_time))

    def _save(self, steps: Iterable[Step], unix_now: float) -> None:
        self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        oldest = self._file_of(unix_now - RETENTION_SECONDS)
        for file in self._folder.glob("*.jsonl"):
            if file < oldest:
                file.unlink()
        for step in steps:
            descriptor = os.open(
                self._file_of(step[0]), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600
            )
            with open(descriptor, "w", encoding="ascii") as opened:  # noqa: PTH123
                # The line break comes first, to end a line that an earlier write left incomplete.
                opened.write("\n" + json.dumps(step, separators=(",", ":")))

    def _load(self, name: str, since: int, until: float) -> Iterator[tuple[int, Point]]:
        for day in range(since // DAY_SECONDS, int(until // DAY_SECONDS) + 1):
            with suppress(FileNotFoundError), self._file_of(day * DAY_SECONDS).open("rb") as file:
                for line in file:
                    with suppress(*DECODE_ERRORS):  # damaged, or without this container
                        start, points = json.loads(line)
                        yield (
                            int(start),
                            Point(*map(decode_amount, points[name][: len(Point._fields)])),
                        )
