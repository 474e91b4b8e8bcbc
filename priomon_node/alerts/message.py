"""Composes notifications: one `Part` for each incident, and one `Message` for the parts that are
sent together.
"""

from __future__ import annotations

import time
from collections.abc import Container, Iterable, Mapping, Sequence
from urllib.parse import urlencode

from priomon_core.cluster.incidents import CUT_OFF, DOWN, AlertDetails, Incident, Subject
from priomon_core.config import SECOND
from priomon_core.formatting import format_duration
from priomon_node.alerts import wording
from priomon_node.alerts.channel import Message, Part
from priomon_node.alerts.evaluator import subject_json
from priomon_node.alerts.lifecycle import Alert
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.settings.rules import Rule, severity_rank

MAX_LINES = 20
RECENT_SECONDS = 20 * 3600.0  # an earlier time is shown with its weekday,
THIS_WEEK_SECONDS = 6 * 24 * 3600.0  # and a still earlier one with its date

# The title of a message about several machines, by the reason that all of them share
GROUP_TITLES: Mapping[str, str] = {
    Reason.AGENT_DEAD: "{count} machines answer, but PrioMon does not run there",
    Reason.STOPPED: "{count} machines were stopped and have not come back",
    Reason.RECOVERED: "Resolved: {count} machines are back",
    Reason.REMOVED: "Resolved: {count} machines were removed from the cluster",
}


def compose_message(parts: Iterable[Part], cluster: str, sender: str, url: str) -> Message:
    """Return the message for one or more parts.

    `url` is the sender's page, on which each part links to its machine.
    """
    alerts = sorted(
        parts,
        key=lambda part: (
            part["state"] != "firing",
            -severity_rank(part["severity"]),
            part["node"],
            part["text"],
        ),
    )
    if url:
        alerts = [
            {**part, "url": f"{url}/#{urlencode({'machine': part['node']})}"} for part in alerts
        ]
        if len({part["node"] for part in alerts}) == 1:
            url = alerts[0]["url"]
    lines = [part["text"] for part in alerts[:MAX_LINES]]
    if len(alerts) > MAX_LINES:
        lines.append(f"And {len(alerts) - MAX_LINES} more.")
    return {
        "title": _title(alerts),
        "text": "\n".join(lines),
        "severity": alerts[0]["severity"],
        "state": alerts[0]["state"],
        "cluster": cluster,
        "sender": sender,
        "url": url,
        "alerts": alerts,
    }


def _title(parts: Sequence[Part]) -> str:
    worst, count = parts[0], len(parts)
    first_sentence = worst["text"].partition(". ")[0].rstrip(".")
    if count == 1:
        return first_sentence
    if all(part["rule"] == DOWN and part["state"] == worst["state"] for part in parts):
        reasons = {part.get("reason", "") for part in parts}
        if len(reasons) == 1 and (title := GROUP_TITLES.get(reasons.pop())):
            return title.format(count=count)
        if worst["state"] == "firing":
            return f"{count} machines are down"
    return f"{first_sentence} (and {count - 1} more)"


def make_test_part(sender: str) -> Part:
    """Return the part of a test message."""
    return {
        "rule": "test",
        "node": sender,
        "subject": subject_json(Subject(sender)),
        "severity": "warning",
        "state": "firing",
        "text": f"Test notification from {sender}. This channel works.",
        "since_unix_seconds": time.time(),
    }


def describe_incident(
    incident: str,
    firing: bool,
    alerts: Mapping[str, Alert],
    now: int,
    said: AlertDetails | None = None,
    removed: Container[str] = (),
    resolution: tuple[Reason, Statement] | None = None,
    is_reminder: bool = False,
) -> Part:
    """Return what a notification says about an incident at `now` (ns). The incident need not be
    among `alerts`.

    `said` is the severity and start time of the first notification, which later ones repeat.
    `resolution` explains why the incident is over; without it, the incident has recovered unless
    its machine is among the `removed` ones.
    """
    rule, subject = Incident.parse(incident)
    alert, clock = alerts.get(incident), time.time()
    node, severity, began = subject.node, "warning", clock
    if alert is not None:
        node, severity = alert.node, alert.rule.severity
        began -= (now - alert.observed_since) / SECOND
    if said is not None:
        if not firing or alert is None or severity_rank(said.severity) > severity_rank(severity):
            severity = said.severity
        began, node = said.since, subject.node or said.node or node

    if firing:
        reason = Reason.CONDITION if alert is None else alert.reason
        text = f"The alert {rule} fires on {node}." if alert is None else alert.text
        text = f"{'Reminder: ' if is_reminder else ''}{text} Since {_moment(began, clock)}."
    else:
        if resolution is None:
            reason = Reason.REMOVED if node in removed else Reason.RECOVERED
            resolution = reason, wording.describe_resolution(Rule(rule), subject, reason)
        reason, statement = resolution
        if alert is not None:
            duration = format_duration(clock - (now - alert.ended_at) / SECOND - began)
            statement = _with_duration(
                statement,
                duration,
                is_outage=rule in (DOWN, CUT_OFF) and reason == Reason.RECOVERED,
            )
        elif said is not None:
            statement = statement._replace(
                details=f"{statement.details} The alert began at {_moment(began, clock)}.".lstrip()
            )
        text = f"Resolved: {statement.text(node or 'a machine')}"
    return {
        "rule": rule,
        "node": node,
        # From the key, so that it is the same whichever agent sends it.
        "subject": subject_json(subject._replace(node=node)),
        "severity": severity,
        "state": "firing" if firing else "resolved",
        "reason": reason.value,
        "text": text,
        "since_unix_seconds": began,
    }


def _with_duration(statement: Statement, duration: str, is_outage: bool) -> Statement:
    if is_outage:
        return statement._replace(predicate=f"{statement.predicate} after {duration}")
    return statement._replace(details=f"{statement.details} The alert lasted {duration}.".lstrip())


def _moment(at: float, now: float) -> str:
    """Format a time in the local time zone. Both times are in Unix seconds."""
    pattern = "%H:%M %Z"
    if now - at >= THIS_WEEK_SECONDS:
        pattern += " on %d %B"
    elif now - at >= RECENT_SECONDS:
        pattern += " on %A"
    return time.strftime(pattern, time.localtime(at))
