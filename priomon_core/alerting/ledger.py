"""The ledger: reads and writes the episodes and receipts, which are entries of the incident store.

    episode:INCIDENT           an `Episode`
    sent:INCIDENT<tab>CHANNEL  a `Receipt`
    moved:CHANNEL              the channel got a new address, and kept its receipts

The ledger follows the store's changes, and keeps only the open episodes parsed, so resolved
incidents cost no time and no further memory. Episodes and receipts can arrive in either order. A
receipt that is ahead of its episode proves that the episode has advanced, so the ledger then
reports the receipt's phase.

The store may also hold an earlier format, which records.py reads as receipts.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import CLUSTER, MACHINES
from priomon_core.alerting.receipts import UNCONFIRMED, Receipt
from priomon_core.alerting.records import OpenRecords, convert_to_episode, record_age
from priomon_core.config import SECOND
from priomon_core.shared.entry import FOREVER, MAX_ENTRY_BYTES, MAX_LIFE_SECONDS, Entry
from priomon_core.shared.kinds import MAX_INCIDENT_DOWNTIME_SECONDS, IncidentStore
from priomon_core.shared.store import Change

EPISODE, RECEIPT, MOVED = "episode:", "sent:", "moved:"
SKIPPED = " skipped"  # follows a channel's name in the receipts of what its filter has rejected
UNDELIVERED = "undelivered"  # stands for a channel in the receipt that marks a failed delivery
RESOLVED_TTL_NS = MAX_INCIDENT_DOWNTIME_SECONDS * SECOND


class Stamp(NamedTuple):
    """The version and the writer's key of an entry, and when it was written (ns)."""

    counter: int = 0
    writer: int = 0
    at: int = 0


def _stamp(entry: Entry, now: int) -> Stamp:
    return Stamp(entry.counter, entry.writer, now - entry.age * SECOND)


def receipt_key(incident: str, channel: str) -> str:
    """Return the key of a channel's receipt for an incident."""
    return f"{RECEIPT}{incident}\t{channel}"


def _incident_of(key: str) -> str:
    """Return the incident in the key of an episode or a receipt, or "" for any other key."""
    if key.startswith(RECEIPT):
        return key.removeprefix(RECEIPT).rpartition("\t")[0]
    return key.removeprefix(EPISODE) if key.startswith(EPISODE) else ""


class Ledger:
    """The episodes and receipts in `store`, by incident key. Call `refresh` before reading."""

    def __init__(self, store: IncidentStore) -> None:
        self.store = store
        self.firing: dict[str, Episode] = {}
        """The open episodes."""
        self._changed_keys = store.watch()
        self._now = 0  # of the last refresh
        self._channels: dict[str, set[str]] = {}  # the result of `watch`, by channel
        self._records = OpenRecords(store)

    def watch(self, channel: str) -> set[str]:
        """Return a set of all incidents, to which the ledger adds every one that changes.

        `channel` is the channel that needs it. Call `unwatch` when that channel is removed.
        """
        incidents = {*map(_incident_of, self.store.all_keys()), *self._records.keys} - {""}
        self._channels[channel] = incidents
        return incidents

    def unwatch(self, changed: set[str]) -> None:
        """Stop adding to a set that `watch` has returned."""
        self._channels = {
            name: each for name, each in self._channels.items() if each is not changed
        }

    def refresh(self, now: int) -> None:
        """Read the entries that have changed."""
        self._now = now
        incidents = set()
        for key in self._changed_keys:
            incident = _incident_of(key)
            incidents.update([incident] if incident else self._records.refresh(key, now))
        incidents.discard("")
        self._changed_keys.clear()
        for incident in sorted(incidents):
            episode = self.episode(incident)
            if episode.is_firing:
                self.firing[incident] = episode
            else:
                self.firing.pop(incident, None)
        for watcher in self._channels.values():
            watcher |= incidents

    def _receipts(self, incident: str) -> dict[str, tuple[Receipt, Stamp]]:
        """Return an incident's receipts, by channel or, for a record, by scope."""
        now, receipts = self._now, {}
        for entry in self.store.find(receipt_key(incident, ""), now):
            if receipt := Receipt.from_text(entry.text):
                receipts[entry.key.rpartition("\t")[2]] = receipt, _stamp(entry, now)
        for scope, receipt, entry in self._records.read(incident, now):
            receipts[scope] = receipt, _stamp(entry, now)
        return receipts

    def episode(self, incident: str) -> Episode:
        """Return an incident's episode. Its phase is 0 if the incident has not fired recently."""
        entry = self.store.get(EPISODE + incident, self._now)
        episode = (entry and Episode.from_text(entry.text)) or Episode()
        counter = 0 if entry is None else entry.counter
        for channel, (receipt, stamp) in self._receipts(incident).items():
            if receipt.phase <= episode.phase or stamp.counter <= counter:
                continue
            if channel in (CLUSTER, MACHINES):
                episode = convert_to_episode(receipt)
            # The receipt of a removed channel stays open after its episode has expired.
            elif channel in self._channels or self._now - stamp.at < RESOLVED_TTL_NS // 2:
                episode = Episode(receipt.phase, receipt.severity, receipt.since)
        return episode

    def episode_stamp(self, incident: str) -> Stamp:
        """Return the stamp of an incident's episode, or an empty one if it has not arrived."""
        entry = self.store.get(EPISODE + incident, self._now)
        return Stamp() if entry is None else _stamp(entry, self._now)

    def receipt(self, incident: str, channel: str, scope: str) -> tuple[Receipt, Stamp]:
        """Return what a channel was last sent about an incident.

        A stored record stands in for all channels of its `scope`.
        """
        receipts = self._receipts(incident)
        return receipts.get(channel) or receipts.get(scope) or (Receipt(), Stamp())

    def last_notification(self, incident: str) -> Stamp | None:
        """Return the stamp of the latest receipt for an open episode, if a channel was notified."""
        if incident not in self.firing:
            return None
        phase, receipts = self.firing[incident].phase, self._receipts(incident).values()
        return max((stamp for receipt, stamp in receipts if receipt.phase == phase), default=None)

    def note_undelivered(self, episodes: Mapping[str, Episode], now: int) -> None:
        """Record that a channel has failed to receive these episodes. Raises `StoreFullError`."""
        # With phase 0, such a receipt says nothing about the episode's state.
        marks = {key: Receipt(0, UNCONFIRMED, max(each.since, 0)) for key, each in episodes.items()}
        new = {key: it for key, it in marks.items() if self.receipt(key, UNDELIVERED, "")[0] != it}
        self.put_receipts(UNDELIVERED, new, now)

    def is_undelivered(self, incident: str, ended: Episode) -> bool:
        """Return whether a channel has failed to receive an episode, and none has confirmed it."""
        receipts = self._receipts(incident)
        return UNDELIVERED in receipts and not any(
            receipt.phase >= ended.phase - 1 and receipt.severity != UNCONFIRMED
            for channel, (receipt, _) in receipts.items()
            if not channel.endswith(SKIPPED)
        )

    def last_delivery(self, channel: str, now: int) -> int | None:
        """Return when any node last sent an alert to a channel's address (ns), if that is known."""
        moved = self.store.get(MOVED + channel, now)
        suffix = f"\t{channel}"
        keys = [key for key in self.store.all_keys() if key.endswith(suffix)]
        times = []
        for entry in filter(None, (self.store.get(key, now) for key in keys)):
            if moved is not None and entry.counter < moved.counter:
                continue
            receipt = Receipt.from_text(entry.text)
            if receipt is not None and receipt.severity != UNCONFIRMED:
                times.append(_stamp(entry, now).at)
        return max(times, default=None)

    def note_new_address(self, channel: str, now: int) -> None:
        """Record that a channel's receipts so far say nothing about its address."""
        self.store.put({MOVED + channel: "moved"}, now, MAX_LIFE_SECONDS * SECOND)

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
            changes.append(Change(receipt_key(incident, channel), receipt.to_text(), life))
        self.store.write(changes, now)
        self.refresh(now)


def firing_age(store: IncidentStore, incident: str, now: int) -> int | None:
    """Return how long ago (ns) an incident was recorded as firing, or None if it is not firing."""
    entry = store.get(EPISODE + incident, now)
    if entry is not None:
        episode = Episode.from_text(entry.text)
        return entry.age * SECOND if episode is not None and episode.is_firing else None
    return record_age(store, incident, now)
