"""Messages <-> bytes. Each message's writer stands beside its reader; docs/wire.md lists the bytes.

Entries stand in the order of their keys, and nothing can be written in two ways, so a message has
one encoding. The functions at the end write and read the larger fields: news of an origin, the
pulse of a tree, and notes. encoding.py has the small ones.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Sequence
from hashlib import blake2b

from priomon_core import messages
from priomon_core.compat.notes import Note, note_error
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
from priomon_core.line_reports import MIN_REPORT_BYTES, put_report, read_report
from priomon_core.messages import BUSY_FLAG, Ask, Message, Pulse, Update, encode_age
from priomon_core.metrics import MAX_METRICS
from priomon_core.replica import AgentReplica, Replica
from priomon_core.shared.sync import Sync, decode_sync
from priomon_core.table import MAX_VERSION, REQUEST_FLAG, Row, Values, copy_marked, row_of
from priomon_core.update_log import INTRODUCED, Entries

SEALED_MARKER = 0xE1  # the first byte of a datagram that is encrypted, which no plain one has
KEY_END = 1 << KEY_BITS
MAX_BUCKET_BITS = 16  # the exponent of a number of buckets
_POSITIONAL = 128  # beside the exponent of a selection


def cluster_tag(cluster: str) -> int:
    """16 bits of a hash of the cluster's name."""
    return int.from_bytes(blake2b(cluster.encode(), digest_size=2).digest(), "big")


class Codec:
    """Writes and reads the messages of one cluster."""

    def __init__(self, cluster: str) -> None:
        self._tag = cluster_tag(cluster)

    def encode(self, message: Message, replica: Replica, now: int) -> bytes:
        """The bytes of a message that the owner of `replica` sends at `now` (ns).

        Raises `TypeError` for a strategy's own message.
        """
        if type(message) not in _FORMS:
            raise TypeError(
                f"{type(message).__name__} has no form on the wire; "
                "a strategy with messages of its own can only be simulated"
            )
        kind, put, _ = _FORMS[type(message)]
        out = bytearray((kind | CLAIMS_FLAG if message.claims else kind,))
        put_integer(out, self._tag, 2)
        put_integer(out, message.sender)
        put(self, out, message, replica, now)
        if message.claims:
            put_claims(out, message.claims)
        return bytes(out)

    def decode(self, data: bytes, replica: AgentReplica) -> Message:
        """Read a datagram for the owner of `replica`, which makes room for the origins that it
        hears of.

        News of origins that were never introduced, of older generations and of the node itself are
        left out: they were not asked for. So is everything in a delta for another node, and what
        there is no room for.

        Raises `WireError` and nothing else, and allocates no more than the size of `data` allows.
        The replica is touched only after `Reader.finish`, when the whole datagram is known to be
        valid.
        """
        reader = Reader(data)
        kind = reader.byte("format")
        if kind == SEALED_MARKER:
            raise WireError(
                "the datagram is encrypted, and this node has no key; give it the cluster's",
                "sealed",
            )
        # The header is the same in all formats.
        take, tag = _READERS.get(kind & ~CLAIMS_FLAG), reader.integer("cluster tag", 2)
        if tag != self._tag:
            if take is None:
                raise WireError(f"no message begins with {kind:#04x}")
            raise WireError(
                f"expected cluster tag {self._tag:04x}, found {tag:04x}: another cluster",
                "other cluster",
            )
        sender = reader.integer("sender")
        if take is None:
            raise WireError(
                (
                    f"this release knows no messages of kind {kind & ~CLAIMS_FLAG:#04x}; "
                    "their sender runs another one"
                ),
                "other release",
            )
        return take(self, reader, sender, replica)

    def _put_digest(
        self, out: bytearray, digest: messages.Digest, replica: Replica, now: int
    ) -> None:
        keys, start, stop = replica.values.keys, digest.start, digest.start + digest.count
        is_part = start > 0 or stop < len(keys)
        put_bits(out, (is_part, digest.roster is not None, digest.probe))
        if is_part:
            put_integer(out, keys[start] if start else 0)
            put_integer(out, (keys[stop] if stop < len(keys) else KEY_END) - 1)
        put_versions(out, digest.versions, digest.roster, keys, start)

    def _take_digest(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Digest:
        is_part, positional, probe = reader.bits(3, "flags of a digest")
        low, last = 0, KEY_END - 1
        if is_part:
            low, last = reader.integer("low key"), reader.integer("last key")
            if low > last or (low, last) == (0, KEY_END - 1):
                raise WireError(f"impossible interval of keys {low:08x} to {last:08x}")
        roster, keys, versions = reader.versions(positional, low)
        if keys and keys[-1] > last:
            raise WireError(f"key {keys[-1]:08x} lies beyond the digest's last key {last:08x}")
        claims = reader.finish()
        row = None if positional else _by_key(replica, keys, versions)
        known = replica.values.keys
        start, stop = bisect_left(known, low), bisect_right(known, last)
        if row is not None:
            row = row.part(start, stop - start)
        elif replica.roster_of(start, stop - start) == roster:
            row = _by_rank(replica.present_in(start, stop - start), versions)
        else:
            # The answer begins at a known key, so it must begin at or before `low`.
            start = max(bisect_right(known, low) - 1, 0)
        return messages.Digest(
            sender, start, stop - start, row, roster, reader.length, probe, claims
        )

    def _put_delta(self, out: bytearray, delta: messages.Delta, replica: Replica, now: int) -> None:
        values, introductions, news, requests = (
            replica.values,
            bytearray(),
            bytearray(),
            bytearray(),
        )
        for i, entry in enumerate(delta.row):
            slot = delta.start + i
            if entry >= REQUEST_FLAG:
                put_integer(requests, values.keys[slot])
                put_varint(requests, entry & MAX_VERSION)
            elif entry:
                since = delta.since[i] & MAX_VERSION
                part = news if since else introductions
                if since:
                    put_integer(part, values.keys[slot])
                else:
                    put_identity(part, values.identity(slot))
                put_changes(part, values, slot, since, entry, now)
        put_integer(out, delta.recipient)
        for count in (delta.introductions, delta.news, delta.requests):
            put_varint(out, count)
        out += introductions + news + requests

    def _put_correction(
        self, out: bytearray, correction: messages.Correction, replica: Replica, now: int
    ) -> None:
        put_integer(out, correction.recipient)
        out += b"\1\0\0"  # one introduction
        put_identity(out, correction.identity)
        put_update(out, 1, 255, ())

    def _take_delta(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Delta:
        recipient = reader.integer("recipient")
        counts = [
            reader.count(1 + KEY_BYTES, what) for what in ("introductions", "news", "requests")
        ]
        introduced = [(reader.identity(), read_update(reader, 1)) for _ in range(counts[0])]
        updates = {identity.key: update for identity, update in introduced}
        if list(updates) != sorted(updates):
            raise WireError("introductions out of order")
        key = -1
        for _ in range(counts[1]):
            key = reader.key_after(key)
            updates[key] = read_update(reader, 1)
        requests: dict[int, int] = {}
        key = -1
        for _ in range(counts[2]):
            key = reader.key_after(key)
            requests[key] = reader.version(0)
        if len(updates.keys() | requests.keys()) < sum(counts):
            raise WireError("an origin has more than one entry in a delta")
        claims = reader.finish()
        if recipient != replica.key:
            return messages.Delta(
                sender, recipient, 0, 0, Row(0), Row(0), 0, 0, 0, reader.length, {}, claims
            )
        fresh = {
            identity.key: replica.introduce(identity) is not None for identity, _ in introduced
        }
        row, since = Row(len(replica.versions)), Row(len(replica.versions))
        taken: dict[int, Update] = {}
        for key, update in updates.items():
            slot = replica.latest.find(key)
            # Nobody knows it better than itself.
            if slot == replica.own and update.version > replica.versions[slot]:
                replica.disputed |= key not in fresh
            elif slot == replica.own or (
                slot is not None and fresh.get(key, replica.versions[slot] > 0)
            ):
                row[slot], since[slot], taken[slot] = update.version, key not in fresh, update
        asked = {
            slot: version
            for key, version in requests.items()
            if (slot := replica.latest.find(key)) is not None
        }
        for slot, version in asked.items():
            row[slot] = version | REQUEST_FLAG
        news = sum([since[slot] for slot in taken])
        return messages.Delta(
            sender,
            recipient,
            0,
            len(row),
            row,
            since,
            len(taken) - news,
            news,
            len(asked),
            reader.length,
            taken,
            claims,
        )

    def _put_push(self, out: bytearray, push: messages.Push, replica: Replica, now: int) -> None:
        put_bits(
            out,
            (
                push.positional,
                push.pulse is not None,
                push.begin,
                push.prune,
                push.missing,
                push.asks,
            ),
        )
        put_integer(out, push.checksum)
        put_varint(out, push.number)
        put_varint(out, push.number - push.since)
        put_varint(out, push.got)
        if push.missing:
            put_varint(out, push.missing)
        put_pulse(out, push.pulse)
        put_varint(out, push.entries.count)
        previous = -1
        for slot, rank, version, base, _, _ in push.entries:
            steps = version - base if base > 0 else 0
            if push.positional:
                put_varint(out, (rank - previous - 1) * 2 + (steps != 1))
                previous = rank
            if not push.positional or steps != 1:
                put_varint(out, steps)
            if base == INTRODUCED:
                put_identity(out, replica.values.identity(slot))
            elif not push.positional:
                put_integer(out, replica.values.keys[slot])
            put_changes(out, replica.values, slot, max(base, 0), version, now)

    def _take_push(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Push:
        positional, beats, begin, prune, lacks, asks = reader.bits(6, "flags of a push")
        checksum = reader.integer("roster")
        number, distance, got = (
            reader.varint("number"),
            reader.varint("distance"),
            reader.varint("push got"),
        )
        if distance > number:
            raise WireError(f"push {number} cannot come {distance} after another")
        missing = reader.varint("pushes missing") if lacks else 0
        if lacks and not missing:
            raise WireError("a push that asks for a repetition must name at least one number")
        pulse = read_pulse(reader) if beats else None
        # Rank or key, versions since the base, and what is new.
        entries: list[tuple[int, int, Update]] = []
        introduced: list[Identity] = []
        name = -1
        for _ in range(reader.count(4, "entries")):
            code = reader.varint("rank") if positional else 1
            steps = reader.varint("versions") if code & 1 else 1
            if positional and code & 1 and steps == 1:
                raise WireError("one version since the base is not written out")
            if positional:
                name += 1 + code // 2
            elif steps:
                name = reader.key_after(name)
            else:
                introduced.append(reader.identity())
                if introduced[-1].key <= name:
                    raise WireError("introductions out of order")
                name = introduced[-1].key
            update = read_update(reader, 1)
            if steps >= update.version:
                raise WireError(f"version {update.version} has no base {steps} versions before it")
            entries.append((name, steps, update))
        claims = reader.finish()
        refused = {
            identity.key
            for identity in introduced
            if replica.introduce(identity) is None and identity != replica.identity
        }
        # A later one took its place.
        refused |= {
            identity.key for identity in introduced if replica.latest.find(identity.key) is None
        }
        known = (
            [slot for slot, version in enumerate(replica.present()) if version]
            if positional and entries
            else []
        )
        updates: dict[int, Update] = {}
        told = Entries(len(entries))
        for name, steps, update in entries:
            # an origin that is not known yet is a gap, and will be asked for
            slot = (
                None
                if name in refused
                else replica.slot(name)
                if not positional
                else known[name]
                if name < len(known)
                else None
            )
            # Nobody knows it better than itself.
            if slot is not None and (
                slot != replica.own or update.version <= replica.versions[slot]
            ):
                updates[slot] = update
                told.put(
                    slot,
                    0,
                    update.version,
                    update.version - steps if steps else 0 if positional else INTRODUCED,
                )
        numbers = number, number - distance, got, checksum
        return messages.Push(
            sender,
            *numbers,
            positional,
            told,
            reader.length,
            pulse,
            begin,
            prune,
            missing,
            asks,
            updates,
            claims,
        )

    def _put_feedback(
        self, out: bytearray, feedback: messages.Feedback, replica: Replica, now: int
    ) -> None:
        put_varint(out, feedback.number)
        put_varint(out, feedback.count)
        put_bits(out, feedback.marks)

    def _take_feedback(
        self, reader: Reader, sender: int, replica: AgentReplica
    ) -> messages.Feedback:
        number, count = reader.varint("number of a push"), reader.varint("number of entries")
        return messages.Feedback(
            sender, number, row_of(reader.bits(count, "marks")), count, reader.finish()
        )

    def _put_summary(
        self, out: bytearray, summary: messages.Summary, replica: Replica, now: int
    ) -> None:
        put_bits(
            out,
            (
                summary.checksum is not None,
                summary.pulse is not None,
                summary.asks,
                summary.probe,
                summary.firm,
            ),
        )
        if summary.checksum is not None:
            put_integer(out, summary.checksum)
        put_pulse(out, summary.pulse)

    def _take_summary(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Summary:
        hashes, beats, asks, probe, firm = reader.bits(5, "flags of a summary")
        checksum = reader.integer("hash") if hashes else None
        pulse = read_pulse(reader) if beats else None
        return messages.Summary(sender, checksum, pulse, asks, firm, probe, reader.finish())

    def _put_buckets(
        self, out: bytearray, buckets: messages.Buckets, replica: Replica, now: int
    ) -> None:
        out.append(buckets.bits)
        for bucket in buckets.sums:
            put_integer(out, bucket, messages.BUCKET_BYTES)

    def _take_buckets(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Buckets:
        bits = _take_exponent(reader.byte("exponent"))
        sums = row_of([reader.integer("bucket", messages.BUCKET_BYTES) for _ in range(1 << bits)])
        return messages.Buckets(sender, bits, sums, reader.finish())

    def _put_selection(
        self, out: bytearray, selection: messages.Selection, replica: Replica, now: int
    ) -> None:
        out.append(selection.bits | _POSITIONAL if selection.roster else selection.bits)
        put_bits(out, selection.marks)
        put_versions(out, selection.row, selection.roster, replica.values.keys, 0)

    def _take_selection(
        self, reader: Reader, sender: int, replica: AgentReplica
    ) -> messages.Selection:
        first = reader.byte("exponent")
        bits = _take_exponent(first & ~_POSITIONAL)
        marks = row_of(reader.bits(1 << bits, "marks"))
        roster, keys, versions = reader.versions(first >= _POSITIONAL, 0)
        for key in keys:
            if not marks[key >> KEY_BITS - bits]:
                raise WireError(f"key {key:08x} lies in no bucket that was selected")
        claims = reader.finish()
        if roster is not None:
            roster, selected = (replica.roster_size, roster[1]), Row(len(replica.versions))
            known, _ = copy_marked(
                replica.present(), replica.values.keys, KEY_BITS - bits, marks, selected
            )
            row = (
                _by_rank(selected, versions)
                if roster == replica.roster and known == len(versions)
                else None
            )
        else:
            row = _by_key(replica, keys, versions)
        return messages.Selection(
            sender, bits, marks, row, len(versions), roster, reader.length, claims
        )

    def _put_call(self, out: bytearray, call: messages.Call, replica: Replica, now: int) -> None:
        out[0] += call.kind - Ask.PING
        if call.kind >= Ask.PING_REQUEST:
            put_integer(out, call.requester)
            put_integer(out, call.target)

    def _take_call(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Call:
        kind = Ask(reader.data[0] & 7)
        subjects = (
            (reader.integer("requester"), reader.integer("target"))
            if kind >= Ask.PING_REQUEST
            else (0, 0)
        )
        return messages.Call(sender, kind, *subjects, reader.finish())

    def _put_echo(self, out: bytearray, echo: Echo, replica: Replica, now: int) -> None:
        put_bits(out, (echo.is_answer,))
        out += bytes((echo.number, echo.backlog))
        put_varint(out, len(echo.reports))
        for report in echo.reports:
            put_report(out, report)

    def _take_echo(self, reader: Reader, sender: int, replica: AgentReplica) -> Echo:
        (is_answer,) = reader.bits(1, "flags of an echo")
        number, backlog = reader.byte("number of an echo"), reader.byte("backlog")
        reports, key = [], -1
        for _ in range(reader.count(MIN_REPORT_BYTES, "line reports")):
            reports.append(read_report(reader, key))
            key = reports[-1].key
        return Echo(sender, number, is_answer, backlog, tuple(reports), reader.finish())

    def _put_query(self, out: bytearray, query: messages.Query, replica: Replica, now: int) -> None:
        put_integer(out, query.number, messages.READ_NUMBER_BYTES)
        put_integer(out, query.target)
        put_varint(out, query.since)

    def _take_query(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Query:
        number, target = (
            reader.integer("read", messages.READ_NUMBER_BYTES),
            reader.integer("target"),
        )
        return messages.Query(sender, number, target, reader.version(0), reader.finish())

    def _put_answer(
        self, out: bytearray, answer: messages.Answer, replica: Replica, now: int
    ) -> None:
        put_integer(out, answer.number, messages.READ_NUMBER_BYTES)
        put_update(out, answer.version, answer.age, answer.levels)

    def _take_answer(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Answer:
        number, update = reader.integer("read", messages.READ_NUMBER_BYTES), read_update(reader, 0)
        return messages.Answer(sender, number, *update, reader.length, reader.finish())

    def _put_notes(
        self, out: bytearray, message: messages.Notes, replica: Replica, now: int
    ) -> None:
        put_bits(out, (message.checksum is not None,))
        if message.checksum is not None:
            put_integer(out, message.checksum)
        put_varint(out, len(message.notes))
        for note in message.notes:
            put_note(out, note)

    def _take_notes(self, reader: Reader, sender: int, replica: AgentReplica) -> messages.Notes:
        checksum = reader.integer("hash") if reader.bits(1, "flags of notes")[0] else None
        notes: list[Note] = []
        for _ in range(reader.count(MIN_NOTE_BYTES, "notes")):
            notes.append(read_note(reader))
            if len(notes) > 1 and notes[-1].key <= notes[-2].key:
                raise WireError(f"note {notes[-1].key!r} out of order")
        return messages.Notes(sender, tuple(notes), checksum, reader.finish())

    def _put_sync(self, out: bytearray, message: Sync, replica: Replica, now: int) -> None:
        out += message.body

    def _take_sync(self, reader: Reader, sender: int, replica: AgentReplica) -> Sync:
        return decode_sync(reader, sender)


def _by_key(replica: AgentReplica, keys: Sequence[int], versions: Sequence[int]) -> Row:
    """A row of the replica with these versions of the origins with these `keys`."""
    slots = [replica.slot(key) for key in keys]  # the keys rise, so no later one moves a slot
    row = Row(len(replica.versions))
    for slot, version in zip(slots, versions, strict=True):
        if slot is not None:
            row[slot] = version
    return row


def _by_rank(present: Row, versions: Sequence[int]) -> Row:
    """The row that has these versions, in this order, where `present` is not 0."""
    following = iter(versions)
    return row_of([next(following) if held else 0 for held in present])


def _take_exponent(number: int) -> int:
    if not 1 <= number <= MAX_BUCKET_BITS:
        raise WireError(f"expected 2 to 2^{MAX_BUCKET_BITS} buckets, found 2^{number}")
    return number


# First byte, writer, reader.
_FORMS: dict[type, tuple[int, Callable[..., None], Callable[..., Message]]] = {
    messages.Answer: (0x40, Codec._put_answer, Codec._take_answer),
    messages.Digest: (0x41, Codec._put_digest, Codec._take_digest),
    messages.Delta: (0x42, Codec._put_delta, Codec._take_delta),
    messages.Correction: (0x42, Codec._put_correction, Codec._take_delta),
    messages.Call: (0x43, Codec._put_call, Codec._take_call),  # to 0x46
    messages.Query: (0x47, Codec._put_query, Codec._take_query),
    Echo: (0x57, Codec._put_echo, Codec._take_echo),
    messages.Push: (0x50, Codec._put_push, Codec._take_push),
    messages.Feedback: (0x51, Codec._put_feedback, Codec._take_feedback),
    messages.Summary: (0x52, Codec._put_summary, Codec._take_summary),
    messages.Buckets: (0x53, Codec._put_buckets, Codec._take_buckets),
    messages.Selection: (0x54, Codec._put_selection, Codec._take_selection),
    messages.Notes: (0x55, Codec._put_notes, Codec._take_notes),
    Sync: (0x56, Codec._put_sync, Codec._take_sync),
}
_READERS = {kind: take for kind, _, take in _FORMS.values()} | dict.fromkeys(
    (0x44, 0x45, 0x46), Codec._take_call
)


MIN_NOTE_BYTES = Note("k", "", 1, 0, 1).size


def put_changes(
    out: bytearray, values: Values, slot: int, since: int, version: int, now: int
) -> None:
    """Append what changed in an origin after version `since`."""
    put_update(
        out,
        version,
        encode_age(values.age(slot, version, now)),
        values.changes(slot, since, version),
    )


def put_update(out: bytearray, version: int, age: int, levels: tuple[Change, ...]) -> None:
    """Append the levels of a version; version 0 has none."""
    put_varint(out, version)
    if version:
        out.append(age)
        mask = 0
        for metric, _ in levels:
            mask |= 1 << metric
        put_varint(out, mask)
        for _, level in levels:
            put_level(out, level)


def read_update(reader: Reader, smallest: int) -> Update:
    """Read the levels of a version that is at least `smallest`."""
    version = reader.version(smallest)
    if not version:
        return Update(0, 0, ())
    age, mask, metric, levels = reader.byte("age"), reader.varint("mask of metrics"), 0, []
    if mask >> MAX_METRICS:
        raise WireError(f"expected at most {MAX_METRICS} metrics, found more")
    while mask:
        if mask & 1:
            levels.append((metric, reader.level()))
        mask >>= 1
        metric += 1
    return Update(version, age, tuple(levels))


def put_pulse(out: bytearray, pulse: Pulse | None) -> None:
    """Append a pulse if there is one."""
    if pulse is not None:
        put_integer(out, pulse.root)
        put_varint(out, pulse.number)
        out.append(pulse.hops | (BUSY_FLAG if pulse.busy else 0))
        out.append(pulse.lead)


def read_pulse(reader: Reader) -> Pulse:
    """Read a pulse."""
    root, number, hops = reader.integer("root"), reader.varint("pulse"), reader.byte("hops")
    return Pulse(root, number, hops & ~BUSY_FLAG, hops & BUSY_FLAG != 0, reader.byte("lead"))


def put_note(out: bytearray, note: Note) -> None:
    """Append a note."""
    put_text(out, note.key)
    put_text(out, note.text)
    put_varint(out, note.counter)
    put_integer(out, note.writer)
    put_varint(out, note.life)


def read_note(reader: Reader) -> Note:
    """Read a note."""
    key, text = reader.text("key of a note"), reader.text("text of a note")
    note = Note(
        key, text, reader.varint("counter"), reader.integer("writer"), reader.varint("life")
    )
    if wrong := note_error(note):
        raise WireError(wrong)
    return note
