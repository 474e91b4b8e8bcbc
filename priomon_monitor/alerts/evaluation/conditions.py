"""Evaluates the conditions of rules about metrics, as a pure function of what an agent knows now.

Once a condition holds, it keeps holding until the value has moved back from the threshold by the
metric's error bound. A forecast keeps holding until the predicted time to the threshold exceeds
twice the rule's `within`. This hysteresis keeps alerts from flapping.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass

from priomon_core.alerting.episodes import Evidence
from priomon_core.config import SECOND
from priomon_core.metrics import (
    ABSENT,
    BATTERY,
    CHECK_UNIT,
    GPU_MEMORY,
    GPU_TEMPERATURE,
    MEMORY,
    STEPS_PER_BOUND,
    STORAGE,
    SWAP,
    TEMPERATURE,
    Metric,
)
from priomon_core.shared.filesystems import FileSystem
from priomon_monitor.alerts import wording
from priomon_monitor.alerts.evaluation.averages import MovingAverage
from priomon_monitor.alerts.evaluation.forecasts import Trend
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
# The default swap alarm fires only above this memory usage. Below it, full swap is harmless: idle
# pages fill a small swap file over time.
SWAP_ALARM_MEMORY_PERCENT = 80.0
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
        if self._reached_threshold(rule, incident, STORAGE, STORAGE.level(percent)) is not None:
            return Holds(wording.describe_full_filesystem(filesystem))
        return self._recovery(rule, incident)

    def may_begin(self, rule: Rule, filesystem: FileSystem) -> bool:
        """Return whether a file system has reached the threshold at which a new alert begins."""
        level = STORAGE.level(filesystem.percent)
        return self._reached_threshold(rule, "", STORAGE, level) is not None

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
            limit = rule.above or 0.0
            statement = wording.describe_growth(metric.name, metric, value, limit, *trend)
        else:
            threshold = self._reached_threshold(rule, incident, metric, reading.level)
            if threshold is None or self._is_harmless_swap(rule, incident, machine, metric):
                return self._recovery(rule, incident)
            statement = wording.describe_threshold(metric, value, threshold)
            if reason := dict(machine.check_failures).get(metric.name):
                statement = statement.with_detail(f"Reason: {reason}.")
        return Holds(statement, is_check=metric.unit == CHECK_UNIT)

    def _observe_average(
        self, rule: Rule, incident: str, machine: Machine, metric: Metric
    ) -> Observation:
        """Observe an average. One of less than the rule's period can only confirm an alert."""
        average = self.find_average(rule, machine)
        if average is None or not average.covered:
            return INCOMPLETE_AVERAGE
        mean = average.value
        threshold = self._reached_threshold(rule, incident, metric, metric.level(mean))
        if threshold is None or not (average.is_complete or incident in self.holding):
            return Clear(Reason.RECOVERED) if average.is_complete else INCOMPLETE_AVERAGE
        seconds = min(average.covered // SECOND, rule.wait)
        statement = wording.describe_average(metric, mean, threshold, seconds)
        # The period has passed already, so the alert does not wait for it again.
        since = self.now - average.covered
        return Holds(statement, since=since, is_check=metric.unit == CHECK_UNIT)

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
        is_default = (metric.name, metric.unit, metric.alarm) == (SWAP.name, SWAP.unit, SWAP.alarm)
        memory = machine.readings.get(MEMORY.name)
        if not is_default or rule.has_threshold or memory is None:
            return False
        hysteresis = STEPS_PER_BOUND - 1 if incident in self.holding else 0
        return memory.level < memory.metric.level(SWAP_ALARM_MEMORY_PERCENT) - hysteresis

    def _urgent_trend(self, rule: Rule, incident: str) -> Trend | None:
        """Return the incident's forecast if it reaches the threshold soon enough, or else None.

        The limit is `rule.within` seconds, and twice that once the alert is active.
        """
        trend = self.trends.get(incident)
        if trend is None or not rule.within:
            return None
        horizon = 2 * rule.within if incident in self.holding else rule.within
        return trend if trend.seconds <= horizon else None

    def _reached_threshold(
        self, rule: Rule, incident: str, metric: Metric, level: int
    ) -> float | None:
        """Return the rule's threshold if the quantized value `level` has reached it, or None."""
        is_holding = incident in self.holding
        # A forecast rule starts only from a trend. Once it is active, the threshold keeps it
        # active, because a disk that has filled up no longer has a trend.
        if rule.within and not is_holding:
            return None
        hysteresis = STEPS_PER_BOUND - 1 if is_holding else 0
        above = rule.above if rule.has_threshold else metric.alarm
        if above is not None and level >= metric.level(above) - hysteresis:
            return above
        if rule.below is not None and level <= metric.level(rule.below) + hysteresis:
            return rule.below
        return None
