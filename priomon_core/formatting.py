"""Values, times and names as people say them: 1.2 MB/s; 9 h; a, b and c. And text that others
wrote, made harmless for where it goes.

Names, tags, units and mount points come from other machines, and answers from any server. A shell
gets names only if they are plain, see `identity.is_plain_name`. The page and Prometheus' series
have escapes of their own, and so has the log.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import TypeVar


def format_duration(seconds: float) -> str:
    """A time in whole units: 40 s, 12 min, 9 h, 3 days."""
    for most, size, unit in ((90, 1, "s"), (90 * 60, 60, "min"), (48 * 3600, 3600, "h")):
        if seconds < most:
            return f"{max(seconds, 0) / size:.0f} {unit}"
    return f"{seconds / 86400:.0f} days"


def format_names(names: Sequence[str], most: int = 3) -> str:
    """Names as in a sentence: "a and b", "a, b, c and 3 more". One more takes no more room by its
    name.
    """
    most += len(names) == most + 1
    shown, left = [*names[:most]], len(names) - most
    last = f"{left} more" if left > 0 else shown.pop()
    return f"{', '.join(shown)} and {last}" if shown else last


def format_quantity(value: float, unit: str) -> str:
    """A value with its unit, to three digits: 7 %, 1.2 MB/s."""
    if not unit.startswith("B"):
        return f"{value:.3g} {unit}"
    for prefix in ("", "k", "M", "G", "T"):
        if value < 1000 or prefix == "T":
            break
        value /= 1000
    return f"{value:.3g} {prefix}{unit}"


Answer = TypeVar("Answer")

FORMULA_START = re.compile(r"\s*[=+\-@]")


def escape_terminal(text: str) -> str:
    """A text without the characters that command a terminal or change the direction of a line."""
    return (
        text
        if text.isprintable()
        else "".join(each if each.isprintable() else "?" for each in text)
    )


def escape_terminal_json(answer: Answer) -> Answer:
    """An answer in JSON, with every text in it as `escape_terminal` returns it."""
    if isinstance(answer, str):
        return escape_terminal(answer)  # type: ignore[return-value]
    if isinstance(answer, dict):
        for name in [*answer]:
            answer[escape_terminal(name)] = escape_terminal_json(answer.pop(name))
    elif isinstance(answer, list):
        answer[:] = map(escape_terminal_json, answer)
    return answer


def escape_spreadsheet(text: str) -> str:
    """A text that no spreadsheet takes for a formula."""
    return f"'{text}" if FORMULA_START.match(text) else text


def escape_mail_header(text: str) -> str:
    """A text for a mail's header.

    Some releases of Python decode words there that were written as encoded ones, with line breaks
    inside.
    """
    return escape_terminal(text).replace("=?", "= ?")
