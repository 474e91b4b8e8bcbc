"""Known problems that a user has accepted, such as an array with a slot that is always empty.

An acceptance is an entry in the configuration store, so it applies on all agents. It records how
bad the item was, and stops applying when the item gets worse.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

from priomon_core.shared.health import HealthItem, State
from priomon_core.shared.status import DECODE_ERRORS, decode_text, encode_json
from priomon_core.shared.store import Store

PREFIX = "accepted "  # of the keys; machine, kind and name follow, separated by tabs


class Acceptance(NamedTuple):
    """An item of a machine, as it was when a user accepted it."""

    machine: str
    item: HealthItem

    @property
    def key(self) -> str:
        """The key in the configuration store."""
        return _key(self.machine, self.item)


def accept(config: Store, machine: str, item: HealthItem, now: int) -> None:
    """Accept the current health of an item. Raises `StoreFullError`."""
    text = encode_json([item.state, item.predicate, item.damage])
    config.put({_key(machine, item): text}, now, None)


def revoke(config: Store, acceptances: Iterable[Acceptance], now: int) -> None:
    """Remove acceptances."""
    config.remove([acceptance.key for acceptance in acceptances], now)


def is_accepted(config: Store, machine: str, item: HealthItem, now: int) -> bool:
    """Return whether a user has accepted an item's current health, or a worse one."""
    entry = config.get(_key(machine, item), now)
    acceptance = None if entry is None else _decode(entry.key, entry.text)
    return acceptance is not None and not item.may_be_worse_than(acceptance.item)


def list_acceptances(config: Store, now: int, machine: str | None = None) -> list[Acceptance]:
    """Return the acceptances for all machines, or for one, sorted by machine, kind and name."""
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
        state, predicate, damage, *_ = json.loads(text)
        item = HealthItem(kind, name, State(state), decode_text(predicate), int(damage))
    except DECODE_ERRORS:
        return None
    return Acceptance(machine, item)
