"""How the notes of releases before 0.3.0 correspond to the entries of the stores."""

from random import Random

import pytest

from priomon_core.compat.notes import Note
from priomon_core.compat.notes_bridge import NotesBridge, to_entry, to_note
from priomon_core.compat.notes_view import NotesView
from priomon_core.config import SECOND, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.shared.entry import FOREVER, Entry
from priomon_core.shared.registry import Stores
from priomon_core.shared.status import StatusItem
from priomon_core.state.description import Release
from tests.support.lone_node import identity_of, introduce, replica_with_peers

DAY = 24 * 3600
WEEK, YEAR = 7 * DAY, 366 * DAY


@pytest.mark.parametrize(
    ("key", "text", "notes_life", "life", "age"),
    [
        ("alerting a", "x", 60, FOREVER, 0),
        ("alerting a", "", 60, 60, 0),
        ("silence a", "x", 60, 60, 0),
        ("told down a", "firing 1", WEEK - 60, FOREVER, 60),
        ("cluster told down a", "over 1", WEEK - 60, WEEK - 60, 60),
        ("told down a", "firing 1", YEAR, FOREVER, 0),
        ("missing a", "role=db", YEAR - 60, YEAR - 60, 60),
        ("missing a", "role=db guest=yes", YEAR - 60, 3540, 60),
    ],
)
def test_age_and_life_of_an_entry_follow_from_the_life_of_its_note(
    key, text, notes_life, life, age
):
    assert to_entry(Note(key, text, 1, 2, notes_life)) == Entry(key, text, 1, 2, life, age)


@pytest.mark.parametrize(
    ("key", "life", "age", "notes_life"),
    [
        ("alerting a", FOREVER, 60, YEAR),
        ("told down a", FOREVER, 60, WEEK - 60),
        ("told down a", FOREVER, WEEK, DAY),
        ("told down a", 30, 60, 30),
    ],
)
def test_note_of_a_permanent_entry_lives_as_long_as_old_releases_expect(key, life, age, notes_life):
    assert to_note(Entry(key, "x", 1, 2, life, age)) == Note(key, "x", 1, 2, notes_life)


@pytest.fixture
def replica():
    return replica_with_peers(0)[0]


@pytest.fixture
def notes(replica):
    stores = Stores(replica, [], replica.peer_of, GossipSettings(), Random(1))
    return NotesView(stores, NotesBridge(stores, replica, [], GossipSettings()))


@pytest.mark.parametrize(
    ("key", "store"),
    [
        ("silence a", "config"),
        ("cluster ending down a", "incidents"),
        ("cluster telling down", "leases"),
        ("removed a", "members"),
        ("anything else", "custom"),
    ],
)
def test_old_interface_keeps_each_note_in_the_store_of_its_key(notes, key, store):
    notes.stores.status.publish("hidden", {"a": StatusItem("x")}, 0)
    notes.put({key: "x"}, 0, 20 * SECOND)
    note = notes.get(key, 0)
    assert getattr(notes.stores, store).get(key, 0).text == note.text == "x"
    assert (len(notes), notes.entries, notes.find("", 0)) == (1, {key: note}, [note])
    assert [len(notes.lasting(seconds * SECOND)) for seconds in (10, 11)] == [1, 0]
    notes.round((), 5 * SECOND)
    assert notes.entries[key].life == 15

    changes = notes.changes
    notes.remove([key], 5 * SECOND)
    assert notes.get(key, 5 * SECOND) is None and notes.changes > changes
    notes.restore(note._replace(counter=note.counter + 2), 5 * SECOND)
    assert notes.get(key, 5 * SECOND).text == "x"


def test_note_that_old_releases_would_refuse_is_not_written(notes):
    with pytest.raises(SettingError):
        notes.put({"a": "x"}, 0, (YEAR + 1) * SECOND)


def test_tombstone_of_a_member_is_imported_only_if_it_removes_something(notes):
    notes.restore(Note("removed a", "1", 1, 1, YEAR), 0)
    for name in "ab":
        notes.restore(Note(f"removed {name}", "", 2, 1, YEAR), 0)
    members = notes.stores.members
    assert [(entry.key, entry.life) for entry in members.dump(0)] == [
        ("removed a", members.max_tombstone_seconds)
    ]


def test_entries_are_copied_once_the_table_is_quiet_and_only_while_an_old_agent_is_there(
    notes, replica
):
    def copied():
        notes.round((), 0)
        return None if notes.bridge.table is None else sorted(notes.bridge.table.entries)

    notes.put({"silence early": "x"}, 0, DAY * SECOND)
    assert copied() is None
    old = introduce(replica, identity_of(1, release=Release("0.2.0", 1, 2)))
    assert [copied() for _ in range(3)] == [[], [], ["silence early"]]
    notes.stores.config.put({"silence late": "x", "check unknown to it": "x"}, 0, DAY * SECOND)
    assert sorted(notes.bridge.table.entries) == ["silence early", "silence late"]
    replica.withhold(old, True)
    assert copied() is None
