"""Tests that exported rows match the stored rows in every format."""

from __future__ import annotations

import csv
import json
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from pyarrow import parquet

from priomon_results import files
from priomon_results.files import OutputError, export_table, write_columns
from priomon_results.schema import VIEWS, RunHeader
from priomon_results.store import Store, StoreError

ROWS = [
    (0, 'náme, with "quotes"', 0.1, 1e-300, None),
    (1, "line\nbreak", -0.0, 123456.789012345, 2.5),
]


@pytest.fixture
def store(tmp_path: Path, make_header: Callable[..., RunHeader]) -> Iterator[Store]:
    with Store(tmp_path / "runs.sqlite") as store:
        with store.begin(make_header()) as writer:
            writer.add("node", ROWS)
        yield store


def test_csv_export_keeps_full_precision(store: Store, tmp_path: Path) -> None:
    path = tmp_path / "node.csv"
    assert export_table(store, 1, "node", "csv", str(path)) == 2
    with path.open(encoding="utf-8", newline="") as file:
        head, *lines = csv.reader(file)
    assert head == ["node", "name", "x", "y", "reached_t"]
    assert [
        (int(a), b, float(c), float(d), float(e) if e else None) for a, b, c, d, e in lines
    ] == ROWS


def test_json_export_has_null_for_missing_values(store: Store, tmp_path: Path) -> None:
    path = tmp_path / "node.json"
    export_table(store, 1, "node", "json", str(path))
    assert [tuple(row.values()) for row in json.loads(path.read_text(encoding="utf-8"))] == ROWS


def test_export_to_dash_writes_to_stdout(
    store: Store, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    assert export_table(store, 1, "edge", "csv", "-") == 0
    assert capfdbinary.readouterr().out == b"a,b,a_name,b_name\n"


def test_parquet_without_pyarrow_says_what_to_install(
    store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    with pytest.raises(OutputError, match=r"pip install '.\[parquet\]'"):
        export_table(store, 1, "node", "parquet", str(tmp_path / "node.parquet"))
    assert not list(tmp_path.glob("*.parquet"))


def test_parquet_export_has_null_for_missing_values(
    store: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(files, "BATCH_ROWS", 1)  # the first batch does not show the column's type
    path = tmp_path / "node.parquet"
    assert export_table(store, 1, "node", "parquet", str(path)) == 2
    assert parquet.read_table(path)["reached_t"].to_pylist() == [None, 2.5]


@pytest.mark.parametrize("form", ["csv", "json"])
@pytest.mark.parametrize("table", ["node", "edge"])
def test_export_in_batches_gives_the_same_file(store, tmp_path, monkeypatch, form, table):
    count = export_table(store, 1, table, form, str(tmp_path / "whole"))
    monkeypatch.setattr(files, "BATCH_ROWS", 1)
    assert export_table(store, 1, table, form, str(tmp_path / "parts")) == count
    assert (tmp_path / "parts").read_text() == (tmp_path / "whole").read_text()
    if form == "json":
        assert len(json.loads((tmp_path / "parts").read_text())) == count


def test_failed_export_leaves_no_temporary_file(store: Store, tmp_path: Path) -> None:
    (tmp_path / "folder.csv").mkdir()
    with pytest.raises(OutputError, match=r"folder\.csv: cannot write the file"):
        export_table(store, 1, "node", "csv", str(tmp_path / "folder.csv"))
    assert not list(tmp_path.glob(".*"))


@pytest.mark.parametrize(
    ("run", "table", "message"),
    [(9, "node", "has no run 9; its runs are: 1"), (1, "nodes", "no table 'nodes'")],
)
def test_unknown_runs_and_tables_are_refused(
    store: Store, tmp_path: Path, run: int, table: str, message: str
) -> None:
    with pytest.raises(StoreError, match=message):
        export_table(store, run, table, "csv", str(tmp_path / "out.csv"))
    assert not (tmp_path / "out.csv").exists()


def test_csv_escapes_formulas_but_not_numbers(tmp_path):
    cells = ["=2+2", "-2+3", "@x", -5, -1e-7, "-5", "+1.5%", "a=b"]
    write_columns({"=name": cells}, "csv", str(tmp_path / "out.csv"))
    expected = "'=name '=2+2 '-2+3 '@x -5 -1e-07 -5 +1.5% a=b"
    assert (tmp_path / "out.csv").read_text().split() == expected.split()


@pytest.mark.parametrize("view", VIEWS)
def test_every_view_can_be_exported(store, tmp_path, view):
    rows = store.query(f"SELECT * FROM {view} WHERE run = 1")
    assert export_table(store, 1, view, "json", str(tmp_path / "view.json")) == len(rows)
    exported = json.loads((tmp_path / "view.json").read_text())
    assert [tuple(row.values()) for row in exported] == [row[1:] for row in rows]
