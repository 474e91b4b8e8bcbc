"""Evaluates the alert rules for all machines, once a second.

Each evaluation starts from the current state. It covers every alert that this agent has and every
incident that the cluster has reported, so an incident is resolved even if no running agent saw it
begin or end.

An agent that cannot reach a majority of the machines cannot know the state of the others. It then
reports that it is cut off, and evaluates the rules only for itself. In this module, `cut_off` is
True in that case, False if the agent sees a majority, and None while that is undecided.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from priomon_core.cluster.incidents import (
    CUT_OFF,
    DOWN,
    FILESYSTEM,
    MACHINE,
    Incident,
    Subject,
    open_incidents,
)
from priomon_core.cluster.outages import Outages
from priomon_core.config import SECOND
from priomon_core.messages import State
from priomon_core.metrics import ABSENT, CHECK_UNIT, STORAGE, Metric
from priomon_core.shared.busiest import read_busiest
from priomon_node.agent import Agent
from priomon_node.alerts import wording
from priomon_node.alerts.conditions import Conditions, Finding, incident_of
from priomon_node.alerts.filesystems import subject_of
from priomon_node.alerts.forecasts import Forecasts, SeriesReader
from priomon_node.alerts.lifecycle import MAX_GAP_NS, Alert, advance_alerts
from priomon_node.alerts.notices import agent_notices, alert_notice, notice_order
from priomon_node.alerts.older_agents import (
    duplicates_of_filesystem_incidents,
    has_older_agents,
    machine_key,
    use_machine_keys,
)
from priomon_node.alerts.silences import Silence, active_silences
from priomon_node.alerts.sources import Sources
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.concurrency import sleep_until_tick
from priomon_node.health import NO_ANSWER_CAUSES, find_problems
from priomon_node.machines import Json, Machine, Machines, cluster_metrics, collect_machines
from priomon_node.network.errors import UNREADABLE
from priomon_node.settings.rules import ALARM, AWAY, Rule, alarm_name, group_rules, severity_rank

FORECAST_INTERVAL_SECONDS = 10.0
# Agents before 0.3 do not publish their file systems, so they are asked which disk is full.
DISK_QUERY_INTERVAL_SECONDS = 30.0
MAX_DISK_QUERIES = 5  # at a time
MAX_CACHED_MACHINES = 4096  # in the cache of rules by machine
# An alert is resolved after its machine has been up for this long without a value for the metric.
MAX_UNMEASURED_NS = 300 * SECOND
# After a pause this long, such as a suspend, the agent's data is out of date.
MIN_SUSPEND_NS = 30 * SECOND
# The time that the agent needs after such a pause to get fresh metrics and notification records.
RESUME_DELAY_NS = 10 * SECOND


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
        self.alerts: dict[str, Alert] = {}
        """The pending, firing and resolved alerts, by incident."""
        self.outages = Outages(agent.node, agent.registry)
        self.machines: Mapping[str, Machine] = {}
        """The members at the last evaluation, by name."""
        self.exempt: Collection[str] = ()
        """The machines that are offline but trigger no alert, such as a sleeping laptop."""
        self.problem_sources: list[Callable[[], Iterable[str]]] = []
        """Callbacks through which this agent's components describe their current problems."""
        self.sources = Sources(agent)
        """The features that have subjects of their own, such as checks."""
        self._agent = agent
        self._report = report
        self._local_rules: Sequence[Rule] = rules
        self._shared_rules: Sequence[Rule] = ()
        self._forecasts = None if read_history is None else Forecasts(read_history)
        self._query_disk = query_disk
        self._disk_details: dict[str, str] = {}  # the results of `query_disk`, by machine
        self._polled_at: int | None = None
        self._resume_at = 0

        # Results of the last evaluation, by incident
        self._holding: set[str] = set()  # the incidents whose condition held
        # For all other incidents: why they ended, or None if that is unknown.
        self._end_reasons: dict[str, Reason | None] = {}
        self._states: dict[str, bool | None] = {}
        self._unmeasured_since: dict[str, int] = {}

        # Caches, so that only machines that have changed are evaluated again
        self._machines_by_key: Machines = {}
        self._findings_by_machine: dict[str, tuple[Machine, dict[str, Finding]]] = {}
        self._metrics: Sequence[Metric] | None = None  # None forces a refresh of the caches below
        self._rules_by_name: Mapping[str, Sequence[Rule]] = {}
        self._watched_metrics: set[str] = set()
        self._rules_by_machine: dict[tuple[str, ...], dict[str, Rule]] = {}

    @property
    def rules(self) -> Sequence[Rule]:
        """All rules in order of precedence: the cluster's, then this machine's."""
        return (*self._shared_rules, *self._local_rules)

    def set_local_rules(self, rules: Sequence[Rule]) -> None:
        """Replace the rules from this machine's settings."""
        self._local_rules = rules
        self._metrics = None

    def set_shared_rules(self, rules: Sequence[Rule]) -> None:
        """Replace the cluster-wide rules."""
        self._shared_rules = rules
        self._metrics = None

    # Evaluation

    def poll(self) -> None:
        """Evaluate all rules, except right after a system suspend. Call this once a second."""
        now = self._agent.now_ns()
        if self._was_suspended(now):
            self._resume_at = now + RESUME_DELAY_NS
        self._polled_at = now
        if now >= self._resume_at:
            self.evaluate()

    def is_stale(self) -> bool:
        """Return whether the results predate a system suspend and must not be acted on."""
        if self._polled_at is None:
            return False
        return self._was_suspended(self._agent.now_ns()) or self._polled_at < self._resume_at

    def _was_suspended(self, now: int) -> bool:
        return self._polled_at is not None and now - self._polled_at >= MIN_SUSPEND_NS

    def evaluate(self) -> None:
        """Evaluate all rules now."""
        agent = self._agent
        if agent.last_round is None:  # the agent is paused or stopping, so its data is out of date
            self._holding = set()
            self._end_reasons = {}
            self._states = {}
            return
        now = agent.now_ns()
        self._machines_by_key = collect_machines(agent, self._machines_by_key)
        self.machines = {machine.name: machine for machine in self._machines_by_key.values()}
        outages = self.outages.evaluate(now)
        cut_off = outages.get(CUT_OFF, False)
        visible = self.machines
        if cut_off is not False:
            visible = {agent.identity.name: self.machines[agent.identity.name]}
        reported = open_incidents(agent.node, now).keys()

        # Find the conditions that hold.
        conditions = self._build_conditions(visible, reported, now)
        findings = self._collect_findings(conditions, visible, reported)
        if cut_off:
            findings[CUT_OFF] = self._cut_off_finding()
        has_full_filesystem = any(finding.part for finding in findings.values())
        is_mixed = has_full_filesystem and has_older_agents(self.machines.values())
        findings, previous = use_machine_keys(findings, self.alerts, reported, is_mixed)
        for incident in duplicates_of_filesystem_incidents(findings, reported):
            del findings[incident]
        findings |= self.sources.evaluate(
            self.rules, self.machines, cut_off is False, conditions.holding, now
        )

        # Decide which of the other known incidents have ended.
        others = [key for key in dict.fromkeys([*previous, *reported]) if key not in findings]
        self._end_reasons = self._find_end_reasons(others, previous, conditions, cut_off, now)
        if is_mixed:
            self._keep_machine_incidents_open(findings.values(), reported)

        self.alerts = advance_alerts(previous, findings, self._end_reasons, reported, now)
        self._holding = set(findings)
        self.exempt = {
            name
            for name, machine in visible.items()
            if not machine.is_live and machine_key(DOWN, name) not in findings
        }
        self._states = self._compute_states(outages, cut_off)
        self._report_changes(previous)

    def _build_conditions(
        self, visible: Mapping[str, Machine], reported: Collection[str], now: int
    ) -> Conditions:
        metrics = cluster_metrics(self._agent)
        if metrics != self._metrics:
            self._metrics = metrics
            self._rules_by_name = group_rules(self.rules, metrics)
            self._watched_metrics = {
                rule.metric for rules in self._rules_by_name.values() for rule in rules
            }
            self._findings_by_machine = {}
            self._rules_by_machine = {}
        if len(self._rules_by_machine) > MAX_CACHED_MACHINES:  # many machines have come and gone
            self._rules_by_machine.clear()
        return Conditions(
            rules=self._rules_by_name,
            trends={} if self._forecasts is None else self._forecasts.trends,
            holding=self._incidents_with_hysteresis(reported),
            live_machines={name for name, machine in visible.items() if machine.is_live},
            now=now,
            started=self._agent.started_ns,
            rules_by_machine=self._rules_by_machine,
        )

    def _incidents_with_hysteresis(self, reported: Collection[str]) -> set[str]:
        """Return the keys of the incidents whose thresholds get hysteresis, to avoid flapping.

        These are the incidents that are pending or firing on this agent, and those that are open in
        the cluster (`reported`) unless this agent has already resolved them.
        """
        incidents = {
            incident_of(alert.rule, alert.subject).key
            for alert in self.alerts.values()
            if alert.state != "resolved"
        }
        for key in reported:
            alert = self.alerts.get(key)
            if alert is not None and (alert.part is not None or alert.state == "resolved"):
                continue
            incidents.add(key)
            rule, subject = Incident.parse(key)
            machine = self.machines.get(subject.node)
            if subject.kind == MACHINE and rule != DOWN and machine and machine.filesystems:
                # For an agent before 0.3, a machine's incident stands for its fullest disk.
                fullest = max(machine.filesystems, key=lambda filesystem: filesystem.percent)
                incidents.add(Incident(rule, subject_of(machine, fullest)).key)
        return incidents

    def _collect_findings(
        self, conditions: Conditions, visible: Mapping[str, Machine], reported: Iterable[str]
    ) -> dict[str, Finding]:
        """Return the conditions that hold, by incident. Unchanged machines come from the cache."""
        machines_with_incidents = {Incident.parse(key).subject.node for key in reported}
        cache = self._findings_by_machine
        self._findings_by_machine = {}
        all_findings: dict[str, Finding] = {}
        for name, machine in visible.items():
            cached_machine, findings = cache.get(name) or (None, {})
            has_changed = cached_machine is None or self._has_changed(cached_machine, machine)
            # The cache cannot be used if hysteresis applies, or if the name contains @, because a
            # name conflict depends on the state of another machine.
            has_other_inputs = findings or name in machines_with_incidents or "@" in name
            if has_changed or (has_other_inputs and machine.is_live):
                findings = conditions.findings(machine)
            self._findings_by_machine[name] = machine, findings
            all_findings |= findings
        return all_findings

    def _has_changed(self, before: Machine, machine: Machine) -> bool:
        """Return whether a machine has changed in a way that matters to a rule.

        Most updates concern metrics that no rule watches, such as cpu.
        """
        if before is machine:
            return False
        if before.state != State.ALIVE or machine.state != State.ALIVE:
            return True
        if before.generation != machine.generation or before.filesystems != machine.filesystems:
            return True
        for name, reading in machine.readings.items():
            old = before.readings.get(name)
            if old is None:
                return True
            if old.level == reading.level:
                continue
            if name in self._watched_metrics or max(old.level, reading.level) >= ABSENT:
                return True
        return False

    def _cut_off_finding(self) -> Finding:
        agent = self._agent
        own_name = agent.identity.name
        peers = [
            machine
            for machine in self.machines.values()
            if machine.name != own_name and machine.state != State.LEFT
        ]
        unreachable = sorted(peer.name for peer in peers if peer.state != State.ALIVE)
        causes = (
            problem.likely
            for problem in find_problems(agent)
            if problem.what != UNREADABLE and problem.likely != NO_ANSWER_CAUSES
        )
        statement = wording.describe_cut_off(own_name, unreachable, len(peers), next(causes, ""))
        rule = Rule(CUT_OFF, "critical")
        return Finding.from_statement(rule, own_name, agent.last_heard, statement)

    def _find_end_reasons(
        self,
        incidents: Iterable[str],
        previous: Mapping[str, Alert],
        conditions: Conditions,
        cut_off: bool | None,
        now: int,
    ) -> dict[str, Reason | None]:
        """Return why each of the given incidents has ended, or None where that is unknown."""
        reasons: dict[str, Reason | None] = {}
        unmeasured_since = {}
        for key in incidents:
            incident = Incident.parse(key)
            if key in previous and previous[key].part is not None:
                incident = Incident(incident.rule, previous[key].subject)  # see older_agents.py
            reason = self._end_reason(incident, conditions, cut_off, now)
            if reason == Reason.NOT_MEASURED:
                # A value is also missing briefly after a restart, or when a metric is discovered.
                unmeasured_since[key] = self._unmeasured_since.get(key, now)
                if now - unmeasured_since[key] < MAX_UNMEASURED_NS:
                    reason = None
            reasons[key] = reason
        self._unmeasured_since = unmeasured_since
        return reasons

    def _end_reason(
        self, incident: Incident, conditions: Conditions, cut_off: bool | None, now: int
    ) -> Reason | None:
        agent = self._agent
        node = incident.subject.node
        sees_majority = cut_off is False
        if incident.rule == CUT_OFF:
            return Reason.RECOVERED if sees_majority else None
        if not sees_majority and (node != agent.identity.name or incident.rule == DOWN):
            return None
        machine = self.machines.get(node)
        if incident.subject.has_source and (machine or not node):
            return self.sources.end_reason(incident, was_seen=incident.key in self.alerts)
        if machine is None:
            knows_all_members = now - agent.started_ns >= MAX_GAP_NS
            if knows_all_members or agent.registry.is_removed(node, now):
                return Reason.REMOVED
            return None
        rules = self._rules_named(incident.rule)
        predicted = () if self._forecasts is None else self._forecasts.computed
        reason = conditions.resolution_reason(incident, machine, rules, predicted)
        if not sees_majority and reason == Reason.RULE_OFF:
            return None  # an agent in the majority partition sends this resolution
        return reason

    def _keep_machine_incidents_open(
        self, findings: Iterable[Finding], reported: Collection[str]
    ) -> None:
        """Keep a machine-wide incident open while any disk is full, as agents before 0.3 do."""
        for finding in findings:
            if finding.subject.kind != FILESYSTEM:
                continue
            incident = machine_key(finding.rule.name, finding.node)
            if incident in self._end_reasons and incident in reported:
                self._end_reasons[incident] = None

    def _rules_named(self, name: str) -> Sequence[Rule]:
        """Return the rules called `name`, even if no known machine declares their metric."""
        if name in self._rules_by_name:
            return self._rules_by_name[name]
        rules = [rule for rule in self.rules if rule.name == name and not rule.has_source]
        if not rules and name.endswith(alarm_name("")):
            metric = name.removesuffix(alarm_name(""))
            alarm_rules = [rule for rule in self.rules if rule.name == ALARM]
            rules = [replace(rule, name=name, metric=metric) for rule in alarm_rules]
        return rules

    def _compute_states(
        self, outages: Mapping[str, bool | None], cut_off: bool | None
    ) -> dict[str, bool | None]:
        """Return whether each incident fires, or None where that is unknown."""
        exempt = {machine_key(DOWN, name) for name in self.exempt}
        # Skip ongoing outages here: they fire only if a rule matches, in the last loop below.
        states: dict[str, bool | None] = {
            key: state for key, state in outages.items() if not state and key not in exempt
        }
        for incident, reason in self._end_reasons.items():
            alert = self.alerts.get(incident)
            # A recovery that this agent saw still counts while data is missing. But if the machine
            # is down, or the subject is a check, the condition may have returned unseen.
            saw_recovery = (
                alert is not None
                and alert.state == "resolved"
                and not alert.subject.is_cluster_wide
                and (alert.node not in self.machines or self.machines[alert.node].is_live)
                and cut_off is False
                and incident not in outages
            )
            states[incident] = False if reason is not None or saw_recovery else None
        for incident in self._holding:
            states[incident] = True if self.alerts[incident].has_waited else None
        return states

    def _report_changes(self, previous: Mapping[str, Alert]) -> None:
        """Log the alerts that have just fired, escalated or been resolved."""
        for incident, alert in self.alerts.items():
            if alert.state == "pending" or not _is_new_or_worse(alert, previous.get(incident)):
                continue
            if alert.state == "resolved":
                event = "alert is over"
                _, statement = self.resolution(incident)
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

    # Results

    def incident_states(self) -> dict[str, bool | None]:
        """Return whether each incident fires, or None where that is unknown.

        Silenced incidents are left out.
        """
        silences = active_silences(self._agent.node, self._agent.now_ns())
        if not silences:
            return dict(self._states)
        return {
            incident: state
            for incident, state in self._states.items()
            if not self.is_silenced(incident, silences)
        }

    def is_silenced(self, key: str, silences: Iterable[Silence]) -> bool:
        """Return whether any of the given silences covers an incident."""
        rule, subject = Incident.parse(key)
        if key in self.alerts:
            subject = self.alerts[key].subject
        elif rule == CUT_OFF:
            subject = Subject(self._agent.identity.name)
        rule_names = {rule}
        if rule == DOWN and (key not in self.alerts or self.alerts[key].rule.name == AWAY):
            rule_names.add(AWAY)  # a silence for `away` does not cover a crash
        elif rule.endswith(alarm_name("")):
            rule_names.add(ALARM)
        machine = self.machines.get(subject.node)
        tags = () if machine is None else machine.labels[1:]
        subjects = [subject]
        if key in self.alerts and (check := self.alerts[key].local_check):
            subjects += [check, check._replace(node="")]  # by name, on this machine or on all
        return any(
            silence.covers_alert(rule_names, each, tags)
            for silence in silences
            for each in subjects
        )

    def last_held_times(self) -> dict[str, int]:
        """Return when the condition of each resolved alert last held (ns), by incident."""
        return {
            incident: alert.last_held
            for incident, alert in self.alerts.items()
            if alert.state == "resolved"
        }

    def unconfirmed_resolutions(self) -> set[str]:
        """Return the incidents that look resolved to this agent, but that it never saw fire.

        The agent that reported such an incident may have different rules, under which the incident
        still fires.
        """
        now = self._agent.now_ns()
        unconfirmed = set()
        for key, reason in self._end_reasons.items():
            if reason is None or key in self.alerts:
                continue
            rule, subject = Incident.parse(key)
            is_back = rule in (DOWN, CUT_OFF) and reason == Reason.RECOVERED
            if not is_back and not self._agent.registry.is_removed(subject.node, now):
                unconfirmed.add(key)
        return unconfirmed

    def resolution(self, key: str) -> tuple[Reason, Statement]:
        """Return the reason why an incident ended, and the text for its resolved notification.

        This also works for an incident that this agent never saw fire.
        """
        name, subject = Incident.parse(key)
        alert = self.alerts.get(key)
        reason = self._end_reasons.get(key)
        if alert is None:
            rule = next(iter(self._rules_named(name)), Rule(name))
            checks = {metric.name for metric in self._metrics or () if metric.unit == CHECK_UNIT}
            is_check = rule.metric in checks
        else:
            rule = replace(alert.rule, name=name)
            subject = alert.subject
            is_check = alert.is_check
            if reason is None and alert.state == "resolved":
                reason = alert.reason
        reason = reason or Reason.RECOVERED
        statement = self.sources.describe_resolution(Incident(name, subject), reason)
        return reason, statement or wording.describe_resolution(rule, subject, reason, is_check)

    def notices(self) -> list[Json]:
        """Return the current problems for the web page, the worst first.

        Each is {node, subject, severity, text, since_seconds, rule, metric, state, reason,
        silenced}. `severity` is "bad" or "warn"; a pending alert is always "warn". `metric` is
        empty if the rule has none, and `node` for a subject of the cluster. Problems of this agent
        itself have the rule "agent".
        """
        now = self._agent.now_ns()
        silences = active_silences(self._agent.node, now)
        notices = list(agent_notices(self._agent, self.problem_sources))
        for incident, alert in self.alerts.items():
            is_shown = alert.state == "firing" or alert.rule.is_shown_while_pending
            if is_shown and incident in self._holding:
                is_silenced = bool(silences) and self.is_silenced(incident, silences)
                notices.append(alert_notice(alert, self.describe(alert), is_silenced, now))
        return sorted(notices, key=notice_order)

    def describe(self, alert: Alert) -> str:
        """Return an alert's text, followed by the busiest processes or fullest disk if known."""
        if consumers := self._describe_consumers(alert):
            return f"{alert.text} Top consumers: {consumers}."
        if not _is_about_unnamed_disk(alert):
            return alert.text
        return f"{alert.text} {self._disk_details.get(alert.node, '')}".rstrip()

    def _describe_consumers(self, alert: Alert) -> str:
        """Describe the busiest processes behind a CPU or memory alert, or return "" if unknown."""
        if alert.state == "resolved":
            return ""
        busiest = read_busiest(self._agent.node.stores.status, alert.node)
        return wording.describe_consumers(busiest, alert.rule.metric)

    # Background tasks

    async def run_forecasts(self) -> None:
        """Keep the forecasts up to date."""
        while self._forecasts is not None:
            await sleep_until_tick(FORECAST_INTERVAL_SECONDS)
            old_trends = dict(self._forecasts.trends)
            live = [machine for machine in self.machines.values() if machine.is_live]
            await self._forecasts.refresh(self._rules_by_name, live, time.time())
            if self._forecasts.trends != old_trends:
                self._findings_by_machine = {}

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
        alerts = [self.alerts[incident] for incident in self._holding]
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
