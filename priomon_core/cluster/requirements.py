"""The containers and services that must be running.

A requirement is an entry in the configuration store, so it can be changed from any machine. The
machine that it names enforces it, by reporting the item as failing.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from priomon_core.shared.store import Store

PREFIX = "required "  # of the keys; machine, kind and name follow, separated by tabs
_TEXT = "[]"  # later releases may add fields


class Requirement(NamedTuple):
    """A container or systemd service that must be running on a machine."""

    machine: str
    kind: str
    name: str

    @property
    def key(self) -> str:
        """The key of this requirement in the configuration store."""
        return PREFIX + "\t".join(self)


def add_requirement(config: Store, requirement: Requirement, now: int) -> None:
    """Save a requirement. Raises `StoreFullError`."""
    config.put({requirement.key: _TEXT}, now, None)


def remove_requirements(config: Store, requirements: Iterable[Requirement], now: int) -> None:
    """Delete requirements."""
    config.remove([requirement.key for requirement in requirements], now)


def list_requirements(config: Store, now: int) -> list[Requirement]:
    """Return the requirements of all machines, sorted."""
    keys = (entry.key.removeprefix(PREFIX).split("\t") for entry in config.find(PREFIX, now))
    return [Requirement(*parts) for parts in keys if len(parts) == len(Requirement._fields)]
