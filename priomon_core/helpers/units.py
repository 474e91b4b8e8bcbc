"""The spellings of durations and data budgets, which scenarios and agents share.

Each program checks the range of a value, and words its own errors. Decimal arithmetic keeps 0.1 s
exact.
"""

from __future__ import annotations

import re
from decimal import Decimal

_DURATION_UNITS = {
    "1e-9": "ns",
    "1e-6": "us",
    "0.001": "ms msec msecs millisecond milliseconds",
    "1": "s sec secs second seconds",
    "60": "m min mins minute minutes",
    "3600": "h hr hrs hour hours",
    "86400": "d day days",
    "604800": "w week weeks",
}
SECONDS_BY_UNIT = {
    name: Decimal(seconds) for seconds, names in _DURATION_UNITS.items() for name in names.split()
}
BYTES_BY_PREFIX = {"M": Decimal(10**6), "k": Decimal(10**3), "G": Decimal(10**9)}


def _in_any_case(*words: str) -> str:
    """Return a pattern for one of the words. It has no flags, so a JSON Schema can use it too."""
    longest_first = sorted(words, key=len, reverse=True)
    return "|".join("".join(f"[{c.lower()}{c.upper()}]" for c in word) for word in longest_first)


# A comma separates thousands if three digits follow it, and is otherwise a decimal mark.
_THOUSANDS = r"[1-9]\d{0,2}(?:,\d{3})+"
_DECIMAL = r"(?:\d+,(?:\d{4,}|\d{1,2})|\d+(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d{1,3})?"
_NUMBER = f"{_THOUSANDS}|{_DECIMAL}"
_TERM = rf"({_NUMBER})\s*({_in_any_case(*SECONDS_BY_UNIT)}),?\s*(?:and\s+)?"

DURATION_PATTERN = rf"^\s*[-+]?(?:({_NUMBER})\s*|(?:{_TERM})+)$"
BUDGET_PATTERN = (
    rf"^\s*[-+]?({_NUMBER})\s*({_in_any_case(*BYTES_BY_PREFIX)})[bB]"
    rf"(?:\s*/|\s+{_in_any_case('per')}\s)\s*(?:{_in_any_case('mo', 'month')})\s*$"
)


def read_seconds(text: str) -> Decimal | None:
    """Return the seconds in a text such as 90, 500ms, 5 min, 1h30m or 2 days, or else None."""
    match = re.match(DURATION_PATTERN, text)
    if match is None:
        return None
    terms = re.findall(_TERM, text) or [(match[1], "s")]
    counts = {SECONDS_BY_UNIT[unit.lower()]: _read_number(number) for number, unit in terms}
    if len(counts) < len(terms):  # a unit appears twice
        return None
    return _read_sign(text) * sum((length * count for length, count in counts.items()), Decimal())


def read_monthly_bytes(text: str) -> Decimal | None:
    """Return the bytes in a text such as 10MB/month or 2 GB per month, or else None."""
    match = re.match(BUDGET_PATTERN, text)
    if match is None:
        return None
    sizes = {prefix.lower(): size for prefix, size in BYTES_BY_PREFIX.items()}
    return _read_sign(text) * _read_number(match[1]) * sizes[match[2].lower()]


def _read_number(text: str) -> Decimal:
    return Decimal(text.replace(",", "" if re.fullmatch(_THOUSANDS, text) else "."))


def _read_sign(text: str) -> int:
    return -1 if text.lstrip().startswith("-") else 1
