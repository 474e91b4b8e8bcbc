"""Predicts when a growing value will reach a threshold.

Rules that look ahead need a *trend*: how long a growing value takes to reach a limit, such as a
disk that fills. A trend is trusted for four times as long as it has lasted: the last half hour
speaks for the next two hours, the last six hours for the next day. So a disk that fills fast is
noticed soon, and one that fills slowly in good time.

A large file that is copied or deleted makes a step, and is no trend. So each window is cut into
parts, and the speed is that of the median part, or of the whole window if that is slower.

A nightly dump grows like a runaway log, and only the past tells them apart. So a trend is ignored
while it repeats a rise that was undone a day or a week earlier, and has room to end the same way.
The first such rise still warns.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from typing import NamedTuple

from priomon_core.cluster.incidents import Incident, Subject
from priomon_core.metrics import ABSENT
from priomon_node.alerts.filesystems import subject_of
from priomon_node.machines import Machine
from priomon_node.settings.rules import HOUR, Rule, rule_for

WINDOW_SECONDS = (0.5 * HOUR, 2 * HOUR, 6 * HOUR)
PARTS_PER_WINDOW = 5
MAX_EXTRAPOLATION = 4  # how many times its window a trend is continued
# Share of the limit below which nothing is predicted: new machines fill fast for a while.
MIN_SHARE_OF_LIMIT = 0.5

JOB_CYCLE_SECONDS = (24 * HOUR, 7 * 24 * HOUR)  # after which scheduled jobs repeat
# By which a job may start earlier or later than last time, as with daylight saving time.
MAX_JOB_SHIFT_SECONDS = HOUR
MAX_REPEAT_GROWTH = 1.2  # how many times the earlier rise still counts as a repeat

# (Unix seconds, value), the oldest first; each value lasts until the next.
Series = Sequence[tuple[float, float]]

REFRESH_SECONDS = 300.0  # seconds until the history of a node is read again
LOOKBACK_SECONDS = 600.0  # seconds before the longest window in which its first value was published

# A node, its metric, since and until when: see `History.series`.
SeriesReader = Callable[[str, str, float, float], Awaitable[Series]]


class Trend(NamedTuple):
    """A value grows by so much an hour, and so reaches the limit in `seconds`."""

    seconds: float
    per_hour: float


def find_trend(series: Series, limit: float, now: float) -> Trend | None:
    """The trend that reaches `limit` first, None if none of them does so within the time for which
    it is trusted.
    """
    found = [
        one
        for window in WINDOW_SECONDS
        if (one := _over(window, series, limit, now)) and one.seconds <= MAX_EXTRAPOLATION * window
    ]
    return min(found, default=None)


def _over(window: float, series: Series, limit: float, now: float) -> Trend | None:
    times = [
        now - window * (PARTS_PER_WINDOW - part) / PARTS_PER_WINDOW
        for part in range(PARTS_PER_WINDOW + 1)
    ]
    places = [bisect_right(series, time, key=lambda point: point[0]) - 1 for time in times]
    if places[0] < 0:
        return None  # the window began before anything was known
    values = [series[place][1] for place in places]
    if not MIN_SHARE_OF_LIMIT * limit <= values[-1] < limit:
        return None
    growth = sorted(after - before for before, after in pairwise(values))
    per_second = (
        min(growth[PARTS_PER_WINDOW // 2] * PARTS_PER_WINDOW, values[-1] - values[0]) / window
    )
    return Trend((limit - values[-1]) / per_second, per_second * HOUR) if per_second > 0 else None


def repeats_earlier_rise(recent: Series, earlier: Series, limit: float) -> bool:
    """Whether the rise in `recent` repeats one in `earlier` that was undone since, and will stay
    below `limit` if it ends like that one.
    """
    now, before = [value for _, value in recent], [value for _, value in earlier]
    if not before:
        return False
    peak = max(before)
    rise = peak - min(before[: before.index(peak) + 1])
    was_undone = min(now) <= peak - rise / 2
    return was_undone and now[-1] <= min(now) + MAX_REPEAT_GROWTH * rise < limit


async def forecast(
    read: Callable[[float, float], Awaitable[Series]], limit: float, now: float
) -> Trend | None:
    """The trend of a value, None if it has none or only repeats an earlier rise.

    `read` gives the values between two Unix times.
    """
    since = now - max(WINDOW_SECONDS) - LOOKBACK_SECONDS
    recent = await read(since, now)
    if (found := find_trend(recent, limit, now)) is None:
        return None
    for cycle in JOB_CYCLE_SECONDS:
        # Where the earlier rise would have reached the limit.
        until = min(now - cycle + found.seconds + MAX_JOB_SHIFT_SECONDS, since)
        if repeats_earlier_rise(recent, await read(since - cycle, until), limit):
            return None
    return found


class Forecasts:
    """Keeps the `trends` of all incidents whose rules look ahead.

    `read` returns a metric's history.
    """

    def __init__(self, read: SeriesReader) -> None:
        self.trends: dict[str, Trend] = {}
        """By incident."""
        self.computed: set[str] = set()
        """The incidents for which a missing trend means that there is none, not that the history
        has yet to be read.
        """
        self._read = read
        # The metric's level and the time, by incident.
        self._last_read: dict[str, tuple[int, float]] = {}

    async def refresh(
        self, rules: Mapping[str, Sequence[Rule]], machines: Iterable[Machine], now: float
    ) -> None:
        """Recompute the trends of values that have changed. `now` is in Unix seconds."""
        predictive = {
            name: entries for name, entries in rules.items() if any(rule.within for rule in entries)
        }
        watched = {
            Incident(name, subject).key: (machine, rule, metric)
            for machine in machines
            for name, entries in predictive.items()
            for subject, rule, metric in self._series(machine, entries)
        }
        self.computed &= watched.keys()
        for by_incident in (self.trends, self._last_read):
            for incident in by_incident.keys() - watched.keys():
                del by_incident[incident]
        for incident, (machine, rule, metric) in watched.items():
            if not metric:
                self.trends.pop(incident, None)
                self._last_read.pop(incident, None)
                self.computed.add(incident)
                continue
            level = machine.readings[metric].level if metric in machine.readings else ABSENT
            former_level, read_at = self._last_read.get(incident, (ABSENT, 0.0))
            if (level == former_level and incident not in self.trends) or abs(
                now - read_at
            ) < REFRESH_SECONDS:
                continue
            self._last_read[incident] = level, now
            found = await forecast(
                partial(self._read, machine.name, metric), rule.above or 0.0, now
            )
            if found is None:
                self.trends.pop(incident, None)
            else:
                self.trends[incident] = found
            self.computed.add(incident)

    def _series(
        self, machine: Machine, entries: Sequence[Rule]
    ) -> Iterator[tuple[Subject, Rule, str]]:
        """Yield each subject of a machine that a rule predicts, with that rule and the metric that
        holds its history, if any.
        """
        filesystems = machine.filesystems if any(rule.is_per_filesystem for rule in entries) else ()
        rule = rule_for(machine, entries)
        if rule is not None and rule.within and not (filesystems and rule.is_per_filesystem):
            yield Subject(machine.name), rule, rule.metric
        for filesystem in filesystems:
            rule = rule_for(machine, entries, filesystem.mount)
            if rule is None or not rule.within or not rule.is_per_filesystem:
                continue
            if filesystem.metric in machine.readings:
                yield subject_of(machine, filesystem), rule, filesystem.metric
            elif filesystem.percent >= max(each.percent for each in filesystems):
                # The metric storage follows the fullest one.
                yield subject_of(machine, filesystem), rule, rule.metric
            else:
                yield subject_of(machine, filesystem), rule, ""
