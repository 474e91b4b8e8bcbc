"""The stores of one node.

Each kind of shared data has its own store and limits, so that none can displace another.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from random import Random
from typing import NamedTuple

from priomon_core.config import GossipSettings
from priomon_core.shared.clock import ClusterClock
from priomon_core.shared.entry import FOREVER, Entry, validation_error
from priomon_core.shared.peers import PeerSampler
from priomon_core.shared.replication import Replicator
from priomon_core.shared.status import StatusStore
from priomon_core.shared.store import Store, Writer
from priomon_core.shared.sync import Sync
from priomon_core.shared.timekeeper import Timekeeper
from priomon_core.state.messages import Message
from priomon_core.state.replica import Replica
from priomon_core.strategy import Outbox, Peer, Receiver

MISSING, REMOVED = "missing ", "removed "  # the prefixes of keys in the member store
SILENCE_PREFIX = "silence "  # of keys in the configuration store
OPEN_RUN, CLOSED_RUN = "open ", "run "  # the prefixes of the keys of runs in the ping store
TIMER_RESET = "reset "  # the prefix of the keys that restart a job's timer
# After a longer downtime, saved open incidents are not restored. This is how long the cluster
# remembers that an incident was resolved.
MAX_INCIDENT_DOWNTIME_SECONDS = 7 * 24 * 3600


class ConfigStore(Store):
    """Rules, channels, silences and checks. Nothing is evicted except tombstones."""

    name = "config"
    quota = 4096
    capacity = 4 * quota
    full_message = (
        "the cluster has no room for more rules, channels, silences and checks; "
        "remove some that you no longer need"
    )
    # Keys are versioned separately, so a clock that is far ahead affects only the keys that its
    # machine wrote.
    orders_all_keys = False
    remembers_expiry = True

    def is_allowed(self, entry: Entry) -> bool:
        """A silence must expire."""
        return not (entry.text and entry.life == FOREVER and entry.key.startswith(SILENCE_PREFIX))

    def can_evict(self, entry: Entry) -> bool:
        """Only tombstones are evicted."""
        return not entry.text


class LeaseStore(Store):
    """Short-lived entries, such as leases on sending a notification. A new one always fits."""

    name = "leases"
    capacity = 1024


class IncidentStore(Store):
    """Episodes and receipts; see alerting/ledger.py.

    The entries of an open incident have a long lifetime or none. Those of a resolved one last
    `MAX_INCIDENT_DOWNTIME_SECONDS`.
    """

    name = "incidents"
    quota = 100_000
    capacity = 120_000
    full_message = (
        "the cluster cannot track more open alerts; fix their causes, or narrow the rules that fire"
    )
    max_tombstone_seconds = MAX_INCIDENT_DOWNTIME_SECONDS

    def __init__(self, writer: Writer) -> None:
        super().__init__(writer)
        self._watchers: list[set[str]] = []

    def can_evict(self, entry: Entry) -> bool:
        """Open incidents are never evicted."""
        return entry.life <= MAX_INCIDENT_DOWNTIME_SECONDS

    def drop_if_outdated(self, downtime_seconds: int) -> None:
        """Drop the restored entries after a long downtime.

        The peers may have resolved and forgotten these incidents. They supply the open ones.
        """
        if downtime_seconds > MAX_INCIDENT_DOWNTIME_SECONDS:
            for key in sorted(self._restored, reverse=True):
                self._drop(key)

    def all_keys(self) -> list[str]:
        """Return the keys of all entries, tombstones included."""
        return list(self._records)

    def watch(self) -> set[str]:
        """Return a set of all keys, to which the store adds every key that changes from now on."""
        self._watchers.append(set(self._records))
        return self._watchers[-1]

    def _insert(self, entry: Entry, now: int) -> None:
        super()._insert(entry, now)
        for changed in self._watchers:
            changed.add(entry.key)

    def _drop(self, key: str) -> None:
        super()._drop(key)
        for changed in self._watchers:
            changed.add(key)


class MemberStore(Store):
    """Members that are missing or were removed; see cluster/members.py."""

    name = "members"
    quota = 20_000
    capacity = 2 * quota
    full_message = (
        f"the cluster cannot track more than {quota:,} missing machines; "
        "remove retired ones with `priomon forget`"
    )
    # Tombstones can expire early, because a live machine deletes any old entry about itself that
    # reappears.
    max_tombstone_seconds = 3600

    def can_evict(self, entry: Entry) -> bool:
        """Missing members are never evicted."""
        return not (entry.text and entry.key.startswith(MISSING))

    def is_urgent(self, entry: Entry) -> bool:
        """Return whether a change is sent at once.

        The tombstones of returning machines wait for a batch, because hundreds may return at once.
        """
        return bool(entry.text) or not entry.key.startswith(MISSING)


class CustomStore(Store):
    """Entries that programs write through `node.notes` under keys of their own.

    The oldest ones are evicted.
    """

    name = "custom"
    capacity = 1024


class PingStore(Store):
    """The latest pings and runs of scheduled jobs."""

    name = "pings"
    quota = 4096
    capacity = 2 * quota
    full_message = "the cluster has no room for the pings of more heartbeats"

    def is_routine(self, entry: Entry) -> bool:
        """A ping is routine unless it comes with a reset, as those that change a job's state do."""
        return not entry.key.startswith(TIMER_RESET)

    def can_evict(self, entry: Entry) -> bool:
        """Only tombstones are evicted."""
        return not entry.text


class Usage(NamedTuple):
    """The fill level of a store.

    `entries` counts tombstones too, and `rejected` counts entries from peers that did not fit.
    """

    store: str
    entries: int
    percent: float
    rejected: int


class Stores(Receiver):
    """The stores of the node that owns `replica`.

    `locate` maps a node's key to its peer address, or to None unless the node is alive.
    """

    def __init__(
        self,
        replica: Replica,
        outbox: Outbox,
        locate: Callable[[int], Peer | None],
        settings: GossipSettings,
        random: Random,
    ) -> None:
        self._writer = Writer(lambda: replica.key, self._on_write)
        self.config = ConfigStore(self._writer)
        self.leases = LeaseStore(self._writer)
        self.incidents = IncidentStore(self._writer)
        self.members = MemberStore(self._writer)
        self.custom = CustomStore(self._writer)
        self.status = StatusStore(self._writer, lambda: replica.values.identity(replica.own).name)
        self.pings = PingStore(self._writer)
        self.all = (
            self.config,
            self.leases,
            self.incidents,
            self.members,
            self.custom,
            self.status.table,
            self.pings,
        )
        """Every store, at the position that is its number on the wire."""
        self.peers = PeerSampler(replica, locate, random)
        self.replicator = Replicator(
            self.all,
            (self.leases,),
            (self.status.table,),
            replica,
            outbox,
            self.peers,
            settings,
            random,
        )
        self.write_listeners: list[Callable[[Store, Sequence[Entry], int], None]] = []
        self.round_listeners: list[Callable[[int], None]] = []
        self.timekeeper: Timekeeper | None = None
        """The result of `keep_time`. Simulated nodes have none."""
        self.is_active = False
        """Whether `round` has to be called.

        Most simulated nodes never use their stores, and pay nothing for them.
        """

    @property
    def persistent(self) -> list[Store]:
        """The stores that a driver saves."""
        return [store for store in self.all if store is not self.leases]

    def set_wall_clock(self, unix_ns: int, now: int) -> None:
        """Record that the wall clock shows `unix_ns` at the node's time `now`.

        The wall clock decides the order of concurrent writes. `keep_time` takes precedence.
        """
        if self.timekeeper is None:
            self._writer.set_wall_clock(unix_ns, now)

    def keep_time(self, clock: ClusterClock, now: int) -> Timekeeper:
        """Take the time from `clock`, and compare it with the clocks of peers."""
        self.timekeeper = Timekeeper(self, self._writer, clock, now)
        self.replicator.clock_readings = self.timekeeper.readings
        return self.timekeeper

    def start(self, comparisons: int) -> None:
        """Sync the stores with peers in the next `comparisons` rounds, even if they are empty."""
        self.replicator.startup_comparisons = comparisons
        self.is_active = comparisons > 0 or any(self.all)

    def round(self, now: int) -> None:
        """Drop expired entries, send queued changes, and sync with a peer when that is due."""
        for store in self.all:
            store.expire(now)
        self.status.reassert(now)
        self.replicator.round(now)
        self.is_active = self.replicator.startup_comparisons > 0 or any(self.all)
        for listener in self.round_listeners:
            listener(now)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a `Sync` message."""
        assert isinstance(message, Sync)
        if self.timekeeper is not None and self.timekeeper.receive(message, now):
            self.replicator.send_clock(source, now)
        self.replicator.receive(message, source, now)
        self.is_active |= bool(message.entries)

    def merge(self, store: Store, entries: Iterable[Entry], now: int) -> list[Entry]:
        """Merge entries from a file or an old agent, skip invalid ones, and return the new ones."""
        merged = [
            entry
            for entry in entries
            if validation_error(entry) is None and store.merge(entry, now)
        ]
        self.is_active |= bool(merged)
        return merged

    def snapshot(self, now: int) -> dict[str, list[Entry]]:
        """Return the entries of the persistent stores, by the name of the store."""
        return {store.name: store.dump(now) for store in self.persistent}

    def restore(
        self, snapshot: Mapping[str, Iterable[Entry]], now: int, downtime_seconds: int | None
    ) -> None:
        """Merge a snapshot that was taken `downtime_seconds` ago, or at an unknown time."""
        seconds = downtime_seconds or 0
        for store in self.persistent:
            entries = (Entry(*entry).aged(seconds) for entry in snapshot.get(store.name, ()))
            store.mark_restored(self.merge(store, entries, now), downtime_seconds is not None)
        if self.incidents.name in snapshot:
            self.incidents.drop_if_outdated(seconds)

    def usage(self) -> list[Usage]:
        """Return the fill levels of the config, member, incident and status stores.

        For the status store, this is the use of the local machine's quota.
        """
        limited = (self.config, self.members, self.incidents)
        usage = [
            Usage(store.name, len(store), 100 * store.pinned / store.quota, store.rejected)
            for store in limited
        ]
        table = self.status.table
        return [*usage, Usage(table.name, len(table), self.status.used_percent(), table.rejected)]

    def _on_write(self, store: Store, entries: Sequence[Entry], now: int) -> None:
        self.is_active = True
        self.replicator.push(store, entries)
        for listener in self.write_listeners:
            listener(store, entries, now)
