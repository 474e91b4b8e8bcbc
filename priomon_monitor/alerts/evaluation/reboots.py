"""Records reboots, during which a machine's sites and jobs get time to come back.

A machine records its own clean shutdown. After a power cut, the machines that are back first record
the others. The record is an entry of the incident store, so the machine knows it after the reboot.

A second shutdown within 5 min gives the dependants no further time.
"""

from __future__ import annotations

from contextlib import suppress

from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS
from priomon_core.config import SECOND
from priomon_core.shared.store import Store, StoreFullError

KEY_PREFIX = "shutdown:"
GRACE_SECONDS = RETURN_TIMEOUT_SECONDS
# Another reboot within this time gets no new grace period. Otherwise a machine that keeps
# rebooting would mute its sites for ever.
MIN_INTERVAL_SECONDS = 300


def record_reboot(store: Store, machine: str, since: int, now: int) -> None:
    """Record that a machine has been shutting down or booting since the time `since` (ns)."""
    if store.get(KEY_PREFIX + machine, now) is None:
        with suppress(StoreFullError):  # its sites then alert as after a crash
            store.put(
                {KEY_PREFIX + machine: "reboot"},
                now,
                MIN_INTERVAL_SECONDS * SECOND,
                (now - since) // SECOND,
            )


def rebooting_machines(store: Store, now: int) -> list[str]:
    """Return the machines whose reboot began less than `GRACE_SECONDS` ago."""
    entries = store.find(KEY_PREFIX, now)
    return [entry.key.removeprefix(KEY_PREFIX) for entry in entries if entry.age < GRACE_SECONDS]
