"""Names the purposes that explain a difference in traffic, and shows them side by side."""

from collections.abc import Sequence
from typing import Any

from priomon_results.formatting import Section, format_estimate, format_number
from priomon_results.measure.entry import Summary
from priomon_results.measure.purposes import (
    NOT_SPLIT,
    NOT_STORED,
    PURPOSES_KEY,
    average_purposes,
    explain_remainders,
    sort_purposes,
)

MAX_NAMED = 4
UNNAMED_SHARE = 0.1  # a sentence names no purpose with less than this share of the largest change


class PurposeChange:
    """The traffic by purpose of two groups of runs.

    It compares their means, because only those sum to the whole. It judges nothing: a small part
    varies too much from run to run.
    """

    def __init__(self, before: Sequence[Summary], after: Sequence[Summary]) -> None:
        self.is_stored = all(PURPOSES_KEY in summary for summary in (*before, *after))
        self._sides = before, after
        old, new = (average_purposes(side) if self.is_stored else {} for side in self._sides)
        self._rates = {
            name: (old.get(name, 0.0), new.get(name, 0.0)) for name in sort_purposes([*old, *new])
        }

    def explain(self) -> str:
        """Return a sentence that names the purposes whose traffic has changed most."""
        if not self.is_stored:
            return NOT_STORED
        if NOT_SPLIT in self._rates:
            return " ".join(explain_remainders([NOT_SPLIT]))
        changes = {name: new - old for name, (old, new) in self._rates.items()}
        ranked = sorted(changes, key=lambda name: -abs(changes[name]))
        smallest = UNNAMED_SHARE * max(map(abs, changes.values()), default=0.0)
        named = [name for name in ranked[:MAX_NAMED] if abs(changes[name]) > smallest]
        parts = [f"{name} {_format_change(changes[name])}" for name in named]
        if rest := sum(changes[name] for name in ranked if name not in named):
            parts.append(f"all else {_format_change(rest)}")
        subject = "Mean traffic" if max(map(len, self._sides)) > 1 else "Traffic"
        return (
            f"{subject} changed by {_format_change(sum(changes.values()))} B/s: {', '.join(parts)}."
        )

    def section(self, names: Sequence[str]) -> Section:
        """Return a table of both sides, which have these `names`."""
        headings = [
            name + (f"\nmean of {len(side)} runs [range]" if len(side) > 1 else "")
            for name, side in zip(names, self._sides, strict=True)
        ]
        ranked = sorted(self._rates, key=lambda name: -max(self._rates[name]))
        rows = [self._list_cells(name, [name]) for name in ranked]
        if len(rows) > 1:
            rows.append(self._list_cells("all", ranked))
        return Section(
            "Traffic by purpose (B/s per node, not judged)",
            ["purpose", *headings, "difference"],
            rows,
            " ".join(explain_remainders(ranked)) if self.is_stored else NOT_STORED,
        )

    def _list_cells(self, label: str, purposes: Sequence[str]) -> list[str]:
        cells, means = [label], []
        for side in self._sides:
            splits = [average_purposes([summary]) for summary in side]
            sizes = [sum(split.get(name, 0.0) for name in purposes) for split in splits]
            means.append(sum(sizes) / len(sizes))
            cells.append(format_estimate(means[-1], (min(sizes), max(sizes))))
        return [*cells, _format_change(means[1] - means[0])]

    def document(self) -> list[dict[str, Any]] | None:
        """Return the mean B/s of both sides by purpose, or None if one side has not stored them."""
        rows = [{"purpose": name, "a": old, "b": new} for name, (old, new) in self._rates.items()]
        return rows if self.is_stored else None


def _format_change(change: float) -> str:
    return "+" * (change > 0) + format_number(change)
