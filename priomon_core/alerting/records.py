"""Reads the records that releases before 0.4.0 kept in the incident store, as receipts.

    SCOPEtold INCIDENT    "STATE TIMES SEVERITY SINCE NODE"; also with "told:"

An open record stands in for the receipts of all channels of its scope, so an upgrade repeats no
notification and loses no resolution.
"""

from __future__ import annotations

from collections.abc import Container, Iterator

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import CLUSTER, CUT_OFF, MACHINES
from priomon_core.alerting.receipts import UNCONFIRMED, Receipt
from priomon_core.config import SECOND
from priomon_core.shared.entry import FOREVER, Entry
from priomon_core.shared.kinds import MAX_INCIDENT_DOWNTIME_SECONDS, IncidentStore
from priomon_core.shared.store import Change

_SENT_STATES = ("firing", "handed-on")


def _read_record(entry: Entry) -> tuple[str, str, Receipt | None]:
    """Return a record's scope, incident and receipt. The incident is "" for any other entry."""
    scope = CLUSTER if entry.key.startswith(CLUSTER) else MACHINES
    name = entry.key.removeprefix(scope)
    if not name.startswith(("told ", "told:")):
        return scope, "", None
    incident = name[len("told ") :]
    state, _, severity, since, node = [*entry.text.split(" ", 4), "", "", "", ""][:5]
    if state == "over":
        return scope, incident, None
    if incident == CUT_OFF:  # its key named no machine
        incident = f"{CUT_OFF} {node}".rstrip()
    if state not in _SENT_STATES:
        severity = UNCONFIRMED
    return scope, incident, Receipt(1, severity, int(since) if since.isdecimal() else 0)


class OpenRecords:
    """An index of the open records in `store`. `keys` has their keys, by incident."""

    def __init__(self, store: IncidentStore) -> None:
        self._store = store
        self._incidents: dict[str, str] = {}  # by key
        self.keys: dict[str, set[str]] = {}

    def refresh(self, key: str, now: int) -> list[str]:
        """Index an entry if it is an open record, and return its incidents before and after."""
        if before := self._incidents.pop(key, ""):
            self.keys[before].remove(key)
            if not self.keys[before]:
                del self.keys[before]
        entry = self._store.get(key, now)
        _, incident, receipt = ("", "", None) if entry is None else _read_record(entry)
        if incident and receipt is not None:
            self._incidents[key] = incident
            self.keys.setdefault(incident, set()).add(key)
        return [before, incident]

    def read(self, incident: str, now: int) -> Iterator[tuple[str, Receipt, Entry]]:
        """Yield the scope, the receipt and the entry of an incident's open records."""
        for key in sorted(self.keys.get(incident, ())):
            if entry := self._store.get(key, now):
                scope, _, receipt = _read_record(entry)
                if receipt is not None:
                    yield scope, receipt, entry


def convert_to_episode(receipt: Receipt) -> Episode:
    """Return the episode of a record, which does not say which version of its rule has fired."""
    return Episode(receipt.phase, receipt.severity, receipt.since, rule_version="older")


def record_age(store: IncidentStore, incident: str, now: int) -> int | None:
    """Return the age (ns) of an incident's open record, or None if it has none."""
    for scope in (CLUSTER, MACHINES):
        entry = store.get(f"{scope}told {incident}", now)
        if entry is not None and _read_record(entry)[2] is not None:
            return entry.age * SECOND
    return None


def expire_records(store: IncidentStore, firing: Container[str], now: int) -> None:
    """Let the open records of resolved incidents expire.

    They expire before the episodes and receipts that replace them.
    """
    changes = [
        Change(entry.key, entry.text, MAX_INCIDENT_DOWNTIME_SECONDS // 2)
        for scope in (CLUSTER, MACHINES)
        for entry in store.find(f"{scope}told", now)
        if entry.life == FOREVER and _read_record(entry)[1] not in firing
    ]
    store.write(changes, now)
