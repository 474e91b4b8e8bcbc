"""Remembers the addresses of the machines that are no longer members, and why they are not."""

from __future__ import annotations

from enum import StrEnum

MAX_FORMER_MEMBERS = 1024  # the oldest are dropped first


class Departure(StrEnum):
    """The way in which a membership has ended. The values are saved."""

    REMOVED = "removed"  # by a user
    LEFT = "left"  # a guest has said goodbye
    LAPSED = "lapsed"  # a guest has been silent for too long, perhaps only because of a partition


class FormerMembers:
    """The latest `Departure` at each address. A present member may have that address again.

    Attributes:
        changes: A counter that grows whenever `by_address` changes.
    """

    def __init__(self) -> None:
        self.by_address: dict[str, Departure] = {}
        self.changes = 0

    def add(self, address: str, departure: Departure) -> None:
        """Record that the machine at an address is no longer a member."""
        self.changes += self.by_address.pop(address, None) != departure
        self.by_address[address] = departure
        if len(self.by_address) > MAX_FORMER_MEMBERS:
            del self.by_address[next(iter(self.by_address))]

    def clear(self) -> None:
        """Forget all addresses."""
        self.by_address.clear()
        self.changes += 1
