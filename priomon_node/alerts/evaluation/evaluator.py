"""Evaluates the alert rules for all machines once a second, and records the results.

Each evaluation starts from the current state. It observes every alert that this agent has and every
episode that is open in the cluster, so an incident is resolved even if no running agent saw it
begin or end. The observations advance this agent's alerts (lifecycle.py), which the page shows, and
the cluster's episodes, from which notifications follow.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from priomon_core.cluster.episodes import Cleared, Episode, Firing, severity_rank
from priomon_core.cluster.freshness import Freshness
from priomon_core.cluster.incidents import CUT_OFF, DOWN, MACHINE, Incident, Subject
from priomon_core.cluster.ledger import Ledger
from priomon_core.cluster.recorder import Observations, Recorder
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.metrics import STORAGE
from priomon_core.shared.busiest import read_busiest
from priomon_node.agent import Agent
from priomon_node.alerts import wording
from priomon_node.alerts.dependencies import Dependencies
from priomon_node.alerts.evaluation.absences import Absences
from priomon_node.alerts.evaluation.causes import Causes
from priomon_node.alerts.evaluation.forecasts import SeriesReader
from priomon_node.alerts.evaluation.lifecycle import Alert, Finding, advance_alerts
from priomon_node.alerts.evaluation.metric_rules import MetricRules
from priomon_node.alerts.evaluation.observer import Observer
from priomon_node.alerts.evaluation.rulebook import Rulebook
from priomon_node.alerts.evaluation.sources import AlertSource, Clear, Holds, Observation, View
from priomon_node.alerts.maintenance import count_unreadable_plans, silences_in_effect
from priomon_node.alerts.notices import agent_notices, alert_notice, notice_order
from priomon_node.alerts.silences import Silence
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.concurrency import sleep_until_tick
from priomon_node.machines import Json, Machine, Machines, cluster_metrics, collect_machines
from priomon_node.settings.rules import ALARM, Rule, alarm_name

FORECAST_INTERVAL_SECONDS = 10.0
# Agents before 0.3 do not publish their file systems, so they are asked which disk is full.
DISK_QUERY_INTERVAL_SECONDS = 30.0
MAX_DISK_QUERIES = 5  # at a time


class AlertEvaluator:
    """The alerts of one agent, computed from its rules and its view of the cluster.

    `report` logs an event when an alert fires or is resolved. `read_history` returns past values;
    without it there are no forecasts. `query_disk` returns a sentence about the fullest disk of a
    machine that does not publish its file systems.
    """

    def __init__(
        self,
        agent: Agent,
        rules: Sequence[Rule],
        report: Callable[..., None],
        read_history: SeriesReader | None = None,
        query_disk: Callable[[str], Awaitable[str]] | None = None,
    ) -> None:
        stores = agent.node.stores
        self.alerts: dict[str, Alert] = {}
        """The pending, firing and resolved alerts, by incident."""
        self.machines: Mapping[str, Machine] = {}
        """The members at the last evaluation, by name."""
        self.exempt: Collection[str] = ()
        """The machines that are offline but trigger no alert, such as a sleeping laptop."""
        self.verdicts: Observations = {}
        """The observations that the last evaluation passed on to the episodes, by incident."""
        self.problem_sources: list[Callable[[], Iterable[str]]] = [self._problems]
        """Callbacks through which this agent's components describe their current problems."""
        self.ledger = Ledger(stores.incidents)
        self.freshness = Freshness(agent.node, agent.started_ns)
        self.rulebook = Rulebook(stores.status, rules)
        self.dependencies = Dependencies()
        self.causes = Causes(self.dependencies, self.ledger)
        self._agent = agent
        self._report = report
        self._absences = Absences(agent, self.rulebook, self.freshness)
        self._metric_rules = MetricRules(self.rulebook, stores.status, read_history)
        self.outages = self._absences.outages
        self.observer = Observer(
            agent, self.rulebook, self.ledger, self.freshness, self._absences, self._metric_rules
        )
        self._recorder = Recorder(agent.node, self.ledger, self.outages)
        self._query_disk = query_disk
        self._disk_details: dict[str, str] = {}  # the results of `query_disk`, by machine
        self._machines_by_key: Machines = {}
        self._observations: dict[str, Observation] = {}  # of the last evaluation
        self._recording_error = ""

    @property
    def rules(self) -> Sequence[Rule]:
        """All rules in order of precedence: the cluster's, then this machine's."""
        return self.rulebook.rules

    def set_local_rules(self, rules: Sequence[Rule]) -> None:
        """Replace the rules from this machine's settings."""
        self.rulebook.set_local(rules)

    def set_shared_rules(self, rules: Sequence[Rule]) -> None:
        """Replace the cluster-wide rules."""
        self.rulebook.set_shared(rules)

    def add_source(self, source: AlertSource) -> None:
        """Let a feature raise alerts about its own subjects, such as checks."""
        self.observer.add(source)

    # Evaluation

    def poll(self) -> None:
        """Evaluate all rules, except right after a system suspend. Call this once a second."""
        now = self._agent.now_ns()
        self.freshness.tick(now)
        if self.freshness.is_resuming(now):
            self._forget_observations()
        else:
            self.evaluate()

    def _forget_observations(self) -> None:
        self.verdicts = {}
        self._recorder.reset()

    def evaluate(self) -> None:
        """Evaluate all rules now."""
        agent = self._agent
        if agent.last_round is None:  # the agent is paused or stopping, so its data is out of date
            self._observations = {}
            self._forget_observations()
            return
        now = agent.now_ns()
        view = self._build_view(now)
        previous = self.alerts
        known = [key for key, alert in previous.items() if alert.state != "resolved"]
        observations = self.observer.observe_all([*known, *view.reported], previous, view)
        findings = {
            key: _finding(key, seen, now)
            for key, seen in observations.items()
            if isinstance(seen, Holds)
        }
        ends = {key: seen.reason for key, seen in observations.items() if isinstance(seen, Clear)}
        self._observations = observations
        self.causes.update(observations)
        self.alerts = advance_alerts(previous, findings, ends, view.reported, now)
        self.exempt = {
            name
            for name, machine in view.members.items()
            if not machine.is_live and Incident(DOWN, Subject(name)).key in ends
        }
        self._report_changes(previous)
        self._record(view)

    def _build_view(self, now: int) -> View:
        agent = self._agent
        self._machines_by_key = collect_machines(agent, self._machines_by_key)
        self.machines = {machine.name: machine for machine in self._machines_by_key.values()}
        self.dependencies.update(self.machines)
        self.rulebook.set_metrics(cluster_metrics(agent))
        self.rulebook.publish(now)
        self.ledger.refresh(now)
        self._absences.update(self._machines_by_key, now)
        has_majority = self._absences.is_cut_off is False
        own_name = agent.identity.name
        current = {
            name: machine
            for name, machine in self.machines.items()
            if name == own_name or (has_majority and machine.is_live and machine.version)
        }
        # An incident that this agent has resolved needs the full threshold to fire again.
        reported = set(self.ledger.firing)
        resolved = {key for key, alert in self.alerts.items() if alert.state == "resolved"}
        active = (reported | self.alerts.keys()) - resolved
        is_permanent = self._absences.is_permanent
        return View(now, current, active, self.machines, reported, has_majority, is_permanent)

    def _report_changes(self, previous: Mapping[str, Alert]) -> None:
        """Log the alerts that have just fired, escalated or been resolved."""
        for incident, alert in self.alerts.items():
            if alert.state == "pending" or not _is_new_or_worse(alert, previous.get(incident)):
                continue
            if alert.state == "resolved":
                event = "alert is over"
                statement = self._resolution(incident, alert.reason)
                text = f"Resolved: {statement.text(alert.node)}"
                summary = statement.summary
            else:
                event = "alert fires"
                text = alert.text
                summary = alert.summary
                if consumers := self._describe_consumers(alert):
                    text += f" Top consumers: {consumers}."
                    summary += f"; top consumers: {consumers}"
            fields = {"name": alert.node, "rule": alert.rule.name}
            if alert.part is not None:
                fields |= {"subject": alert.part.name, "subject_kind": alert.part.kind}
            self._report(event, **fields, reason=alert.reason.value, text=text, summary=summary)

    # Recording

    def _record(self, view: View) -> None:
        """Pass the observations on to the cluster's episodes."""
        if not self.freshness.may_act(view.now):
            self._forget_observations()
            return
        silences = self.silences()
        verdicts: dict[str, Firing | Cleared | None] = {}
        for key, seen in self._observations.items():
            if isinstance(seen, Holds):
                verdicts[key] = self._as_firing(key, seen, silences, view)
            elif not isinstance(seen, Clear):
                verdicts[key] = None
            elif key in view.reported:
                verdicts[key] = self._as_cleared(key, seen, view)
        for cause, keys in self.causes.effects.items():
            # A silenced cause is recorded too, so that it is ready when the maintenance ends.
            if not self.is_silenced(cause, silences):
                keys = [key for key in keys if not self.is_silenced(key, silences)]
            effects = [each.episode for key in keys if isinstance(each := verdicts[key], Firing)]
            if effects and isinstance(seen := self._observations[cause], Holds):
                verdicts[cause] = self._as_firing(cause, seen, silences, view, effects)
        self.verdicts = verdicts
        try:
            self._recorder.update(verdicts, view.now, int(time.time()))
            self._recording_error = ""
        except SettingError as error:
            self._recording_error = f"New alerts are not sent: {error}."
        if self._agent.node.outbox:
            self._agent.flush()

    def _as_firing(
        self,
        key: str,
        seen: Holds,
        silences: Sequence[Silence],
        view: View,
        effects: Sequence[Episode] = (),
    ) -> Firing | None:
        """Return what to record for a condition that holds. It explains the `effects`."""
        alert = self.alerts[key]
        if not (alert.has_waited or effects) or not seen.may_report:
            return None
        incident = Incident.parse(key)
        needs_majority = _needs_majority(incident, seen)
        is_own_view = needs_majority and not view.has_majority
        # What a machine without a majority believed is no news once it is back.
        is_summarized = incident.rule != CUT_OFF and not is_own_view
        version = self.rulebook.version(incident)
        episode = Episode(
            severity=max(
                (alert.rule.severity, *(each.severity for each in effects)), key=severity_rank
            ),
            since=int(time.time() - (view.now - alert.observed_since) / SECOND),
            is_due=is_summarized and not self.is_silenced(key, silences),
            is_own_view=is_own_view,
            evidence=seen.evidence,
            rule_version=version,
            rule="" if alert.rule.name == incident.rule else alert.rule.name,
            check=alert.rule.metric if alert.is_check else "",
            cause=self._recorded_cause(key),
            reason=alert.reason.value,
            problem=alert.title,
            details=self.details(key),
        )
        opened = self.ledger.firing.get(key, episode)
        adopts_rule = opened.rule_version != version and not self.rulebook.is_used(
            incident, opened, view.members
        )
        return Firing(episode, needs_majority and view.has_majority, adopts_rule)

    def _recorded_cause(self, key: str) -> str:
        """Return the cause for an episode. It stays while it is open, so all agents agree."""
        recorded = self.ledger.firing.get(key, Episode()).cause
        return recorded if recorded in self.ledger.firing else next(iter(self.causes.open(key)), "")

    def _as_cleared(self, key: str, seen: Clear, view: View) -> Cleared | None:
        incident = Incident.parse(key)
        opened = self.ledger.firing[key]
        has_threshold = not incident.subject.has_source and incident.rule not in (DOWN, CUT_OFF)
        depends_on_rule = seen.reason == Reason.RULE_OFF or (
            has_threshold and seen.reason == Reason.RECOVERED
        )
        if (
            depends_on_rule
            and opened.rule_version != self.rulebook.version(incident)
            and self.rulebook.is_used(incident, opened, view.members)
        ):
            return None  # the machines that have the episode's version of the rule decide
        statement = self._resolution(key, seen.reason)
        alert = self.alerts.get(key)
        held_at = (seen.last_held, None if alert is None else alert.last_held)
        return Cleared(
            seen.reason.value,
            statement.title(incident.subject.node),
            statement.details,
            # The end of a rule or of a subject does not come from newer data.
            seen.evidence if seen.reason == Reason.RECOVERED else opened.evidence,
            max((at for at in held_at if at is not None), default=None),
            view.has_majority and _needs_majority(incident, seen),
        )

    def _resolution(self, key: str, reason: Reason) -> Statement:
        """Describe the end of an incident, even of one that this agent never saw fire."""
        seen = self._observations.get(key)
        if isinstance(seen, Clear) and seen.statement is not None:
            return seen.statement
        name, subject = Incident.parse(key)
        if alert := self.alerts.get(key):
            rule = replace(alert.rule, name=name)
            return wording.describe_resolution(rule, subject, reason, alert.is_check)
        rule = next(iter(self.rulebook.named(name)), Rule(name))
        return wording.describe_resolution(rule, subject, reason, self.rulebook.is_check(rule))

    def _problems(self) -> Iterator[str]:
        yield from self.observer.failures()
        if self._recording_error:
            yield self._recording_error
        if count := count_unreadable_plans(self._agent.node.stores.config, self._agent.now_ns()):
            yield f"This agent cannot read {count} of the planned silences, and ignores them."

    # Results

    def holds(self, key: str) -> bool:
        """Return whether an incident's condition held at the last evaluation."""
        return isinstance(self._observations.get(key), Holds)

    def silences(self) -> list[Silence]:
        """Return the silences that are in effect, including open maintenance windows."""
        return silences_in_effect(self._agent.node, self._agent.now_ns(), time.time())

    def is_in_maintenance(self, subject: Subject, silences: Collection[Silence]) -> bool:
        """Return whether a silence covers all of a subject, or of something that it depends on."""
        return any(
            silence.covers_all_of(each, self._tags_of(each))
            for silence in silences
            for each in (subject, *self.dependencies.causes(subject))
        )

    def _tags_of(self, subject: Subject) -> Sequence[str]:
        machine = self.machines.get(subject.node)
        return () if machine is None else machine.labels[1:]

    def is_silenced(self, key: str, silences: Collection[Silence]) -> bool:
        """Return whether any of the given silences covers an incident."""
        if not silences:
            return False
        rule, subject = Incident.parse(key)
        if alert := self.alerts.get(key):
            rule_names = {rule, alert.rule.name}  # a silence for `away` does not cover a crash
            check = alert.rule.metric if alert.is_check else ""
        else:
            episode = self.ledger.episode(key)
            rule_names, check = {rule, episode.rule or rule}, episode.check
        if rule.endswith(alarm_name("")):
            rule_names.add(ALARM)
        if subject.node and subject.kind == "check":
            check = subject.name
        subjects = [subject]
        if check:  # by name, on this machine or on all
            subjects += [Subject(subject.node, "check", check), Subject("", "check", check)]
        return self.is_in_maintenance(subject, silences) or any(
            silence.covers_alert(rule_names, each, self._tags_of(subject))
            for silence in silences
            for each in subjects
        )

    def notices(self) -> list[Json]:
        """Return the current problems for the web page, the worst first.

        Each is {node, subject, severity, text, since_seconds, rule, metric, state, reason,
        silenced, id, cause}. `severity` is "bad" or "warn"; a pending alert is always "warn".
        `metric` is empty if the rule has none, and `node` for a subject of the cluster. Problems of
        this agent itself have the rule "agent".
        """
        now = self._agent.now_ns()
        silences = self.silences()
        notices = list(agent_notices(self._agent, self.problem_sources))
        for incident, alert in self.alerts.items():
            is_shown = alert.state == "firing" or alert.rule.is_shown_while_pending
            is_shown |= incident in self.causes.effects
            if is_shown and self.holds(incident):
                is_silenced = bool(silences) and self.is_silenced(incident, silences)
                notice = alert_notice(alert, self.describe(alert), is_silenced, now)
                notices.append(notice | {"id": incident, "cause": self.causes.root(incident)})
        return sorted(notices, key=notice_order)

    def describe(self, alert: Alert) -> str:
        """Return an alert's text, followed by the busiest processes or fullest disk if known."""
        if consumers := self._describe_consumers(alert):
            return f"{alert.text} Top consumers: {consumers}."
        if not _is_about_unnamed_disk(alert):
            return alert.text
        return f"{alert.text} {self._disk_details.get(alert.node, '')}".rstrip()

    def details(self, key: str) -> str:
        """Return the sentences that follow an alert's title in a notification."""
        alert = self.alerts[key]
        details = self.describe(alert).removeprefix(f"{alert.title}.").strip()
        return f"{details} {self.causes.describe_dependants(key)}".strip()

    def _describe_consumers(self, alert: Alert) -> str:
        """Describe the busiest processes behind a CPU or memory alert, or return "" if unknown."""
        if alert.state == "resolved":
            return ""
        busiest = read_busiest(self._agent.node.stores.status, alert.node)
        return wording.describe_consumers(busiest, alert.rule.metric)

    # Background tasks

    async def run_forecasts(self) -> None:
        """Keep the forecasts up to date."""
        while self._metric_rules.forecasts is not None:
            await sleep_until_tick(FORECAST_INTERVAL_SECONDS)
            await self._metric_rules.refresh_forecasts(self.machines)

    async def run_disk_queries(self) -> None:
        """Periodically ask machines with a storage alert which disk is full; see `query_disks`."""
        while self._query_disk is not None:
            await sleep_until_tick(DISK_QUERY_INTERVAL_SECONDS)
            await self.query_disks()

    async def query_disks(self) -> None:
        """Ask machines that have a storage alert which of their disks is the fullest.

        Only machines that do not publish their file systems are asked.
        """
        if self._query_disk is None:
            return
        alerts = [alert for incident, alert in self.alerts.items() if self.holds(incident)]
        names = sorted({alert.node for alert in alerts if _is_about_unnamed_disk(alert)})
        names = names[:MAX_DISK_QUERIES]
        details = await asyncio.gather(*map(self._query_disk, names))
        self._disk_details = dict(zip(names, details, strict=True))


def _is_new_or_worse(alert: Alert, previous: Alert | None) -> bool:
    if previous is None or previous.state != alert.state:
        return True
    return severity_rank(alert.rule.severity) > severity_rank(previous.rule.severity)


def _is_about_unnamed_disk(alert: Alert) -> bool:
    return alert.rule.metric == STORAGE.name and alert.part is None and alert.state != "resolved"


def _finding(key: str, seen: Holds, now: int) -> Finding:
    assert seen.rule is not None
    subject = Incident.parse(key).subject
    since = now if seen.since is None else seen.since
    finding = Finding.from_statement(seen.rule, subject.node, since, seen.statement, seen.reason)
    part = None if subject.kind == MACHINE else subject
    return finding._replace(part=part, is_check=seen.is_check, not_before=seen.not_before)


def _needs_majority(incident: Incident, seen: Holds | Clear) -> bool:
    """Return whether a machine that is cut off could make this observation in error."""
    return incident.rule == DOWN or (incident.subject.is_cluster_wide and not seen.is_first_hand)
