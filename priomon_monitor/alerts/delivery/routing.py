"""Routing: decides which alerts pass a channel's filter, and finds those that pass none.

A filter decides whether a channel is told about an incident. A channel that has been told follows
the incident to its end, whatever its filter says by then; see priomon_core/alerting/delivery.py.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import CUT_OFF, DOWN, Incident, Subject
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.evaluation.rulebook import NonMember
from priomon_node.settings.filters import AlertFilter
from priomon_node.settings.rules import (
    ALARM,
    AWAY,
    CLUSTER_DOWN,
    CLUSTER_RULES,
    REMINDER,
    Rule,
    alarm_name,
    is_pattern,
    matches,
    rule_for,
)
from priomon_node.settings.values import suggest_name

# The rules that a filter also selects by a second name.
BROADER_RULES = {AWAY: DOWN, CUT_OFF: DOWN, CLUSTER_DOWN: DOWN}
# These alerts replace those of many machines, so they pass any filter on subjects.
COLLECTIVE_RULES = (CUT_OFF, CLUSTER_DOWN)
# The kind of subject of each rule that is not about machines, unless that kind is "check".
SUBJECT_KINDS = {
    "heartbeat_failed": "heartbeat",
    "heartbeat_late": "heartbeat",
    "no_internet": "location",
    "dns_failing": "location",
    "channel_failing": "channel",
    CLUSTER_DOWN: "cluster",
}
CLUSTER_RULE_NAMES = frozenset(rule.name for rule in CLUSTER_RULES)


class AlertLabels(NamedTuple):
    """The properties of an alert that a filter looks at."""

    severity: str
    rule: str
    names: tuple[str, ...]  # the machine's name and tags, and the name of the part, check or job

    def rejected_by(self, alert_filter: AlertFilter) -> list[str]:
        """Return the names of the filter's fields that the alert does not match."""
        broader = ALARM if self.rule.endswith(alarm_name("")) else BROADER_RULES.get(self.rule)
        severity, rules, subjects = alert_filter
        results = {
            "severity": not severity or self.severity in severity,
            "rules": not rules or matches(rules, [self.rule, broader or self.rule]),
            "subjects": not subjects
            or self.rule in COLLECTIVE_RULES
            or matches(subjects, self.names),
        }
        return [field for field, is_match in results.items() if not is_match]


class Router:
    """Applies filters to the alerts of the machines and other subjects that `evaluator` knows."""

    def __init__(self, evaluator: AlertEvaluator) -> None:
        self._evaluator = evaluator

    def accepts(self, alert_filter: AlertFilter, incident: str, episode: Episode) -> bool:
        """Return whether an incident passes a filter."""
        return alert_filter.is_empty or not self._of(incident, episode).rejected_by(alert_filter)

    def _of(self, incident: str, episode: Episode) -> AlertLabels:
        rule, subject = Incident.parse(incident)
        names = self._names(subject.node, subject.name or episode.check)
        return AlertLabels(episode.severity, episode.rule or rule, names)

    def _names(self, node: str, part: str) -> tuple[str, ...]:
        machine = self._evaluator.machines.get(node)
        return tuple(filter(None, (*(machine.labels if machine else [node]), part)))

    # Alerts that could fire

    def rule_names(self) -> list[str]:
        """Return the names of the rules that raise alerts."""
        evaluator = self._evaluator
        names = {CUT_OFF, *evaluator.rulebook.by_name, *(rule.name for rule in evaluator.rules)}
        return sorted(names - {REMINDER})

    def imagine(self, rule: str, node: str, part: str, severity: str = "") -> AlertLabels:
        """Return the labels that an alert would have. `node` and `part` may be empty.

        The default severity is that of the rule for this subject, which may be "off".
        """
        found = self._find_rule(rule, node, part)
        severity = severity or ("off" if found is None else found.severity)
        return AlertLabels(severity, rule, self._names(node, part))

    def _find_rule(self, name: str, node: str, part: str) -> Rule | None:
        if name == CUT_OFF:
            return Rule(CUT_OFF, "critical")
        rulebook, machine = self._evaluator.rulebook, self._evaluator.machines.get(node)
        if machine is not None and name == AWAY:  # which is off where `down` is
            return rulebook.of_machine(machine).get(AWAY)
        candidates = rulebook.named(name) or [each for each in rulebook.rules if each.name == name]
        return rule_for(machine or NonMember((node,)), candidates, part)

    def _possible_alerts(self) -> Iterator[tuple[str, AlertLabels]]:
        """Yield the subject's name and the labels of each alert that is firing or could fire."""
        evaluator = self._evaluator
        for incident, episode in evaluator.ledger.firing.items():
            subject = Incident.parse(incident).subject
            yield subject.node or subject.name, self._of(incident, episode)
        others = [each for each in evaluator.observer.subjects() if each.is_cluster_wide]
        for rule in self.rule_names():
            subjects = [Subject(name) for name in evaluator.machines]
            if rule in CLUSTER_RULE_NAMES and rule not in evaluator.rulebook.by_name:
                subjects = [
                    each for each in others if each.kind == SUBJECT_KINDS.get(rule, "check")
                ]
            for node, _, part in subjects:
                yield node or part, self.imagine(rule, node, part)

    def find_unrouted(self, filters: Collection[AlertFilter]) -> dict[tuple[str, str], list[str]]:
        """Return the subjects whose alerts pass none of the filters, by rule and severity."""
        if any(each.is_empty for each in filters):
            return {}
        unrouted: dict[tuple[str, str], set[str]] = {}
        for name, labels in self._possible_alerts():
            if labels.severity != "off" and all(map(labels.rejected_by, filters)):
                unrouted.setdefault((labels.rule, labels.severity), set()).add(name)
        return {key: sorted(names) for key, names in sorted(unrouted.items())}

    def find_typos(self, alert_filter: AlertFilter) -> Iterator[str]:
        """Yield a warning for each item of a filter that probably matches no alert.

        The names of healthy containers are not known, so an unknown subject is not always wrong.
        """
        rules = self.rule_names()
        for pattern in alert_filter.rules:
            if not matches([pattern], rules):
                yield f"there is no rule {pattern}{_suggest(pattern, rules)}"
        names = self._known_names() if alert_filter.subjects else []
        for pattern in alert_filter.subjects:
            if not matches([pattern], names) and not is_pattern(pattern):
                yield f"nothing is known by the name or tag {pattern}{_suggest(pattern, names)}"

    def _known_names(self) -> list[str]:
        names = {subject.name for subject in self._evaluator.observer.subjects()}
        for machine in self._evaluator.machines.values():
            names.update(machine.labels, machine.readings)
            names.update(filesystem.mount for filesystem in machine.filesystems)
        return sorted(names)


def _suggest(name: str, known: Collection[str]) -> str:
    suggestion = suggest_name(name, known)
    return f"; did you mean {suggestion}?" if suggestion else ""
