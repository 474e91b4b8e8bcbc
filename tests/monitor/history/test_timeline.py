"""How close in time events must be for the timeline to merge them."""

import pytest

from priomon_monitor.history.blocks import HistoryEvent
from priomon_monitor.history.timeline import build_timeline, find_missing, shorten, subject_key


@pytest.mark.parametrize(
    ("steps", "entries"),
    [
        ("0 a died, 30 a died", "a died"),
        ("0 a died, 31 a died", "a died, a died"),
        ("20 a died, 79 b died", "ab died"),  # the clock's minute begins at 20
        ("20 a died, 80 b died", "a died, b died"),
        ("0 a died, 1 b alert, 2 b died", "a died, b alert, b died"),
        ("0 a left, 300 a started", "a restarted"),
        ("0 a left, 301 a started", "a left, a started"),
        ("0 a died, 9 a started", "a died, a started"),
        ("0 b outage, 30 a outage, 30 b outage", "ab outage"),
        ("0 b outage, 31 a outage", "b outage, a outage"),
        ("0 b outage, 0 b started, 300 a started", "ab outage"),
        ("0 b outage, 301 a started", "b outage, a started"),
        ("0 a started, 30 b outage", "ab outage"),  # its clock is behind
        ("0 a started, 31 b outage", "a started, b outage"),
        ("0 a outage, 0 a started, 99 a started", "a outage, a started"),
    ],
)
def test_related_events_become_one_entry(steps, entries):
    """A step is the second, the machine and the kind of an event."""
    events = [
        HistoryEvent(1e9 + int(at), node, kind, kind)
        for at, node, kind in map(str.split, steps.split(", "))
    ]
    found = [f"{''.join(entry['nodes'])} {entry['kind']}" for entry in build_timeline(events)]
    assert ", ".join(found) == entries


def test_texts_and_keys_are_cut_only_beyond_what_peers_accept():
    assert [shorten("x" * length) for length in (200, 201)] == ["x" * 200, "x" * 199 + "…"]
    assert subject_key("check", "x" * 57) == "check:" + "x" * 57
    keys = {subject_key("check", "x" * 57 + end) for end in "ab"}
    assert [len(key) for key in keys] == [63, 63]


@pytest.mark.parametrize(
    ("offered", "own", "missing"),
    [
        ([0], [30], []),
        ([0], [31], [0]),
        ([0, 10], [11], [0]),
        ([0, 10], [1], [10]),
        ([0, 10], [8, 18], []),  # the clocks differ
    ],
)
def test_own_record_of_a_start_stands_for_the_nearest_one_of_a_peer(offered, own, missing):
    found = find_missing(
        [HistoryEvent(at, "a", "started", "") for at in offered],
        [HistoryEvent(at, "a", "returned", "") for at in own],
    )
    assert [event.at for event in found] == missing


@pytest.mark.parametrize(
    ("events", "entries"),
    [
        ([(0, "a", "died"), (20, "b", "died")], [["a", "b"]]),
        ([(0, "a", "died"), (9, "a", "returned"), (20, "b", "died")], [["a"], ["a"], ["b"]]),
        ([(58, "a", "joined"), (61, "b", "joined"), (99, "c", "joined")], [["a", "b"], ["c"]]),
        ([(0, "a", "died"), (9, "a", "returned"), (50, "a", "returned")], [["a"], ["a"]]),
    ],
)
def test_entry_holds_only_what_happened_at_its_time(events, entries):
    timeline = build_timeline(HistoryEvent(*each, each[2]) for each in events)
    assert [entry["nodes"] for entry in timeline] == entries
