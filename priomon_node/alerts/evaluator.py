"""Evaluates the rules for all machines every second, and forms this agent's opinion of every
incident.

Each evaluation starts from the current state. It judges every alert that this agent has and every
incident that the cluster has reported, so an incident is resolved even if no running agent saw it
begin or end.

An agent that does not see a majority of the machines cannot judge the others. It then reports that
it is cut off, and judges only itself.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from priomon_core.cluster.incidents import CUT_OFF, DOWN, MACHINE, Incident, Subject, open_incidents
from priomon_core.cluster.outages import Outages
from priomon_core.config import SECOND
from priomon_core.messages import State
from priomon_core.metrics import ABSENT, CHECK_UNIT, STORAGE, Metric
from priomon_node.alerts import wording
from priomon_node.alerts.conditions import Conditions, Finding, incident_of
from priomon_node.alerts.filesystems import subject_of
from priomon_node.alerts.forecasts import Forecasts, SeriesReader
from priomon_node.alerts.lifecycle import MAX_GAP_NS, Alert, advance_alerts
from priomon_node.alerts.older_agents import has_older_agents, machine_key, use_machine_keys
from priomon_node.alerts.silences import Silence, active_silences
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.concurrency import sleep_until_tick
from priomon_node.health import NO_ANSWER, NO_ANSWER_CAUSES, UNREADABLE, find_problems
from priomon_node.machines import Json, Machine, Machines, cluster_metrics, collect_machines
from priomon_node.settings.rules import ALARM, AWAY, Rule, alarm_name, group_rules, severity_rank

if TYPE_CHECKING:
    from priomon_node.agent import Agent

FORECAST_INTERVAL_SECONDS = 10.0  # seconds
# Seconds until an older agent is asked again which of its disks is full.
DISK_QUERY_INTERVAL_SECONDS = 30.0
MAX_DISK_QUERIES = 5  # older agents at a time
MAX_CACHED_MACHINES = 4096  # whose rules are cached
# An alert is resolved after its machine has been up for this long without a value for the metric.
MAX_UNMEASURED_NS = 300 * SECOND
# Severity of a rule -> severity of a notice.
NOTICE_SEVERITIES = {"critical": "bad", "warning": "warn"}

# After a pause this long, such as a suspend, the agent's data is out of date.
MIN_SUSPEND_NS = 30 * SECOND
# The time that it then needs to get fresh measurements and records.
RESUME_DELAY_NS = 10 * SECOND


def subject_json(subject: Subject) -> dict[str, str]:
    """Return a subject as the API and notifications show it."""
    return {"kind": subject.kind, "name": subject.node if subject.kind == MACHINE else subject.name}


class AlertEvaluator:
    """The alerts that `agent` derives from `rules`. `report` is called when one fires and when it
    is resolved.

    `past` reads the history; without it nothing is predicted. For a machine that does not report
    its file systems, `ask` returns a sentence about its fullest disk.
    """

    def __init__(
        self,
        agent: Agent,
        rules: Sequence[Rule],
        report: Callable[..., None],
        past: SeriesReader | None = None,
        ask: Callable[[str], Awaitable[str]] | None = None,
    ) -> None:
        self.alerts: dict[str, Alert] = {}
        """The pending, firing and resolved alerts, by incident."""
        self.outages = Outages(agent.node, agent.registry)
        self.machines: Mapping[str, Machine] = {}
        """The members at the last evaluation, by name."""
        self.exempt: Collection[str] = ()
        """The machines that are off and for which no rule minds that, such as a sleeping laptop."""
        self.problem_sources: list[Callable[[], Iterable[str]]] = []
        """Functions that return sentences about faults in parts of this agent."""
        self._agent = agent
        self._report = report
        self._own: Sequence[Rule] = rules
        self._shared: Sequence[Rule] = ()
        self._forecasts = None if past is None else Forecasts(past)
        self._ask = ask
        self._disks: dict[str, str] = {}  # the answers of `ask`, by machine

        self._polled_at: int | None = None
        self._resume_at = 0

        # Results of the last evaluation
        self._holding: set[str] = set()  # incidents whose condition held
        # The other incidents: why they are over, or None if that cannot be judged.
        self._over: dict[str, Reason | None] = {}
        self._opinions: dict[str, bool | None] = {}
        self._unmeasured_since: dict[str, int] = {}  # by incident

        # Caches, so that only machines that have changed are evaluated again
        self._machines: Machines = {}
        self._findings_by_machine: dict[str, tuple[Machine, dict[str, Finding]]] = {}
        self._declared: Sequence[Metric] | None = None
        self._in_force: Mapping[str, Sequence[Rule]] = {}
        self._watched_metrics: set[str] = set()
        self._rules_by_machine: dict[tuple[str, ...], dict[str, Rule]] = {}

    @property
    def rules(self) -> Sequence[Rule]:
        """All rules in order of precedence: those of the cluster, then those of this machine."""
        return (*self._shared, *self._own)

    def set_local_rules(self, rules: Sequence[Rule]) -> None:
        """Replace the rules of this machine."""
        self._own, self._declared = rules, None

    def set_shared_rules(self, rules: Sequence[Rule]) -> None:
        """Replace the rules of the cluster."""
        self._shared, self._declared = rules, None

    def poll(self) -> None:
        """Evaluate all rules, unless the machine has just resumed. Call this once a second."""
        now = self._agent.now_ns()
        if self._was_suspended(now):
            self._resume_at = now + RESUME_DELAY_NS
        self._polled_at = now
        if now >= self._resume_at:
            self.evaluate()

    def is_stale(self) -> bool:
        """Return whether the results date from before a suspend, so that nothing may be sent."""
        now = self._agent.now_ns()
        if self._polled_at is None:
            return False
        return self._was_suspended(now) or self._polled_at < self._resume_at

    def _was_suspended(self, now: int) -> bool:
        return self._polled_at is not None and now - self._polled_at >= MIN_SUSPEND_NS

    def last_held_times(self) -> dict[str, int]:
        """Return when the condition of each resolved alert last held (ns), by incident."""
        return {
            incident: alert.last_held
            for incident, alert in self.alerts.items()
            if alert.state == "resolved"
        }

    def evaluate(self) -> None:
        """Evaluate all rules now."""
        agent = self._agent
        if agent.last_round is None:  # the agent is paused or stopping, and its data is out of date
            self._holding, self._over, self._opinions = set(), {}, {}
            return
        now, own = agent.now_ns(), agent.identity.name
        self._machines = collect_machines(agent, self._machines)
        self.machines = {machine.name: machine for machine in self._machines.values()}
        outages = self.outages.evaluate(now)
        cut_off = outages.get(CUT_OFF, False)  # None while the agent is finding out
        judged = self.machines if cut_off is False else {own: self.machines[own]}
        reported = open_incidents(agent.node, now).keys()

        conditions = self._conditions(judged, reported, now)
        found = self._findings(conditions, judged, reported)
        if cut_off:
            found[CUT_OFF] = self._cut_off()
        is_mixed = any(finding.part for finding in found.values()) and has_older_agents(
            self.machines.values()
        )
        found, before = use_machine_keys(found, self.alerts, reported, is_mixed)
        for incident in self._covered_by_parts(found, reported):
            del found[incident]

        others = [
            incident for incident in {**before, **dict.fromkeys(reported)} if incident not in found
        ]
        self._over = self._judge(others, before, conditions, cut_off, now)
        # Older agents consider a machine's incident firing while any of its file systems is full.
        if is_mixed:
            for finding in found.values():
                if (
                    finding.part is not None
                    and (incident := machine_key(finding.rule.name, finding.node))
                    in self._over.keys() & reported
                ):
                    self._over[incident] = None
        self.alerts, self._holding = (
            advance_alerts(before, found, self._over, reported, now),
            set(found),
        )
        self.exempt = {
            name
            for name, machine in judged.items()
            if not machine.is_live and machine_key(DOWN, name) not in self._holding
        }
        self._opinions = self._form_opinions(outages, cut_off)
        self._report_changes(before)

    def _conditions(
        self, judged: Mapping[str, Machine], reported: Collection[str], now: int
    ) -> Conditions:
        declared = cluster_metrics(self._agent)
        if declared != self._declared:
            self._declared, self._in_force = declared, group_rules(self.rules, declared)
            self._watched_metrics = {
                rule.metric for rules in self._in_force.values() for rule in rules
            }
            self._findings_by_machine, self._rules_by_machine = {}, {}
        if len(self._rules_by_machine) > MAX_CACHED_MACHINES:  # many machines have come and gone
            self._rules_by_machine.clear()
        trends = {} if self._forecasts is None else self._forecasts.trends
        living = {name for name, machine in judged.items() if machine.is_live}
        return Conditions(
            self._in_force,
            trends,
            self._with_hysteresis(reported),
            living,
            now,
            self._rules_by_machine,
        )

    def _with_hysteresis(self, reported: Collection[str]) -> set[str]:
        """Return the incidents whose conditions count as having held so far."""
        incidents = {
            incident_of(alert.rule, alert.subject).key
            for alert in self.alerts.values()
            if alert.state != "resolved"
        }
        for key in reported:
            if key in self.alerts and (
                self.alerts[key].part is not None or self.alerts[key].state == "resolved"
            ):
                continue
            incidents.add(key)
            rule, subject = Incident.parse(key)
            machine = self.machines.get(subject.node)
            if (
                subject.kind == MACHINE
                and machine is not None
                and rule != DOWN
                and machine.filesystems
            ):
                # Which an older agent means by this incident.
                fullest = max(machine.filesystems, key=lambda each: each.percent)
                incidents.add(Incident(rule, subject_of(machine, fullest)).key)
        return incidents

    def _findings(
        self, conditions: Conditions, judged: Mapping[str, Machine], reported: Iterable[str]
    ) -> dict[str, Finding]:
        """Return the conditions that hold, by incident."""
        with_incidents = {Incident.parse(incident).subject.node for incident in reported}
        cache, self._findings_by_machine = self._findings_by_machine, {}
        for name, machine in judged.items():
            former, found = cache.get(name) or (None, {})
            is_unchanged = former is machine or (
                former is not None and not self._differs(former, machine)
            )
            # Hysteresis depends on the alerts, and a name with @ depends on another machine.
            depends_on_more = machine.is_live and (
                bool(found) or name in with_incidents or "@" in name
            )
            if not is_unchanged or depends_on_more:
                found = conditions.findings(machine)
            self._findings_by_machine[name] = machine, found
        return {
            incident: finding
            for _, found in self._findings_by_machine.values()
            for incident, finding in found.items()
        }

    def _differs(self, before: Machine, machine: Machine) -> bool:
        """Return whether a machine has changed in a way that matters to a rule.

        Most updates are for unwatched metrics, such as cpu.
        """
        if not (
            before.state == machine.state == State.ALIVE and before.generation == machine.generation
        ):
            return True
        if before.filesystems != machine.filesystems:
            return True
        for name, (_, level, _) in machine.readings.items():
            former = before.readings.get(name)
            if former is None or (
                former.level != level
                and (name in self._watched_metrics or max(former.level, level) >= ABSENT)
            ):
                return True
        return False

    def _covered_by_parts(
        self, found: Mapping[str, Finding], reported: Collection[str]
    ) -> list[str]:
        """Return the findings for a machine's storage that would repeat an incident of one of its
        file systems.

        They occur when the metric storage arrives before the machine's list of file systems.
        """
        whole = [
            key
            for key, finding in found.items()
            if finding.part is None and finding.rule.is_per_filesystem and key not in reported
        ]
        if not whole:
            return []
        with_parts = {
            machine_key(rule, subject.node)
            for rule, subject in map(Incident.parse, reported)
            if subject.kind != MACHINE
        }
        return [key for key in whole if key in with_parts]

    def _judge(
        self,
        incidents: Iterable[str],
        before: Mapping[str, Alert],
        conditions: Conditions,
        cut_off: bool | None,
        now: int,
    ) -> dict[str, Reason | None]:
        """Return why each of these incidents, whose conditions were not found to hold, is over.

        None means that it cannot be judged.
        """
        over: dict[str, Reason | None] = {}
        unmeasured_since = {}
        for key in incidents:
            incident = Incident.parse(key)
            if key in before and before[key].part is not None:
                incident = Incident(incident.rule, before[key].subject)
            reason = self._why_over(incident, conditions, cut_off, now)
            # A value is also missing for a moment after a restart, or when a metric is discovered.
            if reason == Reason.NOT_MEASURED:
                unmeasured_since[key] = self._unmeasured_since.get(key, now)
                if now - unmeasured_since[key] < MAX_UNMEASURED_NS:
                    reason = None
            over[key] = reason
        self._unmeasured_since = unmeasured_since
        return over

    def _why_over(
        self, incident: Incident, conditions: Conditions, cut_off: bool | None, now: int
    ) -> Reason | None:
        agent, node = self._agent, incident.subject.node
        if incident.rule == CUT_OFF:
            return Reason.RECOVERED if cut_off is False else None
        if cut_off is not False and (node != agent.identity.name or incident.rule == DOWN):
            return None
        machine = self.machines.get(node)
        if machine is None:
            knows_all_members = now - agent.started_ns >= MAX_GAP_NS
            return (
                Reason.REMOVED
                if knows_all_members or agent.registry.is_removed(node, now)
                else None
            )
        predicted = () if self._forecasts is None else self._forecasts.computed
        reason = conditions.resolution_reason(
            incident, machine, self._entries(incident.rule), predicted
        )
        if cut_off is not False and reason == Reason.RULE_OFF:  # the majority resolves this one
            return None
        return reason

    def _entries(self, name: str) -> Sequence[Rule]:
        """Return the rules with a name, even if no machine that this agent has heard declares their
        metric.
        """
        if name in self._in_force:
            return self._in_force[name]
        entries = [rule for rule in self.rules if rule.name == name]
        if not entries and name.endswith(alarm_name("")):
            metric = name.removesuffix(alarm_name(""))
            entries = [
                replace(rule, name=name, metric=metric) for rule in self.rules if rule.name == ALARM
            ]
        return entries

    def _form_opinions(
        self, outages: Mapping[str, bool | None], cut_off: bool | None
    ) -> dict[str, bool | None]:
        exempt = {machine_key(DOWN, name) for name in self.exempt}
        opinions: dict[str, bool | None] = {
            key: opinion for key, opinion in outages.items() if not opinion and key not in exempt
        }
        for incident, reason in self._over.items():
            alert = self.alerts.get(incident)
            # A recovery that this agent saw still counts after the machine has died.
            saw_recovery = (
                alert is not None
                and alert.state == "resolved"
                and cut_off is False
                and incident not in outages
            )
            opinions[incident] = False if reason is not None or saw_recovery else None
        for incident in self._holding:
            opinions[incident] = True if self.alerts[incident].has_waited else None
        return opinions

    def _report_changes(self, before: Mapping[str, Alert]) -> None:
        for incident, alert in self.alerts.items():
            former = before.get(incident)
            is_worse = former is not None and severity_rank(alert.rule.severity) > severity_rank(
                former.rule.severity
            )
            if alert.state == "pending" or (
                former is not None and former.state == alert.state and not is_worse
            ):
                continue
            event, text, summary = "alert fires", alert.text, alert.summary
            if alert.state == "resolved":
                statement = self.resolution(incident)[1]
                event, text, summary = (
                    "alert is over",
                    f"Resolved: {statement.text(alert.node)}",
                    statement.summary,
                )
            subject = {} if alert.part is None else {"subject": alert.part.name}
            self._report(
                event,
                name=alert.node,
                rule=alert.rule.name,
                **subject,
                reason=alert.reason.value,
                text=text,
                summary=summary,
            )

    def opinions(self) -> dict[str, bool | None]:
        """Return whether each incident fires, or None where this agent cannot tell.

        Silenced incidents are left out.
        """
        active = active_silences(self._agent.node, self._agent.now_ns())
        return {
            incident: opinion
            for incident, opinion in self._opinions.items()
            if not (active and self.is_silenced(incident, active))
        }

    def is_silenced(self, key: str, active: Iterable[Silence]) -> bool:
        """Return whether any of the `active` silences covers an incident."""
        rule, subject = Incident.parse(key)
        if key in self.alerts:
            subject = self.alerts[key].subject
        elif rule == CUT_OFF:
            subject = Subject(self._agent.identity.name)
        rule_names = {rule}
        if rule == DOWN:
            rule_names.add(AWAY)
        elif rule.endswith(alarm_name("")):
            rule_names.add(ALARM)
        machine = self.machines.get(subject.node)
        tags = () if machine is None else machine.labels[1:]
        return any(silence.covers_alert(rule_names, subject, tags) for silence in active)

    def unconfirmed_resolutions(self) -> set[str]:
        """Return the incidents that this agent considers over, but whose owner may know better
        because it has other rules.
        """
        found = set()
        for key, reason in self._over.items():
            if reason is None or key in self.alerts:
                continue
            rule, subject = Incident.parse(key)
            is_back = rule in (DOWN, CUT_OFF) and reason == Reason.RECOVERED
            if not is_back and not self._agent.registry.is_removed(
                subject.node, self._agent.now_ns()
            ):
                found.add(key)
        return found

    def resolution(self, key: str) -> tuple[Reason, Statement]:
        """Return why an incident is over, and a statement that says so.

        This agent need not have seen the incident fire.
        """
        name, subject = Incident.parse(key)
        alert, reason = self.alerts.get(key), self._over.get(key) or Reason.RECOVERED
        if alert is None:
            rule = next(iter(self._entries(name)), Rule(name))
            is_check = any(
                metric.name == rule.metric and metric.unit == CHECK_UNIT
                for metric in self._declared or ()
            )
            return reason, wording.describe_resolution(rule, subject, reason, is_check)
        if alert.state == "resolved" and self._over.get(key) is None:
            reason = alert.reason
        return reason, wording.describe_resolution(
            replace(alert.rule, name=name), alert.subject, reason, alert.is_check
        )

    def notices(self) -> list[Json]:
        """Return the current problems, the worst first: {node, subject, severity, text,
        since_seconds, rule, metric, state, ...}.

        `severity` is "bad" or "warn". `metric` is empty if the rule has none. A problem that is
        real but has not been reported yet is a "warn" in the state "pending". Faults of this agent
        itself have the rule "agent".
        """
        now = self._agent.now_ns()
        active, found = active_silences(self._agent.node, now), [*self._troubles()]
        for incident, alert in self.alerts.items():
            if incident not in self._holding or (
                alert.state != "firing" and not alert.rule.is_shown_while_pending
            ):
                continue
            notice = {
                "node": alert.node,
                "subject": subject_json(alert.subject),
                "severity": NOTICE_SEVERITIES[alert.rule.severity]
                if alert.state == "firing"
                else "warn",
                "text": self.describe(alert),
                "since_seconds": (now - alert.since) / SECOND,
                "rule": alert.rule.name,
                "metric": alert.rule.metric,
                "state": alert.state,
                "reason": alert.reason.value,
                "silenced": bool(active) and self.is_silenced(incident, active),
            }
            found.append(notice)
        return sorted(
            found,
            key=lambda notice: (
                notice["severity"] != "bad",
                notice["since_seconds"],
                notice["node"],
            ),
        )

    def describe(self, alert: Alert) -> str:
        """Return an alert's text, with the name of the full disk if an older agent was asked for
        it.
        """
        if not _is_about_unnamed_disk(alert):
            return alert.text
        return f"{alert.text} {self._disks.get(alert.node, '')}".rstrip()

    async def run_forecasts(self) -> None:
        """Keep the forecasts up to date."""
        while self._forecasts is not None:
            await sleep_until_tick(FORECAST_INTERVAL_SECONDS)
            before = {**self._forecasts.trends}
            await self._forecasts.refresh(
                self._in_force,
                [each for each in self.machines.values() if each.is_live],
                time.time(),
            )
            if self._forecasts.trends != before:
                self._findings_by_machine = {}

    async def run_disk_queries(self) -> None:
        """Keep asking older agents which of their disks is full."""
        while self._ask is not None:
            await sleep_until_tick(DISK_QUERY_INTERVAL_SECONDS)
            await self.query_disks()

    async def query_disks(self) -> None:
        """Ask the machines that have a full disk, but do not report their file systems, which disk
        it is.
        """
        if self._ask is not None:
            alerts = [self.alerts[incident] for incident in self._holding]
            nodes = sorted({alert.node for alert in alerts if _is_about_unnamed_disk(alert)})[
                :MAX_DISK_QUERIES
            ]
            self._disks = dict(
                zip(nodes, await asyncio.gather(*map(self._ask, nodes)), strict=True)
            )

    def _cut_off(self) -> Finding:
        agent, own = self._agent, self._agent.identity.name
        others = [
            machine
            for name, machine in self.machines.items()
            if name != own and machine.state != State.LEFT
        ]
        silent = sorted(machine.name for machine in others if machine.state != State.ALIVE)
        cause = next(
            (
                each.likely
                for each in find_problems(agent)
                if each.what != UNREADABLE and each.likely != NO_ANSWER_CAUSES
            ),
            "",
        )
        return Finding.from_statement(
            Rule(CUT_OFF, "critical"),
            own,
            agent.last_heard,
            wording.describe_cut_off(own, silent, len(others), cause),
        )

    def _troubles(self) -> Iterator[Json]:
        """Yield notices for the faults that keep this agent from its peers or from sending
        notifications.
        """
        notice = {
            "node": self._agent.identity.name,
            "severity": "warn",
            "since_seconds": 0.0,
            "rule": "agent",
            "state": "firing",
        }
        alone = len(self._agent.replica.latest.identities()) == 1
        texts = [
            f"{problem.what.capitalize()} ({problem.peer}): {problem.likely}."
            for problem in find_problems(self._agent)
            if problem.what != NO_ANSWER or alone
        ]
        for text in (
            *texts,
            *(text for complaints in self.problem_sources for text in complaints()),
        ):
            yield notice | {"text": text}


def _is_about_unnamed_disk(alert: Alert) -> bool:
    return alert.rule.metric == STORAGE.name and alert.part is None and alert.state != "resolved"
