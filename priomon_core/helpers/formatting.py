"""Formats values, durations and lists for people, and escapes untrusted text.

Names, tags, units and mount points come from other machines, and API responses may come from any
server. Such text must be escaped for the context in which it is shown. The web page, Prometheus
series and the log have their own escaping. A shell is given only names that pass
`identity.is_plain_name`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import TypeVar

Answer = TypeVar("Answer")

INNER_FORMULA_START = re.compile(r'(?<=[;\t])(?="*[+\-@])|(?<=[;\t\r\n])(?=[ "]{0,9}=)')
FORMULA_START = re.compile(r"\s*[=+\-@]")
NUMBER = re.compile(r"[-+]?(\d+(\.\d*)?|\.\d+)([eE][-+]?\d+)?%?", re.ASCII)
MIN_NUMBER_WITH_EXPONENT = 1e9


def format_duration(seconds: float) -> str:
    """Format a measured duration, rounded to whole units: 40 s, 12 min, 9 h, 3 days."""
    if seconds < 90:
        return f"{max(seconds, 0):.0f} s"
    if seconds < 90 * 60:
        return f"{seconds / 60:.0f} min"
    if seconds < 48 * 3600:
        return f"{seconds / 3600:.0f} h"
    return f"{seconds / 86400:.0f} days"


def format_exact_duration(seconds: float) -> str:
    """Format a duration without rounding it, as a setting needs: 500 ms, 90 min, 60 h, 1 day."""
    if seconds == 86_400:
        return "1 day"
    for unit, length in (("days", 86_400), ("h", 3600), ("min", 60)):
        if seconds and seconds % length == 0:
            return f"{seconds / length:.0f} {unit}"
    number, unit = (seconds * 1000, "ms") if 0 < seconds < 1 else (seconds, "s")
    return f"{number:f}".rstrip("0").rstrip(".") + f" {unit}"


def format_names(names: Sequence[str], most: int = 3) -> str:
    """Join names for a sentence, showing about `most` of them: "a and b", "a, b, c and 3 more"."""
    if len(names) > most + 1:  # "1 more" would be no shorter than the name itself
        names = [*names[:most], f"{len(names) - most} more"]
    return join_words(names, "and")


def join_words(words: Sequence[str], last: str = "or") -> str:
    """Join words as in "a, b or c", with `last` before the final one."""
    return f"{', '.join(words[:-1])} {last} {words[-1]}" if len(words) > 1 else "".join(words)


def format_count(count: int, noun: str) -> str:
    """Format a count with its noun, such as "1 run" or "3 runs"."""
    return f"{count:,} {noun}" + ("" if count == 1 else "s")


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Return "did you mean 'x'?" for the known name closest to `name`, or "" if none is close."""
    from difflib import get_close_matches  # rarely needed, and costs memory

    matches = get_close_matches(name, list(known), n=1)
    return f"did you mean {matches[0]!r}?" if matches else ""


def format_number(value: float) -> str:
    """Format a number with three significant digits: 0.5, 851, 1,020.

    Only very large and very small numbers get an exponent.
    """
    rounded = float(f"{value:.3g}")
    if 1000 <= abs(rounded) < MIN_NUMBER_WITH_EXPONENT:
        return f"{rounded:,.0f}"
    return f"{value:.3g}"


def round_outward(low: float, high: float) -> tuple[float, float]:
    """Round an interval to the digits of `format_number`, so that it still contains its values."""
    from decimal import ROUND_CEILING, ROUND_FLOOR, Context  # agents do not need it

    def round_end(value: float, rounding: str) -> float:
        # Twelve digits leave out the error of floating-point arithmetic.
        return float(Context(prec=3, rounding=rounding).create_decimal(f"{value:.12g}"))

    return round_end(low, ROUND_FLOOR), round_end(high, ROUND_CEILING)


def format_quantity(value: float, unit: str) -> str:
    """Format a value with three significant digits and its unit: 7%, 1.2 MB/s."""
    if unit == "%":
        return f"{format_number(value)}%"
    if not unit.startswith("B"):
        return f"{format_number(value)} {unit}"
    for prefix in ("", "k", "M", "G", "T"):
        if value < 999.5 or prefix == "T":  # anything larger would be rounded to 1,000
            break
        value /= 1000
    return f"{format_number(value)} {prefix}{unit}"


def escape_terminal(text: str) -> str:
    """Replace control characters and bidirectional text overrides with question marks."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() else "?" for character in text)


def escape_terminal_json(answer: Answer) -> Answer:
    """Apply `escape_terminal` to every string in parsed JSON. Containers are changed in place."""
    if isinstance(answer, str):
        return escape_terminal(answer)  # type: ignore[return-value]
    if isinstance(answer, dict):
        for name in list(answer):
            answer[escape_terminal(name)] = escape_terminal_json(answer.pop(name))
    elif isinstance(answer, list):
        answer[:] = map(escape_terminal_json, answer)
    return answer


def escape_spreadsheet(text: str) -> str:
    """Put an apostrophe wherever a spreadsheet could find the start of a formula in a text.

    In many countries it splits lines at semicolons, and then ignores the quotes between commas.
    """
    text = INNER_FORMULA_START.sub("'", text)
    return f"'{text}" if FORMULA_START.match(text) else text


def escape_csv_row(cells: Iterable[object]) -> list[object]:
    """Escape the formulas in a row. Numbers stay as they are, even if they are given as text."""
    return [
        escape_spreadsheet(cell) if isinstance(cell, str) and not NUMBER.fullmatch(cell) else cell
        for cell in cells
    ]


def escape_mail_header(text: str) -> str:
    """Escape a text for a mail header.

    Some Python releases decode RFC 2047 encoded words in headers, which may hide line breaks.
    """
    return escape_terminal(text).replace("=?", "= ?")
