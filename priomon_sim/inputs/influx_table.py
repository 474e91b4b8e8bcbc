"""Reads the CSV of InfluxDB 2 as one table, although each of its tables has its own columns."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from priomon_sim.inputs.csv_file import CsvFile
from priomon_sim.inputs.csv_header import Header
from priomon_sim.inputs.csv_table import CsvTable, Record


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
