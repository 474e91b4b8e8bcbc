"""Reads a matrix of the latencies between regions from a CSV file."""

from __future__ import annotations

import csv
import math
from pathlib import Path
from unicodedata import normalize

from priomon_sim.inputs.csv_table import NUMBER, SEPARATORS, CsvFile, CsvTable, column_key

MAX_LATENCY_MS = 3_600_000
UNIT_MS = {None: 1, "ms": 1, "s": 1000}

Matrix = dict[str, dict[str, float]]  # milliseconds, by source and target


def region_key(name: str) -> str:
    """Normalise a region's name, so that case and spacing do not matter."""
    return " ".join(normalize("NFKC", name).casefold().split())


def read_latency_matrix(path: Path) -> Matrix:
    """Return the latencies, with the regions in the order of the columns. Raises `TraceError`.

    An empty cell takes the value of the opposite direction. On the diagonal, it is NaN.
    """
    table = _open_table(CsvFile(path))
    columns = {region_key(name): index for index, name in enumerate(table.names) if index and name}
    if len(columns) < sum(map(bool, table.names[1:])):
        raise table.error(table.header_line, "two columns have the same region; rename one")

    matrix: Matrix = {}
    lines: dict[str, int] = {}
    for line, cells in table.rows():
        region = region_key(cells[0])
        if region not in columns:
            raise table.error(
                line,
                f"expected the first cell to be one of the regions in line {table.header_line}",
            )
        if region in matrix:
            raise table.error(line, f"line {lines[region]} already has this region")
        lines[region] = line
        matrix[region] = {
            other: _parse_latency(table, line, index, cells[index])
            for other, index in columns.items()
        }

    for region in columns:
        matrix.setdefault(region, dict.fromkeys(columns, math.nan))
    for region, row in matrix.items():
        for other in columns:
            if math.isnan(row[other]):
                row[other] = matrix[other][region]
            if math.isnan(row[other]) and other != region:
                raise table.error(
                    lines.get(region, 0),
                    f"found no latency between {region} and {other} in either direction",
                )
    return {region: matrix[region] for region in columns}


def _open_table(file: CsvFile) -> CsvTable:
    """Find the header, which differs from a title in that it repeats names of the first column."""
    rows = (row for separator in SEPARATORS for row in csv.reader(file.sample, delimiter=separator))
    labels = {column_key(row[0]) for row in rows if row and any(map(str.isalpha, row[0]))}
    expected = "the regions' names, which must contain a letter and also be in the first column"
    return CsvTable(file, lambda keys: len(keys & labels) > 1, expected)


def _parse_latency(table: CsvTable, line: int, index: int, cell: str) -> float:
    column = table.names[index]
    number = NUMBER.fullmatch(normalize("NFKC", cell))
    unit = number[3] if number else None
    if unit in UNIT_MS and not cell.startswith("#"):  # an error such as #REF! is not an empty cell
        milliseconds = table.parse_number(line, column, index, cell) * UNIT_MS[unit]
        if math.isnan(milliseconds) or 0 <= milliseconds <= MAX_LATENCY_MS:
            return milliseconds
    raise table.error(
        line, f"column {column!r}: expected a latency from 0 to {MAX_LATENCY_MS:,} ms"
    )
