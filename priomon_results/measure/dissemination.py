"""How updates spread: when 50, 99 and 100 % of the other live nodes have an update or a newer one;
also by priority, and for alarms.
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

Arrivals = NDArray[np.int64]
"""What nodes learned, in the order of time: rows of (when in ns, observer, origin, version held
before, version held then).
"""


@dataclass(slots=True)
class TrackedUpdate:
    """One update: seconds from its publication until each of SHARES was seen to hold it, nan if not
    seen.
    """

    origin: int
    version: int
    published_at: int
    reached: list[float]


class DisseminationTracker:
    """Follows every update of some origins, by looks at who holds what, and by what arrived since
    the last one.

    Where a look comes without arrivals, times are known to the interval between looks, and rounded
    up. `first_contact` float64 [nodes] is when (seconds since its publication) each node came to
    hold the first update of the first origin. `lags` has the lags of the other nodes in every
    microsecond since `take_lags` was called last; None without arrivals, or where an origin is
    followed no more.
    """

    def __init__(self, origins: Sequence[int], nodes: int) -> None:
        self.origins = list(origins)
        self.first_contact: NDArray[np.float64] = np.full(nodes, math.nan)
        self._first = self.origins[0]
        # From version 1 on.
        self._spreads: dict[int, list[TrackedUpdate]] = {origin: [] for origin in self.origins}
        # The newest version of each origin.
        self._followed: NDArray[np.int64] = np.zeros(nodes, np.int64)
        # The newest one that each share has held.
        self._reached: NDArray[np.int64] = np.zeros((len(SHARES), nodes), np.int64)
        self.lags: Histogram | None = None
        self._looked = 0  # when the last look was (ns)
        self._live: NDArray[np.bool_] = np.ones(nodes, np.bool_)  # at that time
        # The origins that were followed then.
        self._watched: NDArray[np.int64] = np.zeros(0, np.int64)
        # What live nodes held of each, sorted.
        self._held: NDArray[np.int64] = np.zeros((0, nodes), np.int64)
        # What each held of itself, if it is among them.
        self._own: NDArray[np.int64] = np.zeros(0, np.int64)

    def update(
        self,
        versions: Versions,
        newest: NDArray[np.int64],
        times: NDArray[np.int64],
        live: NDArray[np.bool_],
        now: int,
        arrivals: Arrivals | None = None,
    ) -> None:
        """`versions` [observers, origins] is what nodes hold at `now` (ns), `newest` and `times`
        [origins, depth] what was published.

        Only `live` bool [nodes] count as observers, but an origin's updates go on spreading when it
        has stopped. With `arrivals`, there has to be a look whenever a node begins or ceases to
        live.
        """
        origins, observers = np.array(self.origins, np.int64), np.flatnonzero(live)
        for origin in origins[newest[origins] > self._followed[origins]].tolist():
            for version in range(int(self._followed[origin]) + 1, int(newest[origin]) + 1):
                self._spreads[origin].append(
                    TrackedUpdate(
                        origin, version, int(times[origin, version]), [math.nan] * len(SHARES)
                    )
                )
            self._followed[origin] = newest[origin]
        if newest[self._first]:
            self.first_contact[self._first] = 0.0  # who publishes holds it at once
        held = versions.take(origins, axis=1).astype(np.int64)
        ordered = np.sort(held.T.take(observers, axis=1))
        if arrivals is not None:
            arrivals = arrivals.compress(
                self._live[arrivals[:, 1]] & (arrivals[:, 1] != arrivals[:, 2]), axis=0
            )
            self._hear(arrivals)
            self._count_lags(arrivals, held, newest, times, now)
            self._live, self._watched, self._held = live, origins, ordered
            self._own = np.where(live[origins], versions[origins, origins], 0)
        self._looked = now
        if not len(origins) or not len(observers):
            return
        if origins[0] == self._first and newest[self._first]:
            reached = observers[(held[observers, 0] > 0) & np.isnan(self.first_contact[observers])]
            self.first_contact[reached] = (now - int(times[self._first, 1])) / 1e9
        others = len(observers) - live[origins]  # an origin is no observer of itself
        lacking = others - _most(others)  # so many may still hold less
        levels = np.where(others, ordered[range(len(origins)), lacking], 0)
        for index, at in np.argwhere(levels > self._reached[:, origins]).tolist():
            self._reach(index, self.origins[at], int(levels[index, at]), now)

    def _reach(self, index: int, origin: int, version: int, now: int) -> None:
        """A share of the nodes, given by its index, has come to hold this version or a newer one."""
        for spread in self._spreads[origin][self._reached[index, origin] : version]:
            spread.reached[index] = (now - spread.published_at) / 1e9
        self._reached[index, origin] = max(version, self._reached[index, origin])

    def _hear(self, arrivals: Arrivals) -> None:
        """Find out at which of these arrivals a share of the nodes came to hold an update."""
        places = self._places(self._watched)[arrivals[:, 2]]
        useful = (places >= 0) & (arrivals[:, 4] > arrivals[:, 3])
        if not useful.any():
            return
        at, observers, origins, before, after = arrivals.compress(useful, axis=0).T
        new = (origins == self._first) & (before == 0) & np.isnan(self.first_contact[observers])
        if new.any():
            self.first_contact[observers[new]] = (
                at[new] - self._spreads[self._first][0].published_at
            ) / 1e9
        # An update is one number: its origin's place times this, and its version.
        depth = max(after.max(), self._held.max()) + 1
        gained = after - before  # who goes from version 3 to 5 comes to hold 4 and 5
        updates = (
            np.repeat(places[useful] * depth + after - gained.cumsum(), gained)
            + np.arange(gained.sum())
            + 1
        )
        order = _order(updates)
        updates, moments = updates[order], np.repeat(at, gained)[order]
        first = np.flatnonzero(np.diff(updates, prepend=-1))
        count = np.diff(first, append=len(updates))
        places, versions = np.divmod(updates[first], depth)
        origins, living = self._watched[places], self._held.shape[1]
        held = (self._held + depth * np.arange(len(self._held))[:, None]).ravel()
        # It, or a newer one.
        had = (
            (places + 1) * living
            - np.searchsorted(held, updates[first])
            - (self._own[places] >= versions)
        )
        lacked = _most(living - self._live[origins]) - had
        for index, update in np.argwhere((lacked > 0) & (lacked <= count)).tolist():
            self._reach(
                index,
                int(origins[update]),
                int(versions[update]),
                int(moments[first[update] + lacked[index, update] - 1]),
            )

    def _places(self, origins: NDArray[np.int64]) -> NDArray[np.int64]:
        """The place of each node among some origins, -1 if it has none."""
        places = np.full(len(self._live), -1)
        places[origins] = np.arange(len(origins))
        return places

    def _count_lags(
        self,
        arrivals: Arrivals,
        versions: Versions,
        newest: NDArray[np.int64],
        times: NDArray[np.int64],
        now: int,
    ) -> None:
        """Count for how long since the last look each live node lagged how far behind each live
        origin.

        From one arrival to the next, a node holds one version, and its lag grows from the
        publication of the next one on. `versions` has a column for each origin that is followed.
        """
        if len(self.origins) < len(self._spreads):
            self.lags = None  # the others would not stand for all
            return
        origins = np.array(self.origins)
        arrivals = arrivals.compress(self._live[arrivals[:, 2]], axis=0)
        pair = arrivals[:, 1] * len(origins) + self._places(origins)[arrivals[:, 2]]
        order = _order(pair)  # and of each pair by time
        pair, ends, origin, held = (
            pair[order],
            arrivals[:, 0][order],
            arrivals[:, 2][order],
            arrivals[:, 3][order],
        )
        begins = np.full(len(ends), self._looked)
        again = pair[1:] == pair[:-1]
        begins[1:][again] = ends[:-1][again]
        # When each pair came to hold what it holds at the end.
        since = np.full(versions.size, self._looked)
        since[pair] = ends
        late = np.flatnonzero(
            (versions < newest[origins]) & self._live[:, None] & self._live[origins]
        )
        origin = np.concatenate([origin, origins[late % len(origins)]])
        held = np.concatenate([held, versions.take(late)])
        begins = np.concatenate([begins, since[late]])
        ends = np.concatenate([ends, np.full(len(late), now)])
        behind = held < newest[origin]
        published = times[origin[behind], held[behind] + 1]
        low, high = (np.maximum(moments[behind] - published, 0) / 1e9 for moments in (begins, ends))
        self.lags = self.lags or Histogram()
        pairs = int(self._live[origins].sum()) * (int(self._live.sum()) - 1)
        self.lags.add_spans(low[high > 0], high[high > 0], pairs * (now - self._looked) / 1e9)

    def take_lags(self) -> Histogram | None:
        """The `lags` so far, which begin anew."""
        lags, self.lags = self.lags, None
        return lags

    def drop(self, origin: int) -> None:
        """Follow an origin no more: it has begun a new life, whose updates are numbered from one
        again.
        """
        if origin in self.origins:
            self.origins.remove(origin)

    def updates(self, since: int = 0) -> list[TrackedUpdate]:
        """Every update followed so far that was published `since` then (ns), by origin and version."""
        return [
            spread
            for _, spreads in sorted(self._spreads.items())
            for spread in spreads
            if spread.published_at >= since
        ]

    def histogram(self, share: float, since: int = 0) -> Histogram:
        """Times until `share` (one of SHARES) of the nodes held an update, over the updates of
        `updates` that reached it.
        """
        times = self._times(share, since)
        times = times[~np.isnan(times)]
        result = Histogram()
        result.add(times, np.ones(times.shape, np.int64))
        return result

    def median(self, share: float, since: int = 0) -> float:
        """The median of the times until `share` of the nodes held an update; infinite if half of
        the updates have not come so far.
        """
        return median(self._times(share, since))

    def _times(self, share: float, since: int) -> NDArray[np.float64]:
        """One time per update; nan for those still under way."""
        index = SHARES.index(share)
        return np.array([spread.reached[index] for spread in self.updates(since)])


def _order(numbers: NDArray[np.int64]) -> NDArray[np.intp]:
    """The order that sorts numbers from 0 on, equal ones as they stand. numpy sorts those of 16
    bits ten times as fast.
    """
    return np.argsort(numbers.astype(np.min_scalar_type(numbers.max(initial=0))), kind="stable")


def _most(others: int | NDArray[np.int64]) -> NDArray[np.int64]:
    """How many of so many nodes each of SHARES is."""
    return np.ceil(np.round(np.multiply.outer(SHARES, others), 9)).astype(np.int64)


def priorities_of(metrics: Sequence[Metric]) -> list[Priority]:
    """The classes that a run has, the most urgent first."""
    return sorted({metric.priority for metric in metrics})


def dissemination_by_priority(
    spreads: Iterable[TrackedUpdate], publications: Publications, metrics: Sequence[Metric]
) -> dict[str, dict[str, float | None]]:
    """Median seconds until 50, 99 and 100 % of the nodes held an update, by the most urgent class
    among its changed metrics.
    """
    times: dict[Priority, list[list[float]]] = {priority: [] for priority in priorities_of(metrics)}
    for spread in spreads:
        changed = publications.last_change[spread.origin, spread.version] == spread.version
        priority = min(
            (metric.priority for metric, new in zip(metrics, changed, strict=True) if new),
            default=None,
        )
        if priority is not None:
            times[priority].append(spread.reached)
    return {
        priority.name.lower(): {
            f"t{share * 100:g}": finite_or_none(median([each[i] for each in reached]))
            for i, share in enumerate(SHARES)
        }
        for priority, reached in times.items()
    }


def alarm_delays(
    spreads: Iterable[TrackedUpdate],
    publications: Publications,
    metrics: Sequence[Metric],
    now: int,
    within: int,
) -> dict[str, float | None]:
    """Seconds from a published crossing of an alarm until 99 % of the nodes held it, and how many
    crossings were followed.

    `in_time` is the share for which that took at most `within` ns. Those still under way at `now`
    count as `kaplan_meier_weights` says.
    """
    crossed = alarm_crossings(publications, metrics)
    alarms = [spread for spread in spreads if crossed[spread.origin, spread.version]]
    delays, counts = kaplan_meier_weights(
        [spread.reached[SHARES.index(0.99)] for spread in alarms],
        [(now - spread.published_at) / 1e9 for spread in alarms],
    )
    in_time = (
        min(1.0, float(counts[delays <= within / 1e9].sum()) / len(alarms)) if alarms else None
    )
    return {
        "count": len(alarms),
        **percentiles(delays, counts),
        "in_time": in_time,
        "within": within / 1e9,
    }


def alarm_crossings(publications: Publications, metrics: Sequence[Metric]) -> NDArray[np.bool_]:
    """Which publications took a metric to the other side of its alarm: bool [origins, depth]."""
    crossed = np.zeros(publications.levels.shape[:2], np.bool_)
    for index, metric in enumerate(metrics):
        levels = publications.levels[:, :, index]
        above = levels >= metric.alarm_level
        measured = (publications.last_change[:, :, index] > 0) & (levels < ABSENT)
        crossed[:, 2:] |= (above[:, 2:] != above[:, 1:-1]) & measured[:, 2:] & measured[:, 1:-1]
    return crossed
