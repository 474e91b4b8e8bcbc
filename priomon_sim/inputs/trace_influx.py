"""Finds the values in the CSV of InfluxDB 2, in which each series has its own table and columns.

A row has one value, or after `pivot()`, one for each field of a measurement.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

import numpy as np

from priomon_sim.inputs.cells import NUMBER
from priomon_sim.inputs.csv_file import CsvFile
from priomon_sim.inputs.csv_header import Header
from priomon_sim.inputs.csv_table import CsvTable, Record
from priomon_sim.inputs.trace_columns import SAYS_PERCENT, Formula, is_unused_share
from priomon_sim.inputs.trace_reading import Reading, list_names, suggest_disabling
from priomon_sim.inputs.trace_rows import NAME_THE_MACHINES, sort_rows
from priomon_sim.inputs.trace_store import MachineRows
from priomon_sim.inputs.trace_wide import has_components

VALUE, FIELD, MEASUREMENT = "_value", "_field", "_measurement"
QUERY_COLUMNS = ("", "result", "table", "_start", "_stop")
# If several of Telegraf's series have a metric's field, the one with this tag is meant.
PREFERRED_TAGS = {
    "cpu": ("cpu", "cpu-total"),
    "memory": (MEASUREMENT, "mem"),
    "storage": (MEASUREMENT, "disk"),
}


def list_query_columns(table: CsvTable) -> set[int]:
    """Return the columns that describe InfluxDB's query, or none if another program wrote it."""
    if not is_influx_header(table.names):
        return set()
    return {index for index, name in enumerate(table.names) if name in QUERY_COLUMNS}


def find_influx_formulas(
    table: CsvTable, node_index: int | None, reading: Reading
) -> dict[str, Formula]:
    """Return the formulas that read the column of values, by metric. Raises `TraceError`."""
    if not is_influx_header(table.names) or VALUE not in table.names:
        return {}
    fields = sorted({*table.cells(table.names.index(FIELD))}) if FIELD in table.names else []
    reading.fields.update(fields)
    if any(map(SAYS_PERCENT.search, fields)):
        reading.percentages.update(reading.metrics)

    def read_values(metric: str) -> Formula:
        is_unused = is_unused_share(metric, fields)
        value = table.names.index(VALUE), VALUE
        return Formula([value], unit=reading.units[metric], is_unused_share=is_unused)

    named = {metric: [*given.columns] for metric, given in reading.metrics.items()}
    if any(named.values()):
        return {metric: read_values(metric) for metric in named if named[metric] == [VALUE]}
    metric, *others = reading.metrics
    if others:
        raise table.error(
            table.header_line,
            f"this export of InfluxDB has one value in each row; to read it as {metric}, set "
            f"{suggest_disabling(others)}; for several metrics, add pivot() to the query, and name "
            "the fields in workload.columns",
        )
    formula = prefer_series(table, metric, read_values(metric))
    _check_one_series(table, node_index, formula)
    if len(fields) > 1 or (has_components(fields) and not formula.is_unused_share):
        raise table.error(
            table.header_line,
            f"cannot tell how to get {metric} from {list_names(fields, 3)}; export one field "
            f"with its values, or name the column {VALUE} in workload.columns",
        )
    # The metric is simply the enabled one, so show what it was given, such as mem used_percent.
    columns = [table.names.index(name) for name in (MEASUREMENT, FIELD) if name in table.names]
    if series := [cell for index in columns for cell in sorted({*table.cells(index)})]:
        reading.notes.append(f"InfluxDB's {' '.join(series)} was read as {metric}")
    return {metric: formula}


def prefer_series(table: CsvTable, metric: str, formula: Formula) -> Formula:
    """Return a formula that reads only the series with the preferred tag, if there is one."""
    name, tag = PREFERRED_TAGS.get(metric, ("", ""))
    if formula.only or not (name and name in table.names and is_influx_header(table.names)):
        return formula
    index, (field, _) = table.names.index(name), formula.columns[0]
    if any(cells[index] == tag and cells[field] for _, cells in table.rows()):
        return formula._replace(only=(index, tag))
    return formula


def join_series(table: CsvTable, machines: Mapping[str, MachineRows], reading: Reading) -> None:
    """Join the tables of each machine by time. Raises `TraceError` if two have the same metric."""
    metrics = range(len(reading.metrics))
    for rows in machines.values() if is_influx_header(table.names) else ():
        if (np.diff(rows.times) > 0).all():
            continue
        has_values = np.logical_or.reduce([~np.isnan(rows.values(index)) for index in metrics])
        if has_values.any():
            rows.keep(np.flatnonzero(has_values))
        sort_rows(rows)
        for index, metric in enumerate(reading.metrics):
            known = np.flatnonzero(~np.isnan(rows.values(index)))
            for repeat in np.flatnonzero(np.diff(rows.times[known]) == 0)[:1]:
                lines = {rows.locate(row)[1] for row in known[repeat : repeat + 2]}
                _check_same_tags(table, lines, metric)
        rows.merge([np.fmax for _ in metrics])


def _check_same_tags(table: CsvTable, lines: set[int], metric: str) -> None:
    first, second = (cells for line, cells in table.rows() if line in lines)
    tags = [
        index
        for index in _list_tags(table)
        if not NUMBER.fullmatch(first[index]) and not NUMBER.fullmatch(second[index])
    ]
    _compare_tags(table, max(lines), first, second, [*tags, *_list_tags(table)], f" of {metric}")


def _check_one_series(table: CsvTable, node_index: int | None, formula: Formula) -> None:
    """Raise `TraceError` if a tag, such as a disk's path, tells a machine's rows apart."""
    tags = [index for index in _list_tags(table) if table.names[index] != VALUE]
    first_rows: dict[str, list[str]] = {}
    for line, cells in table.rows():
        if not formula.only or cells[formula.only[0]] == formula.only[1]:
            first = first_rows.setdefault("" if node_index is None else cells[node_index], cells)
            _compare_tags(table, line, first, cells, tags)


def _list_tags(table: CsvTable) -> list[int]:
    return [at for at, name in enumerate(table.names) if name not in (*QUERY_COLUMNS, "_time")]


def _compare_tags(
    table: CsvTable,
    line: int,
    first: list[str],
    cells: list[str],
    tags: Iterable[int],
    of: str = "",
) -> None:
    for index in tags:
        if cells[index] != first[index]:
            raise table.error(
                line,
                f"a machine has several series{of}, which differ in {table.names[index]!r}; "
                f"filter the query by that column or drop() it, or, {NAME_THE_MACHINES}",
            )


def is_influx_header(cells: Sequence[str]) -> bool:
    """Return whether a row is the header of one of InfluxDB's tables."""
    return "_time" in cells and "table" in cells


def join_headers(file: CsvFile, first: Header) -> Header:
    """Return the first header, followed by the columns that only later tables have."""
    names = [*first.names]
    for _, cells in file.records(first.separator):
        if is_influx_header(cells):
            names += [name for name in cells if name and name not in names]
    return first._replace(names=names)


class InfluxTable(CsvTable):
    """All tables of an export, under the header from `join_headers`. A missing cell is empty."""

    _has_one_header = False  # a row's columns depend on the header above it

    def _select_rows(self, records: Iterable[Record]) -> Iterator[Record]:
        return super()._select_rows(self._widen(records))

    def _widen(self, records: Iterable[Record]) -> Iterator[Record]:
        own = self.names
        for line, cells in records:
            if is_influx_header(cells):
                own = cells
            elif own == self.names or line <= self.header_line or cells[0].startswith("#"):
                yield line, cells
            else:
                self._check_width(line, cells, own)
                by_name = dict(zip(own, cells, strict=False))
                yield line, [by_name.get(name, "") for name in self.names]
