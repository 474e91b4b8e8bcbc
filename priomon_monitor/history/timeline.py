"""Turns stored events into a readable timeline, by removing duplicates and merging related events.

    left or interrupted, then started    "restarted"
    an outage, then the starts after it  "were all off for about 50 s"
    the same event on several machines   one entry with all their names

Merging depends only on each event's kind, time and machine. Texts are compared for equality, and
never parsed.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator
from hashlib import blake2b
from typing import Any

from priomon_core.state.identity import MAX_NAME_BYTES, truncate_utf8
from priomon_monitor.history.blocks import HistoryEvent
from priomon_node.runtime.logs import EVENTS, UP

DUPLICATE_SECONDS = 30.0  # two agents' records of one event can differ by their clock skew
# The same event on several machines is one entry within this time, or within a minute of the clock.
GROUP_SECONDS = 10.0
LATE_SECONDS = 3.0  # an agent that dates a return this much later than a peer has missed it
RESTART_SECONDS = 300.0  # a machine that is back within this time has restarted
CRASH_SECONDS = 60.0  # an agent crashes within this time of its last write
MAX_TEXT_LENGTH = 200  # of an event's text, in characters

# Event kinds. These strings are stored in the history, so they cannot change.
START_KINDS = ("started", "joined", "restarted", "returned")  # peers record all but "started"
DIED = "died"
RETURNED = "returned"
INTERRUPTED = "interrupted"  # the machine went off without shutting down, as in a power cut
KILLED = "killed"  # the agent ended without shutting down, and the machine kept running
OUTAGE = "outage"  # no machine was running; recorded at the time when the first one started again
# An event of a check or heartbeat. Its `node` is a `subject_key`, and its text a whole sentence.
CHECK = "check"

# The text of a restart, by the kind of event that preceded it.
RESTART_TEXTS = {
    "left": "restarted",
    INTERRUPTED: "restarted after a crash or power cut",
    KILLED: "kept running, and PrioMon restarted after it crashed or was killed",
}
# The text for several machines, by the kind of event.
PLURAL_TEXTS = {
    style.history_kind: style.plural
    for style in EVENTS.values()
    if style.plural and style.history_kind
} | {"started": UP.plural}


def subject_key(kind: str, name: str) -> str:
    """Return the key under which a check's or heartbeat's history is stored, like a node name."""
    key = f"{kind}:{name}"
    if len(key.encode()) <= MAX_NAME_BYTES:  # peers accept no longer name
        return key
    suffix = "~" + blake2b(key.encode(), digest_size=3).hexdigest()
    return truncate_utf8(key, MAX_NAME_BYTES - len(suffix)) + suffix


def shorten(text: str) -> str:
    """Return `text` as one printable line of at most `MAX_TEXT_LENGTH` characters."""
    if len(text) > MAX_TEXT_LENGTH:
        text = text[: MAX_TEXT_LENGTH - 1] + "…"
    return "".join(character if character.isprintable() else " " for character in text)


def remove_duplicates(events: Iterable[HistoryEvent]) -> Iterator[HistoryEvent]:
    """Yield one machine's events in order of time.

    An event that both this agent and a peer recorded is yielded once.
    """
    previous_key, previous_time = "", 0.0
    dated = sorted(_date_crashes(sorted(events)), key=lambda event: event.at)
    for event in _drop_late_returns(dated):
        key = _identity(event)
        if key != previous_key or event.at > previous_time + DUPLICATE_SECONDS:
            yield event
        previous_key, previous_time = key, event.at


def _drop_late_returns(events: Iterable[HistoryEvent]) -> Iterator[HistoryEvent]:
    """Leave out a return that follows another. An agent that was off has noticed it late."""
    is_back: dict[str, bool] = {}
    for event in events:
        if not (event.kind == RETURNED and is_back.get(event.node)):
            yield event
        if event.kind in (RETURNED, DIED, "missed", *RESTART_TEXTS):
            is_back[event.node] = event.kind == RETURNED


def date_returns(events: Iterable[HistoryEvent]) -> dict[str, float]:
    """Return when each machine came back from its latest outage, if an agent has recorded that."""
    turns = (each for each in sorted(events) if each.kind in (RETURNED, DIED, "missed"))
    latest = {event.node: event for event in _drop_late_returns(turns)}
    return {node: event.at for node, event in latest.items() if event.kind == RETURNED}


def _date_crashes(events: list[HistoryEvent]) -> Iterator[HistoryEvent]:
    """Move a crash, which its machine dates by its last write, to the death that peers saw next."""
    turns = [event for event in events if event.kind in (DIED, *START_KINDS)]
    for event in events:
        if event.kind in (INTERRUPTED, KILLED):
            # The first write of a run is as old as its start.
            index = bisect_right(turns, event.at + 1, key=lambda turn: turn.at)
            turn = turns[index] if index < len(turns) else event
            if turn.kind == DIED and turn.at < event.at + CRASH_SECONDS:
                event = event._replace(at=turn.at + 0.001)
        yield event


def _identity(event: HistoryEvent) -> str:
    """Return what two agents' records of one machine's event have in common."""
    if event.kind in START_KINDS:
        return "start"
    if event.kind == CHECK:  # each agent writes the age that it has seen
        return re.sub(r"\d+", "", event.text)
    return event.text if event.kind == "alert" else event.kind


def find_missing(
    offered: Iterable[HistoryEvent], own: Iterable[HistoryEvent]
) -> list[HistoryEvent]:
    """Return the events of a peer for which this agent has no record of its own.

    Each own record stands for one of the peer's: the nearest in time of those that are alike.
    """
    missing: dict[tuple[str, str], list[HistoryEvent]] = defaultdict(list)
    for event in offered:
        missing[event.node, _identity(event)].append(event)
    for event in sorted(own):
        alike = missing[event.node, _identity(event)]
        if alike and event.node:  # all agents make the same rows of incidents, which have no node
            distance, nearest = min((abs(each.at - event.at), each) for each in alike)
            is_witness = nearest.kind == RETURNED and nearest.at < event.at - LATE_SECONDS
            if distance <= DUPLICATE_SECONDS and not is_witness:
                alike.remove(nearest)
    return sorted(event for events in missing.values() for event in events)


def build_timeline(events: Iterable[HistoryEvent]) -> list[dict[str, Any]]:
    """Return the entries {unix_seconds, kind, nodes, text}, ordered by time.

    `text` is meant to follow the names in `nodes`, as in "web-1 and web-2 restarted". The entry
    for a check or heartbeat has no `nodes`, but a `subject` of the form {kind, name}.
    """
    outages: list[dict[str, Any]] = []
    by_node: dict[str, list[HistoryEvent]] = defaultdict(list)
    for event in sorted(events):
        if event.kind != OUTAGE:
            by_node[event.node].append(event)
        elif not outages or event.at > outages[-1]["unix_seconds"] + DUPLICATE_SECONDS:
            outages.append(_entry(event, event.text))
        elif event.node not in outages[-1]["nodes"]:
            outages[-1]["nodes"].append(event.node)
    remaining: list[HistoryEvent] = []
    for node_events in by_node.values():
        merged = _merge_restarts(remove_duplicates(node_events))
        remaining += _move_starts_into_outages(merged, outages)
    for outage in outages:
        outage["nodes"].sort()
    return sorted([*outages, *_group(remaining)], key=lambda entry: float(entry["unix_seconds"]))


def _entry(event: HistoryEvent, text: str) -> dict[str, Any]:
    return {"unix_seconds": event.at, "kind": event.kind, "nodes": [event.node], "text": text}


def _merge_restarts(events: Iterable[HistoryEvent]) -> list[HistoryEvent]:
    """Replace each stop that is soon followed by a start with a single restart event."""
    merged: list[HistoryEvent] = []
    for event in events:
        stop = merged[-1] if merged else None
        if (
            stop is not None
            and stop.kind in RESTART_TEXTS
            and event.kind in START_KINDS
            and event.at - stop.at <= RESTART_SECONDS
        ):
            merged[-1] = HistoryEvent(event.at, event.node, "restarted", RESTART_TEXTS[stop.kind])
        else:
            merged.append(event)
    return merged


def _move_starts_into_outages(
    events: Iterable[HistoryEvent], outages: list[dict[str, Any]]
) -> Iterator[HistoryEvent]:
    """Merge a machine's start events into the cluster-wide outages that preceded them.

    The machine's name is added to the `nodes` of each such outage. Yield the machine's remaining
    events.
    """
    times = [outage["unix_seconds"] for outage in outages]
    ended: set[int] = set()
    for event in events:
        index = bisect_right(times, event.at + DUPLICATE_SECONDS) - 1
        if (
            event.kind in START_KINDS
            and index >= 0
            and index not in ended
            and event.at - times[index] <= RESTART_SECONDS
        ):
            ended.add(index)
            if event.node not in outages[index]["nodes"]:
                outages[index]["nodes"].append(event.node)
        else:
            yield event


def _group(events: Iterable[HistoryEvent]) -> list[dict[str, Any]]:
    """Combine the same event on several machines into one entry.

    An event stays separate if combining would list it before an earlier event of its machine, or
    if something else has happened to a machine of the entry since.
    """
    entries: list[dict[str, Any]] = []
    newest_by_text: dict[str, dict[str, Any]] = {}
    listed_at: dict[str, float] = {}  # the time of each machine's newest entry
    for event in sorted(events):
        if event.kind == CHECK:
            kind, _, name = event.node.partition(":")
            subject = {"kind": kind, "name": name}
            entries.append(_entry(event, event.text) | {"nodes": [], "subject": subject})
            continue
        text = event.text_without_node
        plural = text if text in RESTART_TEXTS.values() else PLURAL_TEXTS.get(event.kind, text)
        entry = newest_by_text.get(plural)
        if (
            entry is not None
            and event.at
            < max((first := entry["unix_seconds"]) + GROUP_SECONDS, first // 60 * 60 + 60)
            and event.node not in entry["nodes"]
            and all(listed_at.get(node, 0.0) <= first for node in (event.node, *entry["nodes"]))
        ):
            entry["nodes"].append(event.node)
            if plural != text:
                entry["text"] = plural
        else:
            entry = newest_by_text[plural] = _entry(event, text)
            entries.append(entry)
        listed_at[event.node] = entry["unix_seconds"]
    return entries
