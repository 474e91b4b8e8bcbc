"""Tests the store's durability, locking, migrations and error messages."""

from __future__ import annotations

import gzip
import math
import shutil
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_results.schema import APPLICATION_ID, MIGRATIONS, TABLES, RunHeader, RunRows
from priomon_results.store import BATCH_ROWS, Store, StoreError

MakeHeader = Callable[..., RunHeader]
VERSION = len(MIGRATIONS)
END = {"wall_seconds": 2.5, "virtual_seconds": 60.0, "trace_hash": "abc"}


class FakeClock:
    def __init__(self) -> None:
        self.now = 100.0

    def __call__(self) -> float:
        return self.now


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "runs.sqlite"


def complete(store: Store, header: RunHeader, edges: int = 1) -> int:
    with store.begin(header) as writer:
        writer.add("edge", [(0, index) for index in range(edges)])
        writer.finish("complete", summary={"nodes": header.nodes}, **END)
    return writer.run


def statuses(store: Store) -> list[tuple[int, str]]:
    return [(run.id, run.status) for run in store.runs()]


def test_stored_run_is_read_back_unchanged(path: Path, make_header: MakeHeader) -> None:
    header = make_header(seed=7, notes=["a", "b"])
    with Store(path) as store:
        number = complete(store, header)
    with Store(path, readonly=True) as store:
        run = store.run()
    assert run.id == number
    assert {name: getattr(run, name) for name in RunHeader.__dataclass_fields__} == {
        name: getattr(header, name) for name in RunHeader.__dataclass_fields__
    }
    assert (run.status, run.wall_seconds, run.virtual_seconds, run.trace_hash) == (
        "complete",
        2.5,
        60.0,
        "abc",
    )
    assert run.summary == {"nodes": 40}


@settings(max_examples=20)
@given(
    rows=st.lists(
        st.tuples(
            st.floats(0, 1e6, allow_nan=False),
            st.text(alphabet="abcdé'\"", max_size=5),
            st.integers(0, 2**63 - 1),
            st.integers(0, 2**40),
            st.none() | st.floats(allow_nan=False, allow_infinity=False),
        ),
        unique_by=lambda row: row[:2],
        max_size=30,
    )
)
def test_rows_come_back_in_key_order_with_nan_for_null(
    tmp_path_factory: pytest.TempPathFactory, rows: list[tuple[float, str, int, int, float | None]]
) -> None:
    header = RunHeader(
        mode="sim",
        scenario="s",
        scenario_hash="h",
        seed=1,
        code_version="1",
        strategy="x",
        nodes=2,
        parameters={},
        machine={},
    )
    with Store(tmp_path_factory.mktemp("rows") / "runs.sqlite") as store:
        with store.begin(header) as writer:
            writer.add("metric_sample", [(*row, 0.5, None) for row in rows])
        got = store.rows(writer.run, "metric_sample")
    expected = sorted(rows, key=lambda row: (row[0], row[1].encode()))
    assert [got["t"].dtype, got["published"].dtype, got["error_p50"].dtype] == [
        np.float64,
        np.int64,
        np.float64,
    ]
    assert got["t"].tolist() == [row[0] for row in expected]
    assert got["metric"].tolist() == [row[1] for row in expected]
    assert got["published"].tolist() == [row[2] for row in expected]
    assert [None if np.isnan(value) else value for value in got["error_p50"]] == [
        row[4] for row in expected
    ]
    assert np.isnan(got["error_max"]).all()


def test_every_table_stores_and_returns_rows(make_run: Callable[..., RunRows]) -> None:
    fake = make_run(nodes=10)
    for table in TABLES:
        columns = fake.rows(table)
        assert len({len(column) for column in columns.values()}) == 1, table
        assert len(next(iter(columns.values()))) > 0, table


def test_writer_commits_by_time_and_by_row_count(path: Path, make_header: MakeHeader) -> None:
    clock = FakeClock()
    with (
        Store(path) as store,
        Store(path, readonly=True) as reader,
        store.begin(make_header(), clock=clock) as writer,
    ):
        seen = lambda: len(reader.rows(writer.run, "edge")["a"])  # noqa: E731
        writer.add("edge", [(0, 0)])
        clock.now += 0.9
        writer.add("edge", [(0, 1)])
        assert (writer.commits, seen()) == (0, 0)
        clock.now += 0.2
        writer.add("edge", [(0, 2)])
        assert (writer.commits, seen()) == (1, 3)
        writer.add("edge", ((1, index) for index in range(BATCH_ROWS - 1)))
        assert (writer.commits, seen()) == (1, 3)
        writer.add("node", [(0, "n", 0.0, 0.0, None)])
        assert (writer.commits, seen()) == (2, BATCH_ROWS + 2)


def test_a_repeated_run_replaces_the_old_one_only_once_it_is_complete(
    path: Path, make_header: MakeHeader
) -> None:
    with Store(path) as store:
        old, other = complete(store, make_header(), edges=3), complete(store, make_header(seed=2))
        with pytest.raises(KeyboardInterrupt), store.begin(make_header()) as writer:
            writer.add("edge", [(0, 0)])
            raise KeyboardInterrupt
        assert statuses(store) == [
            (old, "complete"),
            (other, "complete"),
            (writer.run, "interrupted"),
        ]
        assert len(store.rows(old, "edge")["a"]) == 3
        new = complete(store, make_header(), edges=5)
        assert statuses(store) == [(other, "complete"), (new, "complete")]
        assert store.run().id == new
        assert len(store.rows(old, "edge")["a"]) == 0
        assert len(store.rows(new, "edge")["a"]) == 5


@pytest.mark.parametrize(
    ("error", "status"), [(KeyboardInterrupt, "interrupted"), (ValueError, "failed")]
)
def test_run_aborted_by_an_exception_keeps_its_rows(
    path: Path, make_header: MakeHeader, error: type[BaseException], status: str
) -> None:
    clock = FakeClock()
    with Store(path) as store:
        with pytest.raises(error), store.begin(make_header(), clock=clock) as writer:
            writer.add(
                "sample",
                [
                    (t, 0.5, 40, 0, 0, 0, 0, 0, None, None, None, None, None)
                    for t in (0.0, 1.0, 2.0)
                ],
            )
            clock.now += 0.5
            raise error
        run = store.run(writer.run)
        assert (run.status, run.wall_seconds, run.virtual_seconds) == (status, 0.5, 2.0)
        assert store.rows(writer.run, "sample")["t"].tolist() == [0.0, 1.0, 2.0]
        with pytest.raises(StoreError, match=rf"has no complete run; its runs are: 1 \({status}\)"):
            store.run()


class Interrupted:
    """A connection on which Ctrl-C arrives once, right after a statement."""

    def __init__(self, connection: sqlite3.Connection, after: str) -> None:
        self.connection = connection
        self.after: str | None = after

    def __getattr__(self, name: str) -> Any:
        return getattr(self.connection, name)

    def execute(self, sql: str, *values: Any) -> sqlite3.Cursor:
        return self._run(self.connection.execute, sql, *values)

    def executemany(self, sql: str, *values: Any) -> sqlite3.Cursor:
        return self._run(self.connection.executemany, sql, *values)

    def _run(self, call: Callable[..., sqlite3.Cursor], sql: str, *values: Any) -> sqlite3.Cursor:
        cursor = call(sql, *values)
        if self.after and sql.startswith(self.after):
            self.after = None
            raise KeyboardInterrupt
        return cursor


@pytest.mark.parametrize("after", ["INSERT INTO edge", "COMMIT"])
def test_interrupt_during_commit_neither_loses_nor_duplicates_rows(
    path: Path, make_header: MakeHeader, after: str
) -> None:
    with Store(path) as store:
        plain = store.connection
        with pytest.raises(KeyboardInterrupt), store.begin(make_header()) as writer:
            writer.add("edge", [(0, 1), (0, 2)])
            store.connection = Interrupted(plain, after)  # type: ignore[assignment]
            try:
                writer.flush()
            finally:
                store.connection = plain
        assert store.rows(writer.run, "edge")["b"].tolist() == [1, 2]
        assert statuses(store) == [(writer.run, "interrupted")]


def test_a_killed_writer_leaves_an_interrupted_run_and_no_lock(path: Path) -> None:
    script = f"""
import math
import os, signal
from priomon_results.schema import RunHeader
from priomon_results.store import Store
header = RunHeader(mode="sim", scenario="s", scenario_hash="h", seed=1, code_version="1",
                   strategy="x", nodes=2, parameters={{}}, machine={{}})
writer = Store({str(path)!r}).begin(header)
writer.add("edge", [(0, 1)])
writer.flush()
writer.add("edge", [(0, 2)])
os.kill(os.getpid(), signal.SIGKILL)
"""
    assert subprocess.run([sys.executable, "-c", script], check=False).returncode == -signal.SIGKILL
    with Store(path, readonly=True) as store:
        assert statuses(store) == [(1, "interrupted")]  # though the file still says that it runs
    with Store(path) as store:
        assert statuses(store) == [(1, "interrupted")]
        assert store.rows(1, "edge")["b"].tolist() == [1]


def test_a_second_writer_is_refused_and_readers_are_not(
    path: Path, make_header: MakeHeader
) -> None:
    with Store(path) as store, store.begin(make_header()) as writer:
        with pytest.raises(StoreError, match="another program is writing to it; wait"):
            Store(path)
        with Store(path, readonly=True) as reader:
            assert statuses(reader) == [(writer.run, "running")]
    with Store(path) as store:
        assert statuses(store) == [(writer.run, "interrupted")]


def test_half_created_store_is_busy_and_usable_once_its_writer_has_died(path: Path) -> None:
    with closing(sqlite3.connect(path)) as first, closing(sqlite3.connect(f"{path}-lock")) as lock:
        lock.execute("BEGIN EXCLUSIVE")
        first.execute("PRAGMA journal_mode=WAL")
        with pytest.raises(StoreError, match="another program is writing to it"):
            Store(path)
    with Store(path) as store:
        assert store.runs() == []


def test_a_full_disk_keeps_the_rows_so_far(path: Path, make_header: MakeHeader) -> None:
    with Store(path) as store:
        with (
            pytest.raises(
                StoreError,
                match=r"runs\.sqlite: the disk is full; the rows stored so far are kept; free",
            ),
            store.begin(make_header()) as writer,
        ):
            writer.add("edge", [(0, 1)])
            writer.flush()
            store.connection.execute(f"PRAGMA max_page_count = {store._pragma('page_count')}")
            writer.add("edge", [(1, index) for index in range(BATCH_ROWS)])
        assert store.rows(writer.run, "edge")["b"].tolist() == [1]
        assert statuses(store) == [(writer.run, "failed")]


def foreign(path: Path) -> None:
    with closing(sqlite3.connect(path)) as connection:
        connection.execute("CREATE TABLE diary (day TEXT)")


def newer(path: Path) -> None:
    Store(path).close()
    with closing(sqlite3.connect(path)) as connection:
        connection.execute(f"PRAGMA user_version = {VERSION + 1}")


@pytest.mark.parametrize("readonly", [False, True])
@pytest.mark.parametrize(
    ("make", "message"),
    [
        (
            foreign,
            "this SQLite database was not made by PrioMon, and was left unchanged",
        ),
        (
            newer,
            (
                f"schema version {VERSION + 1} is newer than {VERSION}, "
                "the newest that this PrioMon supports; update PrioMon"
            ),
        ),
        (
            lambda path: path.write_bytes(gzip.compress(b"x" * 9_000)),
            "it is not an SQLite database; choose another file",
        ),
        (
            lambda path: path.mkdir(),
            (
                "this is a folder; give the path of a database in it: "
                "none|it cannot be opened or created; check that"
            ),
        ),
    ],
)
def test_file_of_another_application_or_a_newer_release_is_refused_and_unchanged(
    path: Path, make: Callable[[Path], None], message: str, readonly: bool
) -> None:
    make(path)
    before = path.read_bytes() if path.is_file() else None
    with pytest.raises(StoreError, match=message) as refusal:
        Store(path, readonly=readonly)
    assert str(path) in str(refusal.value)
    assert before == (path.read_bytes() if path.is_file() else None)
    assert {file.name for file in path.parent.iterdir()} <= {"runs.sqlite", "runs.sqlite-lock"}


@pytest.mark.parametrize("folder", ["missing", "/proc"])
def test_a_folder_that_cannot_be_written_is_refused(tmp_path: Path, folder: str) -> None:
    with pytest.raises(
        StoreError,
        match="it cannot be opened or created; check that its folder exists and can be written",
    ):
        Store(tmp_path / folder / "runs.sqlite")


def test_a_file_that_cannot_be_written_is_refused_but_can_be_read(
    path: Path, make_header: MakeHeader, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Store(path) as store:
        complete(store, make_header())
    connect = sqlite3.connect
    # File permissions do not apply to root, so make SQLite itself open the file read-only.
    monkeypatch.setattr(
        sqlite3,
        "connect",
        lambda name, **kw: connect(str(name).replace("mode=rwc", "mode=ro"), **kw),
    )
    with pytest.raises(
        StoreError, match="it cannot be written; check the permissions of the file and its folder"
    ):
        Store(path)
    with Store(path, readonly=True) as store:
        assert store.run().seed == 1


@pytest.mark.parametrize("has_writer", [True, False])
def test_reader_changes_no_file(path, make_header, tmp_path_factory, has_writer):
    # A copy of the files has no locks, just as when the writer is in a virtual machine.
    seen = tmp_path_factory.mktemp("host")
    with Store(path) as store:
        complete(store, make_header())
        if has_writer:  # another process copies, because closing a file here would unlock it
            subprocess.run(["cp", *path.parent.iterdir(), seen], check=True)
    if not has_writer:
        shutil.copy(path, seen)
    before = {file.name: file.read_bytes() for file in seen.iterdir()}
    with Store(seen / path.name, readonly=True) as reader:
        assert statuses(reader) == [(1, "complete")]
        assert {file.name for file in seen.iterdir()} == before.keys()
    assert {file.name: file.read_bytes() for file in seen.iterdir()} == before


@pytest.mark.parametrize("opens_after", ["begin", "flush", "finish"])
@pytest.mark.parametrize("stays", [True, False])
def test_client_that_sees_no_locks_destroys_nothing(path, make_header, opens_after, stays):
    def connect():  # as from another machine: without locks, and with its own index of the log
        client = sqlite3.connect(f"{path.as_uri()}?vfs=unix-none", uri=True)
        client.executescript("PRAGMA locking_mode=EXCLUSIVE; SELECT * FROM run")
        if not stays:
            client.close()
        return client

    with Store(path) as store:
        client = None
        with store.begin(make_header(), clock=count().__next__) as writer:
            client = connect() if opens_after == "begin" else client
            writer.add("edge", [(0, index) for index in range(3000)])
            client = connect() if opens_after == "flush" else client
            writer.finish("complete", summary={}, **END)
        with closing(client or connect()):
            complete(store, make_header(seed=2), edges=3000)
        complete(store, make_header(seed=3), edges=3000)
    with Store(path, readonly=True) as store:
        assert store.query("PRAGMA integrity_check") == [("ok",)]
        assert [len(store.rows(run.id, "edge")["a"]) for run in store.runs()] == [3000] * 3


def test_reader_of_an_empty_log_is_not_disturbed_by_its_writer(path, make_header):
    with Store(path) as store:
        complete(store, make_header(), edges=3)
        with Store(path, readonly=True) as reader:
            next(rows := reader.each("SELECT * FROM edge"))
            complete(store, make_header(seed=2), edges=5000)
            assert len([*rows]) == 2


def test_reader_follows_writers_that_start_later(path, make_header):
    Store(path).close()
    with Store(path, readonly=True) as reader:
        for runs in (1, 2):
            with Store(path) as store:
                complete(store, make_header(seed=runs))
                assert len(reader.runs()) == runs
            assert len(reader.runs()) == runs


def test_query_fails_if_an_idle_file_changes_under_it(path, make_header):
    with Store(path) as store:
        complete(store, make_header(), edges=3)
    with Store(path, readonly=True) as reader:
        next(rows := reader.each("SELECT * FROM edge"))
        with Store(path) as store:
            complete(store, make_header(), edges=5000)
        with pytest.raises(StoreError, match="changed it while it was being read"):
            list(rows)


def test_a_missing_file_is_not_created_for_reading(path: Path) -> None:
    with pytest.raises(StoreError, match="there is no such file; run a scenario first"):
        Store(path, readonly=True)
    assert not path.exists()


@pytest.mark.parametrize(
    ("table", "row", "message"),
    [
        ("nodes", (1,), "there is no table 'nodes'; tables are sample, node_sample"),
        ("edge", (1,), "database error: .*bindings"),
        ("edge", (0, None), "database error: NOT NULL constraint failed: edge.b"),
        (
            "distribution",
            ("speed", "", 0.0, 1.0, 3),
            "database error: CHECK constraint failed",
        ),
    ],
)
def test_invalid_rows_are_refused(
    path: Path, make_header: MakeHeader, table: str, row: tuple[object, ...], message: str
) -> None:
    with Store(path) as store:
        with pytest.raises(StoreError, match=message), store.begin(make_header()) as writer:
            writer.add(table, [row])
            writer.flush()
        assert statuses(store) == [(writer.run, "failed")]


def test_reader_sees_old_schema_upgraded_and_writer_upgrades_the_file(
    path: Path, make_header: MakeHeader, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Store(path) as store:
        number = complete(store, make_header())
        store.begin(make_header(seed=2))  # never finished, as if its process had died
    before = path.read_bytes()
    monkeypatch.setattr(
        "priomon_results.store.MIGRATIONS",
        (*MIGRATIONS, ("ALTER TABLE edge ADD COLUMN weight REAL",)),
    )
    with Store(path, readonly=True) as store:
        assert list(store.rows(number, "edge")) == ["a", "b", "weight"]
        assert [status for _, status in statuses(store)] == ["complete", "interrupted"]
        with pytest.raises(StoreError):
            store.begin(make_header(seed=3))
    assert path.read_bytes() == before
    with Store(path) as store:
        assert list(store.rows(number, "edge")) == ["a", "b", "weight"]
        assert store._pragma("user_version") == VERSION + 1


OLD_RUN = """INSERT INTO run VALUES
    (1, 'sim', 's', 'h', 1, '1', 'x', 2, '{}', '{}', '[]', '', 1, 1, 'complete', '', '{}')"""


@pytest.mark.parametrize("version", range(1, VERSION))
def test_every_older_schema_is_migrated_with_its_runs(
    path: Path, monkeypatch: pytest.MonkeyPatch, version: int
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr("priomon_results.store.MIGRATIONS", MIGRATIONS[:1])
        with Store(path) as store:
            store.connection.execute(OLD_RUN)
        patch.setattr("priomon_results.store.MIGRATIONS", MIGRATIONS[:version])
        with Store(path) as store:
            store.connection.execute("INSERT INTO edge VALUES (1, 0, 1)")
    with Store(path) as store:
        assert store.run().inputs == {}
        assert all(
            len(next(iter(store.rows(1, table).values()))) == (table == "edge") for table in TABLES
        )


def test_migration_fills_in_alarms_and_renames_measures(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr("priomon_results.store.MIGRATIONS", MIGRATIONS[:4])
        with Store(path) as store:
            store.connection.execute(OLD_RUN)
            store.connection.execute("INSERT INTO update_spread VALUES (1, 0, 1, 0.5, 1, 2, 3)")
            store.connection.execute(
                "INSERT INTO measure VALUES ('lower bound', 'B/s'), ('every update once', 'B/s')"
            )
    with Store(path, readonly=True) as store:
        assert store.rows(1, "update_spread")["alarm"].tolist() == [0]
        assert store.query("SELECT name FROM measure") == [("every update once",)]


def test_loading_a_run_reads_no_other_run(path: Path, make_header: MakeHeader) -> None:
    with Store(path) as store:
        first, second, third = (complete(store, make_header(seed=seed)) for seed in (1, 2, 3))
        store.connection.execute("UPDATE run SET summary = 'unreadable' WHERE id = ?", (first,))
        assert [store.load(second).run.seed, store.load().run.id] == [2, third]


def test_a_failed_migration_changes_nothing(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Store(path).close()
    broken = ("ALTER TABLE edge ADD COLUMN weight REAL", "ALTER TABLE nowhere ADD COLUMN x REAL")
    with monkeypatch.context() as patch:
        patch.setattr("priomon_results.store.MIGRATIONS", (*MIGRATIONS, broken))
        with pytest.raises(StoreError, match="no such table: nowhere"):
            Store(path)
    with Store(path) as store:
        assert list(store.columns("edge")) == ["a", "b"]


def test_close_checkpoints_the_write_ahead_log(path: Path, make_header: MakeHeader) -> None:
    with Store(path) as store:
        with closing(sqlite3.connect(path, isolation_level=None)) as slow_reader:
            slow_reader.executescript("BEGIN; SELECT * FROM run")
            complete(store, make_header())
        wal = path.with_name("runs.sqlite-wal")
        assert wal.stat().st_size > 0
        # While a reader is open, SQLite empties the log but does not delete it.
        reader = Store(path, readonly=True)
    assert wal.stat().st_size == 0
    reader.close()
    header = path.read_bytes()[:100]
    assert int.from_bytes(header[68:72], "big") == APPLICATION_ID


def test_loaded_tables_are_read_once(path: Path, make_header: MakeHeader) -> None:
    with Store(path) as store:
        number = complete(store, make_header(), edges=2)
        loaded = store.load(number)
        first = loaded.rows("edge")
        store.connection.execute("DELETE FROM edge")
        assert loaded.rows("edge") is first


def test_parameters_keep_their_order(path: Path, make_header: MakeHeader) -> None:
    with Store(path) as store:
        complete(store, make_header(parameters={"b": 1, "a": [None, 2.5]}))
        assert list(store.run().parameters.items()) == [("b", 1), ("a", [None, 2.5])]


def test_importing_the_store_loads_neither_matplotlib_nor_jinja() -> None:
    script = (
        "import sys, priomon_results.store; print([name for name in ('matplotlib', "
        "'jinja2') if name in sys.modules])"
    )
    assert (
        subprocess.run(
            [sys.executable, "-c", script], capture_output=True, text=True, check=True
        ).stdout
        == "[]\n"
    )


@pytest.mark.parametrize(
    ("mode", "trace_hash", "lag", "kept"),
    [("sim", "a", 1, 1), ("sim", "b", 1, 2), ("sim", "a", 2, 2), ("live", "a", 1, 2)],
)
def test_only_a_simulation_with_the_same_results_is_replaced(
    path, make_header, mode, trace_hash, lag, kept
):
    with Store(path) as store:
        for seconds, own_hash, own_lag in ((1, "a", 1), (2, trace_hash, lag)):
            summary = {"lag": own_lag, "wall_seconds": seconds, "age": math.nan}
            store.begin(make_header(mode=mode)).finish(
                "complete", wall_seconds=1, virtual_seconds=1, trace_hash=own_hash, summary=summary
            )
        assert len(store.runs()) == kept


def test_finished_run_does_not_depend_on_the_log(path, make_header):
    with Store(path) as store:
        complete(store, make_header())
        with closing(sqlite3.connect(f"{path.as_uri()}?immutable=1", uri=True)) as without_log:
            assert without_log.execute("SELECT status FROM run").fetchall() == [("complete",)]


def test_advised_command_quotes_the_path_once(tmp_path):
    with Store(tmp_path / "my sweep.db") as store:
        assert f"points '{store.path}'`" in store.advise_on_sweeps()
