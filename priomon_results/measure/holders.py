"""Counts the observers that hold each version over time, and integrates their lag.

The lag and the error of an (observer, origin) pair depend only on the version that the observer
holds. They are therefore computed once per version, and weighted by its number of holders.
"""

from collections.abc import Iterator
from itertools import pairwise

import numpy as np

from priomon_core.config import NEVER
from priomon_results.measure.arrays import Floats, Integers, expand_ranges, number_distinct
from priomon_results.measure.intervals import (
    OBSERVER,
    ORIGIN,
    Interval,
)
from priomon_results.measure.stages import Stages
from priomon_results.stats.histogram import Histogram


class Holders:
    """The versions of the live tracked origins that other live nodes hold during an interval.

    The attributes `slots` and `versions` list those versions, which are referred to by their index.
    """

    def __init__(self, interval: Interval) -> None:
        live, origins = interval.live, interval.origins
        arrivals = interval.arrivals
        counts = (live & (interval.tracks >= 0))[arrivals[:, ORIGIN]] & live[arrivals[:, OBSERVER]]
        times, _, nodes, before, after = arrivals.T if counts.all() else arrivals.T[:, counts]
        tracks = interval.tracks[nodes]
        is_pair = live[:, None] & live[origins]
        is_pair[origins, np.arange(len(origins))] = False

        # Number all versions of all tracks, and then only those that are held.
        sizes = interval.newest[origins] + 1
        offsets = sizes.cumsum() - sizes
        keys = (interval.held + offsets)[is_pair], offsets[tracks] + before, offsets[tracks] + after
        held, indexes = number_distinct(np.concatenate(keys))
        at_start, lost, gained = np.split(indexes, [len(keys[0]), len(keys[0]) + len(times)])

        self._interval = interval
        self._tracks = offsets.searchsorted(held, "right") - 1
        self.slots: Integers = interval.slots[origins[self._tracks]]
        self.versions: Integers = held - offsets[self._tracks]
        self._at_start = np.bincount(at_start, minlength=len(held))
        # At each of these times, one version loses a holder and another gains one.
        self._times, self._lost, self._gained = times.copy(), lost, gained

    def _net_gain(self, arrivals: slice) -> Integers:
        gained = np.bincount(self._gained[arrivals], minlength=len(self.versions))
        return gained - np.bincount(self._lost[arrivals], minlength=len(self.versions))

    def lags(self, edges: Integers, weights: Floats) -> Iterator[tuple[int, Histogram]]:
        """Cut the interval at `edges` (ns), and yield the start and the lags (s) of each part.

        `weights` has the weight of each track.
        """
        weights = weights[self._tracks]
        interval, publications = self._interval, self._interval.publications
        is_old = self.versions < publications.newest[self.slots]
        next_times = publications.times[self.slots, self.versions + is_old]
        replaced_at = np.where(is_old, next_times, NEVER)
        parts = pairwise([interval.start, *edges.tolist(), interval.end])
        cuts = pairwise([0, *self._times.searchsorted(edges).tolist(), len(self._times)])
        at_end = self._at_start
        for (start, end), cut in zip(parts, cuts, strict=True):
            part = slice(*cut)
            at_start, at_end = at_end, at_end + self._net_gain(part)
            times = self._times[part]
            moved = weights[self._gained[part]]
            lags = [
                start - replaced_at,
                times - replaced_at[self._gained[part]],
                times - replaced_at[self._lost[part]],
                end - replaced_at,
            ]
            histogram = Histogram()
            histogram.add_spans(
                np.concatenate(lags) / 1e9,
                np.concatenate([-at_start * weights, -moved, moved, at_end * weights]),
                float((at_start * weights).sum()) * (end - start) / 1e9,
            )
            yield start, histogram

    def overlap(self, stages: Stages) -> tuple[Integers, Integers, Floats]:
        """Return for how long each version is held during each row of `stages`.

        The result has the indexes of versions, the rows, and the time (ns) summed over the holders.
        """
        interval, times = self._interval, self._times
        at_end = self._at_start + self._net_gain(slice(None))
        start_rows = stages.rows_at(self._tracks, np.array(interval.start))
        end_rows = stages.rows_at(self._tracks, np.array(interval.end))
        arrival_rows = stages.rows_at(self._tracks[self._gained], times)

        # Each version gets a cell for each row from its first holder to its last.
        first = np.where(self._at_start, start_rows, end_rows)
        last = np.where(at_end, end_rows, start_rows)
        np.minimum.at(first, self._gained, arrival_rows)
        np.maximum.at(last, self._lost, arrival_rows)
        indexes, rows = expand_ranges(first, last + 1)
        offsets = (last + 1 - first).cumsum() - last - 1
        gains, losses = offsets[self._gained] + arrival_rows, offsets[self._lost] + arrival_rows

        def net(weights: Integers | None = None) -> Floats:
            gained = np.bincount(gains, weights, len(rows)).astype(np.float64)
            return gained - np.bincount(losses, weights, len(rows))

        # Count the holders at the end of each cell, and correct for those that came or went in it.
        steps = net()
        steps[offsets + first] += self._at_start - np.append(0, at_end)[:-1]
        durations = steps.cumsum() * (stages.ends - stages.starts)[rows]
        durations -= net(times - stages.starts[arrival_rows])
        return indexes[durations > 0], rows[durations > 0], durations[durations > 0]
