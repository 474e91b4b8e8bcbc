"""What happened, in words: events of the core, and the log on stderr, for machines as text or JSON
and for people in short sentences.

Messages that differ only in their fields share a token bucket, so a peer that sends garbage costs a
few lines, not a disk. Libraries often write the details into the message, so all messages of a
library at one level share a bucket. The next message that passes says how many were suppressed.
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

from priomon_core.cluster.incidents import CUT_OFF
from priomon_core.config import SECOND
from priomon_core.formatting import escape_terminal, format_names
from priomon_core.identity import Identity, describe_router, local_address_of, origin_key
from priomon_core.liveness import (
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
from priomon_node.network import BoundedDict

NAME_CONFLICT = "another node has this node's name"

EVENT_TYPES: dict[str, type[Event]] = {
    kind.__name__.lower(): kind
    for kind in (Joined, Restarted, Suspected, Refuted, Died, Left, Forgotten, Flapping, Stalled)
}


def event_type_name(event: Event) -> str:
    """The event's kind in a word: joined, restarted, suspected, refuted, died, left, forgotten,
    flapping or stalled.
    """
    return type(event).__name__.lower()


def logged_event_name(event: Event, new: Identity | None) -> str:
    """The event's kind for the log.

    A node that goes on running as its `new` generation, such as at another address, is renewed.
    """
    # a start takes a much higher generation than the next one
    is_renewal = (
        isinstance(event, Restarted)
        and new is not None
        and event.before == origin_key(new.name, new.generation - 1)
    )
    return "renewed" if is_renewal else event_type_name(event)


def event_fields(event: Event) -> dict[str, Any]:
    """The fields of an event that people want to see: no time, and names instead of keys."""
    told = {
        name: value
        for name, value in asdict(event).items()
        if name not in ("at", "key", "before", "late")
    }
    return told | {"late_seconds": event.late / SECOND} if isinstance(event, Stalled) else told


def describe_identity_change(
    before: Identity, own: Identity, namesake: Identity | None, reason: str
) -> tuple[str, dict[str, Any]]:
    """That a node goes on as `own`, as (kind, fields).

    `namesake` is the other node that has its name.
    """
    if namesake is not None and namesake.name == before.name:
        advice = "give each node a name of its own with --name"
        return NAME_CONFLICT, {
            "name": namesake.name,
            "address": str(namesake.address),
            "called": own.name,
            "advice": advice,
        }
    if own.address != before.address:
        router = describe_router(own.address)
        behind = {} if router is None else {"behind": router}
        places = {
            "address": str(local_address_of(own.address)),
            "before": str(local_address_of(before.address)),
        }
        return "address changed", {**places, **behind, "generation": own.generation}
    return "new identity", {"name": own.name, "generation": own.generation, "reason": reason}


GREEN, YELLOW, RED, RESET = "\x1b[32m", "\x1b[33m", "\x1b[31m", "\x1b[0m"
NO_AGENT = "answers, but PrioMon does not run there"


class EventStyle(NamedTuple):
    """How people hear of a kind of event.

    `one` and `several` follow the names of the machines that it happened to. `past` is what the
    history calls it; it has no other events. An alert says more about what is `alerted`, if other
    machines were here.
    """

    level: int = logging.INFO
    singular: str = ""
    plural: str = ""
    colour: str = YELLOW
    history_kind: str = ""
    covered_by_alert: bool = False


WARNING = EventStyle(logging.WARNING)
UP, DOWN = (
    EventStyle(singular="is up", plural="are up", colour=GREEN),
    EventStyle(logging.WARNING, "is down", "are down", RED, "died"),
)
EVENTS = {  # by the message in the log, and for alerts also by their rule
    "node joined": UP._replace(history_kind="joined"),
    "node restarted": UP._replace(history_kind="restarted"),
    "node renewed": EventStyle(),
    "node left": EventStyle(singular="is away", plural="are away", history_kind="left"),
    "node suspected": EventStyle(),
    "node refuted": EventStyle(),
    # An agent that is cut off notices that of all others.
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
    """How people hear of an event."""
    kind = EVENTS.get(f"{event} {fields.get('rule')}") or EVENTS.get(event) or EventStyle()
    # Removed or exempted, so not "up".
    if event == "alert is over" and fields.get("reason", "recovered") != "recovered":
        return EVENTS[event]
    if kind is DOWN and fields.get("reason") == "agent_dead":
        return kind._replace(
            singular=NO_AGENT, plural=NO_AGENT.replace("answers", "answer"), colour=YELLOW
        )
    return kind


def format_event(event: str, fields: Mapping[str, Any]) -> str:
    """An event with its fields, for people."""
    # Older agents send the text of the firing alert instead.
    if event == "alert is over" and "summary" in fields:
        return str(fields["text"])
    if event.endswith("is over"):
        is_back = fields.get("rule") == CUT_OFF
        return (
            f"{fields['name']} is connected again"
            if is_back
            else f"over: {fields.get('problem') or fields['text']}"
        )
    if event == "node flapping":
        return f"{fields['name']} went down and came back {fields['times']} times"
    details = ", ".join(str(value) for name, value in fields.items() if name != "cause")
    return str(fields.get("text") or f"{event}: {details}".removesuffix(": "))


RATE_LIMIT_BURST = 5  # messages of one kind that pass at once
RATE_LIMIT_REFILL_SECONDS = 10.0  # seconds until another one may pass
MAX_BUCKETS = 256  # buckets that are remembered


class RateLimit(logging.Filter):
    """Drops messages whose bucket is empty; `clock` gives seconds."""

    def __init__(self, clock: Callable[[], float]) -> None:
        super().__init__()
        self._clock = clock
        # Tokens, when, suppressed since.
        self._buckets = BoundedDict[tuple[str, str], tuple[float, float, int]](MAX_BUCKETS)

    def filter(self, record: logging.LogRecord) -> bool:
        ours = record.name.partition(".")[0] == "priomon_node"
        kind, now = (record.name, str(record.msg) if ours else record.levelname), self._clock()
        tokens, then, suppressed = self._buckets.get(kind, (float(RATE_LIMIT_BURST), now, 0))
        tokens = min(tokens + (now - then) / RATE_LIMIT_REFILL_SECONDS, RATE_LIMIT_BURST)
        passes = tokens >= 1
        self._buckets[kind] = (tokens - 1, now, 0) if passes else (tokens, now, suppressed + 1)
        record.suppressed = suppressed
        return passes


class TextFormatter(logging.Formatter):
    """`2026-01-31T12:00:00.000Z warning priomon_node.agent: message`, on one line unless there is a
    traceback.
    """

    def format(self, record: logging.LogRecord) -> str:
        head = (
            f"{_time(record)} {record.levelname.lower()} {record.name}: "
            f"{_one_line(record.getMessage())}"
        )
        fields = "".join(
            f" {name}={_one_line(str(value))}" for name, value in _fields(record).items()
        )
        lines = self.formatException(record.exc_info).splitlines() if record.exc_info else ()
        return "\n  ".join([head + fields, *map(_one_line, lines)])


class JsonFormatter(logging.Formatter):
    """An object with time, level, logger and message; its fields stand beside them."""

    def format(self, record: logging.LogRecord) -> str:
        entry = {
            "time": _time(record),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": record.getMessage(),
        }
        if record.exc_info:
            entry["traceback"] = self.formatException(record.exc_info)
        return json.dumps({**_fields(record), **entry}, default=str)


def _time(record: logging.LogRecord) -> str:
    return (
        datetime.fromtimestamp(record.created, UTC)
        .isoformat(timespec="milliseconds")
        .replace("+00:00", "Z")
    )


def _fields(record: logging.LogRecord) -> dict[str, object]:
    fields: dict[str, object] = getattr(record, "fields", {})
    suppressed = getattr(record, "suppressed", 0)
    return {**fields, "suppressed": suppressed} if suppressed else fields


def _one_line(text: str) -> str:
    """Text that comes from a peer must not look like a line of ours."""
    return "".join(
        char if char.isprintable() else char.encode("unicode_escape").decode() for char in text
    )


class Log:
    """The agent's log. A message is always the same text for the same thing; fields tell one case
    from another.

    Everything from `level` up goes to `stream` (stderr) as `form` "text", "json" or "brief", also
    what libraries log.
    """

    def __init__(
        self,
        form: str,
        level: str,
        stream: TextIO | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        stream, limit = stream or sys.stderr, RateLimit(clock)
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
        """Told of a listener that failed."""

    def set_level(self, level: str) -> None:
        logging.getLogger().setLevel(level.upper())

    def debug(self, message: str, /, **fields: object) -> None:
        self._logger.debug(message, extra={"fields": fields})

    def info(self, message: str, /, **fields: object) -> None:
        self._logger.info(message, extra={"fields": fields})

    def warning(self, message: str, /, **fields: object) -> None:
        self._logger.warning(message, extra={"fields": fields})

    def error(self, message: str, /, *, error: Exception | None = None, **fields: object) -> None:
        """Log what went wrong, with the traceback of an error that nobody expected."""
        self._logger.error(message, exc_info=error, extra={"fields": fields})

    def report(self, kind: str, /, **fields: object) -> None:
        """Log an event and pass it to every listener, whatever the rate limit says."""
        self._logger.log(style_for(kind, fields).level, kind, extra={"fields": fields})
        for listener in self.listeners:
            try:
                listener(kind, **fields)
            except Exception as error:
                self.on_error("listeners", error)


def raise_error(part: str, error: Exception) -> None:
    """What an agent does without a supervisor."""
    raise error


GROUPING_DELAY_SECONDS = 0.5  # seconds that a line waits for others of its kind


class BriefHandler(logging.Handler):
    """Writes to `stream`, in colours if it is a terminal: what happens to machines, and of the rest
    what somebody should look at.

    What happens to several machines at once is one line. Of the rest it writes as many as `limit`
    lets pass.
    """

    def __init__(self, stream: TextIO, limit: logging.Filter) -> None:
        super().__init__()
        self._stream = stream
        self._limit = limit
        self._colours = stream.isatty()
        self._last: dict[str, str] = {}  # what was said of each machine
        self._waiting: dict[EventStyle, list[str]] = {}  # names

    def emit(self, record: logging.LogRecord) -> None:
        """Take a message; its line may follow later."""
        event, fields = record.getMessage(), getattr(record, "fields", {})
        kind = style_for(event, fields)
        if kind.singular:
            self._say(str(fields["name"]), kind)
        elif self._last and style_for(fields.get("problem", event), {}).covered_by_alert:
            return
        elif (
            record.levelno >= logging.WARNING or event.endswith("is over")
        ) and self._limit.filter(record):
            self.flush()
            self._write(kind.colour, format_event(event, fields))
            if record.exc_info:
                lines = logging.Formatter().formatException(record.exc_info).splitlines()
                print(*map(escape_terminal, lines), sep="\n", file=self._stream)

    def _say(self, name: str, kind: EventStyle) -> None:
        if self._last.get(name) == kind.singular:
            return
        self._last[name] = kind.singular
        if not self._waiting:
            with suppress(RuntimeError):  # outside of an event loop, `flush` is called at the end
                asyncio.get_running_loop().call_later(GROUPING_DELAY_SECONDS, self.flush)
        self._waiting.setdefault(kind._replace(history_kind="", level=0), []).append(name)

    def flush(self) -> None:
        waiting, self._waiting = self._waiting, {}
        for kind, names in waiting.items():
            self._write(
                kind.colour,
                f"{format_names(names)} {kind.singular if len(names) == 1 else kind.plural}",
            )

    def _write(self, colour: str, text: str) -> None:
        mark = f"{colour}●{RESET}" if self._colours else "●"
        print(
            f"  {datetime.now():%H:%M}  {mark} {escape_terminal(text)}",
            file=self._stream,
            flush=True,
        )
