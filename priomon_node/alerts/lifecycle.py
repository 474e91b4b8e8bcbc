"""The states of an alert, as in Prometheus, and the file that keeps them across a restart.

    inactive --condition holds--> pending --for the rule's time--> firing --condition is over--> resolved --after an hour--> inactive

An inactive alert takes no memory. While a condition cannot be judged, because the machine is down
or this agent is restarting, a firing alert keeps firing. A pending alert survives a gap of
`MAX_GAP_NS`; after a longer one, its wait starts again.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal, NamedTuple

from priomon_core.cluster.incidents import Subject
from priomon_core.config import SECOND
from priomon_node.alerts.conditions import Finding
from priomon_node.alerts.wording import Reason
from priomon_node.settings.rules import Rule

MAX_GAP_NS = 180 * SECOND  # long enough for a reboot
KEEP_RESOLVED_NS = 3600 * SECOND

AlertState = Literal["pending", "firing", "resolved"]


@dataclass(frozen=True, slots=True)
class Alert:
    """A rule and a subject: the machine `node`, or its `part`. The condition held from `since` to
    `held` (ns), when `text` described it.

    `observed` is when this agent began to see the condition without a long gap, if that is later
    than `since`.
    """

    rule: Rule
    node: str
    text: str
    since: int
    last_held: int
    state: AlertState = "pending"
    summary: str = ""
    reason: Reason = Reason.CONDITION
    part: Subject | None = None
    is_check: bool = False
    observed: int | None = None
    ended: int | None = None

    @property
    def ended_at(self) -> int:
        """When a resolved alert ended (ns)."""
        return self.last_held if self.ended is None else self.ended

    @property
    def subject(self) -> Subject:
        """The machine or its part."""
        return self.part or Subject(self.node)

    @property
    def observed_since(self) -> int:
        """When this agent began to see the condition without a long gap (ns)."""
        return self.since if self.observed is None else self.observed

    @property
    def has_waited(self) -> bool:
        """Whether this agent has seen the condition for the rule's whole time.

        Only then may it send a notification. An alert can fire without that: it fired before a gap,
        or another agent has reported it.
        """
        return self.last_held - self.observed_since >= self.rule.wait * SECOND


def advance_alerts(
    before: Mapping[str, Alert],
    found: Mapping[str, Finding],
    over: Mapping[str, Reason | None],
    reported: Container[str],
    now: int,
) -> dict[str, Alert]:
    """Return the alerts at `now` (ns), by incident.

    `found` has the conditions that hold. `over` says why the other incidents are over; None or a
    missing key means that they cannot be judged. `reported` has the incidents that users believe to
    fire.
    """
    after = {
        incident: _holding(before.get(incident), finding, incident in reported, now)
        for incident, finding in found.items()
    }
    for incident, alert in before.items():
        if incident in found:
            continue
        reason = over.get(incident)
        if alert.state == "resolved":
            if now - alert.ended_at < KEEP_RESOLVED_NS:
                after[incident] = alert
        elif reason is None:
            if alert.state == "firing" or now - alert.last_held <= MAX_GAP_NS:
                after[incident] = alert
        elif alert.state == "firing":
            ended = alert.last_held if now - alert.last_held <= MAX_GAP_NS else now
            after[incident] = replace(alert, state="resolved", reason=reason, ended=ended)
    return after


def _holding(before: Alert | None, finding: Finding, is_reported: bool, now: int) -> Alert:
    """Return the alert for a condition that holds."""
    since = observed = finding.since
    was_firing = before is not None and before.state == "firing"
    if before is not None and before.state != "resolved" and now - before.last_held <= MAX_GAP_NS:
        since, observed = before.since, before.observed_since
    elif before is not None and was_firing:
        since = before.since
    fires = was_firing or is_reported or now - observed >= finding.rule.wait * SECOND
    return Alert(
        rule=finding.rule,
        node=finding.node,
        text=finding.text,
        since=since,
        last_held=now,
        state="firing" if fires else "pending",
        summary=finding.summary,
        reason=finding.reason,
        part=finding.part,
        is_check=finding.is_check,
        observed=None if observed == since else observed,
    )


class SavedAlerts(NamedTuple):
    """Alerts from the state file.

    Their times count from the moment at which they were saved, which was at `unix_seconds`.
    """

    unix_seconds: float
    alerts: dict[str, Alert]

    def on_agent_clock(self, now: int, unix_seconds: float) -> dict[str, Alert]:
        """Return the alerts with times on the agent's clock, which shows `now` (ns) at
        `unix_seconds`.
        """
        saved = now - round(max(0.0, unix_seconds - self.unix_seconds) * SECOND)
        return {
            incident: replace(
                alert,
                since=saved + alert.since,
                last_held=saved + alert.last_held,
                observed=saved + alert.observed_since,
                ended=saved + alert.ended_at,
            )
            for incident, alert in self.alerts.items()
        }


def dump_alerts(alerts: Mapping[str, Alert], now: int) -> dict[str, Any]:
    """Return alerts as JSON values, with their times as ages in seconds at `now` (ns)."""
    return {
        incident: {
            "rule": [alert.rule.name, alert.rule.severity, alert.rule.wait, alert.rule.metric],
            "thresholds": [alert.rule.above, alert.rule.below, alert.rule.within],
            "node": alert.node,
            "part": alert.part,
            "state": alert.state,
            "reason": alert.reason,
            "text": alert.text,
            "summary": alert.summary,
            "is_check": alert.is_check,
            "ages": [
                (now - time) / SECOND
                for time in (alert.since, alert.last_held, alert.observed_since, alert.ended_at)
            ],
        }
        for incident, alert in alerts.items()
    }


def parse_alerts(content: Mapping[str, Any]) -> dict[str, Alert]:
    """Read the result of `dump_alerts`. Raises `ValueError`, `TypeError` or `LookupError`."""
    return {str(incident): _parse_alert(entry) for incident, entry in content.items()}


def _parse_alert(entry: Mapping[str, Any]) -> Alert:
    name, severity, wait, metric = entry["rule"]
    if severity not in ("critical", "warning") or entry["state"] not in (
        "pending",
        "firing",
        "resolved",
    ):
        raise ValueError(
            f"expected a severity and a state, found {severity!r} and {entry['state']!r}"
        )
    above, below, within = (None if each is None else float(each) for each in entry["thresholds"])
    since, held, observed, ended = (-round(float(age) * SECOND) for age in entry["ages"])
    return Alert(
        rule=Rule(str(name), severity, float(wait), str(metric), above, below, within),
        node=str(entry["node"]),
        text=str(entry["text"]),
        since=since,
        last_held=held,
        state=entry["state"],
        summary=str(entry["summary"]),
        reason=Reason(entry["reason"]),
        part=None if entry["part"] is None else Subject(*map(str, entry["part"])),
        is_check=bool(entry["is_check"]),
        observed=observed,
        ended=ended,
    )
