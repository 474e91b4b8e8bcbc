"""Styled lines of text, and bars and charts drawn with Unicode characters.

A line is a sequence of spans, each with a style. The styles work on dark and light backgrounds:
normal values are uncoloured, and colour marks problems.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from math import ceil, floor
from typing import Any

from priomon_core.helpers.formatting import escape_terminal, format_quantity
from priomon_core.metrics import CHECK_UNIT
from priomon_node.runtime.types import Json

# Styles are parameters of the SGR escape sequence.
PLAIN = ""
BOLD = "1"
DIM = "2"
SELECTED = "7"
BAD = "1;31"
WARN = "33"
MONOCHROME_STYLES = {BAD: BOLD, WARN: BOLD}

Span = tuple[str, str]  # text and style
Line = Sequence[Span]

# For the Linux console and for locales other than UTF-8.
ASCII_FALLBACKS = str.maketrans("━╾╸─╴✗✓·▾…↑↓←→▁▂▃▄▅▆▇█", "==---x+ ^~^v<>__..::##")

HALVES = {"━━": "━", "━─": "╾", "━ ": "╸", "──": "─", "─ ": "╴", "  ": " "}  # pairs of half cells
EIGHTHS = " ▁▂▃▄▅▆▇█"


def display_width(text: str) -> int:
    """Return the number of terminal columns that a text occupies."""
    if text.isascii():
        return len(text)
    from unicodedata import combining, east_asian_width  # large tables that are rarely needed

    return sum(2 if east_asian_width(each) in "WF" else 1 for each in text if not combining(each))


def truncate(text: str, columns: int) -> str:
    """Shorten a text to `columns`, ending it with an ellipsis if anything is removed."""
    if display_width(text) <= columns:
        return text
    if columns <= 0:
        return ""
    while display_width(text) >= columns:
        text = text[:-1]
    return text + "…"


def truncate_middle(name: str, columns: int) -> str:
    """Shorten a name by removing its middle, because machine names differ at either end."""
    if display_width(name) <= columns:
        return name
    tail = name[-(columns // 2) :]
    return truncate(name, columns - display_width(tail)) + tail


def align_left(text: str, columns: int) -> str:
    return text + " " * (columns - display_width(text))


def align_right(text: str, columns: int) -> str:
    return " " * (columns - display_width(text)) + text


def justify(start: Line, end: Line, columns: int) -> Line:
    """Put `start` at the left of a line and `end` at the right, truncating `start` if necessary."""
    min_gap = 2
    remaining = columns - sum(display_width(text) for text, _ in end) - min_gap
    spans: list[Span] = []
    for text, style in start:
        visible = truncate(text, remaining)
        spans.append((visible, style))
        remaining -= display_width(visible)
    return [*spans, (" " * (remaining + min_gap), PLAIN), *end]


def plain_text(line: Line) -> str:
    """Return a line without its styles."""
    return "".join(text for text, _ in line).rstrip()


def line_formatter(
    environment: Mapping[str, str], encoding: str, terminal: bool = True
) -> Callable[[Line], str]:
    """Return a function that turns a line into a string for the given output.

    Styles are used only on a `terminal`, and colours only if NO_COLOR is not set.
    """
    has_colours = not environment.get("NO_COLOR")
    is_ascii_only = environment.get("TERM") == "linux" or "utf" not in encoding.lower()

    def apply_style(text: str, style: str) -> str:
        if not has_colours:
            style = MONOCHROME_STYLES.get(style, style)
        return f"\x1b[{style}m{text}\x1b[m" if style else text

    def format_line(line: Line) -> str:
        spans = line if terminal else [(plain_text(line), PLAIN)]
        output = "".join(apply_style(escape_terminal(text), style) for text, style in spans)
        return output.translate(ASCII_FALLBACKS) if is_ascii_only else output

    return format_line


def render_bar(low: float, high: float, columns: int) -> str:
    """Draw a percentage's error interval as a bar: thick up to `low`, and thin up to `high`."""
    halves = 2 * columns
    thick = floor(halves * min(max(low, 0), 100) / 100)
    total = ceil(halves * min(max(high, 0), 100) / 100)
    bar = ("━" * thick + "─" * (total - thick)).ljust(halves)
    return "".join(HALVES[bar[index : index + 2]] for index in range(0, halves, 2))


def render_chart(values: Sequence[float | None], top: float, rows: int) -> list[str]:
    """Draw an area chart with one column per value, scaled so that `top` fills all rows.

    Every value is at least an eighth of a row high, so only None leaves a gap.
    """
    max_height = 8 * rows
    heights = [
        0 if value is None else min(max(round(max_height * value / top), 1), max_height)
        for value in values
    ]
    floors = reversed(range(0, 8 * rows, 8))
    return ["".join(EIGHTHS[min(max(each - floor, 0), 8)] for each in heights) for floor in floors]


def format_reading(value: float, unit: str) -> str:
    """Format a value with its unit, or the result of a check as a word."""
    if unit == CHECK_UNIT:
        return "failing" if value else "ok"
    return format_quantity(value, unit)


def format_latest(reading: Sequence[Any], metric: Json) -> str:
    """Format a [value, low, high] reading. On a log scale, 0 stands for any small amount."""
    value, _, high = reading
    if value == 0 and high and metric.get("scale") == "log":
        return f"<{format_quantity(high, metric['unit'])}"
    return format_reading(value, metric["unit"])


def describe_error_bounds(metrics: Iterable[Json]) -> str:
    """Return a sentence that says how far the values of metrics can be from the samples, or ""."""
    phrases = []
    for metric in metrics:
        bound, unit = metric.get("bound"), metric["unit"]
        if bound is None or unit == CHECK_UNIT:
            continue
        if metric["scale"] == "log":
            amount = f"a factor of {bound:g}"
        else:
            amount = format_quantity(bound, unit).strip()
        phrases.append(f"{metric['name']} {amount}")
    return f"Error bounds: {', '.join(phrases)}." if phrases else ""


def describe_capacity(metric: str, facts: Json | None) -> str:
    """Return what 100% of a metric stands for, such as "of 16 GB", or "" if that is unknown."""
    if facts is None:
        return ""
    if metric == "cpu" and facts["cores"]:
        return "of 1 core" if facts["cores"] == 1 else f"of {facts['cores']:g} cores"
    if metric == "memory" and facts["memory_bytes"]:
        return f"of {format_quantity(facts['memory_bytes'], 'B')}"
    return ""
