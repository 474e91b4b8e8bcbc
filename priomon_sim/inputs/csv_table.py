"""A tolerant reader for CSV files from programs and spreadsheets.

Cells can be separated by commas, semicolons, tabs, `|` or spaces. Numbers can have a decimal comma,
thousands separators and a unit. Times can be seconds, dates, or a spreadsheet's serial dates. Title
lines above the header, comments and empty lines are skipped. A unit can also be in a column's name,
or in a line below the header. Ambiguous input is rejected.

Errors quote nothing but the names in a recognised header. The file may be a secret rather than a
table, and the person who sees the error may not be allowed to read it.
"""

import math
import re
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from functools import cached_property
from itertools import islice

import numpy as np
lazy from dateutil.parser import parse

from priomon_sim.inputs.cells import (
    KNOWN_UNITS,
    MISSING_VALUES,
    NUMBER,
    OTHER_DATE,
    POINT_SEPARATORS,
    UNITS,
    find_decimal_marks,
    find_factor,
    has_unclear_mark,
    list_decimal_marks,
    normalise_number,
    normalise_unit,
    split_records,
    split_unit,
    to_plain_digits,
)
from priomon_sim.inputs.csv_blocks import (
    Block,
    Floats,
    convert_plain_numbers,
    count_iso_seconds,
    join_rows,
    split_tidy,
)
from priomon_sim.inputs.csv_file import (
    BLOCK_CHARS,
    MAX_LINE_CHARS,
    SAMPLE_LINES,
    CsvFile,
    TraceError,
)
from priomon_sim.inputs.csv_header import Header, column_key

Record = tuple[int, list[str]]  # a line's number and its cells

BLOCK_CHARS_PER_COLUMN = 500  # so that a block of a wide table has enough rows to be fast
# (threshold, divisor): a Unix time above the threshold is in nano-, micro- or milliseconds.
TIMESTAMP_SCALES = ((1e17, 1e9), (1e14, 1e6), (1e11, 1e3))
DATE_TIME = re.compile(
    r"""
    (?: (?P<year>\d{4}) [-/.] (?P<month>\d\d?) [-/.] (?P<day>\d\d?)
      | (?P<first>\d\d?) (?P<separator>[-/.]) (?P<middle>\d\d?) (?P=separator) (?P<year_last>\d{4})
    )?
    [T,\s]*
    (?: (?P<hour>\d\d?) : (?P<minute>\d\d) (?: : (?P<second>\d\d (?:[.,]\d+)?) )?
        \s* (?P<am_pm>[ap]m)?
    )?
    \s* (?P<zone>Z | UTC | GMT | [-+]\d\d:?\d\d)?
    """,
    re.ASCII | re.IGNORECASE | re.VERBOSE,
)
MINUTES = re.compile(r"(\d+):([0-5]\d[.,]\d+)")  # Excel saves times with fractions without the hour
THREE_DECIMALS = re.compile(r"\....$", re.MULTILINE)  # as in 1.250, which may be over a thousand
PLAIN = re.compile(r"[-+]?\d*\.?\d*(e[-+]\d+)?", re.IGNORECASE)  # probably a number, or empty
MONTH_NAME = re.compile("jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec", re.IGNORECASE)
DAY_AND_MONTH = re.compile(r"(\d\d?)([-/.])(\d\d?)\b")  # in either order
ANNOTATIONS = ("#group", "#datatype", "#default")  # InfluxDB writes them above each table
ZONE_NAME = re.compile(r" [A-Za-z]{2,5}$")
# Spreadsheets store a time as the number of days since 1899-12-30.
SERIAL_1970, SERIAL_2100 = 25_569, 73_051
MAX_SERIAL_STEP = 0.045  # an hour in days; as seconds, it would be over 20 samples per second


class SimilarTables:
    """Tables with the same columns, whose rows together settle how numbers and dates are written.

    Attributes:
        day_first: What is known of `is_day_first`, by column.
        unclear_dates: The dates such as 1/2 that were read although their order is unknown.
    """

    def __init__(self) -> None:
        self.tables: list[CsvTable] = []
        self.unclear_dates: set[tuple[int, int]] = set()
        self.day_first: dict[int, bool | None] = {}

    @cached_property
    def has_only_points(self) -> bool:
        """Whether the decimal mark is a point, without a look at each cell."""
        return all(table.file.has_only_points(table.separator) for table in self.tables)

    @cached_property
    def decimal_marks(self) -> list[str]:
        """The decimal mark of each column, or "" if it is unclear."""
        columns = [set[str]() for _ in self.tables[0].names]
        for block in (block for table in self.tables for block in table.blocks()):
            for index, marks in enumerate(columns):
                marks |= list_decimal_marks(block.column(index))
        return [marks.pop() if len(marks) == 1 else "" for marks in columns]

    def is_day_first(self, index: int) -> bool | None:
        """Return whether a column's dates start with the day, or None if that is unclear."""
        if index not in self.day_first:
            orders = {_find_day_first(table.cells(index)) for table in self.tables} - {None}
            self.day_first[index] = orders.pop() if len(orders) == 1 else None
        return self.day_first[index]


class CsvTable:
    """A CSV file with a header, whose cells can be parsed as numbers and times.

    The table adds itself to the `similar` ones. All methods raise `TraceError`.

    Attributes:
        units: Each column's unit from the header or the line below it, or "".
        keys: Each column's normalised name, without a known unit.
        notes: The units that `parse_number` has converted.
        found_units: The units that `parse_number` has met, by column.
        unknown_units: A unit that it could not convert, by column.
    """

    _has_one_header = True

    def __init__(self, file: CsvFile, header: Header, similar: SimilarTables | None = None) -> None:
        self.error = file.error
        self.file = file
        self.similar = similar or SimilarTables()
        self.similar.tables.append(self)
        self.header_line = header.line
        self.names = header.names
        self.separator = header.separator
        self._labels, self.units = map(list, zip(*map(split_unit, self.names), strict=True))
        self.keys = [
            column_key(label if unit in KNOWN_UNITS else name)
            for name, label, unit in zip(self.names, self._labels, self.units, strict=True)
        ]
        self._spellings = {*map(column_key, self.names + self._labels)}
        self.notes: list[str] = []
        self.found_units: dict[int, set[str]] = {}
        self.unknown_units: dict[int, str] = {}
        self._read_unit_row()
        self._factors: dict[tuple[int, str, str], float] = {}

        first_row = next(self.rows(), None)
        if first_row is None:
            raise self.error(0, "the file has a header but no rows; expected one row per sample")
        self.first_row = first_row
        self._default_mark = "." if self.separator in POINT_SEPARATORS else ""
        # For each column of dates such as 1/2/2026: the first one, and whether the day comes first.
        self._date_orders: dict[int, tuple[tuple[int, int], bool | None]] = {}
        self._serial_column: int | None = None

    def _read_unit_row(self) -> None:
        records = split_records(self.file.sample, self.separator)
        cells = next((cells for line, cells in records if line > self.header_line), [])
        if not self.header_line or any(map(str.isdigit, "".join(cells))):
            return
        if len(cells) == len(self.names) == 1 and cells[0] not in KNOWN_UNITS:
            self.notes.append("the line below the header has no number, and was skipped")
        if len(cells) > 1:
            for index, cell in enumerate(cells[: len(self.units)]):
                self.units[index] = normalise_unit(cell.strip("#()[]-=: ")) or self.units[index]

    def has_column(self, column: str) -> bool:
        """Return whether at least one column has this name, with or without its unit."""
        return column_key(column) in self._spellings

    def find_column(self, column: str) -> int | None:
        """Return the index of the column with this name, or None if there is none.

        If no name matches exactly, names are compared after normalising them with `column_key`,
        and then without their units.
        """
        if not self.has_column(column):
            return None
        keys = [column_key(name) for name in self.names]
        for names, name in ((self.names, column), (keys, column_key(column))):
            count = names.count(name)
            if count > 1:
                found = f"found {count} columns named {column!r}, expected one"
                raise self.error(self.header_line, f"{found}; rename the others")
            if count:
                return names.index(name)
        labels = [column_key(label) for label in self._labels]
        return labels.index(name) if labels.count(name) == 1 else None

    def has_unit(self, index: int) -> bool:
        """Return whether a column has a known unit, or its cells have one, as in 25.6 kB/s."""
        cells = (row[index] for _, row in self.rows() if row[index].lower() not in MISSING_VALUES)
        match = NUMBER.fullmatch(normalise_number(next(cells, "")))
        return self.units[index] in KNOWN_UNITS or bool(match and match[3])

    def require_column(self, column: str) -> int:
        """Return the index of a column that must be there."""
        if (index := self.find_column(column)) is None:
            message = f"there is no column {column!r} among the {len(self.names)} in the header"
            raise self.error(self.header_line, f"{message}; correct it in workload.columns")
        return index

    def rows(self) -> Iterator[Record]:
        """Yield the line number and the cells of each data row, padded to the header's width."""
        return self._select_rows(self.file.records(self.separator))

    def blocks(self, wanted: Iterable[int] = (), node: int | None = None) -> Iterator[Block]:
        """Yield the same rows as `rows`, but many at once, which is much faster.

        It helps to name the columns that are `wanted` as numbers or times, and that of the `node`.
        """
        first = self.first_row[1]
        types: dict[int, type] = {
            at: float if PLAIN.fullmatch(first[at]) else object for at in wanted
        }
        types |= {} if node is None else {node: object}
        chars = min(max(BLOCK_CHARS, BLOCK_CHARS_PER_COLUMN * len(self.names)), MAX_LINE_CHARS // 2)
        is_plain = self._has_one_header and not self.file.max_lines  # so it needs no `_select_rows`
        with self.file.open_lines() as lines:
            rows = self._select_rows(self.file.split(lines, self.separator))
            yield join_rows([next(rows)])  # anything can come before the first row
            while text := lines.read_block(chars):
                if is_plain and (
                    block := split_tidy(text, lines.count + 1, self.separator, self.names, types)
                ):
                    lines.count += len(block.lines)
                    yield block
                    continue
                lines.put_back(text)
                batch = []
                for row in rows:
                    batch.append(row)
                    if not lines.pending:
                        break
                if not batch:
                    return
                yield join_rows(batch)

    def _select_rows(self, records: Iterable[Record]) -> Iterator[Record]:
        width = len(self.names)
        is_first = self.header_line > 0
        for line, cells in records:
            is_comment = cells[0].startswith("#") and (len(cells) != width or not any(cells[1:]))
            is_unit_row = is_first and not any(map(str.isdigit, "".join(cells)))
            is_declaration = line == 1 and cells[0].startswith("sep=")
            if line <= self.header_line or is_declaration or is_comment or is_unit_row:
                continue
            if cells[0] in ANNOTATIONS or (self.header_line and cells == self.names):
                continue  # another table begins
            self._check_width(line, cells, self.names)
            is_first = False
            yield line, (cells + [""] * width)[:width]

    def _check_width(self, line: int, cells: list[str], names: list[str]) -> None:
        width = len(names)
        if any(cells[width:]) or (len(cells) < width and len(cells) < width - names.count("")):
            found = f"found {len(cells)} cells, expected {width} as in the header"
            raise self.error(line, f"{found}; repair or remove this line")

    def cells(self, index: int) -> Iterator[str]:
        """Yield the cells of one column."""
        return (cell for block in self.blocks() for cell in block.column(index))

    def parse_numbers(self, block: Block, column: str, index: int, target: str = "") -> Floats:
        """Return what `parse_number` gives for each cell of a block's column."""
        values = self._convert_plain(block, index, target)
        if values is not None:
            return values
        return _parse_each(
            block, index, lambda line, cell: self.parse_number(line, column, index, cell, target)
        )

    def parse_times(self, block: Block, column: str, index: int) -> Floats:
        """Return what `parse_time` gives for each cell of a block's column."""
        values = None if index == self._serial_column else self._convert_plain(block, index, "s")
        if values is None:
            cells = block.column(index)
            if (seconds := count_iso_seconds(cells)) is not None:
                return seconds + self.parse_time(block.lines[0], column, index, cells[0])
        elif (divisor := _find_divisor(values.min())) == _find_divisor(values.max()):
            return values / divisor
        return _parse_each(
            block, index, lambda line, cell: self.parse_time(line, column, index, cell)
        )

    def _convert_plain(self, block: Block, index: int, target: str) -> Floats | None:
        values = convert_plain_numbers(block, index)
        if values is None:
            return None
        # A long block is not split into cells just to search them, if the answer cannot matter.
        is_clear = len(values) > SAMPLE_LINES and self._first_marks[index] == "."
        is_clear = is_clear or not THREE_DECIMALS.search("\n".join(block.column(index)))
        if not (is_clear or self._has_decimal_point(index, target)):
            return None
        factor = self._find_factor(index, "", target)
        return values if factor == 1 else values * factor

    def parse_number(
        self, line: int, column: str, index: int, cell: str, target: str = ""
    ) -> float:
        """Parse a cell in the column `index` as a finite number, or NaN if the value is missing.

        The number is converted to the unit `target`. Without one, only a size or rate in the cell
        itself is converted, to bytes. `line` and `column` are only used in error messages.
        """
        try:
            value = math.nan if "_" in cell else float(cell)  # float() would accept 1_000
        except ValueError:
            value = math.nan
        if math.isfinite(value) and (
            not THREE_DECIMALS.search(cell) or self._has_decimal_point(index, target)
        ):
            return value * self._find_factor(index, "", target)

        self.file.check_text(line, cell)
        text = normalise_number(cell)
        if text.lower() in MISSING_VALUES or text.startswith("#"):  # such as #DIV/0!
            return math.nan
        match = NUMBER.fullmatch(text)
        if not match:
            advice = "correct it, or remove this line"
            raise self.error(line, f"column {column!r}: expected a finite number; {advice}")
        digits, exponent, unit = match.groups("")
        unit = normalise_unit(unit)
        if unit and unit not in UNITS and find_factor(unit, target) is None:
            raise self.error(
                line, f"column {column!r}: expected a finite number, with a known unit or none"
            )

        mark = self._find_mark(index, digits, target) if has_unclear_mark(digits) else ""
        try:
            digits = to_plain_digits(digits, mark, self.separator)
        except ValueError as error:
            raise self.error(line, f"column {column!r}: {error}") from None
        value = float(digits + exponent) * self._find_factor(index, unit, target)
        if math.isinf(value):
            self.file.refuse_unless_stored(line, f"column {column!r}: expected a finite number")
        return value

    @cached_property
    def _first_marks(self) -> list[str]:
        return find_decimal_marks(row for _, row in islice(self.rows(), SAMPLE_LINES))

    def _has_decimal_point(self, index: int, target: str) -> bool:
        return (self._find_mark(index, ".", target) or self._default_mark) == "."

    def _find_mark(self, index: int, digits: str, target: str) -> str:
        """Return a number's decimal mark, from its column's first rows or else from all, or ""."""
        if self.file.size <= BLOCK_CHARS and self.similar.has_only_points:  # a shortcut
            return "."
        if mark := self._first_marks[index]:
            return mark
        if target == "%" and self._default_mark and "." in digits:
            return "."  # another file's commas do not make it thousands
        return "." if self.similar.has_only_points else self.similar.decimal_marks[index]

    def _find_factor(self, index: int, cell_unit: str, target: str) -> float:
        """Return the factor from a cell's or else its column's unit to `target`, and note it."""
        key = index, cell_unit, target
        if key not in self._factors:
            unit, name = cell_unit or self.units[index], self.names[index]
            self.file.check_text(self.header_line, name + unit)
            factor = find_factor(unit, target) if unit else None
            if unit:
                self.found_units.setdefault(index, set()).add(unit)
            if unit and target and factor is None:
                self.unknown_units[index] = unit
            elif factor not in (None, 1) and not cell_unit:
                self.notes.append(f"the column {name!r} was converted from {unit} to {target}")
            self._factors[key] = factor or UNITS.get(cell_unit, 1.0)
        return self._factors[key]

    def has_dates(self, index: int) -> bool:
        """Return whether a column starts with a date or a time of day, and not with a number."""
        line, cells = self.first_row
        try:
            return self._parse_date(line, "", index, cells[index]) is not None
        except ValueError, OverflowError:
            return False

    def detect_serial_dates(self, column: str, index: int, node_index: int | None) -> bool:
        """Return whether a column has a spreadsheet's serial dates, and if so, parse it as such.

        Such numbers could also be seconds. They are dates if the column's name says so, or if the
        samples of the first machine would otherwise be implausibly close together.
        """
        times: set[float] = set()
        _, first = self.first_row
        for line, cells in self.rows():
            if node_index is None or cells[node_index] == first[node_index]:
                time = self.parse_time(line, column, index, cells[index])
                if ":" in cells[index] or not SERIAL_1970 < time < SERIAL_2100:
                    return False
                times.add(time)
                if len(times) == SAMPLE_LINES:
                    break
        if "date" in column.lower() or max(times) - min(times) < MAX_SERIAL_STEP * (len(times) - 1):
            self._serial_column = index
        return self._serial_column == index

    def parse_time(self, line: int, column: str, index: int, cell: str) -> float:
        """Parse a cell as a time in seconds. A date becomes a Unix time."""
        if not cell.replace(".", "", 1).isdecimal():
            self.file.check_text(line, cell)
            try:
                if (time := self._parse_date(line, column, index, cell)) is not None:
                    return time
            except TraceError:  # a subclass of ValueError
                raise
            except ValueError, OverflowError:
                message = "expected seconds, or a time such as 2026-01-31 14:05:00"
                if ZONE_NAME.search(cell):
                    message += "; write a time zone as an offset, such as +01:00"
                raise self.error(line, f"column {column!r}: {message}") from None
        value = self.parse_number(line, column, index, cell, "s")
        if math.isnan(value):
            raise self.error(line, f"column {column!r}: found no time, expected seconds")
        if index == self._serial_column:
            # Five decimals, which spreadsheets save by default, give the time to the second.
            has_milliseconds = len(re.split("[.,]", cell)[-1]) >= 8
            return round((value - SERIAL_1970) * 86_400, 3 if has_milliseconds else 0)
        return value / _find_divisor(value)

    def _parse_date(self, line: int, column: str, index: int, cell: str) -> float | None:
        """Return a date as a Unix time, or None if the cell is a number. Raises `ValueError`."""
        if match := MINUTES.fullmatch(cell):
            return 60 * int(match[1]) + float(match[2].replace(",", "."))
        match = DATE_TIME.fullmatch(cell)
        if match and (match["hour"] or match["year"] or match["year_last"]):
            return self._to_unix_time(line, column, index, match)
        if MONTH_NAME.search(cell) or OTHER_DATE.search(cell):
            return _parse_other_date(cell, self._is_day_first(line, column, index, cell))
        return None

    def _to_unix_time(self, line: int, column: str, index: int, match: re.Match[str]) -> float:
        if match["year_last"]:
            year = int(match["year_last"])
            month, day = int(match["first"]), int(match["middle"])
            if self._is_day_first(line, column, index, match[0]):
                month, day = day, month
        else:
            year = int(match["year"] or 1970)
            month = int(match["month"] or 1)
            day = int(match["day"] or 1)
        hour = int(match["hour"] or 0)
        if match["am_pm"]:
            hour %= 12
            if match["am_pm"].lower() == "pm":
                hour += 12
        minute = datetime(year, month, day, hour, int(match["minute"] or 0), tzinfo=UTC)
        seconds = float((match["second"] or "0").replace(",", "."))
        return minute.timestamp() + seconds - _utc_offset(match["zone"] or "Z")

    def _is_day_first(self, line: int, column: str, index: int, cell: str) -> bool:
        """Return whether dates such as 1/2/2026 start with the day.

        The first date with a day above 12 settles the order. If there is no such date, raise
        `TraceError`, unless all rows have the same date and the order therefore does not matter.
        """
        match = DAY_AND_MONTH.match(cell)
        if match is None or match[2] == ".":
            return match is not None
        date = int(match[1]), int(match[3])
        if index not in self._date_orders:
            day_first = _find_day_first(self.cells(index))
            if day_first is None:
                day_first = self.similar.is_day_first(index)
            if day_first is None:
                self.similar.unclear_dates.add(date)
            self._date_orders[index] = date, day_first
        first_date, day_first = self._date_orders[index]
        if day_first is None and date != first_date:
            raise self.error(
                line,
                f"column {column!r}: cannot tell the day from the month; write dates as 2026-01-31",
            )
        return bool(day_first)


def _parse_each(block: Block, index: int, parse: Callable[[int, str], float]) -> Floats:
    """Parse each distinct cell once, in the order of the lines."""
    values: dict[str, float] = {}
    cells = block.column(index)
    for line, cell in zip(block.lines.tolist(), cells, strict=True):
        if cell not in values:
            values[cell] = parse(line, cell)
    return np.fromiter(map(values.__getitem__, cells), float, len(cells))


def _find_divisor(time: float) -> float:
    """Return the number by which to divide a time to get seconds."""
    return next((divisor for threshold, divisor in TIMESTAMP_SCALES if time > threshold), 1.0)


def _find_day_first(cells: Iterable[str]) -> bool | None:
    for match in map(DAY_AND_MONTH.match, cells):
        if match and max(int(match[1]), int(match[3])) > 12:
            return int(match[1]) > 12
    return None


def _parse_other_date(text: str, day_first: bool) -> float:
    """Return the Unix time of a date such as 31 Jan 2024 14:05. Raises `ValueError`."""

    def offset_of(zone: str | None, offset: int | None) -> int:
        if zone and offset is None:
            raise ValueError("abbreviations of time zones are ambiguous")
        return offset or 0

    date = parse(text, default=datetime(1972, 1, 1), dayfirst=day_first, tzinfos=offset_of)
    return float(date.timestamp())


def _utc_offset(zone: str) -> int:
    """Return the offset in seconds of a zone such as +01:00. It is 0 for Z, UTC and GMT."""
    if zone[0] not in "+-":
        return 0
    seconds = int(zone[1:3]) * 3600 + int(zone[-2:]) * 60
    return -seconds if zone[0] == "-" else seconds
