"""Reads a matrix of the latencies between regions from a CSV file.

The first row and column name the regions. Public data sets are often only a square of numbers,
whose regions are then called region0, region1 and so on.
"""

import math
from collections.abc import Sequence
from contextlib import suppress
from difflib import get_close_matches
from itertools import islice
from pathlib import Path
from unicodedata import normalize

import numpy as np
from numpy.typing import NDArray

from priomon_sim.inputs.cells import NUMBER, split_records
from priomon_sim.inputs.csv_file import CsvFile, TraceError
from priomon_sim.inputs.csv_header import column_key, find_header, guess_headers
from priomon_sim.inputs.csv_table import CsvTable

MAX_LATENCY_MS = 3_600_000
MAX_REGIONS = 5_000
UNIT_MS = {"us": 0.001, "ms": 1, "s": 1000}
TOTALS = {"", "total", "grand_total", "sum", "average", "avg", "mean", "median", "min", "max"}
UNMEASURED = -1  # in a matrix without names
NAMES = "the regions' names, which must contain a letter and also be in the first column"
TYPO_SIMILARITY = 0.75


def region_key(name: str) -> str:
    """Normalise a region's name, so that case and spacing do not matter."""
    return " ".join(normalize("NFKC", name).casefold().split())


class LatencyMatrix:
    """The latencies in a file. All methods raise `TraceError`.

    `regions` lists those with a column, and then those that have only a row. `notes` explain how
    the file was read. `unit` applies to the cells that have none.
    """

    def __init__(self, path: Path, unit: str = "ms") -> None:
        self._unit = unit
        self.notes: list[str] = []
        self._name = path.name
        self._table = _open_table(CsvFile(path))
        is_wide = len(self._table.names) > MAX_REGIONS + 1  # the first column has their names
        if is_wide or next(islice(self._table.rows(), MAX_REGIONS, None), None):
            self._table.file.refuse_unless_stored(
                0, f"found more than {MAX_REGIONS:,} regions, which is the limit"
            )
        if self._table.header_line:
            self._read_with_names()
        else:
            self._read_without_names()

    def _read_without_names(self) -> None:
        table = self._table
        columns = [index for index, name in enumerate(table.names) if name]
        self._lines: dict[str, int] = {}
        rows: list[NDArray[np.float64]] = []
        for line, cells in table.rows():
            self._lines[f"region{len(rows)}"] = line
            rows.append(np.array([self._parse(line, index, cells[index]) for index in columns]))
        self.regions = list(self._lines)
        self._values = np.array(rows)
        if len(rows) != len(columns):
            raise table.error(
                1,
                f"found no header with {NAMES}, and {len(rows):,} rows of {len(columns):,} numbers "
                "are no square matrix",
            )
        if _has_numbers_as_names(self._values):
            raise table.error(1, f"found no header with {NAMES}")
        self.notes.append(
            f"{self._name}: the matrix has no names, so its regions are region0 to "
            f"{self.regions[-1]}; its largest latency was read as "
            f"{np.fmax.reduce(self._values, axis=None):g} ms (see network.regions.unit)"
        )

    def _read_with_names(self) -> None:
        table = self._table
        self._lines = self._find_rows()
        table.file.check_text(0, "".join(self._lines))
        columns = self._find_columns()
        table.file.check_text(table.header_line, "".join(columns))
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
            region, other = (self.regions[regions[int(i)]] for i in (worst, gaps[worst].argmax()))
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
        self._table.file.check_text(line, cell)
        number = NUMBER.fullmatch(normalize("NFKC", cell))
        unit = number[3] if number and number[3] else self._unit
        if unit in UNIT_MS and not cell.startswith("#"):  # an error such as #REF! is not empty
            value = self._table.parse_number(line, column, index, cell)
            milliseconds = value * UNIT_MS[unit]
            if value == UNMEASURED and not self._table.header_line:
                return math.nan
            if math.isnan(milliseconds) or 0 <= milliseconds <= MAX_LATENCY_MS:
                return milliseconds
        raise self._table.error(
            line, f"column {column!r}: expected a latency from 0 to {MAX_LATENCY_MS:,} ms"
        )


def _open_table(file: CsvFile) -> CsvTable:
    """Find the header, which differs from a title in that it repeats names of the first column."""
    rows = (row for mark in file.separators for _, row in split_records(file.sample, mark))
    labels = {column_key(row[0]) for row in rows if any(map(str.isalpha, row[0]))}
    header = find_header(file.sample, file.separators, labels, min_columns=2, min_keys=2)
    if header:
        return CsvTable(file, header)
    for header in guess_headers(file.sample, file.separators):
        if not header.line and header.width > 1:
            return CsvTable(file, header)
    raise file.error(1, f"found no header with {NAMES}")


def _has_numbers_as_names(values: NDArray[np.float64]) -> bool:
    """Return whether the first row and column number the regions, as pandas writes them."""
    top, left = values[0, 1:], values[1:, 0]
    if not np.array_equal(top, left) or not math.isnan(values[0, 0]):
        return False
    counts_up = len(top) > 1 and (np.diff(top) == 1).all()
    return bool(counts_up or not np.isnan(values.diagonal()).all())
