"""Names the factor by which a live run's clock was slowed, in the same words for every view."""

from collections.abc import Iterable, Mapping
from typing import Any

SLOWDOWN = "slowdown"  # the key in the summary of a live run


def read_slowdown(summary: Mapping[str, Any]) -> int:
    """Return the real seconds that one second of a live run took, or 1 for any other run."""
    return int(summary.get(SLOWDOWN, 1))


def name_slowdown(factors: Iterable[int]) -> str:
    """Return a phrase such as "slowed 4 times" for some live runs, or "" if none was slowed."""
    ordered = sorted(set(factors)) or [1]
    low, high = ordered[0], ordered[-1]
    if high == 1:
        return ""
    return f"slowed {low} times" if low == high else f"slowed {low} to {high} times"


def add_slowdown(label: str, *summaries: Mapping[str, Any]) -> str:
    """Return the label of some runs, followed by their factor if they were slowed."""
    return ", ".join(filter(None, [label, name_slowdown(map(read_slowdown, summaries))]))


def note_slowdown(factor: int) -> list[str]:
    """Return the note that says what a slowed run cannot show."""
    note = (
        f"the agents' clock was {name_slowdown([factor])}. All results are in the scenario's time, "
        "and do not show whether a processor keeps up in real time."
    )
    return [note] if factor > 1 else []
