"""A broadcast tree that breathes: in each round news rise to its root, and go down again to everybody.

Plumtree (Leitao, Pereira and Rodrigues, Epidemic Broadcast Trees, SRDS 2007) finds a tree in a gossip overlay by pruning links over which
a message comes a second time. Here one tree serves all origins, and its messages are the pulses of the root (see links.py).

*Rhythm.* A pulse goes down with all that is new, and each node passes it on at once. If that takes several datagrams, the last one has the
pulse, and nodes wait for it. Shortly before the next pulse, nodes tell their parents what is new below them, those far from the root
first, so that it all arrives in time. So over each link go as few datagrams a round as can hold the news. Critical updates leave at once.
Where nothing is new, hardly anything is sent.

*Links.* A node's `links` lead to its parent and its children. Now and then it tells another peer the pulse (a `Summary`), and more often
if its own is late. It grafts a link to a peer that offers a newer pulse then, or a shorter way to the root; a peer without room for
another link refuses. The first pulse over the new link makes the peer the parent, and the link to the former one is pruned only then, so
that a lost datagram cuts nobody off. A pulse over a link to another node than the parent is a duplicate, and that link is pruned. No node
further down the tree can have a newer pulse, so a graft closes no circle.

*Loss.* Pushes are numbered (see links.py). Each says up to where its sender has all and which it lacks, and what is lacking is repeated. A
link that has lost something is watched more closely for a while: nodes speak four times a round, and ask for an answer where no other
datagram would tell soon whether one has come. What is still missing is found by comparing hashes with a peer (repair.py): every `repair`
rounds, and every round while there is no tree.

*Start.* Neighbours compare what they knew before their link, until nothing is left. While new origins pour in they wait with that: a
comparison would only fetch again what pushes are bringing. A node passes new origins on at once, but at most twice in a round trip.

*Audiences.* Children share one: what one of them is told, all are. The parent is another one, and so is each neighbour with a *pace*,
which a node with a data budget has (see pace.py). Such a neighbour is told at most once per pace, and then all that is new since the last
time. What is critical goes at once, and is repeated until it has arrived.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from priomon_core.config import NEVER, NO_LIMIT, GossipSettings
from priomon_core.links import EXPIRY, FULL, MOST_MISSING, REST, Flow, Heartbeat, Link
from priomon_core.messages import Delta, Digest, Message, Pulse, Push, Selection, Summary
from priomon_core.metrics import Priority
from priomon_core.news import INTRODUCED, Audience, Entries, has_alarm
from priomon_core.pace import OWN_ALARMS, Allowance, Haste, Retry
from priomon_core.repair import Repair
from priomon_core.replica import Replica
from priomon_core.strategy import Outbox, Peer, Strategy
from priomon_core.table import varint_size

KEEP_UP = 2  # periods between two pushes to a parent while there are news; else REST
WARY = 30  # periods for which a link is watched closely after a loss
HURRIES = 32  # times in a round that a node may speak out of turn, for newcomers or to find a tree
ALARMS = 8  # times in a round that it may do so because others sent an alarm
_LOW, _CRITICAL = Priority.LOW, Priority.CRITICAL  # C integers, once compiled
EXPLORE = 10  # periods after a change of parent in which a node looks for a better one in every round
TRICKLE = 8  # new origins in one message; where more come, they pour in
COMPARISON = 3  # round trips that a comparison takes
PRUNES = 3  # copies of a prune over a link with a pace: a peer that misses it hears nothing until it next speaks, minutes later
FEWEST = 3  # links that a node may have in the smallest cluster
HASTE = 16  # into so many parts a period is cut; a node that starts seeks a better tree again after one part, then after twice as long


class Tree(Strategy):
    """See the top of this file. `links` are those to all neighbours."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self._repair = Repair(replica, settings)
        self._flow = Flow(replica, settings)
        self._heart = Heartbeat(replica, settings.period)
        self._paces = Paces(replica, settings.period)
        self.outbox = self._repair.outbox
        self.links: dict[Peer, Link] = {}
        self._parent: Link | None = None
        self._hurries, self._alarms = Haste(HURRIES, settings.period // 1024), Haste(ALARMS, settings.period // 50)
        self._alarmed = False  # whether an alarm of another node has yet to be told
        self._period = settings.period
        self._step = settings.period // 4  # between two looks at a lossy link; an answer that takes longer counts as lost
        self.deadline = 0
        self._next_link = 1
        self._beaten = 0  # how much had changed when the node sent the last pulse of its own
        self._spoke_at = 0  # when the parent was told what was new
        self._changed_at = 0  # when the parent was another one
        self._grew_at = 0  # when more than a trickle of new origins came last
        self._hurried_at = 0  # when new ones were passed on last
        self._pause = settings.period // HASTE  # between two searches for a better tree
        self._seek_at = 0  # when the next one is due, if that is before the next round
        self._useful = 0  # news that had come when the node measured last
        first, count = replica.own * replica.values.metrics, replica.values.metrics
        self._urgent = _CRITICAL in replica.values.priority.part(first, count)

    # Inputs

    def seeks(self, now: int) -> bool:
        """See `Strategy.seeks`."""
        lonely = self._is_lonely(now)
        self._repair.due(lonely)
        return (lonely or self._repair.firm) and self._paces.may_seek(now)

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Send a new pulse if this is the root, compare with each peer or tell it the pulse, and look after the links."""
        self._hurries.renew(2 if self._paces.own else HURRIES)
        self._alarms.renew(ALARMS)
        if self._paces.renew(self.links):
            self._repair.every = self.settings.repair * max(1, self._paces.own // self._period)
        self._keep_time()
        led = self._heart.is_own()
        if self._heart.check(self.departed, now):
            self._parent, self._changed_at = None, self._changed_at if led else now
            parts, changes = self._pending(_LOW, now), self._repair.changes()
            if self._heart.beat(changes != self._beaten, now):
                self._beaten = changes
                self._tell_children(parts, True, now)
                if self._paces.own:  # there may be another tree, whose root would else not hear of this one for long
                    self._seek(self.choose(), compares=False)
        self._seek(peers)
        if not peers and now - self._changed_at < EXPLORE * self._period and self._paces.may_seek(now):
            self._seek(self.choose())  # no partner of the round, so no probe: each is a chance to suspect a healthy node
        if peers and self._paces.own and self._is_lonely(now):  # the next pulse may take long, so every try has to be worth it
            self._seek([*self.choose(), *self.choose()], compares=False)
        for link in list(self.links.values()):
            self._tend(link, now)
        if self._free() < 0 and self._repair.is_stable() and not self.guests:  # trees have merged here
            children = [link for link in self.links.values() if link is not self._parent and (self._paces.own or not link.pace)]
            if 0 not in [link.got for link in children]:  # else one of them may soon be the parent
                self._prune(children[-1])
        if self._is_lonely(now):
            self._tell_children(self._pending(_LOW, now), False, now)
        if self.replica.metered:
            self._tell_alarms(now)
        self._schedule(now)

    def step(self, due: int) -> int:
        """See `Strategy.step`: nodes measure and tell when it is their turn to tell the parent, so that news are fresh."""
        return due if self._parent is None or self._parent.pace else self._heart.slot(due - self._period // 2)

    def greet(self, peer: Peer, now: int) -> None:
        """See `Strategy.greet`."""
        self._repair.greet(peer, now)

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """See `Strategy.request`."""
        self._repair.request(slots, peer, key, now)

    def flush(self, now: int) -> None:
        """Tell the parent what is new, and repeat what was lost."""
        self._spoke_at = now
        self._tell_parent(_LOW, now)
        if self._parent is None:  # there was a loss, so news come late
            self._tell_children(self._pending(_LOW, now), False, now)
        if now >= self._seek_at and self._paces.may_seek(now):
            self._seek(self.choose())
        self._repair.fetch(0, now)
        if self._parent is not None and self._parent.is_new() and not self._parent.pace and not self._is_learning(now):
            self._repair.compare(self._parent.peer, firm=True)
        for link in self.links.values():
            if link.asks and link.acked < link.sent and now - link.sent_at >= self._step:
                self._repeat(link, link.acked, link.sent, now)
        self._schedule(now)

    def _schedule(self, now: int) -> None:
        period, parent = self._period, self._parent
        self.deadline = NEVER
        if parent is not None:
            turn = self._heart.slot(self._spoke_at + self._heart.period // (2 if parent.pace else 8))
            self.deadline = turn if turn - now > period // 16 else now
        if now >= self._seek_at:
            self._seek_at = now + self._pause if self._pause < period else NEVER
            self._pause *= 2
        self.deadline = min(self.deadline, self._seek_at)
        is_wary = parent is not None and parent.is_new() and not parent.pace
        is_idle = parent is not None and len(self.links) == 1 and not parent.has_gap and parent.acked >= parent.sent
        if not is_idle:  # such a leaf has nothing to do before its turn
            for link in self.links.values():
                is_wary = is_wary or now < link.wary_until
        if is_wary:
            self.deadline = min(self.deadline, now + self._step)

    def gathers(self) -> bool:
        """See `Strategy.gathers`."""
        useful, self._useful = self._useful, self.replica.useful
        return self._useful > useful and not self._heart.pulse.busy

    def published(self, now: int) -> None:
        """Let a critical update of the node itself leave at once."""
        if self._urgent or self._paces.is_alarm(now):
            self._tell_urgent(now)

    def assume_told(self) -> None:
        """See `Strategy.assume_told`."""
        self._flow.mark_all_told()

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a message that arrived from `source`."""
        link = self.links.get(source)
        known = self.replica.roster[0]
        if isinstance(message, Push):
            self._take(message, source, link, now)
            self._heed_alarm(message)
        else:
            self._compare(message, source, link, now)
        is_new = self.replica.roster[0] > known
        self._grew_at = now if self.replica.roster[0] > known + TRICKLE else self._grew_at
        if self._urgent or (self._alarmed and self._alarms.may(now)) or (is_new and self._may_introduce(now)):
            self._alarmed = False
            self._tell_urgent(now)
        elif self.replica.metered and isinstance(message, Push):
            self._tell_alarms(now)

    def _round_trip(self) -> int:
        """How long the parent takes to answer, 0 without one."""
        return 0 if self._parent is None else min(self._parent.round_trip, self._step)

    def _is_learning(self, now: int) -> bool:
        """Whether new origins come faster than a comparison would bring them."""
        return now - self._grew_at < COMPARISON * self._round_trip()

    def _may_introduce(self, now: int) -> bool:
        """Whether to pass new origins on now, which then counts."""
        may = 2 * (now - self._hurried_at) >= self._round_trip() and self._hurries.may(now)
        self._hurried_at = now if may else self._hurried_at
        return may

    def _heed_alarm(self, push: Push) -> None:
        if has_alarm(push.told, self.replica.values):
            self._alarmed = True

    def _compare(self, message: Message, source: Peer, link: Link | None, now: int) -> None:
        """Handle a message that is no push, and note whether the comparison over its link is complete.

        A link with a pace has no other repair for minutes. So only a delta that can be the last of a comparison completes it there: none
        before the digest, and none that is only about departed nodes, which the watch asks for at any time.
        """
        nearest = link or self._parent
        self._repair.is_shared = nearest is not None and self._positional(nearest)
        self._repair.receive(message, source, now)
        self._repair.is_shared = False
        if link is not None and link.pace:
            link.digested |= _has_digest([(source, message), *self.outbox])
        if isinstance(message, Summary):
            if link is not None and message.checksum is not None and message.checksum == self.replica.checksum():
                link.compared = link.digested = True
            self._weigh(message, source, now)
        elif isinstance(message, Delta) and message.recipient == self.replica.key:
            self._flow.note_source(message, link.index if link else 0, self._alone(link))
            if link is not None and (not link.pace or (link.digested and self.replica.names_present(message))):
                link.compared = not message.introductions  # else there may be more, or some were lost
        elif link is not None and link.pace and isinstance(message, Digest | Selection):
            link.compared = not _requests(self.outbox)  # else what it asked for may be lost, and the next push is far off

    # Links

    def _seek(self, peers: Sequence[Peer], compares: bool = True) -> None:
        """Tell peers the pulse, ask for theirs, and compare if that is due and wanted."""
        firm = compares and self._repair.firm
        for peer in peers:
            checksum = self.replica.checksum() if firm else None
            self.outbox.append((peer, Summary(self.replica.key, checksum, self._offer(self._heart.pulse.root), asks=True, firm=firm)))

    def _is_lonely(self, now: int) -> bool:
        """Whether the node has no tree, or feels too little of its root."""
        is_lost = self._parent is None and (self._paces.is_leaf or not self._heart.is_own())
        return not self.links or is_lost or self._heart.is_weak(now)

    def _free(self) -> int:
        """How many links more would suit the size of the cluster: the fewer, the more even the load. Below 0 if there are too many."""
        if self._paces.is_leaf:
            return 1 - len(self.links)
        links = 0
        for link in self.links.values():
            links += self._paces.own > 0 or not link.pace
        return min(self.settings.degree, max(FEWEST, self.replica.roster[0].bit_length() - 2)) - links

    def _offer(self, root: int) -> Pulse:
        """The pulse as told to a peer that is no neighbour and follows `root`. A node without a free link says `FULL` hops.

        But it has one for those who may have no other way to the rest of the cluster.
        """
        own = self._heart.pulse
        is_needed = self.guests and root != own.root
        return Pulse(own.root, own.number, FULL, own.busy) if self._free() <= 0 and not is_needed else own

    def _tend(self, link: Link, now: int) -> None:
        """Compare with a neighbour if need be, and find out whether one lives that has fallen silent."""
        if link.pace:
            self._tend_apart(link, now)
            return
        silence, period, busy = now - link.heard_at, self._period, self._heart.pulse.busy
        usual = (1 if link is self._parent else KEEP_UP) if busy else REST
        if link.got and self._repair.is_stable() and not self._positional(link):  # one side lacks origins
            self._repair.exchange(link.peer)
        elif (link.is_new() or (link is self._parent and not self._positional(link))) and not self._is_learning(now):
            self._repair.compare(link.peer, firm=True)
        if link.key in self.departed or silence > (REST + EXPIRY) * period:
            self._drop(link)
        elif not link.got:  # the first push, or the answer to it, was lost
            self._begin(link, now)
        elif 2 * silence > (2 * usual + 1) * period:
            self.silent.append(link.key)

    def _tend_apart(self, link: Link, now: int) -> None:
        """Look after a link with a pace. What gets no answer is tried again ever more rarely."""
        silence = now - link.heard_at
        unheard = link.acked < link.alarm and now - link.sent_at >= self._period
        late = 2 * min(silence, now - link.probed_at) > 3 * link.pace
        if self._paces.is_leaf and self._parent not in (None, link):
            self._prune(link)
        elif link.key in self.departed or silence > (REST + EXPIRY) * link.pace:
            self._drop(link)
        elif (not link.got or not link.compared or unheard or late) and link.retry.due(link.pace, now):
            if link.is_new():
                self._repair.compare(link.peer, firm=True)
            if not link.got:
                self._begin(link, now)
            elif unheard:
                self._repeat(link, link.acked, link.sent, now)
            if unheard or late:
                self.silent.append(link.key)
                link.probed_at = now

    def _keep_time(self) -> None:
        """Expect pulses at the pace of the parent's link."""
        self._heart.period = max(self._period, self._paces.own if self._parent is None else self._parent.pace)

    def _weigh(self, message: Summary, peer: Peer, now: int) -> None:
        """Handle a pulse that came beside the pushes: follow it, graft a link for that if there is none, or tell the peer a newer one."""
        theirs, own = message.pulse, self._heart.pulse
        if theirs is None:
            return
        link = self.links.get(peer)
        is_better = self._is_better(theirs, message.sender, now)
        if is_better and link is not None and link.pace:
            self._hear(theirs, link, now)  # else it would wait for the next pulse over the link, which may take long
        elif is_better and link is None:
            if theirs.hops < FULL:
                self._begin(self._link(peer, message.sender, now), now)  # if the peer accepts, its first pulse makes it the parent
            elif self._is_lonely(now) and self._hurries.may(now) and self._paces.may_seek(now):
                self._seek(self.choose())
        elif message.asks and (self._heart.precedes(own.root, theirs.root) or (own.root == theirs.root and own.number > theirs.number)):
            self.outbox.append((peer, Summary(self.replica.key, None, self._offer(theirs.root))))

    def _is_better(self, theirs: Pulse, sender: int, now: int) -> bool:
        """Whether to follow the pulse of a peer."""
        return not self.replica.is_spared(sender) and self._heart.is_better(theirs, self._parent is not None, self.departed, now)

    def _hear(self, pulse: Pulse, link: Link, now: int) -> None:
        """Handle a pulse that came over a link of the tree."""
        own = self._heart.pulse
        if link is self._parent:
            if pulse.number > own.number if pulse.root == own.root else self._is_better(pulse, link.key, now):
                self._heart.follow(pulse, link.round_trip, now)
        elif self._is_better(pulse, link.key, now):
            self._adopt(link, pulse.root != own.root, now)
            self._heart.follow(pulse, link.round_trip, now)
        elif pulse.root == own.root:
            self._prune(link)

    def _adopt(self, link: Link, keep: bool, now: int) -> None:
        """Make a link's peer the parent. Unless the root is new and the former parent has to hear of it, that link is pruned."""
        former, self._parent, self._changed_at = self._parent, link, now
        self._keep_time()
        self._flow.raise_child(link.index)
        if former is not None and keep:
            former.compared = False  # as a child it may have to be told more
        elif former is not None:
            self._prune(former)

    def _link(self, peer: Peer, key: int, now: int, got: int = 0) -> Link:
        if peer in self.links:
            self._paces.end(self.links[peer])
        link = self.links[peer] = Link(self._next_link, peer, key, self._flow.number, now, got)
        self._next_link += 1
        self._paces.begin(link)
        return link

    def _begin(self, link: Link, now: int) -> None:
        """Begin a link: both sides compare what they know, and number what they tell each other from here on."""
        link.sent, link.sent_at = self._flow.number, now
        push = self._flow.empty(link.sent, link.sent)
        push.begin = True
        self._dispatch(push, link)

    def _prune(self, link: Link) -> None:
        self._drop(link)
        for _ in range(PRUNES if link.pace else 1):
            self._refuse(link.peer, link.got)

    def _refuse(self, peer: Peer, got: int = 0) -> None:
        """Ask a peer to drop its link, with a push without entries or number."""
        push = self._flow.empty(0, 0)
        push.prune, push.got = True, got
        push.size += varint_size(got)
        self.outbox.append((peer, push))

    def _drop(self, link: Link) -> None:
        self.links.pop(link.peer, None)
        self._paces.end(link)
        if link is self._parent:
            self._parent, self._pause, self._seek_at = None, self._period // HASTE, 0

    # What is heard

    def _take(self, push: Push, peer: Peer, link: Link | None, now: int) -> None:
        """Handle a push from a peer, to whom there may be a link."""
        if link is not None and link.key != push.sender:  # it has restarted
            self._drop(link)
            link = None
        readable = not push.told.count or not push.positional or push.checksum == self.replica.roster[1]
        gaps, useful, pulse = None, self.replica.useful, self._heart.pulse
        if readable and push.told.count:
            gaps = self.replica.take(push, 0 if link is None else link.index, now, self._alone(link))
        if push.prune:
            if link is not None:
                self._drop(link)
            if link is not None and self._is_lonely(now) and self._hurries.may(now):
                self._seek(self.choose())
            return
        if link is None or push.grafts():
            link = self._admit(push, peer, link, now)
            if link is None:
                return
        if push.got and not link.round_trip:  # the first answer comes at once
            link.round_trip = max(1, now - link.begun_at)
        latest, link.latest = push.number > link.latest, max(push.number, link.latest)
        link.checksum, link.heard_at = push.checksum, now
        if link.pace and self._repair.is_stable() and not self._positional(link):
            link.compared = False
        if push.pulse is not None and not push.grafts():
            self._hear(push.pulse, link, now)
            if peer not in self.links:
                return
        if push.begin:
            link.begin(push.number)
            if link is not self._parent and not link.pace:
                self._flow.begin_children()
            if not push.grafts():  # from here on both tell each other all that is new, so what was before can be compared
                self._repair.compare(peer, firm=True)
        elif readable:  # what cannot be read counts as lost
            link.take(push.since, push.number, now)
        if gaps is not None:
            self._repair.request(gaps, peer, push.sender, now)
            link.digested &= link.compared  # the answer must not end a comparison that is under way
            link.compared = False  # until the answer arrives
        is_served = not self._paces.own and link.pace > 0 and link is not self._parent and now - link.told_at >= link.pace * 3 // 4
        asks = push.asks or (link.owes and not link.has_gap)
        link.owes = asks and link.has_gap
        self._answer(push, link, asks and not is_served, now)
        if is_served:  # a leaf with a data budget speaks when it can afford an answer
            self._tell_apart(link, True, now)
        has_news = self.replica.useful > useful
        if self._heart.pulse is not pulse:
            self._tell_children(self._pending(_LOW, now), True, now)
        elif link is not self._parent:
            if has_news and not link.pace and self._repair.is_stable():
                self._heart.told(now)
        elif has_news and (push.pulse is not None if latest else not link.has_gap):  # else more will follow at once, or is missing
            self._tell_children(self._pending(_LOW, now), False, now)

    def _admit(self, push: Push, peer: Peer, known: Link | None, now: int) -> Link | None:
        """Accept a peer that grafts a link, if there is room. Any other peer is asked to drop its link, and None is returned."""
        if not push.grafts() or (known is None and self._free() <= 0 and not self.guests):
            self._refuse(peer)
            return None
        link = self._link(peer, push.sender, now, push.number + 1)
        self._parent = link if known is not None and known is self._parent else self._parent
        self._begin(link, now)
        return link

    # What is told

    def _positional(self, link: Link) -> bool:
        """Whether a link's peer knows the same origins, as far as this node can tell."""
        return self._repair.is_stable() if link.checksum < 0 else link.checksum == self.replica.roster[1]

    def _alone(self, link: Link | None) -> Audience | None:
        """The audience that consists of a link's peer alone, None if it is one of several, or no neighbour."""
        return None if link is None else link.apart or (self._flow.parent if link is self._parent else None)

    def _pending(self, worst: Priority, now: int) -> list[Entries]:
        """What the children were not told yet, of class `worst` or more urgent."""
        acked, count, keyed = NO_LIMIT, 0, False
        for link in self.links.values():
            if link is not self._parent and not link.pace and link.got:
                count += 1
                acked = min(acked, link.acked if link.acked < link.sent else NO_LIMIT)
                keyed = keyed or not self._positional(link)
        if not count:
            self._flow.end_children()
            return []
        children = self._flow.begin_children()
        children.confirm(acked)
        return self._flow.pending(children, worst, now, keyed)

    def _tell_children(self, parts: list[Entries], always: bool, now: int) -> None:
        """Tell the children of `parts`; see `_tell`."""
        flow = self._flow
        for link in self.links.values():
            if link.pace and link is not self._parent:
                self._tell_apart(link, always and self._paces.is_due(link, now), now, always and self._paces.own > 0)
            elif link is not self._parent and link.got:  # else nobody has answered yet, and both sides will compare
                self._tell(link, flow.pushes(parts, link.index, link.sent), always, now)
        flow.mark_told(parts, flow.children)

    def _tell_parent(self, worst: Priority, now: int) -> None:
        """Tell the parent what is new, of class `worst` or more urgent, or at least now and then that this node is there."""
        flow, link = self._flow, self._parent
        if link is None:
            return
        if link.pace or flow.parent is None:
            self._tell_apart(link, worst == _LOW, now)
            return
        flow.parent.confirm(link.acked)
        parts = flow.pending(flow.parent, worst, now, not self._positional(link))
        usual = KEEP_UP if self._heart.pulse.busy else REST
        silent = 2 * (now - link.sent_at) > (2 * usual - 1) * self._period
        self._tell(link, flow.pushes(parts, link.index, link.sent), silent, now)
        flow.mark_told(parts, flow.parent)

    def _tell_apart(self, link: Link, due: bool, now: int, always: bool = False) -> None:
        """Tell a neighbour with a pace all that is new if that is `due`, else only what is critical. See to it that the latter arrives.

        If there is nothing to tell, it hears the pulse all the same if something is `due`, or `always`.
        """
        flow, audience, may_hurry = self._flow, link.apart, link.alarms.left(link.pace, now)
        if audience is None or not (due or always or may_hurry):
            return
        audience.confirm(link.acked)
        keyed = not self._positional(link)
        critical = parts = flow.pending(audience, _CRITICAL, now, keyed, NEVER) if may_hurry else []
        if due and (self._heart.pulse.number + (link is self._parent)) % self.thrift == 0:  # for all nodes with the same pulse
            parts = flow.pending(audience, _LOW, now, keyed, NEVER)
        pushes = flow.pushes(parts, link.index, link.sent)
        self._tell(link, pushes, due or always, now)
        flow.mark_told(parts, audience)
        link.told_at = now if due else link.told_at
        if critical and pushes:
            link.alarms.take(link.pace, now)
        if pushes and (self._paces.is_leaf or (critical and not _only_introduces(pushes[-1]))):  # newcomers can wait for the next push
            push = pushes[-1]
            link.alarm, push.asks = push.number, True

    def _tell_alarms(self, now: int) -> None:
        """Tell neighbours with a pace what cannot wait."""
        for link in list(self.links.values()):
            if link.pace:
                self._tell_apart(link, False, now)

    def _tell_urgent(self, now: int) -> None:
        """Tell all neighbours of critical updates."""
        self._tell_parent(_CRITICAL, now)
        self._tell_children(self._pending(_CRITICAL, now), False, now)

    def _tell(self, link: Link, pushes: list[Push], always: bool, now: int) -> None:
        """Send pushes over a link, and say which of the peer's are missing; `always` sends an empty one if there is nothing to tell."""
        is_wary = now < link.wary_until
        is_late = now - link.gap_at <= 2 * (link.round_trip or self._step)  # so what is missing may still come
        is_lost = link.has_gap and (is_wary or not is_late)
        patience = min(self._step, self._step // 4 + (link.round_trip or self._step))
        missing = link.missing() if is_lost and now - link.asked_at >= patience else 0
        if not pushes and (missing or always):
            pushes = [self._flow.empty(link.sent, link.sent)]
        if missing:
            link.asked_at, pushes[0].missing = now, missing
        rare = is_wary and now - link.sent_at > 2 * self._step
        for push in pushes:
            link.sent, link.sent_at = push.number, now
            push.asks = link.asks = rare and push is pushes[-1] and link.acked < link.sent
            self._dispatch(push, link, push is pushes[-1])

    def _dispatch(self, push: Push, link: Link, beats: bool = True) -> None:
        """Send a push over a link; if it `beats`, a child gets the pulse with it."""
        push.got = link.got
        push.size += varint_size(push.got) + (varint_size(push.missing) if push.missing else 0)
        if beats and push.number and push.pulse is None and link is not self._parent and link.got:
            push.pulse = self._heart.pulse
            push.size += push.pulse.size
        self.outbox.append((link.peer, push))

    def _repeat_missing(self, link: Link, got: int, missing: int, now: int) -> None:
        """Repeat the pushes after `got` that `missing` has a bit for. Each run is repeated by itself, so that its loss is noticed."""
        begin = -1
        for i in range(MOST_MISSING + 1):
            if missing >> i & 1:
                begin = i if begin < 0 else begin
            elif begin >= 0:
                self._repeat(link, got + begin, got + i, now)
                begin = -1

    def _repeat(self, link: Link, after: int, upto: int, now: int) -> None:
        """Repeat what a link was told in the pushes after `after` up to `upto`, as far as it fits in a burst of datagrams."""
        link.sent_at, link.wary_until = now, 0 if link.pace else now + WARY * self._period
        audience = self._alone(link) or self._flow.begin_children()
        parts = self._flow.again(audience, link.acked, after, upto, not self._positional(link))
        pushes = self._flow.pushes(parts, link.index, after) or [self._flow.empty(parts[-1].number, after)]
        for push in pushes:
            push.asks = link.acked < link.alarm
            self._dispatch(push, link)

    def _answer(self, push: Push, link: Link, asks: bool, now: int) -> None:
        """Say what is missing, and repeat what the peer has not got."""
        if asks or (link.has_gap and now < link.wary_until):  # else what is missing may just be late
            self._tell(link, [], asks, now)
        if not push.got:
            return
        got = push.got - 1
        link.acked = max(link.acked, got)
        if push.missing:
            self._repeat_missing(link, got, push.missing, now)
        elif got < link.sent and now - link.sent_at > self._step:
            self._repeat(link, got, link.sent, now)


def _has_digest(messages: Outbox) -> bool:
    """Whether any of these messages lists what its sender holds."""
    return any(isinstance(message, Digest | Selection) for _, message in messages)


def _requests(outbox: Outbox) -> bool:
    """Whether any of these messages asks for news."""
    return any(isinstance(message, Delta) and message.requests for _, message in outbox)


def _only_introduces(push: Push) -> bool:
    """Whether a push tells nothing but who others are."""
    return all(base == INTRODUCED for _, _, _, base, _, _ in push.told)


class Paces:
    """See the top of this file. `own` is the pace of the node itself (ns), 0 if it has no budget.

    A node with a budget `is_leaf` while others have none.
    """

    def __init__(self, replica: Replica, period: int) -> None:
        self.own = 0
        self.is_leaf = False
        self._replica = replica
        self._period = period
        self._checksum = -1  # of the roster for which the paces were worked out
        self._seeking = Retry(period)
        self._alarms = Allowance(OWN_ALARMS)

    def renew(self, links: dict[Peer, Link]) -> bool:
        """Work the paces out again if nodes have come or gone. Returns whether there may be others now."""
        if self._checksum == self._replica.roster[1]:
            return False
        self._checksum = self._replica.roster[1]
        self.own = self._of(self._replica.key)
        self.is_leaf = self.own > 0 and self._replica.metered < self._replica.roster[0]
        for link in links.values():
            self.begin(link)
        return True

    def begin(self, link: Link) -> None:
        """Give a link the slower pace of both neighbours."""
        link.pace = max(self.own, self._of(link.key)) if self._replica.metered else 0
        if link.pace and link.apart is None:
            link.apart, link.compared = self._replica.audience(), False
        elif link.apart is not None and not link.pace:
            self.end(link)
            link.compared = False

    def end(self, link: Link) -> None:
        """Forget what a link that is dropped was told."""
        if link.apart is not None:
            self._replica.audiences.remove(link.apart)
            link.apart = None

    def _of(self, key: int) -> int:
        pace = self._replica.pace(key)
        return pace if pace > 2 * self._period else 0

    def may_seek(self, now: int) -> bool:
        """Whether the node can afford to contact another peer."""
        return not self.own or self._seeking.due(self.own, now)

    def is_due(self, link: Link, now: int) -> bool:
        """Whether to tell a child all that is new with this pulse. Leaves of a node without a budget ask for it."""
        return self.own > 0 and now - link.told_at >= link.pace * 3 // 4  # pulses come a little sooner or later

    def is_alarm(self, now: int) -> bool:
        """Whether what the node has just published must leave at once. A value that crosses its alarm again and again soon waits."""
        values, own = self._replica.values, self._replica.own
        version = self._replica.versions.cells[own]
        if values.crossed.cells[own * values.depth + version * values.step] != version:
            return False
        return not self.own or self._alarms.take(self.own, now)
