"""Saves an agent's peers, members and shared stores in its state directory, and restores them."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from functools import partial
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.shared.clock import EPOCH_NS, ClusterClock
from priomon_core.shared.entry import Entry
from priomon_core.shared.kinds import CLOSED_RUN, OPEN_RUN
from priomon_core.shared.store import Store
from priomon_core.shared.timekeeper import Timekeeper
from priomon_node.agent import Agent
from priomon_node.cluster.membership import remove_previous_name
from priomon_node.state.directory import (
    GENERATION,
    MEMBERS,
    PEERS,
    STORE_REFRESH_SECONDS,
    STORES,
    SavedFile,
    SavedMembers,
    SavedStore,
    StateDirectory,
    encode_peers,
)

# If the membership does not change, the members' "last seen" times are saved this often.
MEMBERS_REFRESH_SECONDS = 300
# The status store and past runs of jobs are saved only this often: they are large, may change
# constantly, and peers can supply them after a restart.
THROTTLED_SAVE_SECONDS = 300


class ClockStepMonitor:
    """Reads the system clock for `timekeeper`, and saves the state again when the time jumps."""

    def __init__(self, agent: Agent, state: StateDirectory, timekeeper: Timekeeper) -> None:
        self._agent = agent
        self._state = state
        self._timekeeper = timekeeper
        self._corrections = 0

    def poll(self) -> None:
        """Detect and handle a step of the clock. Call this about once a second."""
        self._timekeeper.tick(round(time.time() * SECOND), self._agent.now_ns())
        if self._corrections != self._timekeeper.corrections:
            self._corrections = self._timekeeper.corrections
            # The next start would compare the old timestamps in the files with the new time.
            self._state.invalidate()


def agent_files(agent: Agent) -> list[SavedFile]:
    """Return the state files for an agent's generation, peers, stores and members."""
    registry = agent.registry

    def members_content() -> dict[str, object]:
        return {
            "name": agent.identity.name,
            "members": registry.snapshot(int(agent.store_time())),
            "former": list(registry.former.by_address.items()),
        }

    def members_marker() -> object:
        return (
            dict(registry.members),
            registry.former.changes,
            time.time() // MEMBERS_REFRESH_SECONDS,
        )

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
        return {"unix_seconds": agent.store_time(), "entries": entries}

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
        return {
            "unix_seconds": agent.store_time(),
            "entries": store.find(CLOSED_RUN, agent.now_ns()),
        }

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


class RestoredStores(NamedTuple):
    """The result of `restore_stores`."""

    clock_steps: ClockStepMonitor  # for the caller to poll
    saved_at: dict[Store, float]  # in Unix seconds, for each store that had a file


async def restore_stores(agent: Agent, state: StateDirectory) -> RestoredStores:
    """Load the shared stores, and start the cluster's clock."""
    stores = agent.node.stores
    files: list[tuple[Store, SavedStore]] = []

    def restore(store: Store, file: SavedStore) -> None:
        if stores.timekeeper is None:  # the system clock is first checked against all files
            files.append((store, file))
            return
        downtime = max(0, int(agent.store_time() - file.unix_seconds))
        is_dated = file.unix_seconds * SECOND >= EPOCH_NS
        stores.restore({store.name: file.entries}, agent.now_ns(), downtime if is_dated else None)

    await state.load(STORES["runs"], partial(restore, stores.pings))
    for store in stores.persistent:
        await state.load(STORES[store.name], partial(restore, store))
    last_save = max((round(file.unix_seconds * SECOND) for _, file in files), default=None)
    now = agent.now_ns()
    timekeeper = stores.keep_time(ClusterClock(round(time.time() * SECOND), now, last_save), now)
    for store, file in files:
        restore(store, file)
    saved_at = {store: file.unix_seconds for store, file in files}
    return RestoredStores(ClockStepMonitor(agent, state, timekeeper), saved_at)


def restore_members(agent: Agent, saved: SavedMembers | None) -> None:
    """Load the saved members. If this machine has been renamed since, remove its old name."""
    if saved is not None:
        agent.registry.members |= {member.name: member for member in saved.members}
        for address, departure in saved.former:
            agent.registry.former.add(address, departure)
        agent.registry.update(agent.now_ns(), int(agent.store_time()))
        remove_previous_name(agent, saved.name)
