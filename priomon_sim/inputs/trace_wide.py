"""Reads a table of one metric whose columns have unknown names, as dashboards export it.

Each column of numbers is one machine. A column of text gives the unit or the name of a series, or
is not used.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Set

from priomon_sim.inputs.cells import (
    MISSING_VALUES,
    is_number,
    is_value,
    normalise_number,
    normalise_unit,
)
from priomon_sim.inputs.csv_header import column_key
from priomon_sim.inputs.csv_table import CsvTable
from priomon_sim.inputs.trace_columns import TIME_COLUMNS, Column, Formula
from priomon_sim.inputs.trace_reading import Reading
from priomon_sim.inputs.trace_rows import NAME_THE_MACHINES

SERIES_COLUMN = "series"  # in Grafana's "Series as rows"
UNIT_COLUMNS = ("unit", "units")
# A name with one of these words is a component of a metric, not the name of a machine.
COMPONENT_WORDS = {
    *("idle", "iowait", "free", "total", "available", "avail", "cached", "buffers"),
    *("recv", "trans", "receive", "transmit", "rx", "tx"),
}
STATISTICS = {"average", "minimum", "maximum", "sum", "samplecount"}  # of CloudWatch
NAME_THE_VALUES = "if it is not a machine's values, name the right column in workload.columns"


def find_series_column(table: CsvTable) -> int | None:
    """Return the index of a column that names the series, if those can be machines."""
    if table.keys.count(SERIES_COLUMN) != 1:
        return None
    index = table.keys.index(SERIES_COLUMN)
    return index if _is_text(table, index) and not has_components({*table.cells(index)}) else None


def find_column_per_machine(
    table: CsvTable, metric: str, used: Set[int | None], reading: Reading
) -> dict[str, list[Formula]]:
    """Return each machine's formula, from the columns that are not `used`. Raises `TraceError`."""
    free = [(index, name) for index, name in enumerate(table.names) if name and index not in used]
    # If all columns have text, reading them reports the line at fault.
    columns = [(index, name) for index, name in free if not _is_text(table, index)] or free
    names = [name for _, name in columns]
    if not columns or has_components(names):
        raise table.error(
            table.header_line,
            f"cannot tell which columns make up {metric}; name them in workload.columns",
        )
    for index, name in sorted({*free} - {*columns}):
        if column_key(name) in UNIT_COLUMNS:
            _apply_unit(table, index, columns)
        else:
            _check_ignored_text(table, index, used, reading)
    unit = reading.units[metric]
    return {
        name if names.count(name) == 1 else f"{name} {index + 1}": [
            Formula([(index, _name_in_errors(table, index))], unit=unit, advice=NAME_THE_VALUES)
        ]
        for index, name in columns
    }


def note_machine_columns(names: Collection[str], metric: str) -> str:
    """Return the note for several columns that have become machines."""
    note = f"each of the {len(names):,} columns was read as the {metric} of one machine"
    if STATISTICS.isdisjoint(map(column_key, names)):
        return note
    return f"{note} (if they are statistics of one machine, name one in `workload.columns`)"


def _is_text(table: CsvTable, index: int) -> bool:
    """Return whether a column has some text, and not a single number."""
    has_text = False
    for cell in map(normalise_number, table.cells(index)):
        if is_number(cell) and is_value(cell):
            return False
        has_text |= cell.lower() not in MISSING_VALUES and not cell.startswith("#")
    return has_text


def has_components(names: Iterable[str]) -> bool:
    """Return whether any name is that of a part of a metric, such as `idle`."""
    return any(word in COMPONENT_WORDS for name in names for word in column_key(name).split("_"))


def _name_in_errors(table: CsvTable, index: int) -> str:
    """Return a column's name, or its number if the first line may be a secret and no header."""
    return table.names[index] if any(map(table.has_column, TIME_COLUMNS)) else f"number {index + 1}"


def _apply_unit(table: CsvTable, index: int, columns: Iterable[Column]) -> None:
    cells = (cell.replace("Percent", "%") for cell in table.cells(index) if cell)  # CloudWatch
    unit, *others = {*map(normalise_unit, cells)}
    if others:
        raise table.error(
            table.header_line,
            f"the column {table.names[index]!r} has several units; export one metric in one unit, "
            "or name the values in workload.columns to read them as they are",
        )
    for column, _ in columns:
        table.units[column] = table.units[column] or unit


def _check_ignored_text(
    table: CsvTable, index: int, used: Set[int | None], reading: Reading
) -> None:
    """Report a column whose texts may separate several series. `used` has the time and the host."""
    if len({*table.cells(index)}) == 1:
        return
    keys = [tuple(cells[at] for at in used if at is not None) for _, cells in table.rows()]
    if any(keys) and len({*keys}) < len(keys):
        raise table.error(
            table.header_line,
            f"the column {_name_in_errors(table, index)!r} has several texts, and times repeat; "
            f"export one series, or, {NAME_THE_MACHINES}",
        )
    text = f"the column {table.names[index]!r} has several texts, and was ignored"
    reading.warn(table.file, f"{text} ({NAME_THE_MACHINES})")
