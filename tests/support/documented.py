"""Compares the numbers in the docs with the constants of the code."""

import re
from pathlib import Path

from priomon_core.config import SECOND

DOCS = Path(__file__).parents[2] / "docs"
NUMBER_WORDS = ["two", "three", "four", "five", "six", "seven", "eight", "nine", "ten"]
UNITS = {"ms": 0.001, "s": 1, "min": 60, "h": 3600, "days": 86_400}


def duration(seconds, unit="s"):
    """Return a duration as `find_missing` reads it."""
    return f"{seconds / UNITS[unit]:g} {unit}"


def duration_ns(nanoseconds, unit="s"):
    return duration(nanoseconds / SECOND, unit)


def find_missing(page, phrases):
    """Return the phrases that a page lacks. "Two minutes" on the page counts as "2 min"."""
    text = " ".join((DOCS / page).read_text("utf-8").split())
    for number, word in enumerate(NUMBER_WORDS, 2):
        text = re.sub(rf"\b{word}\b", str(number), text, flags=re.IGNORECASE)
    text = re.sub(r"(?<=\d )(min(?=utes)|h(?=ours?))\w+", r"\1", text)
    return [phrase for phrase in phrases if not re.search(rf"(?<![\d.]){re.escape(phrase)}", text)]
