"""Escapes text for chat services, so that it is shown as it is and mentions nobody.

Notifications quote names of machines, containers and processes, which anybody on those machines may
be able to choose.
"""

from __future__ import annotations

import re

ZERO_WIDTH_SPACE = "\u200b"
MENTION_START = re.compile(r"(?<![A-Za-z0-9])@")  # not the one in getty@tty1 or an e-mail address
# A backslash would break a URL, so URLs are matched first and kept. They end before any character
# that could start a link or a mention. # and - are special only at the start of a line.
URL_OR_MARKDOWN = re.compile(
    r"(?P<url>https?://[\w.:/?&=#%+~-]+)|[\\`*_~|\[\]<>]|^[#-]", re.ASCII | re.MULTILINE
)
SLACK_BRACKETS = str.maketrans({"<": "&lt;", ">": "&gt;"})
LOOKALIKE_BRACKETS = str.maketrans("<>", "\u2039\u203a")


def escape_slack(text: str) -> str:
    """Escape the control characters of Slack, whose links and mentions are in angle brackets."""
    import html  # only the sending process needs its large table of entities

    return html.escape(text, quote=False)


def escape_google_chat(text: str) -> str:
    """Replace the angle brackets of links and mentions. Google Chat has no escape character."""
    return text.translate(LOOKALIKE_BRACKETS)


def escape_markdown(text: str) -> str:
    """Put a backslash before each character that Markdown would interpret."""
    return URL_OR_MARKDOWN.sub(lambda match: match["url"] or f"\\{match[0]}", text)


def escape_mentions(text: str) -> str:
    """Keep @NAME from notifying anybody, without changing how it looks."""
    return MENTION_START.sub(f"@{ZERO_WIDTH_SPACE}", text)


def escape_mattermost(text: str) -> str:
    """Escape Markdown, mentions, and the markup of Slack, which Mattermost translates first."""
    return escape_mentions(escape_markdown(text.translate(SLACK_BRACKETS)))
