"""The `Sync` message, which replicates the stores, and its encoding; see docs/reference/wire.md.

Entries that are written together tend to differ only in the end of their keys, such as the
incidents of a mass failure. So an entry leaves out what it has in common with the one before it:
the start of the key, the text, and the version.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from enum import IntEnum
from typing import NamedTuple

from priomon_core.encoding import Reader, put_bits, put_integer, put_varint
from priomon_core.errors import WireError
from priomon_core.shared.entry import FOREVER, Entry, validation_error
from priomon_core.shared.ranges import BRANCHES, MAX_DEPTH, Range
from priomon_core.state.messages import HEADER_BYTES, Claim, Message, claims_size

FORMAT = 3  # the first wire format that has this message
HEADROOM = HEADER_BYTES + 1 + 2 + 2  # the header, the flags and two counts
_SAME_TEXT, _SAME_VERSION = 64, 128  # flags in the byte with an entry's store number
_NO_ENTRY = Entry("", "", 0, 0, 0)  # precedes the first entry of a message


class Step(IntEnum):
    """A step in comparing two nodes' stores, which determines what a `RangeItem` contains."""

    HASH = 0  # the hash of the range
    SPLIT = 1  # the hashes of its 16 parts
    HAVE = 2  # the short fingerprints of all entries that the sender has in the range
    WANT = 3  # the short fingerprints of entries that the sender asks for


class RangeItem(NamedTuple):
    """One step in the comparison of a range of the store with the number `store`."""

    store: int
    step: Step
    span: Range
    values: tuple[int, ...]


class EntryItem(NamedTuple):
    """An entry of the store with the number `store`."""

    store: int
    entry: Entry


class Sync(Message):
    """A message that replicates shared stores. It carries entries, and hashes to compare.

    If the attribute `push` is set, the entries are new and the recipient forwards them. If `urgent`
    is set, the message should be sent before others. A message that is not urgent may be dropped on
    a congested link, because the next comparison repairs the loss.
    """

    def __init__(
        self,
        sender: int,
        ranges: tuple[RangeItem, ...] = (),
        entries: tuple[EntryItem, ...] = (),
        push: bool = False,
        urgent: bool = False,
        claims: tuple[Claim, ...] = (),
    ) -> None:
        body = bytearray()
        put_bits(body, (push, urgent))
        put_varint(body, len(ranges))
        for item in ranges:
            body += _encode_range(item)
        put_varint(body, len(entries))
        previous = _NO_ENTRY
        for store, entry in entries:
            body += _encode_entry(store, entry, previous)
            previous = entry
        super().__init__(sender, HEADER_BYTES + len(body) + claims_size(claims), False, claims)
        self.ranges = ranges
        self.entries = entries
        self.push = push
        self.urgent = urgent
        self.is_bulk = not urgent
        self.body = bytes(body)
        """The bytes between the header and the claims."""


def pack(
    sender: int,
    ranges: Iterable[RangeItem],
    entries: Iterable[EntryItem],
    limit: int,
    push: bool = False,
    urgent: bool = False,
) -> Iterator[Sync]:
    """Yield messages of at most `limit` bytes that hold all items.

    An entry that is larger than that gets a message of its own.
    """
    packed_ranges: list[RangeItem] = []
    packed_entries: list[EntryItem] = []
    room = limit - HEADROOM
    items: list[RangeItem | EntryItem] = [*ranges, *entries]
    for item in items:
        size = _size(item, packed_entries)
        if size > room and (packed_ranges or packed_entries):
            yield Sync(sender, tuple(packed_ranges), tuple(packed_entries), push, urgent)
            packed_ranges, packed_entries, room = [], [], limit - HEADROOM
            size = _size(item, packed_entries)
        room -= size
        if isinstance(item, RangeItem):
            packed_ranges.append(item)
        else:
            packed_entries.append(item)
    if packed_ranges or packed_entries:
        yield Sync(sender, tuple(packed_ranges), tuple(packed_entries), push, urgent)


def _size(item: RangeItem | EntryItem, earlier: Sequence[EntryItem]) -> int:
    if isinstance(item, RangeItem):
        return len(_encode_range(item))
    return len(_encode_entry(item.store, item.entry, earlier[-1].entry if earlier else _NO_ENTRY))


def _encode_range(item: RangeItem) -> bytearray:
    out = bytearray((item.store, item.step, item.span.depth))
    put_varint(out, item.span.prefix)
    put_varint(out, len(item.values))
    for value in item.values:
        put_integer(out, value)
    return out


def _encode_entry(store: int, entry: Entry, previous: Entry) -> bytearray:
    key, previous_key = entry.key.encode(), previous.key.encode()
    shared = 0
    while shared < min(len(key), len(previous_key)) and key[shared] == previous_key[shared]:
        shared += 1
    out = bytearray((store, shared, len(key) - shared))
    out += key[shared:]
    if entry.text == previous.text:
        out[0] |= _SAME_TEXT
    else:
        text = entry.text.encode()
        put_varint(out, len(text))
        out += text
    if (entry.version, entry.life, entry.age) == (previous.version, previous.life, previous.age):
        out[0] |= _SAME_VERSION
    else:
        put_varint(out, entry.counter)
        put_integer(out, entry.writer)
        put_varint(out, 0 if entry.life == FOREVER else entry.life)
        put_varint(out, entry.age)
    return out


def decode_sync(reader: Reader, sender: int) -> Sync:
    """Read the rest of a datagram after its header. Raises `WireError`."""
    push, urgent = reader.bits(2, "flags of a sync message")
    ranges = tuple([_decode_range(reader) for _ in range(reader.count(5, "ranges"))])
    entries: list[EntryItem] = []
    for _ in range(reader.count(3, "entries")):
        entries.append(_decode_entry(reader, entries[-1].entry if entries else _NO_ENTRY))
    message = Sync(sender, ranges, tuple(entries), push, urgent, reader.finish())
    if not reader.data.startswith(message.body, HEADER_BYTES):
        raise WireError(
            "invalid encoding: an entry repeats a field that it should inherit from the previous "
            "entry"
        )
    return message


def _decode_range(reader: Reader) -> RangeItem:
    store, step = reader.byte("store"), reader.byte("step")
    span = Range(reader.byte("depth"), reader.varint("prefix"))
    values = tuple([reader.integer("hash") for _ in range(reader.count(4, "hashes"))])
    if step > Step.WANT:
        raise WireError(f"unknown step {step} in an anti-entropy message")
    if span.depth + (step == Step.SPLIT) > MAX_DEPTH or span.prefix >= BRANCHES**span.depth:
        raise WireError(f"impossible range {span.prefix:x} at depth {span.depth}")
    if (step == Step.HASH and len(values) != 1) or (step == Step.SPLIT and len(values) != BRANCHES):
        raise WireError(
            f"wrong number of hashes for a key range in an anti-entropy message: {len(values)}"
        )
    return RangeItem(store, Step(step), span, values)


def _decode_entry(reader: Reader, previous: Entry) -> EntryItem:
    flags, shared = reader.byte("store"), reader.byte("shared bytes of a key")
    key = _decode_text(
        previous.key.encode()[:shared] + reader.raw(reader.byte("length of a key"), "entry")
    )
    entry = previous._replace(key=key)
    if not flags & _SAME_TEXT:
        entry = entry._replace(
            text=_decode_text(reader.raw(reader.varint("length of a text"), "entry"))
        )
    if not flags & _SAME_VERSION:
        counter, writer, life, age = (
            reader.varint("counter"),
            reader.integer("writer"),
            reader.varint("life"),
            reader.varint("age"),
        )
        entry = Entry(key, entry.text, counter, writer, life or FOREVER, age)
    if error := validation_error(entry):
        raise WireError(f"entry {key!r}: {error}")
    return EntryItem(flags & ~(_SAME_TEXT | _SAME_VERSION), entry)


def _decode_text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        raise WireError(f"entry: {error}") from None
