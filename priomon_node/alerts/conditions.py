"""Evaluates the conditions of alert rules, as a pure function of what an agent knows now.

A condition holds, has ended, or is unknown. Missing data never counts as recovery, because the
machine may be dead or may have just restarted.

Once a condition holds, it keeps holding until the value has moved back from the threshold by the
metric's error bound. A forecast keeps holding until the predicted time to the threshold exceeds
twice the rule's `within`. This hysteresis keeps alerts from flapping.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from priomon_core.cluster.incidents import DOWN, MACHINE, Incident, Subject
from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS
from priomon_core.config import SECOND
from priomon_core.description import abbreviate_metric
from priomon_core.messages import State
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
from priomon_node.alerts import wording
from priomon_node.alerts.filesystems import subject_of
from priomon_node.alerts.forecasts import Trend
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.machines import Machine, finite_value
from priomon_node.settings.rules import AWAY, NOT_MEASURED, SAME_NAME, Rule, rule_for, rules_for

# The machine state that triggers each of these rules.
ABSENCE_RULE_STATES = {DOWN: State.DEAD, AWAY: State.LEFT}

# Swap can be turned off and GPUs can sleep, so these metrics may be missing without an alert.
# That does not apply to a custom metric with the same name.
OPTIONAL_METRICS = {
    metric.name for metric in (SWAP, TEMPERATURE, BATTERY, GPU_MEMORY, GPU_TEMPERATURE)
}
# The default swap alarm fires only above this memory usage. Below it, full swap is harmless: idle
# pages fill a small swap file over time.
SWAP_ALARM_MEMORY_PERCENT = 80.0


class Finding(NamedTuple):
    """A rule's condition that currently holds for a machine or another subject."""

    rule: Rule
    node: str  # empty for a subject of the cluster
    since: int  # when the condition began, as far as the data shows (ns)
    text: str
    summary: str = ""  # see `Statement.summary`
    reason: Reason = Reason.CONDITION
    part: Subject | None = None  # the subject, or None for a whole machine
    value: float = 0.0  # the file system's usage in percent
    is_check: bool = False  # whether the metric is a health check
    title: str = ""  # see `Statement.title`
    not_before: int | None = None  # the alert stays pending at least until this time (ns)

    @property
    def subject(self) -> Subject:
        """The machine or other subject that the finding is about."""
        return self.part or Subject(self.node)

    @classmethod
    def from_statement(
        cls,
        rule: Rule,
        node: str,
        since: int,
        statement: Statement,
        reason: Reason = Reason.CONDITION,
    ) -> Finding:
        """Return a finding whose text is the statement followed by the rule's advice."""
        text = f"{statement.text(node)} {rule.advice}".rstrip()
        return cls(rule, node, since, text, statement.summary, reason, title=statement.title(node))


def incident_of(rule: Rule, subject: Subject) -> Incident:
    """Return the incident that identifies alerts of `rule` about `subject`, such as a machine.

    The built-in rules `away` and `down` map to the same incident.
    """
    is_away = rule.name == AWAY and not rule.metric
    return Incident(DOWN if is_away else rule.name, subject)


@dataclass(frozen=True, slots=True)
class Conditions:
    """A snapshot of the cluster's state, with methods that test alert rules against a machine."""

    rules: Mapping[str, Sequence[Rule]]  # as returned by `group_rules`
    trends: Mapping[str, Trend]  # by incident
    holding: Container[str]  # the incidents to which hysteresis applies
    live_machines: Container[str]
    now: int  # ns
    started: int = 0  # when this agent started (ns)
    # A cache for `rules_of`, by a machine's name and tags.
    rules_by_machine: dict[tuple[str, ...], dict[str, Rule]] = field(default_factory=dict)

    def rules_of(self, machine: Machine) -> dict[str, Rule]:
        """Return the rules that apply to a machine as a whole, keyed by rule name."""
        rules = self.rules_by_machine.get(machine.labels)
        if rules is None:
            rules = self.rules_by_machine[machine.labels] = rules_for(machine, self.rules)
        return rules

    def findings(self, machine: Machine) -> dict[str, Finding]:
        """Return a finding for each rule whose condition holds on a machine, by incident key."""
        return {
            incident_of(finding.rule, finding.subject).key: finding
            for finding in self._findings(machine)
        }

    def _findings(self, machine: Machine) -> Iterator[Finding]:
        if not machine.is_live:  # the machine's metrics are out of date
            yield from self._absence_findings(machine)
            return
        if not machine.version and not machine.readings:
            return  # no data from the machine since this agent started; its state may be stale
        for rule in self.rules_of(machine).values():
            if machine.filesystems and rule.is_per_filesystem:
                continue
            if finding := self._check_machine(rule, machine):
                yield finding
        if machine.filesystems:
            yield from self._filesystem_findings(machine)

    def _absence_findings(self, machine: Machine) -> Iterator[Finding]:
        for name, state in ABSENCE_RULE_STATES.items():
            rule = self.rules_of(machine).get(name)
            if rule is None or rule.metric or machine.state != state:
                continue
            reason, statement = wording.describe_absence(machine)
            if reason == Reason.AGENT_DEAD and "severity" not in rule.explicit_keys:
                rule = replace(rule, severity="warning")
            since = machine.state_since_ns or 0
            finding = Finding.from_statement(rule, machine.name, since, statement, reason)
            if state == State.LEFT and since < self.started:
                # The whole cluster may have been shut down, so the machine gets time to boot.
                boot_deadline = self.started + RETURN_TIMEOUT_SECONDS * SECOND
                finding = finding._replace(not_before=boot_deadline)
            yield finding

    def _filesystem_findings(self, machine: Machine) -> Iterator[Finding]:
        for candidates in self.rules.values():
            if not any(rule.is_per_filesystem for rule in candidates):
                continue
            for filesystem in machine.filesystems:
                rule = rule_for(machine, candidates, filesystem.mount)
                if rule is None or not rule.is_per_filesystem:
                    continue
                if finding := self._check_filesystem(rule, machine, filesystem):
                    yield finding

    def _check_machine(self, rule: Rule, machine: Machine) -> Finding | None:
        if rule.name == NOT_MEASURED:
            return self._check_missing_metrics(rule, machine)
        if rule.name == SAME_NAME:
            return self._check_name(rule, machine)
        return self._check_metric(rule, machine)

    def _check_missing_metrics(self, rule: Rule, machine: Machine) -> Finding | None:
        missing_seconds = {}
        for metric, level, _ in machine.readings.values():
            if level < ABSENT:
                continue
            standard_name = abbreviate_metric(metric).partition("=")[0]
            if standard_name not in OPTIONAL_METRICS:
                missing_seconds[metric.name] = level - ABSENT  # the offset encodes the seconds
        if not missing_seconds:
            return None
        since = self.now - max(missing_seconds.values()) * SECOND
        statement = wording.describe_not_measured(list(missing_seconds))
        return Finding.from_statement(rule, machine.name, since, statement)

    def _check_name(self, rule: Rule, machine: Machine) -> Finding | None:
        # If two machines are called web, one renames itself to web@10.0.0.7:7946.
        name, _, address = machine.name.rpartition("@")
        if ":" not in address or name not in self.live_machines:
            return None
        return Finding.from_statement(rule, machine.name, self.now, wording.describe_same_name())

    def _check_metric(self, rule: Rule, machine: Machine) -> Finding | None:
        reading = machine.readings.get(rule.metric)
        if reading is None or reading.level >= ABSENT:
            return None
        metric = reading.metric
        incident = Incident(rule.name, Subject(machine.name)).key
        value = finite_value(metric, reading.level)
        if trend := self._urgent_trend(rule, incident):
            statement = wording.describe_growth(
                metric.name, metric, value, rule.above or 0.0, *trend
            )
        else:
            threshold = self._reached_threshold(rule, incident, metric, reading.level)
            if threshold is None or self._is_harmless_swap(rule, incident, machine, metric):
                return None
            statement = wording.describe_threshold(metric, value, threshold)
            if reason := dict(machine.check_failures).get(metric.name):
                statement = statement.with_detail(f"Reason: {reason}.")
        finding = Finding.from_statement(rule, machine.name, self.now, statement)
        return finding._replace(is_check=metric.unit == CHECK_UNIT)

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

    def _check_filesystem(
        self, rule: Rule, machine: Machine, filesystem: FileSystem
    ) -> Finding | None:
        subject = subject_of(machine, filesystem)
        incident = Incident(rule.name, subject).key
        percent = filesystem.percent
        if trend := self._urgent_trend(rule, incident):
            limit = rule.above or 0.0
            statement = wording.describe_growth(filesystem.mount, STORAGE, percent, limit, *trend)
        elif self._reached_threshold(rule, incident, STORAGE, STORAGE.level(percent)) is not None:
            statement = wording.describe_full_filesystem(filesystem)
        else:
            return None
        finding = Finding.from_statement(rule, machine.name, self.now, statement)
        return finding._replace(part=subject, value=percent)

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

    def resolution_reason(
        self,
        incident: Incident,
        machine: Machine,
        candidates: Sequence[Rule],
        predicted: Container[str],
    ) -> Reason | None:
        """Return why an incident has ended, or None if its state is unknown.

        Call this only for an incident whose condition was not found to hold. `candidates` are all
        rules with the incident's rule name, including those whose metric no known machine declares.
        `predicted` contains the incidents whose trends have been computed.
        """
        if incident.rule == DOWN:
            if machine.state == State.SUSPECT:
                return None
            return Reason.RECOVERED if machine.is_live else Reason.RULE_OFF

        filesystems = {subject_of(machine, each): each for each in machine.filesystems}
        filesystem = filesystems.get(incident.subject)
        mount_point = incident.subject.name if filesystem is None else filesystem.mount
        rule = rule_for(machine, candidates, mount_point)
        if rule is None:
            return Reason.RULE_OFF
        if not machine.is_live or not machine.version:
            return None
        if incident.rule in (NOT_MEASURED, SAME_NAME):
            return Reason.RECOVERED

        reading = machine.readings.get(rule.metric)
        is_measured = reading is not None and reading.level < ABSENT
        if incident.subject.kind != MACHINE:
            if not rule.is_per_filesystem:
                return Reason.RULE_OFF
            if not filesystems:
                # If the machine measures storage, its list of file systems has not arrived yet.
                return None if is_measured else Reason.NOT_MEASURED
            if filesystem is None:
                return Reason.UNMOUNTED
            if rule.within and reading is None and filesystem.metric not in machine.readings:
                return Reason.NOT_MEASURED  # no metric records this file system's history
        else:
            if reading is None or not is_measured:
                return Reason.NOT_MEASURED
            if not rule.has_threshold and reading.metric.alarm is None:
                return Reason.RULE_OFF

        if rule.within:
            # A missing trend means recovery only after the history has been read. An incident of
            # the whole machine depends on the trends of all its file systems.
            subjects = [incident.subject]
            if rule.is_per_filesystem and filesystems and filesystem is None:
                subjects = list(filesystems)
            for subject in subjects:
                is_watched = rule_for(machine, candidates, subject.name) is not None
                if is_watched and Incident(incident.rule, subject).key not in predicted:
                    return None
        return Reason.RECOVERED
