"""Asks the sources about incidents, and applies the majority rule to their answers.

| Subject                   | With a majority | Without one                                      |
| ------------------------- | --------------- | ------------------------------------------------ |
| this machine, or its part | observed        | observed                                         |
| another machine           | observed        | unknown                                          |
| a check or a job          | observed        | first-hand facts; later the agent's own view too |

An agent without a majority may have missed a change of the configuration, so it never concludes
that a rule is off or that a machine was removed. Nor does an agent take anything as removed that it
may merely be unable to read.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import replace

from priomon_core.alerting.freshness import OWN_VIEW_NS, Freshness, Standing
from priomon_core.alerting.incidents import CUT_OFF, DOWN, Incident, Subject, rule_of
from priomon_core.alerting.ledger import Ledger
from priomon_monitor.alerts import wording
from priomon_monitor.alerts.evaluation.absences import Absences
from priomon_monitor.alerts.evaluation.metric_rules import MetricRules
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_monitor.alerts.evaluation.sources import (
    AlertSource,
    Clear,
    Holds,
    Observation,
    Unknown,
    View,
)
from priomon_monitor.alerts.wording import Reason
from priomon_node.agent import Agent

NO_MAJORITY = Unknown("this machine sees no majority, or is catching up")
SOURCE_FAILED = Unknown("its source has failed")
NOT_ARRIVED = Unknown("its subject may not have arrived yet")
SEEN_ON_COPY = Unknown("a copy of the machine has its name")
UNREADABLE_RULE = Unknown("its rule may be one that this agent cannot read")


class Observer:
    """The sources of one agent. A source that raises an error affects only its own alerts."""

    def __init__(
        self,
        agent: Agent,
        rulebook: Rulebook,
        ledger: Ledger,
        freshness: Freshness,
        absences: Absences,
        metric_rules: MetricRules,
    ) -> None:
        self._agent = agent
        self._rulebook = rulebook
        self._ledger = ledger
        self._freshness = freshness
        self._absences = absences
        self._metric_rules = metric_rules
        self._sources: list[AlertSource] = [absences, metric_rules]
        self._by_rule: dict[str, AlertSource] = {}  # the sources that were added
        self._failed: set[AlertSource] = set()  # in the last evaluation
        self._unprepared: set[AlertSource] = set()  # those among them whose `candidates` failed

    def add(self, source: AlertSource) -> None:
        """Register a source."""
        self._sources.append(source)
        self._by_rule |= dict.fromkeys(source.rules, source)

    def subjects(self) -> list[Subject]:
        """Return the subjects whose names any source knows, such as checks or failed disks."""
        return [subject for source in self._sources for subject in source.subjects()]

    def failures(self) -> list[str]:
        """Return a sentence for each source that raised an error in the last evaluation."""
        names = sorted(", ".join(source.rules) or "the metrics" for source in self._failed)
        return [f"Some alerts cannot be evaluated ({name}); see the log." for name in names]

    def unreadable_rules(self, observations: Mapping[str, Observation]) -> list[str]:
        """Return the rules of the incidents that are unknown because a rule cannot be read."""
        keys = (key for key, seen in observations.items() if seen is UNREADABLE_RULE)
        return sorted(set(map(rule_of, keys)))

    def has_own_view(self, now: int) -> bool:
        """Return whether this agent judges checks and jobs although it has no majority.

        It begins halfway to `OWN_VIEW_NS`, so that all it finds can go into one message.
        """
        return self._absences.is_permanent and self._freshness.isolated_for(now) >= OWN_VIEW_NS // 2

    def observe_all(
        self, known: Iterable[str], resting: Container[str], seen: Container[str], view: View
    ) -> dict[str, Observation]:
        """Return the observations of the `known` incidents and the sources' candidates, by key.

        The `resting` ones are left out. `seen` has the incidents whose conditions this agent has
        seen hold. Each `Holds` has a rule.
        """
        self._failed = set()
        self._unprepared = set()
        sources = self._sources
        if self._freshness.standing(view.now) == Standing.WAKING:  # the stores may be out of date
            sources = [self._absences, self._metric_rules]
        found = [incident for source in sources for incident in self._candidates(source, view)]
        incidents = {key: Incident.parse(key) for key in known}
        incidents |= {key: incident for incident in found if (key := incident.key) not in resting}
        return {key: self._observe(each, key in seen, view) for key, each in incidents.items()}

    def _observe(self, incident: Incident, was_seen: bool, view: View) -> Observation:
        subject = incident.subject
        needs_machine = subject.node or not (subject.has_source or incident.rule == CUT_OFF)
        observation: Observation
        if needs_machine and subject.node not in view.members:
            observation = Clear(Reason.REMOVED)
        elif subject.has_source:
            observation = self._observe_part(incident, view)
        elif incident.rule in (DOWN, CUT_OFF):
            observation = self._ask(self._absences, incident, view)
        else:
            observation = self._ask(self._metric_rules, incident, view)
        if isinstance(observation, Clear):
            if self._may_hold_on_original(incident, view):
                return SEEN_ON_COPY
            return self._doubt_removal(incident, observation.reason, was_seen, view) or observation
        return observation

    def _may_hold_on_original(self, incident: Incident, view: View) -> bool:
        """Return whether an open incident may be about a machine that lost its name to a copy."""
        rule, subject = incident
        original = self._agent.registry.find_original(subject.node)
        if original == subject.node or rule in (DOWN, CUT_OFF) or incident.key not in view.reported:
            return False
        counterpart = Incident(rule, subject._replace(node=original))
        return original not in view.machines or counterpart.key in view.active

    def _doubt_removal(
        self, incident: Incident, reason: Reason, was_seen: bool, view: View
    ) -> Unknown | None:
        """Return why a machine, rule or subject that seems to be gone may still exist, or None."""
        subject, now = incident.subject, view.now
        # After a start, the episode may have arrived before its subject.
        is_early = self._freshness.others_may_be_booting(now)
        match reason:
            case Reason.REMOVED | Reason.RULE_OFF if not view.has_majority:
                return NO_MAJORITY
            case Reason.REMOVED if is_early and not self._agent.registry.is_removed(
                subject.node, now
            ):
                return NOT_ARRIVED
            case Reason.RULE_OFF if (
                not self._rulebook.is_complete and incident.key in view.reported
            ):
                return UNREADABLE_RULE
            case Reason.DELETED if subject.is_cluster_wide and not view.has_configuration:
                return Unknown("its subject may be in a file that cannot be read")
            case Reason.DELETED if is_early and not was_seen:
                return NOT_ARRIVED
        return None

    def _observe_part(self, incident: Incident, view: View) -> Observation:
        """Observe a subject that has a source of its own, such as a container or a check."""
        subject = incident.subject
        source = self._by_rule.get(incident.rule)
        standing = self._freshness.standing(view.now)
        is_current = standing == Standing.CURRENT
        if source is None or standing == Standing.WAKING:
            return Unknown("this agent has no current data about it")
        rule = self._rulebook.built_in(incident.rule, view.members.get(subject.node), subject.name)
        if rule is None:
            return Clear(Reason.RULE_OFF)
        is_own = subject.node == self._agent.identity.name
        if subject.node and not is_own and not (is_current and subject.node in view.machines):
            return Unknown("the machine's data is out of date")
        if is_own and subject.node not in view.machines:
            return Unknown("this machine has measured nothing yet")

        observation = self._ask(source, incident, view)
        if isinstance(observation, Unknown):
            return observation
        if isinstance(observation, Holds):
            if observation.severity is not None and "severity" not in rule.explicit_keys:
                rule = replace(rule, severity=observation.severity)
            observation = observation._replace(rule=rule)
        if is_current or is_own or observation.is_first_hand:
            return observation
        return self._as_own_view(incident, observation, view.now)

    def _as_own_view(self, incident: Incident, observation: Holds | Clear, now: int) -> Observation:
        if not self.has_own_view(now):
            return NO_MAJORITY
        if isinstance(observation, Holds):
            note = wording.describe_own_view(self._agent.identity.name)
            has_waited = self._freshness.isolated_for(now) >= OWN_VIEW_NS
            return observation._replace(
                statement=observation.statement.with_detail(note),
                may_report=observation.may_report and has_waited,
            )
        episode = self._ledger.firing.get(incident.key)
        return observation if episode is None or episode.is_own_view else NO_MAJORITY

    def _ask(self, source: AlertSource, incident: Incident, view: View) -> Observation:
        if source in self._unprepared:
            return SOURCE_FAILED
        try:
            return source.observe(incident, view)
        except Exception as error:
            self._report_failure(source, error)
            return SOURCE_FAILED

    def _candidates(self, source: AlertSource, view: View) -> list[Incident]:
        try:
            return list(source.candidates(view))
        except Exception as error:
            self._report_failure(source, error)
            self._unprepared.add(source)
            return []

    def _report_failure(self, source: AlertSource, error: Exception) -> None:
        self._failed.add(source)
        self._agent.on_error(f"alerts of {type(source).__name__}", error)
