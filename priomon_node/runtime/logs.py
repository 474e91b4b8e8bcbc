"""The agent's log on stderr, in the formats text, JSON and brief, and the table of logged events.

Messages are rate-limited with one token bucket per event name, so a peer that sends garbage cannot
fill the disk. Third-party libraries often put variable details into the message text, so their
messages share one bucket per logger and log level. The next message that is logged says how many
were suppressed.
"""

from __future__ import annotations

import asyncio
import json
import logging
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any, NamedTuple, TextIO

from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.config import SECOND
from priomon_core.events import (
    Died,
    Event,
    Flapping,
    Forgotten,
    Joined,
    Left,
    Refuted,
    Restarted,
    Stalled,
    Suspected,
)
from priomon_core.helpers.formatting import escape_terminal, format_names
from priomon_core.state.identity import Identity, origin_key
from priomon_core.state.nat_addresses import describe_router, local_address_of
from priomon_node.runtime.bounded_dict import BoundedDict

NAME_CONFLICT = "another node has this node's name"

EVENT_TYPES: dict[str, type[Event]] = {
    kind.__name__.lower(): kind
    for kind in (Joined, Restarted, Suspected, Refuted, Died, Left, Forgotten, Flapping, Stalled)
}


def event_type_name(event: Event) -> str:
    """Return the name of an event's type in lower case, such as "joined" or "died"."""
    return type(event).__name__.lower()


def logged_event_name(event: Event, identity: Identity | None) -> str:
    """Return the name under which a membership event is logged.

    `identity` is the affected node's current name, address and generation. A node that gets a new
    generation while running, for example after an address change, is logged as "renewed" instead of
    "restarted".
    """
    # A renewal increments the generation by one, whereas a restart adds at least two.
    if (
        isinstance(event, Restarted)
        and identity is not None
        and event.before == origin_key(identity.name, identity.generation - 1)
    ):
        return "renewed"
    return event_type_name(event)


def event_fields(event: Event) -> dict[str, Any]:
    """Return the fields of an event for the log, without internal timestamps and node keys."""
    internal = ("at", "key", "before", "late")
    fields = {name: value for name, value in asdict(event).items() if name not in internal}
    if isinstance(event, Stalled):
        fields["late_seconds"] = event.late / SECOND
    return fields


def describe_identity_change(
    previous: Identity, current: Identity, conflicting: Identity | None, reason: str
) -> tuple[str, dict[str, Any]]:
    """Return the log event (name, fields) for a change of this node's identity.

    `conflicting` is another node with the same name, if there is one.
    """
    if conflicting is not None and conflicting.name == previous.name:
        return NAME_CONFLICT, {
            "name": conflicting.name,
            "address": str(conflicting.address),
            "called": current.name,
            "advice": "give each node a unique name with --name",
        }
    if current.address != previous.address:
        fields: dict[str, Any] = {
            "address": str(local_address_of(current.address)),
            "before": str(local_address_of(previous.address)),
        }
        router = describe_router(current.address)
        if router is not None:
            fields["behind"] = router
        fields["generation"] = current.generation
        return "address changed", fields
    return "new identity", {
        "name": current.name,
        "generation": current.generation,
        "reason": reason,
    }


GREEN, YELLOW, RED, RESET = "\x1b[32m", "\x1b[33m", "\x1b[31m", "\x1b[0m"
NO_AGENT = "answers, but PrioMon does not run there"


class EventStyle(NamedTuple):
    """The log level, wording and colour with which an event is logged.

    `singular` and `plural` are phrases that follow the names of the affected machines, as in "web-1
    is up". `history_kind` is the event's name in the history; an event without one is not stored.

    Once the brief log has shown the state of any machine, it omits events marked
    `covered_by_alert`, because an alert then reports the same problem in more detail.
    """

    level: int = logging.INFO
    singular: str = ""
    plural: str = ""
    colour: str = YELLOW
    history_kind: str = ""
    covered_by_alert: bool = False


WARNING = EventStyle(logging.WARNING)
UP = EventStyle(singular="is up", plural="are up", colour=GREEN)
DOWN = EventStyle(logging.WARNING, "is down", "are down", RED, "died")
# The key is the event name. For alerts it may be followed by the name of the rule.
EVENTS = {
    "node joined": UP._replace(history_kind="joined"),
    "node restarted": UP._replace(history_kind="restarted"),
    "node renewed": EventStyle(),
    "node left": EventStyle(singular="is away", plural="are away", history_kind="left"),
    "node suspected": EventStyle(),
    "node refuted": EventStyle(),
    # An isolated agent sees all other nodes die, so this event alone is misleading.
    "node died": EventStyle(logging.WARNING, covered_by_alert=True),
    "node forgotten": EventStyle(),
    "node flapping": EventStyle(logging.WARNING, history_kind="flapping"),
    "node stalled": EventStyle(),
    "alert fires": EventStyle(logging.WARNING, history_kind="alert"),
    "alert fires down": DOWN,
    "alert fires away": DOWN._replace(
        singular="has not come back", plural="have not come back", history_kind="missed"
    ),
    "alert is over": EventStyle(colour=GREEN, history_kind="alert"),
    "alert is over down": UP._replace(history_kind="returned"),
    "alert is over away": UP._replace(history_kind="returned"),
    "a former member still sends": WARNING,
    "datagrams cannot be read": WARNING,
    "datagrams cannot be sent": EventStyle(logging.WARNING, covered_by_alert=True),
    "nobody answers": EventStyle(logging.WARNING, covered_by_alert=True),
    "problem is over": EventStyle(colour=GREEN),
    "stopped": EventStyle(singular="has stopped", plural="have stopped"),
    "address changed": EventStyle(),
    "address changes too often": WARNING,
    "another node has this node's name": WARNING,
    "bound to another address": EventStyle(),
    "data budget is too small": WARNING,
    "data budget is used too fast": WARNING,
    "datagram dropped": EventStyle(),
    "description changed": EventStyle(),
    "members changed": EventStyle(),
    "new identity": WARNING,
    "node speaks no common format": WARNING,
    "others reach this node at different addresses": WARNING,
    "own address is missing": WARNING,
    "own address not found": WARNING,
    "path to peer changed": EventStyle(),
    "peer has another strategy": EventStyle(),
    "sample failed": WARNING,
    "send failed": EventStyle(),
}


def style_for(event: str, fields: Mapping[str, Any]) -> EventStyle:
    """Return the style for an event with these fields."""
    if event == "alert is over" and fields.get("reason", "recovered") != "recovered":
        return EVENTS[event]  # the machine was removed or exempted, so do not call it "up"
    style = EVENTS.get(f"{event} {fields.get('rule')}") or EVENTS.get(event) or EventStyle()
    if style is DOWN and fields.get("reason") == "agent_dead":
        plural = NO_AGENT.replace("answers", "answer")
        return style._replace(singular=NO_AGENT, plural=plural, colour=YELLOW)
    return style


def format_event(event: str, fields: Mapping[str, Any]) -> str:
    """Format an event and its fields as one line for people to read."""
    # If "summary" is present, "text" describes the resolution, and otherwise the problem.
    if event == "alert is over" and "summary" in fields:
        return str(fields["text"])
    if event.endswith("is over"):
        if fields.get("rule") == CUT_OFF:
            return f"{fields['name']} is connected again"
        return f"resolved: {fields.get('problem') or fields['text']}"
    if event == "node flapping":
        return f"{fields['name']} went down and came back {fields['times']} times"
    if fields.get("text"):
        return str(fields["text"])
    details = ", ".join(str(value) for name, value in fields.items() if name != "cause")
    return f"{event}: {details}".removesuffix(": ")


RATE_LIMIT_BURST = 5  # messages with the same name that may be logged at once
RATE_LIMIT_REFILL_SECONDS = 10.0  # after a burst, one message passes per interval
MAX_BUCKETS = 256


class RateLimit(logging.Filter):
    """A log filter with one token bucket per message. `clock` returns seconds."""

    def __init__(self, clock: Callable[[], float]) -> None:
        super().__init__()
        self._clock = clock
        # Each bucket is (tokens, time of the last update, messages suppressed).
        self._buckets = BoundedDict[tuple[str, str], tuple[float, float, int]](MAX_BUCKETS)

    def filter(self, record: logging.LogRecord) -> bool:
        is_ours = record.name.partition(".")[0] == "priomon_node"
        key = (record.name, str(record.msg) if is_ours else record.levelname)
        now = self._clock()
        tokens, updated, suppressed = self._buckets.get(key, (float(RATE_LIMIT_BURST), now, 0))
        tokens = min(tokens + (now - updated) / RATE_LIMIT_REFILL_SECONDS, RATE_LIMIT_BURST)
        record.suppressed = suppressed
        if tokens < 1:
            self._buckets[key] = tokens, now, suppressed + 1
            return False
        self._buckets[key] = tokens - 1, now, 0
        return True


class TextFormatter(logging.Formatter):
    """Formats a record as `TIME LEVEL LOGGER: MESSAGE name=value ...`, plus any traceback."""

    def format(self, record: logging.LogRecord) -> str:
        head = (
            f"{_format_time(record)} {record.levelname.lower()} {record.name}: "
            f"{_escape(record.getMessage())}"
        )
        fields = "".join(
            f" {name}={_escape(str(value))}" for name, value in _record_fields(record).items()
        )
        lines = self.formatException(record.exc_info).splitlines() if record.exc_info else ()
        return "\n  ".join([head + fields, *map(_escape, lines)])


class JsonFormatter(logging.Formatter):
    """Formats a record as one JSON object with its fields, time, level, logger and message."""

    def format(self, record: logging.LogRecord) -> str:
        entry = {
            "time": _format_time(record),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
        }
        if record.exc_info:
            entry["traceback"] = self.formatException(record.exc_info)
        return json.dumps({**_record_fields(record), **entry}, default=str)


def _format_time(record: logging.LogRecord) -> str:
    created = datetime.fromtimestamp(record.created, UTC)
    return created.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def _record_fields(record: logging.LogRecord) -> dict[str, object]:
    fields: dict[str, object] = getattr(record, "fields", {})
    suppressed = getattr(record, "suppressed", 0)
    return {**fields, "suppressed": suppressed} if suppressed else fields


def _escape(text: str) -> str:
    """Escape unprintable characters, so that text from a peer cannot forge a log line."""
    return "".join(
        char if char.isprintable() else char.encode("unicode_escape").decode() for char in text
    )


class Log:
    """The agent's log, which writes to `stream` (by default stderr).

    It includes all records of `level` and above, also those of libraries. `form` is the output
    format: "text", "json" or "brief".
    """

    def __init__(
        self,
        form: str,
        level: str,
        stream: TextIO | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        stream = stream or sys.stderr
        limit = RateLimit(clock)
        handler: logging.Handler
        if form == "brief":
            handler = BriefHandler(stream, limit)
        else:
            handler = logging.StreamHandler(stream)
            handler.setFormatter(JsonFormatter() if form == "json" else TextFormatter())
            handler.addFilter(limit)
        logging.basicConfig(level=level.upper(), handlers=[handler], force=True)
        self._logger = logging.getLogger("priomon_node")
        self.listeners: list[Callable[..., None]] = []
        self.on_error: Callable[[str, Exception], None] = raise_error
        """Called with an error that a listener raised."""

    def set_level(self, level: str) -> None:
        logging.getLogger().setLevel(level.upper())

    def info(self, message: str, /, **fields: object) -> None:
        self._logger.info(message, extra={"fields": fields})

    def warning(self, message: str, /, **fields: object) -> None:
        self._logger.warning(message, extra={"fields": fields})

    def error(self, message: str, /, *, error: Exception | None = None, **fields: object) -> None:
        """Log an error. If `error` is given, include its traceback."""
        self._logger.error(message, exc_info=error, extra={"fields": fields})

    def report(self, event: str, /, **fields: object) -> None:
        """Log an event, and pass it to every listener regardless of the rate limit."""
        self._logger.log(style_for(event, fields).level, event, extra={"fields": fields})
        for listener in self.listeners:
            try:
                listener(event, **fields)
            except Exception as error:
                self.on_error("listeners", error)


def raise_error(part: str, error: Exception) -> None:
    """Raise the error. This is the default error handler when there is no supervisor."""
    raise error


GROUPING_DELAY_SECONDS = 0.5  # how long a state change is held back to group it with others


class BriefHandler(logging.Handler):
    """A log handler for the brief format, which groups simultaneous state changes into one line.

    Warnings are rate-limited by `limit`.
    """

    def __init__(self, stream: TextIO, limit: logging.Filter) -> None:
        super().__init__()
        self._stream = stream
        self._limit = limit
        self._use_colour = stream.isatty()
        self._last_states: dict[str, str] = {}  # the last phrase shown for each machine
        self._queued_names: dict[EventStyle, list[str]] = {}

    def emit(self, record: logging.LogRecord) -> None:
        """Write a warning at once, or queue a state change to group it with others."""
        event = record.getMessage()
        fields = getattr(record, "fields", {})
        style = style_for(event, fields)
        if style.singular:
            self._queue_state(str(fields["name"]), style)
            return
        if self._last_states and style_for(fields.get("problem", event), {}).covered_by_alert:
            return
        is_important = record.levelno >= logging.WARNING or event.endswith("is over")
        if is_important and self._limit.filter(record):
            self.flush()
            self._write(style.colour, format_event(event, fields))
            if record.exc_info:
                lines = logging.Formatter().formatException(record.exc_info).splitlines()
                print(*map(escape_terminal, lines), sep="\n", file=self._stream)

    def _queue_state(self, name: str, style: EventStyle) -> None:
        if self._last_states.get(name) == style.singular:
            return
        self._last_states[name] = style.singular
        if not self._queued_names:
            with suppress(RuntimeError):  # outside of an event loop, `flush` is called at the end
                asyncio.get_running_loop().call_later(GROUPING_DELAY_SECONDS, self.flush)
        self._queued_names.setdefault(style._replace(history_kind="", level=0), []).append(name)

    def flush(self) -> None:
        """Write the queued state changes, one line for each new state."""
        queued, self._queued_names = self._queued_names, {}
        for style, names in queued.items():
            phrase = style.singular if len(names) == 1 else style.plural
            self._write(style.colour, f"{format_names(names)} {phrase}")

    def _write(self, colour: str, text: str) -> None:
        mark = f"{colour}●{RESET}" if self._use_colour else "●"
        print(
            f"  {datetime.now():%H:%M}  {mark} {escape_terminal(text)}",
            file=self._stream,
            flush=True,
        )
