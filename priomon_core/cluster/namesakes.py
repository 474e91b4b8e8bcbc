"""Tells the original from its copies, when several machines want the same name.

The machine that started last holds the name, and the others continue as NAME@HOST:PORT (see
conflicts.py). But the configuration and history under that name belong to the *original*, which is
the machine that started first.

A restart would make the original look like the latest copy. So a machine that gives up its name
records a *claim* in the member store, and renews it while the conflict lasts:

    claims HOST:PORT NAME    the text is the machine's generation when it first gave up NAME

The lowest generation wins. A claim outlasts a reboot, and then expires, so that a copy can succeed
an original that was retired. A machine without a claim counts by its present name.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from contextlib import suppress

from priomon_core.config import SECOND
from priomon_core.shared.store import Store, StoreFullError
from priomon_core.state.identity import Address, Identity, append_address

CLAIM_PREFIX = "claims "
CLAIM_SECONDS = 240
RENEW_SECONDS = 60


def find_wanted_name(name: str, address: Address | str, names: Collection[str]) -> str:
    """Return a machine's name without the address that a conflict has appended to it.

    A name that was truncated to make room for the address is looked up in `names`.
    """
    if "@" not in name:
        return name
    stem = name.removesuffix(f"@{address}")
    if stem == name or stem in names:
        return stem
    longer = (each for each in names if "@" not in each and append_address(each, address) == name)
    return min(longer, default=stem)


class Namesakes:
    """The name conflicts that a node knows of. `store` is its member store."""

    def __init__(self, store: Store) -> None:
        self.originals: dict[str, str] = {}
        """The address of the original, for each name that is or recently was in conflict."""
        self._store = store
        self._displaced: dict[Identity, str] = {}  # the name that each of these nodes wants

    def is_copy(self, name: str, address: Address | str) -> bool:
        """Return whether `name` belongs to another machine than the one at `address`."""
        return name in self.originals and self.originals[name] != str(address)

    def set_live_nodes(self, live: Iterable[Identity], names: Collection[str]) -> None:
        """Find the nodes that have given up their names. `names` are those of all members."""
        self._displaced = {
            each: wanted
            for each in live
            if (wanted := find_wanted_name(each.name, each.address, names)) != each.name
        }

    def update(self, own_name: str, own_address: str, now: int) -> None:
        """Renew the local node's claim, and find the originals."""
        claims = {
            (name, str(each.address)): each.generation for each, name in self._displaced.items()
        }
        for entry in self._store.find(CLAIM_PREFIX, now):
            address, _, name = entry.key.removeprefix(CLAIM_PREFIX).partition(" ")
            if entry.text.isdecimal():
                claims[name, address] = int(entry.text)
        self.originals = dict(sorted(claims, key=lambda each: (claims[each], each), reverse=True))
        if (own_name, own_address) in claims and own_name in self._displaced.values():
            self._renew(_claim_key(own_name, own_address), claims[own_name, own_address], now)

    def withdraw(self, name: str, address: str, now: int) -> None:
        """Delete the claim of a machine that is being removed from the cluster."""
        self._store.remove([_claim_key(name, address)], now)

    def _renew(self, key: str, generation: int, now: int) -> None:
        entry = self._store.get(key, now)
        if entry is None or entry.age >= RENEW_SECONDS:
            with suppress(StoreFullError):  # the node then counts by its present name
                self._store.put({key: str(generation)}, now, CLAIM_SECONDS * SECOND)


def _claim_key(name: str, address: str) -> str:
    return f"{CLAIM_PREFIX}{address} {name}"
