"""Figures as people read them, in reports and on screens."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

PLACEHOLDER = "-"


def format_seconds(value: float | None) -> str:
    return "never" if value is None else f"{value:.3g} s"


def format_number(value: float | None) -> str:
    return PLACEHOLDER if value is None else f"{float(f'{value:.3g}'):,.12g}"


def format_percent(share: float | None) -> str:
    """Format a share, such as "20%" or "99.97%". It shows 0% and 100% only if they are exact."""
    if share is None:
        return PLACEHOLDER
    digits = 3
    while digits < 8 and share < 1 and f"{share * 100:.{digits}g}" == "100":
        digits += 1
    return f"{float(f'{share * 100:.{digits}g}'):.12g}%"


def format_factor(ratio: float) -> str:
    """Format a ratio, such as "25x" or "0.74x"."""
    return f"{format_number(ratio)}x"


def format_bit_rate(value: float) -> str:
    """Format the speed of a line, such as "64 kbit/s"."""
    return format_bytes(value).replace("B", "bit/s")


def format_estimate(median: float | None, interval: tuple[float, float]) -> str:
    """ "12 [10 14]": a median and the ends of the interval around it, if it has a width."""
    middle, low, high = (
        "never" if value is None or math.isinf(value) else format_number(value)
        for value in (median, *interval)
    )
    return middle if low == high else f"{middle} [{low} {high}]"


def format_less_or_more(ratio: float) -> str:
    """How much less a thing is than another one that is `ratio` times as large: "25 times less",
    "1.35 times more".
    """
    return (
        f"{format_number(ratio)} times less"
        if ratio >= 1
        else f"{format_number(1 / ratio)} times more"
    )


def format_duration(seconds: float) -> str:
    """Wall time: "2.5 h", "3 min", "40 s"."""
    worth, unit = next(
        ((worth, unit) for worth, unit in ((3600, "h"), (60, "min")) if seconds >= 2 * worth),
        (1, "s"),
    )
    return f"{seconds / worth:.2g} {unit}"


def format_quantiles(
    values: Mapping[str, float | None] | None, form: Callable[[float | None], str]
) -> str:
    """ "0.4 s (p50), 2.5 s (p99)" of {"p50": 0.4, "p99": 2.5}."""
    return (
        ", ".join(f"{form(value)} ({name})" for name, value in (values or {}).items())
        or PLACEHOLDER
    )


def format_bytes(value: float) -> str:
    """Bytes in the decimal unit that reads best, to three digits."""
    for factor, unit in ((1e9, "GB"), (1e6, "MB"), (1e3, "kB")):
        if value >= 0.9995 * factor:
            return f"{value / factor:.3g} {unit}"
    return f"{value:.3g} B"


def format_count(count: int, thing: str) -> str:
    """ "1 run", "3 runs"."""
    return f"{count:,} {thing}" + ("" if count == 1 else "s")


def short_class_name(name: str) -> str:
    """A strategy as people call it: a notebook's class without its module."""
    return name.removeprefix("__main__:")


class Section(NamedTuple):
    """A table as people read it, on a screen or in a report. The first `texts` columns are text,
    the others mostly numbers.

    A screen has room for the first `narrow` columns (None: for all).
    """

    title: str
    headings: Sequence[str]
    rows: Sequence[Sequence[str]]
    note: str = ""
    text_columns: int = 1
    terminal_columns: int | None = None


class Findings(NamedTuple):
    """What there is to say of some runs: in plain words, as tables, and for programs."""

    sentences: Sequence[str]
    sections: Sequence[Section]
    document: dict[str, Any]


NO_FINDINGS = Findings([], [], {})
