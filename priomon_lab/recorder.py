"""Records this machine's metrics in a CSV file that scenarios can replay.

Row k is due at start + k * interval, so a recording does not drift. A row that cannot be taken
in time is skipped and counted.
"""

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
STOP_LATENCY_SECONDS = 0.2  # the longest time that a stop request can take
STDOUT = "-"

ADVICE = {
    EEXIST: "choose another name, or replace it with --force",
    EISDIR: "specify a file, not a directory",
    ENOENT: "create the directory first",
}
# Maps each CSV column to its metric name and number format.
COLUMNS = {
    "cpu_percent": (CPU.name, ".2f"),
    "memory_percent": (MEMORY.name, ".2f"),
    "network_bytes_per_second": (NETWORK.name, ".0f"),
    "storage_percent": (STORAGE.name, ".3f"),
}


class RecordingError(PriomonError):
    """A recording failed. The rows that were already written are kept."""


class Clock:
    """A monotonic clock whose waits can be interrupted.

    Used as a context manager, it makes Ctrl-C and SIGTERM stop the recording instead of the
    process.
    """

    def __init__(self) -> None:
        self._stopped = False

    def __enter__(self) -> Clock:
        self._previous_handlers = {
            number: signal.signal(number, lambda *_: self.stop())
            for number in (signal.SIGINT, signal.SIGTERM)
        }
        return self

    def __exit__(self, *error: object) -> None:
        for number, handler in self._previous_handlers.items():
            signal.signal(number, handler)

    def stop(self) -> None:
        """Make `wait_until` return early.

        This only sets a flag, so a signal handler may call it.
        """
        self._stopped = True

    def now(self) -> int:
        """Return the time in nanoseconds."""
        return time.monotonic_ns()

    def wait_until(self, deadline: int) -> bool:
        """Wait until `deadline`. Return False if the recording was stopped."""
        # Sleep in short steps, because Python resumes a sleep after a signal handler. Raising from
        # the handler instead could leave a partial row.
        while not self._stopped and (remaining := deadline - self.now()) > 0:
            time.sleep(min(remaining / SECOND, STOP_LATENCY_SECONDS))
        return not self._stopped


class Recording(NamedTuple):
    """The number of written and skipped rows, and the time that they span."""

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
    """Write a header and one row per `interval` to `sink`, for `duration` or until stopped.

    Times are in nanoseconds. `machine` defaults to the local one. Raises `OSError` if writing or
    sampling fails.
    """
    start, machine = clock.now(), machine or Machine("machine")
    sample_machine(machine, start)
    print("time_s", *COLUMNS, sep=",", file=sink)
    sink.flush()
    flushed_at, due, recording = start, 1, Recording(0, 0, 0.0)
    while due * interval <= duration and clock.wait_until(start + due * interval):
        now = clock.now()
        values = sample_machine(machine, now)
        cells = (format(values.get(metric, math.nan), style) for metric, style in COLUMNS.values())
        print(f"{(now - start) / SECOND:.3f}", *cells, sep=",", file=sink)
        if now - flushed_at >= FLUSH_INTERVAL_NS:
            sink.flush()
            flushed_at = now
        next_due = (clock.now() - start) // interval + 1
        missed = min(next_due, duration // interval + 1) - due - 1
        recording = Recording(
            recording.rows + 1, recording.skipped + missed, (now - start) / SECOND
        )
        due = next_due
        progress(recording)
    return recording


def sample_machine(machine: Machine, now: int) -> Mapping[str, float]:
    """Sample the machine's metrics since the last call. Raises `OSError` if one is missing."""
    names = [metric for metric, _ in COLUMNS.values()]
    machine.read(now, names)
    for name in names:
        if name in machine.missing:
            raise OSError(f"{name} cannot be measured: {machine.missing[name]}")
    return machine.values


@contextmanager
def open_sink(name: str, overwrite: bool) -> Iterator[TextIO]:
    """Open the output file. A name ending in .gz is compressed, and "-" is standard output.

    Any `OSError` while opening, writing or closing is raised as a `RecordingError`.
    """
    try:
        with (
            open(1, "wb", closefd=False)
            if name == STDOUT
            else Path(name).open("wb" if overwrite else "xb") as raw,
            # Omit the name and time from the gzip header, so that the output is reproducible.
            gzip.GzipFile("", "wb", fileobj=raw, mtime=0) if name.endswith(".gz") else raw as plain,
            io.TextIOWrapper(plain, encoding="ascii", newline="\n") as sink,
        ):
            yield sink
    except OSError as error:
        advice = ADVICE.get(error.errno or 0, "rows written so far are kept")
        raise RecordingError(
            f"cannot record to {name}: {error.strerror or error}; {advice}"
        ) from error
