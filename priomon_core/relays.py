"""Ways to nodes that can only call out: a router or firewall in front of them lets answers in, and
nothing else.

Whoever was called by such a node lately answers through the hole that the call made. All others
send over a *relay*, which passes the datagram on through a hole of its own. The relays of a node
are the next nodes after it, in the order of the keys, that everybody can reach. So all who know the
same nodes choose the same relays, nobody has to announce them, and when one dies the next takes its
place. The node itself calls its relays often enough that the holes stay open. One with a data
budget does not: it is reached when it speaks.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import Protocol

from priomon_core.config import SECOND
from priomon_core.replica import Replica
from priomon_core.strategy import Peer

RELAY_FORMAT = 2  # of the wire, from which on there are relays
RELAYS_PER_NODE = 2  # relays of a node: while one dies, every second datagram arrives
NAT_TIMEOUT_NS = 25 * SECOND  # for which a router surely lets answers in; many close after 30 s
KEEPALIVE_INTERVAL_NS = 15 * SECOND  # between two calls to a relay, so that one may be lost


class Directory(Protocol):
    """Which origin lives where, as far as this node knows. An `AgentReplica` is one."""

    def key_at(self, peer: Peer) -> int | None:
        """The key of the origin at a peer, None if none is known."""
        ...

    def peer_of(self, key: int) -> Peer | None:
        """Where datagrams for an origin go, None if nobody knows."""
        ...

    def home(self, key: int) -> object:
        """What a node is behind, equal for nodes that reach each other there; None if everybody can
        reach it.
        """
        ...


class Relays:
    """The ways of one node to all others."""

    def __init__(self, replica: Replica, directory: Directory) -> None:
        self._replica = replica
        self._directory = directory
        # When nodes that can only call out did so lately (ns), by key.
        self._heard: dict[int, int] = {}
        self._called: dict[int, int] = {}  # when each relay of this node was last called (ns)
        self._turn = 0
        self.any_behind_nat = False
        """Whether any node was met that can only call out."""
        self._roster = (0, 0)  # for which `_known` holds
        self._known: dict[int, list[int]] = {}

    def note_direct(self, sender: int, now: int) -> None:
        """A datagram came straight from a node, not over a relay."""
        if self._directory.home(sender) is not None:
            self._heard[sender] = now

    def choose_relay(self, peer: Peer) -> Peer | None:
        """The relay for a datagram to `peer`, None if it goes there straight."""
        key = self._directory.key_at(peer)
        if key is None or not self.needs_relay(key):
            return None
        relays = [relay for relay in self.relays_of(key) if relay != self._replica.key]
        if not relays:
            return None
        self._turn += 1
        return self._directory.peer_of(relays[self._turn % len(relays)])

    def needs_relay(self, key: int) -> bool:
        """Whether nothing that is sent to a node gets there straight."""
        home = self._directory.home(key)
        self.any_behind_nat |= home is not None
        return (
            home is not None
            and key not in self._heard
            and home != self._directory.home(self._replica.key)
        )

    def client_groups(self) -> int:
        """From behind how many routers and firewalls this node was called lately.

        It may be the only way in for all of them.
        """
        home = self._directory.home
        return len({home(key) for key in self._heard} - {None, home(self._replica.key)})

    def due_keepalives(self, now: int) -> list[int]:
        """The relays of this node that it has to call now, if it can only call out.

        To be asked once a round.
        """
        own = self._replica.key
        if not self._heard and not self._called and self._directory.home(own) is None:
            return []
        self._heard = {key: at for key, at in self._heard.items() if now - at < NAT_TIMEOUT_NS}
        # Which would take more than most data budgets.
        is_called = self._directory.home(own) is not None and not self._replica.pace(own)
        relays = self.relays_of(own) if is_called else []
        late = [
            relay
            for relay in relays
            if now - self._called.get(relay, -KEEPALIVE_INTERVAL_NS) >= KEEPALIVE_INTERVAL_NS
        ]
        self._called = {relay: now if relay in late else self._called[relay] for relay in relays}
        return late

    def relays_of(self, key: int) -> list[int]:
        """The relays of a node."""
        replica = self._replica
        if replica.roster != self._roster:
            self._roster, self._known = replica.roster, {}
        if key not in self._known:
            self._known[key] = self._next(key)
        return self._known[key]

    def _next(self, key: int) -> list[int]:
        keys, budget, present = (
            self._replica.values.keys,
            self._replica.values.budget,
            self._replica.present(),
        )
        first, count = bisect_right(keys, key), len(keys)
        found: list[int] = []
        for step in range(count):
            slot = (first + step) % count
            relay = keys[slot]
            if (
                present[slot]
                and relay != key
                and not budget[slot]
                and self._directory.home(relay) is None
                and self._replica.format_with(relay) >= RELAY_FORMAT
            ):
                found.append(relay)
                if len(found) == RELAYS_PER_NODE:
                    break
        return found
