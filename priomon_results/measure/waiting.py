"""Measures how long a change waits at its origin, from leaving its bound until it is published.

Latency starts at the publication, so it cannot see that a filter has held a change back. The wait
plus the latency is the *reaction time*.

A wait starts with the first sample of an unbroken series that is at least one error bound from the
published value. A value that returns by itself needs no update, and a refresh reports no change, so
neither has a wait. A sample that crosses an alarm threshold is critical, and is published at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import NEVER
from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric, Priority
from priomon_results.measure.dissemination import Integers, metric_crosses_alarm, priorities_of
from priomon_results.measure.latency import Floats
from priomon_results.measure.staleness import Publications, to_positions

Sample = tuple[int, int, int, Sequence[float]]
"""The time (ns), the node, its newest version before the sample, and one value per metric."""


class WaitTracker:
    """Records the waits of the updates that the nodes in `origins` publish."""

    def __init__(self, origins: Sequence[int], nodes: int, metrics: Sequence[Metric]) -> None:
        count = len(origins)
        self._metrics = metrics
        self._priorities = priorities_of(metrics)
        self._origins: Integers = np.array(origins, np.int64)
        self._row_of: Integers = np.full(nodes, -1)
        self._row_of[self._origins] = np.arange(count)
        self._newest: Integers = np.zeros(count, np.int64)
        # [origins, versions, metrics], for the value that a version published: the time of the
        # last sample within its bound, and of the first sample after that one.
        self._inside_at: Integers = np.zeros((count, 0, len(metrics)), np.int64)
        self._left_at: Integers = np.zeros((count, 0, len(metrics)), np.int64)
        self._published_at: Integers = np.zeros((count, 0), np.int64)
        # [origins, versions, priorities]: the longest wait (s) of the update's changes, or NaN.
        self._waits: Floats = np.zeros((count, 0, len(Priority)))

    def update(self, samples: Sequence[Sample], publications: Publications) -> None:
        """Process the samples and the publications since the last call."""
        self._reserve(publications.times.shape[1])
        if tracked := [sample for sample in samples if self._row_of[sample[1]] >= 0]:
            self._add_samples(tracked, publications)
        self._add_updates(publications)

    def drop(self, origin: int) -> None:
        """Stop tracking a restarted node, whose versions start at 1 again."""
        self._row_of[origin] = -1

    def waits(self, origins: Integers, versions: Integers) -> dict[Priority, Floats]:
        """Return the updates' waits (s) by priority: NaN if an update has no such change."""
        cells = (self._row_of[origins] * self._waits.shape[1] + versions) * len(Priority)
        return {priority: self._waits.take(cells + priority) for priority in self._priorities}

    def unpublished(
        self, publications: Publications, live: NDArray[np.bool_], now: int
    ) -> Iterator[tuple[Priority, Floats]]:
        """Yield each metric's priority, and how long (s) its changes have been waiting at `now`."""
        origins = np.flatnonzero(live & (self._row_of >= 0))
        held = publications.last_change[origins, publications.newest[origins]]
        for index, metric in enumerate(self._metrics):
            left_at = self._left_at[self._row_of[origins], held[:, index], index]
            yield metric.priority, (now - left_at[left_at < now]) / 1e9

    def count_updates(self, priority: Priority, since: int) -> tuple[int, int]:
        """Count the updates with a change of a priority, and those with a more urgent one too."""
        has_change = ~np.isnan(self._waits[self._published_at >= since])
        has_change = has_change[has_change[:, priority]]
        return len(has_change), int(has_change[:, :priority].any(axis=1).sum())

    def _reserve(self, versions: int) -> None:
        if (extra := versions - self._waits.shape[1]) > 0:
            padding = ((0, 0), (0, extra), (0, 0))
            self._inside_at = np.pad(self._inside_at, padding)
            self._left_at = np.pad(self._left_at, padding, constant_values=NEVER)
            self._published_at = np.pad(self._published_at, padding[:2])
            self._waits = np.pad(self._waits, padding, constant_values=np.nan)

    def _add_samples(self, samples: Sequence[Sample], publications: Publications) -> None:
        times, origins, versions, values = map(np.array, zip(*samples, strict=True))
        positions = np.column_stack([*map(to_positions, self._metrics, values.T)])
        held = publications.last_change[origins, versions]
        levels = publications.levels[origins, versions]
        is_known = (held > 0) & (levels < ABSENT) & np.isfinite(values)
        is_outside = is_known & (np.abs(positions - levels / STEPS_PER_BOUND) >= 1)

        cells = (self._row_of[origins, None], held, np.arange(len(self._metrics)))
        times = times[:, None]
        np.maximum.at(self._inside_at, cells, np.where(is_outside, 0, times))
        inside_at, left_at = self._inside_at[cells], self._left_at[cells]
        self._left_at[cells] = np.where(left_at > inside_at, left_at, NEVER)
        np.minimum.at(self._left_at, cells, np.where(times > inside_at, times, NEVER))

    def _add_updates(self, publications: Publications) -> None:
        newest = np.where(self._row_of >= 0, publications.newest, 0)[self._origins]
        rows, versions = expand_versions(self._newest, newest)
        self._newest = newest
        if not len(rows):
            return
        origins = self._origins[rows]
        published_at = self._published_at[rows, versions] = publications.times[origins, versions]
        replaced = publications.last_change[origins, versions - 1]
        left_at = self._left_at[rows[:, None], replaced, np.arange(len(self._metrics))]
        has_changed = publications.last_change[origins, versions] == versions[:, None]
        waited = np.maximum(published_at[:, None] - left_at, 0) / 1e9
        waited[~has_changed | (left_at == NEVER)] = np.nan

        waits = np.full((len(Priority), len(rows)), np.nan)
        for index, metric in enumerate(self._metrics):
            if metric.alarm is not None:
                is_alarm = metric_crosses_alarm(publications, metric, index, origins, versions)
                waits[Priority.CRITICAL, is_alarm] = 0.0
                waited[is_alarm, index] = np.nan
            waits[metric.priority] = np.fmax(waits[metric.priority], waited[:, index])
        self._waits[rows, versions] = waits.T


def expand_versions(before: Integers, after: Integers) -> tuple[Integers, Integers]:
    """Return the index i and the version, for each version above `before[i]` up to `after[i]`."""
    counts = np.maximum(after - before, 0)
    indexes = np.repeat(np.arange(len(counts)), counts)
    return indexes, (after - counts.cumsum())[indexes] + np.arange(1, len(indexes) + 1)
