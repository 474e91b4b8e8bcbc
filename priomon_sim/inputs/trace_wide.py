"""Reads a table of one metric whose columns have unknown names, as dashboards export it.

Each column of numbers is one machine. A column of text gives the unit or the name of a series, or
is not used.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Set

import numpy as np

from priomon_sim.inputs.cells import (
    KNOWN_UNITS,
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
    is_text = _find_text_columns(table, [index])
    return index if is_text and not has_components({*table.cells(index)}) else None


def find_column_per_machine(
    table: CsvTable, metric: str, used: Set[int | None], reading: Reading
) -> dict[str, list[Formula]]:
    """Return each machine's formula, from the columns that are not `used`. Raises `TraceError`."""
    free = [(index, name) for index, name in enumerate(table.names) if name and index not in used]
    texts = _find_text_columns(table, [index for index, _ in free])
    # If all columns have text, reading them reports the line at fault.
    columns = [(index, name) for index, name in free if index not in texts] or free
    names = [name for _, name in columns]
    if not columns or has_components(names):
        raise table.error(
            table.header_line,
            f"cannot tell which columns make up {metric}; name them in workload.columns",
        )
    varying = []
    for index, name in sorted({*free} - {*columns}):
        if column_key(name) in UNIT_COLUMNS:
            _apply_unit(table, index, columns)
        elif texts[index]:
            varying.append(index)
    _check_ignored_texts(table, varying, used, reading)
    if len({table.units[index] for index, _ in columns}) > 1:  # as in cpu (db) and cpu (web)
        for index, _ in columns:
            table.units[index] *= table.units[index] in KNOWN_UNITS
    unit, counts = reading.units[metric], Counter(names)
    shown = _list_names_in_errors(table)
    return {
        name if counts[name] == 1 else f"{name} {index + 1}": [
            Formula([(index, shown[index])], unit=unit, advice=NAME_THE_VALUES)
        ]
        for index, name in columns
    }


def note_machine_columns(names: Collection[str], metric: str) -> str:
    """Return the note for several columns that have become machines."""
    note = f"each of the {len(names):,} columns was read as the {metric} of one machine"
    if STATISTICS.isdisjoint(map(column_key, names)):
        return note
    return f"{note} (if they are statistics of one machine, name one in `workload.columns`)"


def _find_text_columns(table: CsvTable, indexes: Iterable[int]) -> dict[int, bool]:
    """Return the columns that have some text and not a single number, and whether each varies."""
    open_columns = {index: set[str]() for index in indexes}  # with up to two of their cells
    with_text = set()
    for block in table.blocks():
        for index, seen in [*open_columns.items()]:
            for cell in dict.fromkeys(block.column(index)):
                text = normalise_number(cell)
                if is_number(text) and is_value(text):
                    del open_columns[index]
                    break
                if text.lower() not in MISSING_VALUES and not text.startswith("#"):
                    with_text.add(index)
                if len(seen) < 2:
                    seen.add(cell)
        if not open_columns:
            break
    return {index: len(seen) > 1 for index, seen in open_columns.items() if index in with_text}


def has_components(names: Iterable[str]) -> bool:
    """Return whether any name is that of a part of a metric, such as `idle`."""
    return any(word in COMPONENT_WORDS for name in names for word in column_key(name).split("_"))


def _list_names_in_errors(table: CsvTable) -> list[str]:
    """Return the columns' names, or their numbers if the first line may be a secret."""
    if any(map(table.has_column, TIME_COLUMNS)):
        return table.names
    return [f"number {index + 1}" for index in range(len(table.names))]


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


def _check_ignored_texts(
    table: CsvTable, indexes: list[int], used: Set[int | None], reading: Reading
) -> None:
    """Report columns whose texts may separate several series. `used` has the time and the host."""
    if indexes and (keys := [index for index in used if index is not None]):
        rows = (
            row for block in table.blocks() for row in zip(*map(block.column, keys), strict=True)
        )
        hashes = np.sort(np.fromiter(map(hash, rows), np.int64))
        if (hashes[1:] == hashes[:-1]).any():
            raise table.error(
                table.header_line,
                f"the column {_list_names_in_errors(table)[indexes[0]]!r} has several texts, and "
                f"times repeat; export one series, or, {NAME_THE_MACHINES}",
            )
    for index in indexes:
        text = f"the column {table.names[index]!r} has several texts, and was ignored"
        reading.warn(table.file, f"{text} ({NAME_THE_MACHINES})")
