"""CSV files as people, programs and spreadsheets save them.

Cells are separated by commas, semicolons, tabs or bars. Numbers may have a decimal comma, thousands
apart, and a unit; times are seconds or dates. There may be titles above the line of column names,
and units below it; comments and empty lines are skipped. What could be read in two ways is refused.

Errors never repeat what a file holds: it may be something else than a table, and the reader of the
error somebody else than its owner.
"""

from __future__ import annotations

import codecs
import csv
import gzip
import math
import re
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path
from typing import IO
from unicodedata import normalize

from priomon_core.errors import PriomonError

SAMPLE_LINES = 200  # lines from which a file is understood
SEPARATORS = "\t;|,"  # a comma last, for it may be in numbers
MISSING_VALUES = {"", "nan", "na", "n/a", "null", "none", "-", "--"}
NUMBER = re.compile(
    r"([-+]?(?:\d[\d.,]*|[.,]\d+))(e[-+]?\d+)?\s*([^\d\s].*)?", re.ASCII | re.IGNORECASE
)
# Thousands, as in 1 234.
THOUSANDS_SEPARATOR = re.compile(r"(?<=\d)[ '\N{RIGHT SINGLE QUOTATION MARK}](?=\d{3})")
PREFIXES = {
    "": 1.0,
    "k": 1e3,
    "K": 1e3,
    "M": 1e6,
    "G": 1e9,
    "Ki": 2.0**10,
    "Mi": 2.0**20,
    "Gi": 2.0**30,
}
BYTES_PER_UNIT = {"B": 1.0, "B/s": 1.0, "Bps": 1.0, "b/s": 0.125, "bit/s": 0.125, "bps": 0.125}
UNITS = {
    prefix + unit: factor * worth
    for prefix, factor in PREFIXES.items()
    for unit, worth in BYTES_PER_UNIT.items()
}
UNITS |= {"%": 1.0, "s": 1.0, "ms": 1.0, "\N{DEGREE SIGN}C": 1.0}
# So many seconds are nano-, micro- or milliseconds.
TIMESTAMP_SCALES = ((1e17, 1e9), (1e14, 1e6), (1e11, 1e3))
DATE_TIME = re.compile(
    r"""(?: (?P<year>\d{4}) [-/.] (?P<month>\d\d?) [-/.] (?P<day>\d\d?)
    | (?P<one>\d\d?) (?P<sign>[-/.]) (?P<other>\d\d?) (?P=sign) (?P<ad>\d{4}) )?
    [T,\s]* (?: (?P<hour>\d\d?) : (?P<minute>\d\d) (?: : (?P<second>\d\d (?:[.,]\d+)?) )? \s* (?P<half>[ap]m)? )?
    \s* (?P<zone>Z | UTC | GMT | [-+]\d\d:?\d\d)?""",
    re.ASCII | re.IGNORECASE | re.VERBOSE,
)


class TraceError(PriomonError, ValueError):
    """A recording cannot be read; the text starts with the file and, where known, the line."""


def column_key(name: str) -> str:
    """What names of a column have in common that differ in letter case, blanks and signs only."""
    return re.sub(r"[\W_]+", "_", name.lower()).strip("_")


def _decimal_mark(digits: str) -> str:
    """The decimal mark of a number: a point or a comma, or "" if nothing tells, as in 1234 and
    1,234.
    """
    commas, points = digits.count(","), digits.count(".")
    if commas and points:
        return max(",.", key=digits.rindex)
    mark, other = (",", ".") if commas else (".", ",")
    head, *groups = digits.lstrip("+-").split(mark)
    in_thousands = (
        head.isdigit()
        and len(head) <= 3
        and head[0] != "0"
        and all(len(group) == 3 for group in groups)
    )
    if len(groups) == 1:
        return "" if in_thousands else mark
    return other if groups and in_thousands else ""


def _decimal_marks(rows: Iterable[Sequence[str]]) -> list[str]:
    """The decimal mark of each column, or that of all others where its own numbers do not tell; ""
    if these do not either.
    """
    found = [
        {_decimal_mark(match[1]) for cell in column if (match := NUMBER.fullmatch(cell))} - {""}
        for column in zip(*rows, strict=True)
    ]
    everywhere = set[str]().union(*found)
    return [
        next((*marks,) for marks in (own, everywhere, {""}) if len(marks) == 1)[0] for own in found
    ]


class CsvFile:
    """A text file, plain or gzipped, whose lines have cells.

    Only the first `max_lines` count. All its methods raise `TraceError`.
    """

    def __init__(self, path: Path, max_lines: int | None = None) -> None:
        self._path = path
        self._max_lines = max_lines
        self._encoding = self._guessed_encoding()
        with self._opened() as text:
            self.sample = list(islice(text, SAMPLE_LINES))
        if not "".join(self.sample).strip():
            raise self.error(1, "the file is empty; expected a line of column names")

    def error(self, line: int, message: str) -> TraceError:
        """The error for a line, or for the whole file (0)."""
        return TraceError(f"{self._path}:{line}: {message}" if line else f"{self._path}: {message}")

    def records(self, separator: str) -> Iterator[tuple[int, list[str]]]:
        """All lines with anything in them."""
        with self._opened() as text:
            reader = csv.reader(text, delimiter=separator, skipinitialspace=True, strict=True)
            try:
                for record in islice(reader, self._max_lines):
                    cells = [cell.strip() for cell in record]
                    if any(cells):
                        yield reader.line_num, cells
            except csv.Error as error:
                raise self.error(
                    reader.line_num, f"not CSV ({error}); expected cells separated by commas"
                ) from error

    def _guessed_encoding(self) -> str:
        with (
            self._read_errors(),
            (gzip.open if self._path.suffix == ".gz" else open)(self._path, "rb") as file,
        ):
            start = file.read(1 << 16)
        if start[:2] in (b"\xff\xfe", b"\xfe\xff"):
            return "utf-16"
        if b"\0" in start:
            raise self.error(
                0, "this is no text; expected CSV, as which a spreadsheet can be saved"
            )
        decoder = codecs.getincrementaldecoder("utf-8")()
        try:
            decoder.decode(start)
        except UnicodeDecodeError:
            return "cp1252"  # as Windows has it in the west
        return "utf-8-sig"

    @contextmanager
    def _opened(self) -> Iterator[IO[str]]:
        with (
            self._read_errors(),
            (gzip.open if self._path.suffix == ".gz" else open)(
                self._path, "rt", encoding=self._encoding, errors="replace", newline=""
            ) as text,
        ):
            yield text

    @contextmanager
    def _read_errors(self) -> Iterator[None]:
        try:
            yield
        except EOFError as error:
            raise self.error(0, "the gzip file ends too early; copy it again") from error
        except (gzip.BadGzipFile, zlib.error) as error:  # the former is an OSError
            raise self.error(
                0, f"not a gzip file or a damaged one ({error}); expected one because of its name"
            ) from error
        except OSError as error:
            raise self.error(
                0, f"cannot be read ({error.strerror}); expected a CSV or CSV.gz file"
            ) from error


def _header(
    sample: Sequence[str], separator: str, is_header: Callable[[Set[str]], bool]
) -> tuple[int, str, list[str]]:
    """The number of the line with the column names, the separator, and the names; no names if there
    is no such line.
    """
    reader = csv.reader(sample, delimiter=separator, skipinitialspace=True)
    for cells in reader:
        names = [cell.strip().lstrip("# ") for cell in cells]
        if is_header({column_key(name) for name in names}):
            return reader.line_num, separator, names
    return 0, separator, []


class CsvTable:
    """A CSV file. Its line of column names is the first one whose keys `is_header` accepts;
    `expected` says in errors what these are.

    Raises `TraceError`, as all its methods do.
    """

    def __init__(self, file: CsvFile, is_header: Callable[[Set[str]], bool], expected: str) -> None:
        self.error = file.error
        self._file = file
        sample = file.sample
        stated = re.fullmatch(r'"?sep=(.)"?\s*', sample[0])
        headers = [
            _header(sample, separator, is_header)
            for separator in (stated[1] if stated else SEPARATORS)
        ]
        self.header_line, self._separator, self.names = max(
            headers, key=lambda header: sum(map(bool, header[2]))
        )
        if not self.names:
            raise self.error(1, f"there is no line of column names with {expected}")
        rows = [cells for _, cells in islice(self.rows(), SAMPLE_LINES)]
        if not rows:
            raise self.error(0, "the file has a header but no rows; expected one row per sample")
        self._marks = _decimal_marks(rows)
        # What programs write, and spreadsheets where a point is the decimal mark.
        self._has_points = self._separator in ",\t"
        self._day_first: bool | None = None  # in dates such as 1/2/2026
        self._date: tuple[int, int] | None = None  # one that could be either

    def find_column(self, column: str) -> int | None:
        """Where a column is, by its exact name or else its key; None if there is none."""
        for names, name in (
            (self.names, column),
            ([*map(column_key, self.names)], column_key(column)),
        ):
            if (count := names.count(name)) > 1:
                raise self.error(
                    self.header_line,
                    f"there are {count} columns {column!r}; expected each name once",
                )
            if count:
                return names.index(name)
        return None

    def has_unit(self, at: int) -> bool:
        """Return whether the cells of a column state their unit, as in 25.6 kB/s."""
        cells = (row[at] for _, row in self.rows() if row[at].lower() not in MISSING_VALUES)
        match = NUMBER.fullmatch(THOUSANDS_SEPARATOR.sub("", normalize("NFKC", next(cells, ""))))
        return bool(match and match[3])

    def missing_column_error(self, column: str) -> TraceError:
        """The error for a column that is not there."""
        return self.error(
            self.header_line,
            f"there is no column {column!r}; the line of column names has {len(self.names)}",
        )

    def rows(self) -> Iterator[tuple[int, list[str]]]:
        """The rows below the column names, each with the line on which it ends and as wide as
        these.
        """
        width, is_first = len(self.names), True
        for line, cells in self._file.records(self._separator):
            is_comment = cells[0].startswith("#") and (len(cells) != width or not any(cells[1:]))
            # units.
            if (
                line <= self.header_line
                or is_comment
                or (is_first and not any(map(str.isdigit, "".join(cells))))
            ):
                continue
            if len(cells) < width - self.names.count("") or any(cells[width:]):
                raise self.error(
                    line, f"found {len(cells)} cells, expected {width} as in the header"
                )
            is_first = False
            yield line, (cells + [""] * width)[:width]

    def parse_number(self, line: int, column: str, at: int, cell: str) -> float:
        """The finite number in a cell, NaN if it is empty or says so.

        `column` is what errors call it.
        """
        usual = self._marks[at] or "." * self._has_points
        if usual == "." and "_" not in cell:
            with suppress(ValueError):
                if math.isfinite(value := float(cell)):
                    return value
        text = THOUSANDS_SEPARATOR.sub("", normalize("NFKC", cell))
        if text.lower() in MISSING_VALUES or text.startswith("#"):  # #DIV/0! and the like
            return math.nan
        match = NUMBER.fullmatch(text)
        if not match or (match[3] or "%") not in UNITS:
            raise self.error(line, f"column {column!r}: expected a finite number")
        digits, power, unit = match.groups()
        mark = _decimal_mark(digits) or self._marks[at] or (usual if "," not in digits else "")
        if not mark and not digits.lstrip("+-").isdecimal():
            advice = "without thousands apart, or with a point and not three digits behind it"
            raise self.error(
                line,
                (
                    f"column {column!r}: found a number that may have decimals or thousands; "
                    f"write it {advice}"
                ),
            )
        whole, _, rest = digits.partition(mark or ".")
        first, *thousands = whole.split("," if mark == "." else ".")
        if (thousands and (len(first) > 4 or any(len(group) != 3 for group in thousands))) or (
            rest and not rest.isdecimal()
        ):
            raise self.error(line, f"column {column!r}: expected a finite number")
        return float(f"{first}{''.join(thousands)}.{rest}{power or ''}") * UNITS[unit or "%"]

    def parse_time(self, line: int, column: str, at: int, cell: str) -> float:
        """The time in a cell in seconds, since 1970 if it is a date."""
        match = None if cell.replace(".", "", 1).isdecimal() else DATE_TIME.fullmatch(cell)
        if match and (match["hour"] or match["year"] or match["ad"]):
            try:
                return self._instant(line, column, at, match)
            except TraceError:
                raise
            except ValueError:
                raise self.error(
                    line,
                    f"column {column!r}: expected seconds, or a time such as 2026-01-31 14:05:00",
                ) from None
        value = self.parse_number(line, column, at, cell)
        if math.isnan(value):
            raise self.error(line, f"column {column!r}: found no time, expected seconds")
        return next(
            (value / fraction for least, fraction in TIMESTAMP_SCALES if value > least), value
        )

    def _instant(self, line: int, column: str, at: int, match: re.Match[str]) -> float:
        year, month, day = (
            int(match[name] or usual) for name, usual in (("year", 1970), ("month", 1), ("day", 1))
        )
        if match["ad"]:
            year, month, day = int(match["ad"]), int(match["one"]), int(match["other"])
            if match["sign"] == "." or self._is_day_first(line, column, at, month, day):
                month, day = day, month
        hour = int(match["hour"] or 0)
        if match["half"]:
            hour = hour % 12 + 12 * (match["half"].lower() == "pm")
        offset = 0
        if (zone := match["zone"] or "Z")[0] in "+-":
            offset = int(f"{zone[0]}1") * (int(zone[1:3]) * 3600 + int(zone[-2:]) * 60)
        start = datetime(year, month, day, hour, int(match["minute"] or 0), tzinfo=UTC).timestamp()
        return start + float((match["second"] or "0").replace(",", ".")) - offset

    def _is_day_first(self, line: int, column: str, at: int, one: int, other: int) -> bool:
        """Return whether dates such as 1/2/2026 start with the day.

        Any row may settle that; if none does, only one date may occur.
        """
        if self._day_first is None and self._date is None:
            self._date = one, other
            dates = (DATE_TIME.fullmatch(cells[at]) for _, cells in self.rows())
            pairs = (
                (int(date["one"]), int(date["other"])) for date in dates if date and date["ad"]
            )
            self._day_first = next(
                (first > 12 for first, second in pairs if max(first, second) > 12), None
            )
        if self._day_first is None and self._date != (one, other):
            raise self.error(
                line,
                (
                    f"column {column!r}: found dates in which day and month may be either; "
                    "write them as 2026-01-31"
                ),
            )
        return bool(self._day_first)
