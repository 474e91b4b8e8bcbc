"""Lines up the stages of a value at its origin: the true value, its sample, and its publication.

Each stage is a step function of time. Merging their steps gives rows during which all three are
constant, so measures can be integrated exactly. Without a workload, the samples stand in for the
true values.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Protocol

import numpy as np

from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric
from priomon_results.measure.arrays import Booleans, Floats, Integers, expand_ranges
from priomon_results.measure.intervals import Interval
from priomon_results.measure.staleness import Publications, to_positions


class Workload(Protocol):
    """The values that the machines really have. They change at most about every `step` ns."""

    step: int

    def steps(self, node: int, start: int, end: int) -> tuple[Integers, Floats]:
        """Return the times from `start` to before `end` at which rows begin, and those rows."""


@dataclass(frozen=True, slots=True)
class SortKeys:
    """Packs a track and a time from `start` to `end` (ns) into one integer.

    The keys are even. A publication adds 1, so that it follows a sample with the same time.
    """

    start: int
    end: int

    def pack(self, tracks: Integers, times: Integers) -> Integers:
        """Return the key of each track and time."""
        return 2 * (tracks * (self.end - self.start + 1) + (times - self.start))

    def unpack(self, keys: Integers) -> tuple[Integers, Integers]:
        """Return the tracks and the times."""
        tracks, elapsed = np.divmod(keys // 2, self.end - self.start + 1)
        return tracks, elapsed + self.start


@dataclass(frozen=True, slots=True, kw_only=True)
class Stages:
    """The values of the tracked origins in one interval, in rows that are sorted by track and time.

    `true`, `sampled` and `published` have a column per metric. They are in multiples of the error
    bound, and NaN where there is no value.
    """

    tracks: Integers
    starts: Integers  # ns
    ends: Integers  # ns
    is_last: Booleans  # of its track
    true_in_units: Floats
    true: Floats
    sampled: Floats
    sampled_at: Integers
    published: Floats
    published_in: Integers  # [rows, metrics]: the version that published the value
    keys: Integers
    packing: SortKeys

    def rows_at(self, tracks: Integers, times: Integers) -> Integers:
        """Return the row that holds for each track and time."""
        return self.keys.searchsorted(self.packing.pack(tracks, times) + 1, "right") - 1


class StageTracker:
    """Builds the `Stages` of consecutive intervals.

    A paused node's machine goes on. Its rows for the pause come with the interval that ends it.
    """

    def __init__(self, tracks: int, metrics: Sequence[Metric], workload: Workload | None) -> None:
        self._metrics = metrics
        self._workload = workload
        # By track: the time up to which there have been rows, and the state at that time.
        self._done_until: Integers = np.zeros(tracks, np.int64)
        self._versions: Integers = np.zeros(tracks, np.int64)
        self._samples: Floats = np.full((tracks, len(metrics)), np.nan)
        self._sampled_at: Integers = np.zeros(tracks, np.int64)

    def advance(self, interval: Interval, edges: Integers) -> Stages:
        """Return the rows up to the end of an interval. No row crosses any of the `edges` (ns)."""
        is_running = interval.live | (interval.live_next & ~interval.restarts)
        active = np.flatnonzero(is_running[interval.origins])
        packing = SortKeys(int(self._done_until[active].min(initial=interval.start)), interval.end)

        def pack(tracks: Integers, times: Integers) -> Integers:
            # Real agents take their snapshots late, so an event can be just outside the interval.
            return packing.pack(tracks, times.clip(self._done_until[tracks], interval.end))

        tracks, sample_times, samples = self._list_samples(interval, active)
        sample_keys = pack(tracks, sample_times)
        true_keys, true_values = sample_keys, samples
        if self._workload is not None and len(active):
            tracks, times, true_values = self._list_true_values(self._workload, interval, active)
            true_keys = pack(tracks, times)
        tracks, times, versions = self._list_versions(interval, active)
        is_new = versions > self._versions[tracks]
        version_keys = pack(tracks, times * is_new) + is_new
        edge_keys = pack(active[:, None], edges[None, :]).ravel()

        keys = np.sort(np.concatenate([true_keys, sample_keys, version_keys, edge_keys]))
        keys = keys[np.diff(keys, prepend=-1) > 0]
        tracks, starts = packing.unpack(keys)
        is_last = np.diff(tracks, append=-1) != 0
        true_values = true_values[_latest(true_keys, keys)]
        sample_of_row = _latest(sample_keys, keys)
        versions = versions[_latest(version_keys, keys)]
        slots = interval.slots[interval.origins[tracks]]

        self._done_until[active] = interval.end
        self._versions[active] = versions[is_last]
        self._samples[active] = samples[sample_of_row[is_last]]
        self._sampled_at[active] = np.minimum(sample_times[sample_of_row[is_last]], interval.end)
        restarts = interval.restarts[interval.origins]
        self._done_until[restarts] = interval.end
        self._versions[restarts] = 0
        self._samples[restarts] = np.nan
        return Stages(
            tracks=tracks,
            starts=starts,
            ends=np.where(is_last, interval.end, np.roll(starts, -1)),
            is_last=is_last,
            true_in_units=true_values,
            true=self._to_positions(true_values),
            sampled=self._to_positions(samples)[sample_of_row],
            sampled_at=sample_times[sample_of_row],
            published=published_positions(interval.publications, slots, versions),
            published_in=interval.publications.last_change[slots, versions].astype(np.int64),
            keys=keys,
            packing=packing,
        )

    # Each of these returns the tracks, times and values of one stage, with its state at the start.

    def _list_samples(
        self, interval: Interval, active: Integers
    ) -> tuple[Integers, Integers, Floats]:
        track_of = dict(zip(interval.origins[active].tolist(), active.tolist(), strict=True))
        samples = [sample for sample in interval.samples if sample[1] in track_of]
        times, nodes, _, rows = zip(*samples, strict=True) if samples else [()] * 4
        values = np.fromiter(chain.from_iterable(rows), np.float64).reshape(-1, len(self._metrics))
        return (
            np.append(active, np.fromiter(map(track_of.get, nodes), np.int64)),
            np.append(self._sampled_at[active], np.fromiter(times, np.int64)),
            np.concatenate([self._samples[active], values]),
        )

    def _list_true_values(
        self, workload: Workload, interval: Interval, active: Integers
    ) -> tuple[Integers, Integers, Floats]:
        nodes, starts = interval.origins[active].tolist(), self._done_until[active].tolist()
        ends = [interval.end + 1] * len(active)
        times, values = zip(*map(workload.steps, nodes, starts, ends, strict=True), strict=True)
        return active.repeat([*map(len, times)]), np.concatenate(times), np.concatenate(values)

    def _list_versions(
        self, interval: Interval, active: Integers
    ) -> tuple[Integers, Integers, Integers]:
        nodes = interval.origins[active]
        indexes, versions = expand_ranges(self._versions[active], interval.newest[nodes] + 1)
        times = interval.publications.times[interval.slots[nodes[indexes]], versions]
        return active[indexes], times, versions

    def _to_positions(self, values: Floats) -> Floats:
        measured = np.where(np.isfinite(values), values, np.nan)
        return np.column_stack([*map(to_positions, self._metrics, measured.T, strict=True)])


def published_positions(publications: Publications, slots: Integers, versions: Integers) -> Floats:
    """Return the values of some versions in multiples of the error bound, or NaN for no value."""
    levels = publications.levels[slots, versions]
    has_value = (publications.last_change[slots, versions] > 0) & (levels < ABSENT)
    return np.where(has_value, levels / STEPS_PER_BOUND, np.nan)


def _latest(keys: Integers, wanted: Integers) -> Integers:
    """Return the index of the last of the greatest `keys` that do not exceed each `wanted` key."""
    order = np.argsort(keys, kind="stable")
    return order[keys[order].searchsorted(wanted, "right") - 1]
