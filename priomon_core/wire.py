"""Encodes messages as bytes, and decodes them. docs/wire.md specifies the format.

Each message has a `_put` function next to its `_read` function. Lists are sorted by key and no
field can be written in two ways, so every message has exactly one encoding.

Messages refer to slots of a replica, so decoding may add origins to it. Every `_read` function
therefore works in two steps: it parses the whole datagram, up to `Reader.finish`, and only then
touches the replica. An invalid datagram changes nothing.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Mapping, Sequence
from functools import lru_cache
from hashlib import blake2b
from typing import Any, NamedTuple

from priomon_core.compat.notes import note_error
from priomon_core.congestion.line_reports import MIN_REPORT_BYTES, put_report, read_report
from priomon_core.echoes import Echo
from priomon_core.encoding import (
    CLAIMS_FLAG,
    Reader,
    put_bits,
    put_claims,
    put_identity,
    put_integer,
    put_level,
    put_text,
    put_varint,
    put_versions,
)
from priomon_core.errors import WireError
from priomon_core.filter import Change
from priomon_core.identity import KEY_BITS, KEY_BYTES, Identity
from priomon_core.messages import (
    BUCKET_BYTES,
    BUSY_FLAG,
    READ_NUMBER_BYTES,
    Answer,
    Ask,
    Buckets,
    Call,
    Correction,
    Delta,
    Digest,
    Feedback,
    Message,
    Note,
    Notes,
    Pulse,
    Push,
    Query,
    Selection,
    Summary,
    Update,
    encode_age,
)
from priomon_core.metrics import MAX_METRICS
from priomon_core.replica import AgentReplica, Replica
from priomon_core.shared.sync import Sync, decode_sync
from priomon_core.table import MAX_VERSION, REQUEST_FLAG, Row, Values, copy_marked, row_of
from priomon_core.update_log import INTRODUCED, Entries

SEALED_MARKER = 0xE1  # the first byte of an encrypted datagram; no plain one starts with it
KEY_END = 1 << KEY_BITS
MAX_BUCKET_BITS = 16
MIN_NOTE_BYTES = Note("k", "", 1, 0, 1).size
_MIN_PUSH_ENTRY_BYTES = 4
_POSITIONAL_FLAG = 128  # set in the byte that holds `Selection.bits`


def cluster_tag(cluster: str) -> int:
    """Return the 16-bit hash of a cluster's name."""
    return int.from_bytes(blake2b(cluster.encode(), digest_size=2).digest(), "big")


class Codec:
    """Encodes and decodes the messages of one cluster."""

    def __init__(self, cluster: str) -> None:
        self._tag = cluster_tag(cluster)

    def encode(self, message: Message, replica: Replica, now: int) -> bytes:
        """Encode a message that the owner of `replica` sends at `now` (ns).

        Raises `TypeError` for a message class that a custom strategy has defined.
        """
        form = _FORMS.get(type(message))
        if form is None:
            raise TypeError(
                f"{type(message).__name__} has no form on the wire; "
                "a strategy with messages of its own can only be simulated"
            )
        out = bytearray((form.kind,))
        put_integer(out, self._tag, 2)
        put_integer(out, message.sender)
        form.put(out, message, replica, now)
        if message.claims:
            out[0] |= CLAIMS_FLAG
            put_claims(out, message.claims)
        return bytes(out)

    def decode(self, data: bytes, replica: AgentReplica) -> Message:
        """Decode a datagram, and add the origins that it mentions to `replica`.

        The message leaves out updates that the node cannot use: those of origins whose identity is
        unknown or that do not fit in the replica, of old generations, and of the node itself. A
        delta for another recipient is decoded as empty.

        Raises only `WireError`, and allocates memory only in proportion to the size of `data`.
        """
        reader = Reader(data)
        kind = reader.byte("format")
        if kind == SEALED_MARKER:
            raise WireError(
                "the datagram is encrypted, and this node has no key; give it the cluster's key",
                "sealed",
            )
        read = _READERS.get(kind & ~CLAIMS_FLAG)
        tag = reader.integer("cluster tag", 2)  # the header is the same in all formats
        if tag != self._tag:
            if read is None:
                raise WireError(f"no message begins with {kind:#04x}")
            raise WireError(
                f"expected cluster tag {self._tag:04x}, found {tag:04x}: another cluster",
                "other cluster",
            )
        sender = reader.integer("sender")
        if read is None:
            raise WireError(
                f"unknown message kind {kind & ~CLAIMS_FLAG:#04x}; the sender runs another release",
                "other release",
            )
        return read(reader, sender, replica)


# Fields that several messages have


def put_update(out: bytearray, version: int, age: int, levels: tuple[Change, ...]) -> None:
    """Append a version with its age and quantized values. Version 0 has neither."""
    put_varint(out, version)
    if not version:
        return
    out.append(age)
    mask = 0
    for metric, _ in levels:
        mask |= 1 << metric
    put_varint(out, mask)
    for _, level in levels:
        put_level(out, level)


def put_changes(
    out: bytearray, values: Values, slot: int, since: int, version: int, now: int
) -> None:
    """Append an update with the values that one node has changed after version `since`."""
    age = encode_age(values.age(slot, version, now))
    put_update(out, version, age, values.changes(slot, since, version))


def read_update(reader: Reader, min_version: int) -> Update:
    """Read an update whose version is at least `min_version`."""
    version = reader.version(min_version)
    if not version:
        return Update(0, 0, ())
    age = reader.byte("age")
    mask = reader.varint("mask of metrics")
    if mask >> MAX_METRICS:
        raise WireError(f"expected at most {MAX_METRICS} metrics, found more")
    levels = []
    for metric in range(mask.bit_length()):
        if mask >> metric & 1:
            levels.append((metric, reader.level()))
    return Update(version, age, tuple(levels))


def put_pulse(out: bytearray, pulse: Pulse | None) -> None:
    """Append a pulse (the heartbeat of the broadcast tree's root), if there is one."""
    if pulse is None:
        return
    put_integer(out, pulse.root)
    put_varint(out, pulse.number)
    out.append(pulse.hops | (BUSY_FLAG if pulse.busy else 0))
    out.append(pulse.lead)


def read_pulse(reader: Reader) -> Pulse:
    """Read a pulse (the heartbeat of the broadcast tree's root)."""
    root = reader.integer("root")
    number = reader.varint("pulse")
    hops = reader.byte("hops")
    lead = reader.byte("lead")
    return Pulse(root, number, hops & ~BUSY_FLAG, bool(hops & BUSY_FLAG), lead)


def _row_by_key(replica: AgentReplica, keys: Sequence[int], versions: Sequence[int]) -> Row:
    """Return a version vector in the replica's order, given node keys and their versions.

    Keys that the replica does not have yet are added to the replica.
    """
    slots = [replica.slot(key) for key in keys]  # keys ascend, so no insertion moves a slot
    row = Row(len(replica.versions))
    for slot, version in zip(slots, versions, strict=True):
        if slot is not None:
            row[slot] = version
    return row


def _row_by_rank(present: Row, versions: Sequence[int]) -> Row:
    """Return a version vector with `versions` placed, in order, where `present` is not 0."""
    remaining = iter(versions)
    return row_of([next(remaining) if cell else 0 for cell in present])


# Digest


def _put_digest(out: bytearray, digest: Digest, replica: Replica, now: int) -> None:
    keys = replica.values.keys
    start = digest.start
    stop = start + digest.count
    is_part = start > 0 or stop < len(keys)
    put_bits(out, (is_part, digest.roster is not None, digest.probe))
    if is_part:  # adjacent parts cover the whole key space, including keys that are unknown here
        low = keys[start] if start else 0
        end = keys[stop] if stop < len(keys) else KEY_END
        put_integer(out, low)
        put_integer(out, end - 1)
    put_versions(out, digest.versions, digest.roster, keys, start)


def _read_digest(reader: Reader, sender: int, replica: AgentReplica) -> Digest:
    is_part, positional, probe = reader.bits(3, "flags of a digest")
    low, last = 0, KEY_END - 1
    if is_part:
        low = reader.integer("low key")
        last = reader.integer("last key")
        if low > last or (low, last) == (0, KEY_END - 1):
            raise WireError(f"impossible interval of keys {low:08x} to {last:08x}")
    roster, keys, versions = reader.versions(positional, low)
    if keys and keys[-1] > last:
        raise WireError(f"key {keys[-1]:08x} lies beyond the digest's last key {last:08x}")
    claims = reader.finish()

    row = None if positional else _row_by_key(replica, keys, versions)
    own_keys = replica.values.keys
    start = bisect_left(own_keys, low)
    stop = bisect_right(own_keys, last)
    if row is not None:
        row = row.part(start, stop - start)
    elif replica.roster_of(start, stop - start) == roster:
        row = _row_by_rank(replica.present_in(start, stop - start), versions)
    else:
        # The digest is unreadable. The reply starts at a known key, which must not be above `low`.
        start = max(bisect_right(own_keys, low) - 1, 0)
    return Digest(sender, start, stop - start, row, roster, reader.length, probe, claims)


# Delta


def _put_delta(out: bytearray, delta: Delta, replica: Replica, now: int) -> None:
    values = replica.values
    introductions = bytearray()
    updates = bytearray()
    requests = bytearray()
    for index, entry in enumerate(delta.row):
        slot = delta.start + index
        if entry >= REQUEST_FLAG:
            put_integer(requests, values.keys[slot])
            put_varint(requests, entry & MAX_VERSION)
        elif entry:
            since = delta.since[index] & MAX_VERSION
            if since:
                put_integer(updates, values.keys[slot])
                put_changes(updates, values, slot, since, entry, now)
            else:
                put_identity(introductions, values.identity(slot))
                put_changes(introductions, values, slot, 0, entry, now)
    put_integer(out, delta.recipient)
    for count in (delta.introductions, delta.news, delta.requests):
        put_varint(out, count)
    out += introductions + updates + requests


def _put_correction(out: bytearray, correction: Correction, replica: Replica, now: int) -> None:
    put_integer(out, correction.recipient)
    out += b"\1\0\0"  # one new origin, no other updates, no requests
    put_identity(out, correction.identity)
    put_update(out, version=1, age=255, levels=())


def _read_delta(reader: Reader, sender: int, replica: AgentReplica) -> Delta:
    recipient = reader.integer("recipient")
    introduction_count = reader.count(KEY_BYTES + 1, "introductions")
    update_count = reader.count(KEY_BYTES + 1, "updates")
    request_count = reader.count(KEY_BYTES + 1, "requests")

    identities = []
    updates: dict[int, Update] = {}
    for _ in range(introduction_count):
        identity = reader.identity()
        identities.append(identity)
        updates[identity.key] = read_update(reader, 1)
    if list(updates) != sorted(updates):
        raise WireError("introductions out of order")
    key = -1
    for _ in range(update_count):
        key = reader.key_after(key)
        updates[key] = read_update(reader, 1)
    requests: dict[int, int] = {}
    key = -1
    for _ in range(request_count):
        key = reader.key_after(key)
        requests[key] = reader.version(0)
    if len(updates.keys() | requests.keys()) < introduction_count + update_count + request_count:
        raise WireError("an origin has more than one entry in a delta")
    claims = reader.finish()

    delta = Delta(sender, recipient, 0, 0, Row(0), Row(0), 0, 0, 0, reader.length, {}, claims)
    if recipient == replica.key:
        _fill_delta(delta, replica, identities, updates, requests)
    return delta


def _fill_delta(
    delta: Delta,
    replica: AgentReplica,
    identities: Sequence[Identity],
    updates: Mapping[int, Update],
    requests: Mapping[int, int],
) -> None:
    """Fill an empty `Delta` with the decoded updates and requests that this node can use.

    Node identities in the message are added to the replica.
    """
    accepted = {identity.key: replica.introduce(identity) is not None for identity in identities}
    delta.count = len(replica.versions)
    delta.row = Row(delta.count)
    delta.since = Row(delta.count)
    delta.updates = {}
    for key, update in updates.items():
        slot = replica.latest.find(key)
        if slot is None:
            continue
        is_introduction = key in accepted
        if slot == replica.own:
            if update.version > replica.versions[slot]:  # a version that this node never published
                replica.disputed |= not is_introduction
                continue
        elif not accepted.get(key, replica.versions[slot] > 0):
            continue  # a refused identity, or an update of an unknown origin
        delta.row[slot] = update.version
        delta.updates[slot] = update
        if is_introduction:
            delta.introductions += 1
        else:
            delta.since[slot] = 1  # the real base is not sent; only "not 0" matters
            delta.news += 1
    for key, version in requests.items():
        slot = replica.latest.find(key)
        if slot is not None:
            delta.row[slot] = version | REQUEST_FLAG
            delta.requests += 1


# Push


def _put_push(out: bytearray, push: Push, replica: Replica, now: int) -> None:
    has_pulse = push.pulse is not None
    put_bits(out, (push.positional, has_pulse, push.begin, push.prune, push.missing, push.asks))
    put_integer(out, push.checksum)
    put_varint(out, push.number)
    put_varint(out, push.number - push.since)
    put_varint(out, push.got)
    if push.missing:
        put_varint(out, push.missing)
    put_pulse(out, push.pulse)
    put_varint(out, push.entries.count)
    out += _entry_encoder(replica, now, push.positional).encode(push.entries)


class _EntryEncoder:
    """Encodes the entries that a node pushes at the time `now`, each only once.

    A node pushes the same list to all of its children, less the updates that came from each child.
    Leaving out an entry changes only the rank of the next one.
    """

    def __init__(self, replica: Replica, now: int, positional: bool) -> None:
        self._values = replica.values
        self._now = now
        self._positional = positional
        self._lists: dict[Entries, bytearray] = {}
        self._entries: dict[tuple[int, int, int], bytearray] = {}  # by key, base and version

    def encode(self, entries: Entries) -> bytearray:
        """Return a list of entries as bytes. The caller must not change them."""
        if entries in self._lists:
            return self._lists[entries]
        out = bytearray()
        keys = self._values.keys
        previous_rank = -1
        for slot, rank, version, base, _, _ in entries:
            steps = version - base if base > 0 else 0
            if self._positional:
                skipped = rank - previous_rank - 1
                previous_rank = rank
                put_varint(out, skipped * 2 + (steps != 1))  # the lowest bit: `steps` follows
            name = keys[slot], base, version
            entry = self._entries.get(name)
            if entry is None:
                entry = self._entries[name] = self._encode_after_rank(slot, base, version, steps)
            out += entry
        self._lists[entries] = out
        return out

    def _encode_after_rank(self, slot: int, base: int, version: int, steps: int) -> bytearray:
        out = bytearray()
        if not self._positional or steps != 1:
            put_varint(out, steps)
        if base == INTRODUCED:
            put_identity(out, self._values.identity(slot))
        elif not self._positional:
            put_integer(out, self._values.keys[slot])
        put_changes(out, self._values, slot, max(base, 0), version, self._now)
        return out


_entry_encoder = lru_cache(maxsize=2)(_EntryEncoder)  # one for keyed pushes, one for positional


# An entry of a push: the origin's rank or key, the number of versions covered, and the update.
_PushEntry = tuple[int, int, Update]


def _read_push(reader: Reader, sender: int, replica: AgentReplica) -> Push:
    positional, has_pulse, begin, prune, has_missing, asks = reader.bits(6, "flags of a push")
    checksum = reader.integer("roster")
    number = reader.varint("number")
    distance = reader.varint("distance")
    got = reader.varint("push got")
    if distance > number:
        raise WireError(f"push {number} cannot come {distance} after another")
    missing = reader.varint("pushes missing") if has_missing else 0
    if has_missing and not missing:
        raise WireError("a request for retransmission must name at least one number")
    pulse = read_pulse(reader) if has_pulse else None
    count = reader.count(_MIN_PUSH_ENTRY_BYTES, "entries")
    identities: list[Identity] = []
    if positional:
        parsed = _read_positional_entries(reader, count)
    else:
        parsed, identities = _read_keyed_entries(reader, count)
    claims = reader.finish()

    entries, updates = _resolve_entries(replica, parsed, identities, positional)
    since = number - distance
    header = (sender, number, since, got, checksum, positional)
    return Push(
        *header, entries, reader.length, pulse, begin, prune, missing, asks, updates, claims
    )


def _read_positional_entries(reader: Reader, count: int) -> list[_PushEntry]:
    entries = []
    rank = -1
    for _ in range(count):
        code = reader.varint("rank")
        rank += 1 + code // 2
        steps = 1
        if code & 1:
            steps = reader.varint("versions")
            if steps == 1:
                raise WireError("a step of one version must not be written out")
        entries.append((rank, steps, _read_push_update(reader, steps)))
    return entries


def _read_keyed_entries(reader: Reader, count: int) -> tuple[list[_PushEntry], list[Identity]]:
    entries = []
    identities = []
    key = -1
    for _ in range(count):
        steps = reader.varint("versions")
        if steps:
            key = reader.key_after(key)
        else:
            identity = reader.identity()
            if identity.key <= key:
                raise WireError("introductions out of order")
            key = identity.key
            identities.append(identity)
        entries.append((key, steps, _read_push_update(reader, steps)))
    return entries, identities


def _read_push_update(reader: Reader, steps: int) -> Update:
    update = read_update(reader, 1)
    if steps >= update.version:
        raise WireError(f"version {update.version} has no base {steps} versions before it")
    return update


def _resolve_entries(
    replica: AgentReplica,
    parsed: Sequence[_PushEntry],
    identities: Sequence[Identity],
    positional: bool,
) -> tuple[Entries, dict[int, Update]]:
    """Return the decoded push entries that this node can use, with their updated values.

    Node identities in the message are added to the replica.
    """
    refused = set()
    for identity in identities:
        if replica.introduce(identity) is None and identity != replica.identity:
            refused.add(identity.key)
    for identity in identities:
        if replica.latest.find(identity.key) is None:  # replaced by a later identity in this push
            refused.add(identity.key)
    slots_by_rank = replica.slots_by_rank() if positional and parsed else ()

    entries = Entries(len(parsed))
    updates = {}
    for rank_or_key, steps, update in parsed:
        slot = None
        if positional:
            if rank_or_key < len(slots_by_rank):
                slot = slots_by_rank[rank_or_key]
        elif rank_or_key not in refused:
            slot = replica.slot(rank_or_key)  # an unknown origin is a gap, and will be requested
        if slot is None:
            continue
        if slot == replica.own and update.version > replica.versions[slot]:
            continue  # a version that this node never published
        if steps:
            base = update.version - steps
        elif positional:
            base = 0
        else:
            base = INTRODUCED
        entries.put(slot, 0, update.version, base)
        updates[slot] = update
    return entries, updates


def _put_feedback(out: bytearray, feedback: Feedback, replica: Replica, now: int) -> None:
    put_varint(out, feedback.number)
    put_varint(out, feedback.count)
    put_bits(out, feedback.marks)


def _read_feedback(reader: Reader, sender: int, replica: AgentReplica) -> Feedback:
    number = reader.varint("number of a push")
    count = reader.varint("number of entries")
    marks = row_of(reader.bits(count, "marks"))
    return Feedback(sender, number, marks, count, reader.finish())


# Summary, buckets and selection


def _put_summary(out: bytearray, summary: Summary, replica: Replica, now: int) -> None:
    has_checksum = summary.checksum is not None
    has_pulse = summary.pulse is not None
    put_bits(out, (has_checksum, has_pulse, summary.asks, summary.probe, summary.firm))
    if summary.checksum is not None:
        put_integer(out, summary.checksum)
    put_pulse(out, summary.pulse)


def _read_summary(reader: Reader, sender: int, replica: AgentReplica) -> Summary:
    has_checksum, has_pulse, asks, probe, firm = reader.bits(5, "flags of a summary")
    checksum = reader.integer("hash") if has_checksum else None
    pulse = read_pulse(reader) if has_pulse else None
    return Summary(sender, checksum, pulse, asks, firm, probe, reader.finish())


def _put_buckets(out: bytearray, buckets: Buckets, replica: Replica, now: int) -> None:
    out.append(buckets.bits)
    for bucket in buckets.sums:
        put_integer(out, bucket, BUCKET_BYTES)


def _read_buckets(reader: Reader, sender: int, replica: AgentReplica) -> Buckets:
    bits = reader.byte("exponent")
    _check_bucket_bits(bits)
    sums = row_of([reader.integer("bucket", BUCKET_BYTES) for _ in range(1 << bits)])
    return Buckets(sender, bits, sums, reader.finish())


def _put_selection(out: bytearray, selection: Selection, replica: Replica, now: int) -> None:
    out.append(selection.bits | (_POSITIONAL_FLAG if selection.roster else 0))
    put_bits(out, selection.marks)
    put_versions(out, selection.row, selection.roster, replica.values.keys, 0)


def _read_selection(reader: Reader, sender: int, replica: AgentReplica) -> Selection:
    exponent = reader.byte("exponent")
    bits = exponent & ~_POSITIONAL_FLAG
    _check_bucket_bits(bits)
    shift = KEY_BITS - bits
    marks = row_of(reader.bits(1 << bits, "marks"))
    roster, keys, versions = reader.versions(bool(exponent & _POSITIONAL_FLAG), 0)
    for key in keys:
        if not marks[key >> shift]:
            raise WireError(f"key {key:08x} lies in no bucket that was selected")
    claims = reader.finish()

    row = None
    if roster is None:
        row = _row_by_key(replica, keys, versions)
    else:
        roster = (replica.roster_size, roster[1])  # a selection does not send the roster's size
        selected = Row(len(replica.versions))
        known, _ = copy_marked(replica.present(), replica.values.keys, shift, marks, selected)
        if roster == replica.roster and known == len(versions):
            row = _row_by_rank(selected, versions)
    return Selection(sender, bits, marks, row, len(versions), roster, reader.length, claims)


def _check_bucket_bits(bits: int) -> None:
    if not 1 <= bits <= MAX_BUCKET_BITS:
        raise WireError(f"expected 2 to 2^{MAX_BUCKET_BITS} buckets, found 2^{bits}")


# Pings, acks and echoes


def _put_call(out: bytearray, call: Call, replica: Replica, now: int) -> None:
    out[0] += call.kind - Ask.PING  # each kind of call has its own first byte
    if call.kind >= Ask.PING_REQUEST:
        put_integer(out, call.requester)
        put_integer(out, call.target)


def _read_call(reader: Reader, sender: int, replica: AgentReplica) -> Call:
    kind = Ask(reader.data[0] & 7)
    requester = target = 0
    if kind >= Ask.PING_REQUEST:
        requester = reader.integer("requester")
        target = reader.integer("target")
    return Call(sender, kind, requester, target, reader.finish())


def _put_echo(out: bytearray, echo: Echo, replica: Replica, now: int) -> None:
    put_bits(out, (echo.is_answer,))
    out += bytes((echo.number, echo.backlog))
    put_varint(out, len(echo.reports))
    for report in echo.reports:
        put_report(out, report)


def _read_echo(reader: Reader, sender: int, replica: AgentReplica) -> Echo:
    (is_answer,) = reader.bits(1, "flags of an echo")
    number = reader.byte("number of an echo")
    backlog = reader.byte("backlog")
    reports = []
    previous_key = -1
    for _ in range(reader.count(MIN_REPORT_BYTES, "line reports")):
        report = read_report(reader, previous_key)
        reports.append(report)
        previous_key = report.key
    return Echo(sender, number, is_answer, backlog, tuple(reports), reader.finish())


# Reads


def _put_query(out: bytearray, query: Query, replica: Replica, now: int) -> None:
    put_integer(out, query.number, READ_NUMBER_BYTES)
    put_integer(out, query.target)
    put_varint(out, query.since)


def _read_query(reader: Reader, sender: int, replica: AgentReplica) -> Query:
    number = reader.integer("read", READ_NUMBER_BYTES)
    target = reader.integer("target")
    since = reader.version(0)
    return Query(sender, number, target, since, reader.finish())


def _put_answer(out: bytearray, answer: Answer, replica: Replica, now: int) -> None:
    put_integer(out, answer.number, READ_NUMBER_BYTES)
    put_update(out, answer.version, answer.age, answer.levels)


def _read_answer(reader: Reader, sender: int, replica: AgentReplica) -> Answer:
    number = reader.integer("read", READ_NUMBER_BYTES)
    version, age, levels = read_update(reader, 0)
    return Answer(sender, number, version, age, levels, reader.length, reader.finish())


# Shared state


def _put_sync(out: bytearray, message: Sync, replica: Replica, now: int) -> None:
    out += message.body


def _read_sync(reader: Reader, sender: int, replica: AgentReplica) -> Sync:
    return decode_sync(reader, sender)


def put_note(out: bytearray, note: Note) -> None:
    """Append a key-value entry of the legacy shared state."""
    put_text(out, note.key)
    put_text(out, note.text)
    put_varint(out, note.counter)
    put_integer(out, note.writer)
    put_varint(out, note.life)


def read_note(reader: Reader) -> Note:
    """Read a key-value entry of the legacy shared state."""
    note = Note(
        key=reader.text("key of a note"),
        text=reader.text("text of a note"),
        counter=reader.varint("counter"),
        writer=reader.integer("writer"),
        life=reader.varint("life"),
    )
    if error := note_error(note):
        raise WireError(error)
    return note


def _put_notes(out: bytearray, message: Notes, replica: Replica, now: int) -> None:
    put_bits(out, (message.checksum is not None,))
    if message.checksum is not None:
        put_integer(out, message.checksum)
    put_varint(out, len(message.notes))
    for note in message.notes:
        put_note(out, note)


def _read_notes(reader: Reader, sender: int, replica: AgentReplica) -> Notes:
    (has_checksum,) = reader.bits(1, "flags of notes")
    checksum = reader.integer("hash") if has_checksum else None
    notes: list[Note] = []
    for _ in range(reader.count(MIN_NOTE_BYTES, "notes")):
        note = read_note(reader)
        if notes and note.key <= notes[-1].key:
            raise WireError(f"note {note.key!r} out of order")
        notes.append(note)
    return Notes(sender, tuple(notes), checksum, reader.finish())


class _Form(NamedTuple):
    """The wire format of a message class: its first byte, and its encoder and decoder."""

    kind: int
    put: Callable[[bytearray, Any, Replica, int], None]
    read: Callable[[Reader, int, AgentReplica], Message]


_FORMS: dict[type[Message], _Form] = {
    Answer: _Form(0x40, _put_answer, _read_answer),
    Digest: _Form(0x41, _put_digest, _read_digest),
    Delta: _Form(0x42, _put_delta, _read_delta),
    Correction: _Form(0x42, _put_correction, _read_delta),
    Call: _Form(0x43, _put_call, _read_call),  # 0x43 to 0x46, one for each kind of call
    Query: _Form(0x47, _put_query, _read_query),
    Push: _Form(0x50, _put_push, _read_push),
    Feedback: _Form(0x51, _put_feedback, _read_feedback),
    Summary: _Form(0x52, _put_summary, _read_summary),
    Buckets: _Form(0x53, _put_buckets, _read_buckets),
    Selection: _Form(0x54, _put_selection, _read_selection),
    Notes: _Form(0x55, _put_notes, _read_notes),
    Sync: _Form(0x56, _put_sync, _read_sync),
    Echo: _Form(0x57, _put_echo, _read_echo),
}
_READERS = {form.kind: form.read for form in _FORMS.values()}
_READERS.update(dict.fromkeys((0x44, 0x45, 0x46), _read_call))
