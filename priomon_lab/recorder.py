"""Records this machine into a CSV file that scenarios can replay.

The schedule is absolute: row k is due at start + k * interval, so a recording does not drift. A row
that cannot be taken in time is skipped and counted.
"""

from __future__ import annotations

import gzip
import io
import math
import signal
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from errno import EEXIST, EISDIR, ENOENT
from pathlib import Path
from typing import NamedTuple, TextIO

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.metrics import CPU, MEMORY, NETWORK, STORAGE
from priomon_node.measure.samples import Machine

FLUSH_INTERVAL_NS = 5 * SECOND  # a crash loses at most this much
STOP_LATENCY_SECONDS = 0.2  # seconds between a request to stop and its effect
STDOUT = "-"

ADVICE = {
    EEXIST: "choose another name, or replace it with --force",
    EISDIR: "name a file in it",
    ENOENT: "create its folder first",
}
# column of the file -> metric and format
COLUMNS = {
    "cpu_percent": (CPU.name, ".2f"),
    "memory_percent": (MEMORY.name, ".2f"),
    "network_bytes_per_second": (NETWORK.name, ".0f"),
    "storage_percent": (STORAGE.name, ".3f"),
}


class RecordingError(PriomonError):
    """A recording could not be started or went no further; rows written before it are kept."""


class Clock:
    """The machine's monotonic clock.

    Inside its context Ctrl-C and SIGTERM end the recording instead of the process.
    """

    def __init__(self) -> None:
        self._stopped = False

    def __enter__(self) -> Clock:
        self._before = {
            number: signal.signal(number, lambda *_: self.stop())
            for number in (signal.SIGINT, signal.SIGTERM)
        }
        return self

    def __exit__(self, *error: object) -> None:
        for number, handler in self._before.items():
            signal.signal(number, handler)

    def stop(self) -> None:
        """End all waiting. This only sets a flag, so a signal handler may call it."""
        self._stopped = True

    def now(self) -> int:
        """Nanoseconds."""
        return time.monotonic_ns()

    def wait_until(self, deadline: int) -> bool:
        """Wait; False when the recording was asked to stop."""
        # Slices, because Python resumes a sleep after a signal handler; raising from the handler
        # instead could tear a row.
        while not self._stopped and (left := deadline - self.now()) > 0:
            time.sleep(min(left / SECOND, STOP_LATENCY_SECONDS))
        return not self._stopped


class Recording(NamedTuple):
    """What a recording has written so far: rows, rows skipped because their time had passed, and
    the time it spans.
    """

    rows: int
    skipped: int
    seconds: float


def record(
    sink: TextIO,
    interval: int,
    duration: int,
    clock: Clock,
    machine: Machine | None = None,
    progress: Callable[[Recording], None] = lambda _: None,
) -> Recording:
    """Write a header and one row per `interval` (ns) to `sink` until `duration` (ns) is over or the
    clock says stop.

    The `machine` is by default the one on which this runs. Raises `OSError` when the sink takes no
    more or the machine cannot be read.
    """
    start, machine = clock.now(), machine or Machine("machine")
    sample_machine(machine, start)
    print("time_s", *COLUMNS, sep=",", file=sink)
    sink.flush()
    flushed, due, done = start, 1, Recording(0, 0, 0.0)
    while due * interval <= duration and clock.wait_until(start + due * interval):
        now = clock.now()
        values = sample_machine(machine, now)
        cells = (format(values.get(metric, math.nan), style) for metric, style in COLUMNS.values())
        print(f"{(now - start) / SECOND:.3f}", *cells, sep=",", file=sink)
        if now - flushed >= FLUSH_INTERVAL_NS:
            sink.flush()
            flushed = now
        following = (clock.now() - start) // interval + 1
        missed = min(following, duration // interval + 1) - due - 1
        done = Recording(done.rows + 1, done.skipped + missed, (now - start) / SECOND)
        due = following
        progress(done)
    return done


def sample_machine(machine: Machine, now: int) -> Mapping[str, float]:
    """What the machine does since the last call, by metric.

    Raises `OSError` if it does not tell.
    """
    names = [metric for metric, _ in COLUMNS.values()]
    machine.read(now, names)
    for name in names:
        if name in machine.missing:
            raise OSError(f"{name} cannot be measured: {machine.missing[name]}")
    return machine.values


@contextmanager
def open_sink(name: str, overwrite: bool) -> Iterator[TextIO]:
    """Open a recording's file: gzip when the name ends in .gz, standard output for "-".

    Raises `RecordingError`, in one sentence with the file's name, for every `OSError` on opening,
    inside the block and on closing.
    """
    try:
        with (
            open(1, "wb", closefd=False)
            if name == STDOUT
            else Path(name).open("wb" if overwrite else "xb") as raw,
            # No name and no time inside: equal rows give equal files.
            gzip.GzipFile("", "wb", fileobj=raw, mtime=0) if name.endswith(".gz") else raw as plain,
            io.TextIOWrapper(plain, encoding="ascii", newline="\n") as sink,
        ):
            yield sink
    except OSError as error:
        advice = ADVICE.get(error.errno or 0, "rows written so far are kept")
        raise RecordingError(
            f"cannot record to {name}: {error.strerror or error}; {advice}"
        ) from error
