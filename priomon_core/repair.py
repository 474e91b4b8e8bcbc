"""Anti-entropy: two nodes compare what they know, and each sends what the other lacks.

`Scuttlebutt` exchanges digests and deltas, after van Renesse et al., "Efficient Reconciliation and
Flow Control for Anti-Entropy Protocols" (LADIS 2008). A round has up to three messages. A sends a
digest of its versions. B answers with a delta, which has updates where B knows more and requests
where it knows less. A applies the updates and serves the requests. Any message may be lost: a delta
is built from what the other side says it has, so the next exchange with any node repairs the loss.

An entry of an *explicit* digest is a key and a version, 5 or 6 bytes. Once a node's roster (its set
of known origins) has been stable for a few rounds, it sends a *positional* digest instead: a
checksum of the roster, then only the versions in key order, usually one byte each. A receiver with
a different roster answers with its own explicit digest, and the exchange continues with the roles
swapped.

A digest or delta that exceeds the datagram limit is split into intervals of the key space, each a
message of its own. A digest that also exceeds the burst limit continues in the next round. In a
delta that exceeds the burst limit, the least urgent entries are left for a later round; see
`Values.shed`.

`Repair` costs almost nothing while little differs. It uses a two-level hash tree, after Demers et
al., "Epidemic Algorithms for Replicated Database Maintenance" (PODC 1987). A sends a 4-byte hash of
all its versions. If B's hash differs, B answers with the hashes of 2^b *buckets*, intervals of the
key space with about eight origins each. A answers with its versions in the buckets that differ. B
treats these as a digest whose other buckets match its own, and continues as above. A plain digest
replaces the buckets if there are few origins, or if most buckets differ.

Recent updates are still in flight, and would show up as differences that need no repair. So nodes
normally compare in a *lull*, when neither side has seen a change for two rounds. If there is no
lull, each node periodically starts a forced exchange. It does so more often while new
origins are arriving, but limits the explicit digests to an average of one datagram per round.

`Transfer` fetches origins in batches from a peer that knows many more. It requests a batch as soon
as half of the previous one has arrived, so a new node learns a large cluster in a few round trips.
The replies pace the transfer, as acknowledgements do in TCP, so it cannot flood a slow network
link. Lost origins are requested again.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from priomon_core.config import NEVER, NO_LIMIT, SECOND, GossipSettings
from priomon_core.state import table
from priomon_core.state.dense import DENSE_FORMAT, can_expand_selection
from priomon_core.state.identity import KEY_BITS, KEY_BYTES
from priomon_core.state.messages import (
    DELTA_HEADER_BYTES,
    DIGEST_HEADER_BYTES,
    Buckets,
    Delta,
    Digest,
    Message,
    Selection,
    Summary,
    buckets_size,
    new_delta,
    selection_size,
)
from priomon_core.state.replica import Replica
from priomon_core.state.table import (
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
from priomon_core.strategy import Peer, Strategy

INTERVAL_BYTES = 2 * KEY_BYTES  # the interval of keys that a partial digest covers
COUNT_BYTES = 2  # the number of entries in a datagram
MAX_SLACK_BYTES = 100  # the most space that splitting may leave unused in a datagram
MAX_SKIPPED_ROUNDS = 3  # in a row on a saturated link; kept low because rounds are also probes
AGED_EVERY = 4  # on a slow link, waiting raises an update's priority only in every fourth delta


class Scuttlebutt(Strategy):
    """Plain anti-entropy: exchange digests and deltas with random peers in each round."""

    adapts_rate = True

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        # Whether a neighbour is known to have the same roster, which allows positional digests
        # even before the roster is stable.
        self._core_shares_roster = False
        self._limit = settings.datagram_limit
        self._settling = settings.settling
        self._cursor = 0  # the slot at which the next oversized digest starts
        self._shed_start = 0  # the entry from which the next oversized delta is filled
        self._shed_count = 0
        self._stable_roster = replica.roster
        self._stable_rounds = 0  # rounds since the roster last changed
        self._has_shrunk = False  # whether the roster's last change made it smaller
        self._partners: Sequence[Peer] = ()  # of the current round
        self._skipped_rounds = 0

    def needs_peers(self, now: int) -> bool:
        """Return whether to start an exchange. A node on a saturated link skips a few rounds."""
        congestion = self._core_congestion
        is_full = congestion.is_active and not congestion.has_room(None, now)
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
        """Count the rounds since the set of known nodes (roster) changed. Call once per round."""
        known = self.replica.roster_size
        checksum = self.replica.roster_checksum
        if known == self._stable_roster[0] and checksum == self._stable_roster[1]:
            self._stable_rounds += 1
        else:
            self._has_shrunk = known < self._stable_roster[0]
            self._stable_roster = (known, checksum)
            self._stable_rounds = 0

    def is_stable(self) -> bool:
        """Return whether the set of known nodes is stable enough for messages to omit node keys."""
        return self._stable_rounds >= self._settling

    def send_digest(self, peers: Sequence[Peer]) -> None:
        """Send each peer a digest: the version that this node has of every known node."""
        positional = self._core_shares_roster or self.is_stable()
        digest = self._build_digest(0, self.replica.versions.length, positional)
        for part in self._split_digest(digest):
            for peer in peers:
                self.outbox.append((peer, part))

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Answer a digest, or apply a delta and serve its requests.

        All strategies understand digests and deltas, so any other message is answered with a
        digest.
        """
        if isinstance(message, Digest):
            self._answer_digest(message, source, now)
        elif isinstance(message, Delta):
            self._receive_delta(message, source, now)
        else:
            self.send_digest((source,))

    def greet(self, peer: Peer, now: int) -> None:
        """Send a digest to a new peer."""
        self.send_digest((peer,))

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """Ask a peer for newer versions of the nodes whose replica indexes are in `slots`."""
        replica = self.replica
        row = zero_row(replica.versions.length)
        requests = 0
        size = 0
        for slot in slots:
            row[slot] = replica.versions[slot] | REQUEST_FLAG
            requests += 1
            size += varint_size(replica.versions[slot])
        draft = new_delta(replica.key, key, 0, len(row), row, row, 0, 0, requests, size)
        self.send(draft, peer, now)

    def _build_digest(self, start: int, count: int, positional: bool) -> Digest:
        """Return a digest of `count` versions from index `start` on, however large it is."""
        replica = self.replica
        is_whole = count == replica.versions.length
        row = uninitialized_row(count)
        versions = replica.present() if is_whole else replica.present_in(start, count)
        known, size = copy_versions(versions, row)
        size += DIGEST_HEADER_BYTES + varint_size(known)
        if not is_whole:
            size += INTERVAL_BYTES
        if not positional:
            return Digest(replica.key, start, count, row, None, size + KEY_BYTES * known)
        roster = replica.roster if is_whole else replica.roster_of(start, count)
        return Digest(replica.key, start, count, row, roster, size + KEY_BYTES)

    def _split_digest(self, digest: Digest) -> list[Digest]:
        """Split a digest into parts that fit a datagram, up to the burst limit.

        The parts of a whole digest start where those of the previous one ended, and wrap around.
        """
        if digest.size <= self._limit:
            return [digest]
        positional = digest.roster is not None
        budget = self._limit - DIGEST_HEADER_BYTES - COUNT_BYTES - INTERVAL_BYTES
        if positional:
            budget -= KEY_BYTES  # the roster's checksum
        start = digest.start
        stop = digest.start + digest.count
        is_whole = digest.count == self.replica.versions.length
        first = self._cursor if is_whole and self._cursor < stop else start
        versions = self.replica.present()
        congestion = self._core_congestion
        burst = 1 if congestion.is_active and congestion.rate else self.settings.burst

        parts: list[Digest] = []
        slot = first
        while len(parts) < burst:
            limit = first if slot < first else stop
            end = digest_end(versions, slot, limit, 0 if positional else KEY_BYTES, budget)
            parts.append(self._build_digest(slot, end - slot, positional))
            slot = end if end < stop else start
            if slot == first:
                break
        if is_whole:
            self._cursor = slot
        return parts

    def _answer_digest(self, digest: Digest, source: Peer, now: int) -> None:
        """Answer a digest with a delta, or with a keyed digest if the peer knows other origins."""
        replica = self.replica
        start = digest.start
        count = digest.count
        theirs = digest.versions
        if digest.roster is not None:
            is_whole = count == replica.versions.length
            if digest.roster != (replica.roster if is_whole else replica.roster_of(start, count)):
                theirs = None
        if theirs is None:
            for part in self._split_digest(self._build_digest(start, count, positional=False)):
                self.outbox.append((source, part))
            return
        row = uninitialized_row(count)
        newer, introductions, requests, size = answer_digest(
            replica.interval(start, count), theirs, row
        )
        if newer or requests:
            updates = newer - introductions
            key = digest.sender
            draft = new_delta(
                replica.key, key, start, count, row, theirs, introductions, updates, requests, size
            )
            self.send(draft, source, now)

    def _receive_delta(self, delta: Delta, source: Peer, now: int) -> None:
        """Apply a delta and serve its requests, unless it is for another generation."""
        replica = self.replica
        if delta.recipient != replica.key:
            return
        if delta.introductions or delta.news:
            replica.learn(delta, now)
        if not delta.requests:
            return
        # A delta from any peer but a current partner is a late answer from an earlier round. While
        # the roster changes, however, it may answer a digest that was itself an answer.
        if self._partners and source not in self._partners and self.is_stable():
            self._core_congestion.note_trouble(now)
        start = delta.start
        count = delta.count
        row = uninitialized_row(count)
        newer, introductions, size = serve_requests(replica.interval(start, count), delta.row, row)
        if newer:
            updates = newer - introductions
            draft = new_delta(
                replica.key,
                delta.sender,
                start,
                count,
                row,
                delta.row,
                introductions,
                updates,
                0,
                size,
            )
            self.send(draft, source, now)

    def send(self, draft: Delta, peer: Peer, now: int) -> None:
        """Send a delta, in parts if it exceeds a datagram.

        On entry, `draft.size` covers only the version numbers. This method adds the rest.
        """
        if not self.replica.drop_withheld(draft):
            return
        if self._core_congestion.is_active:
            max_bytes = self._core_congestion.max_bulk_bytes(peer)
            if max_bytes < NO_LIMIT:
                self._send_within(draft, peer, max_bytes, now)
                return
        uniform = self.replica.values.uniform
        if uniform is not None:  # all updates have the same size, so the total is a product
            update_bytes, introduction_bytes = uniform
            draft.size += (draft.introductions + draft.news) * (KEY_BYTES + update_bytes)
            draft.size += draft.introductions * introduction_bytes + draft.requests * KEY_BYTES
            draft.size += _delta_header(draft.introductions, draft.news, draft.requests)
            if draft.size <= self._limit:
                self.outbox.append((peer, draft))
                return
        parts = self._split_delta(draft)
        if parts[-1].start + parts[-1].count < draft.start + draft.count:
            self._shed(draft, self._burst_budget(), self.settings.ageing, now)
            parts = self._split_delta(draft)
        self.outbox += [(peer, part) for part in parts]

    def _send_within(self, draft: Delta, peer: Peer, max_bytes: int, now: int) -> None:
        """Send the most urgent entries of a delta over a slow link, in about `max_bytes`."""
        values = self.replica.values
        largest_entry = 16 + 4 * values.metrics
        if draft.introductions:
            largest_entry += max(values.introduction)
        budget = min(max(max_bytes, 2 * largest_entry), self._burst_budget())
        _, needed, _, _, _ = values.cut(draft.row, draft.since, 0, draft.start, NO_LIMIT)
        if needed > budget:
            self._shed_count += 1
            ageing = self.settings.ageing if self._shed_count % AGED_EVERY == 0 else NEVER
            self._shed(draft, budget, ageing, now)
            # The estimate assumes about one such delta per second.
            self._core_congestion.note_backlog(draft.recipient, needed * SECOND // budget, now)
        self.outbox += [(peer, part) for part in self._split_delta(draft)]

    def _burst_budget(self) -> int:
        """Return how many bytes of entries are certain to fit in a burst of datagrams."""
        burst = self.settings.burst
        payload = self._limit - DELTA_HEADER_BYTES - 3 * COUNT_BYTES
        return burst * payload - (burst - 1) * MAX_SLACK_BYTES

    def _split_delta(self, draft: Delta) -> list[Delta]:
        """Split a delta into parts that fit a datagram, up to the burst limit."""
        values = self.replica.values
        budget = self._limit - DELTA_HEADER_BYTES - 3 * COUNT_BYTES
        parts: list[Delta] = []
        begin = 0
        while begin < draft.count and len(parts) < self.settings.burst:
            row = draft.row
            since = draft.since
            end, size, introductions, updates, requests = values.cut(
                row, since, begin, draft.start, budget
            )
            count = end - begin
            if count < draft.count:
                row = row.part(begin, count)
                since = since.part(begin, count)
            size += _delta_header(introductions, updates, requests)
            part = new_delta(
                draft.sender,
                draft.recipient,
                draft.start + begin,
                count,
                row,
                since,
                introductions,
                updates,
                requests,
                size,
            )
            parts.append(part)
            begin = end
        return parts

    def _shed(self, draft: Delta, budget: int, ageing: int, now: int) -> None:
        """Remove the least urgent entries from a delta until the rest fits in `budget` bytes."""
        first = self._shed_start % draft.count
        self.replica.values.shed(draft.row, draft.since, draft.start, first, budget, now, ageing)
        self._shed_start += draft.count // 3 + 1  # so that equally urgent origins take turns


def _delta_header(introductions: int, updates: int, requests: int) -> int:
    """Return the size of a delta's header in bytes. Each count must be below 2^21.

    The varint sizes are written out because this runs for every message.
    """
    size = DELTA_HEADER_BYTES + 3
    size += (introductions > 127) + (updates > 127) + (requests > 127)
    size += (introductions > 16383) + (updates > 16383) + (requests > 16383)
    return size


ORIGINS_PER_BUCKET = 8
DIGEST_ENTRY_BYTES = KEY_BYTES + 1  # in an explicit digest, while versions are below 128
LULL_ROUNDS = 2  # rounds without a change; about the time that an update needs to reach all nodes


class Repair(Scuttlebutt):
    """Anti-entropy with hashes, for strategies that spread updates by pushing them.

    Call `due` once per round, and `compare` when it returns True. `forced` then says whether the
    exchange is forced, which happens at least once in `every` rounds.
    """

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.forced = True
        self.every = settings.repair
        self._transfer = Transfer(replica, settings.burst, settings.period)
        self._is_fetching = False
        self._quiet_rounds = 0  # consecutive rounds without a change
        self._rounds_since_forced = 0
        self._changes_last_round = 0

    def due(self, alone: bool) -> bool:
        """Return whether to run anti-entropy in this round. Always true if the node is `alone`."""
        self.watch_roster()
        changes = self.changes()
        if changes == self._changes_last_round and self._stable_rounds:
            self._quiet_rounds += 1
        else:
            self._quiet_rounds = 0
        self._changes_last_round = changes

        interval = self.every
        if not (self.is_stable() or self._has_shrunk):
            # The cluster is growing. Wait one round for each datagram of an explicit digest.
            interval = 1 + self.replica.roster_size * DIGEST_ENTRY_BYTES // self._limit
        self._rounds_since_forced += 1
        self.forced = alone or self._rounds_since_forced >= interval
        if self.forced:
            self._rounds_since_forced = 0
        return self.forced or self._quiet_rounds >= LULL_ROUNDS

    def changes(self) -> int:
        """Return how many updates the node has applied or published."""
        published: int = self.replica.versions.cells[self.replica.own]
        return self.replica.useful + published

    def compare(self, peer: Peer, forced: bool) -> None:
        """Start an anti-entropy exchange by sending the hash of all known versions."""
        summary = Summary(self.replica.key, self.replica.checksum(), None, False, forced)
        self.outbox.append((peer, summary))

    def send_greeting(self, peer: Peer) -> None:
        """Send an explicit digest, which any peer can answer. The node must know few origins."""
        self.outbox.append((peer, self._build_digest(0, self.replica.versions.length, False)))

    def exchange(self, peer: Peer) -> None:
        """Send a full digest, skipping the hashes, to a peer with a different set of nodes."""
        positional = self.replica.roster_size < self._transfer.portion
        digest = self._build_digest(0, self.replica.versions.length, positional)
        for part in self._split_digest(digest):
            self.outbox.append((peer, part))

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle the next message of an anti-entropy exchange."""
        if isinstance(message, Summary):
            self._answer_summary(message, source)
        elif isinstance(message, Buckets):
            self._send_selection(message, source)
        elif isinstance(message, Selection):
            self._answer_selection(message, source, now)
        else:
            Scuttlebutt.receive(self, message, source, now)
            if isinstance(message, Delta) and message.introductions:
                self.fetch(message.introductions if source == self._transfer.peer else 0, now)

    def send(self, draft: Delta, peer: Peer, now: int) -> None:
        """Send a delta. If it requests many unknown origins, fetch those in batches instead."""
        if draft.requests > self._transfer.portion:
            self._transfer.postpone(draft, peer, now)
            self._is_fetching = True
            self.fetch(0, now)
        Scuttlebutt.send(self, draft, peer, now)

    def fetch(self, came: int, now: int) -> None:
        """Continue downloading unknown nodes' data, and request the next batch if it is due.

        `came` is the number of new nodes whose data has just arrived.
        """
        if not self._is_fetching:
            return
        slots = self._transfer.next(came, now)
        self._is_fetching = bool(self._transfer.lacking)
        if slots:
            self.request(slots, self._transfer.peer, self._transfer.key, now)

    def _answer_summary(self, summary: Summary, source: Peer) -> None:
        """Send bucket hashes if the peer's hash differs, or confirm a match if `forced` is set."""
        if summary.checksum is None:
            return
        if self.replica.checksum() == summary.checksum:
            if summary.forced:
                self.compare(source, forced=False)
        elif summary.forced or self._is_lull():
            self._send_buckets(source)

    def _is_lull(self) -> bool:
        return self.changes() == self._changes_last_round and self._quiet_rounds >= LULL_ROUNDS

    def _send_buckets(self, peer: Peer) -> None:
        """Send the hashes of the buckets, or a digest if that is smaller."""
        known = self.replica.roster_size
        bits = max((known // ORIGINS_PER_BUCKET).bit_length(), 1)
        while buckets_size(bits) > self._limit:
            bits -= 1
        if buckets_size(bits) > known:
            self.send_digest((peer,))
        else:
            self.outbox.append((peer, Buckets(self.replica.key, bits, self._bucket_hashes(bits))))

    def _bucket_hashes(self, bits: int) -> Row:
        sums = zero_row(1 << bits)
        table.hash_buckets(self.replica.present(), self.replica.values.keys, KEY_BITS - bits, sums)
        return sums

    def _send_selection(self, theirs: Buckets, peer: Peer) -> None:
        """Send this node's versions in the buckets whose hashes differ from the peer's."""
        replica, bits = self.replica, theirs.bits
        if replica.roster_size < 2 << bits:  # the peer knows over twice as many origins; fetch them
            self.outbox.append((peer, self._build_digest(0, replica.versions.length, True)))
            return
        marks = zero_row(1 << bits)
        differing = table.mark_differences(self._bucket_hashes(bits), theirs.sums, marks)
        row = uninitialized_row(replica.versions.length)
        known, size = table.copy_marked(
            replica.present(), replica.values.keys, KEY_BITS - bits, marks, row
        )
        positional = self._core_shares_roster or self.is_stable()
        dense = (
            positional
            and size > known
            and not replica.metered  # a node with a data budget may be many versions behind
            and replica.format_with(theirs.sender) >= DENSE_FORMAT
        )
        size = selection_size(bits, known, known if dense else size, positional)
        if size > self._limit or not differing:
            self.send_digest((peer,))
        else:
            roster = replica.roster if positional else None
            self.outbox.append(
                (peer, Selection(replica.key, bits, marks, row, known, roster, size, dense=dense))
            )

    def _answer_selection(self, selection: Selection, peer: Peer, now: int) -> None:
        """Answer a `Selection` like a digest, assuming that the other buckets match."""
        replica, row = self.replica, selection.row
        count = replica.versions.length
        theirs = None  # if this node cannot read them
        if (
            row is not None
            and selection.roster in (None, replica.roster)
            and (not selection.dense or can_expand_selection(row, replica.versions))
        ):
            theirs = uninitialized_row(count)
            copy_versions(row, theirs)
            keys, shift = replica.values.keys, KEY_BITS - selection.bits
            table.fill_unmarked(replica.versions, theirs, keys, shift, selection.marks)
        self._answer_digest(
            Digest(selection.sender, 0, count, theirs, None, selection.size), peer, now
        )


ORIGINS_PER_DATAGRAM = 16  # the batch size is this number times the `burst` setting
RETRIES_PER_PERIOD = 4  # an unanswered request counts as lost after a quarter of a period
TRANSFER_TIMEOUT_PERIODS = 5  # without progress; the peer is then gone, or lacks the other origins


class Transfer:
    """A batched download from one peer of the origins (publishing nodes) that this node lacks.

    The peer is the node `key` at `peer`. `lacking` maps the key of each missing origin to the time
    of its last request, and `portion` is the size of a batch.
    """

    def __init__(self, replica: Replica, burst: int, period: int) -> None:
        self.peer: Peer | None = None
        self.key = 0
        self._replica = replica
        self.portion = ORIGINS_PER_DATAGRAM * burst
        self._period = period
        self._retry_timeout = period // RETRIES_PER_PERIOD
        self.lacking: dict[int, int] = {}
        self._awaited = 0  # origins still to arrive before the next batch is requested
        self._asked_at = 0
        self._progress_at = 0

    def postpone(self, draft: Delta, peer: Peer, now: int) -> None:
        """Remove the requests for unknown origins from a delta, to send them in batches."""
        taken = zero_row(draft.count)
        count = table.extract_requests(draft.row, taken)
        draft.requests -= count
        draft.size -= count  # each names version 0, which takes a byte
        if peer != self.peer:
            self.peer = peer
            self.key = draft.recipient
            self._awaited = 0
            self.lacking.clear()
        self._progress_at = now
        keys = self._replica.values.keys
        long_ago = now - self._retry_timeout  # so that they are due immediately
        for offset in taken.part(0, count):
            self.lacking.setdefault(keys[draft.start + offset], long_ago)

    def next(self, came: int, now: int) -> list[int]:
        """Return the replica indexes of the nodes whose data should be requested now.

        `came` is the number of new nodes whose data has just arrived.
        """
        self._awaited -= came
        if came:
            self._progress_at = now
        if not self.lacking:
            return []
        if now - self._progress_at > TRANSFER_TIMEOUT_PERIODS * self._period:
            self.lacking.clear()
            return []
        if self._awaited > 0 and now - self._asked_at < self._retry_timeout:
            return []
        return self._request_batch(now)

    def _request_batch(self, now: int) -> list[int]:
        """Stop waiting for the nodes that have arrived, and return the next batch's indexes."""
        batch: list[int] = []
        for key, asked_at in self.lacking.copy().items():
            slot = self._replica.values.find(key)
            if slot is None or self._replica.versions.cells[slot]:
                del self.lacking[key]
            elif len(batch) < self.portion and now - asked_at >= self._retry_timeout:
                self.lacking[key] = now
                batch.append(slot)
        self._awaited = len(batch) // 2
        self._asked_at = now
        return sorted(batch)
