"""Finds the header and the separator of a table in its first lines."""

import csv
import re
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple

from priomon_sim.inputs.cells import (
    CACHED_NAMES,
    NUMBER,
    OTHER_DATE,
    SEPARATORS,
    SPACES,
    is_number,
    is_value,
    normalise_name,
    split_records,
    split_unit,
)


class Header(NamedTuple):
    """The names of a table's columns. `line` is 0 if they are made up: column1, column2, ..."""

    line: int
    separator: str
    names: list[str]
    is_guessed: bool = False
    """Whether it has no known name, and was found only by the numbers below it."""
    is_second_row: bool = False
    """Whether the line above it is a header too, which names groups of columns."""
    hides_row: bool = False
    """Whether `line` is a damaged row, and the names are from the line above it."""

    @property
    def width(self) -> int:
        """The number of columns that have a name."""
        return sum(map(bool, self.names))

    def rank(self) -> tuple[bool, int, bool]:
        """Return a key that is highest for the most plausible separator."""
        # Tabs can be mere padding after the real separator.
        is_padding = all(name.endswith((*SEPARATORS,)) for name in self.names[:-1] or self.names)
        return self.separator != SPACES, self.width, not is_padding


@lru_cache(maxsize=CACHED_NAMES)
def column_key(name: str) -> str:
    """Normalise a column name, so that case, spaces and punctuation do not matter."""
    return re.sub(r"[\W_]+", "_", normalise_name(name).lower()).strip("_")


def find_header(
    sample: Sequence[str], separators: str, keys: Set[str], min_columns: int = 1, min_keys: int = 1
) -> Header | None:
    """Return the header that has at least `min_keys` of the normalised names `keys`, if any."""
    text = "".join(sample).lower()
    # Normalising every cell is slow, and a plain search rules out most lines.
    words = [word for key in keys if (word := key.partition("_")[0]) in text]
    if text.isascii() and not words:
        return None

    def is_header(names: Sequence[str]) -> bool:
        line = "".join(names).lower()
        if (line.isascii() and not any(word in line for word in words)) or _is_title(names):
            return False
        labels = [split_unit(name)[0] for name in names]
        spellings = ({*map(column_key, each)} for each in (names, labels))
        return any(len(each) >= min_columns and len(each & keys) >= min_keys for each in spellings)

    def choose(marks: Iterable[str]) -> Header | None:
        headers = (choose_header(sample, mark, is_header) for mark in marks)
        return max(filter(None, headers), key=Header.rank, default=None)

    header = choose(mark for mark in separators if mark in text)
    if min_columns == 1 and (header is None or header.width == 1 or header.separator == SPACES):
        return choose(separators)  # it may be a single column
    return header


def choose_header(
    sample: Sequence[str], separator: str, is_header: Callable[[Sequence[str]], bool]
) -> Header | None:
    """Return the first header, or a wider one between it and the numbers."""
    header = None
    for line, cells in _split_sample(sample, separator):
        if header and any(map(NUMBER.match, cells)) and not _is_title(cells):
            break
        names = [cell.lstrip("# ") for cell in cells]
        if is_header(names):
            is_second_row = header is not None and header.line == line - 1 and header.width > 1
            found = Header(line, separator, names, is_second_row=is_second_row)
            if header is None or (found.width > header.width and not cells[0].startswith("#")):
                header = found
    return header


def _is_title(names: Sequence[str]) -> bool:
    """Return whether a line has both labels and values, as in `Host:,web,Date:,2026-01-31 9:00`."""
    is_mixed = len({name.endswith(":") for name in names if name}) > 1
    return is_mixed and any(OTHER_DATE.search(name.rstrip(":")) for name in names)


def guess_headers(sample: Sequence[str], separators: str) -> list[Header]:
    """Return a header for each separator that finds the first row of numbers, the likeliest first.

    It is the line above that row, or if there is none, it has made-up names.
    """
    headers: list[Header] = []
    last_line = len(sample)
    for separator in reversed(separators):
        if header := _find_header_above_numbers(sample, separator, last_line):
            last_line = header.line
            headers = [header, *(each for each in headers if each.line == last_line)]
    return sorted(headers, key=Header.rank, reverse=True)


def _find_header_above_numbers(
    sample: Sequence[str], separator: str, last_line: int
) -> Header | None:
    above = None
    for line, cells in split_rows(sample, separator):
        if not all(map(is_value, cells)):
            if line > last_line:
                break
            if above and above.width == len(cells) and any(map(is_number, cells)):
                above = above._replace(line=line, hides_row=True)
            else:
                above = Header(line, separator, cells, is_guessed=True)
        elif above:
            return above
        else:
            rows = [(line, cells)] if all(cells) else split_rows(sample, separator)
            filled = {n for _, row in rows for n, cell in enumerate(row) if cell}
            names = [f"column{n + 1}" if n in filled else "" for n in range(len(cells))]
            return Header(0, separator, names, is_guessed=True)
    return None


def split_rows(lines: Iterable[str], separator: str) -> Iterator[tuple[int, list[str]]]:
    """Yield the line numbers and cells that a separator would give, without comments."""
    return (
        row for row in _split_sample(lines, separator) if not row[1][0].startswith(("#", "sep="))
    )


def _split_sample(lines: Iterable[str], separator: str) -> Iterator[tuple[int, list[str]]]:
    with suppress(csv.Error):  # with the wrong separator, a cell can be too long
        yield from split_records(lines, separator)
