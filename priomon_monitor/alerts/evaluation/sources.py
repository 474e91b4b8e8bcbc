"""Defines the interface through which everything raises alerts: metrics, checks, containers, jobs.

A source answers one question about an incident, in `AlertSource.observe`: its condition `Holds`, is
`Clear`, or is `Unknown`. Missing data is never `Clear`. The evaluator applies the rules, the
majority rule and the silences, and keeps the alerts across restarts.

To add a source, declare its built-in rules in settings/rules.py, and register it with
`AlertEvaluator.add_source`. Its subjects are parts of a machine (`Subject.part`), or belong to the
whole cluster (`Subject.of_cluster`). It is asked about a part only while that machine is in
`View.machines`.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Mapping
from typing import NamedTuple, Protocol

from priomon_core.alerting.episodes import Evidence
from priomon_core.alerting.incidents import Incident, Subject
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import Rule, Severity


class Holds(NamedTuple):
    """The condition of an incident holds."""

    statement: Statement
    severity: Severity | None = None
    """Replaces the rule's default severity, but not one that the user has set."""
    since: int | None = None
    """When the condition began (ns). By default, when this agent first sees it."""
    reason: Reason = Reason.CONDITION
    evidence: Evidence = Evidence()
    is_first_hand: bool = False
    """Whether a subject of the cluster is known to have this problem even without a majority."""
    may_report: bool = True
    """False if this agent only shows the alert, and leaves it to other agents to report it."""
    rule: Rule | None = None
    """The rule, if the source has chosen it. By default, the first that matches the incident."""
    is_check: bool = False
    """Whether the rule's metric is a check in the machine's settings file."""
    not_before: int | None = None
    """The alert stays pending at least until this time (ns)."""
    has_waited: bool = False
    """Whether the condition is known to have held for the rule's wait time."""
    resolves: str = ""
    """The value at which the alert ends, such as "at 85%", if it is about a threshold."""
    began: int | None = None
    """The start to report (ns), if it precedes `since`, from which the rule's wait counts."""
    threshold: float | None = None
    """The threshold that a value has reached, if the alert is about one."""

    def date_start(self, observed_since: int) -> int:
        """Return the start to report for a condition that was observed since a time (ns)."""
        return observed_since if self.began is None else min(self.began, observed_since)


class Clear(NamedTuple):
    """The condition of an incident does not hold. Without a `statement`, the wording is generic."""

    reason: Reason
    statement: Statement | None = None
    evidence: Evidence = Evidence()
    is_first_hand: bool = False
    last_held: int | None = None
    """When the condition may last have held (ns), if this agent could not see that itself."""
    since: int | None = None
    """When the condition ended (ns), if the source can tell."""


class Unknown(NamedTuple):
    """This agent cannot tell whether the condition of an incident holds."""

    why: str


Observation = Holds | Clear | Unknown


class View(NamedTuple):
    """An agent's knowledge of the cluster in one evaluation."""

    now: int  # ns
    machines: Mapping[str, Machine]
    """The machines that are up and whose data is current, by name."""
    active: Container[str] = ()
    """The keys of the pending and firing incidents."""
    members: Mapping[str, Machine] = {}
    """All machines, by name."""
    reported: Collection[str] = ()
    """The keys of the incidents whose episodes are open."""
    has_majority: bool = True
    is_permanent: bool = True
    """Whether this machine may claim an absence, such as that a job has not reported."""
    has_configuration: bool = True
    """False if this agent could not read its file, so that a missing check may still exist."""
    starting: Container[str] = ()
    """The names of the machines that may still be taking their first readings."""


class AlertSource(Protocol):
    """A feature that raises alerts, such as checks or heartbeats."""

    @property
    def rules(self) -> Collection[str]:
        """The names of the built-in rules that this source evaluates."""

    def candidates(self, view: View) -> Iterable[Incident]:
        """Return the incidents whose conditions may have begun to hold.

        This is called once a second, before `observe`.
        """

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return the state of a candidate, or of an incident that is pending or open.

        The incident may have been opened by another agent, or before a restart.
        """

    def subjects(self) -> Iterable[Subject]:
        """Return the subjects whose names this source knows, such as checks or failed disks.

        The list is used to refuse a silence with a mistyped name.
        """
