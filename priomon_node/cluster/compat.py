"""Shares the stores with releases before 0.3.0: with their agents, and in their notes.json."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping

from priomon_core.compat.notes import MAX_NOTES, note_error
from priomon_core.compat.notes_bridge import store_for, to_note
from priomon_core.shared.store import Store
from priomon_node.agent import Agent
from priomon_node.state.directory import (
    NOTES,
    STORE_REFRESH_SECONDS,
    SavedFile,
    SavedNotes,
    StateDirectory,
)


class OlderPeers:
    """Makes `agent` exchange its stores with older agents, whenever the cluster has any."""

    def __init__(self, agent: Agent) -> None:
        self._bridge = agent.node.notes.bridge  # the first use of `notes` starts it

    def warnings(self) -> Iterator[str]:
        """Yield a warning if entries do not fit in the older agents' table."""
        if withheld := self._bridge.withheld:
            yield (
                f"Agents older than 0.3.0 have no room for {withheld} of the cluster's rules, "
                "channels, silences, alerts and members. "
                "Upgrade them; `priomon doctor` lists the releases in use."
            )


async def import_newer_notes(
    agent: Agent, state: StateDirectory, saved_at: Mapping[Store, float]
) -> None:
    """Import notes.json, unless every store was saved later (`saved_at`, in Unix seconds)."""
    if (notes := await state.read(NOTES)) is None:
        return
    notes_time, _ = notes
    stores = agent.node.stores
    legacy_stores = stores.config, stores.incidents, stores.members, stores.custom
    if any(saved_at.get(store, 0) < notes_time for store in legacy_stores):
        restore_notes(agent, notes)


def restore_notes(agent: Agent, saved: SavedNotes | None) -> None:
    """Import the unexpired shared state that a release before 0.3.0 saved."""
    if saved is None:
        return
    saved_at, notes = saved
    downtime = max(0, int(time.time() - saved_at))
    for note in notes:
        agent.node.notes.restore(note._replace(life=note.life - downtime), agent.now_ns())


def notes_file(agent: Agent, state: StateDirectory) -> SavedFile:
    """Return the state file that a release before 0.3.0 reads after a downgrade.

    It is saved only if such a release has left one, which would bring back old settings.
    """
    stores = agent.node.stores

    def content() -> dict[str, object] | None:
        if not state.has_read(NOTES):
            return None
        notes = [
            note
            for store in (stores.config, stores.members, stores.custom)
            for note in map(to_note, store.dump(agent.now_ns()))
            if store_for(stores, note.key) is store and not note_error(note)
        ]
        notes.sort(key=lambda note: not note.text)  # tombstones are the first to be left out
        return {"unix_seconds": time.time(), "notes": notes[:MAX_NOTES]}

    def marker() -> object:
        changes = stores.config.changes, stores.members.changes, stores.custom.changes
        return changes, time.time() // STORE_REFRESH_SECONDS

    return SavedFile(NOTES, content, marker)
