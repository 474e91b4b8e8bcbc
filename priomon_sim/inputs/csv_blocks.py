"""Splits and converts many tidy rows of a table at once.

These functions know no rule for untidy input. They return None for it, and the caller then takes
the general path, which reads row by row and cell by cell.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_sim.inputs.cells import SPACES, is_number

type Floats = NDArray[np.float64]

PADDING = " \t\v\f\x1c\x1d\x1e\x1f"  # the ASCII characters that `str.strip` removes within a line
ISO_SECOND = r"[12]\d{3}-\d\d-\d\d[T ]\d\d:\d\d:\d\d"
ISO_TIME = re.compile(ISO_SECOND + r"(Z|[-+]\d\d:\d\d|)", re.ASCII)


@dataclass(slots=True)
class Block:
    """Consecutive rows of a table: their line numbers, and their cells or a text to split."""

    lines: NDArray[np.intp]
    width: int
    cells: list[str]  # row after row
    text: str = ""
    separator: str = ""
    is_padded: bool = False
    parsed: Mapping[int, NDArray[Any]] = field(default_factory=dict)  # by numpy; some columns

    def column(self, index: int) -> list[str]:
        """Return the cells of one column."""
        if index in self.parsed and self.parsed[index].dtype == object:
            cells: list[str] = self.parsed[index].tolist()
        else:
            if not self.cells:
                self.cells = self.text[:-1].replace("\n", self.separator).split(self.separator)
            cells = self.cells[index :: self.width]
        return [*map(str.strip, cells)] if self.is_padded else cells


def join_rows(rows: Sequence[tuple[int, list[str]]]) -> Block:
    """Return the block of some line numbers and rows of one width."""
    lines, cells = zip(*rows, strict=True)
    return Block(np.array(lines), len(cells[0]), [*chain.from_iterable(cells)])


def split_tidy(
    text: str, first_line: int, separator: str, names: Sequence[str], types: Mapping[int, type]
) -> Block | None:
    """Return the rows of a text, if each line is one row with a cell for each of the `names`.

    `types` has float or object for the columns that will be asked for as numbers or as text.
    """
    if "\r" in text:
        text = text.replace("\r\n", "\n")
    if separator == SPACES or any(mark in text for mark in '"#\r') or not text.endswith("\n"):
        return None
    rows = text[:-1].split("\n")
    is_padded = not text.isascii() or any(mark in text for mark in PADDING.replace(separator, ""))
    lines = np.arange(first_line, first_line + len(rows))
    parsed = _parse_rows(rows, separator, names, types)
    block = Block(lines, len(names), [], text, separator, is_padded, parsed)
    if parsed:
        return block
    if any(row.count(separator) != len(names) - 1 for row in rows):
        return None
    # A column with no empty cell and without its own name rules out empty rows and further headers.
    columns = ((name, block.column(index)) for index, name in enumerate(names))
    return block if any(all(cells) and name not in cells for name, cells in columns) else None


def _parse_rows(
    rows: list[str], separator: str, names: Sequence[str], types: Mapping[int, type]
) -> dict[int, NDArray[Any]]:
    """Return the columns in `types`, if numpy can parse all rows, and would refuse a header."""
    if not any(kind is float and not is_number(names[index]) for index, kind in types.items()):
        return {}
    fields = [(str(index), types.get(index, "U1")) for index in range(len(names))]
    try:
        table = np.loadtxt(rows, fields, None, separator, ndmin=1) if all(rows) else None
    except ValueError:
        return {}
    return {} if table is None else {index: table[str(index)] for index in types}


def convert_plain_numbers(block: Block, index: int) -> Floats | None:
    """Return the values of a column whose cells all are finite numbers as programs write them."""
    values = block.parsed.get(index)
    if values is None or values.dtype == object:
        cells = block.column(index)
        try:
            values = np.fromiter(map(float, cells), float, len(cells))
        except ValueError:
            return None
        if "_" in "".join(cells):  # float() accepts 1_000
            return None
    return values if np.isfinite(values).all() else None


def count_iso_seconds(cells: Sequence[str]) -> Floats | None:
    """Return the seconds since the first cell, if all have ISO dates with whole seconds."""
    first = ISO_TIME.fullmatch(cells[0])
    if not first:
        return None
    same_zone = rf"(?:{ISO_SECOND}{re.escape(first[1])}\0)++"
    if not re.fullmatch(same_zone, "\0".join(cells) + "\0", re.ASCII):
        return None
    try:
        times = np.array([cell[: first.start(1)] for cell in cells], "datetime64[s]")
    except ValueError:
        return None
    seconds: Floats = (times - times[0]).astype(float)
    return seconds
