"""Tests the history file: retention, size limit, and damaged, foreign or locked files."""

from __future__ import annotations

import shutil
import sqlite3
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from priomon_core.metrics import BUILT_IN
from priomon_monitor.history import archive as archive_module
from priomon_monitor.history.archive import Archive, ArchiveError, RepairedError
from priomon_monitor.history.blocks import (
    EXACT,
    TICKS_PER_SECOND,
    TIERS,
    Block,
    HistoryEvent,
    TrackWriter,
    build_chart,
    encode_metrics,
)

METRICS = encode_metrics(BUILT_IN)
DAY = 86_400
BEGIN = 20_000 * DAY
INTACT_BYTES = 4 * 4096  # `corrupt` leaves these unchanged


def block(
    start: int, node: str = "a", since: float = 0, level: int = 100, until: float = 300
) -> Block:
    """Return a block in which CPU has the quantized value `level` from `since` to `until`.

    Both times are in seconds.
    """
    track = TrackWriter(len(BUILT_IN))
    track.put(round(since * TICKS_PER_SECOND), 0, level)
    if until < EXACT.span:
        track.put(round(until * TICKS_PER_SECOND), 0, None)
    return Block(EXACT, start, node, METRICS, bytes(track.data))


def busy(start: int, node: str, random: Random) -> Block:
    """Return a block as large as those that a busy node produces."""
    return Block(EXACT, start, node, METRICS, random.randbytes(400))


@pytest.fixture
def archive(tmp_path: Path) -> Iterator[Archive]:
    archive = Archive(tmp_path / "new" / "history.db", 10_000_000)
    yield archive
    archive.close()


def cpu(archive: Archive, since: int, until: int, step: int) -> list[float | None]:
    blocks, _ = archive.read("a", since, until)
    found = build_chart(blocks, since, until, (until - since) // step)["metrics"]
    return found["cpu"]["mean"] if found else []


def test_span_of_one_node_does_not_read_the_blocks_of_others(archive):
    archive.save([block(BEGIN, "a"), block(BEGIN, "b")], [], BEGIN)
    assert [each.node for each in archive.span(EXACT, BEGIN + 1, "b").blocks] == ["b"]
    assert [each.node for each in archive.span(EXACT, BEGIN + 1).blocks] == ["a", "b"]


def test_saving_a_block_again_fills_only_its_gaps(archive: Archive) -> None:
    archive.save([block(BEGIN, until=100), block(BEGIN, "b")], [], BEGIN)
    archive.save([block(BEGIN, since=50, level=20, until=200)], [], BEGIN)
    assert cpu(archive, BEGIN, BEGIN + 300, 50) == [50, 50, 10, 10, None, None]


def test_corrupt_block_is_replaced(archive: Archive) -> None:
    archive.save([block(BEGIN)._replace(track=b"\xff")], [], BEGIN)
    archive.save([block(BEGIN)], [], BEGIN)
    assert cpu(archive, BEGIN, BEGIN + 300, 300) == [50]


def test_block_with_a_corrupt_start_time_is_ignored_and_later_deleted(
    archive: Archive,
) -> None:
    archive.save([block(BEGIN - 301), *(block(BEGIN + i * 300) for i in range(12))], [], BEGIN)
    assert cpu(archive, BEGIN - 3600, BEGIN + 300, 300) == [None] * 12 + [50]
    for hours in (26, 27, 28):
        archive.save([], [], BEGIN + hours * 3600)
    assert archive.newest(BEGIN + DAY) is None


def test_data_older_than_a_day_is_downsampled(archive: Archive) -> None:
    for start in range(BEGIN, BEGIN + 33 * DAY, 3600):
        archive.save([block(start, level=start // 3600 % 24 * 10)], [], start + 3600)
    now = BEGIN + 33 * DAY
    blocks, _ = archive.read("a", 0, now)
    kept = {tier.name: [block.start for block in blocks if block.tier == tier] for tier in TIERS}
    assert kept["exact"] == [*range(now - DAY, now, 3600)]
    assert kept["minutes"] == [*range(kept["hours"][-1] + DAY, now - DAY, 3600)]
    assert kept["hours"] == [BEGIN, BEGIN + DAY, BEGIN + 2 * DAY]
    assert cpu(archive, BEGIN, BEGIN + DAY, 3600) == [hour * 5 for hour in range(24)]
    assert cpu(archive, now - 2 * DAY, now - 2 * DAY + 3600, 300) == [0] + [None] * 11


def test_oldest_data_is_deleted_at_the_size_limit(tmp_path: Path) -> None:
    random, file = Random(1), tmp_path / "history.db"
    archive = Archive(file, 1_000_000)
    starts = [*range(BEGIN, BEGIN + 8 * 3600, 300)]
    for start in starts:
        archive.save(
            [busy(start, f"node-{i}", random) for i in range(50)],
            [HistoryEvent(start, "node-7", "died", "")],
            start + 300,
        )
        assert archive.size <= 1_000_000
    blocks, events = archive.read("node-7", 0, BEGIN + DAY)
    assert (
        [each.start for each in blocks] == [event.at for event in events] == starts[-len(blocks) :]
    )
    assert 10 < len(blocks) < 60
    assert {each.name: each.stat().st_size < 1_300_000 for each in tmp_path.iterdir()} == {
        "history.db": True,
        "history.db-wal": True,
    }
    archive.close()
    smaller = Archive(file, 300_000)
    smaller.save([], [], starts[-1])
    smaller.close()
    assert file.stat().st_size < 350_000


def test_size_limit_spares_the_backups_of_the_lists_of_metrics(tmp_path: Path) -> None:
    archive, random = Archive(tmp_path / "history.db", 150_000), Random(1)
    for start in range(BEGIN, BEGIN + 3000, 300):
        archive.save([busy(start, f"node-{i}", random) for i in range(50)], [], start)
        with archive.transaction() as database:
            backups = database.execute("SELECT text FROM event WHERE at = 0").fetchall()
        assert backups == [(METRICS,)]
    assert archive.oldest is not None and archive.oldest > BEGIN


def test_size_limit_is_enforced_when_the_archive_contains_only_events(tmp_path: Path) -> None:
    archive = Archive(tmp_path / "history.db", 100_000)
    for at in range(20):
        archive.save(
            [], [HistoryEvent(at + i / 1000, "a", "joined", "x" * 50) for i in range(1000)], at
        )
        assert archive.size <= 100_000


def corrupt(file: Path) -> None:
    """Overwrite all but the first pages of a file with random bytes."""
    data = file.read_bytes()
    file.write_bytes(data[:INTACT_BYTES] + Random(3).randbytes(len(data) - INTACT_BYTES))


def test_damaged_files_are_never_overwritten(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_monitor.history.archive.MAX_DAMAGED_FILES", 3)
    file, corrupted = tmp_path / "history.db", []
    for day in range(4):
        archive = Archive(file, 10_000_000)
        archive.save([busy(BEGIN, f"node-{i}", Random(day)) for i in range(100)], [], BEGIN)
        archive.close()
        corrupt(file)
        corrupted.append(file.read_bytes()[INTACT_BYTES:])
        with pytest.raises(ArchiveError, match="the file was damaged") as raised:
            archive.span(EXACT, BEGIN + 1)
        assert isinstance(raised.value, RepairedError) is (day < 3)
    archive.close()
    files = {each.name: each.read_bytes()[INTACT_BYTES:] for each in tmp_path.iterdir()}
    names = ["history.db.damaged", "history.db.damaged-2", "history.db.damaged-3", "history.db"]
    assert files == dict(zip(names, corrupted, strict=True))


def test_file_of_another_program_is_renamed(tmp_path: Path) -> None:
    file = tmp_path / "history.db"
    with sqlite3.connect(file) as other:
        other.execute("CREATE TABLE precious (x)")
    other.close()
    before, archive = file.read_bytes(), Archive(file, 10_000_000)
    with pytest.raises(RepairedError, match="belongs to another program"):
        archive.newest(BEGIN)
    assert archive.newest(BEGIN) is None
    assert Path(f"{file}.damaged").read_bytes() == before


def test_older_schema_is_migrated_and_newer_schema_is_left_unchanged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "history.db"
    archive = Archive(file, 10_000_000)
    archive.save([block(BEGIN)], [], BEGIN)
    archive.close()
    with monkeypatch.context() as later:
        later.setattr(
            archive_module,
            "MIGRATIONS",
            (*archive_module.MIGRATIONS, ("ALTER TABLE event ADD COLUMN more TEXT",)),
        )
        assert cpu(archive, BEGIN, BEGIN + 300, 300) == [50]
        archive.close()
    before = file.read_bytes()
    for _ in range(2):
        with pytest.raises(
            ArchiveError,
            match="it has version 2, and this release supports version 1",
        ):
            archive.save([block(BEGIN)], [], BEGIN)
    assert [(each, each.read_bytes()) for each in tmp_path.iterdir()] == [(file, before)]


@pytest.mark.parametrize("instead", ["nothing", "a backup"])
def test_file_deleted_or_replaced_while_open_loses_nothing(tmp_path: Path, instead: str) -> None:
    file, backup = tmp_path / "state" / "history.db", tmp_path / "backup.db"
    archive = Archive(file, 10_000_000)
    archive.save([block(BEGIN, level=20)], [HistoryEvent(BEGIN, "a", "joined", "")], BEGIN)
    archive.close()
    shutil.copy(file, backup)
    archive.save([block(BEGIN + 300)], [], BEGIN + 300)
    if instead == "nothing":
        shutil.rmtree(file.parent)
    else:
        backup.replace(file)
    with pytest.raises(RepairedError, match="deleted or replaced"):
        archive.check()
    archive.check()
    archive.save([block(BEGIN + 600, level=60)], [], BEGIN + 600)
    archive.close()
    assert cpu(archive, BEGIN, BEGIN + 900, 300) == [10, 50, 30]
    assert len(archive.read("a", BEGIN, BEGIN + 900)[1]) == 1


def test_newest_block_time_ignores_blocks_dated_in_the_future(archive: Archive) -> None:
    archive.save([block(BEGIN), block(BEGIN + 3000 * DAY)], [], BEGIN)
    assert archive.newest(BEGIN + 1000) == BEGIN


def test_second_agent_cannot_write_to_an_open_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_monitor.history.archive.LOCK_TIMEOUT_SECONDS", 0.01)
    first, second = (Archive(tmp_path / "history.db", 10_000_000) for _ in range(2))
    first.save([block(BEGIN)], [], BEGIN)
    with pytest.raises(sqlite3.OperationalError, match="locked"):
        second.save([block(BEGIN)], [], BEGIN)
    first.close()
    assert second.newest(BEGIN) == BEGIN
