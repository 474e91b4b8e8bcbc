"""Divides the rate limits of a node and its peers among the messages that compete for them.

A node keeps no queue of datagrams. Updates wait in the replica, where a newer one replaces an older
one, and a datagram is built only when it can be sent. All traffic counts against the rate, in this
order of precedence:

1. Probes, acknowledgements, reads, leases, incidents and joins are never held back.
2. The links of the tree share most of the rate, and spend it by priority (see tree/scheduler.py).
3. Anti-entropy exchanges and other bulk messages get what is left; see `admit_bulk`.

A node publishes its rate limit (see line_reports.py), and its neighbours each stay within their
share of it. A queue further away limits only the paths that cross it; see path_limits.py.

A queue of a second or more overrides this order, wherever it is; see budget.py.
"""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Any

from priomon_core.config import NO_LIMIT, SECOND
from priomon_core.congestion.budget import ControlBudget
from priomon_core.congestion.demand import Demands
from priomon_core.congestion.line_reports import LineReport, LineReports
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD, IDLE, Meter
from priomon_core.congestion.path_limits import QUEUED_BYTES, PathLimits, rate_at
from priomon_core.congestion.paths import BURST_DELAY_NS, LONG_DELAY_NS
from priomon_core.state.replica import Replica

LINK_SHARE = 0.8  # the share of the rate for non-critical updates on all tree links together
BULK_SHARE = 0.3  # the share of a slow network link for the bulk messages of any one node
MAX_BACKLOG_NS = SECOND  # with a longer backlog, bulk messages get no more than BULK_SHARE
# On a slower line, a round's datagrams outlast the tree's ack timeout. This allows for a limit of
# almost twice the capacity, as without encryption.
MIN_BURST_RATE = 2500

# Comparing this node with its peers
MAX_PEER_SAMPLE = 5  # recent echo replies used to estimate how many peers are rate limited
MIN_PEER_SAMPLE = 3
SETTLE_NS = 15 * SECOND  # after limiting starts, the time to learn this node's and peers' rates


def _share_count(links: int) -> float:
    """Return the number of shares into which a node with `links` neighbours divides its rate.

    The link to the parent carries only the updates of the subtree, so it counts half.
    """
    return max(links - 0.5, 1)


class RateSharing:
    """The rate limits that apply to one node's messages, and their use. All times are in ns.

    Attributes that the controller sets:
        rate: The node's own limit in bytes per second, or 0 for none.
        limited_at: When the node last went from no limit to a limit.
        sent, received: The traffic on the node's network link.

    Other attributes:
        reports: The latest reports from rate-limited nodes.
        path_limits: The limits for queues beyond the node's own network link.
        demands: What the tree links with a limit need of it.
        neighbours: The keys of the nodes that share the rate. The strategy sets them.
        linked_peers: The addresses of those nodes, which are current even while nothing is limited.
        newcomer: The address of a joining node whose answer is in the outbox, or None.
        key_at: Maps a peer's address to its node key. `GossipNode` sets it.
    """

    def __init__(self, replica: Replica, reports: LineReports, budget: ControlBudget) -> None:
        self.rate = 0
        self.limited_at = 0
        self.sent = self.received = IDLE
        self.reports = reports
        self.path_limits = PathLimits()
        self.demands = Demands()
        self.neighbours: list[int] = []
        self.linked_peers: Container[Any] = ()
        self.newcomer: Any = None
        self.key_at: Callable[[Any], int | None] = lambda peer: None
        self._replica = replica
        self._budget = budget
        self._reserved_until = 0
        self._bulk_sent = Meter(0)
        self._bulk_to: dict[int, Meter] = {}
        self._peers_limited: list[bool] = []

    def note_limited(self, now: int) -> None:
        """Record that the node has started to limit its rate."""
        self.limited_at = now
        self._peers_limited.clear()  # the peers may be about to set limits too

    def expire(self, now: int) -> None:
        """Forget former neighbours, and the bulk messages that have had time to arrive."""
        self.demands.start_round(filter(self.link_rate, self.neighbours), now)
        if self.path_limits.rates:
            self.path_limits.keep_only(list(filter(self.may_fill_path, self.neighbours)))
        self._bulk_to = {key: meter for key, meter in self._bulk_to.items() if meter.backlog(now)}

    # Sending

    def backlog(self, now: int) -> int:
        """Return the remaining transmission time of the sent datagrams, at the rate limit."""
        return max(self.sent.busy_until, self._reserved_until, now) - now

    def reserve_line(self, size: int, now: int) -> None:
        """Add the transmission time of a queued message to the send backlog immediately.

        Otherwise the backlog would grow only when `count_sent` is called, which happens after the
        node has handled the current input.
        """
        if self.rate:
            duration = (size + DATAGRAM_OVERHEAD) * SECOND // self.rate
            self._reserved_until = now + self.backlog(now) + duration

    def max_bulk_bytes(self, peer: Any) -> int:
        """Return the maximum size of a bulk message to a peer.

        That is half a second of traffic at the lowest limit on the way, or `NO_LIMIT`. A site
        catches up through a few tree links, so each may use its whole room in a shared queue.
        Smaller deltas would only need more exchanges, whose digests cost more than they do.
        """
        key = self.key_at(peer)
        rate = self.line_rate(key)
        is_shared = rate and self._budget.local and not (self.rate or self.rate_of(key))
        if is_shared and peer in self.linked_peers:
            return max(rate // 2, QUEUED_BYTES)
        return rate // 2 if rate else NO_LIMIT

    def admit_bulk(self, peer: Any, size: int, now: int) -> bool:
        """Return whether a bulk message of `size` bytes may be sent, and if so, count it.

        Bulk messages get `BULK_SHARE` even on a saturated link. Otherwise peers would repeat their
        unanswered requests forever, and keep the link saturated.
        """
        key = self.key_at(peer)
        if key is None:
            return True  # the peer is trying to join
        if self._bulk_to.get(key, IDLE).backlog(now) > MAX_BACKLOG_NS:
            return False
        if self.sent.backlog(now) > MAX_BACKLOG_NS and self._bulk_sent.backlog(now):
            return False
        size += DATAGRAM_OVERHEAD
        self._bulk_sent.count(size, self.rate * BULK_SHARE, now)
        if peer_rate := self.rate_of(key):
            self._bulk_to.setdefault(key, Meter(now)).count(size, peer_rate * BULK_SHARE, now)
        return True

    def bulk_backlog(self, peer: Any, now: int) -> int:
        """Return the longest backlog that a bulk exchange with a peer would meet."""
        key = None if peer is None else self.key_at(peer)
        to_peer = IDLE if key is None else self._bulk_to.get(key, IDLE)
        return max(self.sent.backlog(now), self.received.backlog(now), to_peer.backlog(now))

    def rate_of(self, key: int | None) -> int:
        """Return another node's rate limit in bytes per second, or 0 if none is known."""
        report = None if key is None else self.reports.limited.get(key)
        return 0 if report is None else report.rate

    def explains_delay(self, key: int) -> bool:
        """Return whether this node or the node `key` has found its own network link to be slow."""
        return self.rate > 0 or self.reports.confirmed(key) is not None

    def is_slow(self, peer: Any) -> bool:
        """Return whether this node, the peer or the path between them has a rate limit."""
        return self.line_rate(self.key_at(peer)) > 0

    def absorbs_bursts(self, key: int) -> bool:
        """Return whether a tree link that has a limit can take a round's datagrams all at once.

        Only the limit of a node's own link follows a measured capacity. A path's limit rises until
        the queue returns, so it proves no room by itself. But it counts besides the two ends, whose
        limits may be due to a line that a site shares.
        """
        if key in self.path_limits.rates and not self.explains_delay(key):
            return False
        rate = min(self.line_rate(key), self.path_limits.rates.get(key, NO_LIMIT))
        return rate >= MIN_BURST_RATE and not self._budget.drain_rate(key)

    def _path_rate(self, key: int | None) -> int:
        """Return the limit on the path to a peer, which applies unless this node has its own."""
        if key is None or self.rate:
            return 0
        if key in self.path_limits.rates:
            return self.path_limits.rates[key]
        delay = self._budget.delay_to(key)
        return rate_at(delay) if delay > BURST_DELAY_NS else 0

    def _link_share(self, report: LineReport | None) -> int:
        """Return a tree link's share of the rate limit at its slower end, or `NO_LIMIT`."""
        shares = []
        if self.rate:
            shares.append(self.rate / _share_count(len(self.neighbours)))
        if report is not None:
            shares.append(report.rate / _share_count(report.links))
        return max(int(LINK_SHARE * min(shares)), 1) if shares else NO_LIMIT

    def may_fill_path(self, key: int) -> bool:
        """Return whether a tree link may need a limit besides those of its two ends."""
        # A peer that is only guessed to be slow may instead be behind a slow path.
        return self._link_share(self.reports.confirmed(key)) > rate_at(LONG_DELAY_NS)

    def link_rate(self, key: int) -> int:
        """Return the bytes per second allowed to a broadcast tree neighbour, or 0 for no limit.

        Each end divides its rate limit among its tree links, and the smaller share applies,
        unless the path between them has a lower limit.
        """
        path_rate = self.path_limits.rates.get(key, NO_LIMIT)
        # Hearsay counts until the path is measured: a node's own report may wait in its full queue.
        is_measured = path_rate < NO_LIMIT or key in self._budget.local
        report = self.reports.confirmed(key) if is_measured else self.reports.limited.get(key)
        rate = min(self._link_share(report), path_rate, self._budget.drain_rate(key) or NO_LIMIT)
        return rate if rate < NO_LIMIT else 0

    def line_rate(self, key: int | None) -> int:
        """Return the lower of two nodes' rate limits, or else that of the path, or 0 for none."""
        peer_rate = self.rate_of(key)
        if self.rate and peer_rate:
            return min(self.rate, peer_rate)
        return self.rate or peer_rate or self._path_rate(key)

    def critical_rate_to(self, key: int) -> int:
        """Return the rate at which a neighbour can receive critical updates, or 0 for no limit.

        This is more than an equal share, because a node's neighbours rarely all have critical
        updates at once.
        """
        report = self.reports.confirmed(key)
        if report is None:
            return 0 if self.rate else self.path_limits.rates.get(key, 0)
        return max(int(LINK_SHARE * report.rate / max(report.links / 2, 1)), 1)

    # Comparing this node with its peers

    def are_slow_lines_rare(self) -> bool:
        """Return whether most nodes have no rate limit, and can take work off the slow nodes.

        If many nodes have a limit, their reports spread slowly, and counting the reports would
        underestimate them. The peers that recently answered a round-trip probe therefore serve as a
        sample.
        """
        if 3 * len(self.reports.limited) > self._replica.roster_size:
            return False
        return 2 * sum(self._peers_limited) <= len(self._peers_limited)

    def is_slower_than_peers(self, now: int) -> bool:
        """Return whether this node has been rate limited for a while, unlike most sampled peers."""
        if not self.rate or now - self.limited_at < SETTLE_NS:
            return False
        sampled = len(self._peers_limited)
        return sampled >= MIN_PEER_SAMPLE and 4 * sum(self._peers_limited) < sampled

    def note_peer(self, key: int) -> None:
        """Record whether a random peer that has just answered an echo has a rate limit."""
        self._peers_limited = [*self._peers_limited[1 - MAX_PEER_SAMPLE :], self.rate_of(key) > 0]
