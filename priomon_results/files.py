"""Writes files atomically, and exports rows as CSV, JSON, Parquet or a data frame."""

import csv
import json
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from importlib import import_module
from io import StringIO
from itertools import islice
from pathlib import Path
from typing import Any, BinaryIO, Literal

from numpy.typing import ArrayLike

from priomon_core.errors import PriomonError
from priomon_core.helpers.formatting import escape_csv_row
from priomon_results.protected import is_database, is_input
from priomon_results.renaming import quote
from priomon_results.schema import TABLES, VIEWS
from priomon_results.store import Store, StoreError


class OutputError(PriomonError):
    """A file could not be written. Its previous content is unchanged."""


def replace_file(path: Path, content: bytes) -> None:
    """Replace a file atomically, so that a reader never sees part of it. Raises `OutputError`."""
    with _open_replacement(path) as file:
        file.write(content)


@contextmanager
def _open_replacement(path: Path) -> Iterator[BinaryIO]:
    """Yield a file that replaces `path` once it is complete.

    A device or pipe cannot be replaced, so it is written to directly.
    """
    if is_input(path) or is_database(path):
        reason = "this command reads the file" if is_input(path) else "the file is a database"
        raise OutputError(f"{path}: {reason}, so it was not replaced; choose another path")
    temporary = (
        path.with_name(f".{path.name}.draft") if path.is_file() or not path.exists() else None
    )
    try:
        with (temporary or path).open("wb") as file:
            yield file
        if temporary is not None:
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
type Batches = Callable[[], Iterable[Columns]]  # yields a table's parts, at least one, at each call
BATCH_ROWS = 10_000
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
    types = {name: kind for name, kind in store.db[table].columns_dict.items() if name != "run"}
    numbered = _list_node_columns(types)
    nodes = (
        dict(store.query("SELECT node, name FROM node WHERE run = ?", run_id)) if numbered else {}
    )
    selected = ", ".join(map(quote, types))
    order = f" ORDER BY {', '.join(store.db.table(table).pks)}" if table in TABLES else ""
    count = 0

    def read_batches() -> Iterator[Columns]:
        nonlocal count
        rows, count = store.each(f"SELECT {selected} FROM {table} WHERE run = ?{order}", run_id), 0
        while (batch := [*islice(rows, BATCH_ROWS)]) or not count:
            columns = {name: [row[index] for row in batch] for index, name in enumerate(types)}
            yield columns | {f"{name}_name": [*map(nodes.get, columns[name])] for name in numbered}
            if not batch:
                return
            count += len(batch)

    _write_batches(read_batches, form, target)
    return count


def _list_node_columns(types: Mapping[str, Any]) -> list[str]:
    """Return the columns of node numbers that have no column of names beside them."""
    return [
        column
        for column in types
        if column in NODE_COLUMNS
        and types[column] is not str  # `node_values` has a name in its `peer`
        and f"{column}_name" not in types
        and not (column == "node" and "name" in types)
    ]


def write_columns(columns: Columns, form: Format, target: str) -> None:
    """Write columns of equal length to the file `target`, or to standard output for `-`.

    Raises `OutputError`.
    """
    _write_batches(lambda: [columns], form, target)


def _write_batches(batches: Batches, form: Format, target: str) -> None:
    if target == "-":
        _WRITERS[form](batches, sys.stdout.buffer)
        sys.stdout.buffer.flush()
    else:
        with _open_replacement(Path(target)) as file:
            _WRITERS[form](batches, file)


def to_data_frame(columns: Mapping[str, ArrayLike]) -> Frame:
    """Return a pandas or polars DataFrame, or a plain dict if neither library is installed."""
    for library in ("pandas", "polars"):
        try:
            return import_module(library).DataFrame(dict(columns))
        except ImportError:
            continue
    return dict(columns)


def _write_csv(batches: Batches, file: BinaryIO) -> None:
    for number, columns in enumerate(batches()):
        text = StringIO(newline="")
        writer = csv.writer(text, lineterminator="\n")
        if not number:
            writer.writerow(escape_csv_row(columns))
        writer.writerows(map(escape_csv_row, zip(*columns.values(), strict=True)))
        file.write(text.getvalue().encode())


def _write_json(batches: Batches, file: BinaryIO) -> None:
    start = "["
    for columns in batches():
        rows = [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]
        if rows:
            items = json.dumps(rows, ensure_ascii=False, indent=1)[1:].removesuffix("\n]")
            file.write((start + items).encode())
            start = ","
    file.write(b"[]\n" if start == "[" else b"\n]\n")


def _write_parquet(batches: Batches, file: BinaryIO) -> None:
    try:
        arrow = import_module("pyarrow")
        parquet = import_module("pyarrow.parquet")
    except ImportError as error:
        raise OutputError(
            "pyarrow is not installed; export CSV, or in a clone of PrioMon: "
            "pip install '.[parquet]'"
        ) from error
    # A column's type is known only after all of its values, because the first may be missing.
    schemas = [arrow.table(columns).schema for columns in batches()]
    schema = arrow.unify_schemas(schemas, promote_options="permissive")
    with parquet.ParquetWriter(file, schema) as writer:
        for columns in batches():
            writer.write_table(arrow.table(columns, schema=schema))


_WRITERS: dict[Format, Callable[[Batches, BinaryIO], None]] = {
    "csv": _write_csv,
    "json": _write_json,
    "parquet": _write_parquet,
}
