"""The links of a broadcast tree: what goes over them, as numbered pushes, and the timing of the
root's pulses.

*Pushes.* Each says "this is everything after push m, up to push n". So its receiver notices a gap
by itself, and tells which numbers are missing. The sender then tells the origins of these pushes
again, as they are now (see update_log.py). A `Link` keeps track of both directions.

*Pulses.* The root is the known node with the smallest key. Every node begins as a root, and follows
a smaller one as soon as it hears of it. A root that has news sends a pulse in every round, and one
that has none now and then. So a node knows when the next pulse is due, and that something is wrong
if it is late.
"""

from __future__ import annotations

from collections.abc import Container

from priomon_core import update_log
from priomon_core.config import NEVER, SECOND, AutomaticBurst, GossipSettings
from priomon_core.data_budget import LINK_ALARM_BURST, Backoff, TokenBucket
from priomon_core.identity import KEY_BYTES
from priomon_core.messages import (
    PUSH_HEADER_BYTES,
    Delta,
    Pulse,
    Push,
    decode_age,
    encode_age,
    new_push,
)
from priomon_core.metrics import Priority
from priomon_core.replica import Replica
from priomon_core.strategy import Peer
from priomon_core.table import REQUEST_FLAG, varint_size, zero_row
from priomon_core.throttle import Throttle
from priomon_core.update_log import Entries, PeerGroup, new_entries

MAX_PULSE_BYTES = KEY_BYTES + 5 + 2  # bytes, with a number below 2^35
PUSH_NUMBERS_BYTES = 4 * 5  # bytes of a push's numbers, with room for the largest
MAX_COUNT_BYTES = 2  # bytes of the number of entries
BYTES_PER_ORIGIN = 12  # bytes per origin that the pushes of a round may take unless `burst` is set
MAX_OUT_OF_ORDER = 64  # pushes kept track of after a gap
# Pushes after the last complete one that can be named as missing: a varint of 5 bytes.
MAX_MISSING = 35
_MOST_MISSING = MAX_MISSING  # a C integer, once compiled
_NOTHING = new_entries(0)


class Flow:
    """Cuts the news of one node into numbered pushes, for its `parent` and its `children`.

    `number` is that of the last push.
    """

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        self.replica = replica
        self._burst, self._ageing = settings.burst, settings.ageing
        self._burst_grows = isinstance(settings.burst, AutomaticBurst)
        self.parent: PeerGroup | None = None
        self.children: PeerGroup | None = None
        self.number = 1
        self._budget = (
            settings.datagram_limit
            - PUSH_HEADER_BYTES
            - PUSH_NUMBERS_BYTES
            - MAX_PULSE_BYTES
            - MAX_COUNT_BYTES
        )

    def pending(
        self, audience: PeerGroup, worst: Priority, now: int, keyed: bool, ageing: int = 0
    ) -> list[Entries]:
        """What an audience was not told yet, of class `worst` or more urgent, as far as it fits in
        a burst of datagrams.

        `ageing` takes the place of the setting, if it is given.
        """
        if not audience.unsent.count:
            return []
        ageing = ageing or self._ageing
        return self.split_into_pushes(
            audience.pending(self.replica.withheld, worst, now, ageing, keyed), now, ageing
        )

    def split_into_pushes(self, listed: Entries, now: int, ageing: int) -> list[Entries]:
        """Cut a list of pending updates into parts, and give each the number of its push."""
        parts = self._parts(listed, now, ageing)
        for part in parts:
            self.number += 1
            part.number = self.number
        return parts

    def retransmission(
        self, audience: PeerGroup, acked: int, after: int, upto: int, keyed: bool, made: int = 0
    ) -> list[Entries]:
        """What `PeerGroup.retransmission` lists, in at least one part. Each has the number of the
        last push that it makes up for.

        Parts end where pushes did, so that the loss of one is noticed too. What exceeds a burst,
        with the parts that were `made` before, stays missing and is asked for again. A single push
        may take more room than it did; only the last of its parts then closes the gap.
        """
        parts = self._parts(
            audience.retransmission(self.replica.withheld, acked, after, upto, keyed), 0, 0
        ) or [new_entries(0)]
        middle = audience.middle_push(after, upto) if len(parts) > 1 else 0
        if middle:
            parts = self.retransmission(audience, acked, after, middle, keyed, made)
            if made + len(parts) < self._burst:
                parts += self.retransmission(
                    audience, acked, middle, upto, keyed, made + len(parts)
                )
            return parts
        for part in parts:
            part.number = after
        part.number = upto
        return parts

    def _parts(self, listed: Entries, now: int, ageing: int) -> list[Entries]:
        """A list in parts that fit a datagram each.

        What exceeds a burst is left out, the least urgent first if there is `ageing`.
        """
        parts: list[Entries] = []
        if not listed.count:
            return parts
        budget, known = self._budget, self.replica.roster_size
        if not listed.keyed:
            update_log.assign_ranks(listed, self.replica.present(), known)
            budget -= update_log.max_rank_overhead(known)
        room = self._burst * budget
        if self._burst_grows:  # a slow line is protected by its throttle
            room = max(room, known * BYTES_PER_ORIGIN)
        if listed.size > room:
            update_log.trim_to_budget(
                listed,
                update_log.classify_entries(listed, self.replica.values, now, ageing)
                if ageing
                else zero_row(listed.count),
                room,
            )
        begin = 0
        while begin < listed.count:
            part = update_log.take_part(listed, begin, budget)
            parts.append(part)
            begin += part.count
        return parts

    def build_pushes(self, parts: list[Entries], link: int, since: int) -> list[Push]:
        """The pushes that tell one link of `parts`, without what came over it; there may be none.

        The first one follows push `since`.
        """
        pushes: list[Push] = []
        last = None
        for part in parts:
            rest = part.without(link)
            if rest.count:
                if last is not None:
                    pushes.append(self._push(last, last.number, since))
                    since = last.number
                last = rest
        if last is not None:
            # It also stands for later parts that the link is spared.
            pushes.append(self._push(last, part.number, since))
        return pushes

    def empty_push(self, number: int, since: int) -> Push:
        """A push that tells nothing."""
        return self._push(_NOTHING, number, since)

    def _push(self, told: Entries, number: int, since: int) -> Push:
        push = new_push(self.replica.key, self.replica.roster_checksum, told)
        push.number, push.since = number, since
        push.size += (
            PUSH_HEADER_BYTES
            + varint_size(number)
            + varint_size(number - since)
            + varint_size(push.entries.count)
        )
        return push

    def mark_sent(self, parts: list[Entries], audience: PeerGroup | None) -> None:
        """Note that an audience was told of `parts`. Without an audience there are none."""
        if parts and audience is not None:
            audience.mark_sent(parts)

    def mark_all_sent(self) -> None:
        """Note that everything known was told."""
        for audience in self.replica.audiences:
            audience.mark_all_known()

    def start_child_log(self) -> PeerGroup:
        """There are children, or may soon be.

        They compare what was before, so they have to be told only what is new from here on.
        """
        if self.children is None:
            self.children = self.replica.audience()
        return self.children

    def stop_child_log(self) -> None:
        """There are no children.

        Most nodes of a tree have none, and need not log what their parent tells them.
        """
        if self.children is not None:
            self.replica.audiences.remove(self.children)
            self.children = None

    def promote_child(self, link: int) -> None:
        """The peer of a link becomes the parent."""
        self.parent = self.parent or self.replica.audience()
        if self.children is None:  # both sides are comparing what was before
            self.parent.mark_all_known()
        else:
            self.parent.split_from(self.children, link)

    def requeue_critical(self, delta: Delta, audience: PeerGroup | None, now: int) -> None:
        """Queue the critical updates of an outgoing delta for a push to its recipient."""
        if audience is None:
            return
        values = self.replica.values
        time = values.time(now)
        for offset in range(delta.count):
            slot = delta.start + offset
            version = delta.row[offset]
            base = delta.since[offset] & ~REQUEST_FLAG
            is_update = 0 < base < version < REQUEST_FLAG
            if is_update and values.weigh(slot, base, version, time, NEVER)[0] == Priority.CRITICAL:
                audience.vacate(slot, 0)  # a queued update would assume that the delta has arrived
                audience.log_published(slot, base)

    def set_source(self, delta: Delta, link: int, teller: PeerGroup | None) -> None:
        """Note over which link the news of a delta came, and from which audience of one."""
        for audience in self.replica.audiences:
            audience.set_source(delta.row, delta.start, link, audience is teller)


class Link:
    """One link of a tree, and how far pushes have gone over it each way. All times are in ns."""

    def __init__(self, index: int, peer: Peer, key: int, sent: int, now: int, got: int = 0) -> None:
        self.index = index  # names the link as a source of news
        self.peer = peer
        self.key = key
        self.checksum = -1  # of the peer's roster, once a push has come
        self.begun_at = now
        self.round_trip = 0  # 0 before the first answer
        self.lossy_until = 0
        self.compared = False  # whether both sides have compared what they knew before the link

        # Received
        self.got = got  # 1 more than the push up to which all have come; 0 before the first
        self.latest = 0  # the highest number that has come
        self.received_at = now
        self.has_gap = False
        # The numbers of the pushes that came after the gap, by their `since`.
        self.ahead: dict[int, int] = {}
        self.gap_at = 0  # when the gap opened
        self.asked_at = 0  # when the peer was last told of it
        # Whether the peer asked for an acknowledgement during a gap, and gets another when that
        # closes.
        self.owes_ack = False

        # Sent
        self.sent = sent  # the number of the last push
        self.sent_at = now
        self.wants_ack = False  # whether that push asks for an acknowledgement
        self.acked = sent  # the peer has all pushes up to this one

        self.throttle: Throttle | None = None  # while one side has a slow line
        # The peer alone, if the link has a throttle or a pace.
        self.audience: PeerGroup | None = None

        # Only where one side has a data budget; see data_budget.py
        self.pace = 0
        self.flushed_at = 0  # when all that was new was last pushed
        self.probed_at = 0
        self.digested = False  # whether a comparison got as far as a digest
        self.alarms = TokenBucket(LINK_ALARM_BURST)  # for pushes that do not wait for the pace
        self.alarm = 0  # the number of the last such push
        self.backoff = Backoff(SECOND)  # for whatever gets no answer

    def is_new(self) -> bool:
        """Whether the peer has answered, but not all was compared that both knew before."""
        return self.got > 0 and not self.compared

    def note_push(self, push: Push, now: int) -> bool:
        """Note what the header of a push says about the peer.

        Returns whether it is the latest push so far.
        """
        if push.got and not self.round_trip:  # the first answer comes at once
            self.round_trip = max(1, now - self.begun_at)
        self.checksum, self.received_at = push.checksum, now
        is_latest, self.latest = push.number > self.latest, max(push.number, self.latest)
        return is_latest

    def missing(self) -> int:
        """Which pushes after `got` have not come though later ones have: a bit for each, the lowest
        for the first.
        """
        if not self.got or not self.ahead:
            return 0
        got, came, latest, one = self.got - 1, 0, 0, 1
        for since, number in self.ahead.items():
            came |= (one << min(number - got, _MOST_MISSING)) - (
                one << min(since - got, _MOST_MISSING)
            )
            latest = max(latest, since)
        return ~came & ((one << min(latest - got, _MOST_MISSING)) - 1)

    def begin(self, number: int) -> None:
        """Count from push `number` on."""
        self.got = number + 1
        self.ahead.clear()
        self.has_gap = False
        self.compared = self.digested = False  # what came meanwhile was not told here

    def mark_received(self, since: int, number: int, now: int) -> bool:
        """Note that the numbers after `since` up to `number` have come now.

        Returns whether all before them have, too.
        """
        if not self.got:
            return False
        if since >= self.got:
            self.gap_at, self.has_gap = self.gap_at if self.has_gap else now, True
            if len(self.ahead) < MAX_OUT_OF_ORDER:
                self.ahead[since] = max(number, self.ahead.get(since, 0))
            return False
        self.got = max(self.got, number + 1)
        while self.has_gap and (first := min(self.ahead)) < self.got:
            self.got = max(self.got, self.ahead.pop(first) + 1)
            self.has_gap = bool(self.ahead)
        return True


IDLE_PULSE_PERIODS = 4  # periods between two pulses of a root without news
PARENT_TIMEOUT_PERIODS = 2  # periods that a pulse may be late until a node looks for another parent
ROOT_TIMEOUT_PERIODS = 6  # periods that it may be late until a node gives its root up
SLACK_DIVISOR = 32  # into so many parts a period is cut; news should arrive at least one part early
# Into so many parts a period is cut; children tell their news at most one part earlier because some
# came late.
MAX_SLACK_DIVISOR = 8
NEW_ROOT_PERIODS = 60  # periods in which the pulses of a new root with a data budget come quickly
NO_FREE_LINK_HOPS = 127  # hop count that a node without a free link tells others
# The largest key, so that even nodes of earlier releases prefer any other root.
NO_ROOT = 0xFFFFFFFF
# C integers, once compiled.
_REST, _EXPIRY, _FULL = IDLE_PULSE_PERIODS, ROOT_TIMEOUT_PERIODS, NO_FREE_LINK_HOPS


class Heartbeat:
    """What one node knows of the root: its newest `pulse`, and when that arrived (ns).

    The next one is due after a `period`, which is longer for a node with a data budget; see
    data_budget.py.
    """

    def __init__(self, replica: Replica, period: int) -> None:
        self.pulse = Pulse(replica.key, 0, 0)
        self.pulse_at = 0
        self.declines = False
        self.grace = 0  # how much longer than usual a pulse may take, because lines are slow
        self._replica = replica
        self.period = self._round = period
        self._number = 0  # of the last pulse of its own
        self._had_news = False
        self._led_at = 0  # when the node became the root
        self._expired: dict[int, int] = {}  # the last pulse of each root that fell silent
        self._lead = 0  # how long (ns) before a pulse the parent wants to be told
        # How much earlier than expected children should tell this node, because delays vary.
        self._slack = 0

    def decline(self, declines: bool) -> None:
        """Refuse to be the root, or stop refusing.

        A node that declines follows any other root, and offers a pulse that nobody follows.
        """
        if declines != self.declines and self.pulse.root in (self._replica.key, NO_ROOT):
            self.pulse = (
                Pulse(NO_ROOT, 0, 0) if declines else Pulse(self._replica.key, self._number, 0)
            )
        self.declines = declines

    def is_root(self) -> bool:
        """Whether the node itself is the root."""
        return self.pulse.root == self._replica.key

    def check_root(self, departed: Container[int], now: int) -> bool:
        """Become the root if the present one has departed or was silent for too long.

        Returns whether the node is the root.
        """
        former, own = self.pulse, self._replica.key
        if former.root != own and (
            former.root in departed or self.lateness(now) > _EXPIRY * self.period
        ):
            known = self._replica.known
            self._expired = {
                root: number for root, number in self._expired.items() if known(root) is not None
            }
            self._expired[former.root] = former.number
            self.pulse, self._lead = (
                Pulse(NO_ROOT, 0, 0) if self.declines else Pulse(own, self._number, 0),
                0,
            )
            self._led_at = now
        return self.pulse.root == own

    def beat(self, has_news: bool, now: int) -> bool:
        """Send a pulse if it is time for one. Returns whether there is a new one.

        A root with a data budget begins with quick ones, because a tree grows together with its
        pulses.
        """
        self._led_at = self._led_at or now
        age = now - self._led_at
        if self._is_slow() and now - self.pulse_at < min(
            self.period - self._round // 2,
            age // (4 if age < NEW_ROOT_PERIODS * self._round else 2),
        ):
            return False
        if not (
            has_news
            or self.pulse.busy
            or self._is_slow()
            or now - self.pulse_at > (_REST - 1) * self.period
        ):
            return False
        self._number += 1
        self.pulse = Pulse(
            self._replica.key,
            self._number,
            0,
            has_news and self._had_news,
            self._lead_of_children(),
        )
        self._had_news, self.pulse_at = has_news, now
        return True

    def follow(self, pulse: Pulse, round_trip: int, now: int) -> None:
        """Take a pulse that has come from the parent, to whom a datagram and back takes
        `round_trip` ns.
        """
        self._lead = decode_age(pulse.lead) + max(round_trip * 2, self._round // SLACK_DIVISOR)
        self.pulse = Pulse(
            pulse.root,
            pulse.number,
            min(pulse.hops + 1, _FULL - 1),
            pulse.busy,
            self._lead_of_children(),
        )
        self.pulse_at = now

    def _lead_of_children(self) -> int:
        """How long before a pulse this node wants to be told, as a code.

        That some news were late matters less with every pulse.
        """
        self._slack -= self._slack // 32
        return encode_age(self._lead + self._slack)

    def note_child_news(self, now: int) -> None:
        """Note that a child has pushed news.

        If this node has just had its own turn, children must push earlier.
        """
        late, most = now + self.period - self.next_turn(now), self._round // MAX_SLACK_DIVISOR
        if late < most:
            self._slack = min(self._slack + late, most)

    def lateness(self, now: int) -> int:
        """For how long the next pulse has been due (ns), below 0 if it is not due yet."""
        return (
            now
            - self.pulse_at
            - self.grace
            - (1 if self.pulse.busy or self._is_slow() else _REST) * self.period
        )

    def is_overdue(self, now: int) -> bool:
        """Whether the pulse is so late that the node should look for another parent."""
        return self.lateness(now) > PARENT_TIMEOUT_PERIODS * self.period

    def is_better(
        self, theirs: Pulse, has_parent: bool, departed: Container[int], now: int
    ) -> bool:
        """Whether to follow a pulse that did not come from the parent."""
        own = self.pulse
        if self.declines and theirs.root == self._replica.key:
            return False  # the pulse is one of this node's own, from before it stepped down
        if (
            theirs.root == NO_ROOT
            or theirs.root in departed
            or theirs.number <= self._expired.get(theirs.root, -1)
        ):
            return False
        if theirs.root != own.root:
            return self.precedes(theirs.root, own.root)
        if theirs.number == own.number:  # those further down have the same pulse, with more hops
            if has_parent:
                return theirs.hops + 1 < own.hops
            # Else two would follow each other for long.
            return theirs.hops < own.hops or (theirs.hops == own.hops and not self._is_slow())
        if theirs.number < own.number:
            return False
        return theirs.hops + 1 < own.hops or not has_parent or self.is_overdue(now)

    def _is_slow(self) -> bool:
        return self.period > self._round

    def precedes(self, root: int, other: int) -> bool:
        """Whether a root is to be preferred to another one."""
        if other == NO_ROOT:
            return root != NO_ROOT
        return self._replica.rank(root) < self._replica.rank(other)

    def next_turn(self, after: int) -> int:
        """The next moment to tell the parent what is new: a little before the root's pulse, the
        sooner the further away the root is.
        """
        first = self.pulse_at - min(self._lead, self.period * 3 // 4)
        return first + ((after - first) // self.period + 1) * self.period
