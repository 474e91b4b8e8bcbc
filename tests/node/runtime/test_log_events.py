"""Tests for the names, fields and styles of logged events."""

from __future__ import annotations

import logging
import re
from pathlib import Path
from typing import Any

import pytest

import priomon_node
from priomon_core import events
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
from priomon_node.runtime import logs
from priomon_node.runtime.logs import EVENT_TYPES, event_fields, event_type_name, style_for

EVENTS: list[tuple[Event, str, dict[str, Any]]] = [
    (Joined(1, 2, "a"), "joined", {"name": "a"}),
    (Restarted(1, 2, "a", 3), "restarted", {"name": "a"}),
    (
        Suspected(1, 2, "a", "b", "silence"),
        "suspected",
        {"name": "a", "accuser": "b", "rule": "silence"},
    ),
    (Refuted(1, 2, "a", 4, True), "refuted", {"name": "a", "incarnation": 4, "was_dead": True}),
    (Died(1, 2, "a", "nobody refuted"), "died", {"name": "a", "rule": "nobody refuted"}),
    (Left(1, 2, "a"), "left", {"name": "a"}),
    (Forgotten(1, 2, "a"), "forgotten", {"name": "a"}),
    (Flapping(1, 2, "a", 3), "flapping", {"name": "a", "times": 3}),
    (Stalled(1, 2, "a", 2_500_000_000), "stalled", {"name": "a", "late_seconds": 2.5}),
]


def test_examples_cover_every_event_type() -> None:
    declared = {
        kind for kind in vars(events).values() if isinstance(kind, type) and issubclass(kind, Event)
    }
    assert {type(event) for event, *_ in EVENTS} == declared - {Event} == {*EVENT_TYPES.values()}


@pytest.mark.parametrize(("event", "kind", "expected"), EVENTS)
def test_event_has_a_name_and_readable_fields(
    event: Event, kind: str, expected: dict[str, Any]
) -> None:
    assert (event_type_name(event), event_fields(event)) == (kind, expected)


def test_every_event_reported_in_the_source_has_a_log_style() -> None:
    sources = [path.read_text("utf-8") for path in Path(priomon_node.__file__).parent.rglob("*.py")]
    reported = {
        event for source in sources for event in re.findall(r'report\(\s*"([^"]+)"', source)
    } | {f"node {kind}" for kind in EVENT_TYPES}
    assert len(reported) > 20
    assert reported <= logs.EVENTS.keys()
    assert (
        style_for("data budget is too small", {}).level
        == style_for("others reach this node at different addresses", {}).level
        == logging.WARNING
    )
