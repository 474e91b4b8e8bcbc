"""Shares the stores with agents of releases before 0.3.0, which keep everything in one table of
1,024 notes (notes.py).

While such an agent is in the cluster, every node keeps a copy of that table and runs its protocol
as well. Notes from old agents are imported into the stores, and entries are exported to the table
with their version unchanged.

An old agent whose table is full stops sending alerts. The copy shows how full the table is, so new
keys are exported only while there is room to spare. The node that writes an entry exports it at
once. Entries that were written before the old agent joined, or that did not fit, are exported when
the table has stopped changing. All nodes export them in the same order, so they choose the same
entries and do not overfill the table together.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from priomon_core.compat.notes import (
    MAX_NOTE_LIFE_SECONDS,
    STARTUP_ROUNDS,
    Note,
    NoteTable,
    note_error,
)
from priomon_core.config import GossipSettings
from priomon_core.shared.entry import FOREVER, Entry
from priomon_core.shared.kinds import MISSING, REMOVED
from priomon_core.shared.registry import Stores
from priomon_core.shared.store import Store
from priomon_core.shared.sync import FORMAT
from priomon_core.state.messages import Notes
from priomon_core.state.replica import Replica
from priomon_core.strategy import Outbox, Peer

# The keys and lifetimes of the old releases. They derive the age of a note from the life that it
# has left.
_SETTING = "alerting "
_CONFIG = (_SETTING, "silence ")
_RECORDS = ("told ", "cluster told ")
_INCIDENTS = (*_RECORDS, "ending ", "cluster ending ")
_LEASES = ("telling ", "cluster telling ")
_MEMBERS = (MISSING, REMOVED)
_RECORD_LIFE_SECONDS = 7 * 24 * 3600
_GUEST_TAG, _GUEST_SECONDS = "guest=yes", 3600

# A store's new keys are exported while the table has fewer notes than this. The rest is left for
# leases and the old agents' own notes.
EXPORT_LIMITS = {"members": 384, "custom": 384, "incidents": 768, "config": 896}
# The table is compared in every round after a change, so the copy is complete after this many
# rounds without one.
QUIET_ROUNDS = 3


def store_for(stores: Stores, key: str) -> Store:
    """Return the store that holds the note with this key."""
    if key.startswith(_CONFIG):
        return stores.config
    if key.startswith(_INCIDENTS):
        return stores.incidents
    if key.startswith(_LEASES):
        return stores.leases
    if key.startswith(_MEMBERS):
        return stores.members
    return stores.custom


def to_note(entry: Entry) -> Note:
    """Return an entry as an old release would have written it."""
    life = min(entry.life, MAX_NOTE_LIFE_SECONDS)
    if entry.life == FOREVER and entry.key.startswith(_RECORDS):
        life = max(_RECORD_LIFE_SECONDS - entry.age, 24 * 3600)
    return Note(entry.key, entry.text, entry.counter, entry.writer, life)


def to_entry(note: Note) -> Entry:
    """Return a note as an entry. Its life is 0 or less if this release would no longer keep it."""
    entry = Entry(*note)
    if not note.text:
        return entry
    if note.key.startswith(_SETTING):
        return entry._replace(life=FOREVER)
    if note.key.startswith(_RECORDS):
        life = note.life if note.text.partition(" ")[0] == "over" else FOREVER
        return entry._replace(life=life, age=max(0, _RECORD_LIFE_SECONDS - note.life))
    if note.key.startswith(MISSING):
        age = MAX_NOTE_LIFE_SECONDS - note.life
        life = _GUEST_SECONDS - age if _GUEST_TAG in note.text.split(" ") else note.life
        return entry._replace(life=life, age=age)
    return entry


def import_notes(stores: Stores, notes: Iterable[Note], now: int) -> dict[Store, list[Entry]]:
    """Merge notes into their stores, and return the entries that were new."""
    merged: dict[Store, list[Entry]] = {}
    for note in notes:
        store, entry = store_for(stores, note.key), to_entry(note)
        if store is stores.members and not note.text:
            if store.get(note.key, now) is None:
                continue  # old releases keep these tombstones for a year
            entry = entry._replace(life=min(entry.life, store.max_tombstone_seconds))
        if note.life > 0 and stores.merge(store, [entry], now):
            merged.setdefault(store, []).append(entry)
    return merged


class NotesBridge:
    """Connects the `stores` of the node that owns `replica` with the old agents' table."""

    def __init__(
        self, stores: Stores, replica: Replica, outbox: Outbox, settings: GossipSettings
    ) -> None:
        self.table: NoteTable | None = None
        """The copy of the old agents' table, while there are old agents."""
        self.withheld = 0
        """The number of entries that did not fit in the table."""
        self._stores = stores
        self._replica = replica
        self._outbox = outbox
        self._settings = settings
        self._is_complete = False  # whether the copy has caught up with the old agents
        self._table_changes = 0
        self._quiet_rounds = 0
        # The `changes` of the table and the stores after the last full export.
        self._exported: list[int] = []
        stores.write_listeners.append(self._on_write)

    def receive(self, message: Notes, source: Peer, now: int) -> None:
        """Handle a message of the old protocol."""
        if self._replica.format_with(message.sender) < FORMAT:
            for store, entries in import_notes(self._stores, message.notes, now).items():
                self._stores.replicator.push(store, entries)
        elif not self._stores.peers.groups.legacy:
            return
        self._open_table().receive(message, source, now)

    def round(self, now: int) -> None:
        """Sync the legacy note table with a peer when due, and copy missing store entries in."""
        peers = self._stores.peers
        if not peers.groups.legacy:
            self.table, self.withheld = None, 0
            return
        table = self._open_table()
        partners = (
            self._sample_all(1) if self._is_complete else peers.sample(peers.groups.legacy, 1)
        )
        # Nodes with a data budget get the pushes, and compare only until they have a copy.
        if self._is_complete and self._replica.metered:
            partners = (
                []
                if self._replica.has_budget(self._replica.key)
                else peers.sample(self._unmetered(), 1)
            )
        table.round(partners, now)
        self._quiet_rounds += 1
        if self._table_changes != table.changes:
            self._table_changes, self._quiet_rounds = table.changes, 0
        if self._quiet_rounds >= QUIET_ROUNDS:
            self._is_complete = True
            self._export_all(table, now)

    def _open_table(self) -> NoteTable:
        if self.table is None:
            self.table = NoteTable(self._replica, self._outbox, self._sample_all, self._settings)
            self.table.young = STARTUP_ROUNDS
            self._is_complete, self._quiet_rounds, self._exported = False, 0, []
        return self.table

    def _sample_all(self, count: int) -> list[Peer]:
        groups = self._stores.peers.groups
        return self._stores.peers.sample(groups.legacy + groups.current, count)

    def _unmetered(self) -> list[int]:
        groups = self._stores.peers.groups
        return groups.unmetered + [key for key in groups.legacy if not self._replica.is_spared(key)]

    def _on_write(self, store: Store, entries: Sequence[Entry], now: int) -> None:
        if self._stores.peers.groups.legacy:
            self._export(self._open_table(), store, entries, now)

    def _export_all(self, table: NoteTable, now: int) -> None:
        stores = (
            self._stores.config,
            self._stores.incidents,
            self._stores.members,
            self._stores.custom,
        )
        if self._exported == [table.changes, *(store.changes for store in stores)]:
            return
        self.withheld = 0
        for store in stores:
            # Permanent entries come first: rules and channels before silences, and open incidents
            # before resolved ones.
            entries = sorted(
                store.dump(now),
                key=lambda entry: (entry.life != FOREVER, -entry.counter, entry.key),
            )
            self.withheld += self._export(table, store, entries, now)
        self._exported = [table.changes, *(store.changes for store in stores)]

    def _export(self, table: NoteTable, store: Store, entries: Sequence[Entry], now: int) -> int:
        """Add missing entries to the table, up to its capacity.

        Return the number of entries that did not fit.
        """
        room = (
            len(entries)
            if store is self._stores.leases
            else EXPORT_LIMITS.get(store.name, 0) - len(table)
        )
        notes, withheld = [], 0
        for entry in entries:
            note, held = to_note(entry), table.entries.get(entry.key)
            if store_for(self._stores, entry.key) is not store or note_error(note):
                continue  # old releases do not know this kind of entry, or it is too long for them
            if held is not None:
                if (held.counter, held.writer) < entry.version:
                    notes.append(note)
            elif entry.text and room > 0:
                notes.append(note)
                room -= 1
            elif entry.text:
                withheld += 1
        table.spread(notes, now)
        return withheld
