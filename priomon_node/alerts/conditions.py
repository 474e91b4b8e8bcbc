"""Evaluates the conditions of rules: a pure function of what an agent knows now.

A condition holds, is over, or cannot be judged. Missing data never counts as recovery: the machine
may be dead, or have just restarted.

Once a condition holds, it holds until the value is one error bound of its metric on the good side
of the threshold, or until the predicted time has doubled. This hysteresis keeps a value at the
threshold from flapping.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from priomon_core.cluster.incidents import DOWN, MACHINE, Incident, Subject
from priomon_core.config import SECOND
from priomon_core.identity import abbreviate_metric
from priomon_core.messages import State
from priomon_core.metrics import (
    ABSENT,
    BATTERY,
    CHECK_UNIT,
    GPU_MEMORY,
    GPU_TEMPERATURE,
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

# The state of the machine that each of these rules watches for.
ABSENCE_RULE_STATES = {DOWN: State.DEAD, AWAY: State.LEFT}

# Swap can be turned off and GPUs sleep, so these may be missing without an alert. A custom metric
# with one of these names may not.
OPTIONAL_METRICS = {
    metric.name for metric in (SWAP, TEMPERATURE, BATTERY, GPU_MEMORY, GPU_TEMPERATURE)
}


class Finding(NamedTuple):
    """A condition that holds on the machine `node`, or on its `part`, and has held since `since`
    (ns) as far as the data shows.

    `finite_value` orders the file systems of one machine. `summary` is the first sentence of `text`
    without the machine's name.
    """

    rule: Rule
    node: str
    since: int
    text: str
    summary: str = ""
    reason: Reason = Reason.CONDITION
    part: Subject | None = None
    value: float = 0.0
    is_check: bool = False

    @property
    def subject(self) -> Subject:
        """The machine or its part."""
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
        """Return a finding whose text is a statement followed by the rule's advice."""
        return cls(
            rule,
            node,
            since,
            f"{statement.text(node)} {rule.advice}".rstrip(),
            statement.summary,
            reason,
        )


def incident_of(rule: Rule, subject: Subject) -> Incident:
    """Return the incident of a rule and a subject.

    A machine that is away and a machine that is down are the same incident.
    """
    is_away = rule.name == AWAY and not rule.metric
    return Incident(DOWN if is_away else rule.name, subject)


@dataclass(frozen=True, slots=True)
class Conditions:
    """The conditions of `rules`, grouped as `in_force` returns them, at `now` (ns).

    `trends` are keyed by incident, and `holding` has the incidents to which hysteresis applies.
    `living` has the names of the machines that are up. `rules_by_machine` caches the rules for each
    combination of name and tags.
    """

    rules: Mapping[str, Sequence[Rule]]
    trends: Mapping[str, Trend]
    holding: Container[str]
    live_machines: Container[str]
    now: int
    rules_by_machine: dict[tuple[str, ...], dict[str, Rule]] = field(default_factory=dict)

    def rules_of(self, machine: Machine) -> dict[str, Rule]:
        """Return the rules that apply to a machine as a whole, by name."""
        rules = self.rules_by_machine.get(machine.labels)
        if rules is None:
            rules = self.rules_by_machine[machine.labels] = rules_for(machine, self.rules)
        return rules

    def findings(self, machine: Machine) -> dict[str, Finding]:
        """Return the conditions that hold on a machine, by incident."""
        return {
            incident_of(finding.rule, finding.subject).key: finding
            for finding in self._findings(machine)
        }

    def _findings(self, machine: Machine) -> Iterator[Finding]:
        if not machine.is_live:  # its metrics are out of date
            yield from self._absence(machine)
            return
        # Not heard since this agent started, so its status may be old too.
        if not machine.version and not machine.readings:
            return
        filesystems = machine.filesystems
        for rule in self.rules_of(machine).values():
            if not (filesystems and rule.is_per_filesystem) and (
                finding := self._on_machine(rule, machine)
            ):
                yield finding
        for entries in self.rules.values():
            if not filesystems or not any(rule.is_per_filesystem for rule in entries):
                continue
            for filesystem in filesystems:
                chosen = rule_for(machine, entries, filesystem.mount)
                if (
                    chosen is not None
                    and chosen.is_per_filesystem
                    and (finding := self._on_filesystem(chosen, machine, filesystem))
                ):
                    yield finding

    def _absence(self, machine: Machine) -> Iterator[Finding]:
        for name, state in ABSENCE_RULE_STATES.items():
            rule = self.rules_of(machine).get(name)
            if rule is None or rule.metric or machine.state != state:
                continue
            reason, statement = wording.describe_absence(machine)
            if reason == Reason.AGENT_DEAD and "severity" not in rule.explicit_keys:
                rule = replace(rule, severity="warning")
            yield Finding.from_statement(
                rule, machine.name, machine.state_since_ns or 0, statement, reason
            )

    def _on_machine(self, rule: Rule, machine: Machine) -> Finding | None:
        if rule.name == NOT_MEASURED:
            absent = [each for each in machine.readings.values() if each.level >= ABSENT]
            seconds = {
                each.metric.name: each.level - ABSENT
                for each in absent
                if abbreviate_metric(each.metric).partition("=")[0] not in OPTIONAL_METRICS
            }
            if not seconds:
                return None
            return Finding.from_statement(
                rule,
                machine.name,
                self.now - max(seconds.values()) * SECOND,
                wording.describe_not_measured([*seconds]),
            )
        if rule.name == SAME_NAME:
            # Of two machines called web, one renames itself to web@10.0.0.7:7946.
            name, _, address = machine.name.rpartition("@")
            if ":" not in address or name not in self.live_machines:
                return None
            return Finding.from_statement(
                rule, machine.name, self.now, wording.describe_same_name()
            )

        reading = machine.readings.get(rule.metric)
        if reading is None or reading.level >= ABSENT:
            return None
        metric, incident = reading.metric, Incident(rule.name, Subject(machine.name)).key
        current = finite_value(metric, reading.level)
        if trend := self._urgent_trend(rule, incident):
            statement = wording.describe_growth(
                metric.name, metric, current, rule.above or 0.0, *trend
            )
        elif (
            threshold := self._passed_threshold(rule, incident, metric, reading.level)
        ) is not None:
            statement = wording.describe_threshold(metric, current, threshold)
        else:
            return None
        return Finding.from_statement(rule, machine.name, self.now, statement)._replace(
            is_check=metric.unit == CHECK_UNIT
        )

    def _on_filesystem(
        self, rule: Rule, machine: Machine, filesystem: FileSystem
    ) -> Finding | None:
        subject = subject_of(machine, filesystem)
        incident = Incident(rule.name, subject).key
        if trend := self._urgent_trend(rule, incident):
            statement = wording.describe_growth(
                filesystem.mount, STORAGE, filesystem.percent, rule.above or 0.0, *trend
            )
        elif (
            self._passed_threshold(rule, incident, STORAGE, STORAGE.level(filesystem.percent))
            is not None
        ):
            statement = wording.describe_full_filesystem(filesystem)
        else:
            return None
        return Finding.from_statement(rule, machine.name, self.now, statement)._replace(
            part=subject, value=filesystem.percent
        )

    def _urgent_trend(self, rule: Rule, incident: str) -> Trend | None:
        """Return the incident's trend if the rule looks ahead and the trend reaches the threshold
        soon enough.
        """
        trend = self.trends.get(incident)
        if trend is None or not rule.within:
            return None
        horizon = 2 * rule.within if incident in self.holding else rule.within
        return trend if trend.seconds <= horizon else None

    def _passed_threshold(
        self, rule: Rule, incident: str, metric: Metric, level: int
    ) -> float | None:
        """Return the threshold that a level has reached, or None."""
        is_holding = incident in self.holding
        # A prediction that came true goes on, although a full disk has no trend.
        if rule.within and not is_holding:
            return None
        slack = STEPS_PER_BOUND - 1 if is_holding else 0
        above = rule.above if rule.has_threshold else metric.alarm
        if above is not None and level >= metric.level(above) - slack:
            return above
        if rule.below is not None and level <= metric.level(rule.below) + slack:
            return rule.below
        return None

    def resolution_reason(
        self,
        incident: Incident,
        machine: Machine,
        entries: Sequence[Rule],
        predicted: Container[str],
    ) -> Reason | None:
        """Return why an incident that is not among a machine's findings is over, or None if that
        cannot be judged now.

        `entries` are all rules with the incident's name, also those whose metric no known machine
        declares. `predicted` has the incidents whose trends have been computed.
        """
        if incident.rule == DOWN:
            if machine.state == State.SUSPECT:
                return None
            return Reason.RECOVERED if machine.is_live else Reason.RULE_OFF

        filesystems = {subject_of(machine, each): each for each in machine.filesystems}
        filesystem = filesystems.get(incident.subject)
        rule = rule_for(
            machine, entries, incident.subject.name if filesystem is None else filesystem.mount
        )
        if rule is None:
            return Reason.RULE_OFF
        if not machine.is_live or not machine.version:
            return None
        if incident.rule in (NOT_MEASURED, SAME_NAME):
            return Reason.RECOVERED

        if incident.subject.kind != MACHINE:
            if not rule.is_per_filesystem:
                return Reason.RULE_OFF
            if not filesystems:
                return None
            if filesystem is None:
                return Reason.UNMOUNTED
        else:
            reading = machine.readings.get(rule.metric)
            if reading is None or reading.level >= ABSENT:
                return Reason.NOT_MEASURED
            if not rule.has_threshold and reading.metric.alarm is None:
                return Reason.RULE_OFF

        if rule.within:
            subjects = (
                [*filesystems]
                if rule.is_per_filesystem and filesystems and filesystem is None
                else [incident.subject]
            )
            watched = [
                subject
                for subject in subjects
                if rule_for(machine, entries, subject.name) is not None
            ]
            if any(Incident(incident.rule, subject).key not in predicted for subject in watched):
                return None
        return Reason.RECOVERED
