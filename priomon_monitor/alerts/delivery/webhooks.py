"""Builds the JSON body of a webhook for the service that its URL belongs to.

A service is recognized by the shape of its path, because several of them can be self-hosted or put
behind a proxy. Any other URL gets the message unchanged. Limits are counted in bytes of UTF-8,
which also satisfies services that count characters.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl, urlencode, urlsplit

from priomon_monitor.alerts.delivery import markup

if TYPE_CHECKING:
    from priomon_monitor.alerts.delivery.channel import Message

Body = dict[str, Any]
Escape = Callable[[str], str]

MAX_DISCORD_BYTES = 2000
MAX_CHAT_BYTES = 4000  # fits Slack, Mattermost, Telegram and Google Chat
MAX_CHAT_ALERTS = 20  # services show only the text, and Teams limits the whole request to 28 kB
MAX_GENERIC_BYTES = 250_000  # Mattermost refuses a request of more than 300 kB
GOTIFY_PRIORITIES = {"critical": 8, "warning": 5, "resolved": 2}
# A reason that starts with any other word may start with a name, whose case must not change.
SENTENCE_START = re.compile(r"\A(?:an?|its?|no|the|nothing|waiting|confirming)(?= )")


def message_level(message: Message) -> str:
    """Return "critical", "warning" or "resolved", for the worst alert of a message."""
    if message["state"] == "firing":
        return message["severity"]
    return "warning" if any("still_open" in part for part in message["alerts"]) else "resolved"


def message_urgency(message: Message) -> str:
    """Return the level that services map to their priorities. A reminder is never urgent."""
    is_reminder = any(part.get("is_reminder") for part in message["alerts"])
    return "warning" if is_reminder else message_level(message)


def shorten_text(message: Message, max_bytes: int, escape: Escape = str) -> str:
    """Return a message's text, escaped and then truncated to at most `max_bytes` of UTF-8.

    The text is cut at a line break if possible, and then ends with the number of omitted lines.
    """
    whole = escape(message["text"])
    if len(whole.encode()) <= max_bytes:
        return whole
    shortened = whole.encode()[: max_bytes - 3].decode(errors="ignore") + "…"
    lines: list[str] = []
    for part in message["alerts"][:-1]:
        lines.append(escape(part["text"]))
        text = "\n".join([*lines, f"And {len(message['alerts']) - len(lines)} more."])
        if len(text.encode()) > max_bytes:
            break
        shortened = text
    return shortened


def text_below_title(message: Message, max_bytes: int = sys.maxsize) -> str:
    """Return the text for a service that also shows the title, which the text must not repeat."""
    text = shorten_text(message, max_bytes)
    if repeat := re.match(rf"{re.escape(message['title'])}[.:]\s+(?=\S)", text):
        text = text[repeat.end() :]
    return SENTENCE_START.sub(lambda word: word[0].capitalize(), text)


def _chat_text(message: Message, escape: Escape, max_bytes: int = MAX_CHAT_BYTES) -> str:
    """Return the text for a chat service, with the link to the web page on its last line."""
    link = f"\n{message['url']}" if message["url"] else ""
    return shorten_text(message, max_bytes - len(link.encode()), escape) + link


def _generic_keys(message: Message) -> Body:
    """Return the whole message if it fits, because a user's program may have a similar URL."""
    if len(json.dumps(message)) <= MAX_GENERIC_BYTES:
        return dict(message)
    return {**message, "alerts": message["alerts"][:MAX_CHAT_ALERTS]}


def _discord(message: Message) -> Body:
    # Without allowed_mentions, a machine called @everyone would ping the whole server.
    return {
        "content": _chat_text(message, markup.escape_markdown, MAX_DISCORD_BYTES),
        "allowed_mentions": {"parse": []},
    }


def _google_chat(message: Message) -> Body:
    return {"text": _chat_text(message, markup.escape_google_chat)}  # it rejects unknown keys


def _gotify(message: Message) -> Body:
    priority = GOTIFY_PRIORITIES[message_urgency(message)]
    body: Body = {**message, "message": text_below_title(message), "priority": priority}
    if message["url"]:
        body["extras"] = {"client::notification": {"click": {"url": message["url"]}}}
    return body


def _teams(message: Message) -> Body:
    """Return the message with an Adaptive Card for Microsoft Teams.

    The generic keys stay, because other Power Automate flows have similar URLs and may read them.
    """
    lines = text_below_title(message, MAX_CHAT_BYTES).splitlines()
    blocks = [_plain_block(message["title"], "Bolder"), *map(_plain_block, lines)]
    card: Body = {"type": "AdaptiveCard", "version": "1.2", "body": blocks}
    if message["url"]:
        card["actions"] = [
            {"type": "Action.OpenUrl", "title": "Open PrioMon", "url": message["url"]}
        ]
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "content": card}
    return {
        **message,
        "alerts": message["alerts"][:MAX_CHAT_ALERTS],
        "text": shorten_text(message, MAX_CHAT_BYTES),
        "type": "message",
        "attachments": [attachment],
    }


def _plain_block(text: str, weight: str = "Default") -> Body:
    """Return a paragraph of an Adaptive Card. Unlike a TextBlock, it is not read as Markdown."""
    run = {"type": "TextRun", "text": text, "weight": weight}
    return {"type": "RichTextBlock", "inlines": [run]}


def _slack(message: Message) -> Body:
    return {
        **_generic_keys(message),
        "text": _chat_text(message, markup.escape_slack),
        "mrkdwn": False,
    }


def _mattermost(message: Message) -> Body:
    return {**_generic_keys(message), "text": _chat_text(message, markup.escape_mattermost)}


def _telegram(message: Message) -> Body:
    return {**_generic_keys(message), "text": _chat_text(message, markup.escape_mentions)}


# Each pattern is matched against the end of the URL's path.
SERVICES: dict[str, Callable[[Message], Body]] = {
    r"/api(/v\d+)?/webhooks/\d+/[^/]+": _discord,
    r"/v1/spaces/[^/]+/messages": _google_chat,
    r"/message": _gotify,
    r"/workflows/[^/]+/triggers/[^/]+/paths/invoke": _teams,
    r"/services/T\w+/B\w+/\w+": _slack,
    r"/hooks/[a-z0-9]{26}": _mattermost,
    r"/bot\d+:[^/]+/sendMessage": _telegram,
}


def find_service(url: str) -> Callable[[Message], Body] | None:
    """Return the function that builds the body for a service's URL, or None for any other URL."""
    path = urlsplit(url).path.rstrip("/")
    builders = (build for pattern, build in SERVICES.items() if re.search(f"{pattern}$", path))
    return next(builders, None)


def body_for(url: str, message: Message) -> Body:
    """Return the JSON body that the service at `url` expects."""
    build = find_service(url)
    return dict(message) if build is None else build(message)


def confirming_url(url: str) -> str:
    """Return the URL at which a service reports success only after it has saved the message."""
    if find_service(url) is not _discord:
        return url
    parts = urlsplit(url)
    return parts._replace(query=urlencode(dict(parse_qsl(parts.query), wait="true"))).geturl()
