"""Decides whether a node's data is current enough to act on.

    start, suspend      -> WAKING      for `CATCH_UP_NS`
    no majority         -> ISOLATED
    majority regained   -> REJOINING   for as long as it was isolated, up to `CATCH_UP_NS`
    otherwise           -> CURRENT

A node that is waking or rejoining compares its stores with its peers', and neither records nor
sends anything. An isolated node acts on what it knows at first hand. After `OWN_VIEW_NS` it also
acts on its own view of the rest, because a silent monitor is worse than one that may be wrong.
"""

from __future__ import annotations

from enum import Enum, auto

from priomon_core.config import SECOND
from priomon_core.node import GossipNode

CATCH_UP_NS = 10 * SECOND
MIN_SUSPEND_NS = 15 * SECOND  # a longer pause between two ticks counts as a suspend
OWN_VIEW_NS = 600 * SECOND


class Standing(Enum):
    """The states of `Freshness`."""

    WAKING = auto()
    ISOLATED = auto()
    REJOINING = auto()
    CURRENT = auto()


class Freshness:
    """The standing of `node`, which started at `started` (ns)."""

    def __init__(self, node: GossipNode, started: int) -> None:
        self.resumed_at: int | None = None
        """When the node last resumed from a suspend (ns)."""
        self.isolated_since: int | None = None
        self._node = node
        self._awake_at = started + CATCH_UP_NS
        self._rejoined_at = started
        self._ticked_at: int | None = None

    def tick(self, now: int) -> None:
        """Notice a suspend. Call this once a second."""
        if self._has_slept(now):
            self.resumed_at = now
            self._awake_at = now + CATCH_UP_NS
            if self.isolated_since is not None:
                self.isolated_since = now
            self._node.stores.replicator.catch_up()
        self._ticked_at = now

    def set_majority(self, has_majority: bool, now: int) -> None:
        """Record whether the node sees a majority."""
        if not has_majority and self.isolated_since is None:
            self.isolated_since = now
        elif has_majority and self.isolated_since is not None:
            self._rejoined_at = now + min(now - self.isolated_since, CATCH_UP_NS)
            self.isolated_since = None
            self._node.stores.replicator.catch_up()

    def standing(self, now: int) -> Standing:
        """Return the current state."""
        if now < self._awake_at or self._has_slept(now):
            return Standing.WAKING
        if self.isolated_since is not None:
            return Standing.ISOLATED
        return Standing.REJOINING if now < self._rejoined_at else Standing.CURRENT

    def may_act(self, now: int) -> bool:
        """Return whether the node may record and send what it knows."""
        return self.standing(now) in (Standing.ISOLATED, Standing.CURRENT)

    def is_resuming(self, now: int) -> bool:
        """Return whether the node's data predates a suspend."""
        if self._has_slept(now):
            return True
        return self.resumed_at is not None and now < self.resumed_at + CATCH_UP_NS

    def isolated_for(self, now: int) -> int:
        """Return for how long (ns) the node has been without a majority, or 0."""
        return 0 if self.isolated_since is None else now - self.isolated_since

    def _has_slept(self, now: int) -> bool:
        return self._ticked_at is not None and now - self._ticked_at >= MIN_SUSPEND_NS
