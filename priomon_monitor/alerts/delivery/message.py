"""Composes notifications: a `Part` for each incident, and a `Message` for parts sent together."""

from __future__ import annotations

import re
import time
from collections.abc import Iterable, Mapping, Sequence
from hashlib import blake2b
from urllib.parse import quote, urlencode

from priomon_core.alerting.delivery import Notification
from priomon_core.alerting.incidents import CUT_OFF, DOWN, Incident, Subject
from priomon_core.alerting.receipts import Kind, receipt_for
from priomon_core.helpers.formatting import format_duration
from priomon_core.state.identity import truncate_utf8
from priomon_monitor.alerts import wording
from priomon_monitor.alerts.delivery.channel import Message, Part
from priomon_monitor.alerts.evaluation.lifecycle import Alert
from priomon_monitor.alerts.notices import subject_json
from priomon_monitor.alerts.wording import Reason
from priomon_monitor.clock import system_time
from priomon_node.settings.rules import CLUSTER_DOWN, Rule, severity_rank

MAX_LINES = 20  # the most alerts that the text of a message lists
MAX_TEXT_BYTES = 4000  # of one alert
UNDELIVERABLE = "undeliverable"  # the rule of the notice that stands for refused alerts
# UTF-8 cannot encode a surrogate, and an environment variable cannot contain NUL.
UNSENDABLE = re.compile("[\0\ud800-\udfff]")
CHAT_MARKUP = re.compile(r"""[<>@|()`*"'\\]""")
RECENT_SECONDS = 20 * 3600.0  # an older time is shown with its weekday
THIS_WEEK_SECONDS = 6 * 24 * 3600.0  # an older time is shown with its date
MAX_UNIX_SECONDS = 2**32  # a later time from a peer might not be formatted

# The title of a message about several machines, keyed by the reason that all its alerts share.
GROUP_TITLES: Mapping[str, str] = {
    Reason.AGENT_DEAD: "{count} machines respond, but PrioMon is not running on them",
    Reason.STOPPED: "{count} machines were stopped and have not come back",
    Reason.RECOVERED: "Resolved: {count} machines are back",
    Reason.REMOVED: "Resolved: {count} machines were removed from the cluster",
}
PREFIXES = {
    Kind.FIRING: "",
    Kind.RESOLVED: "Resolved: ",
    Kind.MISSED: "Missed: ",
    Kind.REMINDER: "Reminder: ",
}
STILL_OPEN = "Still open: "  # replaces "Resolved: " while another alert about the thing fires


def compose_message(parts: Iterable[Part], cluster: str, sender: str, url: str) -> Message:
    """Combine one or more alerts (`parts`) into a message, with the most severe first.

    `url` is the address of the sender's web page, or empty. If it is given, each alert gets a link
    to its machine or check on that page.
    """
    alerts = sorted(map(_clean_part, parts), key=_worst_first)
    if url:
        url = CHAT_MARKUP.sub(lambda character: quote(character[0]), url)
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
        "cluster": _clean_text(cluster),
        "sender": sender,
        "url": url,
        "alerts": alerts,
    }


def _clean_part(part: Part) -> Part:
    cleaned: Part = {**part, "text": _clean_text(part["text"])}
    if "title" in part:
        cleaned["title"] = _clean_text(part["title"])
    return cleaned


def _clean_text(text: str) -> str:
    text = UNSENDABLE.sub("\N{REPLACEMENT CHARACTER}", text)
    return (
        text if len(text.encode()) <= MAX_TEXT_BYTES else truncate_utf8(text, MAX_TEXT_BYTES) + "…"
    )


def _worst_first(part: Part) -> tuple[bool, bool, int, str, str]:
    rank = -severity_rank(part["severity"])
    return part["state"] != "firing", "still_open" not in part, rank, part["node"], part["text"]


def _subject_url(page_url: str, part: Part) -> str:
    if part["node"]:
        return f"{page_url}/#{urlencode({'machine': part['node']})}"
    if "subject" in part and part["subject"]["kind"] in ("check", "heartbeat"):
        return f"{page_url}/#{urlencode({'check': part['subject']['name']})}"
    return page_url


def _title(parts: Sequence[Part]) -> str:
    """Return the title for sorted alerts. Resolutions are counted apart from firing alerts."""
    leading = [part for part in parts if part["state"] == parts[0]["state"]]
    summary = _summarize(leading) if len(leading) > 1 else ""
    rest = parts[len(leading) :]
    still_open = sum("still_open" in part for part in rest)
    more = still_open + (0 if summary else len(leading) - 1)
    counts = {"more": more, "resolved": len(rest) - still_open}
    others = ", ".join(f"{count} {word}" for word, count in counts.items() if count)
    title = summary or _headline(parts[0])
    return f"{title} (and {others})" if others else title


def _summarize(parts: Sequence[Part]) -> str:
    """Return a title that covers several alerts of the same state, or "" if there is none."""
    worst, count = parts[0], len(parts)
    if all(part.get("was_missed") for part in parts):
        return f"Missed: {count} alerts began and ended before they could be sent"
    if "still_open" in worst:
        return ""
    if worst.get("is_reminder"):
        return f"Reminder: {count} alerts are still firing"
    if all(part["rule"] == DOWN for part in parts):
        reason = worst.get("reason", "")
        if reason in GROUP_TITLES and all(part.get("reason") == reason for part in parts):
            return GROUP_TITLES[reason].format(count=count)
        if worst["state"] == "firing":
            return f"{count} machines are down"
    return ""


def _headline(part: Part) -> str:
    """Return an alert's title without the reason after its colon: "shop is down", for a phone."""
    title = part.get("title") or part["text"]
    # Colons in a prefix such as "Resolved: ", or in a name, do not count.
    start = max(len(each) for each in (*PREFIXES.values(), STILL_OPEN) if title.startswith(each))
    names = (part["node"], part["subject"]["name"] if "subject" in part else "")
    ends = [title.index(name, start) + len(name) for name in names if name in title[start:]]
    start = max(ends, default=start)
    return title[:start] + title[start:].partition(": ")[0]


def make_test_part(sender: str, unix_now: float | None = None) -> Part:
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
        "since_unix_seconds": system_time() if unix_now is None else unix_now,
    }


def strip_details(part: Part) -> Part:
    """Return an alert whose text is ASCII, and names only its rule and its subject."""
    names = dict.fromkeys(filter(None, (part.get("subject", {}).get("name"), part["node"])))
    title = f"{part['rule']} is {part['state']} for {' on '.join(names)}"
    title = title.encode("ascii", "replace").decode()
    return {**part, "title": title, "text": f"{title}. See PrioMon for details."}


def make_refusal_notice(parts: Sequence[Part]) -> Part:
    """Return a placeholder for alerts that a channel refuses. It quotes nothing from them."""
    worst = min(parts, key=_worst_first)
    subject = "1 alert is" if len(parts) == 1 else f"{len(parts)} alerts are"
    states = " or ".join(sorted({part["state"] for part in parts}))
    notice: Part = {
        "rule": UNDELIVERABLE,
        "node": "",
        "subject": {"kind": "cluster", "name": "alerts"},
        "severity": worst["severity"],
        "state": worst["state"],
        "reason": (Reason.CONDITION if worst["state"] == "firing" else Reason.RECOVERED).value,
        "title": f"{subject} {states}",
        "text": f"{subject} {states}. This channel refused the details; see PrioMon.",
        "since_unix_seconds": worst["since_unix_seconds"],
    }
    if worst.get("is_reminder"):
        notice["is_reminder"] = True
    return notice


def describe(item: Notification, unix_now: float, other: Alert | None = None) -> Part:
    """Return the part of a message for one notification.

    `other` is an open alert about the same thing. The end of an incident then is no all-clear.
    """
    kind, incident, episode, receipt = item
    rule, subject = Incident.parse(incident)
    # Receivers identify an alert by its severity too, so a resolution repeats what they were sent.
    sent = receipt if kind == Kind.RESOLVED else episode
    since = min(max(sent.since or episode.since, 0) or int(unix_now), MAX_UNIX_SECONDS)
    if episode.is_firing:
        title = episode.problem or f"The alert {rule} is firing on {subject.node or subject.name}"
        sentences = [episode.details, f"Since {_format_time(since, unix_now)}."]
    else:
        title, sentences = _describe_end(item, since, unix_now, other)
    if other is not None and kind == Kind.RESOLVED:
        title, sentences = STILL_OPEN + other.title, [f"Another alert has ended: {title}."]
    elif rule != CLUSTER_DOWN:  # which is always reported afterwards
        title = PREFIXES[kind] + title
    default_reason = Reason.CONDITION if episode.is_firing else Reason.RECOVERED
    part: Part = {
        "rule": rule,
        "node": subject.node,
        "subject": subject_json(subject),
        "severity": next(filter(severity_rank, (sent.severity, episode.severity)), "warning"),
        "state": "firing" if episode.is_firing else "resolved",
        "reason": episode.reason or default_reason.value,
        "title": title,
        "text": " ".join(filter(None, (f"{title}.", *sentences))),
        "since_unix_seconds": float(since),
    }
    if kind == Kind.REMINDER:
        part["is_reminder"] = True
    else:
        identity = ascii((incident, kind.name, episode.phase, episode.severity, episode.since))
        part["id"] = blake2b(identity.encode(), digest_size=8).hexdigest()
    if former := (
        receipt if kind == Kind.RESOLVED else receipt_for(episode, receipt)
    ).former_severity:
        part["former_severity"] = former
    if kind == Kind.MISSED:
        part["was_missed"] = True
    if other is not None:
        part["still_open"] = other.rule.name
    if episode.is_own_view:
        part["is_own_view"] = True
    if episode.cause:
        cause = Incident.parse(episode.cause)
        part["cause"] = {"rule": cause.rule, **subject_json(cause.subject)}
    return part


def _describe_end(
    item: Notification, since: int, unix_now: float, other: Alert | None
) -> tuple[str, list[str]]:
    """Return the title and the further sentences for an incident that has ended."""
    kind, incident, episode, _ = item
    rule, subject = Incident.parse(incident)
    generic = wording.describe_resolution(Rule(rule), subject, Reason.RECOVERED)
    title = episode.title or generic.title(subject.node)
    if not episode.ended:
        return title, [episode.details]
    if rule == CLUSTER_DOWN:
        return title, [f"The outage began at {_format_time(since, unix_now)}.", episode.details]
    duration = format_duration(max(0, min(episode.ended, MAX_UNIX_SECONDS) - since))
    if kind == Kind.MISSED and episode.problem:
        period = f"It began at {_format_time(since, unix_now)} and lasted {duration}."
        outcome = f"Resolved: {title}." if other is None else f"{STILL_OPEN}{other.title}."
        return episode.problem, [period, outcome, episode.details]
    if rule in (DOWN, CUT_OFF) and episode.reason == Reason.RECOVERED:
        began = f"The outage began at {_format_time(since, unix_now)}."
        return f"{title} after {duration}", [episode.details, began]
    return title, [episode.details, f"The alert lasted {duration}."]


def _format_time(at: float, now: float) -> str:
    """Format a time in the local time zone. Both arguments are in Unix seconds."""
    pattern = "%H:%M %Z"
    if now - at >= THIS_WEEK_SECONDS:
        pattern += " on %d %B"
    elif now - at >= RECENT_SECONDS:
        pattern += " on %A"
    return time.strftime(pattern, time.localtime(at))
