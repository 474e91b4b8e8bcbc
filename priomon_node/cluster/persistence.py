"""Saves an agent's peers, members and shared stores in its state directory, and restores them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from functools import partial

from priomon_core.compat.notes import MAX_NOTES, note_error
from priomon_core.compat.notes_bridge import store_for, to_note
from priomon_core.config import SECOND
from priomon_core.shared.entry import Entry
from priomon_core.shared.store import Store
from priomon_core.shared.stores import CLOSED_RUN, OPEN_RUN
from priomon_node.agent import Agent
from priomon_node.cluster.membership import remove_previous_name
from priomon_node.state.directory import (
    GENERATION,
    MEMBERS,
    NOTES,
    PEERS,
    STORES,
    SavedFile,
    SavedMembers,
    SavedNotes,
    SavedStore,
    StateDirectory,
    encode_peers,
)

# If the membership does not change, the members' "last seen" times are saved this often.
MEMBERS_REFRESH_SECONDS = 300
# The status store and past runs of jobs are saved only this often: they are large, may change
# constantly, and peers can supply them after a restart.
THROTTLED_SAVE_SECONDS = 300
# An unchanged store is saved this often, so that its file shows how long the agent was down.
STORE_REFRESH_SECONDS = 24 * 3600
# A smaller change of the wall clock, relative to the agent's clock, does not count as a step.
MIN_CLOCK_STEP_SECONDS = 5
# A step this soon after the start means that the clock was wrong at the start. A later step is as
# likely to be an error itself, so it leaves the entries unchanged.
CLOCK_SYNC_WINDOW_NS = 3600 * SECOND


class ClockStepMonitor:
    """Corrects the restored entries and the state files when the wall clock is stepped.

    A machine without a real-time clock boots with the time of its last shutdown, and NTP may step
    the clock only after the agent has calculated its downtime. `downtimes` has the result of that
    calculation for each restored store, in seconds. It is negative if the clock went back.
    """

    def __init__(self, agent: Agent, state: StateDirectory, downtimes: dict[Store, int]) -> None:
        self._agent = agent
        self._state = state
        self._downtimes = downtimes
        self._offset = self._read_offset()

    def poll(self) -> None:
        """Detect and handle a step of the wall clock. Call this about once a second."""
        step = round(self._read_offset() - self._offset)
        if abs(step) < MIN_CLOCK_STEP_SECONDS:
            return
        self._offset += step
        # The next start would compare the old clock's timestamps in the files with the new clock.
        self._state.invalidate()
        now = self._agent.now_ns()
        if now - self._agent.started_ns > CLOCK_SYNC_WINDOW_NS:
            return
        for store, downtime in self._downtimes.items():
            self._downtimes[store] = downtime + step
            if extra_seconds := max(0, downtime + step) - max(0, downtime):
                self._agent.node.stores.correct_downtime(store, extra_seconds, now)

    def _read_offset(self) -> float:
        # Both clocks count the time in suspend, so a suspend does not change the offset.
        return time.time() - self._agent.now_ns() / SECOND


def agent_files(agent: Agent) -> list[SavedFile]:
    """Return the state files for an agent's generation, peers, stores and members."""
    registry = agent.registry

    def members_content() -> dict[str, object]:
        return {"name": agent.identity.name, "members": registry.snapshot(int(time.time()))}

    def members_marker() -> object:
        return dict(registry.members), time.time() // MEMBERS_REFRESH_SECONDS

    return [
        SavedFile(GENERATION, lambda: agent.identity.generation),
        SavedFile(PEERS, lambda: encode_peers(agent.peers.known)),
        *[store_file(agent, store) for store in agent.node.stores.persistent],
        runs_file(agent),
        SavedFile(MEMBERS, members_content, members_marker),
    ]


def store_file(agent: Agent, store: Store) -> SavedFile:
    """Return the state file for one of the agent's shared stores."""
    stores = agent.node.stores

    def content() -> dict[str, object]:
        is_large = store in (stores.status.table, stores.incidents)
        read = store.iterate if is_large else store.dump
        entries: Iterable[Entry] = read(agent.now_ns())
        if store is stores.pings:
            entries = list(filter(_is_current_ping, entries))
        return {"unix_seconds": time.time(), "entries": entries}

    def marker() -> object:
        return store.changes, time.time() // STORE_REFRESH_SECONDS

    is_status = store is stores.status.table
    return SavedFile(STORES[store.name], content, _throttled_marker(store) if is_status else marker)


def runs_file(agent: Agent) -> SavedFile:
    """Return the state file for the past runs of jobs.

    They belong to the ping store, but are too many to be written again after every ping.
    """
    store = agent.node.stores.pings

    def content() -> dict[str, object]:
        return {"unix_seconds": time.time(), "entries": store.find(CLOSED_RUN, agent.now_ns())}

    return SavedFile(STORES["runs"], content, _throttled_marker(store))


def _is_current_ping(entry: Entry) -> bool:
    """Return whether an entry of the ping store must be saved without waiting for `runs_file`."""
    if entry.key.startswith(CLOSED_RUN):
        return bool(entry.text) and entry.age < 2 * THROTTLED_SAVE_SECONDS
    return bool(entry.text) or not entry.key.startswith(OPEN_RUN)


def _throttled_marker(store: Store) -> Callable[[], object]:
    """Return a change marker that follows a store once per `THROTTLED_SAVE_SECONDS`."""
    saved_changes = -1
    saved_interval = -1.0

    def marker() -> object:
        nonlocal saved_changes, saved_interval
        interval = time.time() // THROTTLED_SAVE_SECONDS
        if interval != saved_interval:
            saved_changes = store.changes
            saved_interval = interval
        return saved_changes

    return marker


async def restore_stores(agent: Agent, state: StateDirectory) -> ClockStepMonitor:
    """Load the shared stores from the state directory, and return a monitor for the caller to poll.

    Also import the legacy file notes.json, unless every store was saved more recently.
    """
    stores = agent.node.stores
    stores.set_wall_clock(round(time.time() * SECOND), agent.now_ns())
    downtimes: dict[Store, int] = {}
    saved_at: dict[Store, float] = {}

    def restore(store: Store, file: SavedStore) -> None:
        saved_at[store] = file.unix_seconds
        downtimes[store] = int(time.time() - file.unix_seconds)
        stores.restore({store.name: file.entries}, agent.now_ns(), max(0, downtimes[store]))

    # The runs come first, so that the downtime of the ping store is that of its own, newer file.
    await state.load(STORES["runs"], partial(restore, stores.pings))
    for store in stores.persistent:
        await state.load(STORES[store.name], partial(restore, store))
    if (notes := await state.read(NOTES)) is not None:
        notes_time, _ = notes
        legacy_stores = stores.config, stores.incidents, stores.members, stores.custom
        if any(saved_at.get(store, 0) < notes_time for store in legacy_stores):
            restore_notes(agent, notes)
    return ClockStepMonitor(agent, state, downtimes)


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


def restore_members(agent: Agent, saved: SavedMembers | None) -> None:
    """Load the saved members. If this machine has been renamed since, remove its old name."""
    if saved is not None:
        agent.registry.members |= {member.name: member for member in saved.members}
        agent.registry.update(agent.now_ns(), int(time.time()))
        remove_previous_name(agent, saved.name)
