"""Finds impossible times in messages and on the status page.

A wrong clock is off by at least a year, so it is enough that each time lies within the history.
"""

import re
from datetime import UTC, datetime

from priomon_node.settings.durations import read_duration

MAX_SKEW_SECONDS = 10
ROUNDING_SECONDS = 60
DURATION = re.compile(r"(?:after|lasted|for about|down for) ([\d,.]+ (?:s|min|h|days?))\b")
PAGE_TIME = re.compile(r"(As of )?(\d+ \w{3} \d{4}, \d\d:\d\d)")


def find_wrong_durations(text, elapsed):
    """Yield the durations in a text that exceed the `elapsed` seconds, even after rounding."""
    for duration in DURATION.findall(text):
        if read_duration(duration.replace(",", "")) > 1.5 * elapsed:
            yield f"{duration} in {text!r}"


def find_wrong_message_times(message, start, now):
    """Yield the times in a message that do not fit a history from `start` to `now` (Unix s)."""
    if abs(message["unix_seconds"] - now) > MAX_SKEW_SECONDS:
        yield f"{message['title']!r} is dated {message['unix_seconds'] - now:+.0f} s"
    for item in message["alerts"]:
        since = item["since_unix_seconds"]
        if not start - ROUNDING_SECONDS <= since <= now + ROUNDING_SECONDS:
            yield f"{item['text']!r} began {since - now:+.0f} s from now"


def find_wrong_page_times(html, start, now):
    """Yield the times on a status page that do not fit a history from `start` to `now`."""
    lines = [line for line in html.splitlines() if 'class="tag">In ' not in line]  # maintenance
    times = PAGE_TIME.findall("\n".join(lines))
    assert times, "the page does not say when it was made"
    for is_current, text in times:
        at = datetime.strptime(text, "%d %b %Y, %H:%M").replace(tzinfo=UTC).timestamp()
        earliest = (now if is_current else start) - ROUNDING_SECONDS
        if not earliest - MAX_SKEW_SECONDS <= at <= now + MAX_SKEW_SECONDS:
            yield f"the status page says {is_current}{text}"
    for line in lines:
        yield from find_wrong_durations(line, now - start)
