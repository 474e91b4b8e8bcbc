"""Reads a matrix of the latencies between regions from a CSV file."""

from __future__ import annotations

import math
from collections.abc import Sequence
from contextlib import suppress
from difflib import get_close_matches
from pathlib import Path
from unicodedata import normalize

import numpy as np
from numpy.typing import NDArray

from priomon_sim.inputs.cells import NUMBER, split_records
from priomon_sim.inputs.csv_header import column_key, find_header
from priomon_sim.inputs.csv_table import CsvFile, CsvTable, TraceError

MAX_LATENCY_MS = 3_600_000
UNIT_MS = {None: 1, "ms": 1, "s": 1000}
TOTALS = {"", "total", "grand_total", "sum", "average", "avg", "mean", "median", "min", "max"}
TYPO_SIMILARITY = 0.75


def region_key(name: str) -> str:
    """Normalise a region's name, so that case and spacing do not matter."""
    return " ".join(normalize("NFKC", name).casefold().split())


class LatencyMatrix:
    """The latencies in a file. All methods raise `TraceError`.

    `regions` lists those with a column, and then those that have only a row. `notes` explain how
    the file was read.
    """

    def __init__(self, path: Path) -> None:
        self.notes: list[str] = []
        self._name = path.name
        self._table = table = _open_table(CsvFile(path))
        self._lines = self._find_rows()
        columns = self._find_columns()
        self.regions = list(columns | self._lines)
        self._values = np.full((len(self.regions), len(self.regions)), math.nan)
        for line, cells in table.rows():
            row = [self._parse(line, index, cells[index]) for index in columns.values()]
            region = region_key(cells[0])
            if region not in columns:
                self._check_extra_row(region, row)
            self._values[self.regions.index(region), : len(row)] = row

    def between(self, regions: Sequence[int]) -> NDArray[np.float64]:
        """Return the milliseconds from each of the regions with these indexes to each other one.

        An empty cell takes the value of the opposite direction. On the diagonal, it is NaN.
        """
        values = self._values[np.ix_(regions, regions)]
        values = np.where(np.isnan(values), values.T, values)
        gaps = np.isnan(values) & ~np.eye(len(regions), dtype=bool)
        if gaps.any():
            worst = gaps.sum(axis=1).argmax()
            region, other = (self.regions[regions[i]] for i in (worst, gaps[worst].argmax()))
            raise self._table.error(
                self._lines.get(region, 0),
                f"found no latency between {region} and {other} in either direction; add it, "
                f"or leave the region empty with network.regions.nodes: {{{region}: 0%}}",
            )
        return values

    def _find_rows(self) -> dict[str, int]:
        """Return the line of each region that has a row."""
        lines: dict[str, int] = {}
        for line, cells in self._table.rows():
            if (first := lines.setdefault(region_key(cells[0]), line)) != line:
                raise self._table.error(line, f"line {first} already has this region")
        return lines

    def _find_columns(self) -> dict[str, int]:
        """Return the index of each region's column. Other columns, such as remarks, get a note."""
        table = self._table
        columns = {}
        for index, name in enumerate(table.names):
            if not index or not name:
                continue
            if region_key(name) in columns:
                raise table.error(table.header_line, "two columns have the same region; rename one")
            if region_key(name) in self._lines or self._has_latency(index):
                columns[region_key(name)] = index
            else:
                self.notes.append(
                    f"{self._name}: the column {name!r} was ignored; it has no latency"
                )
        return columns

    def _has_latency(self, index: int) -> bool:
        for line, cells in self._table.rows():
            with suppress(TraceError):
                if not math.isnan(self._parse(line, index, cells[index])):
                    return True
        return False

    def _check_extra_row(self, region: str, row: Sequence[float]) -> None:
        """Accept a row without a column, unless it is empty, a total or a misnamed region."""
        without_row = [other for other in self.regions if other not in self._lines]
        is_typo = get_close_matches(region, without_row, cutoff=TYPO_SIMILARITY)
        is_renamed = self.regions[list(self._lines).index(region)] in without_row
        if is_typo or is_renamed or column_key(region) in TOTALS or all(map(math.isnan, row)):
            raise self._table.error(
                self._lines[region],
                "expected the first cell to be one of the regions in line "
                f"{self._table.header_line}",
            )
        self.notes.append(
            f"{self._name}: the region {region!r} has no column, so its row applies both ways"
        )

    def _parse(self, line: int, index: int, cell: str) -> float:
        column = self._table.names[index]
        number = NUMBER.fullmatch(normalize("NFKC", cell))
        unit = number[3] if number else None
        if unit in UNIT_MS and not cell.startswith("#"):  # an error such as #REF! is not empty
            milliseconds = self._table.parse_number(line, column, index, cell) * UNIT_MS[unit]
            if math.isnan(milliseconds) or 0 <= milliseconds <= MAX_LATENCY_MS:
                return milliseconds
        raise self._table.error(
            line, f"column {column!r}: expected a latency from 0 to {MAX_LATENCY_MS:,} ms"
        )


def _open_table(file: CsvFile) -> CsvTable:
    """Find the header, which differs from a title in that it repeats names of the first column."""
    rows = (row for mark in file.separators for _, row in split_records(file.sample, mark))
    labels = {column_key(row[0]) for row in rows if any(map(str.isalpha, row[0]))}
    expected = "the regions' names, which must contain a letter and also be in the first column"
    header = find_header(file.sample, file.separators, labels, min_columns=2, min_keys=2)
    if header is None:
        raise file.error(1, f"found no header with {expected}")
    return CsvTable(file, header)
