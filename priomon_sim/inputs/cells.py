"""The separators and numbers that all tables share: traces, matrices and edge lists."""

import csv
import re
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import islice, zip_longest
from unicodedata import normalize

SEPARATORS = "\t;|,"  # the first wins a tie; the comma is last because numbers can contain it
SPACES = " "  # any number of them separates the cells of a table that has no other separator
POINT_SEPARATORS = ",\t "  # files with these normally come from a locale with a decimal point
# The groups are the digits, the exponent and the unit.
NUMBER = re.compile(
    r"([-+]?(?:\d[\d.,]*|[.,]\d+))(e[-+]?\d+)?\s*([^\d\s].*)?", re.ASCII | re.IGNORECASE
)
# A space or an apostrophe between groups of digits, as in 1 234.
THOUSANDS_SEPARATOR = re.compile(r"(?<=\d)[ '\N{RIGHT SINGLE QUOTATION MARK}](?=\d{3})")
# A space between digits that cannot separate thousands, as in 80.5 100 or 1234 567.
MISPLACED_SPACE = re.compile(r"(?:[.,]\d+|\d{4}|\b(?<!\d )0\d*) \d|\d \d{4}")
MISSING_VALUES = {"", "nan", "na", "n/a", "null", "none", "undefined", "-", "--"}
# Text that is no number, and may be a date in another format.
OTHER_DATE = re.compile(r":|[^\W\d]{3}.*\d|^\d\d?[-/.]\d\d?[-/.]\d\d\b|^\d{8}T")
_DIGITS_TO_ONES = str.maketrans("23456789", "1" * 8)
SHAPES_AT_ONCE = 1000
CACHED_NAMES = 1 << 15  # of columns, which are looked at several times, and repeat in a folder
PREFIXES = {
    "": 1.0,
    "k": 1e3,
    "K": 1e3,
    "M": 1e6,
    "G": 1e9,
    "T": 1e12,
    "Ki": 2.0**10,
    "Mi": 2.0**20,
    "Gi": 2.0**30,
    "Ti": 2.0**40,
}
BYTES_PER_UNIT = {"B": 1.0, "B/s": 1.0, "Bps": 1.0, "b/s": 0.125, "bit/s": 0.125, "bps": 0.125}
# The factor for each unit that a cell can have. Sizes and rates are converted to bytes.
UNITS = {
    prefix + unit: factor * size
    for prefix, factor in PREFIXES.items()
    for unit, size in BYTES_PER_UNIT.items()
}
UNITS |= {"%": 1.0, "s": 1.0, "ms": 1.0, "\N{DEGREE SIGN}C": 1.0}
# Units of the same quantity, each with its size.
QUANTITIES = (
    {unit: size for unit, size in UNITS.items() if unit.endswith("B")} | {"bytes": 1.0},
    {unit: size for unit, size in UNITS.items() if unit.endswith(("/s", "ps"))}
    | {"bytes/s": 1.0, "bits/s": 0.125, "mbps": 125e3, "gbps": 125e6},
    {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "s": 1.0, "seconds": 1.0, "min": 60.0, "h": 3600.0},
    {"%": 1.0, "percent": 1.0},
    {"\N{DEGREE SIGN}C": 1.0, "degC": 1.0},
)
KNOWN_UNITS = {unit for units in QUANTITIES for unit in units}
# Other spellings of a size or rate, such as MB/sec, KB/S or Mbits per second.
SPELLED_UNIT = re.compile(
    r"(?P<prefix>[kKMGT]i?)? ?(?P<base>(?i:bytes?|bits?|b))"
    r"(?P<rate>(?i:(?: ?/ ?| per )(?:s|secs?|second)))?"
)


def normalise_unit(unit: str) -> str:
    """Return the spelling of a size or rate that `UNITS` has. Any other unit stays as it is."""
    if unit in KNOWN_UNITS or not (match := SPELLED_UNIT.fullmatch(unit)):
        return unit
    is_bytes = match["base"] == "B" or match["base"].lower().startswith("byte")
    usual = (match["prefix"] or "") + ("B" if is_bytes else "bit") + ("/s" if match["rate"] else "")
    return usual if usual in UNITS else unit


def is_number(text: str) -> bool:
    """Return whether a text is a number with a known unit or none."""
    match = NUMBER.fullmatch(text)
    return match is not None and (not match[3] or normalise_unit(match[3]) in KNOWN_UNITS)


def is_value(cell: str) -> bool:
    """Return whether a cell has exactly one well-formed number, or a missing value."""
    text = normalise_number(cell)
    if text.lower() in MISSING_VALUES:
        return True
    match = NUMBER.fullmatch(text)
    if not match or not is_number(text) or MISPLACED_SPACE.search(cell) or text.endswith(","):
        return False
    try:
        to_plain_digits(match[1], ".", "")
    except ValueError:
        return False
    return True


def list_shapes(texts: Iterable[str]) -> list[str]:
    """Return the distinct lines or cells, with 1 in place of all digits except leading zeros.

    A table has few shapes, so its format can be checked against all of its rows.
    """
    shapes: dict[str, None] = {}
    rest = iter(texts)
    while batch := [*islice(rest, SHAPES_AT_ONCE)]:
        text = "\0".join(batch).translate(_DIGITS_TO_ONES)
        shapes |= dict.fromkeys(re.sub(r"0(?<=[\d.]0)", "1", text).split("\0"))
    return [*shapes]


def find_factor(unit: str, target: str) -> float | None:
    """Return the factor that converts from `unit` to `target`, or None if none is known."""
    target = normalise_unit(target)
    for sizes in QUANTITIES:
        if unit in sizes and target in sizes:
            return sizes[unit] / sizes[target]
    return 1.0 if unit.lstrip("\N{DEGREE SIGN}") == target.lstrip("\N{DEGREE SIGN}") else None


@lru_cache(maxsize=CACHED_NAMES)
def split_unit(name: str) -> tuple[str, str]:
    """Split a column name such as `Sent (kB/s)` or `sent_kbps` into a label and a unit, or ""."""
    plain = normalize("NFKC", name)
    if match := re.fullmatch(r"(.+?) ?[(\[]([^()\[\]]+)[)\]]", plain):
        return match[1], normalise_unit(match[2].strip())
    match = re.fullmatch(r"(.+)[ _]([^ _]{2,})", plain)  # `server B` has no unit
    unit = match[2] if match else ""
    unit = normalise_unit(unit) if "/" in unit else unit  # `Sent Bytes` has none either
    return (match[1], unit) if match and unit in {*UNITS, "mbps", "gbps"} else (name, "")


def split_records(
    lines: Iterable[str], separator: str, strict: bool = False, limit: int | None = None
) -> Iterator[tuple[int, list[str]]]:
    """Yield the line number and the cells of the first `limit` records, except the empty ones.

    Raises `csv.Error`; with `strict`, also for a misplaced quote.
    """
    reader = csv.reader(lines, delimiter=separator, skipinitialspace=True, strict=strict)
    for record in islice(reader, limit):
        cells = [cell.strip() for cell in record]
        if any(cells):
            yield reader.line_num, cells


@lru_cache(maxsize=4096)
def _decimal_mark(digits: str) -> str:
    """Return a number's decimal mark, "." or ",", or "" if it is unclear, as in 1234 and 1,234."""
    if "," in digits and "." in digits:
        return max(",.", key=digits.rindex)  # the last one
    mark, other_mark = (",", ".") if "," in digits else (".", ",")
    head, *groups = digits.lstrip("+-").split(mark)
    could_be_thousands = (
        head.isdigit()
        and len(head) <= 3
        and head[0] != "0"
        and all(len(group) == 3 for group in groups)
    )
    if len(groups) == 1:
        return "" if could_be_thousands else mark
    # A mark that occurs several times separates thousands.
    return other_mark if groups and could_be_thousands else ""


def has_unclear_mark(digits: str) -> bool:
    """Return whether a number such as 1,234 depends on the decimal mark of its column."""
    return ("." in digits or "," in digits) and not _decimal_mark(digits)


def list_decimal_marks(cells: Iterable[str]) -> set[str]:
    """Return the marks of those cells that clearly have one."""
    matches = filter(None, map(NUMBER.fullmatch, list_shapes(cells)))
    return {_decimal_mark(match[1]) for match in matches} - {""}


def find_decimal_marks(rows: Iterable[Sequence[str]]) -> list[str]:
    """Return the decimal mark of each column.

    A column without a clear mark gets the mark that the rest of the table uses, or "" if that is
    unclear too.
    """
    marks_by_column = [*map(list_decimal_marks, zip_longest(*rows, fillvalue=""))]
    all_marks = set[str]().union(*marks_by_column)
    fallback = next(iter(all_marks)) if len(all_marks) == 1 else ""
    return [next(iter(marks)) if len(marks) == 1 else fallback for marks in marks_by_column]


def normalise_name(name: str) -> str:
    """Return a name in the one Unicode form in which names are compared."""
    return normalize("NFC", name)


def normalise_number(cell: str) -> str:
    """Convert full-width digits and the like to ASCII, and remove spaces between digit groups."""
    return THOUSANDS_SEPARATOR.sub("", normalize("NFKC", cell))


def to_plain_digits(digits: str, column_mark: str, separator: str) -> str:
    """Return a number's digits with a decimal point and without thousands separators.

    `column_mark` is from `find_decimal_marks`, and `separator` is that of the table. Raises
    `ValueError`.
    """
    mark = _decimal_mark(digits) or column_mark
    if not mark and "," not in digits and separator in POINT_SEPARATORS:
        mark = "."
    if not mark and not digits.lstrip("+-").isdecimal():
        raise ValueError(
            "cannot tell a decimal mark from a thousands separator; "
            "remove thousands separators, or do not use exactly three decimals"
        )
    integer, _, fraction = digits.partition(mark or ".")
    first_group, *groups = integer.split("," if mark == "." else ".")
    has_bad_groups = groups and (len(first_group) > 4 or any(len(group) != 3 for group in groups))
    if has_bad_groups or (fraction and not fraction.isdecimal()):
        raise ValueError("expected a finite number")
    return f"{first_group}{''.join(groups)}.{fraction}".removesuffix(".")
