"""The strategy `tree`: in each round, news goes up a broadcast tree to its root, and down again to
every node.

Plumtree (Leitao, Pereira and Rodrigues, Epidemic Broadcast Trees, SRDS 2007) finds a tree in a
gossip overlay by pruning the links over which a message arrives a second time. Here one tree serves
all origins, and the messages that shape it are the root's *pulses*.

This file decides what is sent to whom, and when. links.py numbers pushes and times pulses;
update_log.py logs what neighbours still lack.

*Rhythm.* A pulse goes down with all that is new, and each node forwards it at once. If that takes
several datagrams, the last one carries the pulse, and nodes wait for it. Shortly before the next
pulse, each node pushes what is new below it to its parent. Nodes far from the root go first, so
that everything arrives in time. A link thus carries as few datagrams a round as can hold the news.
Critical updates leave at once; so do alarms, up to `MAX_ALARM_SENDS` times a round.

*Links.* A node's `links` lead to its parent and its children. Now and then it offers its pulse to
another peer (a `Summary`), and more often if the pulse is late. It grafts a link to a peer that has
a newer pulse, or a shorter way to the root; a peer without room for another link refuses. The first
pulse over the new link makes the peer the parent. Only then is the former link pruned, so a lost
datagram cuts nobody off. A pulse from any neighbour but the parent is a duplicate, and that link is
pruned. No node further down can have a newer pulse, so a graft never closes a cycle.

*Loss.* Pushes are numbered. Each acknowledges those of the other side and names the gaps, which are
then retransmitted. A link that has lost something counts as *lossy* for a while: its nodes send
four times a round, and ask for an acknowledgement if no other datagram will bring one soon.
Anti-entropy (repair.py) finds what is still missing: every `repair` rounds, and every round while
there is no tree.

*Start.* New neighbours compare what they knew before their link, until nothing is left. They wait
with that while new origins pour in, because a comparison would fetch what pushes are bringing
anyway. A node forwards new origins at once, but at most twice in a round trip.

*Audiences.* An audience is a set of neighbours that get the same pushes. The children are one, and
the parent is another. So is each neighbour over a link with a *pace*, which a data budget imposes
(see data_budget.py). That neighbour gets one push per pace, with all that is new since the last.
Critical updates go at once, and are retransmitted until they are acknowledged.

*Slow lines.* While the node at either end of a link has a limit (see congestion.py), that neighbour
is an audience of its own too, and a `Throttle` decides what it gets, and when. Such a link may skip
pulses, so it marks them as not busy, which lets the nodes below wait longer for the next one. A
node that cannot keep up steps down while most others have no limit: it prunes its children and
declines to be the root.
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

KEEPALIVE_PERIODS = 2  # periods between two pushes to a parent while there is news; else REST
LOSSY_PERIODS = 30  # periods for which a link counts as lossy after a loss
# Times in a round that a node may send out of turn, to introduce newcomers or to find a tree.
MAX_EARLY_SENDS = 32
MAX_ALARM_SENDS = 8  # times in a round that it may do so to forward an alarm
# Periods after a change of parent in which a node looks for a better one in every round.
EXPLORE_PERIODS = 10
MAX_TRICKLE_ORIGINS = 8  # new origins in one message; more than that "pour in"
COMPARISON_ROUND_TRIPS = 3  # round trips that a comparison takes
# Copies of a prune over a link with a pace: a peer that misses it hears nothing until it next
# sends, minutes later.
PRUNE_COPIES = 3
MIN_LINKS = 3  # that a node has room for, in the smallest cluster
# A node without a parent searches again after a sixteenth of a period, and doubles that pause each
# time.
FIRST_SEARCH_DIVISOR = 16
THROTTLE_TICKS = 8  # times in a period that a node looks whether a throttled link has room again
# Periods after which a throttled link carries a pulse or a keepalive, even without room.
MAX_PULSE_PAUSE = 3
SLOW_LINKS = 4  # that a node has room for if more would each get less than
MIN_LINK_RATE = 400  # bytes per second
SLOW_REPAIR = 4  # near a slow line, comparisons are so many times rarer
_LOW, _CRITICAL = Priority.LOW, Priority.CRITICAL  # C integers, once compiled


class Tree(Strategy):
    """One node of the tree; see the top of this file.

    `links` are those to all its neighbours. All times are in ns.
    """

    adapts_rate = True

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self._repair = Repair(replica, settings)
        self._flow = Flow(replica, settings)
        self._heartbeat = Heartbeat(replica, settings.period)
        self._paces = LinkIntervals(replica, settings.period)
        self.outbox = self._repair.outbox
        self.congestion = self._repair.congestion
        self.deadline = self._flush_at = 0
        self._has_throttles = False
        self._is_careful = False  # whether a line nearby is slow, or may be
        self._is_blocked = False  # `Congestion.is_blocked` at the start of the round
        self._is_slow_minority = False  # whether this node has a limit while most others have none
        self.links: dict[Peer, Link] = {}
        self._parent: Link | None = None
        self._next_link = 1  # its index
        self._period = settings.period
        # After which a push without an acknowledgement counts as lost.
        self._timeout = settings.period // 4
        self._early_sends = RateLimit(MAX_EARLY_SENDS, settings.period // 1024)
        self._alarms = RateLimit(MAX_ALARM_SENDS, settings.period // 50)
        self._owes_alarm = False  # whether an alarm of another node has yet to be forwarded
        # `Repair.changes` when this node, as the root, sent its last pulse.
        self._changes_at_pulse = 0
        self._useful = 0  # `Replica.useful` at the last sample
        self._flushed_at = 0
        self._trouble_at = 0  # when the next loss is worth reporting to the congestion control
        self._adopted_at = 0  # when the parent last changed
        self._grew_at = 0  # when new origins last poured in
        self._introduced_at = 0  # when new origins were last forwarded
        self._search_at = 0  # when to search for a better tree, if that is before the next round
        self._search_pause = settings.period // FIRST_SEARCH_DIVISOR

    # Inputs

    def seeks(self, now: int) -> bool:
        """See `Strategy.seeks`."""
        lonely = self._needs_parent(now)
        self._repair.due(lonely)
        return (
            (lonely or self._repair.firm)
            and self._repair.seeks(now)
            and self._paces.may_search(now)
        )

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Send a new pulse if this is the root, offer the pulse to peers, and maintain the links."""
        if self._is_careful or self.congestion.is_active:
            self._adapt_to_slow_lines(now)
        self._early_sends.reset(2 if self._paces.own or self._is_careful else MAX_EARLY_SENDS)
        self._alarms.reset(MAX_ALARM_SENDS)
        if self._paces.refresh(self.links):
            self._repair.every = self.settings.repair * max(1, self._paces.own // self._period)
        self._set_pulse_period()
        self._pulse_if_root(now)
        self._search(peers, now)
        for link in list(self.links.values()):
            self._maintain(link, now)
        self._prune_surplus()
        if self._needs_parent(now):
            self._push_to_children(self._news_for_children(_LOW, now), False, now)
        if self.replica.metered:
            self._push_paced_alarms(now)
        self._schedule(now)

    def step(self, due: int) -> int:
        """See `Strategy.step`.

        A round begins just when it is the node's turn to push to its parent, so that its sample is
        fresh.
        """
        return (
            due
            if self._parent is None or self._parent.audience is not None
            else self._heartbeat.next_turn(due - self._period // 2)
        )

    def greet(self, peer: Peer, now: int) -> None:
        """See `Strategy.greet`."""
        self._repair.greet(peer, now)

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """See `Strategy.request`."""
        self._repair.request(slots, peer, key, now)

    def flush(self, now: int) -> None:
        """Push what is new to the parent, and retransmit what was not acknowledged in time."""
        if self._has_throttles:
            self._serve_throttled_links(now)
            if now < self._flush_at:
                self.deadline = min(self._flush_at, self._next_throttle_tick(now))
                return
        self._flushed_at = now
        self._push_to_parent(_LOW, now)
        if self._parent is None:  # the root flushes after a loss, when news from below comes late
            self._push_to_children(self._news_for_children(_LOW, now), False, now)
        if now >= self._search_at and self._may_search(now):
            self._offer_to(self.choose())
        self._repair.fetch(0, now)
        if (
            self._parent is not None
            and self._parent.is_new()
            and self._parent.audience is None
            and not self._is_learning(now)
        ):
            self._repair.compare(self._parent.peer, firm=True)
        for link in self.links.values():
            if link.wants_ack and link.acked < link.sent and now - link.sent_at >= self._timeout:
                self._retransmit(link, link.acked, link.sent, now)
        self._schedule(now)

    def _schedule(self, now: int) -> None:
        """Set `deadline` to the node's next turn, or earlier for a search, a comparison or a lossy
        link.
        """
        period, parent = self._period, self._parent
        self.deadline = NEVER
        if parent is not None:
            turn = self._heartbeat.next_turn(
                self._flushed_at + self._heartbeat.period // (2 if parent.pace else 8)
            )
            self.deadline = turn if turn - now > period // 16 else now
        if now >= self._search_at:
            self._search_at = now + self._search_pause if self._search_pause < period else NEVER
            self._search_pause *= 2
        self.deadline = min(self.deadline, self._search_at)
        flushes_early = parent is not None and parent.is_new() and parent.audience is None
        is_idle = (
            parent is not None
            and len(self.links) == 1
            and not parent.has_gap
            and parent.acked >= parent.sent
        )
        if not is_idle:  # such a leaf has nothing to do before its turn
            for link in self.links.values():
                flushes_early = flushes_early or now < link.lossy_until
        if flushes_early and not self._is_blocked:
            self.deadline = min(self.deadline, now + self._timeout)
        self._flush_at = self.deadline
        if self._has_throttles:
            self.deadline = min(self.deadline, self._next_throttle_tick(now))

    def gathers(self) -> bool:
        """See `Strategy.gathers`. It counts the news since the last call."""
        useful, self._useful = self._useful, self.replica.useful
        return self._useful > useful and not self._heartbeat.pulse.busy and not self._is_careful

    def published(self, now: int) -> None:
        """Let a critical update of the node itself leave at once."""
        values = self.replica.values
        has_critical = values.has_critical and _CRITICAL in [
            metric.priority for metric in values.identity(self.replica.own).metrics
        ]
        if has_critical or self._paces.is_alarm(now):
            self._push_critical(now)

    def assume_told(self) -> None:
        """See `Strategy.assume_told`."""
        self._flow.mark_all_sent()

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a push or a step of a comparison from `source`.

        Then forward what cannot wait: alarms and new origins.
        """
        link = self.links.get(source)
        known = self.replica.roster_size
        if known == 1:
            self.congestion.note_joining(now)
        if isinstance(message, Push):
            self._receive_push(message, source, link, now)
        else:
            self._receive_comparison(message, source, link, now)
        is_new = self.replica.roster_size > known
        self._grew_at = (
            now if self.replica.roster_size > known + MAX_TRICKLE_ORIGINS else self._grew_at
        )
        if (
            self.replica.values.has_critical
            or (self._owes_alarm and self._alarms.try_acquire(now))
            or (is_new and self._may_introduce(now))
        ):
            self._owes_alarm = False
            self._push_critical(now)
        elif self.replica.metered and isinstance(message, Push):
            self._push_paced_alarms(now)

    def _round_trip(self) -> int:
        """How long the parent takes to answer, 0 without one."""
        return 0 if self._parent is None else min(self._parent.round_trip, self._timeout)

    def _is_learning(self, now: int) -> bool:
        """Whether new origins come faster than a comparison would bring them."""
        return now - self._grew_at < COMPARISON_ROUND_TRIPS * self._round_trip()

    def _may_introduce(self, now: int) -> bool:
        """Whether new origins may be forwarded now. A yes counts against the limit."""
        may = 2 * (
            now - self._introduced_at
        ) >= self._round_trip() and self._early_sends.try_acquire(now)
        self._introduced_at = now if may else self._introduced_at
        return may

    def _receive_comparison(
        self, message: Message, source: Peer, link: Link | None, now: int
    ) -> None:
        """Handle a message that is no push, and note whether the comparison over its link is
        complete.

        A link with a pace has no other repair for minutes. So only a delta that can be the last of
        a comparison completes it there: none before the digest, and none that is only about
        departed nodes, which the watch asks for at any time.
        """
        nearest = link or self._parent
        self._repair.is_shared = nearest is not None and self._shares_roster(nearest)
        self._repair.receive(message, source, now)
        self._repair.is_shared = False
        if link is not None:
            link.digested |= _has_digest([(source, message), *self.outbox])
        if isinstance(message, Summary):
            if (
                link is not None
                and message.checksum is not None
                and message.checksum == self.replica.checksum()
            ):
                link.compared = link.digested = True
            self._weigh_offer(message, source, now)
        elif isinstance(message, Delta) and message.recipient == self.replica.key:
            self._flow.set_source(message, link.index if link else 0, self._sole_audience(link))
            if (
                link is not None
                and link.digested
                and (not link.pace or self.replica.names_present(message))
            ):
                # Else there may be more, or some were lost.
                link.compared = not message.introductions
        elif link is not None and link.pace and isinstance(message, Digest | Selection):
            # Else what it asked for may be lost, and the next push is far off.
            link.compared = not _requests(self.outbox)
        if link is not None and link.pace:
            self._secure_answer(link, now)
        elif (
            link is not None
            and link.throttle is None
            and sum(isinstance(m, Digest | Delta) for _, m in self.outbox) > 1
        ):
            link.compared = link.digested = False

    def _secure_answer(self, link: Link, now: int) -> None:
        """Make sure that the loss of a comparison message in the outbox cannot delay an alarm.

        Deltas are not acknowledged, but pushes are. So the critical updates in a delta are also
        queued as a push, which is retransmitted until the peer acknowledges it.
        """
        deltas = [message for _, message in self.outbox if isinstance(message, Delta)]
        for delta in deltas:
            self._flow.requeue_critical(delta, link.audience, now)
        if sum(delta.requests > 0 for delta in deltas) > 1:
            # The answer to one part would hide the loss of another, so compare again.
            link.compared = link.digested = False
        elif sum(isinstance(message, Digest) for _, message in self.outbox) > 1:
            link.compared = False

    # Slow lines

    def _adapt_to_slow_lines(self, now: int) -> None:
        """Once a round: give each link its share of the rate, and step down if faster nodes can do
        this node's work.
        """
        congestion = self.congestion
        # Stepping up again would reshape the tree, so a node waits until its limit ends.
        is_minority = self._heartbeat.declines and congestion.rate > 0
        if not is_minority:
            is_minority = congestion.is_slower_than_peers(now) and congestion.are_slow_lines_rare()
        self._is_slow_minority = is_minority and not self.guests
        if not self._is_slow_minority:
            self._heartbeat.decline(False)
        elif self._falls_behind(now):
            self._heartbeat.decline(True)
        if self._heartbeat.declines:
            for link in list(self.links.values()):
                # A link without an answer is a graft of this node's own.
                if link is not self._parent and link.got:
                    self._prune(link)
        congestion.neighbours = [link.key for link in self.links.values()]
        self._has_throttles = False
        for link in self.links.values():
            self._set_throttle(link, now)
        self._is_blocked = congestion.is_blocked(now)
        self._is_careful = (
            self._has_throttles
            or self._is_blocked
            or congestion.rate > 0
            or not congestion.are_slow_lines_rare()
        )
        if not self._paces.own:
            self._repair.every = self.settings.repair * (SLOW_REPAIR if self._is_careful else 1)
        self._heartbeat.grace = (
            2 * congestion.answer_time(self._heartbeat.pulse.root, now) if self._is_careful else 0
        )

    def _falls_behind(self, now: int) -> bool:
        """Return whether this node's line is too slow to forward updates for others."""
        if self.congestion.rate < MIN_LINKS * MIN_LINK_RATE:
            return True
        return self.congestion.status(now).behind > 2 * self._period

    def _set_throttle(self, link: Link, now: int) -> None:
        """Start, adjust or end the throttle of a link. A link with a pace needs none."""
        rate = 0 if link.pace else self.congestion.link_rate(link.key)
        if not rate:
            # The peer joins a shared audience, and a comparison brings what it lacks.
            if link.throttle is not None and not link.pace:
                self._paces.remove_link(link)
                link.compared = False
            link.throttle = None
            return
        if link.throttle is None:
            shared = self._flow.parent if link is self._parent else self._flow.children
            link.audience = self.replica.audience()
            if shared is not None and link.got:
                link.audience.split_from(shared, link.index)
            link.throttle = Throttle(
                self.replica, self.congestion, self.settings, link.index, link.key, now
            )
            link.lossy_until, link.wants_ack = 0, False
        link.throttle.set_rate(rate)
        self._has_throttles = True

    def _maintain_throttled(self, link: Link, throttle: Throttle, now: int) -> None:
        """`_maintain` for a throttled link. Nothing is repeated before an answer can have come."""
        silence = now - link.received_at - 2 * self.congestion.answer_time(link.key, now)
        if (
            link.key in self.departed
            or silence > (IDLE_PULSE_PERIODS + ROOT_TIMEOUT_PERIODS) * self._period
        ):
            self._drop(link)
        elif not link.got:
            if now - link.sent_at >= self._period and throttle.may_retry("begin", now):
                self._send_begin(link, now)
        elif silence > (IDLE_PULSE_PERIODS + 1) * self._period:
            self.silent.append(link.key)
        elif self.congestion.has_room(link.peer, now):
            if self._repair.is_stable() and not self._shares_roster(link):
                if throttle.may_retry("comparison", now):
                    self._repair.exchange(link.peer)
            elif link.is_new() and throttle.may_retry("comparison", now):
                self._repair.compare(link.peer, firm=True)

    def _next_throttle_tick(self, now: int) -> int:
        """Return when to serve the throttled links again: when the line becomes idle, or after a
        fraction of a period.
        """
        tick = self._period // THROTTLE_TICKS
        return now + min(self.congestion.backlog(now) or tick, tick)

    def _serve_throttled_links(self, now: int) -> None:
        """Give each throttled link a chance to push, starting with the one whose critical updates
        have waited longest.
        """
        queue = []
        for link in self.links.values():
            if link.throttle is not None and link.audience is not None and link.got:
                link.throttle.poll(link.audience, now)
                queue.append((link.throttle.critical_since, link.sent_at, link.index, link))
        queue.sort()
        for _, _, _, link in queue:
            self._push_throttled(link, now)

    def _push_throttled(self, link: Link, now: int) -> None:
        """Push over a throttled link if it has room and there is a reason to.

        Lost pushes come before new ones.
        """
        throttle, audience, flow = link.throttle, link.audience, self._flow
        assert throttle is not None and audience is not None
        is_child = link is not self._parent
        has_pulse = is_child and throttle.pulse is not self._heartbeat.pulse
        is_overdue = (
            has_pulse or not is_child
        ) and now - link.sent_at >= MAX_PULSE_PAUSE * self._period
        if not throttle.is_line_idle(now) and not is_overdue:
            return
        start = len(self.outbox)
        audience.acknowledge(link.acked)
        if throttle.lost is not None and throttle.may_retry("retransmission", now):
            after, upto = throttle.lost
            throttle.lost = None
            self._retransmit(link, after, upto, now)
        else:
            is_due = (has_pulse and throttle.has_spare()) or is_overdue
            if not is_due and throttle.has_tokens():
                is_due = throttle.owes_answer or (link.has_gap and throttle.may_retry("gap", now))
            listed = throttle.select(audience, not self._shares_roster(link), is_due, now)
            if listed is None and not is_due:
                return
            parts = [] if listed is None else flow.split_into_pushes(listed, now, 0)
            self._push(link, flow.build_pushes(parts, link.index, link.sent), is_due, now)
            flow.mark_sent(parts, audience)
        throttle.pulse, throttle.owes_answer = self._heartbeat.pulse, False
        for _, message in self.outbox[start:]:
            throttle.spend(message.size, now)

    def _acknowledge_throttled(self, push: Push, link: Link, throttle: Throttle) -> None:
        """`_acknowledge` for a throttled link: note what to do when there is room.

        The next push reveals the loss of the last one.
        """
        throttle.owes_answer |= push.asks
        if push.got and push.got - 1 >= link.acked:
            link.acked = push.got - 1
            missing = int(push.missing)
            throttle.lost = (link.acked, link.acked + missing.bit_length()) if missing else None

    # The shape of the tree

    def _pulse_if_root(self, now: int) -> None:
        """Become the root if the former one is gone. As the root, send a pulse if one is due."""
        was_root = self._heartbeat.is_root()
        if not self._heartbeat.check_root(self.departed, now):
            return
        self._parent, self._adopted_at = None, self._adopted_at if was_root else now
        parts, changes = self._news_for_children(_LOW, now), self._repair.changes()
        if self._heartbeat.beat(changes != self._changes_at_pulse, now):
            self._changes_at_pulse = changes
            self._push_to_children(parts, True, now)
            # There may be another tree, whose root would otherwise not hear of this one for long.
            if self._paces.own:
                self._offer_to(self.choose(), compares=False)

    def _search(self, partners: Sequence[Peer], now: int) -> None:
        """Look for a better parent among the partners of this round, and among more peers if that
        is urgent.
        """
        self._offer_to(partners)
        if (
            not partners
            and now - self._adopted_at < EXPLORE_PERIODS * self._period
            and self._may_search(now)
        ):
            # No partner of the round, so no probe: each probe may suspect a healthy node.
            self._offer_to(self.choose())
        # The next pulse may take long, so try several at once.
        if partners and self._paces.own and self._needs_parent(now):
            self._offer_to([*self.choose(), *self.choose()], compares=False)

    def _may_search(self, now: int) -> bool:
        """Return whether the node's line and its data budget allow it to contact one more peer."""
        return self.congestion.has_room(None, now) and self._paces.may_search(now)

    def _prune_surplus(self) -> None:
        """Prune one child if there are too many, as after two trees have merged here."""
        if self._free_links() < 0 and self._repair.is_stable() and not self.guests:
            children = [
                link
                for link in self.links.values()
                if link is not self._parent and (self._paces.own or not link.pace)
            ]
            if 0 not in [link.got for link in children]:  # else one of them may soon be the parent
                self._prune(children[-1])

    def _offer_to(self, peers: Sequence[Peer], compares: bool = True) -> None:
        """Offer the pulse to peers and ask for theirs.

        If `compares`, begin a comparison that is due.
        """
        firm = compares and self._repair.firm
        for peer in peers:
            checksum = self.replica.checksum() if firm else None
            pulse = self._offered_pulse(self._heartbeat.pulse.root)
            self.outbox.append(
                (peer, Summary(self.replica.key, checksum, pulse, asks=True, firm=firm))
            )

    def _needs_parent(self, now: int) -> bool:
        """Whether the node is in no tree, or its pulse is overdue."""
        is_lost = self._parent is None and (self._paces.is_leaf or not self._heartbeat.is_root())
        return not self.links or is_lost or self._heartbeat.is_overdue(now)

    def _free_links(self) -> int:
        """For how many more links there is room, below 0 if there are too many.

        Small clusters allow few, to keep the load even.
        """
        if self._paces.is_leaf:
            return 1 - len(self.links)
        if self._is_slow_minority:
            return 0
        links = 0
        for link in self.links.values():
            links += self._paces.own > 0 or not link.pace
        room = min(self.settings.degree, max(MIN_LINKS, self.replica.roster_size.bit_length() - 2))
        if 0 < self.congestion.rate < room * MIN_LINK_RATE:
            room = min(room, SLOW_LINKS)
        return room - links

    def _offered_pulse(self, root: int) -> Pulse:
        """The pulse to offer to a peer that is no neighbour and follows `root`. A node without a
        free link says `NO_FREE_LINK_HOPS` hops.

        A relay always has room for another tree, which may have no other way to the rest of the
        cluster.
        """
        own = self._heartbeat.pulse
        is_needed = self.guests and root != own.root
        return (
            Pulse(own.root, own.number, NO_FREE_LINK_HOPS, own.busy)
            if self._free_links() <= 0 and not is_needed
            else own
        )

    def _maintain(self, link: Link, now: int) -> None:
        """Once a round: compare with a neighbour if need be, probe it if it has fallen silent, and
        drop it if it is gone.
        """
        if link.pace:
            self._maintain_paced(link, now)
            return
        if link.throttle is not None:
            self._maintain_throttled(link, link.throttle, now)
            return
        silence, period, busy = now - link.received_at, self._period, self._heartbeat.pulse.busy
        usual = (1 if link is self._parent else KEEPALIVE_PERIODS) if busy else IDLE_PULSE_PERIODS
        # One side lacks origins.
        if link.got and self._repair.is_stable() and not self._shares_roster(link):
            self._repair.exchange(link.peer)
        elif (
            link.is_new() or (link is self._parent and not self._shares_roster(link))
        ) and not self._is_learning(now):
            self._repair.compare(link.peer, firm=True)
        if (
            link.key in self.departed
            or silence
            > (IDLE_PULSE_PERIODS + ROOT_TIMEOUT_PERIODS) * period + self._heartbeat.grace
        ):
            self._drop(link)
        elif not link.got:  # the first push, or the answer to it, was lost
            self._send_begin(link, now)
        elif 2 * silence > (2 * usual + 1) * period:
            self.silent.append(link.key)

    def _maintain_paced(self, link: Link, now: int) -> None:
        """`_maintain` for a link with a pace. What gets no answer is tried again with a backoff."""
        silence = now - link.received_at
        unheard = link.acked < link.alarm and now - link.sent_at >= self._period
        late = 2 * min(silence, now - link.probed_at) > 3 * link.pace
        if self._paces.is_leaf and self._parent not in (None, link):
            self._prune(link)
        elif (
            link.key in self.departed
            or silence > (IDLE_PULSE_PERIODS + ROOT_TIMEOUT_PERIODS) * link.pace
        ):
            self._drop(link)
        elif (not link.got or not link.compared or unheard or late) and link.backoff.try_now(
            link.pace, now
        ):
            if link.is_new():
                self._repair.compare(link.peer, firm=True)
            if not link.got:
                self._send_begin(link, now)
            elif unheard:
                self._retransmit(link, link.acked, link.sent, now)
            if unheard or late:
                self.silent.append(link.key)
                link.probed_at = now

    def _set_pulse_period(self) -> None:
        """Expect pulses at the pace of the parent's link."""
        self._heartbeat.period = max(
            self._period, self._paces.own if self._parent is None else self._parent.pace
        )

    def _weigh_offer(self, message: Summary, peer: Peer, now: int) -> None:
        """Handle a pulse that a peer offers: follow it, graft a link to do so, or offer the peer a
        better one.
        """
        theirs, own = message.pulse, self._heartbeat.pulse
        if theirs is None:
            return
        link = self.links.get(peer)
        is_better = self._is_better(theirs, message.sender, now)
        if is_better and link is not None and link.pace:
            # Else it would wait for the next pulse over the link, which may take long.
            self._receive_pulse(theirs, link, now)
        elif is_better and link is None:
            if theirs.hops < NO_FREE_LINK_HOPS:
                # If the peer accepts, its first pulse makes it the parent.
                self._send_begin(self._add_link(peer, message.sender, now), now)
            elif (
                self._needs_parent(now)
                and self._early_sends.try_acquire(now)
                and self._may_search(now)
            ):
                self._offer_to(self.choose())
        elif message.asks and (
            self._heartbeat.precedes(own.root, theirs.root)
            or (own.root == theirs.root and own.number > theirs.number)
        ):
            self.outbox.append(
                (peer, Summary(self.replica.key, None, self._offered_pulse(theirs.root)))
            )

    def _is_better(self, theirs: Pulse, sender: int, now: int) -> bool:
        """Whether to follow the pulse of a peer."""
        return not self.replica.is_spared(sender) and self._heartbeat.is_better(
            theirs, self._parent is not None, self.departed, now
        )

    def _receive_pulse(self, pulse: Pulse, link: Link, now: int) -> None:
        """Handle a pulse that came over a link of the tree."""
        own = self._heartbeat.pulse
        if link is self._parent:
            if (
                pulse.number > own.number
                if pulse.root == own.root
                else self._is_better(pulse, link.key, now)
            ):
                self._heartbeat.follow(pulse, link.round_trip, now)
        elif self._is_better(pulse, link.key, now):
            self._adopt(link, pulse.root != own.root, now)
            self._heartbeat.follow(pulse, link.round_trip, now)
        elif pulse.root == own.root:
            self._prune(link)

    def _adopt(self, link: Link, keep: bool, now: int) -> None:
        """Make a link's peer the parent.

        Unless the root is new and the former parent has to hear of it, that link is pruned.
        """
        former, self._parent, self._adopted_at = self._parent, link, now
        self._set_pulse_period()
        self._flow.promote_child(link.index)
        if former is not None and keep:
            former.compared = False  # as a child it may have to be told more
        elif former is not None:
            self._prune(former)

    def _add_link(self, peer: Peer, key: int, now: int, got: int = 0) -> Link:
        if peer in self.links:
            self._paces.remove_link(self.links[peer])
        link = self.links[peer] = Link(self._next_link, peer, key, self._flow.number, now, got)
        self._next_link += 1
        self._paces.add_link(link)
        if self.congestion.is_active:
            self._set_throttle(link, now)
        return link

    def _send_begin(self, link: Link, now: int) -> None:
        """Begin a link: both sides compare what they know, and number what they tell each other
        from here on.
        """
        link.sent, link.sent_at = self._flow.number, now
        push = self._flow.empty_push(link.sent, link.sent)
        push.begin = True
        self._send(push, link)

    def _prune(self, link: Link) -> None:
        self._drop(link)
        for _ in range(PRUNE_COPIES if link.pace else 1):
            self._send_prune(link.peer, link.got)

    def _send_prune(self, peer: Peer, got: int = 0) -> None:
        """Ask a peer to drop its link, with a push without entries or number."""
        push = self._flow.empty_push(0, 0)
        push.prune, push.got = True, got
        push.size += varint_size(got)
        self.outbox.append((peer, push))

    def _drop(self, link: Link) -> None:
        self.links.pop(link.peer, None)
        self._paces.remove_link(link)
        if link is self._parent:
            self._parent, self._search_pause, self._search_at = (
                None,
                self._period // FIRST_SEARCH_DIVISOR,
                0,
            )

    # Receiving pushes

    def _receive_push(self, push: Push, peer: Peer, link: Link | None, now: int) -> None:
        """Take the news of a push, whoever sent it. If it came over a link, also follow its pulse,
        acknowledge it and forward it.

        The replica stores each entry that is newer than what it holds, and logs it as news for the
        other neighbours. It returns the entries that need a version which it lacks; these are
        requested from the sender.
        """
        if link is not None and link.key != push.sender:  # the peer has restarted
            self._drop(link)
            link = None
        readable = (
            not push.entries.count
            or not push.positional
            or push.checksum == self.replica.roster_checksum
        )
        gaps, useful, pulse = None, self.replica.useful, self._heartbeat.pulse
        if readable and push.entries.count:
            gaps = self.replica.take(
                push, 0 if link is None else link.index, now, self._sole_audience(link)
            )
        self._owes_alarm |= has_alarm(push.entries, self.replica.values)
        if push.prune:
            if link is not None:
                self._receive_prune(link, now)
            return
        if link is None or push.grafts():
            link = self._accept_graft(push, peer, link, now)
            if link is None:
                return
        is_latest = link.note_push(push, now)
        if link.pace and self._repair.is_stable() and not self._shares_roster(link):
            link.compared = False
        if push.pulse is not None and not push.grafts():
            self._receive_pulse(push.pulse, link, now)
            if peer not in self.links:  # it was a duplicate
                return
        if push.begin:
            self._receive_begin(push, link)
        elif readable:  # what cannot be read counts as lost
            link.mark_received(push.since, push.number, now)
        if gaps is not None:
            self._repair.request(gaps, peer, push.sender, now)
            link.digested &= link.compared  # the answer must not end a comparison that is under way
            link.compared = False  # until the answer arrives
        if link.throttle is not None:
            self._acknowledge_throttled(push, link, link.throttle)
        else:
            self._acknowledge(push, link, now)
        has_news = self.replica.useful > useful
        # Else more follows at once, or is missing.
        is_complete = push.pulse is not None if is_latest else not link.has_gap
        if self._heartbeat.pulse is not pulse:
            self._push_to_children(self._news_for_children(_LOW, now), True, now)
        elif link is not self._parent:  # news from below waits for this node's turn
            if has_news and link.audience is None and self._repair.is_stable():
                self._heartbeat.note_child_news(now)
        elif has_news and is_complete:
            self._push_to_children(self._news_for_children(_LOW, now), False, now)

    def _receive_prune(self, link: Link, now: int) -> None:
        self._drop(link)
        if self._needs_parent(now) and self._early_sends.try_acquire(now):
            self._offer_to(self.choose())

    def _receive_begin(self, push: Push, link: Link) -> None:
        """Handle the first push over a link.

        From its answer on, both sides push all that is new, so what came before can be compared.
        """
        link.begin(push.number)
        if link is not self._parent and link.audience is None:
            self._flow.start_child_log()
        if not push.grafts():
            self._repair.compare(link.peer, firm=True)

    def _accept_graft(self, push: Push, peer: Peer, known: Link | None, now: int) -> Link | None:
        """Accept a peer that grafts a link, if there is room.

        Any other peer is asked to drop its link, and None is returned.
        """
        if not push.grafts() or (known is None and self._free_links() <= 0 and not self.guests):
            self._send_prune(peer)
            return None
        link = self._add_link(peer, push.sender, now, push.number + 1)
        self._parent = link if known is not None and known is self._parent else self._parent
        self._send_begin(link, now)
        return link

    def _acknowledge(self, push: Push, link: Link, now: int) -> None:
        """Answer a push if it asks for that or reveals a gap, and retransmit what its sender lacks."""
        is_polled = (
            not self._paces.own
            and link.pace > 0
            and link is not self._parent
            and now - link.flushed_at >= link.pace * 3 // 4
        )
        asks = push.asks or (link.owes_ack and not link.has_gap)
        link.owes_ack = asks and link.has_gap
        answers = asks and not is_polled
        # On other links, what is missing may just be late.
        if answers or (link.has_gap and now < link.lossy_until):
            self._push(link, [], answers, now)
        if push.got:
            got = push.got - 1
            link.acked = max(link.acked, got)
            if push.missing:
                self._retransmit_missing(link, got, push.missing, now)
            elif got < link.sent and now - link.sent_at > self._timeout:
                self._retransmit(link, got, link.sent, now)
        if is_polled:  # a leaf with a data budget sends when it can afford the answer
            self._push_paced(link, True, now)

    # Sending pushes

    def _shares_roster(self, link: Link) -> bool:
        """Whether a link's peer knows the same origins, as far as this node can tell."""
        return (
            self._repair.is_stable()
            if link.checksum < 0
            else link.checksum == self.replica.roster_checksum
        )

    def _sole_audience(self, link: Link | None) -> PeerGroup | None:
        """The audience that consists of a link's peer alone, None if it is one of several, or no
        neighbour.
        """
        return (
            None
            if link is None
            else link.audience or (self._flow.parent if link is self._parent else None)
        )

    def _news_for_children(self, worst: Priority, now: int) -> list[Entries]:
        """What the children were not told yet, of class `worst` or more urgent."""
        acked, count, keyed = NO_LIMIT, 0, False
        for link in self.links.values():
            if link is not self._parent and link.audience is None and link.got:
                count += 1
                acked = min(acked, link.acked if link.acked < link.sent else NO_LIMIT)
                keyed = keyed or not self._shares_roster(link)
        if not count:
            self._flow.stop_child_log()
            return []
        children = self._flow.start_child_log()
        children.acknowledge(acked)
        return self._flow.pending(children, worst, now, keyed)

    def _push_to_children(self, parts: list[Entries], always: bool, now: int) -> None:
        """Push `parts` to all children; see `_push`."""
        flow = self._flow
        for link in self.links.values():
            if link.pace and link is not self._parent:
                self._push_paced(
                    link,
                    always and self._paces.is_due(link, now),
                    now,
                    always and self._paces.own > 0,
                )
            elif link.throttle is None and link is not self._parent and link.got:
                # Else nobody has answered yet, and both will compare.
                self._push(link, flow.build_pushes(parts, link.index, link.sent), always, now)
        flow.mark_sent(parts, flow.children)
        if self._has_throttles:
            self._serve_throttled_links(now)

    def _push_to_parent(self, worst: Priority, now: int) -> None:
        """Push what is new, of class `worst` or more urgent, to the parent.

        Without news, send a keepalive now and then.
        """
        flow, link = self._flow, self._parent
        if link is None or link.throttle is not None:  # see `_serve_throttled_links`
            return
        if link.pace or flow.parent is None:
            self._push_paced(link, worst == _LOW, now)
            return
        flow.parent.acknowledge(link.acked)
        parts = flow.pending(flow.parent, worst, now, not self._shares_roster(link))
        usual = KEEPALIVE_PERIODS if self._heartbeat.pulse.busy else IDLE_PULSE_PERIODS
        silent = 2 * (now - link.sent_at) > (2 * usual - 1) * self._period
        self._push(link, flow.build_pushes(parts, link.index, link.sent), silent, now)
        flow.mark_sent(parts, flow.parent)

    def _push_paced(self, link: Link, due: bool, now: int, always: bool = False) -> None:
        """Push over a link with a pace: all that is new if that is `due`, else only what is
        critical, which must be acknowledged.

        Without news, the pulse goes alone if a push is `due`, or `always`.
        """
        flow, audience, may_alarm = self._flow, link.audience, link.alarms.has_token(link.pace, now)
        if audience is None or not (due or always or may_alarm):
            return
        audience.acknowledge(link.acked)
        keyed = not self._shares_roster(link)
        critical = parts = flow.pending(audience, _CRITICAL, now, keyed, NEVER) if may_alarm else []
        # For all nodes with the same pulse.
        if due and (self._heartbeat.pulse.number + (link is self._parent)) % self.thrift == 0:
            parts = flow.pending(audience, _LOW, now, keyed, NEVER)
        pushes = flow.build_pushes(parts, link.index, link.sent)
        self._push(link, pushes, due or always, now)
        flow.mark_sent(parts, audience)
        link.flushed_at = now if due else link.flushed_at
        if critical and pushes:
            link.alarms.take(link.pace, now)
        # Newcomers can wait for the next push.
        if pushes and (self._paces.is_leaf or (critical and not _only_introduces(pushes[-1]))):
            push = pushes[-1]
            link.alarm, push.asks = push.number, True

    def _push_paced_alarms(self, now: int) -> None:
        """Push what cannot wait over the links with a pace."""
        for link in list(self.links.values()):
            if link.pace:
                self._push_paced(link, False, now)

    def _push_critical(self, now: int) -> None:
        """Push critical updates and new origins to all neighbours."""
        self._push_to_parent(_CRITICAL, now)
        self._push_to_children(self._news_for_children(_CRITICAL, now), False, now)

    def _push(self, link: Link, pushes: list[Push], always: bool, now: int) -> None:
        """Send pushes over a link, and name the gaps in the peer's.

        With `always`, an empty push goes if there is no other.
        """
        is_lossy = now < link.lossy_until
        # So what is missing may still come.
        is_late = now - link.gap_at <= 2 * (link.round_trip or self._timeout)
        is_lost = link.has_gap and (is_lossy or not is_late)
        patience = min(self._timeout, self._timeout // 4 + (link.round_trip or self._timeout))
        missing = link.missing() if is_lost and now - link.asked_at >= patience else 0
        if not pushes and (missing or always):
            pushes = [self._flow.empty_push(link.sent, link.sent)]
        if missing:
            link.asked_at, pushes[0].missing = now, missing
        rare = is_lossy and now - link.sent_at > 2 * self._timeout
        for push in pushes:
            link.sent, link.sent_at = push.number, now
            push.asks = link.wants_ack = rare and push is pushes[-1] and link.acked < link.sent
            self._send(push, link, push is pushes[-1])

    def _send(self, push: Push, link: Link, with_pulse: bool = True) -> None:
        """Put a push in the outbox, with the acknowledgement for its link.

        Only children get the pulse.
        """
        push.got = link.got
        push.size += varint_size(push.got) + (varint_size(push.missing) if push.missing else 0)
        if (
            with_pulse
            and push.number
            and push.pulse is None
            and link is not self._parent
            and link.got
        ):
            pulse = self._heartbeat.pulse
            push.pulse = (
                pulse
                if link.throttle is None
                else Pulse(pulse.root, pulse.number, pulse.hops, False, pulse.lead)
            )
            push.size += push.pulse.size
        self.outbox.append((link.peer, push))

    def _retransmit_missing(self, link: Link, got: int, missing: int, now: int) -> None:
        """Retransmit the pushes after `got` that `missing` has a bit for.

        Each run goes by itself, so that its loss is noticed.
        """
        begin = -1
        for i in range(MAX_MISSING + 1):
            if missing >> i & 1:
                begin = i if begin < 0 else begin
            elif begin >= 0:
                self._retransmit(link, got + begin, got + i, now)
                begin = -1

    def _retransmit(self, link: Link, after: int, upto: int, now: int) -> None:
        """Retransmit the origins of the pushes after `after` up to `upto`, as far as they fit in a
        burst of datagrams.
        """
        if self._is_blocked and link.throttle is None:
            return
        link.sent_at, link.lossy_until = (
            now,
            0 if link.audience is not None else now + LOSSY_PERIODS * self._period,
        )
        if now >= self._trouble_at:  # on a lossy network this happens many times a round
            self._trouble_at = now + self._period
            self.congestion.note_trouble(now)
        audience = self._sole_audience(link) or self._flow.start_child_log()
        parts = self._flow.retransmission(
            audience, link.acked, after, upto, not self._shares_roster(link)
        )
        pushes = self._flow.build_pushes(parts, link.index, after) or [
            self._flow.empty_push(parts[-1].number, after)
        ]
        for push in pushes:
            push.asks = link.acked < link.alarm
            self._send(push, link)


def _has_digest(messages: Outbox) -> bool:
    """Whether any of these messages lists what its sender holds."""
    return any(isinstance(message, Digest | Selection) for _, message in messages)


def _requests(outbox: Outbox) -> bool:
    """Whether any of these messages asks for news."""
    return any(isinstance(message, Delta) and message.requests for _, message in outbox)


def _only_introduces(push: Push) -> bool:
    """Whether a push tells nothing but who others are."""
    return all(base == INTRODUCED for _, _, _, base, _, _ in push.entries)


class LinkIntervals:
    """Gives the links of a node their paces; see data_budget.py. `own` is the pace of the node
    itself (ns), 0 if it has no budget.

    A node with a budget `is_leaf` while others have none.
    """

    def __init__(self, replica: Replica, period: int) -> None:
        self.own = 0
        self.is_leaf = False
        self._replica = replica
        self._period = period
        self._checksum = -1  # of the roster for which the paces were worked out
        self._seeking = Backoff(period)
        self._alarms = TokenBucket(OWN_ALARM_BURST)

    def refresh(self, links: dict[Peer, Link]) -> bool:
        """Work the paces out again if nodes have come or gone.

        Returns whether they may have changed.
        """
        if self._checksum == self._replica.roster_checksum:
            return False
        self._checksum = self._replica.roster_checksum
        self.own = self._of(self._replica.key)
        self.is_leaf = self.own > 0 and self._replica.metered < self._replica.roster_size
        for link in links.values():
            self.add_link(link)
        return True

    def add_link(self, link: Link) -> None:
        """Give a link the slower pace of both neighbours."""
        link.pace = max(self.own, self._of(link.key)) if self._replica.metered else 0
        if link.pace and link.throttle is not None:
            link.throttle, link.compared = None, False
        elif link.pace and link.audience is None:
            link.audience, link.compared = self._replica.audience(), False
        elif link.audience is not None and not link.pace and link.throttle is None:
            self.remove_link(link)
            link.compared = False

    def remove_link(self, link: Link) -> None:
        """Stop logging news for a link."""
        if link.audience is not None:
            self._replica.audiences.remove(link.audience)
            link.audience = None

    def _of(self, key: int) -> int:
        pace = self._replica.pace(key)
        return pace if pace > 2 * self._period else 0

    def may_search(self, now: int) -> bool:
        """Whether the node can afford to contact another peer."""
        return not self.own or self._seeking.try_now(self.own, now)

    def is_due(self, link: Link, now: int) -> bool:
        """Whether to tell a child all that is new with this pulse.

        Leaves of a node without a budget ask for it.
        """
        # Pulses come a little sooner or later.
        return self.own > 0 and now - link.flushed_at >= link.pace * 3 // 4

    def is_alarm(self, now: int) -> bool:
        """Whether what the node has just published must leave at once.

        A value that crosses its alarm again and again soon waits.
        """
        values, own = self._replica.values, self._replica.own
        version = self._replica.versions.cells[own]
        if values.crossed.cells[own * values.depth + version * values.step] != version:
            return False
        return not self.own or self._alarms.take(self.own, now)
