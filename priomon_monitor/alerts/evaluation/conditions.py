"""Evaluates the conditions of rules about metrics, as a pure function of what an agent knows now.

A machine's own assessment of a rule is used where there is one, and otherwise its published values.
Hysteresis applies only to alerts that have fired; see limits.py. Such a forecast keeps holding
until the predicted time to the threshold exceeds twice the rule's `within`.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass

from priomon_core.alerting.episodes import Evidence
from priomon_core.config import NEVER, SECOND
from priomon_core.metrics import (
    ABSENT,
    BATTERY,
    CHECK_UNIT,
    GPU_MEMORY,
    GPU_TEMPERATURE,
    MEMORY,
    STORAGE,
    SWAP,
    TEMPERATURE,
    Metric,
)
from priomon_core.shared.filesystems import FileSystem
from priomon_monitor.alerts import wording
from priomon_monitor.alerts.evaluation.assessments import Assessment, State
from priomon_monitor.alerts.evaluation.averages import MovingAverage
from priomon_monitor.alerts.evaluation.forecasts import Trend
from priomon_monitor.alerts.evaluation.limits import Limit, find_limits, find_memory_limit
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown
from priomon_monitor.alerts.wording import Reason
from priomon_node.cluster.machines import Machine
from priomon_node.cluster.readings import Reading, finite_value
from priomon_node.settings.rules import NOT_MEASURED, SAME_NAME, Rule

# Swap can be turned off and GPUs can sleep, so these metrics may be missing without an alert.
# That does not apply to a custom metric with the same name.
OPTIONAL_METRICS = {
    metric.name for metric in (SWAP, TEMPERATURE, BATTERY, GPU_MEMORY, GPU_TEMPERATURE)
}
INCOMPLETE_AVERAGE = Unknown("this agent has not seen the whole period yet")


@dataclass(frozen=True, slots=True)
class Conditions:
    """A snapshot of what an agent knows, with methods that test a rule against a live machine."""

    trends: Mapping[str, Trend]  # by incident
    predicted: Container[str]  # the incidents whose history has been read
    holding: Container[str]  # the incidents to which hysteresis applies
    live_machines: Container[str]
    now: int  # ns
    # Returns why a machine's storage metrics have no value, by the metric's name.
    storage_errors: Callable[[str], Mapping[str, str]] = lambda machine: {}
    find_average: Callable[[Rule, Machine], MovingAverage | None] = lambda rule, machine: None
    may_be_custom: Callable[[str, Reading], bool] = lambda machine, reading: False
    active: Container[str] = ()  # the incidents that are pending or firing

    def observe_machine(self, rule: Rule, incident: str, machine: Machine) -> Observation:
        """Return whether a rule's condition holds for a machine as a whole."""
        observation: Observation
        if rule.name == NOT_MEASURED:
            observation = self._observe_missing_metrics(machine)
        elif rule.name == SAME_NAME:
            observation = self._observe_name(machine)
        else:
            observation = self._observe_metric(rule, incident, machine)
        if isinstance(observation, Unknown):
            return observation
        return observation._replace(evidence=Evidence(machine.generation, machine.version))

    def observe_filesystem(self, rule: Rule, incident: str, filesystem: FileSystem) -> Observation:
        """Return whether a rule's condition holds for one file system."""
        percent = filesystem.percent
        if trend := self._urgent_trend(rule, incident):
            limit = rule.above or 0.0
            return Holds(wording.describe_growth(filesystem.mount, STORAGE, percent, limit, *trend))
        for each in self._find_limits(rule, incident, STORAGE):
            if each.holds(percent, incident in self.holding):
                resolves = wording.describe_end(each, STORAGE.unit)
                statement = wording.describe_full_filesystem(filesystem)
                return Holds(statement, resolves=resolves, threshold=each.threshold)
        return self._recovery(rule, incident)

    def may_begin(self, rule: Rule, filesystem: FileSystem) -> bool:
        """Return whether a file system has reached the threshold at which a new alert begins."""
        return not rule.within and rule.above is not None and filesystem.percent >= rule.above

    def _observe_missing_metrics(self, machine: Machine) -> Holds | Clear:
        missing_seconds = {}
        for reading in machine.readings.values():
            metric, level = reading.metric, reading.level
            if level < ABSENT:
                continue
            if metric.name not in OPTIONAL_METRICS or self.may_be_custom(machine.name, reading):
                missing_seconds[metric.name] = level - ABSENT  # the offset encodes the seconds
        if not missing_seconds:
            return Clear(Reason.RECOVERED)
        since = self.now - max(missing_seconds.values()) * SECOND
        errors = self.storage_errors(machine.name)
        return Holds(wording.describe_not_measured(list(missing_seconds), errors), since=since)

    def _observe_name(self, machine: Machine) -> Holds | Clear:
        # If two machines are called web, one renames itself to web@10.0.0.7:7946.
        name, _, address = machine.name.rpartition("@")
        if ":" not in address or name not in self.live_machines:
            return Clear(Reason.RECOVERED)
        return Holds(wording.describe_same_name())

    def _observe_metric(self, rule: Rule, incident: str, machine: Machine) -> Observation:
        reading = machine.readings.get(rule.metric)
        if reading is None or reading.level >= ABSENT:
            return Clear(Reason.NOT_MEASURED)
        metric = reading.metric
        if not rule.has_threshold and metric.alarm is None:
            return Clear(Reason.RULE_OFF)
        if rule.average:
            return self._observe_average(rule, incident, machine, metric)
        value = finite_value(metric, reading.level)
        if trend := self._urgent_trend(rule, incident):
            growth = wording.describe_growth(metric.name, metric, value, rule.above or 0.0, *trend)
            return Holds(growth, is_check=metric.unit == CHECK_UNIT)
        limit = self._reached_limit(rule, incident, metric, reading.level)
        if limit is None or self._is_harmless_swap(rule, incident, machine, metric):
            return self._recovery(rule, incident)
        holds = _describe_published(rule, metric, limit, value)
        if reason := dict(machine.check_failures).get(metric.name):
            return holds._replace(statement=holds.statement.with_detail(f"Reason: {reason}."))
        return holds

    def _observe_average(
        self, rule: Rule, incident: str, machine: Machine, metric: Metric
    ) -> Observation:
        """Observe an average. One of less than the rule's period can only confirm an alert."""
        average = self.find_average(rule, machine)
        if average is None or not average.covered:
            return INCOMPLETE_AVERAGE
        mean = average.value
        limit = self._reached_limit(rule, incident, metric, metric.level(mean))
        if limit is None or not (average.is_complete or incident in self.holding):
            return Clear(Reason.RECOVERED) if average.is_complete else INCOMPLETE_AVERAGE
        holds = _describe_published(rule, metric, limit, mean, average.seconds)
        # The period has passed already, so the alert does not wait for it again.
        return holds._replace(since=self.now - average.covered)

    def _recovery(self, rule: Rule, incident: str) -> Clear | Unknown:
        if rule.within and incident not in self.predicted:
            return Unknown("the history has not been read yet")
        return Clear(Reason.RECOVERED)

    def _is_harmless_swap(
        self, rule: Rule, incident: str, machine: Machine, metric: Metric
    ) -> bool:
        """Return whether a swap alert should be suppressed because memory is plentiful.

        Only alerts that use the default swap threshold are suppressed.
        """
        memory = machine.readings.get(MEMORY.name)
        if memory is None or (limit := find_memory_limit(rule, metric, memory.metric)) is None:
            return False
        return not limit.quantize(memory.metric).holds(memory.level, incident in self.holding)

    def _urgent_trend(self, rule: Rule, incident: str) -> Trend | None:
        """Return the incident's forecast if it reaches the threshold soon enough, or else None.

        The limit is `rule.within` seconds, and twice that once the alert has fired.
        """
        trend = self.trends.get(incident)
        if trend is None or not rule.within:
            return None
        horizon = 2 * rule.within if incident in self.holding else rule.within
        return trend if trend.seconds <= horizon else None

    def _reached_limit(self, rule: Rule, incident: str, metric: Metric, level: int) -> Limit | None:
        """Return the limit of a rule that the quantized value `level` has reached, or None."""
        for limit in self._find_limits(rule, incident, metric):
            if limit.quantize(metric).holds(level, incident in self.holding):
                return limit
        return None

    def _find_limits(self, rule: Rule, incident: str, metric: Metric) -> tuple[Limit, ...]:
        # A forecast rule starts only from a trend. Once it is active, the threshold keeps it
        # active, because a disk that has filled up no longer has a trend.
        is_active = incident in self.active or incident in self.holding
        return find_limits(rule, metric) if is_active or not rule.within else ()


def observe_assessment(rule: Rule, metric: Metric, assessment: Assessment) -> Observation:
    """Return what a machine's own assessment says about a rule's condition."""
    value, limits = assessment.value, find_limits(rule, metric)
    if assessment.state is State.CLEAR:
        return Clear(Reason.RECOVERED, evidence=assessment.evidence)
    if value is None or not limits:
        return Unknown("the machine has too few samples")
    limit = min(limits, key=lambda each: abs(each.threshold - value))
    has_waited = assessment.state is State.FIRING
    return _describe_breach(
        rule, metric, limit, value, assessment.seconds, assessment.latest
    )._replace(
        evidence=assessment.evidence,
        has_waited=has_waited,
        not_before=None if has_waited else NEVER,
    )


def _describe_published(
    rule: Rule, metric: Metric, limit: Limit, value: float, seconds: float = 0
) -> Holds:
    """Describe a published value. Within the margin, the threshold stands in for the peak."""
    if limit.quantize(metric).holds(metric.level(value)):
        return _describe_breach(rule, metric, limit, value, seconds)
    return _describe_breach(rule, metric, limit, limit.threshold, seconds, value)


def _describe_breach(
    rule: Rule,
    metric: Metric,
    limit: Limit,
    value: float,
    seconds: float,
    latest: float | None = None,
) -> Holds:
    """Describe a value, or a mean over `seconds`, that has reached a limit; see `Assessment`."""
    if latest is not None and metric.unit != CHECK_UNIT:
        statement = wording.describe_margin(metric, value, latest, limit.threshold, rule.average)
    elif rule.average:
        statement = wording.describe_average(metric, value, limit.threshold, seconds)
    else:
        statement = wording.describe_threshold(metric, value, limit.threshold)
    resolves = wording.describe_end(limit, metric.unit)
    is_check = metric.unit == CHECK_UNIT
    return Holds(statement, is_check=is_check, resolves=resolves, threshold=limit.threshold)
