"""Encodes and decodes the JSON in which one agent sends a span of its history to another."""

from __future__ import annotations

from base64 import b64decode, b64encode
from contextlib import suppress
from typing import Any

from priomon_core.alerting.episodes import MAX_DOUBLINGS, RESOLVE_DELAY_NS
from priomon_core.config import SECOND
from priomon_core.state.identity import Address, Identity
from priomon_monitor.history.blocks import (
    MAX_CLOCK_SKEW_SECONDS,
    Block,
    HistoryEvent,
    Span,
    Tier,
    TrackError,
)
from priomon_monitor.history.silent_periods import DOWNTIME_PREFIX, is_downtime
from priomon_monitor.history.timeline import OUTAGE, shorten

# The exceptions that JSON of an unexpected shape can cause.
MALFORMED_JSON_ERRORS = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
# An incident is recorded when its end is certain, which can be this long after that end.
MAX_INCIDENT_DELAY_SECONDS = 2 * (RESOLVE_DELAY_NS << MAX_DOUBLINGS) / SECOND


def select_node(span: Span, node: str) -> Span:
    """Return one machine's part of a span, with all incidents."""
    blocks = [block for block in span.blocks if block.node == node]
    events = [each for each in span.events if each.node in (node, "") and each.kind != OUTAGE]
    events = [it for it in events if not is_downtime(it) or it.kind == DOWNTIME_PREFIX + node]
    return Span(span.start, blocks, events)


def encode_span(span: Span | None, now: float) -> dict[str, Any]:
    """Return the blocks and events of a time span as JSON. `start` is null if `span` is None."""
    start, blocks, events = span or (None, [], [])
    metrics = [*dict.fromkeys(block.metrics for block in blocks)]
    rows = [
        [block.node, metrics.index(block.metrics), b64encode(block.track).decode()]
        for block in blocks
    ]
    # A stored text can be longer than a peer accepts.
    events = [event._replace(text=shorten(event.text)) for event in events]
    return {
        "unix_seconds": now,
        "start": start,
        "metrics": metrics,
        "blocks": rows,
        "events": [event for event in events if event.node],
        "incidents": [event for event in events if not event.node],
    }


def decode_span(response: dict[str, Any], tier: Tier, before: float, now: float) -> Span | None:
    """Return the span that a peer sent, without its invalid blocks and events.

    Raises `TrackError` if the whole answer is unusable.
    """
    try:
        if not abs(response["unix_seconds"] - now) <= MAX_CLOCK_SKEW_SECONDS:
            raise TrackError(f"the peer's clock differs by more than {MAX_CLOCK_SKEW_SECONDS:g} s")
        start = response["start"]
        if start is None:
            return None
        if not (isinstance(start, int) and 0 <= start < before and start == tier.span_start(start)):
            raise TrackError(f"no span begins at {start}")
        span = Span(start, [], [])
        for row in response["blocks"]:
            with suppress(*MALFORMED_JSON_ERRORS):
                node, metrics_index, track = row
                metrics = response["metrics"][metrics_index]
                block = Block(tier, start, _checked_name(node), metrics, b64decode(track))
                block.changes()  # raises an error for a damaged track
                span.blocks.append(block)
        for row in response["events"]:
            with suppress(*MALFORMED_JSON_ERRORS):
                event = _decode_event(row, start, start + tier.span)
                span.events.append(event._replace(node=_checked_name(event.node)))
        for row in response.get("incidents", ()):
            with suppress(*MALFORMED_JSON_ERRORS):
                span.events.append(_decode_event(row, start, start + tier.span)._replace(node=""))
    except MALFORMED_JSON_ERRORS as error:
        raise TrackError(f"invalid response: {error}") from None
    return span


def decode_earlier_incidents(response: dict[str, Any], before: float) -> list[HistoryEvent]:
    """Return the valid rows of the incidents that a peer sent for `incidents_before`."""
    events = []
    for row in response.get("earlier_incidents", ()):
        with suppress(*MALFORMED_JSON_ERRORS):
            event = _decode_event(row, before - MAX_INCIDENT_DELAY_SECONDS, before)
            events.append(event._replace(node=""))
    return events


def _decode_event(row: Any, since: float, until: float) -> HistoryEvent:
    """Return an event, with its node unchecked. Raises one of `MALFORMED_JSON_ERRORS`."""
    at, node, kind, text = row
    if not (since <= at < until and kind.isprintable() and isinstance(text, str)):
        raise ValueError("invalid event")
    return HistoryEvent(float(at), node, shorten(kind), shorten(text))


def _checked_name(node: str) -> str:
    """Return a node's name. Raises `ValueError` if it is not a valid name."""
    return Identity(node, 1, Address("", 1)).name
