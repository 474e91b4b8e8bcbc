"""Which conditions of the rules hold now, each in words: a pure function of what an agent knows.

Once a condition holds, it goes on until the value is a bound of its metric past the limit, or the predicted time has doubled. So a value
at the limit does not flap.

Rules that look ahead need a *trend*: how long a growing value takes to reach a limit, such as a disk that fills. A trend is trusted for
four times as long as it has lasted: the last half hour speaks for the next two hours, the last six hours for the next day. So a disk that
fills fast is noticed soon, and one that fills slowly in good time.

A large file that is copied or deleted makes a step, and is no trend. So each window is cut into parts, and the speed is that of the median
part, or of the whole window if that is slower.

A nightly dump grows like a runaway log, and only the past tells them apart. So a trend is ignored while it repeats a rise that was undone
a day or a week earlier, and has room to end the same way. The first such rise still warns.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Awaitable, Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.identity import short
from priomon_core.messages import State
from priomon_core.metrics import ABSENT, BATTERY, FAILING, GPU_MEMORY, GPU_TEMPERATURE, STEPS_PER_BOUND, SWAP, TEMPERATURE
from priomon_core.words import in_words, time_in_words
from priomon_node.alerts.rules import AWAY, DOWN, HOUR, NOT_MEASURED, SAME_NAME, Rule, rule_for
from priomon_node.logs import NO_AGENT
from priomon_node.web.view import FULL, Machine, Reading, value

WINDOWS = (0.5 * HOUR, 2 * HOUR, 6 * HOUR)
PARTS = 5
TRUST = 4  # how many times its window a trend is continued
LEAST = 0.5  # share of the limit below which nothing is predicted: new machines fill fast for a while

CYCLES = (24 * HOUR, 7 * 24 * HOUR)  # after which scheduled jobs repeat
SHIFT = HOUR  # by which a job may start earlier or later than last time, as with daylight saving time
LARGER = 1.2  # how many times the earlier rise still counts as a repeat

Series = Sequence[tuple[float, float]]  # (Unix seconds, value), the oldest first; each value lasts until the next

CALLED = {"storage": "disk", "memory": "memory"}  # what a machine runs out of, by metric
GONE = {DOWN: State.DEAD, AWAY: State.LEFT}  # the states of machines that are not there, by rule

# Swap is turned off and GPUs sleep: nobody has to look at that. A metric that people declared under such a name counts.
MAY_REST = {metric.name for metric in (SWAP, TEMPERATURE, BATTERY, GPU_MEMORY, GPU_TEMPERATURE)}

AGAIN = 300.0  # seconds until the history of a node is read again
EARLIER = 600.0  # seconds before the longest window in which its first value was published

Read = Callable[[str, str, float, float], Awaitable[Series]]  # a node, its metric, since and until when: see `History.series`


class Finding(NamedTuple):
    """The condition of a rule, which holds for a node since `since` (ns) as far as is known."""

    rule: Rule
    node: str
    since: int
    text: str


@dataclass(frozen=True, slots=True)
class Conditions:
    """What holds for a machine by `rules`, which are as `in_force` gives them, at `now` (ns).

    `trends` are by incident, and `holding` are the incidents whose condition held before. `living` are the names of the machines that are
    there. An incident is named "RULE NODE". That a machine is away is the same incident as that it is down. `rules_by_machine`
    remembers which rules are in force for machines with the same names and tags.
    """

    rules: Mapping[str, Sequence[Rule]]
    trends: Mapping[str, Trend]
    holding: Container[str]
    living: Container[str]
    now: int
    rules_by_machine: dict[tuple[str, ...], dict[str, Rule]] = field(default_factory=dict)

    def findings(self, machine: Machine) -> dict[str, Finding]:
        """The conditions that hold, by incident."""
        found, rules = {}, self.rules_by_machine.get(machine.called)
        if rules is None:
            chosen = ((name, rule_for(machine, entries)) for name, entries in self.rules.items())
            rules = self.rules_by_machine[machine.called] = {name: rule for name, rule in chosen if rule is not None}
        for name, rule in rules.items():
            held = self._held(rule, machine, f"{name} {machine.name}")
            if held is not None:
                since, text = held
                severity = "warning" if name == DOWN and machine.answers else rule.severity
                incident = f"{DOWN if name == AWAY else name} {machine.name}"
                found[incident] = Finding(replace(rule, severity=severity), machine.name, since, f"{text} {rule.advice}".rstrip())
        return found

    def _held(self, rule: Rule, machine: Machine, incident: str) -> tuple[int, str] | None:
        """Since when (ns) the condition of a rule has held, as far as is known, and what to say of it; None if it does not hold."""
        if rule.name in GONE or not machine.lives:  # what a dead machine measured is past
            return (machine.since or 0, _absence(machine)) if machine.state == GONE.get(rule.name) else None
        if rule.name == NOT_MEASURED:
            absent = [each for each in machine.readings.values() if each.level >= ABSENT]
            missing = {each.metric.name: each.level - ABSENT for each in absent if short(each.metric).partition("=")[0] not in MAY_REST}
            text = f"{machine.name} does not measure {' and '.join(missing)} any more. Its log says why."
            return (self.now - max(missing.values()) * SECOND, text) if missing else None
        if rule.name == SAME_NAME:
            name, _, place = machine.name.rpartition("@")  # of two machines called web, one shows itself as web@10.0.0.7:7946
            text = f"{machine.name} has the same name as another machine. Rename one of them with --name."
            return (self.now, text) if ":" in place and name in self.living else None
        reading = machine.readings.get(rule.metric)
        if reading is None or reading.level >= ABSENT:
            return None
        held = incident in self.holding
        said = _growth(rule, machine, reading, self.trends.get(incident), held) if rule.within else _excess(rule, machine, reading, held)
        return (self.now, said) if said else None


def _absence(machine: Machine) -> str:
    """Why a machine is missed."""
    if machine.state == State.LEFT:
        return f"{machine.name} was stopped and has not come back."
    if machine.answers:
        return f"{machine.name} {NO_AGENT}."
    if not machine.version:
        return f"{machine.name} has not come back."
    tried = f" {machine.witnesses} machines tried to reach it." if machine.witnesses > 1 else ""
    measured = [each for each in machine.readings.values() if each.level < ABSENT and each.metric.unit == "%" and not short(each.metric)]
    load = ", ".join(f"{each.metric.name} {_shown(each)}" for each in measured)
    return f"{machine.name} is down.{tried}" + (f" Last load: {load}." if load else "")


def _excess(rule: Rule, machine: Machine, reading: Reading, held: bool) -> str:
    """That a value is past a limit, empty if it is not. If it was (`held`), it has to come back by a bound."""
    metric = reading.metric
    for limit, side in ((rule.above if rule.is_limited else metric.alarm, 1), (rule.below, -1)):
        if limit is not None and side * (reading.level - metric.level(limit)) > (-STEPS_PER_BOUND if held else -1):
            return _at_limit(machine, reading, limit)
    return ""


def _growth(rule: Rule, machine: Machine, reading: Reading, trend: Trend | None, held: bool) -> str:
    """That a value will soon reach its limit, empty if it will not. Once it is there it has no trend, and has to come back by a bound."""
    metric, limit, within = reading.metric, rule.above or 0.0, rule.within or 0.0
    if trend is None or trend.seconds > within * (2 if held else 1):
        return _excess(rule, machine, reading, held) if held else ""
    left, more = time_in_words(trend.seconds), in_words(float(f"{trend.per_hour:.2g}"), metric.unit)
    text = f"{metric.name} of {machine.name} will reach {in_words(limit, metric.unit)} in {left}."
    if metric.name in CALLED and limit == FULL:
        text = f"{machine.name} will run out of {CALLED[metric.name]} in {left}."
    return f"{text} It is at {_shown(reading)} and gains {more} an hour."


def _at_limit(machine: Machine, reading: Reading, limit: float) -> str:
    """That a metric has reached a limit, in words."""
    metric, shown = reading.metric, _shown(reading)
    name = metric.name.replace("_", " ")
    if metric.unit == FAILING:
        return f"{name} fails, as {machine.name} finds."
    if metric.name in CALLED:
        return f"{machine.name} uses {shown} of its {CALLED[metric.name]}."
    if name.endswith(f" {metric.unit}"):
        return f"{machine.name} has {shown.removesuffix(metric.unit)}{name}. The limit is {limit:.3g}."
    return f"{name} of {machine.name} is {shown}. Its limit is {in_words(limit, metric.unit)}."


def _shown(reading: Reading) -> str:
    return in_words(value(reading.metric, reading.level), reading.metric.unit)


class Trend(NamedTuple):
    """A value grows by so much an hour, and so reaches the limit in `seconds`."""

    seconds: float
    per_hour: float


def trend(series: Series, limit: float, now: float) -> Trend | None:
    """The trend that reaches `limit` first, None if none of them does so within the time for which it is trusted."""
    found = [one for window in WINDOWS if (one := _over(window, series, limit, now)) and one.seconds <= TRUST * window]
    return min(found, default=None)


def _over(window: float, series: Series, limit: float, now: float) -> Trend | None:
    times = [now - window * (PARTS - part) / PARTS for part in range(PARTS + 1)]
    places = [bisect_right(series, time, key=lambda point: point[0]) - 1 for time in times]
    if places[0] < 0:
        return None  # the window began before anything was known
    values = [series[place][1] for place in places]
    if not LEAST * limit <= values[-1] < limit:
        return None
    growth = sorted(after - before for before, after in pairwise(values))
    per_second = min(growth[PARTS // 2] * PARTS, values[-1] - values[0]) / window
    return Trend((limit - values[-1]) / per_second, per_second * HOUR) if per_second > 0 else None


def repeats(recent: Series, earlier: Series, limit: float) -> bool:
    """Whether the rise in `recent` repeats one in `earlier` that was undone since, and will stay below `limit` if it ends like that one."""
    now, before = [value for _, value in recent], [value for _, value in earlier]
    if not before:
        return False
    peak = max(before)
    rise = peak - min(before[: before.index(peak) + 1])
    was_undone = min(now) <= peak - rise / 2
    return was_undone and now[-1] <= min(now) + LARGER * rise < limit


async def forecast(read: Callable[[float, float], Awaitable[Series]], limit: float, now: float) -> Trend | None:
    """The trend of a value, None if it has none or only repeats an earlier rise. `read` gives the values between two Unix times."""
    since = now - max(WINDOWS) - EARLIER
    recent = await read(since, now)
    if (found := trend(recent, limit, now)) is None:
        return None
    for cycle in CYCLES:
        until = min(now - cycle + found.seconds + SHIFT, since)  # where the earlier rise would have reached the limit
        if repeats(recent, await read(since - cycle, until), limit):
            return None
    return found


class Forecasts:
    """The `trends` by incident. `read` gives the past."""

    def __init__(self, read: Read) -> None:
        self.trends: dict[str, Trend] = {}
        self._read = read
        self._seen: dict[str, tuple[int, float]] = {}  # the level at the last look, and when that was

    async def refresh(self, rules: Mapping[str, Sequence[Rule]], machines: Iterable[Machine], now: float) -> None:
        """Look at the machines whose values have changed; `now` is in Unix seconds."""
        ahead = {name: entries for name, entries in rules.items() if any(rule.within for rule in entries)}
        in_force = [(name, machine, rule_for(machine, entries)) for machine in machines for name, entries in ahead.items()]
        watched = {f"{name} {machine.name}": (machine, rule) for name, machine, rule in in_force if rule is not None and rule.within}
        for known in (self.trends, self._seen):
            for incident in known.keys() - watched.keys():
                del known[incident]
        for incident, (machine, rule) in watched.items():
            level = machine.readings[rule.metric].level if rule.metric in machine.readings else ABSENT
            before, then = self._seen.get(incident, (ABSENT, 0.0))
            if (level == before and incident not in self.trends) or abs(now - then) < AGAIN:
                continue
            self._seen[incident] = level, now
            if found := await forecast(partial(self._read, machine.name, rule.metric), rule.above or 0.0, now):
                self.trends[incident] = found
            else:
                self.trends.pop(incident, None)
