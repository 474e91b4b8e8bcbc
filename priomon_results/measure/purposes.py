"""Summarises traffic by purpose, from the counts of `TrafficLedger`, in simulated and live runs."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Any

from priomon_core.purposes import Purpose
from priomon_results.measure.entry import CatalogEntry

type PurposeCounts = Mapping[tuple[int, str], Sequence[int]]
"""By the index of a group and a purpose: messages, bytes, and the headers among those bytes."""

PURPOSES_KEY = "traffic_by_purpose"  # in a summary, and in each of its groups
NOT_SPLIT = "not split"  # the purpose of all bytes of an agent that did not count by purpose
UNSENT = "queued or dropped"  # what the kernel's count of an uplink adds to the agent's; negative
NOT_STORED = "Traffic by purpose was not stored; run the scenario again for it."
MEASURE_PREFIX = "traffic for "  # followed by a purpose
BUILT_IN_PURPOSES = tuple(purpose.label for purpose in Purpose)
MAX_LOGGED_PROBES = 256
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
    order = {name: place for place, name in enumerate((*BUILT_IN_PURPOSES, NOT_SPLIT, UNSENT))}
    return sorted({*purposes}, key=lambda purpose: (order.get(purpose, -1), purpose))


class PurposeLog:
    """The counts at evenly spaced probes, and at the latest one. A long run keeps fewer of them."""

    def __init__(self) -> None:
        self._kept: dict[int, PurposeCounts] = {}  # by time (ns)
        self._latest: dict[int, PurposeCounts] = {}
        self._probes = 0
        self._stride = 1

    def add(self, now: int, counts: PurposeCounts) -> None:
        """Take the counts of a probe at the time `now` (ns)."""
        self._latest = {now: counts}
        self._probes += 1
        if self._probes % self._stride == 0:
            self._kept[now] = counts
        if len(self._kept) == MAX_LOGGED_PROBES:
            self._kept = dict([*self._kept.items()][1::2])
            self._stride *= 2

    def rows(self, groups: Sequence[str] = ("",)) -> Iterator[tuple[Any, ...]]:
        """Yield the rows of the table `purpose_sample`, given the names of the groups."""
        for now, counts in (self._kept | self._latest).items():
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


def purpose_entry(purpose: str) -> CatalogEntry:
    """Return the measure of one purpose. It needs no `meaning`, because reports have a table."""
    return CatalogEntry(
        lambda summary: summary[PURPOSES_KEY].get(purpose, {}).get("bytes_per_second", 0.0),
        MEASURE_PREFIX + purpose,
        "B/s",
        needs_metrics=False,
    )


def explain_remainders(purposes: Collection[str]) -> list[str]:
    """Return a sentence for each part of a live run that is not a purpose."""
    notes = {
        NOT_SPLIT: f'The bytes of agents that did not count by purpose are "{NOT_SPLIT}".',
        UNSENT: f'"{UNSENT.capitalize()}" corrects the agents\' counts to what left their uplinks.',
    }
    return [note for name, note in notes.items() if name in purposes]
