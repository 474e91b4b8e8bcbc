"""Evaluates the alert rules for all machines once a second, and records the results.

Each evaluation starts from the current state. It observes every alert that this agent has and every
episode that is open in the cluster, so an incident is resolved even if no running agent saw it
begin or end. The observations advance this agent's alerts (lifecycle.py), which the page shows, and
the cluster's episodes (episode_writer.py), from which notifications follow. If many
incidents are open, those that do not change take turns (rotation.py).

A machine is read again, and searched for new incidents, only if something that a rule needs has
changed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence

from priomon_core.alerting.dating import redate_episode
from priomon_core.alerting.episodes import Episode, severity_rank
from priomon_core.alerting.freshness import Freshness, Standing
from priomon_core.alerting.incidents import DOWN, Incident, Subject, rule_of
from priomon_core.alerting.ledger import Ledger
from priomon_core.alerting.recorder import Observations
from priomon_core.config import NEVER, SECOND
from priomon_core.helpers.formatting import format_names
from priomon_core.shared.clock import TOLERANCE_NS
from priomon_core.state.identity import origin_key
from priomon_monitor.alerts.dependencies import Dependencies
from priomon_monitor.alerts.evaluation.absences import Absences
from priomon_monitor.alerts.evaluation.assessor import Assessor
from priomon_monitor.alerts.evaluation.causes import Causes
from priomon_monitor.alerts.evaluation.crossings import find_crossings
from priomon_monitor.alerts.evaluation.episode_writer import EpisodeWriter, Evaluation
from priomon_monitor.alerts.evaluation.first_readings import StartingMachines
from priomon_monitor.alerts.evaluation.forecasts import SeriesReader
from priomon_monitor.alerts.evaluation.lifecycle import Alert, advance_alerts
from priomon_monitor.alerts.evaluation.metric_rules import MetricRules, filesystem_instrument
from priomon_monitor.alerts.evaluation.muting import MAX_RECHECK_NS, Muting
from priomon_monitor.alerts.evaluation.observer import Observer
from priomon_monitor.alerts.evaluation.reboots import rebooting_machines, record_reboot
from priomon_monitor.alerts.evaluation.return_times import ReturnTimes
from priomon_monitor.alerts.evaluation.rotation import Rotation
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_monitor.alerts.evaluation.sources import AlertSource, Clear, Holds, Observation, View
from priomon_monitor.alerts.evaluation.texts import AlertTexts
from priomon_monitor.alerts.maintenance import count_unreadable_plans, silences_in_effect
from priomon_monitor.alerts.notices import agent_notices, alert_notice, mark_repeats, notice_order
from priomon_monitor.alerts.silences import Silence
from priomon_node.agent import Agent
from priomon_node.cluster.machine_tracker import MachineTracker
from priomon_node.cluster.machines import Machine, cluster_metrics
from priomon_node.runtime.concurrency import sleep_until_tick
from priomon_node.runtime.types import Json
from priomon_node.settings.rules import ALARM, STATE_FAILING, Rule, alarm_name

FORECAST_INTERVAL_SECONDS = 10.0


class AlertEvaluator:
    """The alerts of one agent, computed from its rules and its view of the cluster.

    `report` logs an event when an alert fires or is resolved. `read_history` returns past values;
    without it there are no forecasts.
    """

    def __init__(
        self,
        agent: Agent,
        rules: Sequence[Rule],
        report: Callable[..., None],
        read_history: SeriesReader | None = None,
    ) -> None:
        stores = agent.node.stores
        self.alerts: dict[str, Alert] = {}
        """The pending, firing and resolved alerts, by incident."""
        self.machines: Mapping[str, Machine] = {}
        """The members at the last evaluation, by name. Values that no rule reads may be old."""
        self.exempt: Collection[str] = ()
        """The machines that are offline but trigger no alert, such as a sleeping laptop."""
        self.problem_sources: list[Callable[[], Iterable[str]]] = [self._problems]
        """Callbacks through which this agent's components describe their current problems."""
        self.has_unreadable_rules = False
        """Whether the cluster has entries that may be rules, but that this agent cannot read."""
        self.has_lost_configuration: Callable[[], bool] = lambda: False
        """Returns whether this agent could not read its copy of the cluster's configuration."""
        self.succeeded_at = -NEVER
        """When all rules were last evaluated and recorded without an error (ns)."""
        self.ledger = Ledger(stores.incidents)
        self.freshness = Freshness(agent.node, agent.started_ns, agent.registry)
        self.rulebook = Rulebook(stores.status, rules)
        self.dependencies = Dependencies(lambda error: agent.on_error("dependencies", error))
        self.causes = Causes(self.dependencies, self.ledger)
        self.muting = Muting(self.ledger, self.is_silenced, agent.started_ns)
        self.muting.instruments.append(filesystem_instrument(agent.now_ns))
        agent.before_leaving = self._record_shutdown
        self._agent = agent
        self._report = report
        self.returns = ReturnTimes(agent, self._find_alert, self.read_episode)
        self._absences = Absences(agent, self.rulebook, self.freshness, self.ledger, self.returns)
        self._metric_rules = MetricRules(
            self.rulebook, self.ledger, stores.status, read_history, self._find_alert
        )
        self._assessor = Assessor(agent, self.rulebook, self.ledger, self._find_alert)
        agent.after_sampling = self._assessor.add_sample
        self.outages = self._absences.outages
        self.observer = Observer(
            agent, self.rulebook, self.ledger, self.freshness, self._absences, self._metric_rules
        )
        self.texts = AlertTexts(stores.status, self.rulebook, self.causes, agent.registry)
        self._writer = EpisodeWriter(
            agent, self.ledger, self.outages, self.rulebook, self.causes, self.texts, self.returns
        )
        self._clock_corrections = 0
        self._unix_offset = 0  # ns
        self._is_calm = False
        self._rotation = Rotation(self.ledger.firing)
        self._tracker = MachineTracker(agent)
        self._starting = StartingMachines(stores.status, agent.now_ns)
        self._rule_inputs: object = None
        self._observations: dict[str, Observation] = {}  # of the last evaluation

    @property
    def verdicts(self) -> Observations:
        """The observations that the last evaluation passed on to the episodes, by incident."""
        return self._writer.verdicts

    @property
    def rules(self) -> Sequence[Rule]:
        """All rules in order of precedence: the cluster's, then this machine's."""
        return self.rulebook.rules

    def add_source(self, source: AlertSource) -> None:
        """Let a feature raise alerts about its own subjects, such as checks."""
        self.observer.add(source)

    # Evaluation

    def has_cleared(self, incident: str) -> bool:
        """Return whether the condition of an open episode has ended."""
        return self._writer.has_cleared(incident)

    def poll(self) -> None:
        """Evaluate all rules, except right after a system suspend. Call this once a second."""
        now = self._agent.now_ns()
        self.freshness.tick(now)
        if self.freshness.is_resuming(now):
            self._stop_recording()
        else:
            self.evaluate()
            if not self._writer.error and not self.observer.failures():
                self.succeeded_at = now

    def evaluate(self) -> None:
        """Evaluate all rules now."""
        agent = self._agent
        if agent.last_round is None:  # the agent is paused or stopping, so its data is out of date
            self._observations = {}
            self._stop_recording()
            return
        now = agent.now_ns()
        self._follow_clock()
        view = self._build_view(now)
        if self.freshness.standing(now) is Standing.CURRENT:
            self._record_reboots(self.freshness.awaited_members(now), agent.started_ns)
        self.muting.set_mutes(self.silences(), self._find_rebooting(now), now)
        resting = self._rotation.advance(
            (view.has_majority, self.rulebook.changes, self.muting.mutes)
        )
        previous = self.alerts
        known = [key for key in view.reported if key not in resting]
        known += sorted(
            key for key in previous.keys() - self.ledger.firing.keys() if key in view.active
        )
        fresh = self.observer.observe_all(known, resting, previous, view)
        was_calm = self._is_calm
        self._is_calm = not (fresh or resting or previous or self.muting.mutes)
        if was_calm and self._is_calm:
            return  # there is no incident, and the last evaluation has cleared up
        self._observations = {key: self._observations[key] for key in resting} | fresh
        self.causes.update(self._observations, fresh, view)
        self.alerts = advance_alerts(previous, fresh, view.reported, now)
        self.exempt = {
            name
            for name, machine in view.members.items()
            if not machine.is_live
            and isinstance(fresh.get(Incident(DOWN, Subject(name)).key), Clear)
        }
        self.muting.update(fresh, resting, now)
        self._report_changes(fresh, previous)
        if not self.freshness.may_act(now):
            self._stop_recording()
            return
        evaluation = Evaluation(view, self._observations, self.alerts, self.muting.holds_back)
        self._rotation.enqueue(self._writer.write(evaluation, fresh, resting))

    def _find_alert(self, key: str) -> Alert | None:
        return self.alerts.get(key)

    def _follow_clock(self) -> None:
        """After a clock step, forget the pending absences and windows that rest on the old time."""
        timekeeper = self._agent.node.stores.timekeeper
        if timekeeper is not None and timekeeper.corrections != self._clock_corrections:
            self._clock_corrections = timekeeper.corrections
            self.alerts = {
                key: alert
                for key, alert in self.alerts.items()
                if alert.state != "pending" or rule_of(key) != DOWN
            }
        # Windows follow `unix_time`, which can jump without the time of the stores.
        agent, previous = self._agent, self._unix_offset
        now, unix_now = agent.now_ns(), agent.unix_time()
        self._unix_offset = round(unix_now * SECOND) - now
        if abs(self._unix_offset - previous) > TOLERANCE_NS:
            earlier = unix_now - MAX_RECHECK_NS / SECOND
            self.muting.keep_silences(silences_in_effect(agent.node, now, earlier))

    def _record_shutdown(self) -> None:
        own, registry = self._agent.identity, self._agent.registry
        name = registry.wanted_name(own)
        if not registry.namesakes.is_copy(name, own.address):
            self._record_reboots([name], self._agent.now_ns())

    def _record_reboots(self, names: Iterable[str], since: int) -> None:
        for name in names:
            if self.dependencies.dependants(Subject(name)):
                record_reboot(self.ledger.store, name, since, self._agent.now_ns())

    def _find_rebooting(self, now: int) -> Iterator[Subject]:
        """Yield the checks and jobs of the machines that are rebooting."""
        for name in rebooting_machines(self.ledger.store, now):
            yield from self.dependencies.dependants(Subject(name))

    def _stop_recording(self) -> None:
        self._writer.reset()
        self._rotation.reset()

    def _follow_members(self, now: int) -> None:
        """Update the machines, and what depends on their membership and their rules."""
        agent, tracker, rulebook = self._agent, self._tracker, self.rulebook
        member_changes = tracker.member_changes
        # Episodes record the version of their machine's data, so that must be the latest one.
        with_alerts = {alert.node for alert in self.alerts.values()}
        tracker.update(rulebook.unused_metrics, with_alerts, now)
        self.machines = tracker.by_name
        if tracker.member_changes != member_changes:
            rulebook.set_metrics(cluster_metrics(agent))
            self._starting.set_members(self.machines.values())
            running = {
                name for name, each in self.machines.items() if each.is_live and each.release
            }
            self.freshness.set_running_peers(running - {agent.identity.name}, now)
        status = agent.node.stores.status
        inputs = tracker.member_changes, rulebook.changes, status.changes, agent.publisher
        if inputs != self._rule_inputs:
            rulebook.publish(now)
            self._assessor.follow_rules()
            agent.allow_delay(rulebook.unwatched(self.machines))
            self._rule_inputs = inputs

    def _build_view(self, now: int) -> View:
        self._follow_members(now)
        self.ledger.refresh(now)
        self.dependencies.update(self.machines, now)
        self._absences.update(self._tracker.by_key, now)
        has_majority = self._absences.is_cut_off is False
        own_name = self._agent.identity.name
        current = {
            name: machine
            for name, machine in self.machines.items()
            if name == own_name or (has_majority and machine.is_live and machine.version)
        }
        # An incident that this agent has resolved needs the full threshold to fire again.
        reported = self.ledger.firing.copy()
        resolved = {key for key, alert in self.alerts.items() if alert.state == "resolved"}
        active = {*reported, *self.alerts}
        active -= resolved
        has_configuration = not self.has_lost_configuration()
        self.rulebook.is_complete = has_configuration and not self.has_unreadable_rules
        return View(
            now,
            current,
            active,
            self.machines,
            reported,
            has_majority,
            self._absences.is_permanent,
            has_configuration,
            self._starting,
        )

    def _report_changes(self, observed: Iterable[str], previous: Mapping[str, Alert]) -> None:
        """Log the alerts that have just fired, escalated or been resolved."""
        for key in observed:
            alert = self.alerts.get(key)
            if alert and alert.state != "pending" and _is_new_or_worse(alert, previous.get(key)):
                event, fields = self.texts.log_event(key, alert, self._observations.get(key))
                has_fired = key in previous and previous[key].state != "pending"
                if not has_fired and self._is_old_news(key):
                    fields["fired"] = "earlier"
                late = self._agent.now_ns() - alert.ended_at
                if alert.state == "resolved" and rule_of(key) == DOWN and late > 2 * SECOND:
                    fields["seconds_ago"] = str(late // SECOND)
                self._report(event, **fields)

    def _is_old_news(self, key: str) -> bool:
        """Return whether other agents reported an open incident before this one started."""
        is_open = key in self.ledger.firing
        return is_open and self.ledger.episode_stamp(key).at < self._agent.started_ns

    def _problems(self) -> Iterator[str]:
        yield from self.observer.failures()
        if not self.dependencies.is_complete:
            yield "Some dependencies cannot be read, and have no effect; see the log."
        if rules := self.observer.unreadable_rules(self._observations):
            yield f"The alerts of {format_names(rules)} stay open until the rules can be read."
        if self._writer.error:
            yield self._writer.error
        if count := count_unreadable_plans(self._agent.node.stores.config, self._agent.now_ns()):
            yield f"This agent cannot read {count} of the planned silences, and ignores them."

    # Results

    def holds(self, key: str) -> bool:
        """Return whether an incident's condition held at the last evaluation."""
        return isinstance(self._observations.get(key), Holds)

    def read_episode(self, key: str) -> Episode:
        """Return an incident's current episode with its times on this agent's clock."""
        now = self._agent.now_ns()
        self.ledger.refresh(now)
        episode, stamp = self.ledger.episode(key), self.ledger.episode_stamp(key)
        return redate_episode(episode, stamp, now, int(self._agent.store_time()))

    def find_own_end(self, key: str) -> float:
        """Return the Unix time at which a resolved alert about this machine ended, or 0."""
        agent, alert = self._agent, self.alerts.get(key)
        if alert is None or alert.state != "resolved" or alert.node != agent.identity.name:
            return 0
        return agent.store_time() - (agent.now_ns() - alert.ended_at) / SECOND

    def permanent_machines(self) -> list[Machine]:
        """Return the members that count towards the majority."""
        transient, machines = self.outages.transient, self.machines.values()
        return [
            each for each in machines if origin_key(each.name, each.generation) not in transient
        ]

    def silences(self) -> list[Silence]:
        """Return the silences that are in effect, including open maintenance windows."""
        return silences_in_effect(self._agent.node, self._agent.now_ns(), self._agent.unix_time())

    def is_in_maintenance(self, subject: Subject, silences: Collection[Silence]) -> bool:
        """Return whether a silence covers all of a subject, or of something that it depends on."""
        return any(
            silence.covers_all_of(each, self._tags_of(each))
            for silence in silences
            for each in (subject, *self.dependencies.causes(subject))
        )

    def is_result_from_maintenance(self, key: str) -> bool:
        """Return whether an incident rests on a result from maintenance that has just ended."""
        silences = self.muting.unconfirmed_silences(key, self._agent.now_ns())
        return bool(silences) and self.is_in_maintenance(Incident.parse(key).subject, silences)

    def _tags_of(self, subject: Subject) -> Sequence[str]:
        machine = self.machines.get(subject.node)
        return () if machine is None else machine.labels[1:]

    def is_silenced(
        self, key: str, silences: Collection[Silence], alert: Alert | None = None
    ) -> bool:
        """Return whether any of the given silences covers an incident, or its `alert`."""
        if not silences:
            return False
        rule, subject = Incident.parse(key)
        if alert := alert or self.alerts.get(key):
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
        resolves, silenced, id, cause}. `severity` is "bad" or "warn", and "warn" while pending.
        `metric` is empty if the rule has none, and `node` for a subject of the cluster. Problems of
        this agent itself have the rule "agent". Lists leave out a notice that has `repeats`.
        """
        now = self._agent.now_ns()
        silences = self.silences()
        notices = []
        shown = dict(find_crossings(self.machines.values(), self.rulebook, now))
        for incident, alert in self.alerts.items():
            if (alert.rule.name, alert.node) == (STATE_FAILING, self._agent.identity.name):
                continue  # the agent's own notices say the same in full
            is_shown = alert.state == "firing" or alert.rule.is_shown_while_pending
            is_shown |= incident in self.causes.effects
            if is_shown and self.holds(incident):
                shown[incident] = alert
        for incident, alert in shown.items():
            is_silenced = self.is_silenced(incident, silences, alert)
            notice = alert_notice(alert, self.texts.describe(alert), is_silenced, now)
            notices.append(notice | {"id": incident, "cause": self.causes.root(incident)})
        mark_repeats(notices, shown)
        own = agent_notices(self._agent, self.problem_sources)
        return sorted([*own, *notices], key=notice_order)

    async def run_forecasts(self) -> None:
        """Keep the forecasts up to date."""
        while self._metric_rules.forecasts is not None:
            await sleep_until_tick(FORECAST_INTERVAL_SECONDS)
            await self._metric_rules.refresh_forecasts(self.machines, self._agent.unix_time())


def _is_new_or_worse(alert: Alert, previous: Alert | None) -> bool:
    if previous is None or previous.state != alert.state:
        return True
    return severity_rank(alert.rule.severity) > severity_rank(previous.rule.severity)
