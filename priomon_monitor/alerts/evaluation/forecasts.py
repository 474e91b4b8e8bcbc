"""Predicts when a growing value, such as disk usage, will reach a threshold.

A trend is extrapolated for at most four times as long as it was observed: the last half hour
predicts the next two hours, and the last six hours predict the next day. A disk that fills fast is
therefore noticed soon, and one that fills slowly is still noticed in time.

Copying or deleting a large file causes a step, which is not a trend. Each window is therefore split
into parts. The growth rate is that of the median part, or that of the whole window if it is lower.

A nightly backup grows like a runaway log file, and only the history can distinguish them. A trend
is ignored if it repeats a temporary rise from a day or a week earlier, and there is room for a rise
of the same size. The first such rise still triggers an alert.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Awaitable, Callable, Container, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from typing import NamedTuple

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.metrics import ABSENT, STORAGE
from priomon_monitor.alerts.evaluation.filesystems import subject_of
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import HOUR, MAX_FORECAST, Rule, rule_for

WINDOW_SECONDS = (0.5 * HOUR, 2 * HOUR, 6 * HOUR)
PARTS_PER_WINDOW = 5
MAX_EXTRAPOLATION = MAX_FORECAST / WINDOW_SECONDS[-1]  # as a multiple of the window
# No forecast is made below this fraction of the limit, because new machines fill up fast at first.
MIN_SHARE_OF_LIMIT = 0.5

JOB_CYCLE_SECONDS = (24 * HOUR, 7 * 24 * HOUR)  # the usual periods of scheduled jobs
MAX_JOB_SHIFT_SECONDS = HOUR  # a job's start can move, for example with daylight saving time
MAX_REPEAT_GROWTH = 1.2  # a rise up to this multiple of the earlier one counts as a repeat

REFRESH_SECONDS = 300.0  # minimum time between two reads of a metric's history
# The value at the start of the longest window may have been published this much earlier.
LOOKBACK_SECONDS = 600.0

# Pairs of (Unix seconds, value), oldest first. Each value lasts until the next.
Series = Sequence[tuple[float, float]]
# Takes a node, a metric, and a start and end time; see `History.series`.
SeriesReader = Callable[[str, str, float, float], Awaitable[Series]]


class Trend(NamedTuple):
    """A prediction: the value grows by `per_hour` and will reach the limit in `seconds`."""

    seconds: float
    per_hour: float


def find_trend(series: Series, limit: float, now: float) -> Trend | None:
    """Return the trend of `series` that reaches `limit` soonest, or None if none reaches it.

    One trend is fitted for each of the look-back periods in `WINDOW_SECONDS`.
    """
    trends = []
    for window in WINDOW_SECONDS:
        trend = _trend_in_window(window, series, limit, now)
        if trend is not None and trend.seconds <= MAX_EXTRAPOLATION * window:
            trends.append(trend)
    return min(trends, default=None)


def _trend_in_window(window: float, series: Series, limit: float, now: float) -> Trend | None:
    boundaries = [
        now - window * (PARTS_PER_WINDOW - part) / PARTS_PER_WINDOW
        for part in range(PARTS_PER_WINDOW + 1)
    ]
    indexes = [bisect_right(series, time, key=lambda point: point[0]) - 1 for time in boundaries]
    if indexes[0] < 0:
        return None  # the series starts after the window does
    values = [series[index][1] for index in indexes]
    if not MIN_SHARE_OF_LIMIT * limit <= values[-1] < limit:
        return None
    growth_per_part = sorted(after - before for before, after in pairwise(values))
    median_growth = growth_per_part[PARTS_PER_WINDOW // 2]
    per_second = min(median_growth * PARTS_PER_WINDOW, values[-1] - values[0]) / window
    if per_second <= 0:
        return None
    return Trend((limit - values[-1]) / per_second, per_second * HOUR)


def repeats_earlier_rise(recent: Series, earlier: Series, limit: float) -> bool:
    """Return whether a rise in the `recent` values looks like an `earlier`, temporary one.

    The result is False if a rise of about the same size would now reach `limit`.
    """
    recent_values = [value for _, value in recent]
    earlier_values = [value for _, value in earlier]
    if not earlier_values:
        return False
    peak = max(earlier_values)
    rise = peak - min(earlier_values[: earlier_values.index(peak) + 1])
    baseline = min(recent_values)
    was_temporary = baseline <= peak - rise / 2
    expected_peak = baseline + MAX_REPEAT_GROWTH * rise
    return was_temporary and recent_values[-1] <= expected_peak < limit


async def forecast(
    read: Callable[[float, float], Awaitable[Series]], limit: float, now: float
) -> Trend | None:
    """Return a value's trend, or None if it has none or only repeats an earlier rise.

    `read` returns the values between two Unix times.
    """
    since = now - max(WINDOW_SECONDS) - LOOKBACK_SECONDS
    recent = await read(since, now)
    trend = find_trend(recent, limit, now)
    if trend is None:
        return None
    for cycle in JOB_CYCLE_SECONDS:
        # Read the earlier cycle up to the time at which this trend would have reached the limit.
        until = min(now - cycle + trend.seconds + MAX_JOB_SHIFT_SECONDS, since)
        if repeats_earlier_rise(recent, await read(since - cycle, until), limit):
            return None
    return trend


class _Plan(NamedTuple):
    """The histories to read for one machine. The plan holds until `inputs` change."""

    inputs: object
    rule_names: Container[str]
    machine: Machine
    histories: dict[str, tuple[Rule, str]]  # the rule and the metric, by incident


class _ComputedIncidents:
    """The incidents whose history has been read, or that are known to have none.

    Most file systems have no history, so their incidents are looked up instead of stored.
    """

    def __init__(self) -> None:
        self.read: set[str] = set()
        self.plans: dict[str, _Plan] = {}  # by machine

    def __contains__(self, key: object) -> bool:
        if key in self.read:
            return True
        rule, subject = Incident.parse(str(key))
        plan = self.plans.get(subject.node)
        if plan is None or rule not in plan.rule_names or key in plan.histories:
            return False
        return any(subject_of(plan.machine, each) == subject for each in plan.machine.filesystems)


class Forecasts:
    """The current trends for all forecast rules. `read` returns a metric's history."""

    def __init__(self, read: SeriesReader) -> None:
        self.trends: dict[str, Trend] = {}
        """The trends, by incident."""
        self.computed = _ComputedIncidents()
        """The incidents for which a missing trend means that there is none."""
        self._read = read
        self._last_read: dict[str, tuple[int, float]] = {}  # (level, Unix seconds), by incident

    async def refresh(
        self, rules: Mapping[str, Sequence[Rule]], machines: Iterable[Machine], now: float
    ) -> None:
        """Recompute the trends of values that have changed. `now` is in Unix seconds."""
        forecast_rules = {
            name: candidates
            for name, candidates in rules.items()
            if any(rule.within for rule in candidates)
        }
        plans = {}
        watched = {}
        for machine in machines:
            plan = plans[machine.name] = self._plan(machine, forecast_rules)
            for incident, (rule, metric) in plan.histories.items():
                watched[incident] = machine, rule, metric

        self.computed.plans = plans
        self.computed.read &= watched.keys()
        for incident in (self.trends.keys() | self._last_read.keys()) - watched.keys():
            self.trends.pop(incident, None)
            self._last_read.pop(incident, None)
        for incident, (machine, rule, metric) in watched.items():
            await self._update(incident, machine, rule, metric, now)

    def _plan(self, machine: Machine, rules: Mapping[str, Sequence[Rule]]) -> _Plan:
        inputs = rules, machine.labels, machine.filesystems, tuple(machine.readings)
        plan = self.computed.plans.get(machine.name)
        if plan is not None and plan.inputs == inputs:
            return plan
        histories = {
            Incident(name, subject).key: (rule, metric)
            for name, candidates in rules.items()
            for subject, rule, metric in _watched_subjects(machine, candidates)
        }
        return _Plan(inputs, rules, machine, histories)

    async def _update(
        self, incident: str, machine: Machine, rule: Rule, metric: str, now: float
    ) -> None:
        level = machine.readings[metric].level if metric in machine.readings else ABSENT
        previous_level, read_at = self._last_read.get(incident, (ABSENT, 0.0))
        is_flat = level == previous_level and incident not in self.trends
        if is_flat or abs(now - read_at) < REFRESH_SECONDS:
            return
        self._last_read[incident] = level, now
        trend = await forecast(partial(self._read_series, machine, metric), rule.above or 0.0, now)
        if trend is None:
            self.trends.pop(incident, None)
        else:
            self.trends[incident] = trend
        self.computed.read.add(incident)

    async def _read_series(
        self, machine: Machine, metric: str, since: float, until: float
    ) -> Series:
        """Return a metric's history.

        The root gets its metric only with another disk. If it is the fullest file system,
        `storage` stands in for the time before.
        """
        series = await self._read(machine.name, metric, since, until)
        start = series[0][0] if series else until
        fullest = max(machine.filesystems, key=lambda each: each.percent, default=None)
        if start <= since or fullest is None or (fullest.mount, fullest.metric) != ("/", metric):
            return series
        return [*await self._read(machine.name, STORAGE.name, since, start), *series]


def _watched_subjects(
    machine: Machine, candidates: Sequence[Rule]
) -> Iterator[tuple[Subject, Rule, str]]:
    """Yield (subject, rule, metric) for the machine and each file system that can be forecast.

    `metric` is the name of the metric whose history is used.
    """
    filesystems = machine.filesystems if any(rule.is_per_filesystem for rule in candidates) else ()
    rule = rule_for(machine, candidates)
    if rule is not None and rule.within and not (filesystems and rule.is_per_filesystem):
        yield Subject(machine.name), rule, rule.metric
    highest_percent = max((filesystem.percent for filesystem in filesystems), default=0.0)
    for filesystem in filesystems:
        has_own_metric = filesystem.metric in machine.readings
        # The metric `storage` follows the fullest file system.
        if not has_own_metric and filesystem.percent < highest_percent:
            continue
        rule = rule_for(machine, candidates, filesystem.mount)
        if rule is not None and rule.within and rule.is_per_filesystem:
            metric = filesystem.metric if has_own_metric else rule.metric
            yield subject_of(machine, filesystem), rule, metric
