"""Encodes and decodes pushes, and the feedback on them."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

from priomon_core.encoding import (
    Reader,
    put_bits,
    put_identity,
    put_integer,
    put_varint,
)
from priomon_core.errors import WireError
from priomon_core.state.dense import NARROW_SLACK, UNKNOWN_ROSTER, WIDE_SLACK
from priomon_core.state.identity import Identity
from priomon_core.state.messages import (
    Feedback,
    Push,
    Update,
)
from priomon_core.state.replica import AgentReplica, Replica
from priomon_core.state.table import row_of
from priomon_core.state.update_log import INTRODUCED, Entries
from priomon_core.wire.dense import DenseEncoder, expand_entries, read_dense_entries
from priomon_core.wire.fields import put_changes, put_pulse, read_pulse, read_update

DENSE_PUSH = 0x60  # the kind of message
_MIN_PUSH_ENTRY_BYTES = 4
_NO_ENTRIES = Entries(0)


def put_push(out: bytearray, push: Push, replica: Replica, now: int) -> None:
    entries = push.entries
    if entries.slack:
        out[0] = DENSE_PUSH
        check, data = _dense_encoder(replica.values, now).encode(entries, push.checksum)
        _put_header(out, push, entries.slack == WIDE_SLACK, check)
        out += data
    else:
        _put_header(out, push, push.positional, push.checksum)
        out += _entry_encoder(replica, now, push.positional).encode(entries)


def _put_header(out: bytearray, push: Push, first_flag: bool, checksum: int) -> None:
    """Append the fields before the entries. The last two arguments depend on the kind of push."""
    has_pulse = push.pulse is not None
    put_bits(out, (first_flag, has_pulse, push.begin, push.prune, push.missing, push.asks))
    put_integer(out, checksum)
    put_varint(out, push.number)
    put_varint(out, push.number - push.since)
    put_varint(out, push.got)
    if push.missing:
        put_varint(out, push.missing)
    put_pulse(out, push.pulse)
    put_varint(out, push.entries.count)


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
_dense_encoder = lru_cache(maxsize=1)(DenseEncoder)


# An entry of a push: the origin's rank or key, the number of versions covered, and the update.
_PushEntry = tuple[int, int, Update]


def read_push(reader: Reader, sender: int, replica: AgentReplica) -> Push:
    push, positional = _read_header(reader, sender)
    count = reader.count(_MIN_PUSH_ENTRY_BYTES, "entries")
    identities: list[Identity] = []
    if positional:
        parsed = _read_positional_entries(reader, count)
    else:
        parsed, identities = _read_keyed_entries(reader, count)
    push.claims = reader.finish()

    push.positional = positional
    push.entries, push.updates = _resolve_entries(replica, parsed, identities, positional)
    return push


def read_dense_push(reader: Reader, sender: int, replica: AgentReplica) -> Push:
    push, is_wide = _read_header(reader, sender)
    slack = WIDE_SLACK if is_wide else NARROW_SLACK
    truncated = read_dense_entries(reader, slack)
    push.claims = reader.finish()

    parsed = expand_entries(truncated, slack, push.checksum, replica)
    push.checksum = replica.roster_checksum if parsed else UNKNOWN_ROSTER
    push.entries, push.updates = _resolve_entries(replica, parsed, (), positional=True)
    return push


def _read_header(reader: Reader, sender: int) -> tuple[Push, bool]:
    """Return a positional push without entries, and the flag that depends on the kind of push."""
    first_flag, has_pulse, begin, prune, has_missing, asks = reader.bits(6, "flags of a push")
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
    header = (sender, number, number - distance, got, checksum, True)
    return Push(*header, _NO_ENTRIES, reader.length, pulse, begin, prune, missing, asks), first_flag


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


def put_feedback(out: bytearray, feedback: Feedback, replica: Replica, now: int) -> None:
    put_varint(out, feedback.number)
    put_varint(out, feedback.count)
    put_bits(out, feedback.marks)


def read_feedback(reader: Reader, sender: int, replica: AgentReplica) -> Feedback:
    number = reader.varint("number of a push")
    count = reader.varint("number of entries")
    marks = row_of(reader.bits(count, "marks"))
    return Feedback(sender, number, marks, count, reader.finish())
