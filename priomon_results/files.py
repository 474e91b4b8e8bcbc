"""Writes files atomically, and exports rows as CSV, JSON, Parquet or a data frame."""

from __future__ import annotations

import csv
import json
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from importlib import import_module
from io import StringIO
from pathlib import Path
from typing import Any, Literal

from numpy.typing import ArrayLike

from priomon_core.errors import PriomonError
from priomon_core.formatting import escape_csv_row
from priomon_results.protected import is_database, is_input
from priomon_results.schema import TABLES, VIEWS
from priomon_results.store import Store, StoreError


class OutputError(PriomonError):
    """A file could not be written. Its previous content is unchanged."""


def replace_file(path: Path, content: bytes) -> None:
    """Replace a file atomically, so that a reader never sees part of it. Raises `OutputError`.

    A device or pipe cannot be replaced, so it is written to directly.
    """
    if is_input(path) or is_database(path):
        reason = "this command reads the file" if is_input(path) else "the file is a database"
        raise OutputError(f"{path}: {reason}, so it was not replaced; choose another path")
    temporary = (
        path.with_name(f".{path.name}.draft") if path.is_file() or not path.exists() else None
    )
    try:
        if temporary is None:
            path.write_bytes(content)
        else:
            temporary.write_bytes(content)
            temporary.replace(path)
    except OSError as error:
        raise OutputError(
            f"{path}: cannot write the file ({error.strerror}); choose another path, "
            "or free some space"
        ) from error
    finally:
        if temporary is not None:
            with suppress(OSError):  # it exists only if writing or renaming failed
                temporary.unlink()


NODE_COLUMNS = frozenset(
    {"node", "origin", "observer", "subject", "target", "peer", "parent", "root", "a", "b"}
)
"""The columns that hold the numbers of nodes. A node's number is not the one in its name."""

Format = Literal["csv", "json", "parquet"]
Columns = dict[str, list[Any]]
Frame = Any  # a data frame of whichever library is installed


def export_table(store: Store, run: int, table: str, form: Format, target: str) -> int:
    """Export a run's table or view to the file `target` (`-` for stdout); return the row count.

    Numbers keep their full precision. A missing value is an empty cell in CSV, and null in the
    other formats. Raises `StoreError` for an unknown run or table, and `OutputError` if the file
    cannot be written or pyarrow is missing.
    """
    run_id = store.run(run).id
    if table not in TABLES | VIEWS:
        raise StoreError(
            f"{store.path}: there is no table {table!r}; tables are {', '.join(TABLES)}; "
            f"views are {', '.join(VIEWS)}"
        )
    order = ", ".join(store.db.table(table).pks) if table in TABLES else None
    rows = store.select(table, "run = ?", run_id, order_by=order)
    names = [column.name for column in store.db[table].columns if column.name != "run"]
    columns = {name: [row[name] for row in rows] for name in names}
    write_columns(columns | _name_nodes(store, run_id, table, columns), form, target)
    return len(rows)


def _name_nodes(store: Store, run: int, table: str, columns: Columns) -> Columns:
    """Return a column of names for each column of node numbers that has none beside it."""
    types = store.db[table].columns_dict  # `node_values` has a name in its `peer`
    numbered = [
        column
        for column in columns
        if column in NODE_COLUMNS
        and types[column] is not str
        and f"{column}_name" not in columns
        and not (column == "node" and "name" in columns)
    ]
    query = "SELECT node, name FROM node WHERE run = ?"
    names = dict(store.query(query, run)) if numbered else {}
    return {f"{column}_name": [*map(names.get, columns[column])] for column in numbered}


def write_columns(columns: Columns, form: Format, target: str) -> None:
    """Write columns of equal length to the file `target`, or to standard output for `-`.

    Raises `OutputError`.
    """
    content = _WRITERS[form](columns)
    if target == "-":
        sys.stdout.buffer.write(content)
        sys.stdout.buffer.flush()
    else:
        replace_file(Path(target), content)


def to_data_frame(columns: Mapping[str, ArrayLike]) -> Frame:
    """Return a pandas or polars DataFrame, or a plain dict if neither library is installed."""
    for library in ("pandas", "polars"):
        try:
            return import_module(library).DataFrame(dict(columns))
        except ImportError:
            continue
    return dict(columns)


def _to_csv(columns: Columns) -> bytes:
    text = StringIO(newline="")
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(escape_csv_row(columns))
    writer.writerows(map(escape_csv_row, zip(*columns.values(), strict=True)))
    return text.getvalue().encode()


def _to_json(columns: Columns) -> bytes:
    rows = [
        dict(zip(columns, values, strict=True)) for values in zip(*columns.values(), strict=True)
    ]
    return (json.dumps(rows, ensure_ascii=False, indent=1) + "\n").encode()


def _to_parquet(columns: Columns) -> bytes:
    try:
        arrow = import_module("pyarrow")
        parquet = import_module("pyarrow.parquet")
    except ImportError as error:
        raise OutputError(
            "pyarrow is not installed; export CSV, or in a clone of PrioMon: "
            "pip install '.[parquet]'"
        ) from error
    sink = arrow.BufferOutputStream()
    parquet.write_table(arrow.table(columns), sink)
    return bytes(sink.getvalue().to_pybytes())


_WRITERS: dict[Format, Callable[[Columns], bytes]] = {
    "csv": _to_csv,
    "json": _to_json,
    "parquet": _to_parquet,
}
