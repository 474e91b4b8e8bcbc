"""Applies one rule to the unfiltered samples of one machine. Times are in ns.

    clear   -> pending   when a sample reaches the threshold
    pending -> clear     when a sample does not
    pending -> firing    when all samples have reached it for the rule's wait time
    firing  -> clear     when a sample has moved back to the value at which the alert ends

A rule with `average` compares the mean of its period instead, and does not wait again.
An open alert of an edited rule continues only if its last high value reaches the new threshold.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import isfinite

from priomon_core.config import SECOND
from priomon_core.metrics import MEMORY, Metric
from priomon_monitor.alerts.evaluation.assessments import State
from priomon_monitor.alerts.evaluation.averages import MAX_SAMPLE_NS, MovingAverage
from priomon_monitor.alerts.evaluation.lifecycle import MAX_GAP_NS, Alert
from priomon_monitor.alerts.evaluation.limits import Limit, find_limits, find_memory_limit
from priomon_node.settings.rules import Rule

BUCKETS = 600  # per average, which is thus exact for ten minutes of one sample a second


class Watch:
    """The state of `rule` on a machine that takes a sample of `metrics` every `interval`."""

    def __init__(self, rule: Rule, metrics: Sequence[Metric], interval: int, now: int) -> None:
        self.rule = rule
        self.state = State.UNKNOWN
        self.since: int | None = None
        """When the condition began, or None if it does not hold."""
        self.value: float | None = None
        """The latest value that has reached the threshold, if the condition holds."""
        self.peak: float | None = None
        """The worst value that has reached the threshold, if the condition holds."""
        self.latest: float | None = None
        """The current value, if it is between the threshold and the end of the alert."""
        self.average: MovingAverage | None = None
        indexes = {metric.name: index for index, metric in enumerate(metrics)}
        self._index = indexes[rule.metric]
        self.metric = metrics[self._index]
        self._limits = find_limits(rule, self.metric)
        self._memory_index = indexes.get(MEMORY.name, self._index)
        self._memory_limit = find_memory_limit(rule, self.metric, metrics[self._memory_index])
        self._interval = interval
        self._sampled_at = now
        self._has_fired = False
        self._has_recovered = False  # since the threshold was last reached
        self._was_reported = False

    def continue_from(self, old: Watch) -> None:
        """Keep the progress that is still valid after a change of the rule or of the metrics."""
        self._sampled_at, self._was_reported = old._sampled_at, old._was_reported
        rule = self.rule
        if rule.average and (old.rule.metric, old.rule.wait) == (rule.metric, rule.wait):
            self.average = old.average
        if self._has_thresholds_of(old.rule) and old.metric.alarm == self.metric.alarm:
            self.since, self.value, self.peak = old.since, old.value, old.peak
            self._has_fired, self._has_recovered = old._has_fired, old._has_recovered
        else:
            self._continue_edited(old.rule, old.value)

    def restore(self, alert: Alert, value: float | None) -> None:
        """Continue an alert from before the agent's restart, with the value that it has quoted."""
        if alert.state == "resolved":
            self._has_recovered = True
        elif self._has_thresholds_of(alert.rule):
            self.since, self._sampled_at = alert.observed_since, alert.last_held
            self.value = self.peak = value
            self._has_fired = self._was_reported = alert.state == "firing"
        else:
            self._continue_edited(alert.rule, value)

    def _continue_edited(self, old: Rule, value: float | None) -> None:
        """Grant an open alert the margin of the new threshold only if `value` has reached that."""
        if value is not None and old.metric == self.rule.metric and self._find_reached(value):
            self.value = self.peak = value
        else:
            self._has_recovered = True

    def add(self, sample: Sequence[float], is_reported: bool, now: int) -> None:
        """Advance the state. `is_reported` says whether the rule's episode is open."""
        if self._was_reported and not is_reported:
            self._has_fired = False  # a new episode needs the full threshold
        self._was_reported = is_reported
        value, gap = sample[self._index], now - self._sampled_at
        if not isfinite(value):
            if gap >= MAX_SAMPLE_NS:
                self.state = State.UNKNOWN
            return
        self._sampled_at = now
        if gap > MAX_GAP_NS + self._interval:
            self.since, self.average, self._has_fired = None, None, False

        is_open = (self._has_fired or is_reported) and not self._has_recovered
        if self.rule.average:
            average = self._update_average(value, now)
            value = average.value
            # The mean of a part of the period can only confirm an alert.
            if not average.is_complete and not (is_open and self._holds(value, sample, True)):
                self.state = State.UNKNOWN
                return
        if not self._holds(value, sample, has_fired=True):
            self._has_recovered = True
            self._clear()
        elif self._holds(value, sample, has_fired=False):
            self._has_recovered = False
            self._note_reached(value)
            self._hold(now)
        elif is_open:
            self.latest = value
            self._hold(now)
        else:
            self._clear()

    @property
    def quote(self) -> tuple[float | None, float | None]:
        """The value that has reached the threshold, and the current one if that no longer does."""
        if self.latest is None:
            return self.value, None
        if self.peak is not None:
            return self.peak, self.latest
        # A crash has lost the value. The nearest threshold was certainly reached.
        latest = self.latest
        return min(
            (each.threshold for each in self._limits), key=lambda it: abs(it - latest)
        ), latest

    def _clear(self) -> None:
        self.state, self.since, self._has_fired = State.CLEAR, None, False
        self.value = self.peak = self.latest = None

    def _find_reached(self, value: float) -> Limit | None:
        return next((limit for limit in self._limits if limit.holds(value)), None)

    def _note_reached(self, value: float) -> None:
        limit, peak = self._find_reached(value), self.peak
        self.peak = value if limit is None or peak is None else limit.worse(peak, value)
        self.value, self.latest = value, None

    def _hold(self, now: int) -> None:
        if self.since is None:
            self.since = now
        waited = now - self.since if self.average is None else self.average.covered
        self._has_fired |= waited >= round(self.rule.wait * SECOND)
        self.state = State.FIRING if self._has_fired else State.PENDING

    def _holds(self, value: float, sample: Sequence[float], has_fired: bool) -> bool:
        for limit in self._limits:
            if limit.holds(value, has_fired):
                memory, needed = sample[self._memory_index], self._memory_limit
                return needed is None or not isfinite(memory) or needed.holds(memory, has_fired)
        return False

    def _update_average(self, value: float, now: int) -> MovingAverage:
        if self.average is None:  # a sample stands for the interval before it
            period = round(self.rule.wait * SECOND)
            self.average = MovingAverage(period, now - self._interval, BUCKETS)
        self.average.add(value, now, self._interval + MAX_SAMPLE_NS)
        return self.average

    def _has_thresholds_of(self, other: Rule) -> bool:
        rule = self.rule
        return (rule.metric, rule.above, rule.below) == (other.metric, other.above, other.below)
