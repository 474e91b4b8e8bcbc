"""Defines the states of an alert, as in Prometheus, and how they are saved across a restart.

    inactive -> pending     when the condition holds
    pending  -> firing      when it has held for the rule's wait time
    firing   -> resolved    when it no longer holds
    resolved -> inactive    after an hour, once its episode has ended

An inactive alert takes no memory. While a condition cannot be evaluated, because the machine is
down or this agent is restarting, a firing alert keeps firing. A pending alert survives a gap of
`MAX_GAP_NS`; after a longer one, its wait starts again.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass, field, replace
from math import ceil
from typing import Any, Literal, NamedTuple, get_args

from priomon_core.alerting.incidents import MACHINE, Incident, Subject
from priomon_core.config import SECOND
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation
from priomon_monitor.alerts.wording import Reason
from priomon_node.settings.rules import SEVERITY_RANKS, Rule

MAX_GAP_NS = 180 * SECOND  # long enough for a reboot
KEEP_RESOLVED_NS = 3600 * SECOND

AlertState = Literal["pending", "firing", "resolved"]


@dataclass(frozen=True, slots=True)
class Alert:
    """The state of one rule for one subject. Times are on the agent's clock (ns)."""

    rule: Rule
    node: str  # empty for a subject of the cluster
    text: str  # the description of the condition when it last held
    since: int  # when the condition began
    last_held: int
    state: AlertState = "pending"
    summary: str = ""  # see `Statement.summary`
    reason: Reason = Reason.CONDITION
    part: Subject | None = None  # the subject, or None for a whole machine
    is_check: bool = False  # whether the metric is a local check
    observed: int | None = None  # None if it equals `since`; see `observed_since`
    ended: int | None = None  # None if it equals `last_held`; see `ended_at`
    title: str = ""  # see `Statement.title`
    not_before: int | None = None  # see `Holds.not_before`
    resolves: str = ""  # see `Holds.resolves`
    threshold: float | None = None  # see `Holds.threshold`
    # Whether this agent saw the end just before it restarted.
    ended_before_restart: bool = field(default=False, compare=False)

    @property
    def subject(self) -> Subject:
        """The machine or other subject that the alert is about."""
        return self.part or Subject(self.node)

    @property
    def local_check(self) -> Subject | None:
        """The check in the machine's settings file that the alert is about, if there is one."""
        return Subject(self.node, "check", self.rule.metric) if self.is_check else None

    @property
    def observed_since(self) -> int:
        """The time since which this agent has observed the alert's condition without a long gap."""
        return self.since if self.observed is None else self.observed

    @property
    def ended_at(self) -> int:
        """The time at which a resolved alert ended."""
        return self.last_held if self.ended is None else self.ended

    @property
    def resolve_condition(self) -> str | None:
        """The value at which a firing alert about a threshold ends, such as "at 85%"."""
        return self.resolves if self.resolves and self.state == "firing" else None

    @property
    def has_waited(self) -> bool:
        """Whether this agent knows that the condition has held for the rule's full wait time.

        Only then may the agent open an episode. An alert can be firing while this is False, if
        it fired before a gap in observation or if another agent has reported it.
        """
        if self.not_before is not None and self.last_held < self.not_before:
            return False
        return self.last_held - self.observed_since >= self.rule.wait * SECOND


def advance_alerts(
    previous: Mapping[str, Alert],
    observations: Mapping[str, Observation],
    reported: Container[str],
    now: int,
) -> dict[str, Alert]:
    """Return the alerts at `now` (ns), by incident.

    The state of an incident without an observation is unknown. `reported` has the incidents whose
    episodes are open.
    """
    alerts = dict(previous)
    for incident, alert in previous.items():
        if alert.state != "firing" and _has_lapsed(alert, incident in reported, now):
            del alerts[incident]
    for incident, seen in observations.items():
        before = alerts.get(incident)
        if isinstance(seen, Holds):
            subject = Incident.parse(incident).subject
            alerts[incident] = _alert_for(subject, seen, before, incident in reported, now)
        elif not isinstance(seen, Clear) or before is None:
            continue
        elif before.state == "pending":
            del alerts[incident]
        elif before.state == "firing":
            ended = before.last_held if now - before.last_held <= MAX_GAP_NS else now
            ended = ended if seen.since is None else seen.since
            alerts[incident] = replace(before, state="resolved", reason=seen.reason, ended=ended)
    return alerts


def _has_lapsed(alert: Alert, is_reported: bool, now: int) -> bool:
    """Return whether a pending or resolved alert has become inactive."""
    if alert.state == "pending":
        return now - alert.last_held > MAX_GAP_NS
    # The delay of an unsent resolution counts from `last_held`, so that must be kept.
    return not is_reported and now - alert.ended_at >= KEEP_RESOLVED_NS


def _alert_for(
    subject: Subject, seen: Holds, previous: Alert | None, is_reported: bool, now: int
) -> Alert:
    """Return the pending or firing alert for a condition that holds."""
    assert seen.rule is not None
    since = observed = now if seen.since is None else seen.since
    was_firing = previous is not None and previous.state == "firing"
    if previous is not None and previous.state != "resolved":
        if now - previous.last_held <= MAX_GAP_NS:
            since = previous.since
            observed = previous.observed_since
        elif was_firing:
            since = previous.since
    if seen.has_waited:
        observed = min(observed, now - ceil(seen.rule.wait * SECOND))
        since = min(since, observed)
    since = seen.date_start(since)
    alert = Alert(
        rule=seen.rule,
        node=subject.node,
        text=f"{seen.statement.text(subject.node)} {seen.rule.advice}".rstrip(),
        since=since,
        last_held=now,
        state="firing",
        summary=seen.statement.summary,
        reason=seen.reason,
        part=None if subject.kind == MACHINE else subject,
        is_check=seen.is_check,
        observed=None if observed == since else observed,
        title=seen.statement.title(subject.node),
        not_before=seen.not_before,
        resolves=seen.resolves,
        threshold=seen.threshold,
    )
    is_firing = was_firing or is_reported or alert.has_waited
    return alert if is_firing else replace(alert, state="pending")


class SavedAlerts(NamedTuple):
    """Alerts loaded from the state file, with times relative to the save time `unix_seconds`."""

    unix_seconds: float
    alerts: dict[str, Alert]

    def on_agent_clock(self, now: int, unix_now: float) -> dict[str, Alert]:
        """Convert the alerts' times to the agent's clock, which shows `now` (ns) at `unix_now`."""
        saved_at = now - round(max(0.0, unix_now - self.unix_seconds) * SECOND)
        return {
            incident: replace(
                alert,
                since=saved_at + alert.since,
                last_held=saved_at + alert.last_held,
                observed=saved_at + alert.observed_since,
                ended=saved_at + alert.ended_at,
                ended_before_restart=alert.state == "resolved" and now - saved_at <= MAX_GAP_NS,
            )
            for incident, alert in self.alerts.items()
        }


def dump_alerts(alerts: Mapping[str, Alert], now: int) -> dict[str, Any]:
    """Return alerts as JSON values, converting each timestamp to seconds before `now` (ns)."""
    return {incident: _dump_alert(alert, now) for incident, alert in alerts.items()}


def _dump_alert(alert: Alert, now: int) -> dict[str, Any]:
    rule = alert.rule
    times = (alert.since, alert.last_held, alert.observed_since, alert.ended_at)
    return {
        "rule": [rule.name, rule.severity, rule.wait, rule.metric],
        "thresholds": [rule.above, rule.below, rule.within],
        "reached": alert.threshold,
        "node": alert.node,
        "part": alert.part,
        "state": alert.state,
        "reason": alert.reason,
        "title": alert.title,
        "text": alert.text,
        "summary": alert.summary,
        "is_check": alert.is_check,
        "ages": [(now - time) / SECOND for time in times],
    }


def parse_alerts(content: Mapping[str, Any]) -> dict[str, Alert]:
    """Parse the result of `dump_alerts`. Raises `ValueError`, `TypeError` or `LookupError`."""
    return {str(incident): _parse_alert(entry) for incident, entry in content.items()}


def _parse_alert(entry: Mapping[str, Any]) -> Alert:
    name, severity, wait, metric = entry["rule"]
    state = entry["state"]
    if severity not in SEVERITY_RANKS or state not in get_args(AlertState):
        raise ValueError(
            "expected a valid severity and state for a saved alert, "
            f"found {severity!r} and {state!r}"
        )
    above, below, within = (None if each is None else float(each) for each in entry["thresholds"])
    since, last_held, observed, ended = (-round(float(age) * SECOND) for age in entry["ages"])
    return Alert(
        rule=Rule(str(name), severity, float(wait), str(metric), above, below, within),
        node=str(entry["node"]),
        text=str(entry["text"]),
        since=since,
        last_held=last_held,
        state=state,
        summary=str(entry["summary"]),
        reason=Reason(entry["reason"]),
        part=None if entry["part"] is None else Subject(*map(str, entry["part"])),
        is_check=bool(entry["is_check"]),
        observed=observed,
        ended=ended,
        title=str(entry["title"]),
        threshold=None if entry.get("reached") is None else float(entry["reached"]),
    )
