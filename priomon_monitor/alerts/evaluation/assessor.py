"""Applies the rules to this machine's samples, and publishes the results when they change.

Published values can be an error bound away from the samples, so only the measuring machine knows
whether a threshold was reached. All agents then raise alerts from its assessments.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import NamedTuple

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.alerting.ledger import Ledger
from priomon_core.config import SECOND
from priomon_core.metrics import Metric
from priomon_core.shared.status import ASSESSMENT_TOPIC, StatusItem
from priomon_core.state.description import parse_description
from priomon_monitor.alerts.evaluation.assessments import (
    Assessment,
    State,
    hash_condition,
    is_assessed,
    read_assessment,
)
from priomon_monitor.alerts.evaluation.first_readings import publish_sampling_interval
from priomon_monitor.alerts.evaluation.lifecycle import Alert
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_monitor.alerts.evaluation.watch import Watch
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import Rule, group_rules, rules_for

# A problem stays published for at least this long. That leaves time to record the briefest alert,
# and limits the traffic of a value that hovers around its threshold.
MIN_PROBLEM_NS = 5 * SECOND
# Long rounds could miss the brief return of a problem, and its alert would end. Such a *relapse* is
# sent at once, which costs more, so it stays published for longer.
MIN_RELAPSE_NS = 30 * SECOND
VALUE_INTERVAL_NS = 30 * SECOND  # the shortest time between two updates of a quoted value
LATEST_STEP = 0.2  # in error bounds; the whole margin is usually one bound wide


class _Published(NamedTuple):
    assessment: Assessment
    item: StatusItem
    at: int
    is_relapse: bool


@dataclass(eq=False)
class Assessor:
    """The watches of an agent. `find_alert` returns its alert for an incident, if it has one."""

    agent: Agent
    rulebook: Rulebook
    ledger: Ledger
    find_alert: Callable[[str], Alert | None]
    _watches: dict[str, Watch] = field(default_factory=dict)  # by incident
    _published: dict[str, _Published] = field(default_factory=dict)  # by rule
    _versions: Iterator[int] = field(default_factory=lambda: count(1))
    _inputs: object = None  # from which the watches were built
    _latest: tuple[Sequence[Metric], Sequence[float], int] | None = None

    def add_sample(self, sample: Sequence[float], now: int) -> None:
        """Assess a sample, which has one value for each of the agent's metrics."""
        self._latest = self.agent.metrics, sample, now
        try:
            has_changed = self._assess(sample, now)
        except Exception as error:  # without assessments, the published values are used
            self._published, has_changed = {}, True
            self.agent.on_error("assessments", error)
        if has_changed:
            items = {name: each.item for name, each in self._published.items()}
            self.agent.node.stores.status.publish(ASSESSMENT_TOPIC, items, self.agent.now_ns())

    def follow_rules(self) -> None:
        """Apply changed rules to the latest sample, because the next one may be far off."""
        if self._latest is not None:
            metrics, sample, sampled_at = self._latest
            if metrics is self.agent.metrics:
                self.add_sample(sample, sampled_at)

    def _assess(self, sample: Sequence[float], now: int) -> bool:
        """Advance the watches, and return whether there is anything to publish."""
        inputs = self.rulebook.changes, self.agent.identity, self.agent.metrics
        has_changed = inputs != self._inputs
        if has_changed:
            self._build_watches(now)
            self._inputs = inputs
        for incident, watch in self._watches.items():
            is_reported = incident in self.ledger.firing
            watch.add(sample, is_reported, now)
            published = self._published.get(watch.rule.name)
            if published is None or _is_outdated(published, watch, now):
                self._publish(watch, is_reported, now)
                has_changed = True
        return has_changed

    def _publish(self, watch: Watch, is_reported: bool, now: int) -> None:
        """Replace a watch's assessment. It is urgent if it raises an alert, or keeps one open."""
        old = self._published.get(watch.rule.name)
        is_firing = watch.state is State.FIRING
        has_begun = is_firing and old is not None and old.assessment.state is not State.FIRING
        is_relapse = has_begun and is_reported and self.agent.period > SECOND
        assessment = self._describe(watch)
        item = assessment.to_item(is_relapse or (is_firing and not is_reported))
        self._published[watch.rule.name] = _Published(assessment, item, now, is_relapse)

    def _build_watches(self, now: int) -> None:
        agent, identity = self.agent, self.agent.identity
        self.ledger.refresh(agent.now_ns())  # the first sample precedes the first evaluation
        publish_sampling_interval(agent.node.stores.status, agent.sample_every, agent.now_ns())
        previous = {watch.rule.name: watch for watch in self._watches.values()}
        published, self._published, self._watches = self._published, {}, {}
        for rule in self._find_rules():
            incident = Incident(rule.name, Subject(identity.name)).key
            watch = self._watches[incident] = Watch(rule, agent.metrics, agent.sample_every, now)
            if rule.name in previous:
                watch.continue_from(previous[rule.name])
            elif alert := self.find_alert(incident):
                saved = read_assessment(agent.node.stores.status, identity.name, rule)
                watch.restore(alert, None if saved is None else saved.value)
            kept = published.get(rule.name)
            if kept is not None and kept.assessment.applies_to(rule, identity.generation):
                self._published[rule.name] = kept

    def _find_rules(self) -> Iterator[Rule]:
        """Yield the rules that this machine assesses."""
        identity, metrics = self.agent.identity, self.agent.metrics
        tags = parse_description(identity.about).tags
        machine = Machine(identity.name, identity.generation, identity.address, tags)
        by_name = {metric.name: metric for metric in metrics}
        for rule in rules_for(machine, group_rules(self.rulebook.rules, metrics)).values():
            if rule.metric and is_assessed(rule, by_name[rule.metric]):
                yield rule

    def _describe(self, watch: Watch) -> Assessment:
        rule, generation = watch.rule, self.agent.identity.generation
        result = Assessment(hash_condition(rule), generation, next(self._versions), watch.state)
        if watch.state in (State.UNKNOWN, State.CLEAR):
            return result
        seconds = 0 if watch.average is None else watch.average.seconds
        value, latest = watch.quote
        return result._replace(value=value, seconds=seconds, latest=latest)


def _is_outdated(published: _Published, watch: Watch, now: int) -> bool:
    """Return whether to replace a published assessment now."""
    old, age = published.assessment, now - published.at
    if watch.state is old.state:
        value, latest = watch.quote
        if old.value is None or value is None or age < VALUE_INTERVAL_NS:
            return False
        position = watch.metric.position
        if latest is not None and old.latest is not None:
            return abs(position(latest) - position(old.latest)) >= LATEST_STEP
        if latest != old.latest:  # the value has entered or left the margin
            return True
        has_grown = watch.average is not None and watch.average.seconds != old.seconds
        return has_grown or abs(position(value) - position(old.value)) >= 1
    if watch.state is State.FIRING:
        return True
    if old.value is not None:
        return age >= (MIN_RELAPSE_NS if published.is_relapse else MIN_PROBLEM_NS)
    if watch.since is None or watch.rule.is_shown_while_pending:
        return True
    # Most spikes end long before their rule fires, and are not worth any traffic.
    return now - watch.since >= min(MIN_PROBLEM_NS, watch.rule.wait * SECOND / 2)
