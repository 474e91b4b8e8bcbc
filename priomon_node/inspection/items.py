"""The results that collectors return."""

from __future__ import annotations

from typing import Any, NamedTuple

from priomon_core.shared.health_state import State as State

Reading = dict[str, Any]
"""The counters that a collector needs in its next run. They must be serializable as JSON."""


class Verdict(NamedTuple):
    """A state, and its reason as a sentence without the subject, such as "is degraded"."""

    state: State
    predicate: str
    damage: int = 0
    is_limited: bool = False
    is_starting: bool = False


class Item(NamedTuple):
    """The health of one container, unit, array, pool, file system or disk.

    `name` and `reason` contain untrusted text, which must be escaped for display. `damage` counts
    lost disks, bad sectors or errors, so that it grows when a problem gets worse within one state.
    `is_limited` means that only the overall state was readable, and not the error counters. If such
    an item is `UNKNOWN`, its overall state is good. `is_starting` means that an `OK` container or
    unit has not yet shown whether it works.
    """

    kind: str
    name: str
    state: State
    reason: str
    damage: int = 0
    is_limited: bool = False
    is_starting: bool = False


class Report(NamedTuple):
    """A collector's results, and the counters to pass to its next run.

    If `is_complete` is false, an item that is not listed may still exist.
    """

    items: list[Item]
    reading: Reading
    is_complete: bool = True


def make_item(kind: str, name: str, verdict: Verdict) -> Item:
    """Return an item whose reason is a complete sentence that starts with its name."""
    state, predicate, damage, is_limited, is_starting = verdict
    reason = f"{name} {predicate.rstrip('.')}."
    return Item(kind, name, state, reason, damage, is_limited, is_starting)


def unreadable(cause: object) -> Verdict:
    """Return the `UNKNOWN` state and its reason for an item or source that cannot be read."""
    return Verdict(State.UNKNOWN, f"cannot be read: {cause}")


def format_count(count: int, noun: str) -> str:
    """Format a count with a regular noun: 1 error, 1,975 errors."""
    return f"1 {noun}" if count == 1 else f"{count:,} {noun}s"
