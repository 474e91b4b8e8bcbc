"""Keeps the tree's links within sites, so that an update crosses a line between sites about once.

A node times the answers to its offers. A peer is *far* if the round trip to it is several times
that to the nearest peer, and otherwise it belongs to the node's *site*. A node whose parent is far
is a *gateway*. Each site needs only one, and the root's site needs none.

A node with a working parent moves only to a peer of its own site, and only for a shorter path to
the root, because that rule prevents cycles. So a gateway makes its own path look longer for a
while: it adds a random number of hops to each pulse. Of two gateways, the one that added more then
finds a shorter path through the other's subtree. The last gateway of a site finds none, and tries
less and less often. It also moves to another site that is much nearer, so that few links
cross each line of a chain.
"""

from __future__ import annotations

from priomon_core.config import NEVER, SECOND
from priomon_core.strategy import Peer
from priomon_core.tree.neighbours import Neighbours

FAR_FACTOR = 4  # a far peer's round trip exceeds the shortest one by this factor, plus the margin
FAR_MARGIN_NS = 5 * SECOND // 1000  # smaller differences may come from a busy processor
NEARER_FACTOR = 2  # a gateway moves to another site if that shortens its round trip by this factor
MAX_NEAR_PEERS = 8  # the nearest peers that a node remembers
MIN_SAMPLES = 8  # round trips; in two equal sites, 99.6% of the nodes then know a near peer
NEW_ROUNDS = 4  # a node is new for this long, unless it has timed as many peers
QUICK_DIVISOR = 8  # a round trip below 1/8 of a period includes no queue that matters
ANSWER_TIMEOUT_PERIODS = 3  # after this long, an offer counts as lost
MAX_OVERDUE = 8  # such offers that a node remembers, because a late answer reveals a long queue
ATTEMPT_PERIODS = 12  # how long a gateway looks for a parent in its own site
CONFIRM_PERIODS = 2  # it first measures the parent again, because one round trip may be an outlier
MAX_PAUSE_PERIODS = 1024  # between two attempts


class Sites:
    """Tells near peers from far ones, and runs a gateway's search. All times are in ns."""

    def __init__(self, neighbours: Neighbours) -> None:
        self._neighbours = neighbours
        self._period = neighbours.period
        self._asked_at: dict[Peer, int] = {}  # the latest unanswered offer to each peer
        self._asked_twice: set[Peer] = set()  # an answer may belong to either offer (Karn's rule)
        self._overdue: dict[Peer, int] = {}  # the latest offers that are no longer awaited
        self._near: dict[Peer, int] = {}  # the latest round trip to each of the nearest peers
        self._max_near_round_trip = 0  # 0 until a peer has answered
        self._longest_round_trip = 0
        self._samples = 0
        self._rounds = 0
        self.restart()

    # Measuring

    def note_offer(self, peer: Peer, now: int) -> None:
        """Record that this node has asked a peer for its pulse."""
        if peer in self._asked_at:
            self._asked_twice.add(peer)
        self._asked_at[peer] = now
        self._overdue.pop(peer, None)

    def awaits(self, peer: Peer) -> bool:
        """Return whether an offer to the peer is unanswered, so that another could not be timed."""
        return peer in self._asked_at

    def time_answer(self, peer: Peer, now: int) -> int:
        """Record a peer's answer to an offer. Return the round trip, or 0 if it is unknown."""
        if peer in self._overdue:
            self._asked_at[peer] = self._overdue.pop(peer)
        if peer not in self._asked_at or peer in self._asked_twice:
            return 0
        round_trip = max(1, now - self._asked_at.pop(peer))
        self._longest_round_trip = max(self._longest_round_trip, round_trip)
        self._samples += 1
        near = self._near
        near[peer] = round_trip
        if len(near) > MAX_NEAR_PEERS:
            del near[max(near, key=near.__getitem__)]
        self._update_site()
        return round_trip

    def may_be_queued(self, pause: int) -> bool:
        """Return whether offers that are repeated after `pause` might only add to a queue.

        That is so if an answer has taken longer. A local network rarely loses datagrams, so there,
        missing answers may be waiting at the line to another site.
        """
        is_local = bool(self._near) and min(self._near.values()) < FAR_MARGIN_NS
        return self._longest_round_trip > pause or (is_local and self._misses_answers())

    def _misses_answers(self) -> bool:
        return len(self._asked_at) > 1  # the latest offer may have just been sent

    def is_new(self) -> bool:
        """Return whether the node has just started, and has timed hardly any peers."""
        return self._rounds <= NEW_ROUNDS and self._samples < NEW_ROUNDS

    def needs_samples(self) -> bool:
        """Return whether the node has measured too few peers to know if its parent is far."""
        parent = self._neighbours.parent
        if parent is None or parent.round_trip <= FAR_MARGIN_NS:
            return False
        return self._samples < MIN_SAMPLES

    def forget_unanswered(self, now: int) -> None:
        """Stop waiting for late answers. Call once per round.

        A silent peer counts as twice as far as before, so a dead peer soon leaves the site.
        """
        self._rounds += 1
        if not self._asked_at:
            return
        for peer, asked_at in list(self._asked_at.items()):
            if now - asked_at >= ANSWER_TIMEOUT_PERIODS * self._period:
                del self._asked_at[peer]
                self._asked_twice.discard(peer)
                self._overdue[peer] = asked_at
                if len(self._overdue) > MAX_OVERDUE:
                    del self._overdue[next(iter(self._overdue))]
                if peer in self._near:
                    self._near[peer] = min(2 * self._near[peer], now - asked_at)
                    self._update_site()

    def _update_site(self) -> None:
        self._max_near_round_trip = FAR_FACTOR * min(self._near.values()) + FAR_MARGIN_NS

    def is_far(self, round_trip: int) -> bool:
        """Return whether a peer with this round trip is in another site."""
        return 0 < self._max_near_round_trip < round_trip

    def is_near(self, round_trip: int) -> bool:
        """Return whether a peer with this round trip is in this node's site.

        A peer whose round trip is unknown (0) counts as near until the node has met a far one.
        """
        return not self.is_far(round_trip or self._longest_round_trip)

    def is_nearer(self, round_trip: int) -> bool:
        """Return whether a searching gateway would be much nearer to a peer than to its parent."""
        is_searching = self._neighbours.pulses.adds_hops
        return is_searching and 0 < NEARER_FACTOR * round_trip < self._parent_round_trip

    def is_quick(self, round_trip: int) -> bool:
        """Return whether a round trip is too short to include a queue. 0 stands for any peer."""
        return 0 < (round_trip or self._longest_round_trip) < self._period // QUICK_DIVISOR

    def near_candidates(self) -> list[Peer]:
        """Return the near peers to ask for a link, or none if the cluster is a single site."""
        candidates: list[Peer] = []
        if self.is_far(max(self._longest_round_trip, self._neighbours.round_trip())):
            for peer, round_trip in self._near.items():
                if not self._is_busy(peer) and not self.is_far(round_trip):
                    candidates.append(peer)
        return candidates

    # Gateways

    def leaves_to_gateway(self, round_trip: int) -> bool:
        """Return whether this node has a local parent, and a peer may be beyond a queue.

        One link merges the trees of two sites, but all nodes would ask for one before it opens.
        """
        parent = self._neighbours.parent
        if parent is None or parent.interval or not 0 < parent.round_trip < FAR_MARGIN_NS:
            return False
        return self._misses_answers() and not (round_trip and self.is_quick(round_trip))

    def restart(self) -> None:
        """Allow an attempt at once. Call this before following a new parent."""
        self._neighbours.pulses.adds_hops = False
        self._parent_round_trip = NEVER  # the shortest, because others may include a queue
        self._attempt_at = -1  # the start of the latest attempt
        self._pause = self._period  # doubles with each attempt

    def peers_to_ask(self, now: int) -> list[Peer]:
        """Return the parent and the near peers while a gateway searches. Call once per round."""
        neighbours = self._neighbours
        parent = neighbours.parent
        neighbours.pulses.adds_hops = False
        if parent is None or parent.interval or not parent.round_trip:
            return []
        self._parent_round_trip = min(self._parent_round_trip, parent.round_trip)
        if not self.is_far(self._parent_round_trip):
            return []
        duration = ATTEMPT_PERIODS * self._period
        if self._attempt_at < 0 or now >= self._attempt_at + duration + self._pause:
            self._attempt_at = now
            self._pause = min(2 * self._pause, MAX_PAUSE_PERIODS * self._period)
        elapsed = now - self._attempt_at
        if elapsed >= duration:
            return []
        neighbours.pulses.adds_hops = elapsed >= CONFIRM_PERIODS * self._period
        peers = self.near_candidates() + ([] if self.awaits(parent.peer) else [parent.peer])
        nearer = self._nearer_candidates()
        if nearer:  # these offers cross a line, so the peers take turns
            peers.append(nearer[self._rounds % len(nearer)])
        return peers

    def _nearer_candidates(self) -> list[Peer]:
        """Return the peers in other sites that are much nearer than the parent."""
        return [
            peer
            for peer, round_trip in self._near.items()
            if self.is_far(round_trip) and self.is_nearer(round_trip) and not self._is_busy(peer)
        ]

    def _is_busy(self, peer: Peer) -> bool:
        return peer in self._neighbours.links or self.awaits(peer)
