"""Finds the changes of a value, and how long each waits at its origin.

A *change* begins when a value is at least one error bound from the published value. It ends when
the metric is next published, and its wait plus the update's latency is the *reaction time*. If the
value returns first, the change is *missed*. A first value or a refresh is no change.
"""

from dataclasses import dataclass
from typing import NamedTuple

import numpy as np

from priomon_core.config import NEVER
from priomon_results.measure.arrays import Floats, Integers
from priomon_results.measure.fleet import Fleet, Selection
from priomon_results.measure.intervals import Interval
from priomon_results.measure.stages import Stages
from priomon_results.measure.warmup import Windows
from priomon_results.measure.windowed import WindowedSums


@dataclass(frozen=True, slots=True)
class PublishedChanges:
    """Changes, each with the update that published it and the time (ns) at which it began."""

    nodes: Integers
    versions: Integers
    metrics: Integers
    began: Integers


class ChangeCounts(NamedTuple):
    """The changes, as [groups, metrics]. A sample saw those that are `missed_by_filter`."""

    changes: Integers
    missed: Integers
    missed_by_filter: Integers

    def summary(self, selected: Selection, weights: Floats) -> dict[str, int]:
        """Return the number of selected changes. The missed shares weigh the groups."""
        cells = selected * weights[:, None]
        scale = self.changes[selected].sum() / ((self.changes * cells).sum() or 1)
        return {name: round((each * cells).sum() * scale) for name, each in self._asdict().items()}


class ChangeTracker:
    """Follows the changes of the tracked origins' values at one stage. `groups` is by track."""

    def __init__(self, fleet: Fleet, groups: Integers, windows: Windows) -> None:
        tracks, metrics = len(groups), len(fleet.metrics)
        self._groups = groups
        self._columns = np.arange(fleet.priorities.size).reshape(-1, metrics)  # of the counts
        # [tracks, metrics]: the time at which the current change began, or `NEVER`.
        self._began: Integers = np.full((tracks, metrics), NEVER)
        self._is_live = np.zeros(tracks, np.bool_)
        self._counts = [WindowedSums(windows, self._columns.size) for _ in ChangeCounts._fields]

    def advance(self, interval: Interval, stages: Stages, values: Floats) -> PublishedChanges:
        """Process the `values` of one of the `stages`, and return the changes that were sent."""
        rows = np.arange(len(values))
        is_first = np.roll(stages.is_last, 1)
        previous = np.where(is_first, rows, rows - 1)
        carried = self._began[stages.tracks[is_first]]

        is_outside = np.abs(values - stages.published) >= 1
        was_outside = is_outside[previous]
        was_outside[is_first] = carried != NEVER
        is_published = stages.published_in != stages.published_in[previous]
        goes_on = was_outside & is_outside & ~is_published

        # Copy the time at which a change began to all of its rows.
        began = np.where(is_outside, stages.starts[:, None], NEVER)
        began[is_first] = np.where(goes_on[is_first], carried, began[is_first])
        sources = np.where(goes_on & ~is_first[:, None], 0, rows[:, None])
        began = np.take_along_axis(began, np.maximum.accumulate(sources), axis=0)
        self._began[stages.tracks[stages.is_last]] = began[stages.is_last]
        self._began[interval.restarts[interval.origins]] = NEVER
        self._is_live = interval.live_next[interval.origins]

        began_before = began[previous]
        began_before[is_first] = carried
        ends = rows, metrics = np.nonzero(was_outside & ~goes_on)
        began, is_sent = began_before[ends], is_published[ends]
        was_sampled = stages.sampled_at[previous[rows]] >= began
        columns = self._columns[self._groups[stages.tracks[rows]], metrics]
        by_column = columns[:, None] == self._columns.ravel()
        selections: list[slice | Selection] = [slice(None), ~is_sent, ~is_sent & was_sampled]
        for counts, selected in zip(self._counts, selections, strict=True):
            counts.add(began[selected], by_column[selected])
        nodes, versions = interval.origins[stages.tracks[rows]], stages.published_in[ends]
        return PublishedChanges(nodes[is_sent], versions[is_sent], metrics[is_sent], began[is_sent])

    def waiting(self, group: int, metric: int, since: int) -> Integers:
        """Return when the changes that still wait at live nodes began, if not before `since`."""
        began: Integers = self._began[self._is_live & (self._groups == group), metric]
        return began.compress((began >= since) & (began != NEVER))

    def count_held(self, sampled: ChangeTracker, since: int) -> Integers:
        """Count the waiting changes that a sample has seen, as [groups, metrics]."""
        is_held = (self._began >= since) & (self._began != NEVER) & (sampled._began != NEVER)
        counts = np.zeros_like(self._columns)
        np.add.at(counts, self._groups[self._is_live], is_held[self._is_live])
        return counts

    def count(self, since: int) -> ChangeCounts:
        """Count the changes that began at or after `since` (ns), and have ended."""
        sums = [counts.since(since).astype(np.int64) for counts in self._counts]
        return ChangeCounts(*(each[self._columns] for each in sums))
