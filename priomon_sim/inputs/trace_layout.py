"""Decides the header and the separator of each table of a recording, before any is read.

A header with a known name settles both. Without one, `80 512` and `7,5` can each be one number or
two. Such a file starts with all its possible readings, and each kind of evidence removes some:

1. the columns that the user has named,
2. all rows of the file, which must be numbers, and as wide as the header,
3. the possible range of a percentage,
4. the other files of the folder, if they have only one reading left.

Evidence never removes the last reading, so that reading the file reports the line at fault. If
several remain, the most common kind is the suggestion in a refusal.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from itertools import islice, pairwise

from priomon_sim.inputs.cells import SEPARATORS, SPACES, is_value, list_shapes
from priomon_sim.inputs.csv_file import SAMPLE_LINES, CsvFile, TraceError
from priomon_sim.inputs.csv_header import (
    Header,
    column_key,
    find_header,
    guess_headers,
    split_rows,
)
from priomon_sim.inputs.csv_table import CsvTable, SimilarTables
from priomon_sim.inputs.trace_columns import TIME_COLUMNS, list_column_keys
from priomon_sim.inputs.trace_influx import InfluxTable, is_influx_header, join_headers
from priomon_sim.inputs.trace_order import CLOCK_WORDS
from priomon_sim.inputs.trace_reading import Reading

SEPARATOR_SETTINGS = {"auto": "", "comma": ",", "space": SPACES, "none": SEPARATORS[0]}
MAX_LIKELY_PERCENT = {"cpu": 25_600.0, "memory": 200.0, "storage": 200.0}  # 256 busy cores
NUMBERED_COLUMN = re.compile(r"column\d+")
# A cell that starts like a number, and is no IP address.
DAMAGED_NUMBER = re.compile(r"(?!(\d+\.){3}\d)\W*\d")
# Files that are not tables: the pattern of their start, and the message.
OTHER_FORMATS = {
    r'[\s\[]*\{\s*"': "this is JSON; export the data as CSV",
    r"Linux .*\(\d+ CPU\)": "this is a report of sar; export the data with sadf -d",
    r"AAA,progname,": "this is a file of nmon; export a table with one row per time",
}
TYPEPERF_START = re.compile(r'\s*"?\(PDH-[CT]SV')  # the name of its time column


def open_tables(files: Iterable[CsvFile], reading: Reading) -> dict[CsvFile, CsvTable]:
    """Return the table in each file. Raises `TraceError`."""
    options = {file: _list_headers(file, reading) for file in files}
    is_open = any(len(headers) > 1 for headers in options.values())
    proven = {
        headers[0].separator
        for file, headers in options.items()
        if is_open and len(headers) == 1 and _shows_separator(file, headers[0])
    }
    has_bare_files = any(not headers[0].line for headers in options.values())
    groups: dict[tuple[str, ...], SimilarTables] = {}
    tables = {}
    for file, headers in options.items():
        header, *others = _narrow(headers, lambda header: header.separator in proven)
        if others:
            reading.refuse(file, _describe_ambiguity(header, others[0]))
        elif not header.line and header.width == 1 and _may_be_cut_off(file):
            reading.refuse(
                file,
                "only the last row shows that each row is one number; set `workload.separator: "
                "none`, or remove that row if it was cut off",
            )
        if header.is_guessed and header.line:
            _check_first_row(file, header, has_bare_files, reading)
        if header.is_second_row:
            reading.notes.append("the table has two header rows; the second names the columns")
        kind = CsvTable
        if is_influx_header(header.names):
            header, kind = join_headers(file, header), InfluxTable
        group = groups.setdefault((header.separator, *header.names), SimilarTables())
        if TYPEPERF_START.match("".join(file.sample[:2])):
            group.day_first[0] = False  # in every locale
        tables[file] = kind(file, header, group)
    return tables


def missing_time_error(file: CsvFile, reading: Reading, has_header: bool = True) -> TraceError:
    """Return the error for a file in which no header names the time."""
    advice = "name your time column in workload.columns"
    if not has_header:
        advice += ", and the metrics' columns too"
    elif reading.time in TIME_COLUMNS:
        advice += ", or if there is none, set workload.every to the time per row"
    return file.error(1, f"found no header with the column {reading.time!r}; {advice}")


def _list_headers(file: CsvFile, reading: Reading) -> list[Header]:
    """Return the readings that a file allows by itself, the most likely one first."""
    sample, separators = file.sample, file.separators
    text = "".join(sample)
    named = [name for given in reading.metrics.values() for name in given.columns]
    if any(
        not (name.isascii() or name in text) for name in (reading.time, reading.node or "", *named)
    ):
        file.check_text(0, text)
    if TYPEPERF_START.match(text):
        separator = "\t" if "PDH-TSV" in text else ","
        line, (_, *counters) = next(split_rows(sample, separator))
        return [Header(line, separator, ["time", *counters])]
    if header := find_header(sample, separators, {column_key(reading.time), *TIME_COLUMNS}, 2):
        return [header]
    for pattern, message in OTHER_FORMATS.items():
        if re.match(pattern, text):
            raise file.error(0, message)
    if header := find_header(sample, separators, {*list_column_keys(reading.metrics)}):
        return [header]
    if headers := _weigh_evidence(file, reading):
        return headers
    if header := find_header(sample, separators, CLOCK_WORDS, 2):  # its rows have dates or names
        return [header]
    raise missing_time_error(file, reading, has_header=False)


def _weigh_evidence(file: CsvFile, reading: Reading) -> list[Header]:
    headers = guess_headers(file.sample, file.separators)
    if len(headers) < 2:
        return headers
    numbered = _list_numbered_columns(reading)
    headers = _narrow(headers, lambda header: numbered <= {*header.names})
    lines: Iterable[str] = [*islice(file.read_lines(headers[0].line), SAMPLE_LINES + 1)]
    if len([*lines]) > SAMPLE_LINES:  # a last row that was cut off must not overrule all others
        lines = (line for line, _ in pairwise(file.read_lines(headers[0].line)))
    shapes = list_shapes(lines)

    def check_rows(header: Header) -> Iterator[bool]:
        width = header.width
        return (_fits(shape, header.separator, width) for shape in shapes)

    fitting = [header for header in headers if all(check_rows(header))]
    headers = fitting or [max(headers, key=lambda header: sum(check_rows(header)))]
    if len(headers) == 1 or (headers[0].line and headers[0].width > 1):  # as its names show
        return headers[:1]
    single = next((header for header in headers if header.width == 1), None)  # all read alike
    headers = _narrow(headers, lambda header: header.width > 1 or header is single)
    if any(re.search(r"\d 0\d\d", shape) for shape in shapes):  # as in 1 024
        headers = _narrow(headers, lambda header: header.separator != SPACES)
    headers = _narrow(headers, lambda header: _is_in_range(file, header, reading))
    if numbered and len(headers) > 1:  # a user who counts the columns probably sees several
        headers.sort(key=lambda header: not _is_in_range(file, header, reading, 100.0))
    return headers


def _narrow(headers: list[Header], fits: Callable[[Header], bool]) -> list[Header]:
    """Return the headers that fit, or all if none does."""
    return headers if len(headers) == 1 else [*filter(fits, headers)] or headers


def _list_numbered_columns(reading: Reading) -> set[str]:
    keys = (
        *list_column_keys(reading.metrics),
        *map(column_key, (reading.time, reading.node or "")),
    )
    return {*filter(NUMBERED_COLUMN.fullmatch, keys)}


@lru_cache(maxsize=4096)
def _fits(line: str, separator: str, width: int) -> bool:
    """Return whether a line is a row of `width` numbers, or no row at all."""
    return all(
        sum(map(bool, cells)) <= width <= len(cells) and all(map(is_value, cells))
        for _, cells in split_rows([line], separator)
    )


def _is_in_range(file: CsvFile, header: Header, reading: Reading, limit: float = 0.0) -> bool:
    """Return whether a reading as one column gives percentages up to `limit`, or likely ones."""
    metric, given = next(iter(reading.metrics.items()))
    if header.width > 1 or reading.units[metric] != "%" or metric not in MAX_LIKELY_PERCENT:
        return True
    limit = (limit or MAX_LIKELY_PERCENT[metric]) / (given.scale or 1)
    with suppress(TraceError):  # reading the file will report it
        table = CsvTable(file, header)
        return not any(
            table.parse_number(line, "", 0, row[0]) > limit for line, row in table.rows()
        )
    return True


def _shows_separator(file: CsvFile, header: Header) -> bool:
    """Return whether a file is evidence of what commas and spaces mean in its folder."""
    if not header.is_guessed or header.width > 1:
        return header.is_guessed
    return len({*_count_marks(file, header.line)[:-1]}) > 1  # the last row may be cut off


def _may_be_cut_off(file: CsvFile) -> bool:
    *counts, last = _count_marks(file, 0) or [0]
    return len({*counts}) == 1 and last < counts[0]


def _count_marks(file: CsvFile, header_line: int) -> list[int]:
    """Return the number of commas and spaces between digits in each row, if they could separate."""
    if len(file.separators) == 1:
        return []
    rows = (row for row in file.read_lines(header_line) if row.lstrip()[:1].isdigit())
    return [len(re.findall(r"\d[, ](?=\d)", row)) for row in rows]


def _describe_ambiguity(chosen: Header, other: Header) -> str:
    settings = {mark: name for name, mark in SEPARATOR_SETTINGS.items()}
    first, second = (
        f"{each.width} number{'s' * (each.width > 1)} "
        f"(`workload.separator: {settings.get(each.separator, 'auto')}`)"
        for each in (chosen, other)
    )
    return f"each row could be {first} or {second}; set one of these"


def _check_first_row(file: CsvFile, header: Header, has_bare_files: bool, reading: Reading) -> None:
    """Report a header that is probably a damaged row."""
    if numbered := _list_numbered_columns(reading):
        raise file.error(
            header.line,
            f"this row is not all numbers, so it would become the header, without {min(numbered)}; "
            "repair or remove it, or use its names in workload.columns",
        )
    if has_bare_files or header.hides_row or any(map(DAMAGED_NUMBER.match, header.names)):
        reading.refuse(
            file,
            f"line {header.line} is not all numbers; if it is a damaged row, repair it or write "
            "NaN, and if it is the header, name its column in workload.columns",
        )
