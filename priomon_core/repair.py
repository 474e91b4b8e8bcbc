"""Anti-entropy: two nodes compare what they know, and each tells the other what it lacks.

**`scuttlebutt`** compares by digest and deltas both ways, after van Renesse et al., Efficient
Reconciliation and Flow Control for Anti-Entropy Protocols (LADIS 2008). A round is up to three
messages. A sends a digest of what it knows. B answers with a delta: news where it knows more,
requests where it knows less. A takes the news and sends what was requested. Any message can be lost
without harm: a delta is made from what the other side says it has, so the next exchange, with any
node, repairs the loss.

*Digests.* An entry of an explicit digest is a key and a version: 5 or 6 bytes. Once a node's set of
known origins has been stable for a few rounds it sends a positional digest: a checksum of the set,
then the versions alone in the order of the keys, mostly one byte each. A receiver that knows
another set answers with an explicit digest of its own, and the exchange goes on with the roles
swapped. A digest that exceeds the datagram limit is cut into intervals of the key space, each a
message by itself; past the burst limit the rest waits for the next rounds, which go on where this
one ended.

*Deltas.* A delta that exceeds the limit is cut likewise. Where even the burst limit is too small,
the least urgent entries wait: see `Values.shed`.

**`Repair`** costs next to nothing while little differs: hashes first, then the versions of the
parts that differ, after the trees of hashes of Demers et al., Epidemic Algorithms for Replicated
Database Maintenance (PODC 1987), two levels deep. A sends the hash of its row, 4 bytes. If B's is
another, B answers with the hashes of 2^b intervals of the key space, *buckets*, of some eight
origins each. A answers with the versions that it knows in the buckets that differ. B takes these
for a digest, in which everything else is equal, and from there on it is scuttlebutt. Each message
may be lost.

What has just changed is still on its way, and a comparison would find differences that need no
repair. So nodes compare in a *lull*: when nothing has changed for two rounds, on both sides. If
updates keep coming and there is no lull, each node now and then starts a *firm* comparison, which
takes place in any case. While new origins come it does so more often, but not so often that the
digests, which then carry keys, take more than a datagram per round. With few origins the hashes of
buckets would take more room than a digest, so a digest is sent at once. If most buckets differ and
the answer exceeds a datagram, scuttlebutt's digest in parts replaces it.

**`Transfer`** fetches from a peer that knows many more origins, portion by portion, each as soon as
half of the last one has come. So a newcomer learns a large cluster within a few round trips. The
answers pace the transfer, as acknowledgements pace TCP: over a thin line they come more slowly, and
no queue is flooded. What was lost is asked for again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from priomon_core import table
from priomon_core.config import NEVER, NO_LIMIT, SECOND, GossipSettings
from priomon_core.identity import KEY_BITS, KEY_BYTES
from priomon_core.messages import (
    DELTA_HEADER_BYTES,
    DIGEST_HEADER_BYTES,
    Buckets,
    Delta,
    Digest,
    Message,
    Pulse,
    Selection,
    Summary,
    buckets_size,
    new_delta,
    selection_size,
)
from priomon_core.replica import Replica
from priomon_core.strategy import Peer, Strategy
from priomon_core.table import (
    REQUEST_FLAG,
    Row,
    answer_digest,
    copy_versions,
    digest_end,
    serve_requests,
    uninitialized_row,
    varint_size,
    zero_row,
)

INTERVAL_BYTES = 2 * KEY_BYTES  # bytes for the interval of keys that a digest covers
COUNT_BYTES = 2  # bytes of a number of entries that fit a datagram
# Bytes that a cut may leave empty at the end of a datagram, where others follow.
MAX_SLACK_BYTES = 100
MAX_SKIPPED_ROUNDS = 3  # in a row, while the line has no room; a round is also a probe
# On a slow line, only every fourth delta lets updates that have waited compete with critical ones.
AGED_EVERY = 4


class Scuttlebutt(Strategy):
    """See the top of this file."""

    adapts_rate = True

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self._limit, self._settling = settings.datagram_limit, settings.settling
        self._cursor = 0  # where the next digest that does not fit begins
        self._turn = 0  # the entry from which the next delta that does not fit is filled
        self._stable_roster = replica.roster
        self._stable_rounds = 0  # for which the roster has not changed
        self._shrank = False  # whether its last change made it smaller
        self.is_shared = False
        """Whether a neighbour is known to have the same roster.

        Its order may then name origins though it is not stable yet.
        """
        self._partners: Sequence[Peer] = ()  # of the present round
        self._skipped_rounds = 0
        self._shed_count = 0

    def seeks(self, now: int) -> bool:
        """See `Strategy.seeks`. A node whose line is full skips a few rounds."""
        is_full = self.congestion.is_active and not self.congestion.has_room(None, now)
        if is_full and self._skipped_rounds < MAX_SKIPPED_ROUNDS:
            self._skipped_rounds += 1
            return False
        self._skipped_rounds = 0
        return True

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Send a digest to each peer."""
        self.watch_roster()
        self._partners = peers
        self.send_digest(peers)

    def watch_roster(self) -> None:
        """Count the rounds for which the roster has been stable, and note whether origins came or
        went when it changed.
        """
        known, checksum = self.replica.roster_size, self.replica.roster_checksum
        if known == self._stable_roster[0] and checksum == self._stable_roster[1]:
            self._stable_rounds += 1
        else:
            self._shrank = known < self._stable_roster[0]
            self._stable_roster, self._stable_rounds = (known, checksum), 0

    def is_stable(self) -> bool:
        """Whether the roster has been stable for long enough that its order may name origins."""
        return self._stable_rounds >= self._settling

    def send_digest(self, peers: Sequence[Peer]) -> None:
        """Tell each peer which versions are known."""
        digest = self._digest(0, self.replica.versions.length, self.is_shared or self.is_stable())
        digests = (digest,) if digest.size <= self._limit else self._parts(digest)
        for digest in digests:
            for peer in peers:
                self.outbox.append((peer, digest))

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Answer a digest, or take a delta and serve its requests; a delta for another generation
        of this node is dropped.

        Nodes of all strategies understand digests and deltas, so any message of another strategy is
        answered with a digest.
        """
        if self.replica.roster_size == 1:
            self.congestion.note_joining(now)
        if isinstance(message, Digest):
            self._answer(message, source, now)
        elif isinstance(message, Delta):
            self._take(message, source, now)
        else:
            self.send_digest((source,))

    def greet(self, peer: Peer, now: int) -> None:
        """See `Strategy.greet`: send a digest."""
        self.send_digest((peer,))

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """See `Strategy.request`: send a delta that says nothing but which versions are held."""
        replica = self.replica
        row = zero_row(replica.versions.length)
        requests = size = 0
        for slot in slots:
            row[slot] = replica.versions[slot] | REQUEST_FLAG
            requests += 1
            size += varint_size(replica.versions[slot])
        self.send(
            new_delta(replica.key, key, 0, len(row), row, row, 0, 0, requests, size), peer, now
        )

    def _digest(self, start: int, count: int, positional: bool) -> Digest:
        """What the node knows of an interval, in one message, even if it exceeds a datagram."""
        replica = self.replica
        whole = count == replica.versions.length
        row = uninitialized_row(count)
        known, size = copy_versions(
            replica.present() if whole else replica.present_in(start, count), row
        )
        size += (
            DIGEST_HEADER_BYTES
            + varint_size(known)
            + (KEY_BYTES if positional else KEY_BYTES * known)
            + (0 if whole else INTERVAL_BYTES)
        )
        roster = (
            None if not positional else replica.roster if whole else replica.roster_of(start, count)
        )
        return Digest(replica.key, start, count, row, roster, size)

    def _parts(self, digest: Digest) -> list[Digest]:
        """A digest that exceeds a datagram as several that do not: as many as the burst limit
        allows, from the cursor on.
        """
        positional = digest.roster is not None
        budget = (
            self._limit
            - DIGEST_HEADER_BYTES
            - COUNT_BYTES
            - INTERVAL_BYTES
            - (KEY_BYTES if positional else 0)
        )
        start, stop = digest.start, digest.start + digest.count
        whole = digest.count == self.replica.versions.length
        begin = at = self._cursor if whole and self._cursor < stop else start
        versions = self.replica.present()
        parts: list[Digest] = []
        burst = 1 if self.congestion.is_active and self.congestion.rate else self.settings.burst
        while len(parts) < burst:
            end = begin if at < begin else stop
            end = digest_end(versions, at, end, 0 if positional else KEY_BYTES, budget)
            parts.append(self._digest(at, end - at, positional))
            at = end if end < stop else start
            if at == begin:
                break
        if whole:
            self._cursor = at
        return parts

    def _answer(self, digest: Digest, source: Peer, now: int) -> None:
        replica = self.replica
        start, count, theirs = digest.start, digest.count, digest.versions
        whole = count == replica.versions.length
        if digest.roster is not None and digest.roster != (
            replica.roster if whole else replica.roster_of(start, count)
        ):
            theirs = None
        if theirs is None:
            mine = self._digest(start, count, positional=False)
            self.outbox += [
                (source, part)
                for part in ((mine,) if mine.size <= self._limit else self._parts(mine))
            ]
            return
        row = uninitialized_row(count)
        news, introductions, requests, size = answer_digest(
            replica.interval(start, count), theirs, row
        )
        if news or requests:
            news -= introductions
            draft = new_delta(
                replica.key,
                digest.sender,
                start,
                count,
                row,
                theirs,
                introductions,
                news,
                requests,
                size,
            )
            self.send(draft, source, now)

    def _take(self, delta: Delta, source: Peer, now: int) -> None:
        replica = self.replica
        if delta.recipient != replica.key:
            return
        if delta.introductions or delta.news:
            replica.learn(delta, now)
        if not delta.requests:
            return
        # This answers the digest of an earlier round.
        # While the roster changes, it may also answer a digest that was itself an answer.
        if self._partners and source not in self._partners and self.is_stable():
            self.congestion.note_trouble(now)
        start, count = delta.start, delta.count
        row = uninitialized_row(count)
        news, introductions, size = serve_requests(replica.interval(start, count), delta.row, row)
        if news:
            news -= introductions
            draft = new_delta(
                replica.key,
                delta.sender,
                start,
                count,
                row,
                delta.row,
                introductions,
                news,
                0,
                size,
            )
            self.send(draft, source, now)

    def send(self, draft: Delta, peer: Peer, now: int) -> None:
        """Send a delta, in parts if it exceeds a datagram.

        Its size is so far that of its versions.
        """
        if not self.replica.drop_withheld(draft):
            return
        if self.congestion.is_active and (room := self.congestion.room_for(peer, now)) < NO_LIMIT:
            self._send_within(draft, peer, room, now)
            return
        uniform = self.replica.values.uniform
        if uniform is not None:
            introductions, news, requests = draft.introductions, draft.news, draft.requests
            changes, excess = uniform
            draft.size += (
                (introductions + news) * (KEY_BYTES + changes)
                + introductions * excess
                + requests * KEY_BYTES
            )
            draft.size += _delta_header(introductions, news, requests)
            if draft.size <= self._limit:
                self.outbox.append((peer, draft))
                return
        parts = self._cut(draft)
        if parts[-1].start + parts[-1].count < draft.start + draft.count:
            self._shed(draft, now)
            parts = self._cut(draft)
        self.outbox += [(peer, part) for part in parts]

    def _send_within(self, draft: Delta, peer: Peer, room: int, now: int) -> None:
        """Send the most urgent entries of a delta over a slow line, in about `room` bytes."""
        values = self.replica.values
        largest_entry = (
            16 + 4 * values.metrics + (max(values.introduction) if draft.introductions else 0)
        )
        budget = min(max(room, 2 * largest_entry), self._burst_budget())
        _, wanted, _, _, _ = values.cut(draft.row, draft.since, 0, draft.start, NO_LIMIT)
        if wanted > budget:
            self._shed_count += 1
            ageing = self.settings.ageing if self._shed_count % AGED_EVERY == 0 else NEVER
            values.shed(
                draft.row, draft.since, draft.start, self._turn % draft.count, budget, now, ageing
            )
            self._turn += draft.count // 3 + 1
            # About one such delta goes per second.
            self.congestion.note_backlog(draft.recipient, wanted * SECOND // budget, now)
        self.outbox += [(peer, part) for part in self._cut(draft)]

    def _burst_budget(self) -> int:
        """Return the bytes of entries that surely fit in a burst of datagrams."""
        return (
            self.settings.burst * (self._limit - DELTA_HEADER_BYTES - 3 * COUNT_BYTES)
            - (self.settings.burst - 1) * MAX_SLACK_BYTES
        )

    def _cut(self, draft: Delta) -> list[Delta]:
        """A delta as parts that fit a datagram each, at most as many as the burst limit allows."""
        values = self.replica.values
        budget = self._limit - DELTA_HEADER_BYTES - 3 * COUNT_BYTES
        parts: list[Delta] = []
        begin = 0
        while begin < draft.count and len(parts) < self.settings.burst:
            end, size, introductions, news, requests = values.cut(
                draft.row, draft.since, begin, draft.start, budget
            )
            row, since = draft.row, draft.since
            if end - begin < draft.count:
                row, since = row.part(begin, end - begin), since.part(begin, end - begin)
            size += _delta_header(introductions, news, requests)
            start, count = draft.start + begin, end - begin
            parts.append(
                new_delta(
                    draft.sender,
                    draft.recipient,
                    start,
                    count,
                    row,
                    since,
                    introductions,
                    news,
                    requests,
                    size,
                )
            )
            begin = end
        return parts

    def _shed(self, draft: Delta, now: int) -> None:
        """Empty the least urgent entries of a delta's row until the rest fits the burst limit."""
        budget = self._burst_budget()
        turn = self._turn % draft.count
        self.replica.values.shed(
            draft.row, draft.since, draft.start, turn, budget, now, self.settings.ageing
        )
        self._turn += draft.count // 3 + 1


def _delta_header(introductions: int, news: int, requests: int) -> int:
    """Bytes before the entries of a delta; the counts are below 2^21, and written out because every
    message needs them.
    """
    counts = (
        (introductions > 127)
        + (news > 127)
        + (requests > 127)
        + (introductions > 16383)
        + (news > 16383)
        + (requests > 16383)
    )
    return DELTA_HEADER_BYTES + 3 + counts


ORIGINS_PER_BUCKET = 8
# Bytes of an origin in a digest with keys, while versions are below 128.
DIGEST_ENTRY_BYTES = KEY_BYTES + 1
LULL_ROUNDS = 2  # rounds without a change, about what an update needs to get around


class Repair(Scuttlebutt):
    """See the top of this file. `due` says in which rounds to `compare`."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.firm = True  # whether the last comparison that was due has to take place in any case
        self._transfer = Transfer(replica, settings.burst, settings.period)
        self._fetches = False  # whether it has anything to do
        self.every = settings.repair  # rounds between two such comparisons
        self._quiet = 0  # rounds in a row in which nothing changed
        self._rounds = 0  # since all was compared
        self._seen = 0  # what `changes` was in the last round

    def due(self, alone: bool) -> bool:
        """Whether to compare in this round: in a lull, while new origins come, every `repair`
        rounds, or always if `alone`.
        """
        self.watch_roster()
        seen, self._seen = self._seen, self.changes()
        self._quiet = self._quiet + 1 if self._seen == seen and self._stable_rounds else 0
        self._rounds += 1
        growing = not (self.is_stable() or self._shrank)
        # Of a digest with keys.
        datagrams = 1 + self.replica.roster_size * DIGEST_ENTRY_BYTES // self._limit
        self.firm = alone or self._rounds >= (datagrams if growing else self.every)
        if self.firm:
            self._rounds = 0
        return self.firm or self._quiet >= LULL_ROUNDS

    def changes(self) -> int:
        """How many updates the node has taken or published: equal if nothing has changed but who is
        known.
        """
        published: int = self.replica.versions.cells[self.replica.own]
        return self.replica.useful + published

    def compare(
        self, peer: Peer, firm: bool, pulse: Pulse | None = None, asks: bool = False
    ) -> None:
        """Send the hash of what is known."""
        self.outbox.append(
            (peer, Summary(self.replica.key, self.replica.checksum(), pulse, asks, firm))
        )

    def exchange(self, peer: Peer) -> None:
        """Compare with a peer that knows other origins: hashes would only tell that."""
        count = self.replica.versions.length
        digest = self._digest(0, count, self.replica.roster_size < self._transfer.portion)
        self.outbox += [
            (peer, part)
            for part in ((digest,) if digest.size <= self._limit else self._parts(digest))
        ]

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Take the next step of a comparison."""
        if isinstance(message, Summary):
            self._compare(message, source)
        elif isinstance(message, Buckets):
            self._select(message, source)
        elif isinstance(message, Selection):
            self._match(message, source, now)
        else:
            Scuttlebutt.receive(self, message, source, now)
            if isinstance(message, Delta) and message.introductions:
                self.fetch(message.introductions if source == self._transfer.peer else 0, now)

    def send(self, draft: Delta, peer: Peer, now: int) -> None:
        """See `Scuttlebutt.send`. Requests for many unknown origins leave in portions."""
        if draft.requests > self._transfer.portion:
            self._transfer.postpone(draft, peer, now)
            self._fetches = True
            self.fetch(0, now)
        Scuttlebutt.send(self, draft, peer, now)

    def fetch(self, came: int, now: int) -> None:
        """Ask for the next portion of what a peer knows and this node lacks, if it is time for
        that.
        """
        if not self._fetches:
            return
        slots = self._transfer.next(came, now)
        self._fetches = bool(self._transfer.lacking)
        if slots:
            self.request(slots, self._transfer.peer, self._transfer.key, now)

    def _compare(self, summary: Summary, source: Peer) -> None:
        if summary.checksum is None:
            return
        own = self.replica.checksum()
        if own != summary.checksum and (
            summary.firm or (self.changes() == self._seen and self._quiet >= LULL_ROUNDS)
        ):
            self._send_buckets(source)
        elif summary.firm:
            self.compare(source, firm=False)

    def _send_buckets(self, peer: Peer) -> None:
        known = self.replica.roster_size
        bits = max((known // ORIGINS_PER_BUCKET).bit_length(), 1)
        while (size := buckets_size(bits)) > self._limit:
            bits -= 1
        if size > known:
            self.send_digest((peer,))
        else:
            self.outbox.append((peer, Buckets(self.replica.key, bits, self._sums(bits))))

    def _sums(self, bits: int) -> Row:
        sums = zero_row(1 << bits)
        table.hash_buckets(self.replica.present(), self.replica.values.keys, KEY_BITS - bits, sums)
        return sums

    def _select(self, theirs: Buckets, peer: Peer) -> None:
        """Send the versions known in the buckets that differ."""
        replica, bits = self.replica, theirs.bits
        if replica.roster_size < 2 << bits:  # the peer knows more than twice as many: fetch them
            self.outbox.append((peer, self._digest(0, replica.versions.length, True)))
            return
        marks = zero_row(1 << bits)
        differing = table.mark_differences(self._sums(bits), theirs.sums, marks)
        row = uninitialized_row(replica.versions.length)
        known, size = table.copy_marked(
            replica.present(), replica.values.keys, KEY_BITS - bits, marks, row
        )
        positional = self.is_shared or self.is_stable()
        size = selection_size(bits, known, size, positional)
        if size > self._limit or not differing:
            self.send_digest((peer,))
        else:
            roster = replica.roster if positional else None
            self.outbox.append(
                (peer, Selection(replica.key, bits, marks, row, known, roster, size))
            )

    def _match(self, selection: Selection, peer: Peer, now: int) -> None:
        """Answer a selection like a digest in which everything outside its buckets is equal."""
        replica, row = self.replica, selection.row
        count = replica.versions.length
        if row is None or (selection.roster is not None and selection.roster != replica.roster):
            self._answer(
                Digest(selection.sender, 0, count, None, selection.roster, selection.size),
                peer,
                now,
            )
            return
        theirs = uninitialized_row(count)
        copy_versions(row, theirs)
        table.fill_unmarked(
            replica.versions,
            theirs,
            replica.values.keys,
            KEY_BITS - selection.bits,
            selection.marks,
        )
        self._answer(Digest(selection.sender, 0, count, theirs, None, selection.size), peer, now)


ORIGINS_PER_DATAGRAM = 16  # origins for each datagram of a burst
# Into so many parts a period is cut; what has not come after one of them was lost.
RETRIES_PER_PERIOD = 4
# Periods in which nothing has come, after which the rest is given up: the peer is gone, or has
# forgotten it.
TRANSFER_TIMEOUT_PERIODS = 5


class Transfer:
    """The origins that `peer`, the node `key`, knows and this node lacks: by their keys, each with
    the time when it was asked for last.
    """

    def __init__(self, replica: Replica, burst: int, period: int) -> None:
        self.peer: Peer | None = None
        self.key = 0
        self._replica = replica
        self.portion = ORIGINS_PER_DATAGRAM * burst
        self._period = period
        self._patience = period // RETRIES_PER_PERIOD
        self.lacking: dict[int, int] = {}
        self._due = 0  # introductions until the next portion is asked for
        self._asked_at = 0
        self._came_at = 0

    def postpone(self, draft: Delta, peer: Peer, now: int) -> None:
        """Take the requests for unknown origins out of a delta, and fetch these origins from its
        recipient.
        """
        taken = zero_row(draft.count)
        count = table.extract_requests(draft.row, taken)
        draft.requests -= count
        draft.size -= count  # each names version 0, which takes a byte
        if peer != self.peer:
            self.peer, self.key, self._due = peer, draft.recipient, 0
            self.lacking.clear()
        self._came_at = now
        keys, long_ago = self._replica.values.keys, now - self._patience
        for i in taken.part(0, count):
            self.lacking.setdefault(keys[draft.start + i], long_ago)

    def next(self, came: int, now: int) -> list[int]:
        """The slots to ask for now that so many introductions more have come; none while enough are
        under way.
        """
        self._due -= came
        self._came_at = now if came else self._came_at
        if not self.lacking:
            return []
        if now - self._came_at > TRANSFER_TIMEOUT_PERIODS * self._period:
            self.lacking.clear()
        if not self.lacking or (self._due > 0 and now - self._asked_at < self._patience):
            return []
        return self._portion(now)

    def _portion(self, now: int) -> list[int]:
        find, versions = self._replica.values.find, self._replica.versions
        slots = {
            key: slot
            for key in self.lacking
            if (slot := find(key)) is not None and not versions[slot]
        }
        self.lacking = {key: self.lacking[key] for key in slots}
        asked = list(
            islice(
                (key for key, at in self.lacking.items() if now - at >= self._patience),
                self.portion,
            )
        )
        self.lacking |= dict.fromkeys(asked, now)
        self._due, self._asked_at = len(asked) // 2, now
        return sorted(slots[key] for key in asked)
