"""Logs of the updates that a node's neighbours still lack, and the entry lists of pushes.

*Logs.* A `PeerGroup` is a set of neighbours that are sent the same pushes. It is assumed to know
everything that the node knows, except for the contents of two logs. Whenever the node learns a
newer version, it appends a record to `unsent`. A push moves records to `unacked`, where they stay
until the whole group has acknowledged the push. Work and memory therefore grow with the number of
updates, not with the number of origins, and an idle node has nothing to scan.

*Entries.* A push carries a list of `Entries`, sorted by slot. Each entry has a *rank*, its index
among the known origins, which identifies the origin if sender and receiver know the same origins.
An entry carries all changes after its *base*, the version that the group certainly has, so it
applies even if earlier pushes were lost. `apply_entries` decides which entries a receiver may
apply.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace

from priomon_core.metrics import Priority
from priomon_core.state.codes import SKIPPED
from priomon_core.state.identity import KEY_BYTES
from priomon_core.state.table import REQUEST_FLAG, LongRow, Row, Values, varint_size, zero_row

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.helpers.arrays import (
        alloc_uninitialized,
        copy_ints,
        count_nonzero,
        first_above,
        free_cells,
        lowest_set_bit,
        view_from,
    )

INTRODUCED = -1  # the base of an entry that also carries the origin's identity
DENSE_HEADER_BITS = 8 + 3  # before dense entries: the newest one's age, and the unit of the others

# update_log.pxd declares the following names as C integers.
_INTRODUCED = INTRODUCED
_DENSE_HEADER_BITS = DENSE_HEADER_BITS
_PRIORITY_CLASSES = len(Priority)
_STALE = -1  # in `Entries.before`: the receiver already had this version
_GAP = -2  # in `Entries.before`: the receiver lacks the entry's base
_SMALL_LOG = 64  # records; a log of this size is not worth shrinking
_MAX_UNACKED_PER_ORIGIN = 16  # older records are dropped, and anti-entropy repairs the loss


class UpdateLog:
    """A queue of `count` records, oldest first, stored as four columns in one array.

    Columns:
        slots: The origin that has a new version.
        previous: The version that the peer group had before.
        sources: The link on which the update arrived, or 0.
        numbers: The number of the push that carried it, or 0 while it is unsent.
    """

    def __init__(self) -> None:
        self.count = 0
        self._cells = alloc_uninitialized(0)
        self._column_size = 0
        self._set_head(0)

    def __dealloc__(self) -> None:  # called only in compiled code
        free_cells(self._cells)

    def _set_head(self, offset: int) -> None:
        """Make the columns start at an offset, which drops records without copying any."""
        self.capacity = self._column_size - offset
        self.slots = view_from(self._cells, offset)
        self.previous = view_from(self._cells, self._column_size + offset)
        self.sources = view_from(self._cells, 2 * self._column_size + offset)
        self.numbers = view_from(self._cells, 3 * self._column_size + offset)

    def _reallocate(self, more: int) -> None:
        """Move the records to a new array that has space for at least `more` others."""
        size = self.count * 3 // 2 + more + 3
        cells = alloc_uninitialized(4 * size)
        for column in range(4):
            copy_ints(self.slots, column * self._column_size, self.count, cells, column * size)
        free_cells(self._cells)
        self._cells = cells
        self._column_size = size
        self._set_head(0)

    def reserve(self, more: int) -> None:
        """Make space for `more` records."""
        if self.count + more > self.capacity:
            self._reallocate(more)

    def append(self, slot: int, previous: int, source: int, number: int) -> None:
        """Append a record."""
        index = self.count
        if index == self.capacity:
            self._reallocate(1)
        self.slots[index] = slot
        self.previous[index] = previous
        self.sources[index] = source
        self.numbers[index] = number
        self.count = index + 1

    def append_from(self, other: UpdateLog, index: int) -> None:
        """Append a copy of the record at `index` in the log `other`.

        To filter a log in place, set its `count` to 0 and append the records to keep from itself.
        """
        self.append(
            other.slots[index], other.previous[index], other.sources[index], other.numbers[index]
        )

    def drop_first(self, count: int) -> None:
        """Drop the oldest records, and shrink the array if it has become much too large."""
        self.count -= count
        if self.count:
            self._set_head(self._column_size - self.capacity + count)
        else:
            self._set_head(0)
        if self._column_size > 4 * self.count + _SMALL_LOG:
            self._reallocate(0)

    def first_after(self, number: int) -> int:
        """Return the index of the first record that was sent after push `number`."""
        return first_above(self.numbers, self.count, number)

    def vacate(self, slot: int, by: int) -> None:
        """Renumber the records' node indexes (slots) after a node was inserted or removed."""
        count = self.count
        self.count = 0
        for index in range(count):
            if self.slots[index] == slot and by <= 0:
                continue
            if self.slots[index] >= slot:
                self.slots[index] += by
            self.append_from(self, index)


class Workspace:
    """Scratch memory for up to `capacity` origins.

    All nodes of a simulation share one workspace, so that it stays in the processor's cache.
    """

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        self.entries = new_entries(capacity)
        self.resent = UpdateLog()
        self.bases = zero_row(capacity)
        self._sources = zero_row(capacity)
        self._bitmap = LongRow((capacity + 31) >> 5)  # 32 slots per cell; all 0 between calls

    def record_bases(self, log: UpdateLog, begin: int, end: int) -> None:
        """Set `bases[slot]` to each origin's version before its oldest record in `begin:end`."""
        bases = self.bases.cells
        slots = log.slots
        previous = log.previous
        for index in range(end - 1, begin - 1, -1):
            bases[slots[index]] = previous[index]

    def condense(self, log: UpdateLog, begin: int, end: int, out: UpdateLog) -> None:
        """Merge the records `begin:end` into one per origin, and write them to `out` by slot.

        A merged record has the oldest base and the newest source. `out` may be `log` itself.
        """
        bitmap = self._bitmap.cells
        sources = self._sources.cells
        one = 1  # a 64-bit variable when compiled, so that the shift cannot overflow
        self.record_bases(log, begin, end)
        for index in range(begin, end):
            slot = log.slots[index]
            bitmap[slot >> 5] |= one << (slot & 31)
            sources[slot] = log.sources[index]
        out.count = 0
        for word in range(self._bitmap.length):
            bits = bitmap[word]
            bitmap[word] = 0
            while bits:
                slot = (word << 5) + lowest_set_bit(bits)
                bits &= bits - 1
                out.append(slot, self.bases.cells[slot], sources[slot], 0)


class PeerGroup:
    """A set of neighbours that receive the same pushes, and the updates that they still lack.

    `versions` is the local node's version vector. A new group is assumed to be up to date.
    """

    def __init__(self, versions: Row, values: Values) -> None:
        self.unsent = UpdateLog()
        self.unacked = UpdateLog()
        self._versions = versions
        self._values = values

    def _workspace(self) -> Workspace:
        workspace: Workspace | None = self._values.workspace
        if workspace is None or workspace.capacity < self._versions.length:
            workspace = Workspace(self._versions.length)
            self._values.workspace = workspace
        return workspace

    def _unsent_with_space(self, records: int) -> UpdateLog:
        """Return the `unsent` log with space for more records, compacting it if it is long."""
        log = self.unsent
        if log.count > 2 * self._versions.length:
            self._workspace().condense(log, 0, log.count, log)
        log.reserve(records)
        return log

    # Logging the updates that this node applies

    def log_published(self, slot: int, previous: int) -> None:
        """Log that the node itself has published the version after `previous`."""
        self._unsent_with_space(1).append(slot, previous, 0, 0)

    def log_push(self, entries: Entries, link: int) -> None:
        """Log the entries that the node has just applied from a push on `link`."""
        log = self._unsent_with_space(entries.count)
        for index in range(entries.count):
            if entries.before[index] >= 0:
                log.append(entries.slots[index], entries.before[index], link, 0)

    def log_delta(self, delta: Row, start: int) -> None:
        """Log the updates that the node is about to apply from a delta that begins at `start`."""
        log = self._unsent_with_space(0)
        entries = delta.cells
        versions = self._versions.cells
        for i in range(delta.length):
            if entries[i] and versions[start + i] < entries[i] < REQUEST_FLAG:
                log.append(start + i, versions[start + i], 0, 0)

    def set_source(self, delta: Row, start: int, link: int, is_sender: bool) -> None:
        """Record that an applied delta arrived on `link`, so that it is not sent back there.

        `is_sender` means that the delta's sender is the group's only member, so the group already
        has these updates.
        """
        log = self.unsent
        for index in range(log.count):
            i = log.slots[index] - start
            if 0 <= i < delta.length and delta.cells[i] == self._versions.cells[start + i]:
                log.sources[index] = link
                if is_sender:
                    log.previous[index] = delta.cells[i]

    def vacate(self, slot: int, by: int) -> None:
        """Adjust the logs after a node was inserted (`by` 1), cleared (0) or removed (-1)."""
        self.unsent.vacate(slot, by)
        self.unacked.vacate(slot, by)

    # Recording the updates that the group has received

    def mark_known(self, entries: Entries) -> None:
        """Record that the whole group has the versions in `entries`."""
        log = self.unsent
        for index in range(log.count):
            found = first_above(entries.slots, entries.count, log.slots[index]) - 1
            if found >= 0 and entries.slots[found] == log.slots[index]:
                log.previous[index] = max(log.previous[index], entries.versions[found])

    def mark_all_known(self) -> None:
        """Record that the group has everything that the node has."""
        self.unsent.drop_first(self.unsent.count)

    def acknowledge(self, number: int) -> None:
        """Record that the whole group has received all pushes up to `number`."""
        log = self.unacked
        excess = log.count - _MAX_UNACKED_PER_ORIGIN * self._versions.length - _SMALL_LOG
        count = max(log.first_after(number), excess)
        if count:
            log.drop_first(count)

    def split_from(self, others: PeerGroup, link: int) -> None:
        """Initialize this group for the neighbour on `link`, formerly a member of `others`."""
        self._workspace().condense(others.unsent, 0, others.unsent.count, others.unsent)
        for mine, theirs in ((self.unsent, others.unsent), (self.unacked, others.unacked)):
            mine.count = 0
            for index in range(theirs.count):
                if theirs.sources[index] != link:
                    mine.append_from(theirs, index)

    # Building pushes. A returned list lives in the workspace, so the next call overwrites it.

    def pending(
        self, withheld: Row | None, worst: int, now: int, ageing: int, keyed: bool
    ) -> Entries:
        """Return the unsent updates whose priority class is `worst` or more urgent.

        Updates of `withheld` origins stay in the log. `Values.weigh` explains the classes.
        """
        workspace = self._workspace()
        log = self.unsent
        workspace.condense(log, 0, log.count, log)
        # An unacknowledged push may be lost, so an entry starts at the base of that push.
        workspace.record_bases(self.unacked, 0, self.unacked.count)
        versions = self._versions.cells
        time = self._values.time(now)
        entries = workspace.entries
        entries.clear(keyed)
        count = log.count
        log.count = 0
        for index in range(count):
            slot = log.slots[index]
            previous = log.previous[index]
            source = log.sources[index]
            version = versions[slot]
            if version <= previous:  # the group has learned it in another way
                continue
            log.append_from(log, index)  # it stays in the log until `mark_sent`
            if withheld is not None and withheld.cells[slot]:
                continue
            if (
                worst == _PRIORITY_CLASSES - 1
                or _priority_class(self._values, slot, previous, version, time, ageing) <= worst
            ):
                entries.before[entries.count] = previous
                base = workspace.bases.cells[slot]
                _add_entry(entries, self._values, slot, base, version, source)
        return entries

    def mark_sent(self, parts: list[Entries]) -> None:
        """Move the records that were sent from `unsent` to `unacked`.

        `parts` must come from the list that the last call of `pending` returned.
        """
        log = self.unsent
        count = log.count
        log.count = 0
        cursor = 0  # the log and the parts are both sorted by slot
        for part in parts:
            self.unacked.reserve(part.count)
            for index in range(part.count):
                while log.slots[cursor] != part.slots[index]:
                    log.append_from(log, cursor)
                    cursor += 1
                self.unacked.append(
                    log.slots[cursor], log.previous[cursor], log.sources[cursor], part.number
                )
                cursor += 1
        for index in range(cursor, count):
            log.append_from(log, index)
        if not log.count:
            log.drop_first(0)  # frees the memory

    def retransmission(
        self, withheld: Row | None, acked: int, after: int, upto: int, keyed: bool
    ) -> Entries:
        """Return the current state of each origin in the pushes (after, upto].

        The entries are for a neighbour that has received all pushes up to `acked`.
        """
        workspace = self._workspace()
        log = self.unacked
        resent = workspace.resent
        begin = log.first_after(after)
        workspace.condense(log, begin, log.first_after(upto), resent)
        workspace.record_bases(log, log.first_after(acked), begin)
        versions = self._versions.cells
        entries = workspace.entries
        entries.clear(keyed)
        for index in range(resent.count):
            slot = resent.slots[index]
            if withheld is None or not withheld.cells[slot]:
                base = workspace.bases.cells[slot]
                _add_entry(entries, self._values, slot, base, versions[slot], resent.sources[index])
        return entries

    def middle_push(self, after: int, upto: int) -> int:
        """Return a push number that splits the records of the pushes (after, upto] in two.

        There must be at least one record. Returns 0 if all records belong to a single push.
        """
        log = self.unacked
        begin = log.first_after(after)
        end = log.first_after(upto)
        last: int = log.numbers[end - 1]
        if log.numbers[begin] == last:
            return 0
        middle: int = log.numbers[(begin + end - 1) // 2]
        return min(middle, last - 1)


class Entries:
    """The `count` entries of push `number`, sorted by slot and stored as columns in one array.

    `size` is their size on the wire. `keyed` entries identify their origins by key. If all
    recipients know the same origins, ranks identify them instead.

    Attributes of the dense format (see dense.py), which are 0 in any other list:
        slack: Sets how many bits of each version are sent.
        newest, age_shift: Ages count from the time `newest`, in units of 2^`age_shift` ns.

    Columns:
        slots, ranks: The origin's slot, and its index among the known origins.
        versions, bases: The entry carries the changes after the base, up to the version.
        sizes: The entry's size in bytes, with one byte for its rank. In a dense list, its size in
            bits, without its rank.
        sources: The link on which the sender received the version, or 0.
        before: The version that the receiver had before, or `_STALE` or `_GAP`.
    """

    def __init__(self, capacity: int) -> None:
        self.allocate(capacity)

    def __dealloc__(self) -> None:  # called only in compiled code
        free_cells(self.slots)

    def allocate(self, capacity: int) -> None:
        """Initialize an empty list with space for `capacity` entries."""
        self.capacity = capacity
        self.slots = alloc_uninitialized(7 * capacity)
        self.ranks = view_from(self.slots, capacity)
        self.versions = view_from(self.slots, 2 * capacity)
        self.bases = view_from(self.slots, 3 * capacity)
        self.sizes = view_from(self.slots, 4 * capacity)
        self.sources = view_from(self.slots, 5 * capacity)
        self.before = view_from(self.slots, 6 * capacity)
        self.clear(False)

    def clear(self, keyed: bool) -> None:
        """Remove all entries."""
        self.count = 0
        self.size = 0
        self.number = 0
        self.keyed = keyed
        self.slack = 0
        self.newest = 0
        self.age_shift = 0

    def _new_like(self, capacity: int) -> Entries:
        """Return an empty list in the same format."""
        entries = new_entries(capacity)
        entries.keyed = self.keyed
        entries.slack = self.slack
        entries.newest = self.newest
        entries.age_shift = self.age_shift
        return entries

    def __iter__(self) -> Iterator[tuple[int, int, int, int, int, int]]:
        """Iterate over (slot, rank, version, base, size, source)."""
        return iter([self._as_tuple(index) for index in range(self.count)])

    def _as_tuple(self, index: int) -> tuple[int, int, int, int, int, int]:
        return (
            self.slots[index],
            self.ranks[index],
            self.versions[index],
            self.bases[index],
            self.sizes[index],
            self.sources[index],
        )

    def put(
        self, slot: int, rank: int, version: int, base: int, size: int = 0, source: int = 0
    ) -> None:
        """Append an entry. There must be space for it."""
        index = self.count
        self.slots[index] = slot
        self.ranks[index] = rank
        self.versions[index] = version
        self.bases[index] = base
        self.sizes[index] = size
        self.sources[index] = source
        self.count = index + 1

    def put_from(self, other: Entries, index: int) -> None:
        """Append a copy of the entry at `index` in the list `other`."""
        self.put(
            other.slots[index],
            other.ranks[index],
            other.versions[index],
            other.bases[index],
            other.sizes[index],
            other.sources[index],
        )

    def update_size(self) -> None:
        """Recompute `size`, including the distances between ranks."""
        size = 0
        previous_rank = -1
        for index in range(self.count):
            size += self.sizes[index]
            skipped = self.ranks[index] - previous_rank - 1
            if self.slack:
                size += SKIPPED.size(skipped)
            elif not self.keyed and skipped >= 64:  # the wire has twice this number, as a varint
                size += varint_size(skipped * 2) - 1
            previous_rank = self.ranks[index]
        self.size = (_DENSE_HEADER_BITS + size + 7) >> 3 if self.slack else size

    def part(self, begin: int, count: int) -> Entries:
        """Return a copy of `count` entries from index `begin` on."""
        part = self._new_like(count)
        part.count = count
        for column in range(6):  # all but `before`
            copy_ints(self.slots, column * self.capacity + begin, count, part.slots, column * count)
        part.update_size()
        return part

    def without(self, link: int) -> Entries:
        """Return the entries that did not arrive on `link`, or this list itself if none did."""
        count = 0
        for index in range(self.count):
            count += self.sources[index] != link
        if count == self.count:
            return self
        rest = self._new_like(count)
        rest.number = self.number
        for index in range(self.count):
            if self.sources[index] != link:
                rest.put_from(self, index)
        rest.update_size()
        return rest


def new_entries(capacity: int) -> Entries:
    """Return an empty list. Compiled, this is five times as fast as `Entries(capacity)`."""
    entries = Entries.__new__(Entries)
    entries.allocate(capacity)
    return entries


# Sending


def _add_entry(
    entries: Entries, values: Values, slot: int, base: int, version: int, source: int
) -> None:
    """Append an entry with its size. With base 0, the entry carries all values."""
    steps = version - base if base else 0
    size = values.size_of_changes(slot, base, version) + varint_size(version)
    if entries.keyed:
        size += KEY_BYTES + varint_size(steps)
        if not base:
            size += values.introduction.cells[slot]
            base = _INTRODUCED
    else:
        size += 1  # the distance from the previous rank; see `max_rank_overhead`
        if steps != 1:  # a single step is implied
            size += varint_size(steps)
    entries.put(slot, 0, version, base, size, source)
    entries.size += size


def _priority_class(
    values: Values, slot: int, previous: int, version: int, time: int, ageing: int
) -> int:
    """Return the priority class of an update. An origin's first update is always critical."""
    if not previous:
        return 0
    return values.weigh(slot, previous, version, time, ageing)[0]


def classify_entries(entries: Entries, values: Values, now: int, ageing: int) -> Row:
    """Return the priority class of each entry in a list from `PeerGroup.pending`."""
    classes = zero_row(entries.count)
    time = values.time(now)
    for i in range(entries.count):
        classes.cells[i] = _priority_class(
            values, entries.slots[i], entries.before[i], entries.versions[i], time, ageing
        )
    return classes


def assign_ranks(entries: Entries, versions: Row, known: int) -> None:
    """Set each entry's rank: its origin's index among the `known` origins in `versions`."""
    rank = 0
    previous_slot = 0
    for index in range(entries.count):
        slot = entries.slots[index]
        if known == versions.length:
            rank = slot
        else:
            rank += count_nonzero(versions.cells, previous_slot, slot)
            previous_slot = slot
        entries.ranks[index] = rank


def max_rank_overhead(known: int) -> int:
    """Return the most bytes that the ranks in a push can take beyond one byte per entry.

    The distances between ranks add up to less than `known`, so only a few can need more bytes.
    """
    return known // 64 + known // 8192


def trim_to_budget(entries: Entries, classes: Row, budget: int) -> None:
    """Keep the entries that fit in `budget` bytes, most urgent first. This overwrites `classes`."""
    dropped = _PRIORITY_CLASSES  # not a valid class
    count = entries.count
    remaining = budget
    for priority_class in range(_PRIORITY_CLASSES):
        for index in range(count):
            if classes.cells[index] != priority_class:
                continue
            if entries.sizes[index] <= remaining:
                remaining -= entries.sizes[index]
            else:
                classes.cells[index] = dropped
    entries.count = 0
    for index in range(count):
        if classes.cells[index] < dropped:
            entries.put_from(entries, index)


def take_part(entries: Entries, begin: int, budget: int) -> Entries:
    """Return the entries from index `begin` on that fit in `budget` bytes, but at least one."""
    size = entries.sizes[begin]
    end = begin + 1
    while end < entries.count and size + entries.sizes[end] <= budget:
        size += entries.sizes[end]
        end += 1
    return entries.part(begin, end - begin)


# Receiving


def apply_entries(own: Row, entries: Entries) -> tuple[int, int, int]:
    """Apply the entries of a push that are newer than `own` and leave no gap.

    An entry leaves no gap if it carries its origin's identity and all values, or if the origin is
    known at the entry's base or a later version. The result for each entry is written to its
    `before`.

    Returns three counts: applied entries, new origins, and entries skipped because of a gap.
    """
    applied = 0
    discovered = 0
    gaps = 0
    for index in range(entries.count):
        slot = entries.slots[index]
        version = entries.versions[index]
        mine = own.cells[slot]
        if version <= mine:
            entries.before[index] = _STALE
        elif entries.bases[index] <= mine and (mine > 0 or entries.bases[index] == _INTRODUCED):
            entries.before[index] = mine
            own.cells[slot] = version
            applied += 1
            discovered += mine == 0
        else:
            entries.before[index] = _GAP
            gaps += 1
    return applied, discovered, gaps


def gap_slots(entries: Entries, gaps: int) -> Row:
    """Return the slots of the `gaps` entries that `apply_entries` skipped because of a gap."""
    slots = zero_row(gaps)
    count = 0
    for index in range(entries.count):
        if entries.before[index] == _GAP:
            slots.cells[count] = entries.slots[index]
            count += 1
    return slots


def _is_alarm(entries: Entries, index: int, values: Values) -> bool:
    slot, since = entries.slots[index], max(entries.bases[index], 0)
    if values.newest_crossed.cells[slot] <= since:  # as for nearly all entries
        return False
    return values.is_alarm(slot, since, entries.versions[index])


def has_alarm(entries: Entries, values: Values) -> bool:
    """Return whether any entry carries a crossing of an alarm threshold, or its follow-up."""
    if not values.has_crossed:
        return False
    for index in range(entries.count):  # noqa: SIM110 (a generator is slow when compiled)
        if _is_alarm(entries, index, values):
            return True
    return False


def has_critical_update(entries: Entries, values: Values) -> bool:
    """Return whether any entry of a known origin is critical by itself, and not through ageing."""
    if not (values.has_critical or values.has_crossed):
        return False
    for index in range(entries.count):  # noqa: SIM110
        if is_critical_entry(entries, index, values):
            return True
    return False


def is_critical_entry(entries: Entries, index: int, values: Values) -> bool:
    """Return whether the entry at `index` is one that `has_critical_update` looks for."""
    base = entries.bases[index]
    if base <= 0:
        return False
    if not values.has_critical:
        return _is_alarm(entries, index, values)
    return values.classify(entries.slots[index], base, entries.versions[index]) == 0
