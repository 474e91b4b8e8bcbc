"""Files of results: replaced whole or not at all, so that a reader never meets half of one. And
rows as CSV, JSON, Parquet or a data frame, for whatever a reader likes to work with.
"""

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
from priomon_results.store import Store


class OutputError(PriomonError):
    """A file could not be written; what was there before is still there."""


def replace_file(path: Path, content: bytes) -> None:
    """Write `content` beside `path` and move it there in one step; into a device or pipe it is
    written as it is.

    Raises `OutputError`.
    """
    draft = path if path.exists() and not path.is_file() else path.with_name(f".{path.name}.draft")
    try:
        draft.write_bytes(content)
        if draft != path:
            draft.replace(path)
    except OSError as error:
        raise OutputError(
            f"{path}: it could not be written ({error.strerror}); choose another place, "
            "or free some space"
        ) from error
    finally:
        if draft != path:
            with suppress(OSError):  # gone if all went well, never made if its folder is missing
                draft.unlink()


Format = Literal["csv", "json", "parquet"]
Columns = dict[str, list[Any]]
Frame = Any  # a data frame of whichever library is installed


def export_table(store: Store, run: int, table: str, form: Format, target: str) -> int:
    """Write a table of a run to the file `target`, or to standard output for `-`, and return the
    number of rows.

    Numbers keep every digit; a missing value is an empty cell in CSV and null elsewhere. A file is
    replaced whole or not at all. Raises `StoreError` for an unknown run or table, `OutputError`
    when the target cannot be written or Parquet is not installed.
    """
    number, names = store.run(run).id, list(store.columns(table))
    rows = store.select(table, "run = ?", number, order_by=", ".join(store.db.table(table).pks))
    columns = {name: [row[name] for row in rows] for name in names}
    write_columns(columns, form, target)
    return len(next(iter(columns.values())))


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
    """The columns as a DataFrame of pandas, else of polars, else as they are."""
    for library in ("pandas", "polars"):
        try:
            return import_module(library).DataFrame(dict(columns))
        except ImportError:
            continue
    return dict(columns)


def _csv(columns: Columns) -> bytes:
    text = StringIO(newline="")
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(columns)
    writer.writerows(zip(*columns.values(), strict=True))
    return text.getvalue().encode()


def _json(columns: Columns) -> bytes:
    rows = [
        dict(zip(columns, values, strict=True)) for values in zip(*columns.values(), strict=True)
    ]
    return (json.dumps(rows, ensure_ascii=False, indent=1) + "\n").encode()


def _parquet(columns: Columns) -> bytes:
    try:
        arrow, parquet = import_module("pyarrow"), import_module("pyarrow.parquet")
    except ImportError as error:
        raise OutputError(
            "pyarrow is not installed; export CSV, or in a clone of PrioMon: "
            "pip install '.[parquet]'"
        ) from error
    sink = arrow.BufferOutputStream()
    parquet.write_table(arrow.table(columns), sink)
    return bytes(sink.getvalue().to_pybytes())


_WRITERS: dict[Format, Callable[[Columns], bytes]] = {
    "csv": _csv,
    "json": _json,
    "parquet": _parquet,
}
