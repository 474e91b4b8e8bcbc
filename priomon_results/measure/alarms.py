"""Matches the alarms that nodes publish with the times at which their true values crossed.

An *alarm* is a crossing of a metric's threshold, in either direction, between a generation's first
update and its end. It is *missed* if the value crosses back, or the node stops, before a sample
sees it. A spike between two samples is thus two missed alarms. A published alarm is *overtaken* if
more than 1% of the nodes got a later value from the other side instead; see overtaken.py.
"""

import math
from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

import numpy as np

from priomon_core.alarm_checks import CHECK_WINDOW_NS
from priomon_core.config import NEVER
from priomon_core.metrics import Metric
from priomon_results.measure.arrays import Booleans, Floats, Integers, Records
from priomon_results.measure.dissemination import ALARM_SHARE
from priomon_results.measure.intervals import Interval
from priomon_results.measure.overtaken import AlarmKey, OvertakenAlarms, alarm_crossings
from priomon_results.measure.stages import Workload

Outcome = Literal["delivered", "pending", "overtaken", "missed", "untracked"]
FOLLOWED_OUTCOMES = ("delivered", "pending", "overtaken")


class Alarm(NamedTuple):
    """A crossing at the time `at` (ns), and the `seconds` until 99% of the nodes knew.

    Those are infinite if the alarm was overtaken, and NaN for the other undelivered ones.
    """

    at: int
    node: int
    metric: int
    outcome: Outcome
    seconds: float = math.nan


class AlarmTracker:
    """Records the alarms of all nodes. Without a workload, an alarm begins with its publication.

    A caller that does not report the arrivals of an update adds (slot, version) to `untracked`.
    """

    def __init__(self, nodes: int, metrics: Sequence[Metric], workload: Workload | None) -> None:
        self.untracked: set[tuple[int, int]] = set()
        self._metrics = metrics
        self._thresholds = [math.nan if each.alarm is None else each.alarm for each in metrics]
        self._workload = workload
        # (time of the crossing, node, metric) -> (slot, version)
        self._published: dict[tuple[int, int, int], tuple[int, int]] = {}
        # By node, for its current generation: its first update, and the last time it was live.
        self._born_at: Integers = np.full(nodes, NEVER)
        self._live_until: Integers = np.zeros(nodes, np.int64)
        self._past_lives: list[tuple[int, int, int]] = []  # the node, and those two times
        self._live: Booleans = np.zeros(nodes, np.bool_)
        self._levels: Integers = np.zeros((nodes, len(metrics)), np.int64)  # as last published

    def advance(self, interval: Interval, updates: Records) -> tuple[Records, Integers]:
        """Process an interval and its new `updates`, and return those that can be followed.

        The second result is [updates, metrics]: the time of the crossing, or `NEVER`.
        """
        self._note_lives(interval)
        publications = interval.publications
        crosses = alarm_crossings(publications, self._metrics, updates["slot"], updates["version"])
        crossed_at = np.full(crosses.shape, NEVER)
        is_followed = np.ones(len(updates), np.bool_)
        for row, metric in np.argwhere(crosses).tolist():
            node, slot, version = (int(updates[name][row]) for name in ("node", "slot", "version"))
            previous, at = publications.times[slot, version - 1 : version + 1].tolist()
            if self._workload is not None:
                is_above = self._metrics[metric].is_above(
                    publications.levels[slot, version, metric]
                )
                # A real agent publishes a little after its sample, and a mean crosses after the
                # true value, so look further back.
                start = max(0, previous - max(self._workload.step, CHECK_WINDOW_NS))
                times, values = self._workload.steps(node, start, at + 1)
                agrees = self._sides(values)[:, metric] == is_above
                at = max(times[1:][agrees[1:] & ~agrees[:-1]].tolist(), default=at)
            crossed_at[row, metric] = at
            self._published[at, node, metric] = slot, version
            is_followed[row] = (slot, version) not in self.untracked
        return updates.compress(is_followed), crossed_at[is_followed]

    def _note_lives(self, interval: Interval) -> None:
        publications, slots = interval.publications, interval.slots
        is_born = interval.newest > 0
        self._born_at[is_born] = publications.times[slots[is_born], 1]
        self._live_until[interval.live] = interval.end
        self._past_lives += map(self._life, np.flatnonzero(interval.restarts).tolist())
        self._born_at[interval.restarts] = NEVER
        self._live = interval.live_next
        self._levels = publications.levels[slots, interval.newest]

    def _life(self, node: int) -> tuple[int, int, int]:
        return node, int(self._born_at[node]), int(self._live_until[node])

    def _sides(self, values: Floats) -> Floats:
        """Return 1 for values at or above their threshold, 0 for others, and NaN for no value."""
        return np.where(np.isfinite(values), values >= self._thresholds, math.nan)

    def list_alarms(self, followed: Records, overtaken: OvertakenAlarms) -> list[Alarm]:
        """Return all alarms in time order, given the updates that were followed."""
        columns = (followed[name].tolist() for name in ("slot", "version", "published_at"))
        spread = followed["reached"][:, ALARM_SHARE].tolist()
        times = {row[:2]: row[2:] for row in zip(*columns, spread, strict=True)}
        alarms = [alarm for alarm in self._find_crossings() if alarm[:3] not in self._published]
        for (at, node, metric), update in self._published.items():
            if update in times:
                published_at, seconds = times[update]
                seconds = overtaken.seconds.get(AlarmKey(*update, metric), seconds)
                outcome: Outcome = "pending" if math.isnan(seconds) else "delivered"
                if math.isinf(seconds):
                    outcome = "overtaken"
                alarms.append(Alarm(at, node, metric, outcome, (published_at - at) / 1e9 + seconds))
            else:
                alarms.append(Alarm(at, node, metric, "untracked"))
        return sorted(alarms)

    def find_update(self, alarm: Alarm) -> tuple[int, int] | None:
        """Return the slot and the version that published an alarm, if any did."""
        return self._published.get(alarm[:3])

    def _find_crossings(self) -> Iterator[Alarm]:
        """Yield every true crossing, with the outcome that it has unless it was published."""
        if self._workload is None or np.isnan(self._thresholds).all():
            return
        for node, start, end in (*self._past_lives, *map(self._life, range(len(self._live)))):
            if start >= end:
                continue
            times, values = self._workload.steps(node, start, end)
            sides = self._sides(values)
            crossings = np.argwhere(np.abs(sides[1:] - sides[:-1]) == 1).tolist()
            last = {metric: row for row, metric in crossings}
            is_live = self._live[node] and start == self._born_at[node]
            for row, metric in crossings:
                is_above = self._metrics[metric].is_above(self._levels[node, metric])
                waits = is_live and row == last[metric] and sides[row + 1, metric] != is_above
                yield Alarm(int(times[row + 1]), node, metric, "pending" if waits else "missed")
