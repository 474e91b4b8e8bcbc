"""A replicated key-value store. The last write to a key wins, so copies can merge in any order.

*Versions* come from a hybrid logical clock (Kulkarni et al., 2014): the wall clock in tenths of a
second, or one more than the highest counter seen if that is larger. So a write always wins over
those that its writer had seen, and of two writes on different sides of a partition the later one
wins, as far as the clocks agree. A counter from a clock that was far ahead keeps running with the
age of its entry. Otherwise the side with more writes would win until that date.

*Limits.* Each kind of store says which of its entries may be evicted. All others are *pinned*. A
local write that would exceed the `quota` of pinned entries fails. Entries from peers are accepted
up to the larger `capacity`, because both sides of a partition may have used their quota. A full
store evicts the evictable entry with the lowest version, so all nodes evict the same entries.

*Counters* from peers may not exceed a ceiling that rises with the wall clock. Otherwise one write
with the highest possible counter could never be replaced.

*Long texts* are stored as pieces under "KEY 0", "KEY 1" and so on, each of which starts with the
number of pieces. Pieces belong together if they have the same version, so a reader never sees a
mixture of two texts.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from heapq import heapify, heappop, heappush
from typing import NamedTuple

from priomon_core.config import NEVER, SECOND
from priomon_core.errors import SettingError
from priomon_core.shared.clock import EPOCH_NS, TOLERANCE_NS
from priomon_core.shared.entry import (
    FOREVER,
    MAX_AGE_SECONDS,
    MAX_COUNTER,
    MAX_LIFE_SECONDS,
    Entry,
    deduplicate,
    validation_error,
)
from priomon_core.shared.ranges import RangeIndex

CLOCK_TICK_NS = SECOND // 10
COUNTER_HEADROOM = 1 << 20  # for writes after one by a clock that is centuries ahead
PIECE_BYTES = 192  # the most for the key and text of a piece
MAX_PIECES = 16


class StoreFullError(SettingError):
    """A write does not fit in its store; nothing was changed."""


class Writer:
    """The local node as the author of entries.

    `key` returns its current key, and `on_write` is called after every local write.
    """

    def __init__(
        self, key: Callable[[], int], on_write: Callable[[Store, Sequence[Entry], int], None]
    ) -> None:
        self.key = key
        self.on_write = on_write
        self.wall_offset: int | None = None
        """The Unix time minus the node's time (ns), or None if it is unknown."""

    def set_wall_clock(self, unix_ns: int, now: int) -> None:
        """Record that the wall clock shows `unix_ns` at the node's time `now`."""
        self.wall_offset = unix_ns - now

    def ticks(self, now: int) -> int:
        """Return the wall-clock time in ticks, for versioning entries, or 0 if it is unknown."""
        if self.wall_offset is None:
            return 0
        ticks = (now + self.wall_offset - EPOCH_NS) // CLOCK_TICK_NS
        # A clock that is centuries ahead must leave room for later writes.
        return min(ticks, MAX_COUNTER // 2)

    def counter_after(self, counter: int, written: int, now: int) -> int:
        """Return the counter for a write that follows one with `counter` at the time `written`."""
        ticks = self.ticks(now)
        if self.wall_offset is not None and (counter - ticks) * CLOCK_TICK_NS > TOLERANCE_NS:
            ticks = min(counter + (now - written) // CLOCK_TICK_NS, MAX_COUNTER // 2)
        return min(max(counter + 1, ticks), MAX_COUNTER)

    def counter_ceiling(self, now: int) -> int:
        """Return the highest counter to accept. It is above every clock, and keeps rising."""
        return MAX_COUNTER // 2 + COUNTER_HEADROOM + max(0, self.ticks(now)) // 2


class Change(NamedTuple):
    """A pending write to one key. It gets its version when it is applied."""

    key: str
    text: str
    life: int
    age: int = 0


class _Record(NamedTuple):
    """A stored entry, with its expiry and write times on the node's clock (ns)."""

    entry: Entry
    expires: int
    written: int


class Store:
    """One node's copy of a store. Subclasses set the limits.

    `now` and lifetimes are in ns of the node's clock. Writes put messages into the node's outbox,
    which the driver then has to send.
    """

    name = ""
    quota = 0
    capacity = 0
    full_message = ""
    max_tombstone_seconds = MAX_LIFE_SECONDS
    orders_all_keys = True
    """Whether a write gets a higher counter than every entry seen, and not only than the entries
    that it replaces.
    """
    remembers_expiry = False
    """Whether an entry that expires leaves a tombstone. A copy on a machine whose clock stood
    still, such as a saved virtual machine, then cannot bring the entry back.
    """

    def __init__(self, writer: Writer) -> None:
        self.changes = 0
        """Grows whenever an entry is stored or dropped."""
        self.pinned = 0
        """The number of entries that count against the quota."""
        self.rejected = 0
        """The number of entries from peers or files that did not fit or were not allowed."""
        self.index = RangeIndex()
        self._writer = writer
        self._records: dict[str, _Record] = {}
        self._sorted_keys: list[str] = []
        self._highest = 0, 0  # the highest counter seen, and when it was written
        # The entries from files whose ages are provisional, each with the `Writer.wall_offset` from
        # which its age was calculated, or None if no clock can correct it.
        self._restored: dict[str, int | None] = {}
        # Two heaps. An item whose entry was replaced stays until it reaches the top, or until
        # `_compact_heaps` runs.
        self._by_expiry: list[tuple[int, str]] = []
        self._evictable: list[tuple[tuple[int, int], str]] = []

    def __len__(self) -> int:
        """Return the number of entries, tombstones included."""
        return len(self._records)

    def can_evict(self, entry: Entry) -> bool:
        """Return whether an entry may be dropped to make room for a newer one."""
        return True

    def is_allowed(self, entry: Entry) -> bool:
        """Return whether a well-behaved peer could have written an entry."""
        return True

    def is_urgent(self, entry: Entry) -> bool:
        """Return whether a change is sent at once. Other changes wait for the next round."""
        return True

    def is_routine(self, entry: Entry) -> bool:
        """Return whether an urgent change may reach a few nodes later than the rest."""
        return False

    # Reading

    def get(self, key: str, now: int) -> Entry | None:
        """Return the entry of a key, or None if there is none."""
        entry = self.get_raw(key, now)
        if entry is None or not entry.text:
            return None
        return entry

    def get_raw(self, key: str, now: int) -> Entry | None:
        """Return the entry of a key even if it is a tombstone."""
        record = self._records.get(key)
        if record is None or record.expires <= now:
            return None
        life = FOREVER
        if record.expires != NEVER:
            # Round down, so that forwarding an entry cannot extend its lifetime.
            life = (record.expires - now) // SECOND
        age = min(max(0, now - record.written) // SECOND, MAX_AGE_SECONDS)
        entry = record.entry
        return Entry(key, entry.text, entry.counter, entry.writer, life, age)

    def find(self, prefix: str, now: int) -> list[Entry]:
        """Return the entries whose keys start with `prefix`, sorted by key."""
        return [
            entry for key in self._keys_with(prefix) if (entry := self.get(key, now)) is not None
        ]

    def dump(self, now: int) -> list[Entry]:
        """Return all entries and tombstones that last at least another second, sorted by key."""
        return list(self.iterate(now))

    def iterate(self, now: int) -> Iterator[Entry]:
        """Yield the entries of `dump` one at a time. The store must not change meanwhile."""
        entries = (self.get_raw(key, now) for key in self._sorted_keys)
        return (entry for entry in entries if entry is not None and entry.life > 0)

    def find_long(self, prefix: str, now: int) -> dict[str, Entry | None]:
        """Return the long texts under `prefix`, each as one entry, or None if it is incomplete."""
        pieces_by_key: dict[str, list[Entry]] = {}
        for piece in self.find(prefix, now):
            pieces_by_key.setdefault(piece.key.rpartition(" ")[0], []).append(piece)
        texts: dict[str, Entry | None] = {}
        for key, pieces in pieces_by_key.items():
            newest = max(piece.version for piece in pieces)
            first = self.get_raw(f"{key} 0", now)
            if first is not None and not first.text and first.version > newest:
                continue  # removed by a node that had not seen these pieces
            texts[key] = _join_pieces(key, [piece for piece in pieces if piece.version == newest])
        return texts

    def _keys_with(self, prefix: str) -> list[str]:
        start = bisect_left(self._sorted_keys, prefix)
        # U+10FFFF sorts last, and no key contains it because it is unprintable.
        stop = bisect_left(self._sorted_keys, prefix + "\U0010ffff")
        return self._sorted_keys[start:stop]

    # Writing

    def put(self, texts: Mapping[str, str], now: int, lifetime: int | None, age: int = 0) -> None:
        """Write a text under each key.

        Without a `lifetime` the entries are permanent. `age` backdates them, in seconds. Raises
        `SettingError` or its subclass `StoreFullError`, and then changes nothing.
        """
        life = _life_of(lifetime)
        self.write([Change(key, text, life, age) for key, text in texts.items()], now)

    def remove(self, keys: Iterable[str], now: int) -> None:
        """Replace entries with tombstones. Keys that have no entry are ignored."""
        self.write(self.tombstones(keys, now), now)

    def put_long(self, key: str, text: str, now: int, lifetime: int | None) -> None:
        """Write an ASCII text in pieces. Raises the same errors as `put`."""
        pieces = split_text(key, text)
        changes = [
            Change(f"{key} {i}", f"{len(pieces)} {piece}", _life_of(lifetime))
            for i, piece in enumerate(pieces)
        ]
        unused_keys = [f"{key} {i}" for i in range(len(pieces), MAX_PIECES)]
        self.write(changes + self.tombstones(unused_keys, now), now)

    def remove_long(self, key: str, now: int) -> None:
        """Remove a long text."""
        self.remove([f"{key} {i}" for i in range(MAX_PIECES)], now)

    def tombstones(self, keys: Iterable[str], now: int) -> list[Change]:
        """Return the changes that remove these keys.

        A tombstone outlives its entry, up to `max_tombstone_seconds`.
        """
        entries = (self.get(key, now) for key in keys)
        longest = self.max_tombstone_seconds
        return [
            Change(
                entry.key, "", longest if self.remembers_expiry else min(entry.life + 1, longest)
            )
            for entry in entries
            if entry is not None
        ]

    def expiry_tombstone(self, entry: Entry) -> Entry | None:
        """Return the tombstone that replaces an entry when it expires, if there is one.

        It has the lowest version with a higher counter. All nodes thus create the same tombstone,
        and it cannot remove a later write that a node has not received yet.
        """
        if not (self.remembers_expiry and entry.text):
            return None
        return Entry(entry.key, "", entry.counter + 1, 0, self.max_tombstone_seconds)

    def clear(self) -> None:
        """Forget all entries on this node, without removing them from its peers."""
        for key in reversed(self._sorted_keys.copy()):
            self._drop(key)

    def write(self, changes: Sequence[Change], now: int) -> None:
        """Apply all changes with one new version, or none of them.

        Raises the same errors as `put`.
        """
        if not changes:
            return
        self.expire(now)
        counter, writer = self._next_counter(changes, now), self._writer.key()
        entries = [Entry(key, text, counter, writer, life, age) for key, text, life, age in changes]
        for entry in entries:
            if error := validation_error(entry):
                raise SettingError(error)
        self._check_quota(entries)
        for entry in entries:
            if entry.key not in self._records and (victim := self._victim_for(entry)) is not None:
                self._drop(victim.key)
            self._insert(entry, now)
        self._writer.on_write(self, entries, now)

    def _next_counter(self, changes: Sequence[Change], now: int) -> int:
        seen = self._highest
        if not self.orders_all_keys:
            replaced = filter(None, (self._records.get(change.key) for change in changes))
            seen = max(((each.entry.counter, each.written) for each in replaced), default=(0, now))
        return self._writer.counter_after(*seen, now)

    def _check_quota(self, entries: Sequence[Entry]) -> None:
        pinned, new_keys = self.pinned, 0
        for entry in entries:
            record = self._records.get(entry.key)
            if record is None:
                new_keys += 1
            elif not self.can_evict(record.entry):
                pinned -= 1
            if not self.can_evict(entry):
                pinned += 1
        # Above the quota, as after a partition, entries can still be changed and removed.
        if pinned > max(self.quota, self.pinned) or self.pinned + new_keys > self.capacity:
            raise StoreFullError(self.full_message)

    # Merging and expiry

    def merge(self, entry: Entry, now: int) -> bool:
        """Store a valid entry from a peer or a file if it is newer than the local one and fits.

        Return whether it was stored.
        """
        self.expire(now)
        record = self._records.get(entry.key)
        if record is not None and record.entry.version >= entry.version:
            return False
        if entry.counter > self._writer.counter_ceiling(now) or not self.is_allowed(entry):
            self.rejected += 1
            return False
        if record is None and self._is_full_for(entry):
            victim = self._victim_for(entry)
            if self.can_evict(entry) and (
                victim is None or (entry.version, entry.key) < (victim.version, victim.key)
            ):
                return False  # it would be the first to be evicted
            if victim is None:
                self.rejected += 1
                return False
            self._drop(victim.key)
        self._insert(entry, now)
        return True

    def expire(self, now: int) -> None:
        """Drop the expired entries."""
        while self._by_expiry and self._by_expiry[0][0] <= now:
            _, key = heappop(self._by_expiry)
            record = self._records.get(key)
            if record is not None and record.expires <= now:
                # A provisional age may be wrong, so it must not remove the entry from other nodes.
                tombstone = None if key in self._restored else self.expiry_tombstone(record.entry)
                self._drop(key)
                if tombstone is not None:
                    self._insert(tombstone, record.expires)

    # Provisional times; see timekeeper.py

    def mark_restored(self, entries: Iterable[Entry], is_dated: bool) -> None:
        """Record that these entries come from a file, which `is_dated` if its time is known."""
        offset = self._writer.wall_offset if is_dated else None
        self._restored |= {entry.key: offset for entry in entries if entry.key in self._records}

    def correct_times(self, now: int) -> None:
        """Correct the ages of restored entries and the versions of new ones after a clock step."""
        self.expire(now)
        offset, own_key = self._writer.wall_offset or 0, self._writer.key()
        for entry in self.dump(now):
            key = entry.key
            if (previous := self._restored.get(key)) is not None:
                seconds = round((offset - previous) / SECOND)
                if entry.age + seconds >= 0:  # or else it would have been written in the future
                    self._insert(entry.aged(seconds), now)
                    self._restored[key] = offset
            elif entry.writer == own_key and key not in self._restored:
                # With a clock that was behind, this write would lose against earlier ones.
                counter = self._writer.ticks(self._records[key].written)
                if counter > entry.counter:
                    self._insert(entry._replace(counter=counter), now)
        self.expire(now)

    def confirm_times(self) -> None:
        """Record that the ages of the restored entries are no longer provisional."""
        self._restored = {}

    def _is_full_for(self, entry: Entry) -> bool:
        """Return whether adding a key requires evicting another entry."""
        return len(self._records) >= self.capacity

    def _victim_for(self, entry: Entry) -> Entry | None:
        """Return the entry to evict for a new key.

        Return None if there is room, or if all entries are pinned.
        """
        if not self._is_full_for(entry):
            return None
        while self._evictable:
            version, key = self._evictable[0]
            record = self._records.get(key)
            if (
                record is not None
                and record.entry.version == version
                and self.can_evict(record.entry)
            ):
                return record.entry
            heappop(self._evictable)
        return None

    def _insert(self, entry: Entry, now: int) -> None:
        if entry.key in self._records:
            self._drop(entry.key)
        expires = NEVER
        if entry.life != FOREVER:
            expires = now + entry.life * SECOND
            heappush(self._by_expiry, (expires, entry.key))
        if self.can_evict(entry):
            heappush(self._evictable, (entry.version, entry.key))
        else:
            self.pinned += 1
        written = deduplicate(now - entry.age * SECOND)
        self._records[entry.key] = _Record(entry, expires, written)
        insort(self._sorted_keys, entry.key)
        self.index.add(entry.fingerprint, entry.key)
        if entry.counter >= self._highest[0]:
            self._highest = entry.counter, written
        self.changes += 1
        self._compact_heaps()

    def _drop(self, key: str) -> None:
        record = self._records.pop(key)
        del self._sorted_keys[bisect_left(self._sorted_keys, key)]
        self.index.remove(record.entry.fingerprint)
        self._restored.pop(key, None)
        if not self.can_evict(record.entry):
            self.pinned -= 1
        self.changes += 1

    def _compact_heaps(self) -> None:
        """Rebuild the heaps once most of their items are obsolete."""
        if max(len(self._by_expiry), len(self._evictable)) <= 2 * len(self._records) + 64:
            return
        records = self._records.items()
        self._by_expiry = [
            (record.expires, key) for key, record in records if record.expires != NEVER
        ]
        self._evictable = [
            (record.entry.version, key) for key, record in records if self.can_evict(record.entry)
        ]
        heapify(self._by_expiry)
        heapify(self._evictable)


def split_text(key: str, text: str) -> list[str]:
    """Return the pieces in which a long text is stored. Raises `SettingError` if it is too long."""
    room = PIECE_BYTES - len(key.encode()) - len(" 99") - len("99 ")
    if len(text) > MAX_PIECES * room:
        # The error gives a percentage, because users never see the encoded text or its length.
        excess = 100 - 100 * MAX_PIECES * room // len(text)
        raise SettingError(f"this is too long to share with the cluster; shorten it by {excess}%")
    return [text[start : start + room] for start in range(0, len(text), room)]


def _life_of(lifetime: int | None) -> int:
    return FOREVER if lifetime is None else lifetime // SECOND


def _join_pieces(key: str, pieces: Sequence[Entry]) -> Entry | None:
    """Return the pieces of one version as one entry, or None if they are incomplete."""
    texts = {piece.key: piece.text for piece in pieces}
    parts = []
    for i in range(len(pieces)):
        count, _, part = texts.get(f"{key} {i}", "").partition(" ")
        if count != str(len(pieces)):
            return None
        parts.append(part)
    return pieces[0]._replace(key=key, text="".join(parts))
