"""The record of notifications that releases before 0.4.0 kept, for programs that use it.

PrioMon itself uses episodes and receipts (alerting/ledger.py). An *audience* is a group of
channels: those configured on single machines, or those of the whole cluster.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

from priomon_core.alerting.episodes import FLAP_WINDOW_SECONDS
from priomon_core.alerting.incidents import CLUSTER, MACHINES, HasStores
from priomon_core.alerting.ledger import RESOLVED_TTL_NS
from priomon_core.config import SECOND
from priomon_core.shared.entry import Entry

ANNOUNCEMENT_TTL_NS = 60 * SECOND  # lifetime of the announcement of a resolution
FLAP_WINDOW_NS = FLAP_WINDOW_SECONDS * SECOND


class RecordState(StrEnum):
    """The state of an incident, as last reported to the recipients of notifications.

    The enum's values are stored on disk and shared between nodes.
    """

    FIRING = "firing"  # it fires, and the writer of the record will send the resolution
    UNOWNED = "handed-on"  # it fires, and any node may send the resolution
    RESOLVED = "over"  # it was resolved, or never sent
    # A notification may or may not have arrived: it is being sent, or its sender disappeared and no
    # later attempt has succeeded.
    UNCERTAIN = "unsure"

    @classmethod
    def _missing_(cls, value: object) -> RecordState:
        return cls.UNCERTAIN  # a later release may write other states

    @property
    def is_firing(self) -> bool:
        """Whether a notification that the incident is firing was definitely sent."""
        return self in (RecordState.FIRING, RecordState.UNOWNED)


class AlertDetails(NamedTuple):
    """The details that an incident's first notification gave, and that later ones repeat.

    `since` is in Unix seconds. `node` is set only if the incident's key names no node.
    """

    severity: str
    since: int
    node: str = ""


class IncidentRecord(NamedTuple):
    """A parsed entry of the notification log: what has been reported about one incident.

    The field `times` counts how often the incident has fired recently.
    """

    state: RecordState = RecordState.RESOLVED
    times: int = 0
    details: AlertDetails | None = None


def parse_record(entry: Entry | None) -> IncidentRecord:
    """Parse an entry of the notification log into an `IncidentRecord`."""
    if entry is None:
        return IncidentRecord()
    return _parse(entry.text)


@lru_cache(maxsize=4096)  # the same records are read every second
def _parse(text: str) -> IncidentRecord:
    state, times, severity, since, node = [*text.split(" ", 4), "", "", "", ""][:5]
    details = None
    if severity and since.isdecimal():
        details = AlertDetails(severity, int(since), node)
    return IncidentRecord(RecordState(state), int(times) if times.isdecimal() else 0, details)


def record_age(entry: Entry) -> int:
    """Return the time since a record was written (ns)."""
    return entry.age * SECOND


def open_incidents(node: HasStores, now: int) -> dict[str, Entry]:
    """Return the notification log entries of all unresolved incidents, by incident key."""
    return NotificationLog(node, CLUSTER).open(now) | NotificationLog(node, MACHINES).open(now)


class NotificationLog:
    """A shared log of the notifications sent to one audience (group of recipients).

    Methods identify incidents by their keys.
    """

    def __init__(self, node: HasStores, audience: str = MACHINES) -> None:
        self._store = node.stores.incidents
        self._record_prefix = audience + "told"
        self._ending_prefix = audience + "ending"

    def open(self, now: int) -> dict[str, Entry]:
        """Return the log entries of the incidents that recipients may believe to be firing."""
        start = len(self._record_prefix) + 1
        return {
            entry.key[start:]: entry
            for entry in self._store.find(self._record_prefix, now)
            if parse_record(entry).state != RecordState.RESOLVED
        }

    def get(self, incident: str, now: int) -> IncidentRecord:
        """Return the record of the last notification about an incident."""
        return parse_record(self.entry(incident, now))

    def entry(self, incident: str, now: int) -> Entry | None:
        """Return the store entry that holds an incident's record, if there is one."""
        return self._store.get(_entry_key(self._record_prefix, incident), now)

    def record(
        self,
        incidents: Mapping[str, RecordState],
        now: int,
        said: Mapping[str, AlertDetails] | None = None,
    ) -> None:
        """Record the new states of some incidents, and the details that were sent (`said`)."""
        open_texts: dict[str, str] = {}
        resolved_texts: dict[str, str] = {}
        for incident, state in incidents.items():
            entry = self.entry(incident, now)
            before = parse_record(entry)
            times = before.times
            was_resolved = before.state == RecordState.RESOLVED
            if entry is not None and was_resolved and record_age(entry) >= FLAP_WINDOW_NS:
                times = 0
            if state == RecordState.FIRING and not before.state.is_firing:
                times += 1
            key = _entry_key(self._record_prefix, incident)
            if state == RecordState.RESOLVED:
                resolved_texts[key] = f"{state} {times}"
                continue
            details = (said or {}).get(incident, before.details)
            if details is not None and before.details is not None:
                # Only the severity can change after the first notification.
                details = before.details._replace(severity=details.severity)
            open_texts[key] = " ".join([state, str(times), *map(str, details or ())]).rstrip()
        self._store.put(resolved_texts, now, RESOLVED_TTL_NS)
        self._store.put(open_texts, now, None)

    def take_over(
        self, incidents: Iterable[str], state: RecordState, now: int, min_age: int = 0
    ) -> None:
        """Set the logged state of some incidents, and make this node the writer of their records.

        The records keep their age, because no notification was sent. Younger ones are backdated to
        `min_age` seconds.
        """
        texts_by_age: dict[int, dict[str, str]] = {}
        for incident in incidents:
            entry = self.entry(incident, now)
            if entry is not None:
                _, _, rest = entry.text.partition(" ")
                age = max(entry.age, min_age)
                texts_by_age.setdefault(age, {})[entry.key] = f"{state} {rest}".rstrip()
        lifetime = RESOLVED_TTL_NS if state == RecordState.RESOLVED else None
        for seconds, texts in texts_by_age.items():
            self._store.put(texts, now, lifetime, age=seconds)

    def announce_resolution(self, incidents: Iterable[str], now: int) -> None:
        """Announce that this node is about to send the resolutions of some incidents."""
        texts = {_entry_key(self._ending_prefix, incident): "soon" for incident in incidents}
        self._store.put(texts, now, ANNOUNCEMENT_TTL_NS)

    def announcer_of(self, incident: str, now: int) -> int | None:
        """Return the key of the node that announced it will send an incident's resolution.

        Return None if there is no announcement, or if the incident's record is newer.
        """
        ending = self._store.get(_entry_key(self._ending_prefix, incident), now)
        if ending is None:
            return None
        record = self.entry(incident, now)
        if record is not None and record.counter > ending.counter:
            return None
        return ending.writer

    def withdraw(self, incidents: str | Iterable[str], now: int) -> None:
        """Cancel the announcement that a node is about to report some incidents as resolved."""
        if isinstance(incidents, str):
            incidents = [incidents]
        self._store.remove(
            [_entry_key(self._ending_prefix, incident) for incident in incidents], now
        )

    def last_sender(self, now: int) -> int | None:
        """Return the key of the node that sent the latest notification, or None."""
        records = self._store.find(self._record_prefix, now)
        sent = [
            (entry.counter, entry.writer)
            for entry in records
            if parse_record(entry).state in (RecordState.FIRING, RecordState.RESOLVED)
        ]
        return max(sent)[1] if sent else None


def _entry_key(prefix: str, incident: str) -> str:
    """Return the key of an incident's entry.

    Releases before 0.3 read every entry that begins with the prefix and a space, and they know only
    incidents of whole machines. A colon instead of the space hides the other incidents from them.
    """
    is_whole_machine = ":" not in incident.partition(" ")[0]
    separator = " " if is_whole_machine else ":"
    return prefix + separator + incident
