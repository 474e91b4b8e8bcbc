"""Spreads crossings as rumours too (rumours.py), so that no crashed node holds them up.

The tree cannot wait until it misses a parent, because noticing that is the delay. But a rumour
costs several times as much as the tree's pushes, so the whole cluster shares a *ration* of them.
Each node keeps count of the rumours that it hears. A node that has lately started one leaves half
of the ration to the others, so that a flapping metric cannot use it up.

A node also pushes what a rumour has brought, so the neighbours in the tree need no rumour.
"""

from __future__ import annotations

from priomon_core.config import NEVER, SECOND
from priomon_core.rumours import Rumours
from priomon_core.state.description import precedes
from priomon_core.state.messages import Push, Rumour
from priomon_core.tree.neighbours import Neighbours

INTERVAL_PERIODS = 10  # between rumours, in the long run, because a long period is to save traffic
BURST = 10  # rumours at once
MAX_DEBT = 2 * BURST  # many nodes may start a rumour before they hear of each other's
RECENT_INTERVALS = 60
MAX_COUNTED = 32  # crossings that a node remembers, so that it counts each rumour once
# An earlier release does not push what a rumour has brought, and then ignores the tree's copy.
FIRST_RELEASE = (0, 15)


class Ration:
    """Decides which crossings a node of the tree spreads as rumours. All times are in ns."""

    def __init__(self, rumours: Rumours, neighbours: Neighbours) -> None:
        self._rumours = rumours
        self._neighbours = neighbours
        self._replica = neighbours.replica
        self._counted: list[tuple[int, int]] = []  # the key and version of recent crossings
        self._interval = INTERVAL_PERIODS * max(neighbours.period, SECOND)
        self._paid_at = 0  # when the ration is whole again
        self._started_at = -NEVER

    def start(self, slot: int, now: int) -> None:
        """Start a rumour of an origin's latest crossing, if the ration has one left."""
        is_recent = now - self._started_at < RECENT_INTERVALS * self._interval
        has_share = self._has_share(BURST // 2 if is_recent else BURST, now)
        if has_share and self._rumours.may_send(now) and self._count(slot, now):
            self._started_at = now
            self._rumours.add(slot)

    def start_for_metered(self, push: Push, now: int) -> None:
        """Start the rumours that the sender of a push, which was just applied, cannot afford."""
        for slot, _, version, base, _, _ in push.entries:
            is_newest = version == self._replica.versions[slot]
            if is_newest and 0 < base < self._find_crossing(slot):
                self.start(slot, now)

    def list_known(self, rumour: Rumour) -> dict[int, int]:
        """Return this node's versions of a rumour's origins, by slot. Call this before `hear`."""
        slots = (slot for slot, version in enumerate(rumour.row, rumour.start) if version)
        return {slot: known for slot in slots if (known := self._replica.versions[slot])}

    def hear(self, known: dict[int, int], now: int) -> None:
        """Count the crossings of a rumour that was just applied, and forward the new ones."""
        for slot, version in known.items():
            has_share = self._has_share(MAX_DEBT, now)
            if self._count(slot, now) and has_share and self._find_crossing(slot) > version:
                self._rumours.add(slot)

    def _has_share(self, rumours: int, now: int) -> bool:
        return self._paid_at + self._interval <= now + rumours * self._interval

    def _find_crossing(self, slot: int) -> int:
        return self._replica.values.last_crossing(slot, self._replica.versions[slot])

    def _count(self, slot: int, now: int) -> bool:
        """Charge the ration for an origin's latest crossing, and return whether that was due."""
        crossing = self._replica.values.keys[slot], self._find_crossing(slot)
        if crossing[1] <= 1 or crossing in self._counted:  # no peer knows a node before version 1
            return False
        self._counted = [crossing, *self._counted[: MAX_COUNTED - 1]]
        self._paid_at = min(
            max(self._paid_at, now) + self._interval, now + MAX_DEBT * self._interval
        )
        return True

    def spread(self, now: int) -> None:
        """Send the waiting rumours, or drop them if a link shows that they may meet a queue."""
        replica, links = self._replica, self._neighbours.links.values()
        if any(link.queue.is_nearly_full(now) for link in links):
            self._rumours.waiting.clear()
        linked = {link.key for link in links}

        def is_wanted(key: int) -> bool:
            slot = None if key in linked else replica.known(key)
            if slot is None:
                return False
            return not precedes(replica.values.identity(slot).release.version, FIRST_RELEASE)

        self._rumours.spread(is_wanted, now)
