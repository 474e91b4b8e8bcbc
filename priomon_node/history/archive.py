"""The history on disk: one SQLite file, bounded in size, with a table for each tier of blocks and
one of events.

Rows are in order of time, so a write every five minutes touches few pages, and the oldest data is
dropped by whole pages. WAL with `synchronous=NORMAL` syncs about once an hour. A power cut may cost
the last minutes, never the file. The lock is held while the file is open, so a second agent cannot
write to it.

What was stored is not lost. A file of an earlier release is migrated, and one of a later release is
left alone. A damaged file, or one of another program, is put aside, and the rows that can still be
read go on in a new one. So does all of a file that was deleted while it was open.

All methods may block; they run in a thread beside the event loop.

Fixed steps from the start, as round-robin databases have, would lose the peaks that people look
for, and a block of all nodes together would be slow to read for one. Each machine writes what all
publish: 52 MB a day for 100 busy nodes.
"""

from __future__ import annotations

import math
import sqlite3
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import chain, pairwise
from pathlib import Path
from typing import Any

from priomon_core.errors import PriomonError
from priomon_node.history.blocks import (
    EXACT,
    TIERS,
    Block,
    HistoryEvent,
    Span,
    Tier,
    TrackError,
    downsample,
    merge_tracks,
)
from priomon_node.history.salvage import PAGE_BYTES, PageReader, Row
from priomon_node.state import make_private

# Begins the `user_version` of every history; its last byte is the version of the tables.
FILE_MAGIC = 0x507248
LOCK_TIMEOUT_SECONDS = 1.0  # seconds to wait for another agent that is about to end
# Seconds at a time for making coarser blocks; what is left waits for the next time.
MAX_DOWNSAMPLE_SECONDS = 1.0
VACUUM_PAGES = 1000  # pages given back at a time if the file is larger than it may be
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
        "CREATE TABLE event (at REAL, node TEXT, kind TEXT, text TEXT, PRIMARY KEY (at, node, "
        "kind)) WITHOUT ROWID"
    ),
)
MIGRATIONS: tuple[Sequence[str], ...] = (TABLES,)
"""The statements that make each version of the one before, version 1 of an empty file.

Released ones never change.
"""
MAX_DAMAGED_FILES = 5  # files that were put aside; more mean that the disk is failing
CORRUPTION_CODES = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB)
ADVICE_BY_CODE = {
    sqlite3.SQLITE_BUSY: "another agent uses it; give each its own --state-dir",
    sqlite3.SQLITE_FULL: (
        "make room on the disk; until then, new data is kept in memory for up to an hour"
    ),
}


class ArchiveError(PriomonError):
    """The file cannot be used; `advice` says what to do."""

    def __init__(self, problem: str, advice: str) -> None:
        super().__init__(problem)
        self.advice = advice


class RepairedError(ArchiveError):
    """The file had to be written anew, and the next call will find it.

    `advice` says what became of the data.
    """


class Archive:
    """The history in `file`, of at most `limit` bytes.

    Methods raise `ArchiveError`, `sqlite3.Error` or `OSError`, and the next call tries again.
    """

    def __init__(self, file: Path, limit: int) -> None:
        self.file = file
        self._limit = limit
        self._connection: sqlite3.Connection | None = None
        self.size = 0
        """Bytes in use when it was opened or saved last."""
        self.oldest: float | None = None
        """The time of the oldest data at that moment (Unix seconds), or None if there was none."""

    @property
    def has_room(self) -> bool:
        """Whether older data could be added without being dropped at once."""
        return self.size < 0.9 * self._limit

    def save(self, blocks: Iterable[Block], events: Iterable[HistoryEvent], now: float) -> None:
        """Add blocks and events. A block that is there already is filled where it knows nothing.

        Then what is old at `now` (Unix seconds) moves on to the next tier, and the oldest data goes
        if there is no room.
        """
        with self._transaction() as database:
            for block in blocks:
                _put(database, block)
            database.executemany("INSERT OR IGNORE INTO event VALUES (?, ?, ?, ?)", events)
            _age(database, now)
            while (used := _used(database)) > self._limit and _drop_oldest(database):
                pass
            self.size, self.oldest = used, _oldest(database)
        if _number(database, "PRAGMA page_count") * PAGE_BYTES > self._limit:
            # `execute` would give back one page.
            database.executescript(f"PRAGMA incremental_vacuum({VACUUM_PAGES})")

    def read(self, node: str, since: float, until: float) -> tuple[list[Block], list[HistoryEvent]]:
        """What is known of a node from `since` to `until` (Unix seconds), in order of time within
        each tier.
        """
        with self._transaction() as database:
            blocks = [
                block
                for tier in reversed(TIERS)
                for block in _blocks(database, tier, node, since, until)
            ]
            events = database.execute(
                "SELECT * FROM event WHERE at >= ? AND at < ? AND node = ?", (since, until, node)
            )
            return blocks, [HistoryEvent(*event) for event in events]

    def events(
        self, since: float, until: float, most: int
    ) -> tuple[list[HistoryEvent], float | None]:
        """The newest events of all nodes from `since` to `until` (Unix seconds), and the time
        before which all are unknown or left out.
        """
        with self._transaction() as database:
            query = (
                "SELECT * FROM event WHERE at >= ? AND at < ? AND node > '' ORDER BY at DESC "
                "LIMIT ?"
            )
            found = [
                HistoryEvent(*event) for event in database.execute(query, (since, until, most))
            ]
            return found, found[-1].at if len(found) == most else _number(
                database, "SELECT min(at) FROM event WHERE node > ''"
            )

    def span(self, tier: Tier, before: float) -> Span | None:
        """The newest span that begins before a time (Unix seconds), None if there is none."""
        with self._transaction() as database:
            start = _number(
                database, f"SELECT max(start) FROM {tier.name} WHERE start < ?", (before,)
            )
            if start is None:
                return None
            rows = database.execute(
                (
                    f"SELECT node, declared, track FROM {tier.name} JOIN metrics ON id = metrics "
                    "WHERE start = ?"
                ),
                (start,),
            )
            blocks = [Block(tier, start, *row) for row in rows]
            events = database.execute(
                "SELECT * FROM event WHERE at >= ? AND at < ?", (start, start + tier.span)
            )
            return Span(start, blocks, [HistoryEvent(*event) for event in events])

    def newest(self, now: float) -> int | None:
        """When the newest exact blocks before `now` (Unix seconds) begin, None if there are none.

        A clock may have been ahead once.
        """
        with self._transaction() as database:
            found: int | None = _number(
                database, f"SELECT max(start) FROM {EXACT.name} WHERE start <= ?", (now,)
            )
            return found

    def check(self) -> None:
        """Find out whether the file can be used, and is still there."""
        with self._transaction():
            pass

    def close(self) -> None:
        """Release the file and its lock."""
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()

    @contextmanager
    def _transaction(self) -> Iterator[sqlite3.Connection]:
        """The database in a transaction, which is undone if it fails."""
        try:
            if self._connection is None:
                self._connection = self._open()
            elif not self._is_in_place():
                self._write_again(self._connection)
            database = self._connection
            database.execute("BEGIN")
            with database:
                yield database
        except sqlite3.DatabaseError as error:
            if getattr(error, "sqlite_errorcode", 0) & 0xFF in CORRUPTION_CODES:
                self.close()
                self._put_aside("it was damaged", is_ours=True)
            raise

    def _open(self) -> sqlite3.Connection:
        # The agent was killed just before it would have put it in place.
        if self._draft.exists() and not self.file.exists():
            self._draft.replace(self.file)
        with ExitStack() as unless_opened:
            database = unless_opened.enter_context(closing(_connect(self.file)))
            is_empty = _number(database, "SELECT count(*) FROM sqlite_master") == 0
            mark, version = divmod(_number(database, "PRAGMA user_version"), 256)
            if not is_empty and mark != FILE_MAGIC:
                database.close()
                self._put_aside("another program wrote it")
            if version > len(MIGRATIONS):
                problem = (
                    f"a later release of PrioMon wrote it: version {version}, "
                    f"and this one knows {len(MIGRATIONS)}"
                )
                raise ArchiveError(
                    problem,
                    (
                        "it is left as it is; install that release again, "
                        "or give this one another --state-dir"
                    ),
                )
            _prepare(database, version)
            self.size, self.oldest, self._place = (
                _used(database),
                _oldest(database),
                _place(self.file),
            )
            unless_opened.pop_all()
            return database

    @property
    def _draft(self) -> Path:
        return Path(f"{self.file}.draft")

    def _is_in_place(self) -> bool:
        """Whether the open file is still the one at its path."""
        with suppress(FileNotFoundError):
            return _place(self.file) == self._place
        return False

    def _write_again(self, before: sqlite3.Connection) -> None:
        """Add all of a file that was deleted, or replaced by another, to the one at its path.

        Raises `RepairedError`.
        """
        # Or the next file would take this one's log for its own.
        before.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        with ExitStack() as unless_written:
            database = unless_written.enter_context(closing(self._open()))
            with database:
                database.execute("BEGIN")
                _add(database, lambda table: before.execute(f"SELECT * FROM {table}"))
            unless_written.pop_all()
        self._connection = database
        before.close()
        raise RepairedError(
            "it was deleted or replaced while the agent used it",
            "all that it held was written again",
        )

    def _put_aside(self, problem: str, *, is_ours: bool = False) -> None:
        """Give the file another name and begin a new one, with the rows of ours that can still be
        read.

        Raises `RepairedError`.
        """
        places = [
            Path(f"{self.file}.damaged{f'-{i}' if i > 1 else ''}")
            for i in range(1, MAX_DAMAGED_FILES + 1)
        ]
        aside = next((place for place in places if not place.exists()), None)
        if aside is None:
            raise ArchiveError(
                problem,
                (
                    f"{MAX_DAMAGED_FILES} such files lie beside it; check the disk, "
                    "and move them elsewhere or delete them"
                ),
            )
        for leftover in (self._draft, Path(f"{self._draft}-wal")):
            leftover.unlink(missing_ok=True)
        with closing(_connect(self._draft)) as database:
            _prepare(database, 0)
            kept = _salvage(self.file, database) if is_ours else 0
        # If the agent is killed here, the next start finds the file or the draft, complete.
        for log in ("-wal", ""):
            with suppress(FileNotFoundError):
                Path(f"{self.file}{log}").replace(f"{aside}{log}")
        self._draft.replace(self.file)
        rest = (
            f", and the {kept} blocks that can still be read go on in a new file" if is_ours else ""
        )
        raise RepairedError(problem, f"it is {aside.name} now{rest}")


def _connect(file: Path) -> sqlite3.Connection:
    """The database in a file, which no other process can use meanwhile, not even to share memory."""
    make_private(file)  # as the values are, where HTTP asks for a token
    database = sqlite3.connect(
        file, LOCK_TIMEOUT_SECONDS, isolation_level=None, check_same_thread=False
    )
    database.execute("PRAGMA locking_mode=EXCLUSIVE")
    return database


def _place(file: Path) -> tuple[int, int]:
    """What tells a file from another one at the same path."""
    found = file.stat()
    return found.st_dev, found.st_ino


def _prepare(database: sqlite3.Connection, version: int) -> None:
    """Make tables of the newest version from those of another; version 0 has none."""
    for setting in PRAGMAS:
        database.execute(setting)
    if version < len(MIGRATIONS):
        with database:
            for statement in (
                "BEGIN",
                *chain(*MIGRATIONS[version:]),
                f"PRAGMA user_version={FILE_MAGIC << 8 | len(MIGRATIONS)}",
            ):
                database.execute(statement)


def _add(database: sqlite3.Connection, rows: Callable[[str], Iterable[Row]]) -> int:
    """Add the rows of another history, which `rows` gives by table.

    Returns how many blocks there were.
    """
    numbers, blocks = {number: _metrics(database, text) for number, text in rows("metrics")}, 0
    for tier in TIERS:
        known = (
            (start, node, numbers[metrics], track)
            for start, node, metrics, track in rows(tier.name)
            if metrics in numbers
        )
        blocks += database.executemany(
            f"INSERT OR IGNORE INTO {tier.name} VALUES (?, ?, ?, ?)", known
        ).rowcount
    database.executemany(
        "INSERT OR IGNORE INTO event VALUES (?, ?, ?, ?)",
        (event for event in rows("event") if event[1]),
    )
    return blocks


def _salvage(file: Path, database: sqlite3.Connection) -> int:
    """Add what can still be read of a damaged history. Returns how many blocks that is."""
    spans = {tier.name: tier.span for tier in TIERS}
    # They begin at the same pages in every history.
    trees = dict(database.execute("SELECT rootpage, name FROM sqlite_master"))
    with PageReader(file, trees) as pages:

        def rows(table: str) -> Iterator[Row]:
            if table == "metrics":
                for row in chain(
                    pages.rows(table), pages.rows("sqlite_autoindex_metrics_1"), pages.rows("event")
                ):
                    match row:
                        case (int(number), None, str(text)) | (str(text), int(number)):
                            yield number, text
                        # See `_metrics`.
                        case (0, "", str(kind), str(text)) if kind.startswith("metrics "):
                            yield int(kind[8:]), text
                return
            for row in pages.rows(table):
                match row:
                    case (int(start), str(), int(), bytes()) if start % spans[table] == 0:
                        yield row
                    case (int() | float(), str(), str(), str()):
                        yield row

        with database:
            database.execute("BEGIN")
            return _add(database, rows)


def _number(database: sqlite3.Connection, query: str, values: Sequence[object] = ()) -> Any:
    """The one value that a query finds; None is NULL."""
    return database.execute(query, values).fetchone()[0]


def _used(database: sqlite3.Connection) -> int:
    """Bytes with data."""
    return int(
        PAGE_BYTES
        * (_number(database, "PRAGMA page_count") - _number(database, "PRAGMA freelist_count"))
    )


def _oldest(database: sqlite3.Connection) -> float | None:
    """Return the time of the oldest data (Unix seconds), or None if there are no blocks."""
    starts = [
        (_number(database, f"SELECT min(start) FROM {tier.name}"), tier.span) for tier in TIERS
    ]
    known = [(start, span) for start, span in starts if isinstance(start, int)]
    if not known:
        return None
    start, span = min(known)
    # The first block of a new history is mostly empty, and its first event says when the recording
    # began.
    first_event = _number(
        database,
        "SELECT min(at) FROM event WHERE at >= ? AND at < ? AND node > ''",
        (start, start + span),
    )
    return float(first_event or start)


def _put(database: sqlite3.Connection, block: Block) -> None:
    """Add a block, or fill the one that is there."""
    tier, metrics = block.tier, _metrics(database, block.metrics)
    key, track = (block.start, block.node, metrics), block.track
    there = database.execute(
        f"SELECT track FROM {tier.name} WHERE start = ? AND node = ? AND metrics = ?", key
    ).fetchone()
    if there is not None:
        with suppress(TrackError):  # the new one takes the place of one that the disk spoilt
            track = merge_tracks(
                block._replace(track=there[0]).changes(), block.changes(), block.channels
            )
    database.execute(f"INSERT OR REPLACE INTO {tier.name} VALUES (?, ?, ?, ?)", (*key, track))


def _metrics(database: sqlite3.Connection, declared: str) -> int:
    """The number of what the levels of a block mean.

    Without that no block can be read. So it is noted a second time, as an event of no node, which
    stands on another page.
    """
    database.execute("INSERT OR IGNORE INTO metrics (declared) VALUES (?)", (declared,))
    number = int(_number(database, "SELECT id FROM metrics WHERE declared = ?", (declared,)))
    database.execute(
        "INSERT OR IGNORE INTO event VALUES (0, '', ?, ?)", (f"metrics {number}", declared)
    )
    return number


def _blocks(
    database: sqlite3.Connection, tier: Tier, node: str, since: float, until: float
) -> Iterator[Block]:
    """The blocks of a node that overlap a time, each found by its key."""
    first, last = (
        _number(database, f"SELECT {end}(start) FROM {tier.name}") for end in ("min", "max")
    )
    if first is not None:
        query = (
            f"SELECT declared, track FROM {tier.name} JOIN metrics ON id = metrics WHERE start = "
            "? AND node = ?"
        )
        for start in range(
            tier.span_start(max(since, first)), min(math.ceil(until), last + 1), tier.span
        ):
            for row in database.execute(query, (start, node)):
                yield Block(tier, start, node, *row)


def _age(database: sqlite3.Connection, now: float) -> None:
    """Make coarser blocks of the oldest ones in each tier whose time there is over.

    One span at a time is enough, and a clock that is wrong for a moment does little harm.
    """
    for fine, coarse in pairwise(TIERS):
        oldest = _number(database, f"SELECT min(start) FROM {fine.name}")
        if (
            oldest is None
            or (start := coarse.span_start(oldest)) + coarse.span > now - fine.retention
        ):
            continue
        end = start + coarse.span
        nodes = database.execute(
            f"SELECT DISTINCT node FROM {fine.name} WHERE start >= ? AND start < ?", (start, end)
        ).fetchall()
        enough = time.monotonic() + MAX_DOWNSAMPLE_SECONDS
        for (node,) in nodes:
            # One odd block must not hold up the others.
            with suppress(TrackError, ArithmeticError, LookupError, ValueError):
                _put(database, downsample(_blocks(database, fine, node, start, end), coarse))
            for begin in range(start, end, fine.span):
                database.execute(
                    f"DELETE FROM {fine.name} WHERE start = ? AND node = ?", (begin, node)
                )
            if time.monotonic() > enough:
                break
        else:
            # Whatever else a bad disk has made of them.
            database.execute(f"DELETE FROM {fine.name} WHERE start < ?", (end,))


def _drop_oldest(database: sqlite3.Connection) -> bool:
    """Remove the oldest blocks and the events of their time; False if there is nothing left."""
    for tier in reversed(TIERS):
        oldest = _number(database, f"SELECT min(start) FROM {tier.name}")
        if oldest is not None:
            database.execute(f"DELETE FROM {tier.name} WHERE start = ?", (oldest,))
            database.execute("DELETE FROM event WHERE at < ?", (oldest + tier.span,))
            return True
    return (
        sum(database.execute(f"DELETE FROM {table}").rowcount for table in ("event", "metrics")) > 0
    )
