"""Stores the history in one SQLite file of bounded size.

The file has a table for each resolution tier (see blocks.py) and one for events. Rows are ordered
by time, so a write every five minutes touches few pages, and old data is dropped in whole pages.
WAL mode with `synchronous=NORMAL` syncs about once an hour. A power cut may lose the last minutes,
but does not corrupt the file. The file stays locked while it is open, so a second agent cannot
write to it.

Stored data is never discarded because of an error. A file from an earlier release is migrated, and
a file from a later release is left alone. A damaged file, or one from another program, is renamed,
and its readable rows are copied to a new file. If the file is deleted while it is open, it is
recreated with all its data.

All methods may block, so they run in a worker thread.

Two alternatives were rejected. Averaging new data into fixed intervals at once, as round-robin
databases do, would lose the peaks that users look for. One block for all nodes would make reading a
single node slow. The cost is that each machine writes what all nodes publish: 52 MB of disk writes
a day for 100 busy nodes.
"""

from __future__ import annotations

import math
import sqlite3
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import chain, pairwise
from pathlib import Path
from typing import Any

from priomon_core.errors import PriomonError
from priomon_monitor.history.blocks import (
    EXACT,
    TIERS,
    Block,
    HistoryEvent,
    Span,
    Tier,
    TrackError,
    downsample,
    merge_blocks,
)
from priomon_monitor.history.salvage import PAGE_BYTES, PageReader, Row
from priomon_monitor.history.silent_periods import (
    DOWNTIME_PREFIX,
    LAST_VALUE_SECONDS,
    SilentPeriod,
    decode_downtimes,
    is_downtime,
)
from priomon_node.state.directory import make_private

FILE_NAME = "history.db"
# SQLite's `user_version` is this number followed by one byte for the schema version.
FILE_MAGIC = 0x507248
LOCK_TIMEOUT_SECONDS = 1.0  # long enough for a previous agent to finish shutting down
MAX_DOWNSAMPLE_SECONDS = 1.0  # time limit per tier in each save; the next save continues the work
VACUUM_PAGES = 1000  # released per save while the file is over its limit
PRAGMAS = (
    f"PRAGMA page_size={PAGE_BYTES}",
    "PRAGMA auto_vacuum=INCREMENTAL",
    "PRAGMA journal_mode=WAL",
    "PRAGMA synchronous=NORMAL",
    "PRAGMA cache_size=-256",
    "PRAGMA wal_autocheckpoint=250",
    "PRAGMA journal_size_limit=1000000",
)
TABLES = (
    "CREATE TABLE metrics (id INTEGER PRIMARY KEY, declared TEXT NOT NULL UNIQUE)",
    *(
        (
            f"CREATE TABLE {name} (start INTEGER, node TEXT, metrics INTEGER, track BLOB, "
            "PRIMARY KEY (start, node, metrics)) WITHOUT ROWID"
        )
        for name in ("exact", "minutes", "hours")
    ),
    (
        "CREATE TABLE event (at REAL, node TEXT, kind TEXT, text TEXT, "
        "PRIMARY KEY (at, node, kind)) WITHOUT ROWID"
    ),
)
MIGRATIONS: tuple[Sequence[str], ...] = (TABLES,)
"""The statements that upgrade the schema from each version to the next. An empty file is version 0.

Released migrations must never change.
"""
MAX_DAMAGED_FILES = 5  # the most damaged files to keep; more suggest a failing disk
CORRUPTION_CODES = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
ADVICE_BY_CODE = {
    sqlite3.SQLITE_BUSY: "another agent is using the file; give each agent its own --state-dir",
    sqlite3.SQLITE_FULL: (
        "free some disk space; until then, new data is kept in memory for up to an hour"
    ),
}


class ArchiveError(PriomonError):
    """An error that makes the history file unusable. `advice` says what to do."""

    def __init__(self, problem: str, advice: str) -> None:
        super().__init__(problem)
        self.advice = advice


class RepairedError(ArchiveError):
    """A signal that the history file was rebuilt, so the failed call can be retried.

    `advice` says what happened to the data.
    """


class Archive:
    """The history database in `file`, limited to `limit` bytes.

    Methods raise `ArchiveError`, `sqlite3.Error` or `OSError`. After an error, the next call tries
    again.
    """

    def __init__(self, file: Path, limit: int) -> None:
        self.file = file
        self._limit = limit
        self._connection: sqlite3.Connection | None = None
        self.size = 0
        """The bytes in use after the last open or save."""
        self.oldest: float | None = None
        """The time of the oldest data after the last open or save (Unix seconds), if any."""

    @property
    def has_room(self) -> bool:
        """Whether the file is far enough below its size limit to accept backfilled data."""
        return self.size < 0.9 * self._limit

    def save(
        self,
        blocks: Iterable[Block],
        events: Iterable[HistoryEvent],
        now: float,
        replace: bool = False,
    ) -> None:
        """Store blocks and events. Stored values are kept, unless `replace` prefers the new ones.

        Data that is past its retention at `now` (Unix seconds) is then downsampled, and the oldest
        data is deleted if the file is over its size limit.
        """
        blocks, events = list(blocks), list(events)
        with self.transaction() as database:
            for block in blocks:
                _put_block(database, block, replace)
            database.executemany("INSERT OR IGNORE INTO event VALUES (?, ?, ?, ?)", events)
            reported = decode_downtimes(events, now)
            for downtime in sorted({*reported, *_find_downtimes(database, blocks, now)}):
                _erase(database, downtime)
            _downsample_old_blocks(database, now)
            while _used_bytes(database) > self._limit:
                if not _drop_oldest(database):
                    break
            self._update_usage(database)
        if _scalar(database, "PRAGMA page_count") * PAGE_BYTES > self._limit:
            # With `execute`, this pragma would release only one page.
            database.executescript(f"PRAGMA incremental_vacuum({VACUUM_PAGES})")

    def erase(self, periods: Iterable[SilentPeriod]) -> None:
        """Erase the values that were only held during silent periods."""
        with self.transaction() as database:
            for period in periods:
                _erase(database, period)

    def read(self, node: str, since: float, until: float) -> tuple[list[Block], list[HistoryEvent]]:
        """Return a node's blocks and events from `since` to `until` (Unix seconds).

        The coarsest tier comes first, and the blocks of each tier are ordered by time.
        """
        with self.transaction() as database:
            blocks: list[Block] = []
            for tier in reversed(TIERS):
                blocks += _read_blocks(database, tier, node, since, until)
            query = "SELECT * FROM event WHERE at >= ? AND at < ? AND node = ?"
            rows = database.execute(query, (since, until, node))
            return blocks, [HistoryEvent(*row) for row in rows]

    def events(
        self, since: float, until: float, limit: int
    ) -> tuple[list[HistoryEvent], float | None]:
        """Return the newest `limit` events of all nodes from `since` to `until` (Unix seconds).

        Also return the time from which the result is complete, or None if no events are stored.
        """
        with self.transaction() as database:
            rows = database.execute(
                "SELECT * FROM event WHERE at >= ? AND at < ? AND node > '' "
                "ORDER BY at DESC LIMIT ?",
                (since, until, limit),
            )
            events = [HistoryEvent(*row) for row in rows]
            if len(events) == limit:
                return events, events[-1].at
            return events, _scalar(database, "SELECT min(at) FROM event WHERE node > ''")

    def incidents(self, since: float, until: float = math.inf) -> list[HistoryEvent]:
        """Return the rows of the incidents that ended between two times; see incidents.py."""
        with self.transaction() as database:
            query = "SELECT * FROM event WHERE at > ? AND at < ? AND node = ''"
            # The rows at time 0 are backups of the lists of metrics.
            rows = map(HistoryEvent._make, database.execute(query, (max(since, 0), until)))
            return [row for row in rows if not is_downtime(row)]

    def span(self, tier: Tier, before: float, node: str | None = None) -> Span | None:
        """Return the blocks and events of the newest stored period that starts before `before`.

        Each `tier` (resolution) divides time into periods of a fixed length. Return None if there
        is no such period. With `node`, only the blocks of that node count.
        """
        with self.transaction() as database:
            query = f"SELECT max(start) FROM {tier.name} WHERE start < ?"
            start = _scalar(database, query, (before,))
            # One look-up per period is much faster than a scan of all nodes' rows.
            count = f"SELECT count(*) FROM {tier.name} WHERE start = ? AND node = ?"
            while node and start is not None and not _scalar(database, count, (start, node)):
                start = _scalar(database, query, (start,))
        return None if start is None else self.span_at(tier, start, node)

    def span_at(self, tier: Tier, start: int, node: str | None = None) -> Span:
        """Return the events of the period from `start`, and the blocks of all nodes or of one."""
        condition = "start = :start" if node is None else "start = :start AND node = :node"
        with self.transaction() as database:
            rows = database.execute(
                f"SELECT node, declared, track FROM {tier.name} JOIN metrics ON id = metrics "
                f"WHERE {condition}",
                {"start": start, "node": node},
            )
            blocks = [Block(tier, start, *row) for row in rows]
            query = "SELECT * FROM event WHERE at >= ? AND at < ?"
            rows = database.execute(query, (start, start + tier.span))
            return Span(start, blocks, [HistoryEvent(*row) for row in rows])

    def newest(self, now: float) -> int | None:
        """Return the start time of the newest full-resolution blocks, or None if there are none.

        Blocks after `now` (Unix seconds) are ignored, because the clock may once have been ahead.
        """
        with self.transaction() as database:
            query = f"SELECT max(start) FROM {EXACT.name} WHERE start <= ?"
            start: int | None = _scalar(database, query, (now,))
            return start

    def check(self) -> None:
        """Raise an error if the file is unusable, and restore it if it was deleted."""
        with self.transaction():
            pass

    def close(self) -> None:
        """Release the file and its lock."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()

    @contextmanager
    def transaction(self) -> Iterator[sqlite3.Connection]:
        """Yield the database inside a transaction, after opening or repairing it if needed."""
        try:
            if self._connection is None:
                self._connection = self._open()
            elif not self._is_in_place():
                self._rewrite_deleted_file(self._connection)
            database = self._connection
            database.execute("BEGIN")
            with database:
                yield database
        except sqlite3.DatabaseError as error:
            if getattr(error, "sqlite_errorcode", 0) & 0xFF in CORRUPTION_CODES:
                self.close()
                self._replace_bad_file("the file was damaged", salvage=True)
            raise

    def _open(self) -> sqlite3.Connection:
        if self._draft.exists() and not self.file.exists():
            # The agent was killed during a repair, just before this rename.
            self._draft.replace(self.file)
        with ExitStack() as on_error:
            database = on_error.enter_context(closing(_connect(self.file)))
            is_empty = _scalar(database, "SELECT count(*) FROM sqlite_master") == 0
            magic, version = divmod(_scalar(database, "PRAGMA user_version"), 256)
            if not is_empty and magic != FILE_MAGIC:
                database.close()
                self._replace_bad_file("the file belongs to another program")
            if version > len(MIGRATIONS):
                raise ArchiveError(
                    f"a later release of PrioMon wrote the file: it has version {version}, "
                    f"and this release supports version {len(MIGRATIONS)}",
                    "the file was left unchanged; install that release again, "
                    "or give this one another --state-dir",
                )
            _migrate(database, version)
            self._update_usage(database)
            self._open_file_id = _file_id(self.file)
            on_error.pop_all()
        # Close the file if the archive is dropped, but not at exit, when a thread may be using it.
        weakref.finalize(self, database.close).atexit = False
        return database

    def _update_usage(self, database: sqlite3.Connection) -> None:
        self.size = _used_bytes(database)
        self.oldest = _oldest_time(database)

    @property
    def _draft(self) -> Path:
        """The temporary path at which a repaired history file is built."""
        return Path(f"{self.file}.draft")

    def _is_in_place(self) -> bool:
        """Return whether the open file has been neither deleted nor replaced on disk."""
        with suppress(FileNotFoundError):
            return _file_id(self.file) == self._open_file_id
        return False

    def _rewrite_deleted_file(self, deleted: sqlite3.Connection) -> None:
        """Copy all rows of a deleted or replaced file to the file at its path.

        Always raises `RepairedError`.
        """
        # Empty the WAL first, or the new file would treat it as its own.
        deleted.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        with ExitStack() as on_error:
            database = on_error.enter_context(closing(self._open()))
            with database:
                database.execute("BEGIN")
                _copy_rows(database, lambda table: deleted.execute(f"SELECT * FROM {table}"))
            on_error.pop_all()
        self._connection = database
        deleted.close()
        raise RepairedError(
            "the file was deleted or replaced while the agent was using it",
            "all its data was written again",
        )

    def _replace_bad_file(self, problem: str, *, salvage: bool = False) -> None:
        """Rename the file and create a new one. With `salvage`, copy the readable rows into it.

        Always raises `RepairedError`, or `ArchiveError` if there are too many renamed files.
        """
        suffixes = ["", *(f"-{number}" for number in range(2, MAX_DAMAGED_FILES + 1))]
        candidates = [Path(f"{self.file}.damaged{suffix}") for suffix in suffixes]
        backup = next((path for path in candidates if not path.exists()), None)
        if backup is None:
            raise ArchiveError(
                problem,
                f"there are already {MAX_DAMAGED_FILES} damaged files next to it; "
                "check the disk, then move or delete them",
            )
        for leftover in (self._draft, Path(f"{self._draft}-wal")):
            leftover.unlink(missing_ok=True)
        advice = f"it was renamed to {backup.name}"
        with closing(_connect(self._draft)) as database:
            _migrate(database, 0)
            if salvage:
                count = _salvage(self.file, database)
                advice += f", and its {count} readable blocks were copied to a new file"
        # If the agent is killed from here on, the next start finds the old file or a complete
        # draft.
        for suffix in ("-wal", ""):
            with suppress(FileNotFoundError):
                Path(f"{self.file}{suffix}").replace(f"{backup}{suffix}")
        self._draft.replace(self.file)
        raise RepairedError(problem, advice)


def _connect(file: Path) -> sqlite3.Connection:
    """Open a database in exclusive mode, which needs no shared memory file."""
    make_private(file)  # the HTTP API requires a token for the same data
    database = sqlite3.connect(
        file, timeout=LOCK_TIMEOUT_SECONDS, isolation_level=None, check_same_thread=False
    )
    database.execute("PRAGMA locking_mode=EXCLUSIVE")
    return database


def _file_id(file: Path) -> tuple[int, int]:
    """Return the device and inode, which change when a file is replaced."""
    status = file.stat()
    return status.st_dev, status.st_ino


def _migrate(database: sqlite3.Connection, version: int) -> None:
    """Apply the pragmas, and upgrade the schema from `version` to the newest one."""
    for pragma in PRAGMAS:
        database.execute(pragma)
    if version < len(MIGRATIONS):
        with database:
            database.execute("BEGIN")
            for statement in chain(*MIGRATIONS[version:]):
                database.execute(statement)
            database.execute(f"PRAGMA user_version={FILE_MAGIC << 8 | len(MIGRATIONS)}")


def _copy_rows(database: sqlite3.Connection, read_table: Callable[[str], Iterable[Row]]) -> int:
    """Copy the rows of another history into `database`. Return the number of blocks copied."""
    new_ids = {old_id: _metrics_id(database, text) for old_id, text in read_table("metrics")}
    count = 0
    for tier in TIERS:
        rows = (
            (start, node, new_ids[metrics_id], track)
            for start, node, metrics_id, track in read_table(tier.name)
            if metrics_id in new_ids
        )
        statement = f"INSERT OR IGNORE INTO {tier.name} VALUES (?, ?, ?, ?)"
        count += database.executemany(statement, rows).rowcount
    # The rows at time 0 are the backups that `_metrics_id` writes.
    events = (event for event in read_table("event") if event[0])
    database.executemany("INSERT OR IGNORE INTO event VALUES (?, ?, ?, ?)", events)
    return count


def _salvage(file: Path, database: sqlite3.Connection) -> int:
    """Copy the readable rows of a damaged file into `database`. Return the number of blocks."""
    # All history files have the same B-tree root pages, so the new schema also fits the old file.
    roots = dict(database.execute("SELECT rootpage, name FROM sqlite_master"))
    with PageReader(file, roots) as pages, database:
        database.execute("BEGIN")
        return _copy_rows(database, lambda table: _salvage_table(pages, table))


def _salvage_table(pages: PageReader, table: str) -> Iterator[Row]:
    """Yield the rows of a damaged table that have the expected column types."""
    if table == "metrics":
        yield from _salvage_metrics(pages)
        return
    spans = {tier.name: tier.span for tier in TIERS}
    for row in pages.rows(table):
        match row:
            case (int(start), str(), int(), bytes()) if start % spans[table] == 0:  # a block
                yield row
            case (int() | float(), str(), str(), str()):  # an event
                yield row


def _salvage_metrics(pages: PageReader) -> Iterator[Row]:
    """Yield the (id, text) rows of the table `metrics` that survive in a damaged file.

    They are read from the table itself, from its index, and from the copies in the table `event`.
    """
    for tree in ("metrics", "sqlite_autoindex_metrics_1", "event"):
        for row in pages.rows(tree):
            match row:
                case (int(metrics_id), None, str(text)) | (str(text), int(metrics_id)):
                    yield metrics_id, text
                case (0, "", str(kind), str(text)) if kind.startswith("metrics "):
                    yield int(kind.removeprefix("metrics ")), text


def _scalar(database: sqlite3.Connection, query: str, values: Sequence[object] = ()) -> Any:
    """Run a query and return its single value."""
    return database.execute(query, values).fetchone()[0]


def _used_bytes(database: sqlite3.Connection) -> int:
    """Return the size of the file without its free pages."""
    pages = _scalar(database, "PRAGMA page_count") - _scalar(database, "PRAGMA freelist_count")
    return int(PAGE_BYTES * pages)


def _oldest_time(database: sqlite3.Connection) -> float | None:
    """Return the time of the oldest data (Unix seconds), or None if there are no blocks."""
    first_blocks = []
    for tier in TIERS:
        start = _scalar(database, f"SELECT min(start) FROM {tier.name}")
        if isinstance(start, int):
            first_blocks.append((start, tier.span))
    if not first_blocks:
        return None
    start, span = min(first_blocks)
    # The first block of a new history is mostly empty. Its first event shows when recording began.
    query = "SELECT min(at) FROM event WHERE at >= ? AND at < ? AND node > ''"
    return float(_scalar(database, query, (start, start + span)) or start)


def _put_block(database: sqlite3.Connection, block: Block, replace: bool = False) -> None:
    """Insert a block, or merge it with the stored block that has the same key."""
    table = block.tier.name
    key = (block.start, block.node, _metrics_id(database, block.metrics))
    query = f"SELECT track FROM {table} WHERE start = ? AND node = ? AND metrics = ?"
    if row := database.execute(query, key).fetchone():
        stored = block._replace(track=row[0])
        [block] = merge_blocks([block, stored] if replace else [stored, block])
    database.execute(f"INSERT OR REPLACE INTO {table} VALUES (?, ?, ?, ?)", (*key, block.track))


def _find_downtimes(
    database: sqlite3.Connection, blocks: Iterable[Block], now: float
) -> Iterator[SilentPeriod]:
    """Yield the stored downtimes that overlap any of some blocks."""
    exact = [block for block in blocks if block.tier is EXACT]
    earliest = min((block.start for block in exact), default=math.inf)
    query = "SELECT * FROM event WHERE at > ? AND node = '' AND kind GLOB ?"
    rows = database.execute(query, (earliest, f"{DOWNTIME_PREFIX}*")).fetchall()
    for downtime in decode_downtimes(map(HistoryEvent._make, rows), now):
        if any(downtime.overlaps(block) for block in exact if block.node == downtime.node):
            yield downtime


def _erase(database: sqlite3.Connection, period: SilentPeriod) -> None:
    # A clock that was once wrong may have left blocks years ago.
    since = max(period.since - LAST_VALUE_SECONDS, period.until - 2 * EXACT.retention)
    blocks = list(_read_blocks(database, EXACT, period.node, since, period.until))
    period = period.after_last_change(blocks)
    statement = f"UPDATE {EXACT.name} SET track = ? WHERE start = ? AND node = ? AND metrics = ?"
    for block in blocks:
        with suppress(TrackError):
            if (rest := period.erase_from(block)) != block:
                key = block.start, block.node, _metrics_id(database, block.metrics)
                database.execute(statement, (rest.track, *key))


def _metrics_id(database: sqlite3.Connection, text: str) -> int:
    """Return the id of an encoded list of metrics, and insert the list if it is new.

    No block can be decoded without its list of metrics. A backup of the list is therefore stored on
    another database page, as a row of `event` with an empty node name.
    """
    database.execute("INSERT OR IGNORE INTO metrics (declared) VALUES (?)", (text,))
    metrics_id = int(_scalar(database, "SELECT id FROM metrics WHERE declared = ?", (text,)))
    backup = (f"metrics {metrics_id}", text)
    database.execute("INSERT OR IGNORE INTO event VALUES (0, '', ?, ?)", backup)
    return metrics_id


def _read_blocks(
    database: sqlite3.Connection, tier: Tier, node: str, since: float, until: float
) -> Iterator[Block]:
    """Yield a node's blocks that overlap a period.

    Each block is looked up by its primary key, because a range scan would read all nodes.
    """
    first = _scalar(database, f"SELECT min(start) FROM {tier.name}")
    last = _scalar(database, f"SELECT max(start) FROM {tier.name}")
    if first is None:
        return
    query = (
        f"SELECT declared, track FROM {tier.name} JOIN metrics ON id = metrics "
        "WHERE start = ? AND node = ?"
    )
    begin = tier.span_start(max(since, first))
    end = min(math.ceil(until), last + 1)
    for start in range(begin, end, tier.span):
        for row in database.execute(query, (start, node)):
            yield Block(tier, start, node, *row)


def _downsample_old_blocks(database: sqlite3.Connection, now: float) -> None:
    """Move blocks that are past their retention to the next coarser resolution (tier).

    Each call produces at most one block period of each coarser tier. That is enough to keep up, and
    it limits the harm that a briefly wrong clock can do.
    """
    for fine, coarse in pairwise(TIERS):
        oldest = _scalar(database, f"SELECT min(start) FROM {fine.name}")
        if oldest is None:
            continue
        start = coarse.span_start(oldest)
        if start + coarse.span <= now - fine.retention:
            _downsample_span(database, fine, coarse, start)


def _downsample_span(database: sqlite3.Connection, fine: Tier, coarse: Tier, start: int) -> None:
    end = start + coarse.span
    query = f"SELECT DISTINCT node FROM {fine.name} WHERE start >= ? AND start < ?"
    nodes = database.execute(query, (start, end)).fetchall()
    deadline = time.monotonic() + MAX_DOWNSAMPLE_SECONDS
    for (node,) in nodes:
        # One corrupt block must not hold up the other nodes.
        with suppress(TrackError, ArithmeticError, LookupError, ValueError):
            _put_block(database, downsample(_read_blocks(database, fine, node, start, end), coarse))
        for block_start in range(start, end, fine.span):
            statement = f"DELETE FROM {fine.name} WHERE start = ? AND node = ?"
            database.execute(statement, (block_start, node))
        if time.monotonic() > deadline:
            return
    # Any remaining rows have corrupt keys.
    database.execute(f"DELETE FROM {fine.name} WHERE start < ?", (end,))


def _drop_oldest(database: sqlite3.Connection) -> bool:
    """Delete the blocks and events of the oldest time span. Return False if nothing was left."""
    for tier in reversed(TIERS):
        oldest = _scalar(database, f"SELECT min(start) FROM {tier.name}")
        if oldest is not None:
            database.execute(f"DELETE FROM {tier.name} WHERE start = ?", (oldest,))
            # The rows at time 0 are backups of the lists of metrics.
            database.execute("DELETE FROM event WHERE at > 0 AND at < ?", (oldest + tier.span,))
            return True
    deleted = database.execute("DELETE FROM event").rowcount
    deleted += database.execute("DELETE FROM metrics").rowcount
    return deleted > 0
