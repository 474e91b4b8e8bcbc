"""Encodes and decodes the messages of anti-entropy: digests, deltas and bucket hashes."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Mapping, Sequence

from priomon_core.encoding import (
    Reader,
    put_bits,
    put_identity,
    put_integer,
    put_varint,
    put_versions,
)
from priomon_core.errors import WireError
from priomon_core.state.codes import expand_version
from priomon_core.state.dense import SELECTION_WIDTH, UNKNOWN_ROSTER
from priomon_core.state.identity import KEY_BITS, KEY_BYTES, Identity
from priomon_core.state.messages import (
    BUCKET_BYTES,
    Buckets,
    Correction,
    Delta,
    Digest,
    Rumour,
    Selection,
    Summary,
    Update,
)
from priomon_core.state.replica import AgentReplica, Replica
from priomon_core.state.table import MAX_VERSION, REQUEST_FLAG, Row, copy_marked, row_of
from priomon_core.wire.dense import compute_check
from priomon_core.wire.fields import put_changes, put_pulse, put_update, read_pulse, read_update

DENSE_SELECTION = 0x61  # the kind of message
KEY_END = 1 << KEY_BITS
MAX_BUCKET_BITS = 16
RUMOUR_MARK = Update(version=1, age=0, levels=())
_POSITIONAL_FLAG = 128  # set in the byte that holds `Selection.bits`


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


def put_digest(out: bytearray, digest: Digest, replica: Replica, now: int) -> None:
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


def read_digest(reader: Reader, sender: int, replica: AgentReplica) -> Digest:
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


def put_delta(out: bytearray, delta: Delta, replica: Replica, now: int) -> None:
    values = replica.values
    introductions = bytearray()
    updates: dict[int, bytearray] = {}  # by key
    requests = bytearray()
    for index, entry in enumerate(delta.row):
        slot = delta.start + index
        if entry >= REQUEST_FLAG:
            put_integer(requests, values.keys[slot])
            put_varint(requests, entry & MAX_VERSION)
        elif entry:
            since = delta.since[index] & MAX_VERSION
            if since:
                update = updates[values.keys[slot]] = bytearray()
                put_changes(update, values, slot, since, entry, now)
            else:
                put_identity(introductions, values.identity(slot))
                put_changes(introductions, values, slot, 0, entry, now)
    if isinstance(delta, Rumour):
        updates[delta.recipient] = bytearray()
        put_update(updates[delta.recipient], *RUMOUR_MARK)
    put_integer(out, delta.recipient)
    for count in (delta.introductions, len(updates), delta.requests):
        put_varint(out, count)
    out += introductions
    for key in sorted(updates):
        put_integer(out, key)
        out += updates[key]
    out += requests


def put_correction(out: bytearray, correction: Correction, replica: Replica, now: int) -> None:
    put_integer(out, correction.recipient)
    out += b"\1\0\0"  # one new origin, no other updates, no requests
    put_identity(out, correction.identity)
    put_update(out, version=1, age=255, levels=())


def read_delta(reader: Reader, sender: int, replica: AgentReplica) -> Delta:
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

    kind = Delta
    if not (identities or requests) and updates.get(recipient) == RUMOUR_MARK:
        kind = Rumour
        del updates[recipient]
    delta = kind(sender, recipient, 0, 0, Row(0), Row(0), 0, 0, 0, reader.length, {}, claims)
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


# Summary, buckets and selection


def put_summary(out: bytearray, summary: Summary, replica: Replica, now: int) -> None:
    has_checksum = summary.checksum is not None
    has_pulse = summary.pulse is not None
    put_bits(out, (has_checksum, has_pulse, summary.asks, summary.probe, summary.forced))
    if summary.checksum is not None:
        put_integer(out, summary.checksum)
    put_pulse(out, summary.pulse)


def read_summary(reader: Reader, sender: int, replica: AgentReplica) -> Summary:
    has_checksum, has_pulse, asks, probe, forced = reader.bits(5, "flags of a summary")
    checksum = reader.integer("hash") if has_checksum else None
    pulse = read_pulse(reader) if has_pulse else None
    return Summary(sender, checksum, pulse, asks, forced, probe, reader.finish())


def put_buckets(out: bytearray, buckets: Buckets, replica: Replica, now: int) -> None:
    out.append(buckets.bits)
    for bucket in buckets.sums:
        put_integer(out, bucket, BUCKET_BYTES)


def read_buckets(reader: Reader, sender: int, replica: AgentReplica) -> Buckets:
    bits = reader.byte("exponent")
    _check_bucket_bits(bits)
    sums = row_of([reader.integer("bucket", BUCKET_BYTES) for _ in range(1 << bits)])
    return Buckets(sender, bits, sums, reader.finish())


def put_selection(out: bytearray, selection: Selection, replica: Replica, now: int) -> None:
    if selection.dense:
        _put_dense_selection(out, selection, replica)
        return
    out.append(selection.bits | (_POSITIONAL_FLAG if selection.roster else 0))
    put_bits(out, selection.marks)
    put_versions(out, selection.row, selection.roster, replica.values.keys, 0)


def read_selection(reader: Reader, sender: int, replica: AgentReplica) -> Selection:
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


def _put_dense_selection(out: bytearray, selection: Selection, replica: Replica) -> None:
    assert selection.row is not None and selection.roster is not None
    keys, versions = _list_known(selection.row, replica)
    out[0] = DENSE_SELECTION
    out.append(selection.bits)
    put_bits(out, selection.marks)
    put_integer(out, compute_check(selection.roster[1], keys, versions))
    put_varint(out, len(versions))
    out += bytes([version % (1 << SELECTION_WIDTH) for version in versions])


def read_dense_selection(reader: Reader, sender: int, replica: AgentReplica) -> Selection:
    bits = reader.byte("exponent")
    _check_bucket_bits(bits)
    marks = row_of(reader.bits(1 << bits, "marks"))
    check = reader.integer("check")
    count = reader.varint("versions")
    truncated = reader.raw(count, "versions")
    claims = reader.finish()

    selected = Row(len(replica.versions))
    copy_marked(replica.present(), replica.values.keys, KEY_BITS - bits, marks, selected)
    row = _expand_versions(truncated, selected, check, replica)
    roster = (0, UNKNOWN_ROSTER) if row is None else replica.roster
    return Selection(sender, bits, marks, row, count, roster, reader.length, claims, dense=True)


def _expand_versions(truncated: bytes, selected: Row, check: int, replica: Replica) -> Row | None:
    """Return the sender's versions of the `selected` origins, or None unless `check` agrees."""
    keys, own = _list_known(selected, replica)
    if len(own) != len(truncated):
        return None
    pairs = zip(truncated, own, strict=True)
    versions = [expand_version(theirs, SELECTION_WIDTH, mine) for theirs, mine in pairs]
    if not all(1 <= version <= MAX_VERSION for version in versions):
        return None
    if compute_check(replica.roster_checksum, keys, versions) != check:
        return None
    return _row_by_rank(selected, versions)


def _list_known(row: Row, replica: Replica) -> tuple[list[int], list[int]]:
    """Return the keys and the versions of the origins whose version in a row is not 0."""
    keys = [replica.values.keys[slot] for slot, version in enumerate(row) if version]
    return keys, [version for version in row if version]


def _check_bucket_bits(bits: int) -> None:
    if not 1 <= bits <= MAX_BUCKET_BITS:
        raise WireError(f"expected 2 to 2^{MAX_BUCKET_BITS} buckets, found 2^{bits}")
