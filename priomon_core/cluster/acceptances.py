"""Known problems that a user has accepted, such as an array with a slot that is always empty.

An acceptance is an entry in the configuration store, so it applies on all agents. It records how
bad the item was and why, and stops applying when the item gets worse or has a new cause.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from priomon_core.shared.health import HealthItem, State, decode_causes
from priomon_core.shared.status import DECODE_ERRORS, decode_text, encode_json
from priomon_core.shared.store import Store
from priomon_core.state.identity import strip_address

PREFIX = "accepted "  # of the keys; machine, kind and name follow, separated by tabs


class Acceptance(NamedTuple):
    """A user's acknowledgement of a known problem with a machine's disk, container or similar item.

    The field `item` holds the item's health at the time when the user accepted the problem.
    """

    machine: str
    item: HealthItem

    @property
    def key(self) -> str:
        """The key under which this acceptance is saved in the shared configuration store."""
        return _key(self.machine, self.item)


def accept(config: Store, machine: str, item: HealthItem, now: int) -> None:
    """Record that a user accepts the current problem of an item, such as a disk or container.

    Raises `StoreFullError`.
    """
    text = encode_json([item.state, item.predicate, item.damage, item.causes])
    config.put({_key(machine, item): text}, now, None)


def revoke(config: Store, acceptances: Iterable[Acceptance], now: int) -> None:
    """Delete acceptances from `config`, so that their problems no longer count as acknowledged."""
    config.remove([acceptance.key for acceptance in acceptances], now)


def is_accepted(config: Store, machine: str, item: HealthItem, now: int) -> bool:
    """Return whether a user has acknowledged the problem of an item, such as a disk or container.

    The result is False if the item's health may have become worse since the acknowledgement.
    """
    entry = config.get(_key(machine, item), now)
    entry = entry or config.get(_key(strip_address(machine), item), now)  # in a name conflict
    acceptance = None if entry is None else _decode(entry.key, entry.text)
    return acceptance is not None and not item.may_be_worse_than(acceptance.item)


def list_acceptances(config: Store, now: int, machine: str | None = None) -> list[Acceptance]:
    """Return the health problems that users have accepted, on all machines or on one.

    The result is sorted by machine, and then by the item's kind and name.
    """
    prefix = PREFIX if machine is None else f"{PREFIX}{machine}\t"
    decoded = (_decode(entry.key, entry.text) for entry in config.find(prefix, now))
    return [acceptance for acceptance in decoded if acceptance is not None]


def _key(machine: str, item: HealthItem) -> str:
    return f"{PREFIX}{machine}\t{item.kind}\t{item.name}"


@lru_cache(maxsize=4096)  # the alert rules read the same entries every second
def _decode(key: str, text: str) -> Acceptance | None:
    """Parse an entry, or return None if it is invalid. Later releases may append fields."""
    try:
        machine, kind, name = key.removeprefix(PREFIX).split("\t")
        state, predicate, damage, *rest = json.loads(text)
        item = HealthItem(kind, name, State(state), decode_text(predicate), int(damage))
        item = item._replace(causes=decode_causes(rest))
    except DECODE_ERRORS:
        return None
    return Acceptance(machine, item)
