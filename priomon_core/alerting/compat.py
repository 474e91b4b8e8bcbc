"""Ends the notification records of releases before 0.4.0, whose format ledger.py describes.

Older agents in the cluster go on writing such records, and read no receipts.
"""

from __future__ import annotations

from collections.abc import Container

from priomon_core.alerting.incidents import CLUSTER, MACHINES
from priomon_core.alerting.ledger import read_record
from priomon_core.shared.entry import FOREVER, Entry
from priomon_core.shared.kinds import MAX_INCIDENT_DOWNTIME_SECONDS, IncidentStore
from priomon_core.shared.store import Change


def find_resolution(store: IncidentStore, incident: str, now: int) -> Entry | None:
    """Return an older agent's latest record of an incident, if that says that it is over."""
    keys = (f"{scope}told{mark}{incident}" for scope in (CLUSTER, MACHINES) for mark in " :")
    records = [entry for key in keys if (entry := store.get(key, now))]
    latest = max(records, key=lambda entry: entry.version, default=None)
    return latest if latest is not None and read_record(latest)[2] is None else None


def expire_records(store: IncidentStore, firing: Container[str], now: int) -> None:
    """Let the open records of resolved incidents expire. Call this only if no older agent is left.

    They expire before the episodes and receipts that replace them.
    """
    changes = [
        Change(entry.key, entry.text, MAX_INCIDENT_DOWNTIME_SECONDS // 2)
        for scope in (CLUSTER, MACHINES)
        for entry in store.find(f"{scope}told", now)
        if entry.life == FOREVER and read_record(entry)[1] not in firing
    ]
    store.write(changes, now)
