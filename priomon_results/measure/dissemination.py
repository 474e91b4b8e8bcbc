"""Follows updates to every node, and measures how long they take to reach 50%, 99% and 100%.

All updates of the tracked origins are followed, and the alarms of all nodes. A node has an update
once it has received that version or a newer one. Only live nodes other than the origin count.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from itertools import repeat
from typing import NamedTuple

import numpy as np

from priomon_core.metrics import Metric, Priority
from priomon_results.measure.arrays import (
    Booleans,
    Floats,
    Integers,
    Records,
    expand_ranges,
    stable_order,
    to_cells,
)
from priomon_results.measure.fleet import Fleet
from priomon_results.measure.intervals import (
    ORIGIN,
    Arrivals,
    Interval,
)
from priomon_results.measure.overtaken import (
    AlarmKey,
    OvertakenAlarms,
    alarm_crossings,
    find_overtaken,
)
from priomon_results.measure.staleness import Publications
from priomon_results.stats.histogram import Histogram, round_counts
from priomon_results.stats.quantiles import (
    finite_or_none,
    kaplan_meier_weights,
    percentiles,
    quantile,
)

SHARES = (0.5, 0.99, 1.0)
ALARM_SHARE = SHARES.index(0.99)
BLOCK_UPDATES = 2048  # this many are set aside, or copied, at a time

UPDATE = np.dtype(
    [
        ("node", np.int32),
        ("slot", np.int32),
        ("version", np.int32),
        ("priority", np.int8),
        ("is_alarm", np.bool_),
        ("is_tracked", np.bool_),  # whether its node is a tracked origin
        ("published_at", np.int64),  # ns
        ("reached", np.float64, len(SHARES)),  # the seconds to each share of the nodes, or NaN
    ]
)


class TrackedUpdate(NamedTuple):
    """A row of the table `update_spread`. The `version` counts on when the origin restarts."""

    origin: int
    version: int
    published_t: float
    t50: float | None
    t99: float | None
    t100: float | None
    alarm: bool


class Deliveries(NamedTuple):
    """Deliveries of `updates`: at `times[i]`, `counts[i]` nodes got or awaited `indexes[i]`.

    `indexes` is sorted. `starts` has a row for each update; see `DisseminationTracker.advance`.
    `is_overtaken` says, by metric, which deliveries hid an alarm; see overtaken.py.
    """

    updates: Records
    starts: Integers
    indexes: Integers
    times: Integers
    counts: Integers
    is_overtaken: Mapping[int, Booleans] = {}


class _Block(NamedTuple):
    """Updates under way that are set aside, with their starts and the nodes that lack them."""

    updates: Records
    starts: Integers
    lacks: Booleans
    newest: Integers  # by node: the highest version in this block and in all older ones


class DisseminationTracker:
    """Follows each update until all live nodes have it, or its origin restarts.

    `first_contact` has the seconds that the first update of node 0 took to reach each node.

    During a partition, updates pile up. The oldest are set aside, and cost no time until one of
    them arrives somewhere or the live nodes change.
    """

    def __init__(self, fleet: Fleet, timings: int) -> None:
        nodes = len(fleet.group_of)
        self.first_contact: Floats = np.full(nodes, math.nan)
        self.overtaken = OvertakenAlarms()
        self._first_published_at: int | None = None
        self._metrics = fleet.metrics
        self._priorities = fleet.priorities[fleet.group_of]
        self._newest: Integers = np.zeros(nodes, np.int64)
        self._live: Booleans = np.ones(nodes, np.bool_)
        self._live_since: Integers = np.zeros(nodes, np.int64)
        self._now = 0
        self._finished = bytearray()  # of `UPDATE` records
        # The updates under way, sorted by node and version, and which nodes lack them.
        self._updates: Records = np.zeros(0, UPDATE)
        self._starts: Integers = np.zeros((0, timings), np.int64)
        self._lacks: Booleans = np.zeros((0, nodes), np.bool_)
        self._set_aside: list[_Block] = []  # oldest first

    def find_new(self, interval: Interval) -> Records:
        """Return the updates of the next interval that are to be followed, by node and version."""
        publications = interval.publications
        nodes, versions = expand_ranges(self._newest + 1, interval.newest + 1)
        slots = interval.slots[nodes]
        new = np.zeros(len(nodes), UPDATE)
        new["node"], new["slot"], new["version"] = nodes, slots, versions
        new["priority"] = priorities_of_updates(
            publications, self._metrics, slots, versions, self._priorities[nodes]
        )
        new["is_alarm"] = alarm_crossings(publications, self._metrics, slots, versions).any(axis=1)
        new["is_tracked"] = interval.tracks[nodes] >= 0
        new["published_at"] = publications.times[slots, versions]
        new["reached"] = math.nan
        return new.compress(new["is_tracked"] | new["is_alarm"])

    def advance(
        self, interval: Interval, new: Records, starts: Integers
    ) -> tuple[Deliveries, Deliveries]:
        """Process an interval, and return the deliveries that it completes and that it abandons.

        `starts` has a row of `timings` times for each `new` update, which its deliveries carry.
        """
        self._live, self._now = interval.live, interval.end
        self._add(new, starts)
        self._take_back(interval.arrivals)
        self._note_first_contacts(interval)
        completed = self._deliver(interval)

        goes_on = interval.live & interval.live_next & ~interval.restarts
        if not interval.restarts.any() and np.array_equal(interval.live, interval.live_next):
            abandoned = self._select_pending(False)
            self._finish(self._has_reached_all())
            self._set_oldest_aside()
        else:
            self._take_back()
            is_obsolete = interval.restarts[self._updates["node"]]
            abandoned = self._select_pending(~goes_on | is_obsolete[:, None])
            self._finish(is_obsolete | self._has_reached_all())
        self._lacks[:, interval.restarts] = True
        self._newest = np.where(interval.restarts, 0, interval.newest)
        self._live = interval.live_next
        self._live_since[~goes_on] = interval.end
        return completed, abandoned

    def _add(self, new: Records, starts: Integers) -> None:
        lacks = new["node"][:, None] != np.arange(len(self._live))
        self._join([(self._updates, self._starts, self._lacks), (new, starts, lacks)])

    def _join(self, parts: Sequence[tuple[Records, Integers, Booleans]]) -> None:
        """Make these parts, given oldest first, the updates under way."""
        self._updates, self._starts, self._lacks = map(np.concatenate, zip(*parts, strict=True))
        self._keep(stable_order(self._updates["node"]))

    def _keep(self, rows: Integers) -> None:
        self._updates = self._updates.take(rows)
        self._starts, self._lacks = self._starts[rows], self._lacks[rows]

    def _set_oldest_aside(self) -> None:
        if len(self._updates) < 2 * BLOCK_UPDATES:
            return
        by_age = self._updates["published_at"].argsort(kind="stable")
        *blocks, recent = np.array_split(by_age, len(by_age) // BLOCK_UPDATES)
        newest = self._set_aside[-1].newest if self._set_aside else np.zeros_like(self._newest)
        for rows in blocks:
            updates, newest = self._updates.take(rows), newest.copy()
            np.maximum.at(newest, updates["node"], updates["version"])
            self._set_aside.append(_Block(updates, self._starts[rows], self._lacks[rows], newest))
        self._keep(np.sort(recent))

    def _take_back(self, arrivals: Arrivals | None = None) -> None:
        """Take back the blocks whose updates these arrivals may deliver, or else all blocks."""
        parts = [(self._updates, self._starts, self._lacks)]
        while self._set_aside:
            if arrivals is not None:
                _, _, origins, before, _ = arrivals.T
                if (before >= self._set_aside[-1].newest[origins]).all():
                    break
            parts.append(self._set_aside.pop()[:3])
        if len(parts) > 1:
            self._join(parts[::-1])

    def _has_reached_all(self) -> Booleans:
        return np.asarray(~np.isnan(self._updates["reached"][:, -1]))

    def _finish(self, is_done: Booleans) -> None:
        self._finished += self._updates.compress(is_done).tobytes()
        self._keep(np.flatnonzero(~is_done))

    def _note_first_contacts(self, interval: Interval) -> None:
        if not interval.newest[0] or not np.isnan(self.first_contact).any():
            return
        if self._first_published_at is None:
            self._first_published_at = int(interval.publications.times[interval.slots[0], 1])
            self.first_contact[0] = 0.0
        times, observers, *_ = interval.arrivals[interval.arrivals[:, ORIGIN] == 0].T
        np.fmin.at(self.first_contact, observers, (times - self._first_published_at).clip(0) / 1e9)

    def _deliver(self, interval: Interval) -> Deliveries:
        """Expand each arrival into updates: going from version 3 to 5 delivers 4 and 5."""
        times, observers, origins, before, after = interval.arrivals.T
        keys = update_keys(self._updates["node"], self._updates["version"])
        arrivals, indexes = expand_ranges(
            keys.searchsorted(update_keys(origins, before), "right"),
            keys.searchsorted(update_keys(origins, after), "right"),
        )
        observers = observers[arrivals]
        cells = indexes * len(self._live) + observers
        is_first = self._lacks.take(cells) & self._live[observers]
        if (after < before).any():  # a node that forgets an origin gets its updates again
            is_first &= np.isin(np.arange(len(cells)), np.unique(cells, return_index=True)[1])
        lacking = (self._lacks & self._live).sum(axis=1)
        self._lacks.put(cells, False)

        order = np.flatnonzero(is_first)[stable_order(indexes[is_first])]
        indexes, times, observers = indexes[order], times[arrivals[order]], observers[order]
        is_due = self._live_since[observers] <= self._updates["published_at"].copy()[indexes]
        hidden: dict[int, Booleans] = {}
        if self._updates["is_alarm"].any():
            hidden = self._find_overtaken(interval, indexes, after[arrivals[order]], is_due)
            self._time_overtaken(hidden, lacking, indexes, times, interval.start)
        self._note_shares(lacking, indexes, times, interval.start)
        indexes, times = indexes[is_due], times[is_due]
        hidden = {metric: each[is_due] for metric, each in hidden.items()}
        return Deliveries(
            self._updates, self._starts, indexes, times, np.ones_like(indexes), hidden
        )

    def _find_overtaken(
        self, interval: Interval, indexes: Integers, received: Integers, is_due: Booleans
    ) -> dict[int, Booleans]:
        """Return which deliveries hid an alarm, for each metric of which any did."""
        updates = self._updates
        rows = np.flatnonzero(updates["is_alarm"])
        _, of_alarms = expand_ranges(*indexes.searchsorted([rows, rows + 1]))
        is_newer = received[of_alarms] > updates["version"][indexes[of_alarms]]
        newer = of_alarms[is_newer & is_due[of_alarms]]
        hides = np.zeros((len(indexes), len(self._metrics)), np.bool_)
        hides[newer] = found = find_overtaken(
            interval.publications, self._metrics, updates[indexes[newer]], received[newer]
        )
        return {metric: hides[:, metric] for metric in np.flatnonzero(found.any(axis=0)).tolist()}

    def _time_overtaken(
        self,
        hidden: Mapping[int, Booleans],
        lacking: Integers,
        indexes: Integers,
        times: Integers,
        start: int,
    ) -> None:
        """Do for overtaken alarms what `_note_shares` does for updates, which must come second."""
        updates, spare = self._updates, self._count_spare()[:, ALARM_SHARE]
        is_open = np.isnan(updates["reached"][:, ALARM_SHARE])
        alarms = set(self.overtaken.list_undecided(updates))
        for metric, hides in hidden.items():
            alarms.update((row, metric) for row in set(indexes[hides].tolist()) if is_open[row])
        for row, metric in alarms:
            update, own = updates[row], slice(*indexes.searchsorted([row, row + 1]))
            seen = times[own][~hidden[metric][own]] if metric in hidden else times[own]
            self.overtaken.add(
                AlarmKey(int(update["slot"]), int(update["version"]), metric),
                (np.append(start, seen) - update["published_at"]).clip(0) / 1e9,
                unseen=len(times[own]) - len(seen),
                needed=lacking[row] - spare[row],
                spare=spare[row],
            )

    def _count_others(self) -> Integers:
        """Return the number of live nodes other than each update's origin, as a column."""
        origins: Integers = self._updates["node"]
        is_origin_live: Booleans = self._live[origins]
        others: Integers = self._live.sum() - is_origin_live
        return others[:, None]

    def _count_spare(self) -> Integers:
        """Return how many nodes may lack each update (row) when it has reached each share."""
        others = self._count_others()
        return np.asarray(others - np.ceil(np.round(others * SHARES, 9)), np.int64)

    def _note_shares(
        self, lacking: Integers, indexes: Integers, times: Integers, start: int
    ) -> None:
        """Record when updates reach each share, from deliveries sorted by update and time.

        If an update needs n more nodes, its nth delivery gives the time. If it needs none, nodes
        that lacked it have stopped at `start`.
        """
        updates = self._updates
        others, needed = self._count_others(), lacking[:, None] - self._count_spare()
        counts = np.bincount(indexes, minlength=len(updates))
        is_reached = np.isnan(updates["reached"]) & (others > 0) & (needed <= counts[:, None])
        nth = np.where(is_reached & (needed > 0), (counts.cumsum() - counts)[:, None] + needed, 0)
        elapsed = np.append(start, times)[nth] - updates["published_at"][:, None]
        updates["reached"][is_reached] = elapsed[is_reached].clip(0) / 1e9

    def pending(self) -> Deliveries:
        """Return the deliveries that are still due."""
        self._take_back()
        return self._select_pending(True)

    def _select_pending(self, selected: Booleans | bool) -> Deliveries:
        """Return the deliveries that are still due, among the `selected` [updates, nodes]."""
        is_due = self._live & (self._live_since <= self._updates["published_at"][:, None])
        counts = (self._lacks & is_due & selected).sum(axis=1)
        indexes = np.flatnonzero(counts)
        times = np.full(len(indexes), self._now)
        return Deliveries(self._updates, self._starts, indexes, times, counts[indexes])

    def updates(self, since: int = 0, flag: str = "is_tracked") -> Records:
        """Return the updates from `since` (ns) on that have a flag, as `UPDATE` records."""
        selected = bytearray()
        for block in self._read_blocks():
            selected += block.compress(block[flag] & (block["published_at"] >= since)).tobytes()
        return np.frombuffer(selected, UPDATE)

    def _read_blocks(self) -> Iterator[Records]:
        """Yield all updates in parts, because a copy of a long run's updates is large."""
        self._take_back()
        for updates in (np.frombuffer(self._finished, UPDATE), self._updates):
            for first in range(0, len(updates), BLOCK_UPDATES):
                yield updates[first : first + BLOCK_UPDATES]

    def rows(self) -> Iterator[TrackedUpdate]:
        """Yield the updates of the tracked origins, in the order of the table's key."""
        blocks = [*self._read_blocks()]
        origins = {node for each in blocks for node in each["node"][each["is_tracked"]].tolist()}
        for node in sorted(origins):
            earlier = 0
            for block in blocks:
                own = block.compress(block["node"] == node)
                yield from map(
                    TrackedUpdate,
                    repeat(node),
                    range(earlier + 1, earlier + len(own) + 1),
                    (own["published_at"] / 1e9).tolist(),
                    *to_cells(own["reached"].T),
                    own["is_alarm"].tolist(),
                )
                earlier += len(own)

    def histogram(self, share: float, since: int, weights: Floats) -> Histogram:
        """Return a histogram of the times that updates took to reach `share` of the nodes.

        Updates that never reached that many nodes are omitted. `weights` is by node.
        """
        result = Histogram()
        for block in self._read_blocks():
            times = block["reached"][:, SHARES.index(share)]
            counts = np.isfinite(times) & block["is_tracked"] & (block["published_at"] >= since)
            result.add(times, round_counts(counts * weights[block["node"]]))
        return result


def update_keys(nodes: Integers, versions: Integers) -> Integers:
    """Return integers that sort updates by node and version."""
    return nodes.astype(np.int64) << 32 | versions


def priorities_of(metrics: Sequence[Metric]) -> list[Priority]:
    """Return the priorities that updates of some metrics can have, most urgent first."""
    priorities = {metric.priority for metric in metrics}
    if any(metric.alarm is not None for metric in metrics):
        priorities.add(Priority.CRITICAL)
    return sorted(priorities)


def priorities_of_updates(
    publications: Publications,
    metrics: Sequence[Metric],
    origins: Integers,
    versions: Integers,
    declared: Integers,
) -> Integers:
    """Return the priority of each update, given its origin and version.

    An update has the priority of its most urgent changed metric, or is critical if it crosses an
    alarm threshold. `declared` has the priorities at the origins, as [updates, metrics].
    """
    changed = publications.last_change[origins, versions] == versions[:, None]
    priorities: Integers = np.where(changed, declared, int(Priority.LOW)).min(axis=1)
    is_alarm = alarm_crossings(publications, metrics, origins, versions).any(axis=1)
    priorities[is_alarm] = Priority.CRITICAL
    return priorities


def median_dissemination(
    updates: Records, weights: Floats, selected: Booleans | slice = np.s_[:]
) -> dict[str, float | None]:
    """Return the median seconds to each share of the nodes, or None if half never got there.

    `weights` is by node.
    """
    origins: Integers = updates["node"]
    counts = weights[origins[selected]]
    return {
        f"t{share * 100:g}": finite_or_none(quantile(times[selected], 0.5, counts))
        for share, times in zip(SHARES, updates["reached"].T, strict=True)
    }


def dissemination_by_priority(
    updates: Records, weights: Floats, metrics: Sequence[Metric]
) -> dict[str, dict[str, float | None]]:
    """Return the median dissemination times, in seconds, for each priority."""
    return {
        priority.name.lower(): median_dissemination(
            updates, weights, updates["priority"] == priority
        )
        for priority in priorities_of(metrics)
    }


def alarm_delays(delays: Floats, waited: Floats, within: float) -> dict[str, float | None]:
    """Summarise the `delays` of alarms. `in_time` is the share that took at most `within` seconds.

    An alarm that is still spreading has the delay NaN, and has `waited` so far. It is a censored
    observation (see `kaplan_meier_weights`). An overtaken alarm has an infinite delay.
    """
    count = len(delays)
    delays, weights = kaplan_meier_weights(delays, np.where(np.isinf(delays), math.inf, waited))
    return {
        "count": count,
        **percentiles(delays, weights),
        "in_time": round(float(weights[delays <= within].sum()) / count, 12) if count else None,
        "within": within,
    }
