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
from priomon_core.config import NEVER
from priomon_results.measure.arrays import Integers, expand_ranges

SHARE_BITS = 24  # leaves a float enough bits to add a row's rank exactly
# The constants of the generator SplitMix64.
INCREMENT = np.uint64(0x9E3779B97F4A7C15)
MIXERS = (
    (np.uint64(30), np.uint64(0xBF58476D1CE4E5B9)),
    (np.uint64(27), np.uint64(0x94D049BB133111EB)),
)


class ReadingPlan(NamedTuple):
    """The intervals (ns) of samples and checks, and the checked `thresholds` by metric index."""

    sample_every: int
    alarm_every: int
    thresholds: Mapping[int, float]


def draw_shares(seed: int, rows: Integers) -> NDArray[np.float64]:
    """Return an independent, uniform share from 0 to below 1 for each row number."""
    bits = (rows + seed).astype(np.uint64) * INCREMENT
    for shift, factor in MIXERS:
        bits = (bits ^ (bits >> shift)) * factor
    return np.asarray((bits >> np.uint64(64 - SHARE_BITS)) / 2**SHARE_BITS)


class RowStarts:
    """The times (ns) at which one node's rows begin.

    A reading at the time `t` shows the row `(t + phase) // length`. The phase also seeds the draws.
    """

    def __init__(
        self, rows: NDArray[np.float64], length: int, phase: int, plan: ReadingPlan
    ) -> None:
        self._length, self._phase, self._plan = length, phase, plan
        self._samples = array("q", [0])
        self._gap_ends = array("q", [0])  # by sample
        self._longest_gap = plan.sample_every
        self._is_end_guessed = False
        self._checks = array("q")
        self._crossings: Integers | None = None  # by row: the crossings up to and including it
        if plan.thresholds:
            is_above = rows[:, [*plan.thresholds]] >= [*plan.thresholds.values()]
            self._crossings = (is_above != np.roll(is_above, 1, axis=0)).any(axis=1).cumsum()

    def note_sample(self, now: int) -> None:
        """Record a sample.

        Without `expect_sample`, as for a real agent, its gap is guessed to last one interval, and
        is corrected by the next sample unless that is a whole interval late.
        """
        every = self._plan.sample_every
        if now > self._samples[-1]:
            if self._is_end_guessed and now < self._gap_ends[-1] + every:
                self._end_gap(now)
            self._samples.append(now)
            self._gap_ends.append(now)
        self._gap_ends[-1], self._is_end_guessed = self._samples[-1] + every, True

    def expect_sample(self, now: int, due: int) -> None:
        """Record when the next sample is due. That counts only at the time of the last one."""
        if now == self._samples[-1]:
            self._end_gap(max(due, now))
            self._is_end_guessed = False

    def _end_gap(self, end: int) -> None:
        self._gap_ends[-1] = end
        self._longest_gap = max(self._longest_gap, end - self._samples[-1])

    def note_check(self, now: int) -> None:
        """Record a check that the node has published."""
        self._checks.append(now)

    def list_starts(self, start: int, end: int) -> tuple[int, Integers]:
        """Return the row that holds at `start`, and when the later ones begin, before `end`."""
        latest = self._samples[bisect_right(self._samples, start) - 1]
        first = bisect_left(self._samples, latest - self._longest_gap + 1)
        chosen = slice(first, bisect_right(self._samples, max(start, end - 1)))
        samples, gap_ends = np.array(self._samples[chosen]), np.array(self._gap_ends[chosen])
        next_samples = np.concatenate((samples[1:], [NEVER]))

        # A row begins at the latest when its gap ends, or when a reading shows it.
        span = np.array([samples[0], max(end, gap_ends.max())])
        first_row, stop_row = (self._find_rows(span) + 1).tolist()
        rows = np.arange(first_row, stop_row)
        grid = rows * self._length - self._phase
        closed_at = np.minimum(gap_ends, next_samples)
        starts = np.maximum(grid, closed_at[samples.searchsorted(grid) - 1])
        since, until = (bisect_left(self._checks, time) for time in (samples[0], end))
        if checks := self._checks[since:until]:
            starts = np.minimum(starts, np.append(checks, NEVER)[np.searchsorted(checks, grid)])

        gaps, drawn_rows, drawn = self._draw_starts(samples, gap_ends)
        is_kept = drawn <= next_samples[gaps]
        np.minimum.at(starts, drawn_rows[is_kept] - first_row, drawn[is_kept])
        starts = np.minimum.accumulate((starts - rows)[::-1])[::-1] + rows  # keeps them rising
        low, high = starts.searchsorted([start + 1, end]).tolist()
        return first_row - 1 + low, starts[low:high]

    def _find_rows(self, times: Integers) -> Integers:
        return (times + self._phase) // self._length

    def _draw_starts(self, begins: Integers, ends: Integers) -> tuple[Integers, Integers, Integers]:
        """Return the gap, the number and a random start of each row in some gaps."""
        gaps = np.arange(len(begins))
        if self._crossings is not None:
            gaps, begins, ends = self._divide_gaps(begins, ends, self._crossings)
        before, after = self._find_rows(begins), self._find_rows(ends)
        parts, rows = expand_ranges(before + 1, after + 1)
        begins, before = begins[parts], before[parts]
        spacings = (ends[parts] - begins) / (after[parts] - before)
        offsets = (rows - before - 1 + draw_shares(self._phase, before)) * spacings
        return gaps[parts], rows, begins + 1 + offsets.astype(np.int64)

    def _divide_gaps(
        self, begins: Integers, ends: Integers, crossings: Integers
    ) -> tuple[Integers, Integers, Integers]:
        """Divide the gaps in which a check can publish. Return each part's gap, begin and end."""
        sample_every, alarm_every, _ = self._plan
        followed = 0  # the time after a crossing in which checks publish other changes too
        if sample_every > CHECK_WINDOW_NS:
            followed = FOLLOWED_SAMPLES * sample_every + CHECK_WINDOW_NS
        laps, rows = np.divmod(self._find_rows(np.stack([begins - followed, ends])), len(crossings))
        earlier, later = laps * crossings[-1] + crossings[rows]
        lengths = np.where(later > earlier, alarm_every, self._longest_gap)
        gaps, ranks = expand_ranges(np.zeros_like(begins), -((begins - ends) // lengths))
        begins = begins[gaps] + ranks * lengths[gaps]
        return gaps, begins, np.minimum(begins + lengths[gaps], ends[gaps])
