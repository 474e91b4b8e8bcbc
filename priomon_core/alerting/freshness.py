"""Decides whether a node's data is current enough to act on. No other module decides that.

    start, suspend      -> WAKING      for `CATCH_UP_NS`
    no majority         -> ISOLATED
    majority regained   -> REJOINING   for as long as it was isolated, up to a limit
    otherwise           -> CURRENT

A node that is waking or rejoining compares its stores with its peers', and neither records nor
sends anything. An isolated node acts on what it knows at first hand. After `OWN_VIEW_NS` it also
acts on its own view of the rest, because a silent monitor is worse than one that may be wrong.

Even a current node may lack what a single peer knows: one that has only just arrived, or one that
is still booting after a power cut.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from enum import Enum, auto

from priomon_core.cluster.members import MemberRegistry
from priomon_core.config import SECOND
from priomon_core.node import GossipNode

CATCH_UP_NS = 10 * SECOND
MAX_QUIET_PERIODS = 10  # for the remaining nodes to reconnect
# At a long period, the node must not stay mute for minutes. It must also correct its receipts
# before the other side sends the resolutions, or those would be sent twice.
MAX_QUIET_NS = 45 * SECOND
MIN_SUSPEND_NS = 15 * SECOND  # a longer pause between two ticks counts as a suspend
OWN_VIEW_NS = 600 * SECOND
SYNC_TIME_NS = 15 * SECOND  # for the status of a peer that has just arrived


class Standing(Enum):
    """The states of `Freshness`."""

    WAKING = auto()
    ISOLATED = auto()
    REJOINING = auto()
    CURRENT = auto()


class Freshness:
    """The standing of `node`, which started at `started` (ns). `registry` has its members."""

    def __init__(
        self, node: GossipNode, started: int, registry: MemberRegistry | None = None
    ) -> None:
        self.resumed_at: int | None = None
        """When the node last resumed from a suspend (ns)."""
        self.isolated_since: int | None = None
        self.lost_majority_at = started
        """When the node last lost a majority that it had fully rejoined (ns)."""
        self._node = node
        self._registry = registry
        self._awake_at = started + CATCH_UP_NS
        self._rejoined_at = started
        self._caught_up_at = started  # its stores, after it has regained a majority
        self._ticked_at: int | None = None
        self._arrived_at: dict[str, int] = {}  # by the name of each running peer

    # Inputs

    def tick(self, now: int) -> None:
        """Notice a suspend. Call this once a second."""
        if self._has_slept(now):
            self.resumed_at = now
            self._awake_at = now + CATCH_UP_NS
            self._arrived_at = dict.fromkeys(self._arrived_at, self._awake_at)
            if self.isolated_since is not None:
                self.isolated_since = now
            self._node.stores.replicator.catch_up()
        self._ticked_at = now

    def set_majority(self, has_majority: bool, now: int, period: int = SECOND) -> None:
        """Record whether the node sees a majority. `period` is that of its failure detector."""
        if not has_majority and self.isolated_since is None:
            self.isolated_since = now
            if now >= self._rejoined_at:
                self.lost_majority_at = now
        elif has_majority and self.isolated_since is not None:
            longest = min(MAX_QUIET_PERIODS * period, MAX_QUIET_NS)
            self._rejoined_at = now + min(now - self.lost_majority_at, longest)
            self._caught_up_at = min(self._rejoined_at, now + CATCH_UP_NS)
            self.isolated_since = None
            self._node.stores.replicator.catch_up()

    def set_running_peers(self, names: Iterable[str], now: int) -> None:
        """Record which other machines are running."""
        self._arrived_at = {name: self._arrived_at.get(name, now) for name in names}

    # The node as a whole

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

    def has_rejoined(self, now: int) -> bool:
        """Return whether the node sees a majority, and the rest have had time to reconnect."""
        return self.isolated_since is None and now >= self._rejoined_at

    def is_in_sync(self, now: int) -> bool:
        """Return whether the node sees a majority, and has compared its stores with its peers'.

        That takes longer than `CATCH_UP_NS` if it finds its peers late.
        """
        stores = self._node.stores
        if self.standing(now) in (Standing.WAKING, Standing.ISOLATED) or now < self._caught_up_at:
            return False
        if not stores.replicator.startup_comparisons:
            return True
        return not stores.peers.sample(stores.peers.groups.current, 1)  # no peer to compare with

    def is_resuming(self, now: int) -> bool:
        """Return whether the node's data predates a suspend."""
        if self._has_slept(now):
            return True
        return self.resumed_at is not None and now < self.resumed_at + CATCH_UP_NS

    def isolated_for(self, now: int) -> int:
        """Return for how long (ns) the node has been without a majority, or 0."""
        return 0 if self.isolated_since is None else now - self.isolated_since

    def leaves_to_majority(self, written_at: int, now: int) -> bool:
        """Return whether the other side of a partition has an entry too, and should act on it."""
        if self.isolated_since is None or self.isolated_for(now) >= OWN_VIEW_NS:
            return False
        return written_at < self.isolated_since

    def _has_slept(self, now: int) -> bool:
        return self._ticked_at is not None and now - self._ticked_at >= MIN_SUSPEND_NS

    # Single peers

    def new_peers(self, now: int) -> set[str]:
        """Return the peers that have only just arrived, so that their status may be old."""
        return {name for name, at in self._arrived_at.items() if now - at < SYNC_TIME_NS}

    def others_may_be_booting(self, now: int) -> bool:
        """Return whether the node has just started, perhaps together with all others."""
        return self._registry is not None and self._registry.is_within_return_timeout(now)

    def awaits_member(self, now: int) -> bool:
        """Return whether a known member may still be booting, with newer entries on its disk."""
        return any(self.awaited_members(now))

    def awaited_members(self, now: int) -> Iterator[str]:
        """Yield the members that may still be booting."""
        registry = self._registry
        if registry is not None and self.others_may_be_booting(now):
            names = (member.name for member in registry.absent())
            yield from (name for name in names if not registry.is_missed(name, now))
