"""The `tree` strategy: in each round, updates go up a broadcast tree and down to every node.

Plumtree (Leitao, Pereira and Rodrigues, "Epidemic Broadcast Trees", SRDS 2007) finds a tree in a
gossip overlay by pruning the links on which a message arrives twice. Here one tree serves all
origins, and it is shaped by the root's heartbeats, which are called *pulses*.

This module decides what is sent to which peer, and when. links.py numbers pushes and times pulses,
and update_log.py tracks the updates that neighbours still lack.

Rounds
    A pulse travels down with all new updates, and each node forwards it immediately. If that takes
    several datagrams, the last one carries the pulse, and nodes wait for it. Shortly before the
    next pulse, each node pushes the updates of its subtree to its parent. Nodes far from the root
    go first, so that everything arrives in time and each link carries as few datagrams as
    possible. Critical updates are sent immediately, and so are alarms (`MAX_ALARM_SENDS`).

Shape
    A node periodically advertises its latest pulse to a random peer in a `Summary`, and does so
    more often if the pulse is late. It grafts a link to a peer that has a newer pulse or a shorter
    path to the root, and a peer without a free link refuses. The first pulse over the new link
    makes that peer the parent. Only then is the old link pruned, so a lost datagram disconnects no
    node. A pulse from any other neighbour is a duplicate, and that link is pruned. A descendant
    never has a newer pulse than its ancestor, so a graft cannot close a cycle.

Packet loss
    Pushes are numbered. Each one acknowledges the peer's pushes and lists the missing ones, which
    are then retransmitted. After a loss, a link counts as *lossy* for a while: its nodes flush four
    times per round, and ask for an acknowledgement if none is due soon. Anti-entropy (repair.py)
    finds anything else. It runs every `repair` rounds, and in every round while there is no tree.

New links
    New neighbours run an anti-entropy exchange for the updates that predate their link; see
    `links.SyncState`. They postpone this while many new origins are arriving, because the exchange
    would fetch what pushes are about to deliver. A node forwards new origins at most twice per
    round trip.

Data budgets
    All children normally share one update log (a `PeerGroup`), and the parent has another. A
    *metered* link has its own log and a send interval; see data_budget.py. It carries one push per
    interval. Critical updates are sent immediately and retransmitted until they are acknowledged.

Slow networks
    A link is *throttled* while either end has a rate limit; see congestion.py. It has its own log
    too, and a `Throttle` decides what it carries and when. It may skip pulses, so it marks them as
    not busy, which makes the nodes below wait longer for the next one. If most nodes have no limit,
    a slow node steps down: it prunes its children and declines to be the root.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from priomon_core.config import NEVER, NO_LIMIT, GossipSettings
from priomon_core.data_budget import OWN_ALARM_BURST, Backoff, RateLimit, TokenBucket
from priomon_core.links import (
    IDLE_PULSE_PERIODS,
    MAX_MISSING,
    NO_FREE_LINK_HOPS,
    ROOT_TIMEOUT_PERIODS,
    Flow,
    Heartbeat,
    Link,
)
from priomon_core.messages import Delta, Digest, Message, Pulse, Push, Selection, Summary
from priomon_core.metrics import Priority
from priomon_core.repair import Repair
from priomon_core.replica import Replica
from priomon_core.strategy import Outbox, Peer, Strategy
from priomon_core.table import varint_size
from priomon_core.throttle import Throttle
from priomon_core.update_log import INTRODUCED, Entries, PeerGroup, has_alarm

KEEPALIVE_PERIODS = 2  # the longest pause between pushes to the parent in a busy cluster
LINK_TIMEOUT_PERIODS = IDLE_PULSE_PERIODS + ROOT_TIMEOUT_PERIODS  # then a silent link is dropped
LOSSY_PERIODS = 30  # how long a link counts as lossy after a loss
MAX_EARLY_SENDS = 32  # extra sends per round to announce new nodes or to find a parent
MAX_ALARM_SENDS = 8  # extra sends per round to forward alarms
EXPLORE_PERIODS = 10  # after a parent change, look for a better parent each round for this long
MAX_TRICKLE_ORIGINS = 8  # more new origins in one message mean that the cluster is starting
COMPARISON_ROUND_TRIPS = 3  # the duration of an anti-entropy exchange
PRUNE_COPIES = 3  # prunes sent on a metered link, where noticing a lost one takes minutes
MIN_LINKS = 3  # a node accepts this many links even in the smallest cluster
FIRST_SEARCH_DIVISOR = 16  # a parentless node retries after 1/16 of a period, then backs off

# Slow network links
THROTTLE_TICKS = 8  # how often per period throttled links are polled
MAX_PULSE_PAUSE_PERIODS = 3  # after this long, a pulse or keepalive is sent even under congestion
MIN_LINK_RATE = 400  # the minimum rate that each tree link should get, in bytes per second
MAX_SLOW_LINKS = 4  # the link limit if a node cannot give each link MIN_LINK_RATE
SLOW_REPAIR_FACTOR = 4  # near a slow network link, anti-entropy runs this many times less often

# tree.pxd declares these as C integers.
_LOW = Priority.LOW
_CRITICAL = Priority.CRITICAL


class Tree(Strategy):
    """One node of the broadcast tree. All times are in ns.

    Attributes:
        links: The links to the parent and the children, by peer.
    """

    adapts_rate = True

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self._repair = Repair(replica, settings)
        self._flow = Flow(replica, settings)
        self._heartbeat = Heartbeat(replica, settings.period)
        self._intervals = LinkIntervals(replica, settings.period)
        self.outbox = self._repair.outbox
        self.congestion = self._repair.congestion
        self.deadline = 0
        self._period = settings.period
        self._ack_timeout = settings.period // 4

        # The shape of the tree
        self.links: dict[Peer, Link] = {}
        self._parent: Link | None = None
        self._next_link_index = 1
        self._parent_changed_at = 0
        self._search_at = 0  # the next search for a parent, if it is due before the next round
        self._search_pause = settings.period // FIRST_SEARCH_DIVISOR

        # Sending
        self._flush_at = 0
        self._flushed_at = 0
        self._early_sends = RateLimit(MAX_EARLY_SENDS, settings.period // 1024)
        self._alarm_sends = RateLimit(MAX_ALARM_SENDS, settings.period // 50)
        self._has_unsent_alarm = False  # whether another node's alarm still has to be forwarded
        self._changes_at_pulse = 0  # `Repair.changes` at this node's last pulse as the root
        self._useful_at_sample = 0  # `Replica.useful` at the last sample
        self._grew_at = 0  # when many new origins last arrived at once
        self._introduced_at = 0  # when new origins were last forwarded

        # Slow network links
        self._has_throttles = False
        self._is_near_slow_line = False
        self._is_blocked = False  # `Congestion.is_blocked` at the start of the round
        self._is_slow_minority = False  # this node has a rate limit, and most others have none
        self._report_loss_at = 0  # until then, losses are not reported to congestion control

    # The Strategy interface

    def seeks(self, now: int) -> bool:
        """Return whether the node needs a gossip partner, to find a parent or for anti-entropy."""
        needs_parent = self._needs_parent(now)
        self._repair.due(needs_parent)
        if not (needs_parent or self._repair.firm):
            return False
        return self._repair.seeks(now) and self._intervals.may_search(now)

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Send the tree's heartbeat if this node is the root, advertise it, and maintain links."""
        if self._is_near_slow_line or self.congestion.is_active:
            self._adapt_to_slow_lines(now)
        if self._intervals.own or self._is_near_slow_line:
            self._early_sends.reset(2)
        else:
            self._early_sends.reset(MAX_EARLY_SENDS)
        self._alarm_sends.reset(MAX_ALARM_SENDS)
        if self._intervals.refresh(self.links):
            self._repair.every = self.settings.repair * max(1, self._intervals.own // self._period)
        self._set_pulse_period()
        self._pulse_if_root(now)
        self._search(peers, now)
        for link in list(self.links.values()):
            self._maintain(link, now)
        self._prune_surplus()
        if self._needs_parent(now):
            self._push_to_children(self._pending_for_children(_LOW, now), False, now)
        if self.replica.metered:
            self._push_metered_alarms(now)
        self._schedule(now)

    def step(self, due: int) -> int:
        """Align the round with the push to the parent, so that the push carries a fresh sample."""
        if self._parent is None or self._parent.group is not None:
            return due
        return self._heartbeat.next_turn(due - self._period // 2)

    def greet(self, peer: Peer, now: int) -> None:
        """Send a digest to a new peer."""
        self._repair.greet(peer, now)

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """Ask a peer for newer versions of the nodes whose replica indexes are in `slots`."""
        self._repair.request(slots, peer, key, now)

    def flush(self, now: int) -> None:
        """Push new updates to the parent, and retransmit pushes that were not acknowledged."""
        if self._has_throttles:
            self._serve_throttled_links(now)
            if now < self._flush_at:
                self.deadline = min(self._flush_at, self._next_throttle_tick(now))
                return
        self._flushed_at = now
        self._push_to_parent(_LOW, now)
        if self._parent is None:  # after a loss, updates from below reach the root late
            self._push_to_children(self._pending_for_children(_LOW, now), False, now)
        if now >= self._search_at and self._may_search(now):
            self._offer_to(self.choose())
        self._repair.fetch(0, now)
        if self._must_sync_with_parent() and not self._is_learning(now):
            assert self._parent is not None
            self._repair.compare(self._parent.peer, firm=True)
        for link in self.links.values():
            is_overdue = now - link.sent_at >= self._ack_timeout
            if link.wants_ack and link.acked < link.sent and is_overdue:
                self._retransmit(link, link.acked, link.sent, now)
        self._schedule(now)

    def gathers(self) -> bool:
        """Return whether to republish early: updates have just arrived in a mostly idle cluster."""
        has_updates = self.replica.useful > self._useful_at_sample
        self._useful_at_sample = self.replica.useful
        return has_updates and not self._heartbeat.pulse.busy and not self._is_near_slow_line

    def published(self, now: int) -> None:
        """Send the node's own update immediately if it may be critical."""
        if self._has_critical_metric() or self._intervals.is_alarm(now):
            self._push_critical(now)

    def assume_told(self) -> None:
        """Assume that all neighbours already have every known update."""
        self._flow.mark_all_sent()

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a push or an anti-entropy message, then forward alarms and new origins."""
        link = self.links.get(source)
        known = self.replica.roster_size
        if known == 1:
            self.congestion.note_joining(now)
        if isinstance(message, Push):
            self._receive_push(message, source, link, now)
        else:
            self._receive_comparison(message, source, link, now)
        new_origins = self.replica.roster_size - known
        if new_origins > MAX_TRICKLE_ORIGINS:
            self._grew_at = now
        if (
            self.replica.values.has_critical
            or (self._has_unsent_alarm and self._alarm_sends.try_acquire(now))
            or (new_origins > 0 and self._try_introduce(now))
        ):
            self._has_unsent_alarm = False
            self._push_critical(now)
        elif self.replica.metered and isinstance(message, Push):
            self._push_metered_alarms(now)

    # Timing

    def _schedule(self, now: int) -> None:
        """Set `deadline` to the next push to the parent, or earlier if other work is waiting."""
        period = self._period
        parent = self._parent
        self.deadline = NEVER
        if parent is not None:
            min_pause = self._heartbeat.period // (2 if parent.interval else 8)
            turn = self._heartbeat.next_turn(self._flushed_at + min_pause)
            self.deadline = turn if turn - now > period // 16 else now
        if now >= self._search_at:
            self._search_at = now + self._search_pause if self._search_pause < period else NEVER
            self._search_pause *= 2
        self.deadline = min(self.deadline, self._search_at)
        if (self._must_sync_with_parent() or self._has_lossy_link(now)) and not self._is_blocked:
            self.deadline = min(self.deadline, now + self._ack_timeout)
        self._flush_at = self.deadline
        if self._has_throttles:
            self.deadline = min(self.deadline, self._next_throttle_tick(now))

    def _must_sync_with_parent(self) -> bool:
        """Return whether the parent link needs anti-entropy, and is not metered or throttled."""
        parent = self._parent
        return parent is not None and parent.needs_sync() and parent.group is None

    def _has_lossy_link(self, now: int) -> bool:
        """Return whether a lossy link may need an ack or a resend before the next regular push."""
        parent = self._parent
        is_leaf = len(self.links) == 1
        if parent is not None and is_leaf and not parent.has_gap and parent.acked >= parent.sent:
            return False  # nothing is missing in either direction
        for link in self.links.values():  # noqa: SIM110 (a generator is slow when compiled)
            if now < link.lossy_until:
                return True
        return False

    def _round_trip(self) -> int:
        """Return the round-trip time to the parent, or 0 if there is no parent."""
        if self._parent is None:
            return 0
        return min(self._parent.round_trip, self._ack_timeout)

    def _is_learning(self, now: int) -> bool:
        """Return whether new origins are arriving faster than anti-entropy would fetch them."""
        return now - self._grew_at < COMPARISON_ROUND_TRIPS * self._round_trip()

    def _try_introduce(self, now: int) -> bool:
        """Return whether new origins may be forwarded now, and if so, count that as a send."""
        if 2 * (now - self._introduced_at) < self._round_trip():
            return False
        if not self._early_sends.try_acquire(now):
            return False
        self._introduced_at = now
        return True

    def _has_critical_metric(self) -> bool:
        """Return whether this node measures a metric of critical priority."""
        values = self.replica.values
        if not values.has_critical:
            return False
        metrics = values.identity(self.replica.own).metrics
        return _CRITICAL in [metric.priority for metric in metrics]

    # Anti-entropy

    def _receive_comparison(
        self, message: Message, source: Peer, link: Link | None, now: int
    ) -> None:
        """Handle any message other than a `Push`: anti-entropy, or a peer's advertised root."""
        nearest = link or self._parent
        self._repair.is_shared = nearest is not None and self._shares_roster(nearest)
        self._repair.receive(message, source, now)
        self._repair.is_shared = False
        if link is not None:
            self._advance_sync(message, link)
        if isinstance(message, Summary):
            self._receive_offer(message, source, now)
        elif isinstance(message, Delta) and message.recipient == self.replica.key:
            self._flow.set_source(message, link.index if link else 0, self._private_group(link))
        if link is None or link.throttle is not None:
            return
        if link.interval:
            self._secure_metered_answer(link, now)
        elif _count_messages(self.outbox, (Digest, Delta)) > 1:
            link.restart_sync()  # the peer cannot tell whether it received every part

    def _advance_sync(self, message: Message, link: Link) -> None:
        """Update a link's `SyncState` after an anti-entropy message was received and answered."""
        is_digest = isinstance(message, Digest | Selection)
        if is_digest or _count_messages(self.outbox, (Digest, Selection)):
            link.note_digest()
        if isinstance(message, Summary):
            if message.checksum is not None and message.checksum == self.replica.checksum():
                link.finish_sync()
        elif isinstance(message, Delta):
            if message.recipient != self.replica.key:
                return
            # Failure detection asks about departed nodes at any time. The answer must not end an
            # exchange on a metered link, which gets no other repair for minutes.
            if not link.interval or self.replica.names_present(message):
                link.note_delta(bool(message.introductions))
        elif is_digest and link.interval:
            if _count_requests(self.outbox):
                link.invalidate_sync()  # the requested updates may get lost
            else:
                link.finish_sync()

    def _secure_metered_answer(self, link: Link, now: int) -> None:
        """Make sure that losing an anti-entropy message in the outbox cannot delay an alarm.

        Deltas are not acknowledged, but pushes are. So the critical updates in a delta are also
        queued as a push, which is retransmitted until the peer acknowledges it.
        """
        for _, message in self.outbox:
            if isinstance(message, Delta):
                self._flow.requeue_critical(message, link.group, now)
        if _count_requests(self.outbox) > 1:
            link.restart_sync()  # the answer to one part would hide the loss of another
        elif _count_messages(self.outbox, (Digest,)) > 1:
            link.invalidate_sync()

    def _shares_roster(self, link: Link) -> bool:
        """Return whether a neighbour appears to know the same set of nodes (roster) as this one."""
        if link.roster_checksum < 0:
            return self._repair.is_stable()
        return link.roster_checksum == self.replica.roster_checksum

    # Slow network links

    def _adapt_to_slow_lines(self, now: int) -> None:
        """Divide the rate limit among the links, and lengthen timeouts. Called once per round."""
        congestion = self.congestion
        self._step_down_if_slow(now)
        congestion.neighbours = [link.key for link in self.links.values()]
        self._has_throttles = False
        for link in self.links.values():
            self._set_throttle(link, now)
        self._is_blocked = congestion.is_blocked(now)
        self._is_near_slow_line = (
            self._has_throttles
            or self._is_blocked
            or congestion.rate > 0
            or not congestion.are_slow_lines_rare()
        )
        repair_factor = 1
        self._heartbeat.grace = 0
        if self._is_near_slow_line:
            repair_factor = SLOW_REPAIR_FACTOR
            self._heartbeat.grace = 2 * congestion.answer_time(self._heartbeat.pulse.root, now)
        if not self._intervals.own:
            self._repair.every = self.settings.repair * repair_factor

    def _step_down_if_slow(self, now: int) -> None:
        """Become a leaf if this node's network link is slow and faster nodes can do its work."""
        congestion = self.congestion
        # Taking children again would reshape the tree, so wait until the rate limit ends.
        is_minority = self._heartbeat.declines and congestion.rate > 0
        if not is_minority:
            is_minority = congestion.is_slower_than_peers(now) and congestion.are_slow_lines_rare()
        self._is_slow_minority = is_minority and not self.guests
        if not self._is_slow_minority:
            self._heartbeat.decline(False)
        elif self._is_too_slow_to_forward(now):
            self._heartbeat.decline(True)
        if self._heartbeat.declines:
            for link in list(self.links.values()):
                # A link that is not open yet is this node's own graft to a future parent.
                if link is not self._parent and link.is_open():
                    self._prune(link)

    def _is_too_slow_to_forward(self, now: int) -> bool:
        """Return whether this node's network link would delay the updates of other nodes."""
        if self.congestion.rate < MIN_LINKS * MIN_LINK_RATE:
            return True
        return self.congestion.status(now).behind > 2 * self._period

    def _set_throttle(self, link: Link, now: int) -> None:
        """Start, adjust or stop throttling a link. Metered links are never throttled."""
        rate = 0 if link.interval else self.congestion.link_rate(link.key)
        if not rate:
            if link.throttle is not None and not link.interval:
                # The peer goes back to a shared log, and anti-entropy fetches what it lacks.
                self._intervals.remove_link(link)
                link.invalidate_sync()
            link.throttle = None
            return
        if link.throttle is None:
            shared = self._flow.parent if link is self._parent else self._flow.children
            link.group = self.replica.audience()
            if shared is not None and link.is_open():
                link.group.split_from(shared, link.index)
            link.throttle = Throttle(
                self.replica, self.congestion, self.settings, link.index, link.key, now
            )
            link.lossy_until = 0
            link.wants_ack = False
        link.throttle.set_rate(rate)
        self._has_throttles = True

    def _next_throttle_tick(self, now: int) -> int:
        """Return when the network link becomes idle, or the next regular poll if that is sooner."""
        tick = self._period // THROTTLE_TICKS
        return now + min(self.congestion.backlog(now) or tick, tick)

    def _serve_throttled_links(self, now: int) -> None:
        """Push over each throttled link, starting with the link with the oldest critical update."""
        queue = []
        for link in self.links.values():
            if link.throttle is not None and link.group is not None and link.is_open():
                link.throttle.poll(link.group, now)
                queue.append((link.throttle.critical_since, link.sent_at, link.index, link))
        queue.sort()
        for _, _, _, link in queue:
            self._push_throttled(link, now)

    def _push_throttled(self, link: Link, now: int) -> None:
        """Push over a throttled link if the network is idle. Retransmissions go first."""
        throttle = link.throttle
        group = link.group
        assert throttle is not None and group is not None
        is_parent = link is self._parent
        has_pulse = not is_parent and throttle.pulse is not self._heartbeat.pulse
        is_quiet = now - link.sent_at >= MAX_PULSE_PAUSE_PERIODS * self._period
        is_overdue = is_quiet and (has_pulse or is_parent)
        if not is_overdue and not throttle.is_line_idle(now):
            return

        start = len(self.outbox)
        group.acknowledge(link.acked)
        if throttle.lost is not None and throttle.try_again("retransmission", now):
            after, upto = throttle.lost
            throttle.lost = None
            self._retransmit(link, after, upto, now)
        else:
            is_due = is_overdue or (has_pulse and throttle.has_spare())
            if not is_due and throttle.has_tokens():
                is_due = throttle.owes_ack or (link.has_gap and throttle.try_again("gap", now))
            updates = throttle.select(group, not self._shares_roster(link), is_due, now)
            if updates is None and not is_due:
                return
            parts = [] if updates is None else self._flow.split_into_pushes(updates, now, 0)
            self._push(link, self._flow.build_pushes(parts, link.index, link.sent), is_due, now)
            self._flow.mark_sent(parts, group)
        throttle.pulse = self._heartbeat.pulse
        throttle.owes_ack = False
        for _, message in self.outbox[start:]:
            throttle.spend(message.size, now)

    # The shape of the tree

    def _pulse_if_root(self, now: int) -> None:
        """Become the root if the old root is gone. As the root, send a heartbeat (pulse) if due."""
        was_root = self._heartbeat.is_root()
        if not self._heartbeat.check_root(self.departed, now):
            return
        self._parent = None
        if not was_root:
            self._parent_changed_at = now
        parts = self._pending_for_children(_LOW, now)
        changes = self._repair.changes()
        if not self._heartbeat.beat(changes != self._changes_at_pulse, now):
            return
        self._changes_at_pulse = changes
        self._push_to_children(parts, True, now)
        if self._intervals.own:  # on metered nodes, separate trees would otherwise merge slowly
            self._offer_to(self.choose(), compares=False)

    def _search(self, partners: Sequence[Peer], now: int) -> None:
        """Look for a better parent among the round's partners, and among more peers if urgent."""
        self._offer_to(partners)
        if not partners:
            is_exploring = now - self._parent_changed_at < EXPLORE_PERIODS * self._period
            if is_exploring and self._may_search(now):
                # This offer is not a probe, because every probe risks a false suspicion.
                self._offer_to(self.choose())
        elif self._intervals.own and self._needs_parent(now):
            # The next search is far off, so try several peers at once.
            self._offer_to([*self.choose(), *self.choose()], compares=False)

    def _may_search(self, now: int) -> bool:
        """Return whether the node's rate limit and data budget allow it to contact another peer."""
        return self.congestion.has_room(None, now) and self._intervals.may_search(now)

    def _prune_surplus(self) -> None:
        """Prune one child if there are too many, as happens when two trees merge at this node."""
        if self._free_links() >= 0 or not self._repair.is_stable() or self.guests:
            return
        children = []
        for link in self.links.values():
            if link is not self._parent and self._counts_toward_degree(link):
                if not link.is_open():
                    return  # this peer may be about to become the parent
                children.append(link)
        self._prune(children[-1])

    def _offer_to(self, peers: Sequence[Peer], compares: bool = True) -> None:
        """Advertise this node's tree root and distance to it (its pulse), and ask for the peers'.

        With `compares`, the same message also starts an anti-entropy exchange if one is due.
        """
        firm = compares and self._repair.firm
        for peer in peers:
            checksum = self.replica.checksum() if firm else None
            pulse = self._offered_pulse(self._heartbeat.pulse.root)
            summary = Summary(self.replica.key, checksum, pulse, asks=True, firm=firm)
            self.outbox.append((peer, summary))

    def _needs_parent(self, now: int) -> bool:
        """Return whether the node is not in a tree, or the root's heartbeat is overdue."""
        if not self.links:
            return True
        if self._parent is None and (self._intervals.is_leaf or not self._heartbeat.is_root()):
            return True
        return self._heartbeat.is_overdue(now)

    def _counts_toward_degree(self, link: Link) -> bool:
        """Return whether a link counts toward the node's maximum number of links.

        Links from an unmetered node to its metered leaves do not, because they cost almost nothing.
        """
        return self._intervals.own > 0 or not link.interval

    def _free_links(self) -> int:
        """Return how many more links the node accepts, which is negative if it has too many."""
        if self._intervals.is_leaf:
            return 1 - len(self.links)
        if self._is_slow_minority:
            return 0
        used = 0
        for link in self.links.values():
            used += self._counts_toward_degree(link)
        # The degree grows with the logarithm of the cluster size, to keep the load even.
        degree = max(MIN_LINKS, self.replica.roster_size.bit_length() - 2)
        degree = min(degree, self.settings.degree)
        if self.congestion.is_active and 0 < self.congestion.rate < degree * MIN_LINK_RATE:
            degree = min(degree, MAX_SLOW_LINKS)
        return degree - used

    def _offered_pulse(self, peer_root: int) -> Pulse:
        """Return the heartbeat (pulse) to advertise to a non-neighbour whose root is `peer_root`.

        A node without a free link reports `NO_FREE_LINK_HOPS`. A NAT relay always accepts a node
        from another tree, because that tree may have no other route to the rest of the cluster.
        """
        own = self._heartbeat.pulse
        if self._free_links() > 0 or (self.guests and peer_root != own.root):
            return own
        return Pulse(own.root, own.number, NO_FREE_LINK_HOPS, own.busy)

    def _maintain(self, link: Link, now: int) -> None:
        """Sync with a neighbour if needed, probe it if it is silent, or drop it if it is gone."""
        if link.interval:
            self._maintain_metered(link, now)
            return
        if link.throttle is not None:
            self._maintain_throttled(link, link.throttle, now)
            return

        is_parent = link is self._parent
        if link.is_open() and self._repair.is_stable() and not self._shares_roster(link):
            self._repair.exchange(link.peer)  # one side lacks origins
        elif link.needs_sync() or (is_parent and not self._shares_roster(link)):  # noqa: SIM102
            if not self._is_learning(now):
                self._repair.compare(link.peer, firm=True)

        silence = now - link.received_at
        timeout = LINK_TIMEOUT_PERIODS * self._period + self._heartbeat.grace
        usual_periods = IDLE_PULSE_PERIODS
        if self._heartbeat.pulse.busy:
            usual_periods = 1 if is_parent else KEEPALIVE_PERIODS
        if link.key in self.departed or silence > timeout:
            self._drop(link)
        elif not link.is_open():  # the first push or its answer was lost
            self._send_begin(link, now)
        elif 2 * silence > (2 * usual_periods + 1) * self._period:  # half a period late
            self.silent.append(link.key)

    def _maintain_metered(self, link: Link, now: int) -> None:
        """Maintain a metered link. Anything unanswered is retried with exponential backoff."""
        silence = now - link.received_at
        if self._intervals.is_leaf and self._parent not in (None, link):
            self._prune(link)
            return
        if link.key in self.departed or silence > LINK_TIMEOUT_PERIODS * link.interval:
            self._drop(link)
            return

        is_unacked = link.acked < link.must_ack and now - link.sent_at >= self._period
        is_silent = 2 * min(silence, now - link.probed_at) > 3 * link.interval
        has_work = not link.is_open() or link.needs_sync() or is_unacked or is_silent
        if not has_work or not link.backoff.try_now(link.interval, now):
            return
        if link.needs_sync():
            self._repair.compare(link.peer, firm=True)
        if not link.is_open():
            self._send_begin(link, now)
        elif is_unacked:
            self._retransmit(link, link.acked, link.sent, now)
        if is_unacked or is_silent:
            self.silent.append(link.key)
            link.probed_at = now

    def _maintain_throttled(self, link: Link, throttle: Throttle, now: int) -> None:
        """Maintain a throttled link. Nothing is retried before its answer could have arrived."""
        silence = now - link.received_at - 2 * self.congestion.answer_time(link.key, now)
        if link.key in self.departed or silence > LINK_TIMEOUT_PERIODS * self._period:
            self._drop(link)
        elif not link.is_open():
            if now - link.sent_at >= self._period and throttle.try_again("begin", now):
                self._send_begin(link, now)
        elif silence > (IDLE_PULSE_PERIODS + 1) * self._period:
            self.silent.append(link.key)
        elif self.congestion.has_room(link.peer, now):
            if self._repair.is_stable() and not self._shares_roster(link):
                if throttle.try_again("comparison", now):
                    self._repair.exchange(link.peer)
            elif link.needs_sync() and throttle.try_again("comparison", now):
                self._repair.compare(link.peer, firm=True)

    def _set_pulse_period(self) -> None:
        """Expect one root heartbeat per gossip period, or fewer if a data budget requires that."""
        interval = self._intervals.own if self._parent is None else self._parent.interval
        self._heartbeat.period = max(self._period, interval)

    def _receive_offer(self, message: Summary, peer: Peer, now: int) -> None:
        """Handle a pulse (a tree root's heartbeat) that a peer advertises.

        If it is better than this node's pulse, adopt it or request a link to the peer. If it is
        worse, reply with this node's pulse.
        """
        offered = message.pulse
        if offered is None:
            return
        own = self._heartbeat.pulse
        link = self.links.get(peer)
        is_better = self._is_better(offered, message.sender, now)
        if is_better and link is not None and link.interval:
            self._receive_pulse(offered, link, now)  # the link's next pulse may be minutes away
        elif is_better and link is None:
            if offered.hops < NO_FREE_LINK_HOPS:
                # If the peer accepts, its first pulse makes it the parent.
                self._send_begin(self._add_link(peer, message.sender, now), now)
            elif self._try_search_early(now) and self._may_search(now):
                self._offer_to(self.choose())
        elif message.asks:
            is_newer = own.root == offered.root and own.number > offered.number
            if self._heartbeat.precedes(own.root, offered.root) or is_newer:
                answer = Summary(self.replica.key, None, self._offered_pulse(offered.root))
                self.outbox.append((peer, answer))

    def _try_search_early(self, now: int) -> bool:
        """Return whether to look for a parent before the next round, and count that as a send."""
        return self._needs_parent(now) and self._early_sends.try_acquire(now)

    def _is_better(self, offered: Pulse, sender: int, now: int) -> bool:
        """Return whether the heartbeat (pulse) from `sender` offers a better tree root or path."""
        if self.replica.is_spared(sender):
            return False
        return self._heartbeat.is_better(offered, self._parent is not None, self.departed, now)

    def _receive_pulse(self, pulse: Pulse, link: Link, now: int) -> None:
        """Handle a pulse (the root's heartbeat) that arrived over a tree link."""
        own = self._heartbeat.pulse
        is_same_root = pulse.root == own.root
        if link is self._parent and is_same_root:
            if pulse.number > own.number:
                self._heartbeat.follow(pulse, link.round_trip, now)
        elif self._is_better(pulse, link.key, now):
            if link is not self._parent:
                self._set_parent(link, not is_same_root, now)
            self._heartbeat.follow(pulse, link.round_trip, now)
        elif is_same_root:
            self._prune(link)  # the pulse is a duplicate

    def _set_parent(self, link: Link, is_new_root: bool, now: int) -> None:
        """Make a neighbour the parent.

        The old parent is pruned, unless the root is new. In that case it becomes a child, so that
        its part of the tree learns of the new root.
        """
        old_parent = self._parent
        self._parent = link
        self._parent_changed_at = now
        self._set_pulse_period()
        self._flow.promote_child(link.index)
        if old_parent is None:
            return
        if is_new_root:
            old_parent.invalidate_sync()  # as a child, it may need more updates
        else:
            self._prune(old_parent)

    def _add_link(self, peer: Peer, key: int, now: int, expected: int = 0) -> Link:
        """Create a link to a peer, replacing any existing one."""
        if peer in self.links:
            self._intervals.remove_link(self.links[peer])
        link = Link(self._next_link_index, peer, key, self._flow.number, now, expected)
        self.links[peer] = link
        self._next_link_index += 1
        self._intervals.add_link(link)
        if self.congestion.is_active:
            self._set_throttle(link, now)
        return link

    def _send_begin(self, link: Link, now: int) -> None:
        """Send the first push of a link, which tells the peer where the numbering starts."""
        link.sent = self._flow.number
        link.sent_at = now
        push = self._flow.empty_push(link.sent, link.sent)
        push.begin = True
        self._send(push, link)

    def _prune(self, link: Link) -> None:
        """Drop a link, and ask the peer to drop it too."""
        self._drop(link)
        for _ in range(PRUNE_COPIES if link.interval else 1):
            self._send_prune(link.peer, link.expected)

    def _send_prune(self, peer: Peer, expected: int = 0) -> None:
        """Ask a peer to drop its link to this node."""
        push = self._flow.empty_push(0, 0)
        push.prune = True
        push.got = expected
        push.size += varint_size(expected)
        self.outbox.append((peer, push))

    def _drop(self, link: Link) -> None:
        """Remove a link. If it led to the parent, start searching for a new one."""
        self.links.pop(link.peer, None)
        self._intervals.remove_link(link)
        if link is self._parent:
            self._parent = None
            self._search_pause = self._period // FIRST_SEARCH_DIVISOR
            self._search_at = 0

    # Receiving pushes

    def _receive_push(self, push: Push, peer: Peer, link: Link | None, now: int) -> None:
        """Apply a push from any peer. If it came over a link, also acknowledge and forward it."""
        if link is not None and link.key != push.sender:  # the peer has restarted
            self._drop(link)
            link = None

        # Positional entries name origins by their rank, so both nodes must know the same origins.
        is_readable = (
            not push.entries.count
            or not push.positional
            or push.checksum == self.replica.roster_checksum
        )
        useful_before = self.replica.useful
        pulse_before = self._heartbeat.pulse
        gaps = None  # the slots of entries that build on a version that this node lacks
        if is_readable and push.entries.count:
            index = 0 if link is None else link.index
            gaps = self.replica.take(push, index, now, self._private_group(link))
        self._has_unsent_alarm |= has_alarm(push.entries, self.replica.values)

        if push.prune:
            if link is not None:
                self._receive_prune(link, now)
            return
        if link is None or push.grafts():
            link = self._accept_graft(push, peer, link, now)
            if link is None:
                return
        is_latest = link.note_push(push, now)
        if link.interval and self._repair.is_stable() and not self._shares_roster(link):
            link.invalidate_sync()
        if push.pulse is not None and not push.grafts():
            self._receive_pulse(push.pulse, link, now)
            if peer not in self.links:  # the pulse was a duplicate
                return
        if push.begin:
            self._receive_begin(push, link)
        elif is_readable:  # an unreadable push counts as lost
            link.mark_received(push.since, push.number, now)
        if gaps is not None:
            self._repair.request(gaps, peer, push.sender, now)
            link.note_request()
        self._acknowledge(push, link, now)

        if self._heartbeat.pulse is not pulse_before:
            self._push_to_children(self._pending_for_children(_LOW, now), True, now)
        elif self.replica.useful > useful_before:
            self._forward(push, link, is_latest, now)

    def _forward(self, push: Push, link: Link, is_latest: bool, now: int) -> None:
        """Forward the updates of a `Push` that brought no new heartbeat from the root."""
        if link is not self._parent:  # updates from below wait for the next push to the parent
            if link.group is None and self._repair.is_stable():
                self._heartbeat.note_child_update(now)
            return
        # The last push of a batch carries the pulse. A retransmission may close the last gap.
        is_complete = push.pulse is not None if is_latest else not link.has_gap
        if is_complete:
            self._push_to_children(self._pending_for_children(_LOW, now), False, now)

    def _receive_prune(self, link: Link, now: int) -> None:
        """Drop a link at the peer's request, and look for a new parent if necessary."""
        self._drop(link)
        if self._try_search_early(now):
            self._offer_to(self.choose())

    def _receive_begin(self, push: Push, link: Link) -> None:
        """Handle a link's first push. Pushes carry later updates, and anti-entropy earlier ones."""
        link.begin(push.number)
        if link is not self._parent and link.group is None:
            self._flow.start_child_log()
        if not push.grafts():
            self._repair.compare(link.peer, firm=True)

    def _accept_graft(self, push: Push, peer: Peer, old: Link | None, now: int) -> Link | None:
        """Accept a link request if a link is free. Otherwise send a prune and return None."""
        if not push.grafts() or (old is None and self._free_links() <= 0 and not self.guests):
            self._send_prune(peer)
            return None
        link = self._add_link(peer, push.sender, now, push.number + 1)
        if old is not None and old is self._parent:
            self._parent = link
        self._send_begin(link, now)
        return link

    def _acknowledge(self, push: Push, link: Link, now: int) -> None:
        """Answer a push if it asks for that or reveals a gap, and resend what the peer lacks."""
        if link.throttle is not None:
            link.acked = link.throttle.note_push(push, link.acked)
            return

        # A metered leaf pushes only when it can afford the answer, so its push acts as a poll.
        is_poll = (
            not self._intervals.own
            and link.interval > 0
            and link is not self._parent
            and now - link.flushed_at >= link.interval * 3 // 4
        )
        wants_ack = push.asks or (link.owes_ack and not link.has_gap)
        link.owes_ack = wants_ack and link.has_gap
        sends_ack = wants_ack and not is_poll
        # On a link that is not lossy, a missing push may just be late.
        if sends_ack or (link.has_gap and now < link.lossy_until):
            self._push(link, [], sends_ack, now)
        if push.got:
            acked = push.got - 1
            link.acked = max(link.acked, acked)
            if push.missing:
                self._retransmit_missing(link, acked, push.missing, now)
            elif acked < link.sent and now - link.sent_at > self._ack_timeout:
                self._retransmit(link, acked, link.sent, now)
        if is_poll:
            self._push_metered(link, True, now)

    # Sending pushes

    def _private_group(self, link: Link | None) -> PeerGroup | None:
        """Return the peer group whose only member is the neighbour on `link`, or None."""
        if link is None:
            return None
        if link.group is not None:
            return link.group
        return self._flow.parent if link is self._parent else None

    def _pending_for_children(self, lowest: Priority, now: int) -> list[Entries]:
        """Return the unsent updates of priority `lowest` or higher in the children's shared log."""
        acked = NO_LIMIT
        has_children = False
        keyed = False
        for link in self.links.values():
            if link is not self._parent and link.group is None and link.is_open():
                has_children = True
                if link.acked < link.sent:
                    acked = min(acked, link.acked)
                keyed = keyed or not self._shares_roster(link)
        if not has_children:
            self._flow.stop_child_log()
            return []
        children = self._flow.start_child_log()
        children.acknowledge(acked)
        return self._flow.pending(children, lowest, now, keyed)

    def _push_to_children(self, parts: list[Entries], has_pulse: bool, now: int) -> None:
        """Push `parts` to the children that share a log, then push over links with their own log.

        If there is a new pulse, it is sent even without updates.
        """
        flow = self._flow
        for link in self.links.values():
            if link is self._parent:
                continue
            if link.interval:
                is_due = has_pulse and self._intervals.is_due(link, now)
                self._push_metered(link, is_due, now, has_pulse and self._intervals.own > 0)
            elif link.throttle is None and link.is_open():
                self._push(link, flow.build_pushes(parts, link.index, link.sent), has_pulse, now)
        flow.mark_sent(parts, flow.children)
        if self._has_throttles:
            self._serve_throttled_links(now)

    def _push_to_parent(self, lowest: Priority, now: int) -> None:
        """Push the updates of priority `lowest` or higher to the parent, or a due keepalive."""
        flow = self._flow
        link = self._parent
        if link is None or link.throttle is not None:  # see `_serve_throttled_links`
            return
        if link.interval or flow.parent is None:
            self._push_metered(link, lowest == _LOW, now)
            return
        flow.parent.acknowledge(link.acked)
        parts = flow.pending(flow.parent, lowest, now, not self._shares_roster(link))
        usual_periods = KEEPALIVE_PERIODS if self._heartbeat.pulse.busy else IDLE_PULSE_PERIODS
        needs_keepalive = 2 * (now - link.sent_at) > (2 * usual_periods - 1) * self._period
        self._push(link, flow.build_pushes(parts, link.index, link.sent), needs_keepalive, now)
        flow.mark_sent(parts, flow.parent)

    def _push_metered(self, link: Link, is_due: bool, now: int, always: bool = False) -> None:
        """Push over a metered link: all updates if the regular push `is_due`, else critical ones.

        If the push `is_due` or `always` is set, it is sent even without updates.
        """
        flow = self._flow
        group = link.group
        may_alarm = link.alarms.has_token(link.interval, now)
        if group is None or not (is_due or always or may_alarm):
            return
        group.acknowledge(link.acked)
        keyed = not self._shares_roster(link)
        critical = flow.pending(group, _CRITICAL, now, keyed, NEVER) if may_alarm else []
        parts = critical
        # An overspending node skips pulses. All nodes skip the same ones, by the pulse's number.
        if is_due and (self._heartbeat.pulse.number + (link is self._parent)) % self.thrift == 0:
            parts = flow.pending(group, _LOW, now, keyed, NEVER)
        pushes = flow.build_pushes(parts, link.index, link.sent)
        self._push(link, pushes, is_due or always, now)
        flow.mark_sent(parts, group)
        if is_due:
            link.flushed_at = now
        if not pushes:
            return
        if critical:
            link.alarms.take(link.interval, now)
        last = pushes[-1]
        # A push with only new origins needs no ack, because its loss can wait for the next push.
        if self._intervals.is_leaf or (critical and not _only_introduces(last)):
            link.must_ack = last.number
            last.asks = True

    def _push_metered_alarms(self, now: int) -> None:
        """Push critical updates over the metered links."""
        for link in list(self.links.values()):
            if link.interval:
                self._push_metered(link, False, now)

    def _push_critical(self, now: int) -> None:
        """Push critical updates and new origins to all neighbours."""
        self._push_to_parent(_CRITICAL, now)
        self._push_to_children(self._pending_for_children(_CRITICAL, now), False, now)

    def _push(self, link: Link, pushes: list[Push], always: bool, now: int) -> None:
        """Send pushes over a link, and report which of the peer's pushes are missing.

        With `always`, an empty push is sent if `pushes` is empty.
        """
        is_lossy = now < link.lossy_until
        round_trip = link.round_trip or self._ack_timeout
        missing = 0
        # A recent gap on a link that is not lossy may be reordering.
        if link.has_gap and (is_lossy or now - link.gap_at > 2 * round_trip):
            retry_pause = min(self._ack_timeout, self._ack_timeout // 4 + round_trip)
            if now - link.gap_reported_at >= retry_pause:
                missing = link.missing()
        if not pushes and (missing or always):
            pushes = [self._flow.empty_push(link.sent, link.sent)]
        if missing:
            link.gap_reported_at = now
            pushes[0].missing = missing

        # If pushes are rare, the next one would reveal the loss of this one too late.
        needs_ack = is_lossy and now - link.sent_at > 2 * self._ack_timeout
        for push in pushes:
            is_last = push is pushes[-1]
            link.sent = push.number
            link.sent_at = now
            link.wants_ack = needs_ack and is_last and link.acked < link.sent
            push.asks = link.wants_ack
            self._send(push, link, is_last)

    def _send(self, push: Push, link: Link, with_pulse: bool = True) -> None:
        """Send a `Push` with an ack added, and with the root's heartbeat if it goes to a child."""
        push.got = link.expected
        push.size += varint_size(push.got)
        if push.missing:
            push.size += varint_size(push.missing)
        is_child = link is not self._parent and link.is_open()
        if with_pulse and is_child and push.number and push.pulse is None:
            pulse = self._heartbeat.pulse
            if link.throttle is not None:  # the link may skip pulses, so it promises no next one
                pulse = Pulse(pulse.root, pulse.number, pulse.hops, False, pulse.lead)
            push.pulse = pulse
            push.size += pulse.size
        self.outbox.append((link.peer, push))

    def _retransmit_missing(self, link: Link, acked: int, missing: int, now: int) -> None:
        """Retransmit the pushes after `acked` whose bits are set in `missing`.

        Each consecutive run is sent separately, so that the peer notices if one is lost again.
        """
        run_start = -1
        for bit in range(MAX_MISSING + 1):
            if missing >> bit & 1:
                if run_start < 0:
                    run_start = bit
            elif run_start >= 0:
                self._retransmit(link, acked + run_start, acked + bit, now)
                run_start = -1

    def _retransmit(self, link: Link, after: int, upto: int, now: int) -> None:
        """Resend the current state of the origins in pushes (after, upto], up to one burst."""
        if self._is_blocked and link.throttle is None:
            return
        link.sent_at = now
        link.lossy_until = now + LOSSY_PERIODS * self._period if link.group is None else 0
        if now >= self._report_loss_at:  # a lossy network gets here many times per round
            self._report_loss_at = now + self._period
            self.congestion.note_trouble(now)
        group = self._private_group(link) or self._flow.start_child_log()
        keyed = not self._shares_roster(link)
        parts = self._flow.retransmission(group, link.acked, after, upto, keyed)
        pushes = self._flow.build_pushes(parts, link.index, after)
        if not pushes:  # the peer still needs a push that closes its gap
            pushes = [self._flow.empty_push(parts[-1].number, after)]
        for push in pushes:
            push.asks = link.acked < link.must_ack
            self._send(push, link)


def _count_messages(outbox: Outbox, kinds: tuple[type[Message], ...]) -> int:
    """Return how many messages in the outbox are of one of these classes."""
    count = 0
    for _, message in outbox:
        count += isinstance(message, kinds)
    return count


def _count_requests(outbox: Outbox) -> int:
    """Return how many deltas in the outbox request updates."""
    return sum(isinstance(message, Delta) and message.requests > 0 for _, message in outbox)


def _only_introduces(push: Push) -> bool:
    """Return whether every entry of a push announces a new origin."""
    return all(base == INTRODUCED for _, _, _, base, _, _ in push.entries)


class LinkIntervals:
    """The send intervals that data budgets impose on a node's links; see data_budget.py.

    Attributes:
        own: The node's own send interval in ns, or 0 if it has no budget.
        is_leaf: Whether the node must be a leaf, because it has a budget and some others do not.
    """

    def __init__(self, replica: Replica, period: int) -> None:
        self.own = 0
        self.is_leaf = False
        self._replica = replica
        self._period = period
        self._roster_checksum = -1  # the roster's checksum when the intervals were computed
        self._search_backoff = Backoff(period)
        self._alarms = TokenBucket(OWN_ALARM_BURST)

    def refresh(self, links: dict[Peer, Link]) -> bool:
        """Recompute the intervals if nodes have joined or left, and return whether any have."""
        if self._roster_checksum == self._replica.roster_checksum:
            return False
        self._roster_checksum = self._replica.roster_checksum
        self.own = self._interval_of(self._replica.key)
        self.is_leaf = self.own > 0 and self._replica.metered < self._replica.roster_size
        for link in links.values():
            self.add_link(link)
        return True

    def add_link(self, link: Link) -> None:
        """Set a link's send interval to the longer of its two nodes' intervals.

        A metered link also gets its own update log.
        """
        link.interval = max(self.own, self._interval_of(link.key)) if self._replica.metered else 0
        if link.interval and link.throttle is not None:
            link.throttle = None  # the link keeps the log that it had as a throttled link
            link.invalidate_sync()
        elif link.interval and link.group is None:
            link.group = self._replica.audience()
            link.invalidate_sync()
        elif not link.interval and link.throttle is None and link.group is not None:
            self.remove_link(link)
            link.invalidate_sync()

    def remove_link(self, link: Link) -> None:
        """Discard a link's own update log, if it has one."""
        if link.group is not None:
            self._replica.audiences.remove(link.group)
            link.group = None

    def _interval_of(self, key: int) -> int:
        """Return a node's send interval, or 0 if its budget is too large to matter."""
        interval = self._replica.pace(key)
        return interval if interval > 2 * self._period else 0

    def may_search(self, now: int) -> bool:
        """Return whether the node can afford to contact another peer, and count the attempt."""
        return not self.own or self._search_backoff.try_now(self.own, now)

    def is_due(self, link: Link, now: int) -> bool:
        """Return whether a child with a data budget is due all updates with this heartbeat.

        This is always false on an unmetered parent, because its metered leaves poll it instead. The
        margin of a quarter interval allows for pulses that arrive early.
        """
        return self.own > 0 and now - link.flushed_at >= link.interval * 3 // 4

    def is_alarm(self, now: int) -> bool:
        """Return whether the node's latest update crossed an alarm threshold and may be sent now.

        On a metered node, a token bucket limits the alarms of a value that keeps crossing its
        threshold.
        """
        values = self._replica.values
        own = self._replica.own
        version = self._replica.versions.cells[own]
        if values.crossed.cells[own * values.depth + version * values.step] != version:
            return False
        return not self.own or self._alarms.take(self.own, now)
