"""Which samples are worth publishing.

Every filter publishes a metric when it has its first value, when its longest silence has passed,
and when a sample is on the other side of the alarm than the *last published* level. A metric whose
samples have had no value for some seconds is published as not measured, and again after each
longest silence; its next value is published at once.

`bounded` also publishes a sample that lies at least one bound away from the last published level.
That level is what observers hold, so an observer that lacks no publication is always within the
bound of the sample: the filter costs no accuracy that was not asked for.

`none` publishes every sample, to compare with. So does `schedule`, see
priomon_sim/strategies/schedule.py.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from math import inf, isfinite, log, nan
from types import SimpleNamespace

from priomon_core.config import FILTERS, NEVER, SECOND
from priomon_core.errors import SampleError
from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.arrays import logarithm, round_nearest

# How long samples may lack a value until the metric counts as not measured: one late answer is not
# worth telling.
MISSING_GRACE_NS = 5 * SECOND

Change = tuple[int, int]  # metric index, level


class Filter:
    """Decides which samples of one metric of one node are published.

    This base class is the filter `none`, which publishes all.
    """

    def __init__(self, metric: Metric) -> None:
        pass

    def worth(self, position: float, held: float, now: int) -> bool:
        """Whether to publish a sample taken at `now` (ns). `position` is the sample's, `held` that
        of the value that observers hold.

        Both are in bounds (`Metric.position`); `held` is infinite where observers hold no value.
        The filter is asked about every sample that has a value, even if it is published in any
        case.
        """
        return True


class Bounded(Filter):
    """The filter `bounded`."""

    def worth(self, position: float, held: float, now: int) -> bool:
        """See `Filter.worth`."""
        return abs(position - held) >= 1.0


class PluginFilter(Filter):
    """Asks a filter that is not built in, and need not derive from `Filter`."""

    def __init__(self, inner: Filter) -> None:
        self._inner = inner

    def worth(self, position: float, held: float, now: int) -> bool:
        """See `Filter.worth`."""
        return self._inner.worth(position, held, now)


class MetricRule:
    """One metric with all that can be computed in advance; shared by all nodes that measure it."""

    def __init__(self, metric: Metric) -> None:
        self.metric = metric
        self.filter: Callable[[Metric], Filter] = FILTERS.load(metric.filter)
        # These remember nothing.
        self.shared = self.filter(metric) if self.filter in (Filter, Bounded) else None
        self.silence = round(metric.longest_silence * 1e9)
        self.alarm = inf if metric.alarm is None else metric.alarm
        self.alarm_level = metric.alarm_level
        self._floor = metric.floor if metric.scale == "log" else 0.0  # 0 if the scale is linear
        self._divisor = log(metric.bound) if metric.scale == "log" else metric.bound
        self._largest = metric.largest_level / STEPS_PER_BOUND

    def locate(self, value: float) -> float:
        """`Metric.position` of a sample, NaN if it has no value.

        Raises `SampleError` where no level stands for it.
        """
        position = value / self._divisor
        if self._floor:
            position = (
                logarithm(value / self._floor) / self._divisor if value > self._floor else 0.0
            )
        if value >= 0.0 and position <= self._largest:
            return position
        if not isfinite(value):
            return nan
        metric = self.metric
        if abs(position) > self._largest:
            raise SampleError(
                f"metric {metric.name!r}: {value} {metric.unit} is too many bounds from 0; "
                "widen its bound"
            )
        if not metric.signed:
            raise SampleError(
                f"metric {metric.name!r}: {value} {metric.unit} is below 0; "
                "declare it with `signed: true` to publish it"
            )
        return position


@cache
def _rules(metrics: tuple[Metric, ...]) -> tuple[MetricRule, ...]:
    return tuple(MetricRule(metric) for metric in metrics)


class MetricGate:
    """Decides what one node publishes of one metric, and counts it; see `Publisher`."""

    def __init__(self, rule: MetricRule, phase: float) -> None:
        self.rule = rule
        self.held = NEVER  # the level published last
        self.position = nan  # of the sample at hand
        self.published = self.filtered = self.missing = 0
        self._filter = rule.shared or PluginFilter(rule.filter(rule.metric))
        self._phase = phase
        self._lost = NEVER  # since when samples lack a value that they had before
        self._due = 0  # when the longest silence will have passed
        self._soon = 0  # when three quarters of it will have

    def level(self, value: float, now: int, early: bool) -> int:
        """The level to publish for the sample at hand, `NEVER` if none."""
        rule = self.rule
        if self.position != self.position:  # NaN
            self.missing += 1
            level = self._miss(now, value == inf)
        elif self._is_worth(value, now, early):
            self.published += 1
            # Equal, but faster.
            level = (
                rule.metric.level(value)
                if rule.alarm < inf
                else round_nearest(self.position * STEPS_PER_BOUND)
            )
        else:
            self.filtered += 1
            level = NEVER
        if level != NEVER:
            silence = (
                rule.silence
                if self.held != NEVER
                else round_nearest(rule.silence * (1.0 - self._phase))
            )
            self.held, self._due, self._soon = level, now + silence, now + silence * 3 // 4
        return level

    def _is_worth(self, value: float, now: int, early: bool) -> bool:
        self._lost = NEVER
        if self.held >= ABSENT:  # not measured until now, or never published
            self._filter.worth(self.position, inf, now)
            return True
        if self._filter.worth(self.position, self.held / STEPS_PER_BOUND, now) or now >= (
            self._soon if early else self._due
        ):
            return True
        return (value >= self.rule.alarm) != (self.held >= self.rule.alarm_level)

    def _miss(self, now: int, is_expected: bool) -> int:
        """The level to publish for a sample without a value, `NEVER` if none.

        At first, only one that `is_expected` is missed.
        """
        if self._lost == NEVER:
            self._lost = now if is_expected or self.held != NEVER else NEVER
            return NEVER
        if now - self._lost < MISSING_GRACE_NS or (ABSENT <= self.held < NEVER and now < self._due):
            return NEVER
        return ABSENT + (now - self._lost) // SECOND


class Publisher:
    """Decides what a node publishes of its samples, and counts it.

    `phase` (0 to 1) shortens the first silence of every metric by that share. The node draws it,
    because nodes that start together would otherwise end their silences together, again and again.
    """

    def __init__(self, metrics: Sequence[Metric], phase: float = 0.0) -> None:
        self.gates = tuple([MetricGate(rule, phase) for rule in _rules(tuple(metrics))])

    @property
    def published(self) -> list[int]:
        """How many samples of each metric were worth publishing."""
        return [gate.published for gate in self.gates]

    @property
    def filtered(self) -> list[int]:
        """How many were not."""
        return [gate.filtered for gate in self.gates]

    @property
    def missing(self) -> list[int]:
        """How many had no finite value."""
        return [gate.missing for gate in self.gates]

    def reset(self) -> None:
        """Publish the next sample of every metric, as if none had been published before."""
        for gate in self.gates:
            gate.held = NEVER

    def select(self, values: Sequence[float], now: int, early: bool = False) -> list[Change]:
        """The changes to publish of one sample: `values[i]` in the unit of metric i, taken at `now`
        (ns).

        It is not finite if there is none: infinite if there should be one, and NaN if nobody
        expects it, such as that of a disabled metric.

        The last quarter of the longest silences is left out if `early`.

        Raises `SampleError`, before anything is counted or remembered, for a wrong number of values
        or a value that the metric's scale cannot express.
        """
        if len(values) != len(self.gates):
            raise SampleError(
                f"expected {len(self.gates)} values, one per metric, found {len(values)}"
            )
        for index, gate in enumerate(self.gates):
            gate.position = gate.rule.locate(values[index])
        changes: list[Change] = []
        for index, gate in enumerate(self.gates):
            level = gate.level(values[index], now, early)
            if level != NEVER:
                changes.append((index, level))
        return changes
