"""Tests the recorder's schedule, output files and error handling."""

import csv
import gzip
import io
from pathlib import Path
from typing import Any, ClassVar

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import SECOND
from priomon_lab.recorder import (
    FLUSH_INTERVAL_NS,
    Clock,
    Recording,
    RecordingError,
    open_sink,
    record,
)


class FakeClock:
    """A clock that advances only while waiting. `delays` (ns, one per wait) make it wake late."""

    def __init__(self, delays: list[int] | None = None, stop_at: int | None = None) -> None:
        self.time = 1_000 * SECOND
        self.start = self.time
        self.delays = iter(delays or [])
        self.stop_at = stop_at

    def now(self) -> int:
        return self.time

    def wait_until(self, deadline: int) -> bool:
        if self.stop_at is not None and deadline > self.start + self.stop_at:
            return False
        self.time = max(self.time, deadline) + next(self.delays, 0)
        return True


class Machine:
    """A machine that returns constant values `count` times and then fails."""

    values: ClassVar[dict[str, float]] = {
        "cpu": 0.0,
        "memory": 12.345,
        "network": 0.0,
        "storage": 50.0,
    }

    def __init__(self, count: int = 1 << 30) -> None:
        self.remaining = count
        self.missing: dict[str, str] = {}

    def read(self, now: int, wanted: object) -> None:
        self.remaining -= 1
        if self.remaining < 0:
            self.missing = {"cpu": "/proc/stat: Permission denied"}


def machine(count: int = 1 << 30) -> Any:
    return Machine(count)


def rows(text: str) -> list[dict[str, str]]:
    return list(csv.DictReader(io.StringIO(text)))


def test_recording_has_the_columns_that_scenarios_read() -> None:
    sink = io.StringIO()
    assert record(sink, SECOND, 2 * SECOND, FakeClock(), machine()) == Recording(
        rows=2, skipped=0, seconds=2.0
    )
    assert sink.getvalue() == (
        "time_s,cpu_percent,memory_percent,network_bytes_per_second,storage_percent\n"
        "1.000,0.00,12.35,0,50.000\n2.000,0.00,12.35,0,50.000\n"
    )


def test_small_delays_do_not_accumulate() -> None:
    sink = io.StringIO()
    recording = record(sink, SECOND, 100 * SECOND, FakeClock(delays=[10_000_000] * 100), machine())
    assert recording.rows == 100
    assert rows(sink.getvalue())[-1]["time_s"] == "100.010"


def test_late_row_is_skipped_and_counted() -> None:
    sink = io.StringIO()
    recording = record(sink, SECOND, 8 * SECOND, FakeClock(delays=[0, 3_500_000_000]), machine())
    assert [row["time_s"] for row in rows(sink.getvalue())] == [
        "1.000",
        "5.500",
        "6.000",
        "7.000",
        "8.000",
    ]
    assert recording == Recording(rows=5, skipped=3, seconds=8.0)


@given(
    st.integers(1, 5 * SECOND),
    st.integers(0, 40),
    st.lists(st.integers(0, 20 * SECOND), max_size=40),
)
def test_written_and_skipped_rows_add_up_to_the_number_scheduled(
    interval: int, due: int, delays: list[int]
) -> None:
    sink = io.StringIO()
    recording = record(sink, interval, due * interval, FakeClock(delays), machine())
    assert recording.rows + recording.skipped == due
    assert recording.rows == len(rows(sink.getvalue()))


def test_stop_keeps_the_written_rows() -> None:
    sink = io.StringIO()
    recording = record(sink, SECOND, 100 * SECOND, FakeClock(stop_at=3 * SECOND), machine())
    assert recording == Recording(rows=3, skipped=0, seconds=3.0)
    assert len(rows(sink.getvalue())) == 3


def test_progress_is_reported_after_every_row() -> None:
    updates: list[Recording] = []
    record(io.StringIO(), SECOND, 3 * SECOND, FakeClock(), machine(), updates.append)
    assert [update.rows for update in updates] == [1, 2, 3]


def test_output_file_is_never_more_than_one_flush_interval_behind(tmp_path: Path) -> None:
    path = tmp_path / "out.csv.gz"
    lag: list[float] = []

    def measure_lag(recording: Recording) -> None:
        # Read the file as a crash would leave it, without the gzip trailer.
        with gzip.open(path, "rt") as file:
            text = ""
            try:
                while character := file.read(1):
                    text += character
            except EOFError:
                pass
        lag.append(recording.seconds - (len(text.splitlines()) - 1))

    with open_sink(str(path), overwrite=False) as sink:
        record(sink, SECOND, 23 * SECOND, FakeClock(), machine(), measure_lag)
    assert max(lag) < FLUSH_INTERVAL_NS / SECOND
    assert len(lag) == 23


def test_compressed_output_is_reproducible(tmp_path: Path) -> None:
    for name in ("a.csv.gz", "b.csv.gz"):
        with open_sink(str(tmp_path / name), overwrite=False) as sink:
            record(sink, SECOND, 3 * SECOND, FakeClock(), machine())
    first = (tmp_path / "a.csv.gz").read_bytes()
    assert first == (tmp_path / "b.csv.gz").read_bytes()
    assert first[4:8] == bytes(4)  # the gzip header's time
    assert len(gzip.decompress(first).splitlines()) == 4


def test_existing_file_requires_overwrite(tmp_path: Path) -> None:
    path = tmp_path / "out.csv"
    path.write_text("precious")
    with (
        pytest.raises(RecordingError, match=r"out\.csv: File exists; .*--force"),
        open_sink(str(path), overwrite=False),
    ):
        pass
    assert path.read_text() == "precious"
    with open_sink(str(path), overwrite=True) as sink:
        sink.write("new\n")
    assert path.read_text() == "new\n"


def test_missing_directory_is_reported(tmp_path: Path) -> None:
    with (
        pytest.raises(
            RecordingError, match=r"absent/out.csv: No such file or directory; create the directory"
        ),
        open_sink(str(tmp_path / "absent/out.csv"), False),
    ):
        pass


@pytest.mark.parametrize("name", ["full.csv", "full.csv.gz"])
def test_full_disk_raises_recording_error(tmp_path: Path, name: str) -> None:
    (tmp_path / name).symlink_to("/dev/full")
    with (
        pytest.raises(RecordingError, match="No space left on device"),
        open_sink(str(tmp_path / name), overwrite=True) as sink,
    ):
        record(sink, SECOND, 60 * SECOND, FakeClock(), machine())


def test_sampling_error_raises_recording_error_and_keeps_the_rows(tmp_path: Path) -> None:
    path = tmp_path / "out.csv"
    with (
        pytest.raises(RecordingError, match=r"cpu cannot be measured: .*: Permission denied"),
        open_sink(str(path), overwrite=False) as sink,
    ):
        record(sink, SECOND, 60 * SECOND, FakeClock(), machine(3))
    assert len(rows(path.read_text())) == 2


def test_stopped_clock_does_not_wait() -> None:
    clock = Clock()
    assert clock.wait_until(clock.now() - 1)
    clock.stop()
    assert not clock.wait_until(clock.now() + 3600 * SECOND)
