"""Summarises traffic by purpose, from the counts of `TrafficLedger`, in simulated and live runs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any

from priomon_core.purposes import Purpose

PurposeCounts = Mapping[tuple[int, str], Sequence[int]]
"""By the index of a group and a purpose: messages, bytes, and the headers among those bytes."""

PURPOSES_KEY = "traffic_by_purpose"  # in a summary, and in each of its groups
NOT_SPLIT = "not split"  # the purpose of all bytes of an agent from before 0.12.0
BUILT_IN_PURPOSES = tuple(purpose.label for purpose in Purpose)
RATE_KEYS = ("messages_per_second", "bytes_per_second", "header_bytes_per_second")


def subtract_counts(now: PurposeCounts, before: PurposeCounts) -> PurposeCounts:
    """Return the increase of the counts since an earlier time."""
    return {
        key: [a - b for a, b in zip(counts, before.get(key, (0, 0, 0)), strict=True)]
        for key, counts in now.items()
    }


def summarise_purposes(
    counts: PurposeCounts, node_seconds: float, group: int | None = None
) -> dict[str, dict[str, float]]:
    """Return the rates per node of each purpose, of one `group` or of all nodes."""
    totals = add_counts(
        (0, purpose, each)
        for (index, purpose), each in counts.items()
        if node_seconds and group in (None, index) and any(each)
    )
    return {
        name: {key: n / node_seconds for key, n in zip(RATE_KEYS, totals[0, name], strict=True)}
        for name in sort_purposes(purpose for _, purpose in totals)
    }


def sort_purposes(purposes: Iterable[str]) -> list[str]:
    """Return each purpose once, in the order of all tables and plots: a user's own come first."""
    order = {purpose: place for place, purpose in enumerate((*BUILT_IN_PURPOSES, NOT_SPLIT))}
    return sorted({*purposes}, key=lambda purpose: (order.get(purpose, -1), purpose))


def purpose_rows(
    now: int, counts: PurposeCounts, groups: Sequence[str] = ("",)
) -> Iterator[tuple[Any, ...]]:
    """Yield the rows of the table `purpose_sample` for the time `now` (ns)."""
    for (group, purpose), (_, size, _) in counts.items():
        yield now / 1e9, groups[group], purpose, size


def average_purposes(
    results: Sequence[Mapping[str, Any]], key: str = "bytes_per_second"
) -> dict[str, float]:
    """Return the mean of one rate by purpose, over summaries or over one group of each."""
    splits = [each[PURPOSES_KEY] for each in results]
    return {
        purpose: sum(split[purpose][key] for split in splits if purpose in split) / len(splits)
        for purpose in sort_purposes(chain(*splits))
    }


def add_counts(rows: Iterable[tuple[int, str, Sequence[int]]]) -> PurposeCounts:
    """Return the sums of rows that each have a group, a purpose and its counts."""
    totals: dict[tuple[int, str], list[int]] = {}
    for group, purpose, counts in rows:
        sums = totals.get((group, purpose), (0, 0, 0))
        totals[group, purpose] = [a + b for a, b in zip(sums, counts, strict=True)]
    return totals
