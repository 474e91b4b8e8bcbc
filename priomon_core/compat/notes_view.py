"""`node.notes`: the stores, with the interface that releases before 0.3.0 had."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from priomon_core.compat.notes import EXPIRY_MARGIN_NS, Note, NoteTable, note_error
from priomon_core.compat.notes_bridge import NotesBridge, import_notes, store_for, to_note
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.shared.registry import Stores
from priomon_core.shared.store import Store
from priomon_core.state.messages import Message, Notes
from priomon_core.strategy import Peer


class NotesView(NoteTable):
    """A `NoteTable` that keeps each note in the store that its key belongs to.

    The attribute `bridge` exchanges notes (key-value entries) with agents older than 0.3.0.
    """

    # The view has no table of its own, so `NoteTable.__init__` is not called.
    def __init__(self, stores: Stores, bridge: NotesBridge) -> None:
        self.bridge = bridge
        self.stores = stores
        self._viewed = [
            store for store in stores.all if store not in (stores.status.table, stores.pings)
        ]
        self._now = 0  # the time of the last round (ns)

    def __len__(self) -> int:
        return sum(map(len, self._viewed))

    @property
    def entries(self) -> dict[str, Note]:  # type: ignore[override]
        """All notes by key, as of the last round."""
        return {
            entry.key: to_note(entry) for store in self._viewed for entry in store.dump(self._now)
        }

    @property
    def changes(self) -> int:  # type: ignore[override]
        """A counter that increases whenever a note is stored or dropped."""
        return sum(store.changes for store in self._viewed)

    @property
    def young(self) -> int:
        """The number of start-up rounds left in which the stores are compared with a peer's."""
        return self.stores.replicator.startup_comparisons

    @young.setter
    def young(self, rounds: int) -> None:
        self.stores.start(rounds)

    def get(self, key: str, now: int) -> Note | None:
        """See `NoteTable.get`."""
        entry = store_for(self.stores, key).get(key, now)
        return None if entry is None else to_note(entry)

    def find(self, prefix: str, now: int) -> list[Note]:
        """See `NoteTable.find`."""
        return sorted(to_note(entry) for store in self._viewed for entry in store.find(prefix, now))

    def lasting(self, now: int) -> list[Note]:
        """See `NoteTable.lasting`."""
        return sorted(
            to_note(entry)
            for store in self._viewed
            for entry in store.dump(now)
            if entry.life >= EXPIRY_MARGIN_NS // SECOND
        )

    def put(self, texts: Mapping[str, str], now: int, lifetime: int) -> None:
        """See `NoteTable.put`. Also raises `StoreFullError`."""
        for key, text in texts.items():
            if error := note_error(Note(key, text, 1, 0, lifetime // SECOND)):
                raise SettingError(error)
        for store, keys in self._group(texts).items():
            store.put({key: texts[key] for key in keys}, now, lifetime)

    def remove(self, keys: Iterable[str], now: int) -> None:
        """See `NoteTable.remove`."""
        for store, own_keys in self._group(keys).items():
            store.remove(own_keys, now)

    def restore(self, note: Note, now: int) -> None:
        """See `NoteTable.restore`."""
        import_notes(self.stores, [note], now)

    def round(self, partners: Sequence[Peer], now: int) -> None:
        """Sync notes with agents older than 0.3.0. The bridge chooses the peers itself."""
        self._now = now
        self.bridge.round(now)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Hand a `Notes` message to the bridge."""
        assert isinstance(message, Notes)
        self.bridge.receive(message, source, now)

    def _group(self, keys: Iterable[str]) -> dict[Store, list[str]]:
        groups: dict[Store, list[str]] = {}
        for key in keys:
            groups.setdefault(store_for(self.stores, key), []).append(key)
        return groups
