"""Keeps names of earlier releases importable. PrioMon itself does not use them."""

from __future__ import annotations

import re
from collections.abc import Container, Mapping
from dataclasses import replace
from typing import NamedTuple

from priomon_core.alerting.delivery import Notification
from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import Incident
from priomon_core.alerting.receipts import Kind, Receipt
from priomon_core.config import SECOND
from priomon_core.state.messages import State
from priomon_monitor.alerts import wording
from priomon_monitor.alerts.delivery.channel import Part
from priomon_monitor.alerts.delivery.message import describe
from priomon_monitor.alerts.evaluation.lifecycle import Alert, advance_alerts
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_monitor.clock import system_time
from priomon_node.settings.rules import Rule

WILDCARD = re.compile(r"[*?\[]")
BACK = {"down": "is back", "cut-off": "can reach the other machines again"}
GONE = {"down": State.DEAD, "away": State.LEFT}
CALLED = {"storage": "disk", "memory": "memory"}
UNCONFIRMED_SMTP_REPLY = 250, b"the server did not confirm in time"
UPKEEP = 60.0, 120.0  # entries used to be re-encrypted at an interval in this range of seconds
WORN = 183 * 24 * 3600  # rules and channels used to be renewed when they had this many seconds left


class Finding(NamedTuple):
    """A rule's condition that has held for a machine since the time `since` (ns)."""

    rule: Rule
    node: str
    since: int
    text: str
    summary: str = ""


def follow(
    before: Mapping[str, Alert],
    found: Mapping[str, Finding],
    known: Container[str],
    living: Container[str],
    now: int,
) -> dict[str, Alert]:
    """Return the alerts at `now` (ns), like `advance_alerts`.

    `known` has the names of all machines, and `living` has the names of those that are up.
    """
    kept = {
        incident: alert
        for incident, alert in before.items()
        if incident in found or (alert.state != "pending" and alert.node in known)
    }
    observations: dict[str, Observation] = {
        incident: Clear(Reason.RECOVERED)
        for incident, alert in kept.items()
        if alert.node in living
    }
    for incident, finding in found.items():
        observations[incident] = Holds(Statement("", ""), since=finding.since, rule=finding.rule)
    alerts = advance_alerts(kept, observations, (), now)
    for incident, (_, node, _, text, summary) in found.items():
        alerts[incident] = replace(
            alerts[incident], node=node, text=text, summary=summary, title=""
        )
    return alerts


def describe_incident(
    incident: str,
    firing: bool,
    alerts: Mapping[str, Alert],
    now: int,
    first_sent: tuple[str, int, str] | None = None,
    removed: Container[str] = (),
) -> Part:
    """Return the message part for an incident at `now` (ns). `alerts` need not contain it.

    `first_sent` has the severity and start time of the first notification.
    """
    name, subject = Incident.parse(incident)
    unix_now = int(system_time())
    episode = Episode(1 if firing else 2, "warning", unix_now)
    rule = Rule(name)
    if alert := alerts.get(incident):
        rule = alert.rule
        episode = episode._replace(
            severity=rule.severity,
            since=unix_now - (now - alert.observed_since) // SECOND,
            ended=unix_now - (now - alert.ended_at) // SECOND,
            reason=alert.reason,
            problem=alert.text.removesuffix("."),
        )
    if first_sent is not None:
        episode = episode._replace(severity=first_sent[0], since=first_sent[1])
    if not firing:
        reason = Reason.REMOVED if subject.node in removed else Reason.RECOVERED
        title = wording.describe_resolution(rule, subject, reason).title(subject.node)
        episode = episode._replace(reason=reason, title=title)
    kind = Kind.FIRING if firing else Kind.RESOLVED
    return describe(Notification(kind, incident, episode, Receipt()), unix_now)
