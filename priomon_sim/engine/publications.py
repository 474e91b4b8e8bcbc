"""A log of all values published in a simulated cluster, stored once and shared by all nodes.

A node that has version v of an origin also has all of the origin's earlier changes, so the version
number alone determines the values that the node sees. The log keeps the values in tables indexed by
[origin, version, metric], where version 0 means "nothing known". numpy and the core's compiled
loops share this memory.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence
from typing import Any

import numpy as np

from priomon_core.errors import VersionOverflowError
from priomon_core.filter import Change
from priomon_core.metrics import Metric, Priority
from priomon_core.state.follow_ups import FollowUps
from priomon_core.state.identity import Identity
from priomon_core.state.messages import introduction_overhead
from priomon_core.state.table import (
    AGE_BYTES,
    MAX_VERSION,
    LongRow,
    Row,
    Values,
    long_row_of,
    row_of,
)
from priomon_sim.engine.clock import Clock

INITIAL_VERSIONS = 9  # a power of two would map the origins' rows to the same lines of the cache


class PublicationLog(Values):
    """Every version published by the origins in `identities`, which must be sorted by key.

    `younger` links the generations of a node, as in `Values`. If `clock` is given, it supplies
    all timestamps, because a node's own clock may be skewed. `metrics_by_slot` has the `metrics`
    with each origin's own priorities.

    - `newest`: int64 [origins], the latest version.
    - `times`: int64 [origins, depth], the time of each sample in ns.
    - `last_change`: int32 [origins, depth, metrics], the version that last changed each metric.
    - `levels`: int64 [origins, depth, metrics], the quantised values.
    - `on_alarm`: if set, it is called with the slot and version when a value crosses a threshold.
    """

    def __init__(
        self,
        identities: Sequence[Identity],
        metrics: Sequence[Metric],
        younger: Sequence[int] | None = None,
        clock: Clock | None = None,
        metrics_by_slot: Sequence[Sequence[Metric]] = (),
    ) -> None:
        super().__init__(len(metrics), depth=0, step=1)
        count = len(identities)
        by_slot = metrics_by_slot or [metrics] * count
        priorities = [int(metric.priority) for own in by_slot for metric in own]
        self.priority = row_of(priorities)
        self.has_critical = Priority.CRITICAL in priorities
        self.identities = tuple(identities)
        self.declared = tuple(metrics)
        self.on_alarm: Callable[[int, int], None] | None = None
        self.newest: Any = np.zeros(count, np.int64)
        self._newest = LongRow(count, self.newest)
        if younger is not None:
            self.younger = row_of(younger)
            self.older = row_of([-1] * count)
            for slot, successor in enumerate(younger):
                if successor >= 0:
                    self.older[successor] = slot
        self._event_queue = None if clock is None else clock.event_queue
        self._slots = {identity.key: slot for slot, identity in enumerate(identities)}
        self.keys = long_row_of(identity.key for identity in identities)
        self.introduction = row_of(map(introduction_overhead, identities))
        self.budget = long_row_of(identity.budget for identity in identities)
        self.has_budgets = any(self.budget)
        self._may_be_uniform = len(set(self.introduction)) == 1
        self.times: Any = np.zeros((count, 0), np.int64)
        self.last_change: Any = np.zeros((count, 0, self.metrics), np.int32)
        self.levels: Any = np.zeros((count, 0, self.metrics), np.int64)
        self._crossings: Any = np.zeros((count, 0), np.int32)
        self._marks: Any = np.zeros((count, 0), np.int32)
        self.mark_index = row_of([self.metrics] * count)
        self._follow_ups = FollowUps()
        self._alarms: Any = np.zeros((count, 0), np.int32)  # `_crossings` without follow-ups
        self._alarms_by_metric: dict[tuple[int, str], list[int]] = {}  # versions, by slot and name
        self._metrics_with_alarm = [None if metric.alarm is None else metric for metric in metrics]
        self._widths: Any = np.zeros((count, 0, self.metrics), np.int32)
        self.recent = Row(16 * count)
        self.newest_crossed = Row(count)
        self._grow(INITIAL_VERSIONS)

    def find(self, key: int) -> int | None:
        """Return the index (slot) of the node with this key, or None."""
        return self._slots.get(key)

    def publish(self, slot: int, version: int, changes: Sequence[Change], now: int) -> None:
        """Append a version of an origin. Raises `VersionOverflowError` above `MAX_VERSION`."""
        if version > MAX_VERSION:
            raise VersionOverflowError(
                f"{self.identities[slot].name} published more than {MAX_VERSION} times"
            )
        if version >= self.depth:
            self._grow(self.depth // 2)
        row = slot * self.depth + version
        self._newest.cells[slot] = version
        self.published.cells[row] = self.time(now)

        # Start from a copy of the previous version.
        offset = row * self.metrics
        changed, width, levels = self.changed.cells, self.width.cells, self.level.cells
        for cell in range(offset, offset + self.metrics):
            changed[cell] = changed[cell - self.metrics]
            width[cell] = width[cell - self.metrics]
            levels[cell] = levels[cell - self.metrics]
        self.crossed.cells[row] = self.crossed.cells[row - 1]
        self._last_alarm.cells[row] = self._last_alarm.cells[row - 1]
        self.marked.cells[row] = self.marked.cells[row - 1]

        total = 0
        for metric, level in changes:
            if metric == self.metrics:
                self.set_mark(slot, version)
                continue
            cell = offset + metric
            alarm = self._metrics_with_alarm[metric]
            if alarm is not None:
                self._note_urgency(slot, version, alarm, levels[cell], level)
            self.set_level(cell, level, version)
            total += width[cell]
        self.cache_sizes(slot, version)
        if self._may_be_uniform:
            mask_bytes = 1 + (self.metrics - 1) // 7
            self._update_uniform_size(len(changes), AGE_BYTES + mask_bytes + total)

    def _note_urgency(self, slot: int, version: int, metric: Metric, old: int, new: int) -> None:
        """Record whether a change of a quantized value is a crossing or a follow-up."""
        row = slot * self.depth + version
        key, at = self.keys[slot], self.published[row]
        if metric.is_above(old) != metric.is_above(new):
            self._follow_ups.note_crossing(key, metric, new, at)
            self._last_alarm[row] = version
            self._alarms_by_metric.setdefault((slot, metric.name), [0]).append(version)
            self.crossed[row] = self.newest_crossed[slot] = version
            self.has_crossed = True
            if self.on_alarm is not None:
                self.on_alarm(slot, version)
        elif self._follow_ups.admit(key, metric, new, at):
            self.crossed[row] = self.newest_crossed[slot] = version

    def last_crossing(self, slot: int, version: int) -> int:
        """See `Values.last_crossing`."""
        crossing: int = self._last_alarm.cells[slot * self.depth + version]
        return crossing

    def last_crossing_of(self, slot: int, version: int, metric: int) -> int:
        """See `Values.last_crossing_of`."""
        versions = self._alarms_by_metric.get((slot, self.declared[metric].name), [0])
        return versions[bisect_right(versions, version) - 1]

    def set_period(self, period: int) -> None:
        """See `Values.set_period`."""
        self._follow_ups.period = period

    def _update_uniform_size(self, changes: int, size: int) -> None:
        """Track whether all publications so far have the same size; see `Values.uniform`."""
        is_whole = changes == self.metrics and not self.has_marks
        if not is_whole or (self.uniform is not None and self.uniform[0] != size):
            self._may_be_uniform = False
            self.uniform = None
        elif self.uniform is None:
            self.uniform = size, self.introduction[0]

    def _grow(self, extra: int) -> None:
        """Make room for `extra` more versions of every origin."""
        self.depth += extra
        padding = (0, extra)
        self.times = np.pad(self.times, ((0, 0), padding))
        self._crossings = np.pad(self._crossings, ((0, 0), padding))
        self._marks = np.pad(self._marks, ((0, 0), padding))
        self._alarms = np.pad(self._alarms, ((0, 0), padding))
        self.last_change = np.pad(self.last_change, ((0, 0), padding, (0, 0)))
        self.levels = np.pad(self.levels, ((0, 0), padding, (0, 0)))
        self._widths = np.pad(self._widths, ((0, 0), padding, (0, 0)))
        self.published = LongRow(self.times.size, self.times)
        self.crossed = Row(self._crossings.size, self._crossings)
        self.marked = Row(self._marks.size, self._marks)
        self._last_alarm = Row(self._alarms.size, self._alarms)
        self.changed = Row(self.last_change.size, self.last_change)
        self.width = Row(self._widths.size, self._widths)
        self.level = LongRow(self.levels.size, self.levels)

    def store(self, slot: int, update: object, now: int, base: int | None = None) -> None:
        """Do nothing, because the publishing node has already put the update in this shared log."""

    def time(self, now: int) -> int:
        """Return the simulation time, or the node's time `now` if the log has no clock."""
        return now if self._event_queue is None else self._event_queue.now

    def sampled(self, slot: int, version: int) -> Sequence[int]:
        """Return the time (ns) at which each value of a version was sampled."""
        times: list[int] = self.times[slot, self.last_change[slot, version]].tolist()
        return times

    def identity(self, slot: int) -> Identity:
        """Return the `Identity` (name, generation and address) of the node at index `slot`."""
        return self.identities[slot]
