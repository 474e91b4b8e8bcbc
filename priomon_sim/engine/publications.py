"""Every publication of every origin in a simulated cluster, kept once for all observers.

Knowledge has no gaps, so the version that an observer holds of an origin names all the values it
holds. The ledger keeps them in tables [origin, version, metric], where version 0 stands for
"nothing known". numpy and the core's loops see the same memory.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np

from priomon_core.errors import VersionOverflowError
from priomon_core.filter import Change
from priomon_core.identity import Identity
from priomon_core.messages import introduction_overhead
from priomon_core.metrics import Metric, Priority
from priomon_core.table import (
    AGE_BYTES,
    MAX_VERSION,
    LongRow,
    Row,
    Values,
    level_size,
    long_row_of,
    row_of,
)
from priomon_sim.engine.clock import Clock

INITIAL_VERSIONS = 32


class PublicationLog(Values):
    """The publications of `identities`, which are in the order of their keys; `newest[origin]` is
    the number of its publications.

    `younger` is as in `Values`. Times are those of `clock`, if there is one, because a node's own
    clock may run at another rate.

    Tables: `times` int64 [origins, depth] (ns of the sample), and [origins, depth, metrics]
    `last_change` int32 (the version at which a metric last changed) and `levels` int64.
    """

    def __init__(
        self,
        identities: Sequence[Identity],
        metrics: Sequence[Metric],
        younger: Sequence[int] | None = None,
        clock: Clock | None = None,
    ) -> None:
        super().__init__(len(metrics), depth=0, step=1)
        count = len(identities)
        self.priority = row_of([int(metric.priority) for metric in metrics] * count)
        self.has_critical = any(metric.priority == Priority.CRITICAL for metric in metrics)
        self.identities = tuple(identities)
        self.declared = tuple(metrics)
        self.newest: Any = np.zeros(count, np.int64)
        self._newest = LongRow(count, self.newest)
        if younger is not None:
            self.younger = row_of(younger)
            self.older = row_of([-1] * count)
            for slot, heir in enumerate(younger):
                if heir >= 0:
                    self.older[heir] = slot
        self._agenda = None if clock is None else clock.event_queue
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
        self._alarmed = [None if metric.alarm is None else metric for metric in metrics]
        self._widths: Any = np.zeros((count, 0, self.metrics), np.int32)
        self.recent = Row(4 * count)
        self._deepen(INITIAL_VERSIONS)

    def find(self, key: int) -> int | None:
        """See `Values.find`."""
        return self._slots.get(key)

    def publish(self, slot: int, version: int, changes: Sequence[Change], now: int) -> None:
        """See `Values.publish`. Raises `VersionOverflowError` past the largest version of a row."""
        if version > MAX_VERSION:
            raise VersionOverflowError(
                f"{self.identities[slot].name} published more than {MAX_VERSION} times"
            )
        if version >= self.depth:
            self._deepen(self.depth // 2)
        line = slot * self.depth + version
        self._newest.cells[slot] = version
        self.published.cells[line] = self.time(now)
        at = line * self.metrics
        changed, width, levels = self.changed.cells, self.width.cells, self._levels.cells
        for cell in range(at, at + self.metrics):
            changed[cell] = changed[cell - self.metrics]
            width[cell] = width[cell - self.metrics]
            levels[cell] = levels[cell - self.metrics]
        total = 0
        self.crossed.cells[line] = self.crossed.cells[line - 1]
        for metric, level in changes:
            size = level_size(level)
            alarmed = self._alarmed[metric]
            if alarmed is not None and alarmed.is_above(levels[at + metric]) != alarmed.is_above(
                level
            ):
                self.crossed.cells[line], self.has_crossed = version, True
            changed[at + metric] = version
            width[at + metric] = size
            levels[at + metric] = level
            total += size
        self.cache_sizes(slot, version)
        if self._may_be_uniform:
            self._compare(len(changes), AGE_BYTES + 1 + (self.metrics - 1) // 7 + total)

    def _compare(self, changes: int, size: int) -> None:
        """Note whether this publication has the size of all before; see `Values.uniform`."""
        if changes != self.metrics or (self.uniform is not None and self.uniform[0] != size):
            self._may_be_uniform, self.uniform = False, None
        elif self.uniform is None:
            self.uniform = size, self.introduction[0]

    def _deepen(self, by: int) -> None:
        """Make room for `by` more versions of every origin."""
        self.depth += by
        more = (0, by)
        self.times = np.pad(self.times, ((0, 0), more))
        self._crossings = np.pad(self._crossings, ((0, 0), more))
        self.last_change = np.pad(self.last_change, ((0, 0), more, (0, 0)))
        self.levels = np.pad(self.levels, ((0, 0), more, (0, 0)))
        self._widths = np.pad(self._widths, ((0, 0), more, (0, 0)))
        self.published = LongRow(self.times.size, self.times)
        self.crossed = Row(self._crossings.size, self._crossings)
        self.changed = Row(self.last_change.size, self.last_change)
        self.width = Row(self._widths.size, self._widths)
        self._levels = LongRow(self.levels.size, self.levels)

    def store(self, slot: int, update: object, now: int, base: int | None = None) -> None:
        """Nothing to keep: the origin's publication is in the ledger already."""

    def changes(self, slot: int, since: int, version: int) -> tuple[Change, ...]:
        """See `Values.changes`."""
        changed, levels = (
            self.last_change[slot, version].tolist(),
            self.levels[slot, version].tolist(),
        )
        return tuple(
            (metric, levels[metric]) for metric in range(self.metrics) if changed[metric] > since
        )

    def time(self, now: int) -> int:
        """See `Values.time`."""
        return now if self._agenda is None else self._agenda.now

    def sampled(self, slot: int, version: int) -> Sequence[int]:
        """See `Values.sampled`."""
        times: list[int] = self.times[slot, self.last_change[slot, version]].tolist()
        return times

    def identity(self, slot: int) -> Identity:
        """See `Values.identity`."""
        return self.identities[slot]
