"""The ledger: a node's parsed copy of all episodes and receipts.

They are entries of the incident store:

    episode:INCIDENT        an `Episode`
    sent:CHANNEL:INCIDENT   a `Receipt`

The ledger reads only the entries that have changed, so resolved incidents cost no time. Episodes
and receipts can arrive in either order. A receipt that is ahead of its episode proves that the
episode has advanced, so the ledger then reports the receipt's phase.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from priomon_core.cluster.compat import read_record
from priomon_core.cluster.episodes import Episode
from priomon_core.cluster.incidents import CLUSTER, MACHINES
from priomon_core.cluster.receipts import Receipt
from priomon_core.config import SECOND
from priomon_core.shared.entry import FOREVER, MAX_ENTRY_BYTES, MAX_LIFE_SECONDS, Entry
from priomon_core.shared.store import Change
from priomon_core.shared.stores import MAX_INCIDENT_DOWNTIME_SECONDS, IncidentStore

EPISODE, RECEIPT = "episode:", "sent:"
RESOLVED_TTL_NS = MAX_INCIDENT_DOWNTIME_SECONDS * SECOND


class Stamp(NamedTuple):
    """The version and the writer's key of an entry, and when it was written (ns)."""

    counter: int = 0
    writer: int = 0
    at: int = 0


def _stamp(entry: Entry, now: int) -> Stamp:
    return Stamp(entry.counter, entry.writer, now - entry.age * SECOND)


class Ledger:
    """The episodes and receipts in `store`, by incident key. Call `refresh` before reading."""

    def __init__(self, store: IncidentStore) -> None:
        self.store = store
        self.firing: dict[str, Episode] = {}
        """The open episodes."""
        self._changed_keys = store.watch()
        self._episodes: dict[str, tuple[Episode, Stamp]] = {}
        self._receipts: dict[str, dict[str, tuple[Receipt, Stamp]]] = {}  # then by channel
        self._receipt_keys: dict[str, tuple[str, str]] = {}  # each one's incident and channel
        self._watchers: list[set[str]] = []

    def watch(self) -> set[str]:
        """Return a set of all incidents, to which the ledger adds every one that changes."""
        self._watchers.append({*self._episodes, *self._receipts})
        return self._watchers[-1]

    def unwatch(self, changed: set[str]) -> None:
        """Stop adding to a set that `watch` has returned."""
        self._watchers = [watcher for watcher in self._watchers if watcher is not changed]

    def refresh(self, now: int) -> None:
        """Read the entries that have changed."""
        incidents = set()
        for key in self._changed_keys:
            entry = self.store.get(key, now)
            if key.startswith(EPISODE):
                incidents.add(self._read_episode(key, entry, now))
            else:
                incidents.update((self._forget_receipt(key), self._read_receipt(key, entry, now)))
        incidents.discard("")
        self._changed_keys.clear()
        for incident in sorted(incidents):
            episode = self.episode(incident)
            if episode.is_firing:
                self.firing[incident] = episode
            else:
                self.firing.pop(incident, None)
        for watcher in self._watchers:
            watcher |= incidents

    def _read_episode(self, key: str, entry: Entry | None, now: int) -> str:
        """Store the episode in an entry, and return its incident."""
        incident = key.removeprefix(EPISODE)
        self._episodes.pop(incident, None)
        if entry is not None and (episode := Episode.from_text(entry.text)) is not None:
            self._episodes[incident] = episode, _stamp(entry, now)
        return incident

    def _forget_receipt(self, key: str) -> str:
        """Drop the receipt that was read from a key, and return its incident, or "" if none was."""
        incident, channel = self._receipt_keys.pop(key, ("", ""))
        if incident:
            self._receipts[incident].pop(channel, None)
            if not self._receipts[incident]:
                del self._receipts[incident]
        return incident

    def _read_receipt(self, key: str, entry: Entry | None, now: int) -> str:
        """Store the receipt in an entry, and return its incident, or "" if it has no receipt."""
        if entry is None:
            return ""
        if key.startswith(RECEIPT):
            _, channel, incident = [*key.split(":", 2), ""][:3]
            receipt = Receipt.from_text(entry.text)
        else:
            channel, incident, receipt = read_record(entry)
        if receipt is None or not incident or channel in self._receipts.get(incident, ()):
            return ""
        self._receipts.setdefault(incident, {})[channel] = receipt, _stamp(entry, now)
        self._receipt_keys[key] = incident, channel
        return incident

    def episode(self, incident: str) -> Episode:
        """Return an incident's episode. Its phase is 0 if the incident has not fired recently."""
        episode, stamp = self._episodes.get(incident) or (Episode(), Stamp())
        for receipt, receipt_stamp in self._receipts.get(incident, {}).values():
            if receipt.phase > episode.phase and receipt_stamp.counter > stamp.counter:
                episode = Episode(receipt.phase, receipt.severity, receipt.since)
        return episode

    def episode_stamp(self, incident: str) -> Stamp:
        """Return the stamp of an incident's episode, or an empty one if it has not arrived."""
        return self._episodes[incident][1] if incident in self._episodes else Stamp()

    def receipt(self, incident: str, channel: str, scope: str) -> tuple[Receipt, Stamp]:
        """Return what a channel was last told about an incident.

        Releases before 0.4.0 kept one record for all channels of a `scope`.
        """
        receipts = self._receipts.get(incident, {})
        return receipts.get(channel) or receipts.get(scope) or (Receipt(), Stamp())

    def last_notification(self, incident: str) -> Stamp | None:
        """Return the stamp of the latest receipt for an open episode, if a channel was told."""
        phase = self.episode(incident).phase
        receipts = self._receipts.get(incident, {}).values()
        stamps = [stamp for receipt, stamp in receipts if receipt.phase == phase]
        return max(stamps) if stamps and incident in self.firing else None

    def put_episodes(self, episodes: Mapping[str, Episode], now: int) -> None:
        """Write episodes, by incident. Raises `SettingError` or its subclass `StoreFullError`."""
        changes = []
        for incident, episode in episodes.items():
            key = EPISODE + incident
            life = FOREVER if episode.is_firing else MAX_INCIDENT_DOWNTIME_SECONDS
            changes.append(Change(key, episode.to_text(MAX_ENTRY_BYTES - len(key.encode())), life))
        self.store.write(changes, now)
        self.refresh(now)

    def put_receipts(self, channel: str, receipts: Mapping[str, Receipt], now: int) -> None:
        """Write a channel's receipts, by incident. Raises `StoreFullError`."""
        changes = []
        for incident, receipt in receipts.items():
            # Even an open receipt expires, so that a removed channel leaves nothing behind.
            life = MAX_LIFE_SECONDS if receipt.is_firing else MAX_INCIDENT_DOWNTIME_SECONDS
            changes.append(Change(f"{RECEIPT}{channel}:{incident}", receipt.to_text(), life))
        self.store.write(changes, now)
        self.refresh(now)


def firing_age(store: IncidentStore, incident: str, now: int) -> int | None:
    """Return how long ago (ns) an incident was recorded as firing, or None if it is not firing."""
    entry = store.get(EPISODE + incident, now)
    if entry is not None:
        episode = Episode.from_text(entry.text)
        return entry.age * SECOND if episode is not None and episode.is_firing else None
    for scope in (CLUSTER, MACHINES):
        entry = store.get(f"{scope}told {incident}", now)
        if entry is not None and read_record(entry)[2] is not None:
            return entry.age * SECOND
    return None
