"""The shape of the tree: how a node chooses its parent, and accepts or prunes children.

A node periodically advertises its latest pulse to a random peer in a `Summary`, and does so more
often if the pulse is late. The peer answers this *offer* with its own pulse. A node grafts a link
to a peer that has a newer pulse, or to a nearby peer (see sites.py) with a shorter path to the
root, and a peer without a free link refuses. The first pulse over the new link makes that peer the
parent. Only then is the old link pruned, so a lost datagram disconnects no node. A pulse from any
other neighbour is a duplicate, and that link is pruned. A descendant never has a newer pulse than
its ancestor, nor the same pulse with fewer hops, so a graft cannot close a cycle.

A working tree is worth more than a root with a smaller key. A *lone* node, which is a root without
neighbours, therefore joins any tree that has been *running* for a few pulses. It advertises the
pulse number 0, which such a tree ignores. Nodes also drop a neighbour or a root that has probably
failed (`Neighbours.unreachable`), without waiting for its death. A node that gives up on the root
takes its subtree with it.

If most nodes have no rate limit, a slow node steps down: it prunes its children and declines to be
the root. A root with a longer period than the others declines too; see complaints.py.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Container, Sequence

from priomon_core.config import NEVER
from priomon_core.data_budget import RateLimit
from priomon_core.state.messages import Pulse, Push, Summary
from priomon_core.state.table import varint_size
from priomon_core.strategy import Peer, Strategy
from priomon_core.tree.complaints import Complaints
from priomon_core.tree.greetings import NEWCOMER_ROSTER
from priomon_core.tree.guests import Guests
from priomon_core.tree.links import NO_FREE_LINK_HOPS, NO_ROOT, RUNNING_PULSES, Link
from priomon_core.tree.neighbours import Neighbours
from priomon_core.tree.senders.dispatch import Senders
from priomon_core.tree.senders.shared import KEEPALIVE_PERIODS
from priomon_core.tree.sites import Sites

EXPLORE_PERIODS = 6  # after a parent change, look for a better parent each round for this long
MEASURE_PERIODS = 30  # limits the offers that only measure; releases before 0.4.0 do not answer
FIRST_SEARCH_DIVISOR = 16  # a parentless node retries after 1/16 of a period, then backs off
FORMING_PERIODS = 2  # in a new tree, a node keeps searching for this long after a parent change,
FORMING_SEARCHES = 4  # this many times per period
MAX_SEEDS = 16  # a newcomer with more addresses has no need to greet
PRUNE_COPIES = 3  # on metered links, where noticing a lost prune takes minutes
MIN_LINKS = 3  # a node accepts this many links even in the smallest cluster
MIN_LINK_RATE = 400  # the minimum rate that each tree link should get, in bytes per second
MAX_SLOW_LINKS = 4  # the link limit if a node cannot give each link MIN_LINK_RATE


class Shape:
    """Adds and removes a node's links, and chooses its parent. All times are in ns.

    `early_sends` limits the searches between rounds.
    """

    def __init__(
        self, strategy: Strategy, neighbours: Neighbours, senders: Senders, early_sends: RateLimit
    ) -> None:
        self._strategy = strategy
        self._congestion = strategy._core_congestion
        self._neighbours = neighbours
        self._pulses = neighbours.pulses
        self._intervals = neighbours.intervals
        self._senders = senders
        self._sites = Sites(neighbours)
        self._guests = Guests(neighbours.period)
        self._early_sends = early_sends
        self._next_link_index = 1
        self._exploring_since = 0
        self._search_at = 0  # the next search for a parent, if it is due before the next round
        self._search_pause = neighbours.period // FIRST_SEARCH_DIVISOR
        self._is_slow_minority = False  # this node has a rate limit, and most others have none
        self._is_too_slow = False  # that limit would delay the updates of other nodes
        self._complaints = Complaints()
        self._seeds: deque[Peer] = deque(maxlen=MAX_SEEDS)  # the peers that it asked as a newcomer
        self._is_repair_due = False  # the next answer to an offer decides with whom
        self._full_peers: dict[Peer, int] = {}  # with their roots; see `_bridge_trees`

    # The root

    def check_root(self, now: int, is_cut_off: bool) -> bool:
        """Become the root if the old root is gone, and return whether this node is the root."""
        self._set_pulse_period()
        was_root = self._pulses.is_root()
        if not self._pulses.check_root(self._avoided(), now, is_cut_off):
            return False
        self._neighbours.parent = None
        if not was_root:
            self._exploring_since = now
        return True

    def _set_pulse_period(self) -> None:
        """Expect one root heartbeat per gossip period, or fewer if a data budget requires that."""
        parent = self._neighbours.parent
        interval = self._intervals.own if parent is None else parent.interval
        self._pulses.period = max(self._neighbours.period, interval)

    def _check_pace(self, now: int) -> None:
        """Decline if this node is outpaced, and complain to a slower root. Call once per round."""
        self._complaints.note_round(self._pulses.pulse.root != NO_ROOT)
        self._decline_if_unfit()
        parent = self._neighbours.parent
        if parent is None or parent.key != self._pulses.pulse.root or parent.group is not None:
            return
        # Two pulses are missing, or one of an idle tree is overdue.
        is_late = self._pulses.pulse.busy and self._pulses.lateness(now) > self._neighbours.period
        if (is_late or self._pulses.is_overdue(now)) and not self._congestion.is_backing_off():
            # Offers to random peers may never reach a root behind NAT or a firewall.
            self._send_offers((parent.peer,), True, now)

    def _note_complaint(self, sender: int, offered: Pulse, now: int) -> None:
        """As the root, count a request for a repair if the sender has the latest pulse."""
        neighbours, own = self._neighbours, self._pulses.pulse
        if offered.root != own.root or offered.number != own.number or not neighbours.links:
            return
        if self._intervals.own or neighbours.replica.pace(sender):
            return  # data budgets set the pace
        if neighbours.repair.is_stable() and self._pulses.lateness(now) < 0:
            children = sum([not link.interval for link in neighbours.links.values()])
            self._complaints.add(sender, own.number, children)
            self._decline_if_unfit()

    def _keep_pace(self, pulse: Pulse, parent: Link) -> None:
        """Send keepalives as often as a quicker parent expects them, or it would keep probing."""
        if parent.group is None and not (pulse.busy and pulse.number % KEEPALIVE_PERIODS):
            self._senders.shared.send_ack(parent, False)

    def _decline_if_unfit(self) -> None:
        self._pulses.decline(self._is_too_slow or self._complaints.is_outpaced)

    def _avoided(self) -> Container[int]:
        """Return the keys of the nodes that cannot be the root. A driver may name no suspects."""
        return self._neighbours.unreachable or self._strategy.departed

    def _is_lone(self) -> bool:
        """Return whether this node is a root without neighbours.

        With data budgets, no node counts as lone, because the root must have the largest budget.
        """
        if not self._pulses.is_root() or self._neighbours.replica.metered:
            return False
        for link in self._neighbours.links.values():  # noqa: SIM110 (slow when compiled)
            if link.is_open():
                return False
        return True

    def _is_running(self, pulse: Pulse) -> bool:
        """Return whether a pulse belongs to a tree that a lone node must not take over."""
        return pulse.number >= RUNNING_PULSES and not self._neighbours.replica.metered

    # Searching for a parent

    def needs_parent(self, now: int) -> bool:
        """Return whether the node is not in a tree, or the root's heartbeat is overdue."""
        if not self._neighbours.links:
            return True
        may_be_root = self._pulses.is_root() and not self._intervals.is_leaf
        if self._neighbours.parent is None and not may_be_root:
            return True
        return self._pulses.is_overdue(now)

    def search(self, partners: Sequence[Peer], now: int) -> None:
        """Look for a better parent among the round's partners, and among more peers if urgent."""
        self._sites.forget_unanswered(now)
        if self._neighbours.replica.roster_size == 1 and self._is_newcomer():
            self._greet(partners, now)
        else:
            self.offer_to(partners, now)
        if self._full_peers and self._is_running(self._pulses.pulse):
            self._bridge_trees(now)
        nearby = self._sites.peers_to_ask(now)
        if not nearby and not self._intervals.own and self.needs_parent(now):
            nearby = self._sites.near_candidates()  # they answer before the partners do
        if nearby and self._may_search(now):
            self.offer_to(nearby, now, compares=False)
        if not partners:
            periods = MEASURE_PERIODS if self._sites.needs_samples() else EXPLORE_PERIODS
            is_exploring = now - self._exploring_since < periods * self._neighbours.period
            if (is_exploring or nearby) and self._may_search(now):
                # This offer is not a probe, because every probe risks a false suspicion.
                for peer in self._strategy.choose():
                    if not self._sites.awaits(peer):
                        self.offer_to((peer,), now)
        elif self._intervals.own and self.needs_parent(now):
            # The next search is far off, so try several peers at once.
            for peer in dict.fromkeys([*self._strategy.choose(), *self._strategy.choose()]):
                if peer not in partners:
                    self.offer_to((peer,), now, compares=False)

    def _bridge_trees(self, now: int) -> None:
        """Repair with the peers in better trees that had no free link, and ask them again.

        In a sparse topology, such a peer may be the only connection between the two trees.
        """
        for peer, root in self._full_peers.items():
            is_better = self._pulses.precedes(root, self._pulses.pulse.root)
            if is_better and not self._congestion.is_backing_off():
                self._neighbours.repair.compare(peer, forced=True)
                self.offer_to((peer,), now, compares=False)
        if not (self._neighbours.links and self.needs_parent(now)):  # or it may become a root yet
            self._full_peers.clear()

    def search_if_due(self, now: int) -> None:
        """Look for a parent between rounds, if the time from `schedule_search` has come."""
        if now < self._search_at or not self._may_search(now):
            return
        if self._is_newcomer():
            self._greet(self._strategy.choose(), now)
        else:
            self.offer_to(self._choose_peers(now), now)
        if self._is_forming(now):
            self._repeat_grafts(now)

    def _repeat_grafts(self, now: int) -> None:
        """Repeat the grafts whose answer is late, or is lost because a later pulse has arrived."""
        for link in self._neighbours.links.values():
            is_late = link is self._neighbours.parent or now - link.sent_at >= link.ack_timeout
            if is_late and link.group is None and not link.is_open():
                self._senders.of(link).begin(link, now)

    def _is_newcomer(self) -> bool:
        """Return whether the node has neither a link nor a budget, and knows at most its seed."""
        if self._neighbours.links or self._intervals.own or self._strategy.departed:
            return False
        return self._neighbours.replica.roster_size <= NEWCOMER_ROSTER

    def _greet(self, peers: Sequence[Peer], now: int) -> None:
        """Ask peers for more addresses (greetings.py), or for a link while untried ones remain."""
        for peer in peers:
            is_untried = peer not in self._seeds
            if is_untried:
                self._seeds.append(peer)
            if is_untried and peer not in self._strategy.choose():  # else it is the only one
                self.offer_to((peer,), now)
            else:
                self._neighbours.repair.send_greeting(peer)

    def _choose_peers(self, now: int) -> Sequence[Peer]:
        """Return the peers for a search between rounds. Spare the seeds, which all nodes know."""
        peers = self._strategy.choose()
        if peers and self._is_forming(now) and peers[0] in self._seeds:
            return self._strategy.choose()
        return peers

    def search_on_tick(self, peers: Sequence[Peer], forced: bool, now: int) -> None:
        """Offer the pulse to these peers if the line has room, and if `forced`, repair too."""
        if self._may_search(now):
            self._send_offers(peers, forced, now)

    def search_alone(self, choose: Callable[[], Sequence[Peer]], now: int) -> None:
        """Ask the next peers for a link and for their updates, unless bytes are scarce."""
        replica = self._neighbours.replica
        is_limited = replica.pace(replica.key) or self._congestion.is_backing_off()
        if self.needs_parent(now) and not is_limited and self._may_search(now):
            self._send_offers(choose(), True, now)

    def request_extra_pulse(self, peer: Peer, now: int) -> None:
        """Ask a peer's root for an extra pulse, with an offer that is forced but has no hash."""
        pulse = self._offered_pulse(False)
        request = Summary(self._neighbours.replica.key, None, pulse, asks=True, forced=True)
        self._strategy.outbox.append((peer, request))
        self._sites.note_offer(peer, now)

    def schedule_search(self, now: int) -> int:
        """Return the time of the next search between rounds, or `NEVER`. The pauses double."""
        if now >= self._search_at:
            self._exploring_since = self._exploring_since or now
            if self._is_forming(now):  # the last few nodes decide when the cluster has converged
                longest = self._neighbours.period // FORMING_SEARCHES
                self._search_pause = min(self._search_pause, longest)
            is_soon = self._search_pause < self._neighbours.period
            self._search_at = now + self._search_pause if is_soon else NEVER
            self._search_pause *= 2
        return self._search_at

    def _is_forming(self, now: int) -> bool:
        """Return whether the tree is new and still changing here, and bytes are not scarce."""
        if now - self._exploring_since >= FORMING_PERIODS * self._neighbours.period:
            return False
        is_limited = self._neighbours.replica.metered > 0 or self._congestion.is_backing_off()
        if is_limited or self._pulses.pulse.number >= RUNNING_PULSES:
            return False
        return not self._sites.may_be_queued(self._neighbours.period // FORMING_SEARCHES)

    def _may_search(self, now: int) -> bool:
        """Return whether the node's line and data budget allow it to contact another peer.

        A line that is merely full does not stop the search, because a nearer parent may relieve it.
        """
        if self._congestion.is_active and self._congestion.is_blocked(now):
            return False
        return self._intervals.may_search(now)

    def _try_search_early(self, now: int) -> bool:
        """Return whether to look for a parent before the next round, and count that as a send."""
        return self.needs_parent(now) and self._early_sends.try_acquire(now)

    def offer_to(self, peers: Sequence[Peer], now: int, compares: bool = True) -> None:
        """Advertise this node's tree root and distance to it (its pulse), and ask for the peers'.

        With `compares`, an anti-entropy exchange follows if one is due; see sync.py.
        """
        forced = compares and self._neighbours.repair.forced
        if forced and self._repairs_on_tree(now):
            self._is_repair_due = True
            forced = False
        self._send_offers(peers, forced, now)

    def _send_offers(self, peers: Sequence[Peer], forced: bool, now: int) -> None:
        replica = self._neighbours.replica
        for peer in peers:
            checksum = replica.checksum() if forced else None
            pulse = self._offered_pulse(False)
            if self._is_lone():
                pulse = Pulse(pulse.root, 0, pulse.hops)
            elif self._intervals.own and replica.roster_size == 1:
                # A peer that does not know of the budget yet would take this node as its parent.
                pulse = Pulse(NO_ROOT, 0, 0)
            summary = Summary(replica.key, checksum, pulse, asks=True, forced=forced)
            self._strategy.outbox.append((peer, summary))
            self._sites.note_offer(peer, now)

    def _repairs_on_tree(self, now: int) -> bool:
        """Return whether the node's links supply it, so that it needs no other peer's updates."""
        if self._intervals.own or not self._neighbours.repair.is_stable():
            return False
        if self._neighbours.parent is not None and self._congestion.is_backing_off():
            return True  # a late pulse is probably in the queue
        return not self.needs_parent(now)

    def _repair_if_different(self, answer: Summary, peer: Peer) -> None:
        """Start the anti-entropy exchange that is due, unless a peer has the same versions."""
        neighbours = self._neighbours
        self._is_repair_due = False
        if answer.checksum == neighbours.replica.checksum():
            return
        assert answer.pulse is not None
        if answer.pulse.root != self._pulses.pulse.root:  # the two trees may be unable to link
            neighbours.repair.compare(peer, forced=True)
        elif neighbours.parent is not None:
            neighbours.repair.compare(neighbours.parent.peer, forced=True)

    def _offered_pulse(self, is_welcome: bool) -> Pulse:
        """Return the heartbeat (pulse) to advertise to a non-neighbour.

        A node without a free link reports `NO_FREE_LINK_HOPS`, unless the peer `is_welcome`.
        """
        own = self._pulses.pulse
        if is_welcome or self.count_free_links() > 0:
            return own
        return Pulse(own.root, own.number, NO_FREE_LINK_HOPS, own.busy)

    def _is_stranded(self, offered: Pulse) -> bool:
        """Return whether a peer's pulse shows that this node's tree does not supply that peer."""
        own = self._pulses.pulse
        return offered.root != own.root or offered.number + 1 < own.number

    def _is_guest(self, peer: Peer, key: int) -> bool:
        """Return whether a peer gets a link even if none is free, because it may find no other.

        A relay assumes that of any peer. A metered leaf cannot afford to ask again and again.
        """
        if self._strategy.guests:
            return True
        if self._intervals.own:
            return False
        is_metered_leaf = self._neighbours.replica.is_spared(key)
        return peer in self._guests or (is_metered_leaf and not self._is_slow_minority)

    def _note_request(self, peer: Peer, now: int) -> None:
        """Count a stranded peer's request, unless a start or a queue explains why it repeats."""
        is_settled = self._neighbours.repair.is_stable() and not self._congestion.is_backing_off()
        if is_settled and self.count_free_links() <= 0:
            self._guests.note_refusal(peer, now)

    def receive_offer(self, message: Summary, peer: Peer, now: int) -> None:
        """Handle a pulse (a tree root's heartbeat) that a peer advertises, or sends as an answer.

        If it is better than this node's pulse, adopt it or request a link to the peer. Otherwise
        answer with this node's pulse, if the peer asks for it.
        """
        offered = message.pulse
        if offered is None:
            return
        link = self._neighbours.links.get(peer)
        round_trip = 0 if message.asks else self._sites.time_answer(peer, now)
        if round_trip:
            self._congestion.note_reply(message.sender, round_trip, now)
        if round_trip and link is not None:
            if not link.is_timed and round_trip > link.ack_timeout:
                self._neighbours.redundancy.reset()  # the resent pushes were still in flight
            link.round_trip = round_trip
            link.is_timed = True
            link.ack_timeout = max(self._neighbours.ack_timeout, round_trip * 3 // 2)
        if message.forced and message.checksum is not None and self._pulses.is_root():
            self._note_complaint(message.sender, offered, now)
        if self._is_repair_due and not message.asks:
            self._repair_if_different(message, peer)
        is_better = self._is_better(offered, message.sender, now)
        if is_better and link is None and self._is_settled_leaf(now):
            is_better = False
        if is_better and self._is_shortcut(offered, now):
            is_better = self._sites.is_near(round_trip) or self._sites.is_nearer(round_trip)
        if is_better and link is None:
            if offered.root != self._pulses.pulse.root:
                self._exploring_since = now  # keep asking until the two trees have merged
            is_better = self._may_graft(offered, message.sender, round_trip)
        if is_better and link is not None and link.interval:
            self.receive_pulse(offered, link, now)  # the link's next pulse may be minutes away
        elif is_better and link is None:
            if offered.hops < NO_FREE_LINK_HOPS:
                # If the peer accepts, its first pulse makes it the parent.
                link = self._add_link(peer, message.sender, 0, now)
                self._senders.of(link).begin(link, now)
                return
            if message.asks and self._pulses.has_ticks:
                self._answer_offer(message, peer)  # so that the peer knows its outsiders
            if self._try_search_early(now) and self._may_search(now):
                # The peer has no free link, so asking it again at once would not help.
                others = [other for other in self._choose_peers(now) if other != peer]
                self.offer_to(others, now)
            elif not self.needs_parent(now):
                self._full_peers[peer] = offered.root
        elif message.asks:
            if link is None and self._is_stranded(offered):
                self._note_request(peer, now)
            self._answer_offer(message, peer)

    def _may_graft(self, offered: Pulse, key: int, round_trip: int) -> bool:
        """Return whether to ask the node `key` for a link. `round_trip` is 0 if it is unknown.

        Each new link across a slow line repeats all updates there, and delays the other grafts.
        """
        neighbours = self._neighbours
        if offered.number < RUNNING_PULSES and self._sites.leaves_to_gateway(round_trip):
            return False
        is_backing_off = self._congestion.is_active and self._congestion.is_backing_off()
        can_judge = round_trip > 0 or not is_backing_off
        if self._intervals.own and not self._intervals.is_leaf and self.count_free_links() < 0:
            # Surplus links are pruned, and metered peers cannot afford to search again.
            return not self._awaits_graft()
        if self._intervals.own or (can_judge and self._sites.is_quick(round_trip)):
            return True
        if offered.number >= RUNNING_PULSES and self._sites.is_new():
            return False  # the node's whole site may have restarted, and needs only one such link
        if self._awaits_graft():
            return False
        if not is_backing_off or not neighbours.links:
            return True
        is_same_tree = neighbours.parent is not None and offered.root == self._pulses.pulse.root
        return bool(self._congestion.has_room_to_link(key, is_same_tree))

    def _awaits_graft(self) -> bool:
        """Return whether an earlier graft is unanswered."""
        return not all(link.is_open() for link in self._neighbours.links.values())

    def _is_settled_leaf(self, now: int) -> bool:
        """Return whether this node is a metered leaf whose parent answers.

        That parent finds a better root by itself. A change would cost several polls, and would
        lead back to an unsteady root each time that it returns.
        """
        parent = self._neighbours.parent
        if not self._intervals.is_leaf or parent is None or self.needs_parent(now):
            return False
        return parent.acked >= parent.must_ack and not self._neighbours.replica.pace(parent.key)

    def _is_shortcut(self, offered: Pulse, now: int) -> bool:
        """Return whether a better pulse would only shorten a working path to the same root.

        A node with a data budget does not measure round trips, so it takes any shorter path.
        """
        if self._intervals.own or offered.root != self._pulses.pulse.root:
            return False
        return not self.needs_parent(now)

    def _answer_offer(self, offer: Summary, peer: Peer) -> None:
        """Send this node's pulse to a peer. Data budgets allow that only if it is news."""
        replica = self._neighbours.replica
        own = self._pulses.pulse
        offered = offer.pulse
        assert offered is not None
        if self._intervals.own or replica.pace(offer.sender):
            is_newer = own.root == offered.root and own.number > offered.number
            if not (is_newer or self._pulses.precedes(own.root, offered.root)):
                return
        outbox = self._strategy.outbox
        checksum = replica.checksum() if offer.checksum is None else None
        if outbox and outbox[-1][0] == peer and isinstance(outbox[-1][1], Summary):
            checksum = replica.checksum()  # one datagram also confirms that the hashes match
            outbox.pop()
        is_welcome = self._is_stranded(offered) and self._is_guest(peer, offer.sender)
        pulse = self._offered_pulse(is_welcome)
        if self._is_lone() and self._is_running(offered):
            pulse = Pulse(pulse.root, 0, pulse.hops)
        outbox.append((peer, Summary(replica.key, checksum, pulse)))

    def receive_pulse(self, pulse: Pulse, link: Link, now: int) -> None:
        """Handle a pulse (the root's heartbeat) that arrived over a tree link."""
        own = self._pulses.pulse
        is_parent = link is self._neighbours.parent
        is_same_root = pulse.root == own.root
        if is_parent and is_same_root:
            if pulse.number > own.number:
                self._pulses.follow(pulse, link.round_trip, now)
                if self._complaints.is_outpaced:
                    self._keep_pace(pulse, link)
        elif self._is_better(pulse, link.key, now):
            if not is_parent:
                self._set_parent(link, not is_same_root, now)
            self._pulses.follow(pulse, link.round_trip, now)
        elif is_same_root:
            self._prune(link)  # the pulse is a duplicate
        elif is_parent and self._is_successor(pulse):
            self._exploring_since = now
            self._pulses.give_up_on_root()
            self._pulses.follow(pulse, link.round_trip, now)

    def _is_successor(self, pulse: Pulse) -> bool:
        """Return whether to follow the parent to a worse root, so that the subtree stays whole."""
        return self._is_running(pulse) and self._pulses.is_alive(pulse, self._avoided())

    def _is_better(self, offered: Pulse, sender: int, now: int) -> bool:
        """Return whether the heartbeat (pulse) from `sender` offers a better tree root or path."""
        replica, unreachable = self._neighbours.replica, self._avoided()
        if replica.is_spared(sender):
            return False
        if self._is_lone():
            # An unknown root may have a data budget.
            if self._is_running(offered) and replica.known(offered.root) is not None:
                return self._pulses.is_alive(offered, unreachable)
        elif not offered.number and self._is_running(self._pulses.pulse):
            return False
        has_parent = self._neighbours.parent is not None
        return self._pulses.is_better(offered, has_parent, unreachable, now)

    def _set_parent(self, link: Link, is_new_root: bool, now: int) -> None:
        """Make a neighbour the parent.

        The old parent is pruned, unless the root is new. In that case it becomes a child, so that
        its part of the tree learns of the new root.
        """
        old_parent = self._neighbours.parent
        self._neighbours.parent = link
        self._exploring_since = now
        self._sites.restart()
        self._set_pulse_period()
        self._neighbours.flow.promote_child(link.index)
        if old_parent is None:
            return
        if is_new_root:
            old_parent.invalidate_sync()  # as a child, it may need more updates
        else:
            self._prune(old_parent)

    # The number of links

    def maintain_links(self, now: int) -> None:
        """Drop the links that are dead or surplus, and maintain the others. Call once per round."""
        neighbours = self._neighbours
        for link in list(neighbours.links.values()):
            if self._intervals.is_leaf and neighbours.parent not in (None, link):
                self._prune(link)
            elif not self._senders.of(link).maintain(link, now):
                self.drop_failed(link)
            elif self._needs_timing(link, now):
                self.offer_to((link.peer,), now, compares=False)
        self._prune_surplus()
        self._check_pace(now)

    def drop_unreachable(self, now: int) -> None:
        """Give up on the neighbours and the root that failure detection has reported."""
        for link in list(self._neighbours.links.values()):
            if link.key in self._avoided() and self._neighbours.times_acks(link):
                self.drop_failed(link)
        self.check_root(now, False)

    def _needs_timing(self, link: Link, now: int) -> bool:
        """Return whether a new link's round trip may be too long for its ack timeout."""
        if link.is_timed or link.group is not None or link.round_trip * 3 // 2 <= link.ack_timeout:
            return False
        is_new = now - link.created_at < MEASURE_PERIODS * self._neighbours.period
        return is_new and not self._sites.awaits(link.peer)

    def _prune_surplus(self) -> None:
        """Prune one child if there are too many, as happens when two trees merge at this node."""
        neighbours = self._neighbours
        if self._strategy.guests:
            self._guests.clear()  # they can find other parents when the relaying ends
            return
        if self.count_free_links() >= 0 or not neighbours.repair.is_stable():
            return
        children = []
        surplus = -self.count_free_links()
        for link in neighbours.links.values():
            if link is not neighbours.parent and self._counts_toward_degree(link):
                if not link.is_open():
                    return  # this peer may be about to become the parent
                if link.peer in self._guests:
                    surplus -= 1  # a child that made room for it may have no other parent either
                elif not self._is_guest(link.peer, link.key):
                    children.append(link)
        if children and surplus > 0:
            self._prune(children[-1])

    def _counts_toward_degree(self, link: Link) -> bool:
        """Return whether a link counts toward the node's maximum number of links.

        Links from an unmetered node to its metered leaves do not, because they cost almost nothing.
        Nor does the link to a silent neighbour, whose subtree needs its place.
        """
        return (self._intervals.own > 0 or not link.interval) and not link.acks.is_silent()

    def count_free_links(self) -> int:
        """Return how many more links the node accepts, which is negative if it has too many."""
        if self._intervals.is_leaf:
            return 1 - len(self._neighbours.links)
        if self._is_slow_minority:
            return 0
        used = 0
        for link in self._neighbours.links.values():
            used += self._counts_toward_degree(link)
        # The degree grows with the logarithm of the cluster size, to keep the load even.
        degree = max(MIN_LINKS, self._neighbours.replica.roster_size.bit_length() - 2)
        degree = min(degree, self._strategy.settings.degree)
        if self._congestion.is_active and 0 < self._congestion.rate < degree * MIN_LINK_RATE:
            degree = min(degree, MAX_SLOW_LINKS)
        return degree - used

    def step_down_if_slow(self, now: int) -> None:
        """Become a leaf if this node's network link is slow and faster nodes can do its work."""
        congestion = self._congestion
        # Taking children again would reshape the tree, so wait until the rate limit ends.
        is_minority = self._is_too_slow and congestion.rate > 0
        is_minority = is_minority or congestion.is_slower_than_peers(now)
        self._is_slow_minority = is_minority and not self._strategy.guests
        if not self._is_slow_minority:
            self._is_too_slow = False
        elif self._is_too_slow_to_forward(now):
            self._is_too_slow = True
        self._decline_if_unfit()
        if self._is_too_slow:
            for link in list(self._neighbours.links.values()):
                # A link that is not open yet is this node's own graft to a future parent.
                if link is not self._neighbours.parent and link.is_open():
                    self._prune(link)

    def _is_too_slow_to_forward(self, now: int) -> bool:
        """Return whether this node's network link would delay the updates of other nodes."""
        if self._congestion.rate < MIN_LINKS * MIN_LINK_RATE:
            return True
        return self._congestion.status(now).behind > 2 * self._neighbours.period

    # Grafts and prunes

    def accept_graft(self, push: Push, peer: Peer, old: Link | None, now: int) -> Link | None:
        """Accept a link request if a link is free. Otherwise send a prune and return None."""
        has_room = old is not None or self.count_free_links() > 0
        has_room = has_room or self._is_guest(peer, push.sender)
        if not (push.grafts() and has_room):
            self._send_prune(peer, 0)
            return None
        link = self._add_link(peer, push.sender, push.number + 1, now)
        if old is not None and not old.round_trip:
            link.created_at = old.created_at  # the peer's next push may answer the first acceptance
        if old is not None and old is self._neighbours.parent:
            self._neighbours.parent = link
        self._senders.of(link).begin(link, now)
        return link

    def receive_prune(self, link: Link, now: int) -> None:
        """Drop a link at the peer's request, and look for a new parent if necessary."""
        if link is self._neighbours.parent and len(self._neighbours.links) > 1:
            self._full_peers[link.peer] = self._pulses.pulse.root
        self.drop(link)
        if self._try_search_early(now):
            self.offer_to(self._choose_peers(now), now)

    def drop_failed(self, link: Link) -> None:
        """Remove the link to a neighbour that has failed, left or restarted."""
        is_child = link is not self._neighbours.parent and link.is_open()
        self._neighbours.has_lost_child |= is_child and not link.acks.is_silent()
        self.drop(link)

    def drop(self, link: Link) -> None:
        """Remove a link. If it led to the parent, start searching for a new one."""
        self._neighbours.links.pop(link.peer, None)
        self._intervals.remove_link(link)
        if link is self._neighbours.parent:
            self._neighbours.parent = None
            self._search_pause = self._neighbours.period // FIRST_SEARCH_DIVISOR
            self._search_at = 0

    def _add_link(self, peer: Peer, key: int, expected: int, now: int) -> Link:
        """Create a link to a peer, replacing any existing one. See `Link.expected`."""
        links = self._neighbours.links
        if peer in links:
            self._intervals.remove_link(links[peer])
        link = Link(self._next_link_index, peer, key, self._neighbours.flow.number, now, expected)
        link.ack_timeout = self._neighbours.ack_timeout
        links[peer] = link
        self._next_link_index += 1
        self._intervals.add_link(link)
        if self._congestion.is_active:
            self._senders.throttled.set_throttle(link, now)
        return link

    def _prune(self, link: Link) -> None:
        """Drop a link, and ask the peer to drop it too."""
        self.drop(link)
        for _ in range(PRUNE_COPIES if link.interval else 1):
            self._send_prune(link.peer, link.expected)

    def _send_prune(self, peer: Peer, expected: int) -> None:
        """Ask a peer to drop its link to this node."""
        push = self._neighbours.flow.empty_push(0, 0)
        push.prune = True
        push.got = expected
        push.size += varint_size(expected)
        self._strategy.outbox.append((peer, push))
