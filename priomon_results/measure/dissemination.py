"""Measures dissemination time: how long an update takes to reach 50%, 99% and 100% of the nodes.

A node has an update once it has that version or a newer one. Only live nodes other than the origin
count.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import ABSENT, Metric, Priority
from priomon_results.measure.staleness import Publications, Versions
from priomon_results.stats.histogram import Histogram
from priomon_results.stats.quantiles import (
    finite_or_none,
    kaplan_meier_weights,
    median,
    percentiles,
)

SHARES = (0.5, 0.99, 1.0)

Integers = NDArray[np.int64]
Arrivals = NDArray[np.int64]
"""Rows of (time in ns, observer, origin, old version, new version), in time order."""


@dataclass(slots=True)
class TrackedUpdate:
    """The dissemination times of one update, which was published at `published_at` (ns).

    In the field `reached`, element i is the number of seconds until the fraction `SHARES[i]` of the
    nodes had the update, or NaN if that never happened.
    """

    origin: int
    version: int
    published_at: int
    reached: list[float]


class DisseminationTracker:
    """Tracks how quickly each update from the nodes in `origins` spreads through the cluster.

    If the caller supplies the arrivals between two snapshots, times are exact. Otherwise they are
    rounded up to the next snapshot.

    The attribute `first_contact` has the seconds that the first update of the first origin took to
    reach each node. The attribute `lags` is the time-weighted lag distribution since the last
    `take_lags()`. That attribute is None without arrivals, or after a call to `drop`.
    """

    def __init__(self, origins: Sequence[int], nodes: int) -> None:
        self.origins = list(origins)
        self.first_contact: NDArray[np.float64] = np.full(nodes, math.nan)
        self.lags: Histogram | None = None
        self._first_origin = self.origins[0]
        # The updates of each origin. Version 1 is at index 0.
        self._updates: dict[int, list[TrackedUpdate]] = {origin: [] for origin in self.origins}
        # [origins]: the newest version that has an entry in `_updates`.
        self._newest_tracked: NDArray[np.int64] = np.zeros(nodes, np.int64)
        # [shares, origins]: the newest version that has reached each share of the nodes.
        self._reached: NDArray[np.int64] = np.zeros((len(SHARES), nodes), np.int64)

        # The state at the previous snapshot, which the next arrivals build on.
        self._last_time = 0
        self._last_live: NDArray[np.bool_] = np.ones(nodes, np.bool_)
        self._last_origins: NDArray[np.int64] = np.zeros(0, np.int64)
        # [tracked origins, live nodes]: the versions that the live nodes had, sorted.
        self._last_versions: NDArray[np.int64] = np.zeros((0, nodes), np.int64)
        # [tracked origins]: each origin's own version, or 0 if it was down.
        self._last_own_versions: NDArray[np.int64] = np.zeros(0, np.int64)

    def update(
        self,
        versions: Versions,
        newest: NDArray[np.int64],
        times: NDArray[np.int64],
        live: NDArray[np.bool_],
        now: int,
        arrivals: Arrivals | None = None,
    ) -> None:
        """Process a snapshot taken at `now` (ns), and the `arrivals` since the previous one.

        `versions[i, j]` is the version that node i (the observer) has of the data of node j (the
        origin). `newest` and `times` are as in `Publications`. Only `live` nodes count as
        observers, but the updates of a stopped origin keep spreading. A caller that supplies
        arrivals must also call this whenever a node starts or stops.
        """
        origins = np.array(self.origins, np.int64)
        observers = np.flatnonzero(live)
        self._add_new_updates(origins, newest, times)
        tracked_versions = versions.take(origins, axis=1).astype(np.int64)
        sorted_versions = np.sort(tracked_versions.T.take(observers, axis=1))
        if arrivals is not None:
            relevant = self._last_live[arrivals[:, 1]] & (arrivals[:, 1] != arrivals[:, 2])
            arrivals = arrivals.compress(relevant, axis=0)
            self._apply_arrivals(arrivals)
            self._count_lags(arrivals, tracked_versions, newest, times, now)
            self._last_live = live
            self._last_origins = origins
            self._last_versions = sorted_versions
            self._last_own_versions = np.where(live[origins], versions[origins, origins], 0)
        self._last_time = now
        if not len(origins) or not len(observers):
            return

        # Deliveries without an exact arrival time are assigned the time of this snapshot.
        if origins[0] == self._first_origin and newest[self._first_origin]:
            is_new = (tracked_versions[observers, 0] > 0) & np.isnan(self.first_contact[observers])
            self.first_contact[observers[is_new]] = (now - int(times[self._first_origin, 1])) / 1e9
        others = len(observers) - live[origins]  # an origin does not observe itself
        allowed_behind = others - _nodes_needed(others)
        # [shares, tracked origins]: the newest version that each share of the nodes has.
        reached = np.where(others, sorted_versions[range(len(origins)), allowed_behind], 0)
        for share, column in np.argwhere(reached > self._reached[:, origins]).tolist():
            self._mark_reached(share, self.origins[column], int(reached[share, column]), now)

    def _add_new_updates(
        self, origins: NDArray[np.int64], newest: NDArray[np.int64], times: NDArray[np.int64]
    ) -> None:
        """Start tracking the versions that were published since the previous snapshot."""
        for origin in origins[newest[origins] > self._newest_tracked[origins]].tolist():
            for version in range(int(self._newest_tracked[origin]) + 1, int(newest[origin]) + 1):
                published_at = int(times[origin, version])
                update = TrackedUpdate(origin, version, published_at, [math.nan] * len(SHARES))
                self._updates[origin].append(update)
            self._newest_tracked[origin] = newest[origin]
        if newest[self._first_origin]:
            self.first_contact[self._first_origin] = 0.0  # an origin has its own update at once

    def _mark_reached(self, index: int, origin: int, version: int, now: int) -> None:
        """Record that `origin`'s updates up to `version` have reached a given share of the nodes.

        The share is `SHARES[index]`.
        """
        for update in self._updates[origin][self._reached[index, origin] : version]:
            update.reached[index] = (now - update.published_at) / 1e9
        self._reached[index, origin] = max(version, self._reached[index, origin])

    def _apply_arrivals(self, arrivals: Arrivals) -> None:
        """Use arrival times to record exactly when updates reached 50%, 99% and all nodes."""
        columns = self._index_by_node(self._last_origins)[arrivals[:, 2]]
        useful = (columns >= 0) & (arrivals[:, 4] > arrivals[:, 3])
        if not useful.any():
            return
        times, observers, origins, before, after = arrivals.compress(useful, axis=0).T
        is_first_contact = (
            (origins == self._first_origin)
            & (before == 0)
            & np.isnan(self.first_contact[observers])
        )
        if is_first_contact.any():
            delays = times[is_first_contact] - self._updates[self._first_origin][0].published_at
            self.first_contact[observers[is_first_contact]] = delays / 1e9

        # Expand each arrival into the updates that it delivers: going from version 3 to 5 delivers
        # 4 and 5. An update's key is `column * stride + version`.
        stride = max(after.max(), self._last_versions.max()) + 1
        gained = after - before
        offsets = columns[useful] * stride + after - gained.cumsum()
        keys = np.repeat(offsets, gained) + np.arange(gained.sum()) + 1

        # Group the deliveries by update. The stable sort keeps each group in time order.
        order = _stable_order(keys)
        keys = keys[order]
        delivery_times = np.repeat(times, gained)[order]
        group_starts = np.flatnonzero(np.diff(keys, prepend=-1))
        group_sizes = np.diff(group_starts, append=len(keys))
        columns, versions = np.divmod(keys[group_starts], stride)
        origins = self._last_origins[columns]

        # Count the nodes other than the origin that had each update at the previous snapshot.
        tracked_count, live_count = self._last_versions.shape
        last_keys = (self._last_versions + stride * np.arange(tracked_count)[:, None]).ravel()
        had = (columns + 1) * live_count - np.searchsorted(last_keys, keys[group_starts])
        had -= self._last_own_versions[columns] >= versions

        # If an update needed n more nodes to reach a share, its nth delivery gives the time.
        missing = _nodes_needed(live_count - self._last_live[origins]) - had
        for share, group in np.argwhere((missing > 0) & (missing <= group_sizes)).tolist():
            time = delivery_times[group_starts[group] + missing[share, group] - 1]
            self._mark_reached(share, int(origins[group]), int(versions[group]), int(time))

    def _index_by_node(self, origins: NDArray[np.int64]) -> NDArray[np.int64]:
        """Return each node's index in `origins`, or -1 for nodes that are not in it."""
        indexes = np.full(len(self._last_live), -1)
        indexes[origins] = np.arange(len(origins))
        return indexes

    def _count_lags(
        self,
        arrivals: Arrivals,
        versions: Versions,
        newest: NDArray[np.int64],
        times: NDArray[np.int64],
        now: int,
    ) -> None:
        """Add the lag of every live (observer, origin) pair since the previous snapshot to `lags`.

        Between two arrivals, an observer has one version, and its lag is the time since the next
        version was published. `versions` has one column for each tracked origin.
        """
        if len(self.origins) < len(self._updates):
            self.lags = None  # the remaining origins would be a biased sample
            return
        live = self._last_live
        tracked = np.array(self.origins)
        arrivals = arrivals.compress(live[arrivals[:, 2]], axis=0)

        # Each arrival ends an interval that began with the pair's previous arrival.
        pairs = arrivals[:, 1] * len(tracked) + self._index_by_node(tracked)[arrivals[:, 2]]
        order = _stable_order(pairs)
        pairs = pairs[order]
        ends = arrivals[:, 0][order]
        origins = arrivals[:, 2][order]
        old_versions = arrivals[:, 3][order]
        starts = np.full(len(ends), self._last_time)
        same_pair = pairs[1:] == pairs[:-1]
        starts[1:][same_pair] = ends[:-1][same_pair]

        # Each pair that is still behind has one more interval, which ends now.
        last_arrival = np.full(versions.size, self._last_time)
        last_arrival[pairs] = ends
        late = np.flatnonzero((versions < newest[tracked]) & live[:, None] & live[tracked])
        origins = np.concatenate([origins, tracked[late % len(tracked)]])
        old_versions = np.concatenate([old_versions, versions.take(late)])
        starts = np.concatenate([starts, last_arrival[late]])
        ends = np.concatenate([ends, np.full(len(late), now)])

        behind = old_versions < newest[origins]
        next_published = times[origins[behind], old_versions[behind] + 1]
        low = np.maximum(starts[behind] - next_published, 0) / 1e9
        high = np.maximum(ends[behind] - next_published, 0) / 1e9
        pair_count = int(live[tracked].sum()) * (int(live.sum()) - 1)
        self.lags = self.lags or Histogram()
        self.lags.add_spans(
            low[high > 0], high[high > 0], pair_count * (now - self._last_time) / 1e9
        )

    def take_lags(self) -> Histogram | None:
        """Return the lag histogram collected since the last call, and reset it."""
        lags, self.lags = self.lags, None
        return lags

    def drop(self, origin: int) -> None:
        """Stop tracking the updates of a restarted node, whose versions start at 1 again."""
        if origin in self.origins:
            self.origins.remove(origin)

    def updates(self, since: int = 0) -> list[TrackedUpdate]:
        """Return the updates published at or after `since` (ns), by origin and version."""
        return [
            update
            for _, tracked in sorted(self._updates.items())
            for update in tracked
            if update.published_at >= since
        ]

    def histogram(self, share: float, since: int = 0) -> Histogram:
        """Return a histogram of the times that updates took to reach `share` of the nodes.

        Updates that never reached that many nodes are omitted.
        """
        times = self._times(share, since)
        times = times[~np.isnan(times)]
        result = Histogram()
        result.add(times, np.ones(times.shape, np.int64))
        return result

    def median(self, share: float, since: int = 0) -> float:
        """Return the median time that updates took to reach `share` of the nodes.

        The result is infinite if half of the updates never reached that many nodes.
        """
        return median(self._times(share, since))

    def _times(self, share: float, since: int) -> NDArray[np.float64]:
        """Return each update's time to reach `share` of the nodes, or NaN if it has not yet."""
        index = SHARES.index(share)
        return np.array([update.reached[index] for update in self.updates(since)])


def _stable_order(numbers: NDArray[np.int64]) -> NDArray[np.intp]:
    """Return the indexes that stably sort non-negative integers.

    The integers are narrowed first, because numpy sorts 16-bit values ten times as fast.
    """
    return np.argsort(numbers.astype(np.min_scalar_type(numbers.max(initial=0))), kind="stable")


def _nodes_needed(others: int | NDArray[np.int64]) -> NDArray[np.int64]:
    """Return how many of `others` nodes make up each fraction in `SHARES`, rounded up."""
    return np.ceil(np.round(np.multiply.outer(SHARES, others), 9)).astype(np.int64)


def priorities_of(metrics: Sequence[Metric]) -> list[Priority]:
    """Return the priorities that updates of some metrics can have, most urgent first."""
    priorities = {metric.priority for metric in metrics}
    if any(metric.alarm is not None for metric in metrics):
        priorities.add(Priority.CRITICAL)
    return sorted(priorities)


def priorities_of_updates(
    publications: Publications, metrics: Sequence[Metric], origins: Integers, versions: Integers
) -> Integers:
    """Return the priority of each update, given its origin and version.

    An update has the priority of its most urgent changed metric, or is critical if it crosses an
    alarm threshold.
    """
    priorities = np.full(len(versions), Priority.LOW, np.int64)
    for index, metric in enumerate(metrics):
        if metric.priority < Priority.LOW:
            changed = publications.last_change[origins, versions, index] == versions
            priorities[changed & (priorities > metric.priority)] = metric.priority
    priorities[_crosses_alarm(publications, metrics, origins, versions)] = Priority.CRITICAL
    return priorities


def dissemination_by_priority(
    tracked: Iterable[TrackedUpdate], publications: Publications, metrics: Sequence[Metric]
) -> dict[str, dict[str, float | None]]:
    """Return the median dissemination times, in seconds, for each priority."""
    updates = list(tracked)
    origins = np.array([update.origin for update in updates], np.int64)
    versions = np.array([update.version for update in updates], np.int64)
    priorities = priorities_of_updates(publications, metrics, origins, versions).tolist()
    times = {
        wanted: [
            update.reached
            for update, priority in zip(updates, priorities, strict=True)
            if priority == wanted
        ]
        for wanted in priorities_of(metrics)
    }
    return {
        priority.name.lower(): {
            f"t{share * 100:g}": finite_or_none(
                median([update_times[i] for update_times in reached])
            )
            for i, share in enumerate(SHARES)
        }
        for priority, reached in times.items()
    }


def alarm_delays(
    tracked: Iterable[TrackedUpdate],
    publications: Publications,
    metrics: Sequence[Metric],
    now: int,
    within: int,
) -> dict[str, float | None]:
    """Return the seconds from crossing an alarm threshold until 99% of the nodes have the update.

    `in_time` is the share of the alarms that took at most `within` ns. Alarms that are still
    spreading at `now` are censored observations (see `kaplan_meier_weights`).
    """
    crossed = alarm_crossings(publications, metrics)
    alarms = [update for update in tracked if crossed[update.origin, update.version]]
    delays, counts = kaplan_meier_weights(
        [update.reached[SHARES.index(0.99)] for update in alarms],
        [(now - update.published_at) / 1e9 for update in alarms],
    )
    in_time = None
    if alarms:
        in_time = min(1.0, float(counts[delays <= within / 1e9].sum()) / len(alarms))
    return {
        "count": len(alarms),
        **percentiles(delays, counts),
        "in_time": in_time,
        "within": within / 1e9,
    }


def alarm_crossings(publications: Publications, metrics: Sequence[Metric]) -> NDArray[np.bool_]:
    """Return which updates crossed an alarm threshold, upwards or downwards.

    The result is a boolean matrix with a row per publishing node and a column per version.
    """
    nodes, depth = publications.levels.shape[:2]
    origins, versions = np.mgrid[:nodes, :depth]
    return _crosses_alarm(publications, metrics, origins, versions)


def _crosses_alarm(
    publications: Publications, metrics: Sequence[Metric], origins: Integers, versions: Integers
) -> NDArray[np.bool_]:
    """Return whether each update crossed an alarm threshold, given its origin and version."""
    crossed = np.zeros(versions.shape, np.bool_)
    for index, metric in enumerate(metrics):
        if metric.alarm is not None:
            crossed |= metric_crosses_alarm(publications, metric, index, origins, versions)
    return crossed


def metric_crosses_alarm(
    publications: Publications, metric: Metric, index: int, origins: Integers, versions: Integers
) -> NDArray[np.bool_]:
    """Return whether each update crossed the alarm threshold of the `metric` at `index`."""
    levels, last_change = publications.levels[:, :, index], publications.last_change[:, :, index]
    old, new = levels[origins, versions - 1], levels[origins, versions]
    was_measured = (versions > 1) & (last_change[origins, versions - 1] > 0) & (old < ABSENT)
    is_measured = (last_change[origins, versions] > 0) & (new < ABSENT)
    differs = (old >= metric.alarm_level) != (new >= metric.alarm_level)
    return np.asarray(differs & was_measured & is_measured)
