"""Relays for nodes behind NAT or a firewall, which can receive only replies.

When such a node sends a datagram, it opens a NAT mapping through which the recipient can reply for
a while. All other nodes send via a *relay*, for which a mapping is kept open. The relays of a node
are the next directly reachable nodes after it in key order. So all nodes that know the same members
choose the same relays, nothing has to be announced, and when a relay dies the next node takes its
place.

A node behind NAT pings its relays often enough to keep the mappings open. A node with a data budget
cannot afford that, and is reachable only after it has sent something. The same holds for the
clients of a relay that saves data, if it cannot pay for all of their keepalives.
"""

from __future__ import annotations

from bisect import bisect_right

from priomon_core.budget.data_budget import keepalive_interval
from priomon_core.config import NEVER, SECOND
from priomon_core.state.peers import Directory as Directory
from priomon_core.state.peers import Peer
from priomon_core.state.replica import Replica

RELAY_FORMAT = 2  # the first wire format with relays
RELAYS_PER_NODE = 2  # used in turn, so if one relay dies, every second datagram still arrives
NAT_TIMEOUT_NS = 25 * SECOND  # a safe lifetime for a NAT mapping; many expire after 30 s
KEEPALIVE_INTERVAL_NS = 15 * SECOND


class Relays:
    """Decides whether a node reaches each peer directly or via a relay. All times are in ns."""

    def __init__(self, replica: Replica, directory: Directory) -> None:
        self.any_behind_nat = False
        """Whether `needs_relay` has ever been asked about a node behind NAT."""
        self.deadline = NEVER
        """When to call `due_keepalives` again."""
        self._replica = replica
        self._directory = directory
        self._open_mappings: dict[int, int] = {}  # last direct message time, by node behind NAT
        self._keepalive_sent: dict[int, int] = {}  # by relay
        self._rotation = 0
        self._cache: dict[int, list[int]] = {}  # the results of `relays_of`
        self._cached_roster = (0, 0)

    def note_direct(self, sender: int, now: int) -> None:
        """Record that a datagram arrived directly from a node, not via a relay."""
        if self._directory.home(sender) is not None:
            self._open_mappings[sender] = now

    def is_behind_nat(self, key: int) -> bool:
        """Return whether a node can receive only replies from outside its own network."""
        return self._directory.home(key) is not None

    def needs_relay(self, key: int) -> bool:
        """Return whether this node cannot reach another one directly."""
        group = self._directory.home(key)
        if group is None:
            return False
        self.any_behind_nat = True
        return key not in self._open_mappings and group != self._directory.home(self._replica.key)

    def choose_relay(self, peer: Peer) -> Peer | None:
        """Return the relay for a datagram to `peer`, or None to send it directly."""
        key = self._directory.key_at(peer)
        if key is None or not self.needs_relay(key):
            return None
        relays = [relay for relay in self.relays_of(key) if relay != self._replica.key]
        if not relays:
            return None
        self._rotation += 1
        return self._directory.peer_of(relays[self._rotation % len(relays)])

    def client_groups(self) -> int:
        """Return the number of other NAT groups that have contacted this node recently."""
        groups = {self._directory.home(key) for key in self._open_mappings}
        return len(groups - {None, self._directory.home(self._replica.key)})

    def due_keepalives(self, now: int) -> list[int]:
        """Return the relays to ping now in order to keep this node's NAT mappings open.

        This also forgets expired NAT mappings. Call it in each round, and at about `deadline`.
        """
        own = self._replica.key
        is_behind_nat = self._directory.home(own) is not None
        # A mapping may open, or a relay appear, at any time before the next call.
        self.deadline = (
            now + KEEPALIVE_INTERVAL_NS if is_behind_nat or self.any_behind_nat else NEVER
        )
        if not is_behind_nat and not self._open_mappings and not self._keepalive_sent:
            return []
        self._open_mappings = {
            key: at for key, at in self._open_mappings.items() if now - at < NAT_TIMEOUT_NS
        }
        for opened_at in self._open_mappings.values():
            self.deadline = min(self.deadline, opened_at + NAT_TIMEOUT_NS)
        previous = self._keepalive_sent
        self._keepalive_sent = {}
        if not is_behind_nat or self._replica.has_budget(own):
            return []
        due = []
        for relay in self.relays_of(own):
            interval = max(KEEPALIVE_INTERVAL_NS, self.choose_sleep(relay))
            sent_at = previous.get(relay, -interval)
            if now - sent_at >= interval:
                due.append(relay)
                sent_at = now
            self._keepalive_sent[relay] = sent_at
            self.deadline = min(self.deadline, sent_at + interval)
        return due

    def choose_sleep(self, relay: int) -> int:
        """Return the time between a client's keepalives to a saving relay, or 0 for any other."""
        replica = self._replica
        if relay not in replica.levels or (slot := replica.known(relay)) is None:
            return 0
        clients = replica.roster_size - replica.metered  # or one of them would be the relay
        return max(KEEPALIVE_INTERVAL_NS, keepalive_interval(replica.values.budget[slot], clients))

    def relays_of(self, key: int) -> list[int]:
        """Return the keys of a node's relays."""
        if self._cached_roster != self._replica.roster:
            self._cached_roster = self._replica.roster
            self._cache = {}
        if key not in self._cache:
            self._cache[key] = self._find_relays(key)
        return self._cache[key]

    def list_metered_relays(self) -> list[int]:
        """Return the nodes that must relay despite their data budget; see failure/gateways.py.

        There are some only if all nodes without a budget are behind NAT.
        """
        replica, values = self._replica, self._replica.values
        if not 0 < replica.metered < replica.roster_size:
            return []
        present = replica.present()
        public: list[int] = []
        for slot, key in enumerate(values.keys):
            if present[slot] and self._directory.home(key) is None:
                if not values.budget[slot]:
                    return []
                if replica.format_with(key) >= RELAY_FORMAT:
                    public.append(key)
        ranked = sorted([(replica.rank(key), key) for key in public])
        return [key for _, key in ranked[:RELAYS_PER_NODE]]

    def _find_relays(self, key: int) -> list[int]:
        values = self._replica.values
        present = self._replica.present()
        first = bisect_right(values.keys, key)
        relays: list[int] = []
        for offset in range(len(values.keys)):
            slot = (first + offset) % len(values.keys)
            candidate = values.keys[slot]
            if (
                present[slot]
                and candidate != key
                and not values.budget[slot]
                and self._directory.home(candidate) is None
                and self._replica.format_with(candidate) >= RELAY_FORMAT
            ):
                relays.append(candidate)
                if len(relays) == RELAYS_PER_NODE:
                    break
        return relays or self.list_metered_relays()
