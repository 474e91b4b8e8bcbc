"""Lets a feature raise alerts about its own subjects, such as containers or checks.

A feature implements `AlertSource`, declares its built-in rules in settings/rules.py, and registers
with `AlertEvaluator.sources.add`. It only reports what is true now. The alerting package applies
the rules and silences, keeps the alerts across restarts, and sends each notification once.

A subject is either a part of a machine (`Subject.part`) or belongs to the whole cluster
(`Subject.of_cluster`). A source is consulted only while this agent's data about the subject can be
trusted:

- never during the first `WARM_UP_NS` after a start, when the stores may hold old data from disk
- for a part of a machine, only while that machine is up
- while this agent sees no majority, and until it has caught up afterwards, only for the parts of
  its own machine

At all other times the subject's alerts keep their state.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple, Protocol

from priomon_core.cluster.incidents import Incident, Subject
from priomon_core.config import SECOND
from priomon_node.agent import Agent
from priomon_node.alerts.conditions import Finding
from priomon_node.alerts.lifecycle import MAX_GAP_NS
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.machines import Machine
from priomon_node.settings.rules import Rule, Severity, rule_for

WARM_UP_NS = 10 * SECOND  # a new agent compares its stores with its peers' during this time


class Problem(NamedTuple):
    """A report that the condition of a built-in alert rule currently holds for `subject`.

    `severity` replaces the rule's default severity, but not one that the user has set. If it rises
    while the alert fires, users are notified again. `since` is when the condition began (ns); by
    default, the rule's wait time starts when this agent first sees the problem.
    """

    rule: str
    subject: Subject
    statement: Statement
    severity: Severity | None = None
    since: int | None = None


class SourceContext(NamedTuple):
    """The current time and cluster state that an `AlertSource` gets for one evaluation."""

    now: int  # ns
    machines: Mapping[str, Machine]  # those that are up and whose data is current, by name
    active: Container[str]  # the keys of the pending and firing incidents, for hysteresis


class AlertSource(Protocol):
    """The interface through which a feature, such as checks or heartbeats, raises alerts."""

    @property
    def rules(self) -> Collection[str]:
        """The names of the built-in rules that this source evaluates."""

    def problems(self, context: SourceContext) -> Iterable[Problem]:
        """Return the conditions that hold now. This is called once a second."""

    def end_reason(self, incident: Incident, context: SourceContext) -> Reason | None:
        """Return why an incident has ended, or None if that is unknown.

        This is called for incidents that `problems` no longer lists. They may have been reported by
        another agent, or before a restart. If data is missing, return None rather than
        `Reason.RECOVERED`. Return `Reason.DELETED` if the subject does not exist.
        """

    def describe_resolution(self, incident: Incident, reason: Reason) -> Statement:
        """Describe the end of an incident, for a reason that `end_reason` has returned."""

    def subjects(self) -> Iterable[Subject]:
        """Return the subjects whose names this source knows, such as checks or failed disks.

        The list is used to refuse a silence with a mistyped name.
        """


class _NoMachine:
    """Stands in for the machine of a subject that belongs to the whole cluster."""

    labels: Sequence[str] = ()


class Sources:
    """The alert sources of one agent. A source that raises an error affects only its own alerts."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._sources: list[AlertSource] = []
        self._isolated_since: int | None = None  # since when this agent has seen no majority
        self._caught_up_at = 0

        # The inputs and results of the last evaluation
        self._context = SourceContext(0, {}, ())
        self._rules: Sequence[Rule] = ()
        self._members: Mapping[str, Machine] = {}
        self._is_in_sync = False
        self._evaluated: dict[str, AlertSource] = {}  # the sources that succeeded, by rule

    def add(self, source: AlertSource) -> None:
        """Register a source."""
        self._sources.append(source)

    def subjects(self) -> list[Subject]:
        """Return the subjects whose names any source knows, such as checks or failed disks."""
        return [subject for source in self._sources for subject in source.subjects()]

    def evaluate(
        self,
        rules: Sequence[Rule],
        members: Mapping[str, Machine],
        sees_majority: bool,
        active: Container[str],
        now: int,
    ) -> dict[str, Finding]:
        """Return a finding for each reported problem that a rule applies to, by incident key."""
        self._evaluated = {}
        if not self._sources or now - self._agent.started_ns < WARM_UP_NS:
            return {}
        self._is_in_sync = self._catch_up(sees_majority, now)
        own_name = self._agent.identity.name
        current = {
            name: machine
            for name, machine in members.items()
            if name == own_name or (self._is_in_sync and machine.is_live and machine.version)
        }
        self._context = SourceContext(now, current, active)
        self._rules = rules
        self._members = members

        findings = {}
        for source in self._sources:
            try:
                problems = list(source.problems(self._context))
            except Exception as error:
                self._report_failure(source, error)
                continue
            self._evaluated |= dict.fromkeys(source.rules, source)
            for problem in problems:
                if finding := self._apply_rule(problem):
                    findings[Incident(problem.rule, problem.subject).key] = finding
        return findings

    def _catch_up(self, sees_majority: bool, now: int) -> bool:
        """Fetch missed changes after a network partition, and return whether this agent is current.

        The agent counts as current once it reaches a majority of the machines and has had time to
        receive those changes.
        """
        if not sees_majority:
            if self._isolated_since is None:
                self._isolated_since = now
            return False
        if self._isolated_since is not None:
            self._agent.node.stores.replicator.catch_up()
            self._caught_up_at = now + min(now - self._isolated_since, WARM_UP_NS)
            self._isolated_since = None
        return now >= self._caught_up_at

    def _apply_rule(self, problem: Problem) -> Finding | None:
        subject = problem.subject
        if not self._is_current(subject):
            return None
        rule = self._rule_for(Incident(problem.rule, subject))
        if rule is None:
            return None
        if problem.severity is not None and "severity" not in rule.explicit_keys:
            rule = replace(rule, severity=problem.severity)
        since = self._context.now if problem.since is None else problem.since
        finding = Finding.from_statement(rule, subject.node, since, problem.statement)
        return finding._replace(part=subject)

    def _is_current(self, subject: Subject) -> bool:
        if subject.node:
            return subject.node in self._context.machines
        return self._is_in_sync

    def _rule_for(self, incident: Incident) -> Rule | None:
        """Return the rule that applies to an incident, or None if that rule is switched off."""
        # A rule with a metric is a custom one, whose name predates the built-in rule.
        candidates = (
            rule for rule in self._rules if rule.name == incident.rule and not rule.metric
        )
        machine = self._members.get(incident.subject.node) or _NoMachine()
        return rule_for(machine, candidates, incident.subject.name)

    def end_reason(self, incident: Incident, was_seen: bool) -> Reason | None:
        """Return why an incident that its source no longer reports has ended, or None if unknown.

        `was_seen` says whether this agent has itself seen the incident's condition hold.
        """
        source = self._evaluated.get(incident.rule)
        if source is None:
            return None
        if self._rule_for(incident) is None:
            return Reason.RULE_OFF if self._is_in_sync else None
        if not self._is_current(incident.subject):
            return None
        try:
            reason = source.end_reason(incident, self._context)
        except Exception as error:
            self._report_failure(source, error)
            return None
        is_new_agent = self._context.now - self._agent.started_ns < MAX_GAP_NS
        if reason == Reason.DELETED and is_new_agent and not was_seen:
            return None  # the incident's record may have arrived before its subject
        return reason

    def describe_resolution(self, incident: Incident, reason: Reason) -> Statement | None:
        """Return the source's description of an incident's end, or None for the generic one."""
        if not incident.subject.has_source or reason in (Reason.RULE_OFF, Reason.REMOVED):
            return None
        for source in self._sources:
            if incident.rule in source.rules:
                try:
                    return source.describe_resolution(incident, reason)
                except Exception as error:
                    self._report_failure(source, error)
        return None

    def _report_failure(self, source: AlertSource, error: Exception) -> None:
        self._agent.on_error(f"alerts of {type(source).__name__}", error)
