"""Runs the health collectors in a thread, and publishes their results in the status store."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from priomon_core.cluster.acceptances import Acceptance, accept, list_acceptances, revoke
from priomon_core.cluster.renames import is_being_renamed
from priomon_core.cluster.requirements import list_requirements, remove_requirements
from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.shared.health import Health, ItemKey, publish_health, read_health
from priomon_monitor.health.inspection import systemd
from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.inspector import Inspector
from priomon_monitor.health.inspection.items import Item, Reading, make_item, unreadable
from priomon_monitor.health.inspection.readings_file import parse_readings, upgrade_readings
from priomon_monitor.health.inspection.runner import SOURCES
from priomon_monitor.health.inspection.snapshot import INTERVAL_SECONDS, Snapshot
from priomon_monitor.health.required import RequiredItems
from priomon_monitor.health.tracker import Memory, Tracker
from priomon_node.agent import Agent
from priomon_node.runtime.concurrency import Worker, next_tick
from priomon_node.state.directory import SavedFile
from priomon_node.state.file import Stored, unchanged
from priomon_node.state.root_snapshot import MAX_AGE_SECONDS

# By then the agent has received what it published before a restart, even without a state directory.
START_DELAY_SECONDS = 10.0
# Without the root service, the agent runs the collectors itself. That costs more CPU time.
OWN_INTERVAL_SECONDS = 60.0
# The number of healthy items and the progress of a rebuild can change in every run. Such changes
# are published at most this often.
MINOR_CHANGE_INTERVAL_NS = 600 * SECOND
READINGS_SAVE_SECONDS = 3600
SERVICE_POLL_SECONDS = 2.0  # while a new result is needed; the root service takes no requests


class SavedHealth(NamedTuple):
    """The content of health.json."""

    memory: Memory = Memory()
    readings: Mapping[str, Reading] = {}


def _parse(content: Mapping[str, Any]) -> SavedHealth:
    return SavedHealth(Memory.from_json(content), parse_readings(content))


HEALTH_FILE = Stored("health.json", _parse, (unchanged, upgrade_readings))


class HealthPublisher:
    """Inspects `host`, and publishes the health of its containers, disks and other items.

    Only items whose kind is in `kinds` are inspected. `on_inspected` gets each result.
    """

    def __init__(
        self,
        agent: Agent,
        host: Host,
        saved: SavedHealth | None,
        on_inspected: Callable[[Snapshot], Awaitable[None]],
    ) -> None:
        memory, readings = saved or SavedHealth()
        self.kinds: Collection[str] = ()
        self.inspector = Inspector(host, readings)
        self.snapshot: Snapshot | None = None
        """The results of the last run."""
        self.state_file = SavedFile(HEALTH_FILE, self._content, self._change_mark)
        self.measured_at: int | None = None
        """When the published results were collected (ns)."""
        self._host = host
        self._requested_at: int | None = None  # until there are results from after this time (ns)
        self._is_requested = asyncio.Event()
        self._agent = agent
        self._on_inspected = on_inspected
        self._tracker = Tracker(memory)
        self._required_items = RequiredItems()
        self._worker = Worker()
        self._service_kinds: set[str] = set()  # those in the root service's last report
        self._last_change: tuple[int, Health] | None = None
        self._published_generation: int | None = None

    async def run(self) -> None:
        """Inspect the machine periodically."""
        await asyncio.sleep(START_DELAY_SECONDS)
        while True:
            self._prune_requirements()
            self._is_requested.clear()
            await self._inspect()
            await self._wait_for_next_run()

    def inspect_again(self) -> None:
        """Get new results as soon as possible."""
        if self.kinds:
            self._requested_at = self._agent.now_ns()
            self._is_requested.set()

    async def _wait_for_next_run(self) -> None:
        has_service = self.snapshot is not None and self.snapshot.from_service
        seconds = INTERVAL_SECONDS if has_service else OWN_INTERVAL_SECONDS
        if has_service and self._requested_at is not None:
            seconds = SERVICE_POLL_SECONDS
        with suppress(TimeoutError):
            async with asyncio.timeout_at(next_tick(seconds)):
                await self._is_requested.wait()

    async def _inspect(self) -> None:
        required = self._read_required()
        self.inspector.urgent_kinds = {kind for kind, _ in required}
        self.inspector.required_units = [name for kind, name in required if kind == systemd.KIND]
        if not self.kinds:
            # Withdraw what was published earlier, and report requirements that cannot be checked.
            if self._read_published() is not None or self.inspector.urgent_kinds:
                self._update((), ())
            return
        if self._requested_at is not None:
            self.inspector.urgent_kinds = self.kinds
        # A read from a dead disk can block forever.
        watchdog = asyncio.create_task(self._report_stuck())
        try:
            self.snapshot = await self._worker.call(partial(self.inspector.inspect, self.kinds))
        except OSError as error:  # no thread can be started now
            self._give_up(error.strerror or str(error))
            return
        finally:
            watchdog.cancel()
        items, unread_kinds = self.snapshot.items, self.snapshot.unread_kinds
        found_kinds = {item.kind for item in items}
        if self.snapshot.from_service:
            self._service_kinds = found_kinds
        # The root service's file has gone, and the agent itself finds no trace of these items.
        lost_kinds = self._service_kinds.intersection(self.kinds) - found_kinds - unread_kinds
        lost = _unreadable_sources(lost_kinds, "the root service has stopped")
        items = self._update([*items, *lost], unread_kinds | lost_kinds)
        age = self._host.monotonic_time() - self.snapshot.monotonic_seconds
        self.measured_at = self._agent.now_ns() - round(age * SECOND)
        if self._requested_at is not None and self.measured_at >= self._requested_at:
            self._requested_at = None
        await self._on_inspected(self.snapshot._replace(items=items))

    async def _report_stuck(self) -> None:
        """Report a blocked inspection, and repeat that in case the agent's generation changes."""
        await asyncio.sleep(MAX_AGE_SECONDS)
        while True:
            self._give_up(f"a collector has been blocked for {MAX_AGE_SECONDS / 60:g} min")
            await asyncio.sleep(OWN_INTERVAL_SECONDS)

    def _give_up(self, cause: str) -> None:
        """Publish each known data source as unreadable, because inspection failed with `cause`."""
        known_kinds = self._tracker.memory.known_kinds.intersection(self.kinds)
        self._update(_unreadable_sources(known_kinds, cause), self.kinds)

    def _read_published(self) -> Health | None:
        return read_health(self._agent.node.stores.status, self._agent.identity.name)

    def _read_required(self) -> list[ItemKey]:
        agent = self._agent
        requirements = list_requirements(agent.node.stores.config, agent.now_ns())
        names = self._own_names()
        return [(kind, name) for node, kind, name in requirements if node in names]

    def _own_names(self) -> set[str]:
        """Return the names whose configuration applies here: two during a name conflict."""
        own = self._agent.identity
        return {own.name, self._agent.registry.wanted_name(own)}

    def _owns(self, name: str) -> bool:
        """Return whether this machine may change what is stored under a name."""
        is_copy = self._agent.registry.namesakes.is_copy(name, self._agent.identity.address)
        return name in self._own_names() and not is_copy

    def _prune_requirements(self) -> None:
        """Delete the requirements of machines that have been removed from the cluster."""
        agent = self._agent
        config, now = agent.node.stores.config, agent.now_ns()
        requirements = list_requirements(config, now)
        if ended := [each for each in requirements if self._is_gone(each.machine, now)]:
            remove_requirements(config, ended, now)
            agent.flush()

    def _update(self, found: Collection[Item], unread_kinds: Collection[str]) -> list[Item]:
        """Publish the results of the collectors, and return them with the requirements applied."""
        agent = self._agent
        stores = agent.node.stores
        now = agent.now_ns()
        acceptances = list_acceptances(stores.config, now)
        accepted = {item.key: item for node, item in acceptances if node in self._own_names()}
        read_kinds = set(self.kinds).difference(unread_kinds)
        items = self._required_items.apply(found, self._read_required(), read_kinds, now)
        published = self._read_published()
        health = self._tracker.update(items, self.kinds, unread_kinds, published, accepted, now)
        generation = agent.identity.generation  # also changes with the address or the tags
        if generation != self._published_generation or self._is_due(health, now):
            self._published_generation = generation
            self._last_change = now, health
            publish_health(stores.status, health.counts, health.items.values(), now, generation)
        self._record_causes([each for each in acceptances if self._owns(each.machine)], health, now)
        if ended := [each for each in acceptances if self._has_ended(each, now)]:
            revoke(stores.config, ended, now)
            agent.flush()
        return items

    def _record_causes(self, accepted: Iterable[Acceptance], health: Health, now: int) -> None:
        """Add the current causes to acceptances that were stored without any."""
        for machine, item in accepted:
            current = health.items.get(item.key)
            if item.causes or not (current and current.causes) or current.may_be_worse_than(item):
                continue
            with suppress(PriomonError):  # the store is full; the next run tries again
                completed = item._replace(causes=current.causes)
                accept(self._agent.node.stores.config, machine, completed, now)

    def _is_due(self, health: Health, now: int) -> bool:
        if self._last_change is None:
            return True
        changed_at, last = self._last_change
        if _essentials(health) != _essentials(last):
            return True
        return health != last and now - changed_at >= MINOR_CHANGE_INTERVAL_NS

    def _has_ended(self, acceptance: Acceptance, now: int) -> bool:
        """Return whether a problem that a user accepted is over, so that its acceptance can end."""
        if self._owns(acceptance.machine):
            health = self._read_published()
            current = None if health is None else health.items.get(acceptance.item.key)
            # An unknown item can count as clear, but may be the very thing that was accepted.
            is_unchanged = current is not None and current.state is acceptance.item.state
            return not is_unchanged and self._tracker.has_settled(acceptance.item.key, now)
        return self._is_gone(acceptance.machine, now)

    def _is_gone(self, machine: str, now: int) -> bool:
        """Return whether a machine has been removed, rather than renamed."""
        config = self._agent.node.stores.config
        return self._agent.registry.is_abandoned(machine, now) and not is_being_renamed(
            config, machine, now
        )

    def warnings(self) -> Iterator[str]:
        """Yield a warning if some problems do not fit in this machine's status."""
        health = self._read_published()
        if health is not None and health.omitted:
            yield (
                f"This machine has too many failing or unreadable items to share: {health.omitted} "
                "of them are counted, but raise no alert. `priomon inspect` lists all."
            )

    def _content(self) -> dict[str, Any] | None:
        if self.snapshot is None:
            return None
        return self._tracker.memory.to_json() | {"readings": self.inspector.readings}

    def _change_mark(self) -> object:
        """Return a value that changes whenever health.json needs to be written.

        The collectors' counters change all the time, so they trigger a write only every
        `READINGS_SAVE_SECONDS`, or when they change the state of an item.
        """
        period = self._agent.unix_time() // READINGS_SAVE_SECONDS
        return self._tracker.memory, self.inspector.remembered_states, self.snapshot is None, period


def _unreadable_sources(kinds: Collection[str], cause: str) -> list[Item]:
    """Return an `UNKNOWN` item with the reason `cause` for each data source of these `kinds`."""
    sources = [source for source in SOURCES if source.kind in kinds]
    return [make_item(source.kind, source.name, unreadable(cause)) for source in sources]


def _essentials(health: Health) -> object:
    """Return the part of `health` that can start or end an alert."""
    counts = {kind: counts._replace(ok=0, running=0) for kind, counts in health.counts.items()}
    return counts, {item._replace(predicate="") for item in health.items.values()}
