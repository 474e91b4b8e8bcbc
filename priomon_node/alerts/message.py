"""Composes notifications: a `Part` for each incident, and a `Message` for parts sent together."""

from __future__ import annotations

import time
from collections.abc import Container, Iterable, Mapping, Sequence
from urllib.parse import urlencode

from priomon_core.cluster.incidents import CUT_OFF, DOWN, AlertDetails, Incident, Subject
from priomon_core.config import SECOND
from priomon_core.formatting import format_duration
from priomon_node.alerts import wording
from priomon_node.alerts.delivery.channel import Message, Part
from priomon_node.alerts.lifecycle import Alert
from priomon_node.alerts.notices import subject_json
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.settings.rules import Rule, severity_rank

MAX_LINES = 20  # the most alerts that the text of a message lists
RECENT_SECONDS = 20 * 3600.0  # an older time is shown with its weekday
THIS_WEEK_SECONDS = 6 * 24 * 3600.0  # an older time is shown with its date

# The title of a message about several machines, keyed by the reason that all its alerts share.
GROUP_TITLES: Mapping[str, str] = {
    Reason.AGENT_DEAD: "{count} machines respond, but PrioMon is not running on them",
    Reason.STOPPED: "{count} machines were stopped and have not come back",
    Reason.RECOVERED: "Resolved: {count} machines are back",
    Reason.REMOVED: "Resolved: {count} machines were removed from the cluster",
}


def compose_message(parts: Iterable[Part], cluster: str, sender: str, url: str) -> Message:
    """Combine one or more alerts (`parts`) into a message, with the most severe first.

    `url` is the address of the sender's web page, or empty. If it is given, each alert gets a link
    to its machine or check on that page.
    """
    alerts = sorted(parts, key=_worst_first)
    if url:
        alerts = [{**part, "url": _subject_url(url, part)} for part in alerts]
        if len({part["url"] for part in alerts}) == 1:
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


def _worst_first(part: Part) -> tuple[bool, int, str, str]:
    return part["state"] != "firing", -severity_rank(part["severity"]), part["node"], part["text"]


def _subject_url(page_url: str, part: Part) -> str:
    if part["node"]:
        return f"{page_url}/#{urlencode({'machine': part['node']})}"
    if "subject" in part and part["subject"]["kind"] in ("check", "heartbeat"):
        return f"{page_url}/#{urlencode({'check': part['subject']['name']})}"
    return page_url


def _title(parts: Sequence[Part]) -> str:
    worst = parts[0]
    count = len(parts)
    title = worst.get("title") or worst["text"]
    if count == 1:
        return title
    if all(part["rule"] == DOWN and part["state"] == worst["state"] for part in parts):
        reason = worst.get("reason", "")
        if reason in GROUP_TITLES and all(part.get("reason") == reason for part in parts):
            return GROUP_TITLES[reason].format(count=count)
        if worst["state"] == "firing":
            return f"{count} machines are down"
    return f"{title} (and {count - 1} more)"


def make_test_part(sender: str) -> Part:
    """Return the placeholder alert that a test notification contains."""
    title = f"Test notification from {sender}"
    return {
        "rule": "test",
        "node": sender,
        "subject": subject_json(Subject(sender)),
        "severity": "warning",
        "state": "firing",
        "title": title,
        "text": f"{title}. This channel works.",
        "since_unix_seconds": time.time(),
    }


def describe_incident(
    incident: str,
    firing: bool,
    alerts: Mapping[str, Alert],
    now: int,
    first_sent: AlertDetails | None = None,
    removed: Container[str] = (),
    resolution: tuple[Reason, Statement] | None = None,
    is_reminder: bool = False,
) -> Part:
    """Return the message part for an incident at `now` (ns). `alerts` need not contain it.

    `first_sent` has the severity and start time of the first notification, which later ones repeat.
    `resolution` explains why the incident ended. Without it, the incident counts as recovered,
    unless its machine is in `removed`.
    """
    rule, subject = Incident.parse(incident)
    alert = alerts.get(incident)
    unix_now = time.time()
    node = subject.node
    severity = "warning"
    began = unix_now
    if alert is not None:
        node = alert.node
        severity = alert.rule.severity
        began -= (now - alert.observed_since) / SECOND
    if first_sent is not None:
        # Receivers identify an alert by its severity too, so only an escalation may change it.
        may_escalate = firing and alert is not None
        if not may_escalate or severity_rank(first_sent.severity) > severity_rank(severity):
            severity = first_sent.severity
        began = first_sent.since
        node = subject.node or first_sent.node or node

    if firing:
        prefix = "Reminder: " if is_reminder else ""
        if alert is None:
            reason = Reason.CONDITION
            title = f"The alert {rule} is firing on {node or subject.name}"
            text = f"{title}."
        else:
            reason = alert.reason
            title = alert.title
            text = alert.text
        text += f" Since {_format_time(began, unix_now)}."
    else:
        prefix = "Resolved: "
        if resolution is None:
            reason = Reason.REMOVED if node in removed else Reason.RECOVERED
            resolution = reason, wording.describe_resolution(Rule(rule), subject, reason)
        reason, statement = resolution
        if alert is not None:
            ended = unix_now - (now - alert.ended_at) / SECOND
            is_outage = rule in (DOWN, CUT_OFF) and reason == Reason.RECOVERED
            statement = _add_duration(statement, format_duration(ended - began), is_outage)
        elif first_sent is not None:
            statement = statement.with_detail(
                f"The alert began at {_format_time(began, unix_now)}."
            )
        machine = node if node or subject.is_cluster_wide else "a machine"
        title = statement.title(machine)
        text = statement.text(machine)
    return {
        "rule": rule,
        "node": node,
        # Derive the subject from the incident key, so that every agent sends the same one.
        "subject": subject_json(subject._replace(node=node)),
        "severity": severity,
        "state": "firing" if firing else "resolved",
        "reason": reason.value,
        "title": prefix + title,
        "text": prefix + text,
        "since_unix_seconds": began,
    }


def _add_duration(statement: Statement, duration: str, is_outage: bool) -> Statement:
    if is_outage:
        return statement._replace(predicate=f"{statement.predicate} after {duration}")
    return statement.with_detail(f"The alert lasted {duration}.")


def _format_time(at: float, now: float) -> str:
    """Format a time in the local time zone. Both arguments are in Unix seconds."""
    pattern = "%H:%M %Z"
    if now - at >= THIS_WEEK_SECONDS:
        pattern += " on %d %B"
    elif now - at >= RECENT_SECONDS:
        pattern += " on %A"
    return time.strftime(pattern, time.localtime(at))
