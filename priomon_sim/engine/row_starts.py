"""Decides at which moment between two of a node's readings each row of its workload begins.

Nodes read their rows on a regular grid. If the rows also began on that grid, all changes of a node
would wait equally long for a sample, whereas a real machine changes at any time. So each sample
opens a *gap* that lasts until the next sample is due, and the row which that sample will show
begins at a random moment of the gap. No node can tell the difference. Several rows in a gap are
evenly spaced. If a check could publish one of them, the checks divide the gap into shorter ones.

Measures are computed during the run, so a reading that is not on time must not change the past.
While a sample is overdue, as on a paused node, rows begin on their grid. A reading that comes early
makes its row begin at once, or else shows a row that has just ended.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Mapping
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_core.alarm_checks import CHECK_WINDOW_NS, FOLLOWED_SAMPLES
from priomon_sim.network.rng import child_state


class ReadingPlan(NamedTuple):
    """The intervals (ns) of samples and checks, and the checked `thresholds` by metric index."""

    sample_every: int
    alarm_every: int
    thresholds: Mapping[int, float]


def draw_share(key: int) -> float:
    """Return an independent, uniform share from 0 to below 1 for each key.

    It has only 24 bits, so that a float can hold its sum with a row's rank exactly.
    """
    return (child_state(0, key - 1) >> 40) / 2.0**24


class RowStarts:
    """The times (ns) at which one node's rows begin.

    A reading at the time `t` shows the row `(t + phase) // length`. The phase also seeds the draws.
    """

    def __init__(
        self, rows: NDArray[np.float64], length: int, phase: int, plan: ReadingPlan
    ) -> None:
        self._length, self._phase = length, phase
        self._sample_every, self._alarm_every = plan.sample_every, plan.alarm_every
        self._starts = array("q", [0] * (1 + phase // length))  # by row, up to the gap's end
        self._sampled_at = 0
        self._is_end_guessed = False
        self._checks: list[int] = []  # those that were published in the gap
        self._crossings = array("q")  # by row: the crossings up to and including it
        if plan.thresholds:
            is_above = rows[:, [*plan.thresholds]] >= [*plan.thresholds.values()]
            crosses = (is_above != np.roll(is_above, 1, axis=0)).any(axis=1)
            self._crossings.frombytes(crosses.cumsum(dtype=np.int64).tobytes())
        self._followed = 0  # the time after a crossing in which checks publish other changes too
        if plan.sample_every > CHECK_WINDOW_NS:
            self._followed = FOLLOWED_SAMPLES * plan.sample_every + CHECK_WINDOW_NS

    def note_sample(self, now: int) -> None:
        """Record a sample.

        Without `expect_sample`, as for a real agent, its gap is guessed to last one interval, and
        is corrected by the next sample unless that is a whole interval late.
        """
        if now < self._sampled_at:  # the clock of a real agent has been corrected
            return
        if self._is_end_guessed and now - self._sampled_at < 2 * self._sample_every:
            self._draw_gap(now)
            for check in self._checks:
                self._begin_by(check)
        self._begin_by(now)
        self._checks.clear()
        self._sampled_at, self._is_end_guessed = now, True
        self._draw_gap(now + self._sample_every)

    def expect_sample(self, now: int, due: int) -> None:
        """Record when the next sample is due. That counts only at the time of the last one."""
        if now == self._sampled_at:
            if not (self._is_end_guessed and due == now + self._sample_every):
                self._draw_gap(due)
            self._is_end_guessed = False

    def note_check(self, now: int) -> None:
        """Record a check that the node has published."""
        self._checks.append(now)
        self._begin_by(now)

    def list_starts(self, start: int, end: int) -> tuple[int, NDArray[np.int64]]:
        """Return the row that holds at `start`, and when the later ones begin, before `end`."""
        self._extend_on_grid(end)
        following = bisect_right(self._starts, start, 1)  # row 0 holds before the run too
        return following - 1, np.array(self._starts[following : bisect_left(self._starts, end)])

    def _find_row(self, time: int) -> int:
        return (time + self._phase) // self._length

    def _extend_on_grid(self, until: int) -> None:
        for row in range(len(self._starts), self._find_row(until) + 1):
            self._starts.append(row * self._length - self._phase)

    def _begin_by(self, time: int) -> None:
        """Make sure that the row which a reading shows has begun, and so have the earlier ones."""
        self._extend_on_grid(time)
        row = self._find_row(time)
        while row and self._starts[row] > time:
            self._starts[row] = time
            row, time = row - 1, time - 1

    def _draw_gap(self, end: int) -> None:
        """Draw the starts of the rows from the last sample until `end`, in place of any others."""
        begin = self._sampled_at
        while self._starts[-1] > begin:
            self._starts.pop()
        since = begin - self._followed
        if self._crossings and self._count_crossings(end) > self._count_crossings(since):
            while begin + self._alarm_every < end:
                self._draw_rows(begin, begin + self._alarm_every)
                begin += self._alarm_every
        self._draw_rows(begin, end)

    def _count_crossings(self, until: int) -> int:
        laps, row = divmod(self._find_row(max(until, 0)), len(self._crossings))
        return laps * self._crossings[-1] + self._crossings[row]

    def _draw_rows(self, begin: int, end: int) -> None:
        before, last = self._find_row(begin), self._find_row(end)
        share = draw_share(self._phase + before)
        for row in range(len(self._starts), last + 1):
            spacing = (end - begin) / (last - before)
            self._starts.append(begin + 1 + int((row - before - 1 + share) * spacing))
