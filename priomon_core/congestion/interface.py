"""Everything that strategies and failure detection tell congestion control, or ask of it."""

from __future__ import annotations

from collections.abc import Container

from priomon_core.congestion import timeouts
from priomon_core.congestion.budget import Kind
from priomon_core.congestion.controller import Controller
from priomon_core.congestion.line_reports import HEARSAY, LineStatus
from priomon_core.congestion.sharing import LINK_SHARE
from priomon_core.congestion.symptoms import DetectionTimeouts
from priomon_core.helpers.activity import Activity
from priomon_core.state.peers import Peer
from priomon_core.state.replica import Replica

PAIRS_PER_LINK = 8  # see `has_room_to_link`
UNTHROTTLE_MARGIN = 1.5  # without its throttle, a link sends more copies and resends
MAX_CLAIMS_BYTES = 44  # of forwarded membership claims in a message that may meet a queue


class Congestion(Activity):
    """A node's congestion control. It takes signs of trouble, and gives a rate, room or a timeout.

    Rates are in bytes per second, where 0 means no limit. Times are in ns.

    Attributes:
        is_active: False while nothing is limited or being measured, so callers can skip the object.
        controller: The state behind the answers, for this package and for `GossipNode` only.
    """

    __slots__ = ("_budget", "_replica", "_sharing", "controller")

    def __init__(self, replica: Replica) -> None:
        super().__init__()
        self.controller = Controller(replica, self)
        self._sharing = self.controller.sharing
        self._replica = replica
        self._budget = self.controller.budget

    # Signs of trouble

    def note_trouble(self, now: int, is_serious: bool = False) -> None:
        """Report a lost or late datagram. Set `is_serious` if random loss hardly explains it."""
        self.controller.note_trouble(now, is_serious)

    def note_reply(self, key: int, round_trip: int, now: int) -> None:
        """Report the round trip of a request to the node `key`."""
        self.controller.note_reply(key, round_trip, now)

    def note_backlog(self, key: int, waited: int, now: int, critical_waited: int = 0) -> None:
        """Report how long the oldest update for the node `key` has waited; 0 if none has."""
        self.controller.note_backlog(key, waited, now, critical_waited)

    def measure_late_peer(self, key: int, now: int) -> bool:
        """Report that a node's answer is late, and return whether an echo was sent to it."""
        return self.controller.measure_late_peer(key, now)

    # Rates

    def share_among(self, keys: list[int], peers: Container[Peer]) -> None:
        """Name the tree neighbours that share the node's rate. `peers` must stay current."""
        self._sharing.neighbours = keys
        self._sharing.linked_peers = peers

    @property
    def rate(self) -> int:
        """The limit on the node's own network link."""
        return self._sharing.rate

    def line_rate(self, key: int) -> int:
        """Return the limit for all traffic to a node."""
        return self._sharing.line_rate(key)

    def link_rate(self, key: int) -> int:
        """Return the limit for ordinary updates to a tree neighbour."""
        return self._sharing.link_rate(key)

    def critical_rate(self, key: int) -> int:
        """Return the limit for critical updates to a tree neighbour."""
        return self._sharing.critical_rate_to(key)

    def is_near_slow_line(self) -> bool:
        """Return whether this node, one of its paths or most of its peers have a rate limit."""
        has_limit = self.rate > 0 or self.controller.has_congested_paths()
        return has_limit or not self._sharing.are_slow_lines_rare()

    def is_unusually_slow(self, key: int) -> bool:
        """Return whether another node has a rate limit, unlike most."""
        return self._sharing.rate_of(key) > 0 and self._sharing.are_slow_lines_rare()

    def is_slower_than_peers(self, now: int) -> bool:
        """Return whether this node has had a rate limit for a while, unlike most."""
        return self._sharing.is_slower_than_peers(now) and self._sharing.are_slow_lines_rare()

    def status(self, now: int) -> LineStatus:
        """Return the status of this node's network link."""
        return self.controller.status(now)

    def slow_lines(self, now: int) -> dict[int, LineStatus]:
        """Return the link status of every rate-limited node, including this one, by node key.

        A limit on the path to a neighbour is included while it delays updates. Only the node that
        has such a limit knows of it.
        """
        lines = {}
        for key, report in self.controller.reports.limited.items():
            is_confirmed = report.number != HEARSAY and key != self._replica.key
            if is_confirmed and self._replica.known(key) is not None:
                lines[key] = report.status
        if self.rate:
            lines[self._replica.key] = self.status(now)
        elif rates := self._sharing.path_limits.rates:
            key = max(rates, key=self.controller.backlogs.of)
            if behind := self.controller.backlogs.of(key):
                lines[self._replica.key] = LineStatus(rates[key], True, False, behind)
        return lines

    # Room

    def has_room(self, peer: Peer | None, now: int) -> bool:
        """Return whether the node's line, and that of any `peer`, have room for anti-entropy."""
        return not self.is_active or self.controller.has_room(peer, now)

    def make_room_for_newcomer(self, peer: Peer) -> None:
        """Exempt the answer to a joining node, which is in the outbox, from the control budget."""
        self._sharing.newcomer = peer

    def has_room_to_gossip(self, key: int) -> bool:
        """Return whether the budget for control traffic allows an exchange with a node."""
        return self._budget.has_room(Kind.REPAIR, key, False, self._budget.round_at)

    def has_room_to_probe(self, key: int, now: int) -> bool:
        """Return whether the budget for control traffic allows a ping to a node."""
        return self._budget.has_room(Kind.PROBE, key, key in self._sharing.neighbours, now)

    def has_room_for_extra_ping(self, key: int, now: int) -> bool:
        """Return whether there is room for a ping that is not part of a running probe."""
        return self.has_room(None, now) and self.has_room_to_probe(key, now)

    def has_room_for_rumours(self, now: int) -> bool:
        """Return whether the node is near no rate limit, and has lately met no queue."""
        is_limited = self.is_near_slow_line() or self.is_backing_off() or self.is_jammed(now)
        return not (is_limited or self.controller.paths.was_slow(now))

    def has_room_to_link(self, key: int, is_same_tree: bool) -> bool:
        """Return whether a node that has links may ask the node `key` for another tree link.

        One link joins two trees, but all nodes learn of the better tree before that link opens. So
        only some pairs may link across a queue, the fewer the larger the site. Within one tree,
        another link would only lengthen the queue that has delayed the root's heartbeat.
        """
        pairs = min(1 + len(self._budget.local), PAIRS_PER_LINK)
        is_chosen = not is_same_tree and (self._replica.key + key) % pairs == 0
        return is_chosen or self._budget.is_free(key, self._budget.round_at)

    def is_backing_off(self) -> bool:
        """Return whether the budget for control traffic applies."""
        return self._budget.delay > 0

    def is_jammed(self, now: int) -> bool:
        """Return whether the node's line has room for essential messages only."""
        return self.controller.is_jammed(now)

    def has_backlog(self, key: int) -> bool:
        """Return whether updates to or from a node are waiting for room."""
        return self.controller.backlogs.of(key) > 0

    def absorbs_bursts(self, key: int) -> bool:
        """Return whether a tree link that has a limit can take a round's datagrams all at once."""
        return self._sharing.absorbs_bursts(key)

    def is_short_of_room(self, key: int, is_throttled: bool, now: int) -> bool:
        """Return whether a tree link that has a limit needs a throttle to stay within it.

        On a busy line, all links do. A throttled link sends only while the line is idle, so the
        others would starve it, and it would then seem to need no throttle itself.
        """
        if self.has_backlog(key) or not self.absorbs_bursts(key):
            return True
        margin = UNTHROTTLE_MARGIN if is_throttled else 1
        if 0 < LINK_SHARE * self.rate < margin * self._sharing.sent.throughput(now):
            return True
        return self.link_rate(key) < margin * self._sharing.demands.of(key)

    def max_bulk_bytes(self, peer: Peer) -> int:
        """Return the maximum size of an anti-entropy message to a peer, or `NO_LIMIT`."""
        return self._sharing.max_bulk_bytes(peer)

    def max_claims_bytes(self, peer: Peer, space: int) -> int:
        """Return how much of the free `space` in a message to a peer forwarded claims may take."""
        key = self._sharing.key_at(peer)
        is_free = key is None or self._budget.is_free(key, self._budget.round_at)
        is_allowed = is_free or peer in self._sharing.linked_peers
        is_ample = is_allowed and not self._sharing.is_slow(peer)
        return space if is_ample else min(space, MAX_CLAIMS_BYTES)

    def time_until_idle(self, now: int) -> int:
        """Return how long the node's line needs for the datagrams that were sent or reserved."""
        return self._sharing.backlog(now)

    def reserve(self, size: int, now: int) -> None:
        """Reserve room on the node's line for a message in the outbox."""
        self._sharing.reserve_line(size, now)

    # Timeouts

    def answer_time(self, key: int, now: int) -> int:
        """Return how long the healthy node `key` may take to answer, or 0 if that is unknown."""
        return timeouts.estimate_answer_time(self.controller, key, now)

    def may_be_stuck(self, key: int, now: int) -> bool:
        """Return whether a healthy node's answer may take longer than any probe waits."""
        return timeouts.may_be_stuck(self.controller, key, now)

    def is_congested(self, key: int, now: int) -> bool:
        """Return whether slow answers from a node are due to a queue rather than distance."""
        return timeouts.is_congested(self.controller, key, now)

    def create_timeouts(self, period: int) -> DetectionTimeouts:
        """Create the timeouts for a failure detection whose rounds are `period` apart."""
        return DetectionTimeouts(self.controller, period)
