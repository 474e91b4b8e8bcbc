"""Integer arrays (*rows*) with one cell per origin, in key order, and the loops over them.

Every operation whose cost grows with the number of origins is a loop in this file. Uncompiled, the
loops run over a Python array; compiled (see table.pxd), they run over a C array. The results are
the same. The hottest loops use arithmetic on booleans instead of `if` statements, so that the C
compiler can vectorize them.

*Versions.* In a node's row of versions, 0 means that the origin is unknown. In the row of a delta,
a cell is 0 (nothing to send), a version (an update, which travels with its values), or a version
with `REQUEST_FLAG` (a request: "I have this version, send me anything newer").

*Values.* A node never has gaps in an origin's history, so an origin and a version determine all of
its values. These are stored only once, in `Values`: by an agent for itself, and by a simulation for
all of its nodes.

*Hashes.* The hash of an origin at a version is a 32-bit multiplicative mix. The hash of a row is
the sum of these, so it does not depend on their order.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from types import SimpleNamespace
from typing import Any, NamedTuple

from priomon_core.filter import Change
from priomon_core.state.identity import KEY_BYTES, Identity

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.helpers.arrays import (
        alloc_ints,
        alloc_longs,
        alloc_uninitialized,
        copy_ints,
        copy_longs,
        free_cells,
        view_from,
        view_ints,
        view_longs,
    )

REQUEST_FLAG = 1 << 30
MAX_VERSION = REQUEST_FLAG - 1  # one publication per second for 34 years
AGE_BYTES = 1

# table.pxd declares the following names as C integers.
_KEY_BYTES = KEY_BYTES
_AGE_BYTES = AGE_BYTES
_REQUEST_FLAG = REQUEST_FLAG
_PRIORITY_CLASSES = 4
_MASK_32 = 0xFFFFFFFF
_GOLDEN_RATIO = 0x9E3779B1
_MIX_1 = 0x7FEB352D
_MIX_2 = 0x846CA68B


class Row:
    """An array of 32-bit integers that views the buffer `memory`, or else allocates zeros."""

    def __init__(self, length: int, memory: Any = None) -> None:
        self.length = length
        self.owner = memory  # keeps the buffer alive
        self.owns = memory is None
        self.cells = alloc_ints(length) if memory is None else view_ints(memory)

    def __dealloc__(self) -> None:  # called only in compiled code
        if self.owns:
            free_cells(self.cells)

    def part(self, start: int, length: int) -> Row:
        """Return a view of `length` cells from `start` on."""
        part = Row.__new__(Row)
        part.length = length
        part.owner = self
        part.owns = False
        part.cells = view_from(self.cells, start)
        return part

    def resize(self, at: int, by: int) -> None:
        """Insert `by` zeros before the cell `at`. A negative `by` removes cells from `at` on."""
        cells = alloc_ints(self.length + by)
        tail = at + max(-by, 0)
        copy_ints(self.cells, 0, at, cells, 0)
        copy_ints(self.cells, tail, self.length - tail, cells, at + max(by, 0))
        free_cells(self.cells)
        self.cells = cells
        self.length += by

    def __len__(self) -> int:
        return self.length

    def __getitem__(self, index: int) -> int:
        if not 0 <= index < self.length:
            raise IndexError(index)
        return self.cells[index]  # type: ignore[no-any-return]

    def __setitem__(self, index: int, number: int) -> None:
        if not 0 <= index < self.length:
            raise IndexError(index)
        self.cells[index] = number

    def __iter__(self) -> Iterator[int]:
        return iter([self.cells[index] for index in range(self.length)])


class LongRow:
    """An array of 64-bit integers, for keys and times; see `Row`."""

    def __init__(self, length: int, memory: Any = None) -> None:
        self.length = length
        self.owner = memory
        self.owns = memory is None
        self.cells = alloc_longs(length) if memory is None else view_longs(memory)

    def __dealloc__(self) -> None:  # called only in compiled code
        if self.owns:
            free_cells(self.cells)

    def resize(self, at: int, by: int) -> None:
        """Insert `by` zeros before the cell `at`. A negative `by` removes cells from `at` on."""
        cells = alloc_longs(self.length + by)
        tail = at + max(-by, 0)
        copy_longs(self.cells, 0, at, cells, 0)
        copy_longs(self.cells, tail, self.length - tail, cells, at + max(by, 0))
        free_cells(self.cells)
        self.cells = cells
        self.length += by

    def __len__(self) -> int:
        return self.length

    def __getitem__(self, index: int) -> int:
        if not 0 <= index < self.length:
            raise IndexError(index)
        return self.cells[index]  # type: ignore[no-any-return]

    def __setitem__(self, index: int, number: int) -> None:
        if not 0 <= index < self.length:
            raise IndexError(index)
        self.cells[index] = number

    def __iter__(self) -> Iterator[int]:
        return iter([self.cells[index] for index in range(self.length)])


def zero_row(length: int) -> Row:
    """Return a row of zeros. Compiled, this is twice as fast as `Row(length)`."""
    row = Row.__new__(Row)
    row.length = length
    row.owner = None
    row.owns = True
    row.cells = alloc_ints(length)
    return row


def uninitialized_row(length: int) -> Row:
    """Return a row with undefined content, for a caller that writes every cell."""
    row = Row.__new__(Row)
    row.length = length
    row.owner = None
    row.owns = True
    row.cells = alloc_uninitialized(length)
    return row


def row_of(numbers: Iterable[int]) -> Row:
    """Return a row with these numbers."""
    items = list(numbers)
    row = Row(len(items))
    for index, number in enumerate(items):
        row[index] = number
    return row


def long_row_of(numbers: Iterable[int]) -> LongRow:
    """Return a 64-bit row with these numbers."""
    items = list(numbers)
    row = LongRow(len(items))
    for index, number in enumerate(items):
        row[index] = number
    return row


# Sizes on the wire


def varint_size(number: int) -> int:
    """Return the size of a non-negative integer as a varint, in bytes."""
    size = 1
    while number > 127:
        number >>= 7
        size += 1
    return size


def level_size(level: int) -> int:
    """Return the size of a quantized value in bytes, which is 8 if negative (see encoding.py)."""
    return varint_size(level) if level >= 0 else 8


def _version_size(version: int) -> int:
    """Return the size of a version as a varint, or 0 for version 0. This has no branches."""
    return (
        (version > 0)
        + (version >= 1 << 7)
        + (version >= 1 << 14)
        + (version >= 1 << 21)
        + (version >= 1 << 28)
    )


def versions_size(versions: Row) -> int:
    """Return the total varint size of the non-zero versions in a row, ignoring `REQUEST_FLAG`."""
    cells = versions.cells
    flag = _REQUEST_FLAG
    size = 0
    for i in range(versions.length):
        cell = cells[i]
        # A request for version 0 takes a byte.
        size += _version_size(cell & (flag - 1)) + (cell == flag)
    return size


# Digests


def copy_versions(versions: Row, out: Row) -> tuple[int, int]:
    """Copy `versions` to `out`. Return the number of known origins and their versions' size."""
    source = versions.cells
    target = out.cells
    known = 0
    all_bits = 0
    for i in range(versions.length):
        version = source[i]
        target[i] = version
        known += version > 0
        all_bits |= version
    if all_bits < 128:  # every version takes one byte
        return known, known
    return known, versions_size(out)


def copy_present(versions: Row, withheld: Row, out: Row) -> None:
    """Copy `versions` to `out`, with 0 for the origins that are marked in `withheld`."""
    source = versions.cells
    departed = withheld.cells
    target = out.cells
    for i in range(versions.length):
        target[i] = 0 if departed[i] else source[i]


def digest_end(versions: Row, start: int, stop: int, entry: int, budget: int) -> int:
    """Return the end slot of the longest digest from slot `start` that fits in `budget` bytes.

    Each known origin takes `entry` bytes in addition to its version.
    """
    cells = versions.cells
    size = 0
    for i in range(start, stop):
        version = cells[i]
        size += (version > 0) * entry + _version_size(version)
        if size > budget:
            return i
    return stop


def compute_roster(versions: Row, keys: LongRow, start: int) -> tuple[int, int]:
    """Return the number of known origins and the sum of their keys modulo 2^32.

    Two nodes that know the same origins get the same result. `versions` begins at slot `start`.
    """
    cells = versions.cells
    key_cells = keys.cells
    known = 0
    total = 0
    for i in range(versions.length):
        is_known = cells[i] > 0  # a branch would often be mispredicted while nodes join
        known += is_known
        total += key_cells[start + i] & -is_known
    return known, total & _MASK_32


def count_common(versions: Row, others: LongRow) -> int:
    """Count the indexes at which both arrays are non-zero."""
    cells = versions.cells
    other_cells = others.cells
    count = 0
    for i in range(versions.length):
        count += (cells[i] > 0) & (other_cells[i] != 0)
    return count


# Deltas


def answer_digest(own: Row, theirs: Row, out: Row) -> tuple[int, int, int, int]:
    """Write the delta that answers a digest to `out`.

    The delta has an update where `own` is newer, and a request where `theirs` is newer. An update
    for an origin that the peer does not know at all is an *introduction*.

    Returns (updates including introductions, introductions, requests, bytes of all versions).
    """
    own_cells = own.cells
    their_cells = theirs.cells
    delta = out.cells
    flag = _REQUEST_FLAG
    updates = 0
    introductions = 0
    requests = 0
    all_bits = 0
    for i in range(own.length):
        mine = own_cells[i]
        other = their_cells[i]
        is_ahead = mine > other
        is_behind = other > mine
        request = mine | flag if is_behind else 0
        delta[i] = mine if is_ahead else request
        updates += is_ahead
        introductions += is_ahead & (other == 0)
        requests += is_behind
        all_bits |= mine
    if all_bits < 128:  # every version takes one byte
        return updates, introductions, requests, updates + requests
    return updates, introductions, requests, versions_size(out)


def merge_delta(own: Row, delta: Row) -> tuple[int, int]:
    """Apply the updates of a delta that are newer than `own`.

    Returns the number of applied updates, and how many of their origins were unknown before.
    """
    own_cells = own.cells
    entries = delta.cells
    flag = _REQUEST_FLAG
    applied = 0
    discovered = 0
    for i in range(own.length):
        entry = entries[i]
        mine = own_cells[i]
        is_newer = (entry < flag) & (entry > mine)
        own_cells[i] = entry if is_newer else mine
        applied += is_newer
        discovered += is_newer & (mine == 0)
    return applied, discovered


def serve_requests(own: Row, requests: Row, out: Row) -> tuple[int, int, int]:
    """Write the updates that answer a delta's requests to `out`.

    Returns (updates, updates of origins that are new to the peer, bytes of all versions).
    """
    own_cells = own.cells
    entries = requests.cells
    delta = out.cells
    flag = _REQUEST_FLAG
    updates = 0
    introductions = 0
    all_bits = 0
    for i in range(own.length):
        entry = entries[i]
        mine = own_cells[i]
        is_newer = (entry >= flag) & (mine > (entry & (flag - 1)))
        delta[i] = mine if is_newer else 0
        updates += is_newer
        introductions += is_newer & (entry == flag)
        all_bits |= mine
    if all_bits < 128:  # every version takes one byte
        return updates, introductions, updates
    return updates, introductions, versions_size(out)


def drop_introductions(delta: Row, since: Row, withheld: Row) -> tuple[int, int]:
    """Remove from a delta the `withheld` origins that the recipient does not know yet.

    Returns how many were removed, and the size of their versions.
    """
    entries = delta.cells
    bases = since.cells
    departed = withheld.cells
    flag = _REQUEST_FLAG
    dropped = 0
    size = 0
    for i in range(delta.length):
        entry = entries[i]
        if departed[i] and 0 < entry < flag and bases[i] & (flag - 1) == 0:
            entries[i] = 0
            dropped += 1
            size += varint_size(entry)
    return dropped, size


def extract_requests(delta: Row, out: Row) -> int:
    """Remove the requests for unknown origins from a delta.

    Writes their indexes to `out`, and returns how many there were.
    """
    count = 0
    for i in range(delta.length):
        if delta.cells[i] == _REQUEST_FLAG:
            delta.cells[i] = 0
            out.cells[count] = i
            count += 1
    return count


def clear_barred(versions: Row, barred: Row) -> None:
    """Set the versions of the origins that are marked in `barred` to 0."""
    cells = versions.cells
    marks = barred.cells
    for i in range(versions.length):
        cells[i] = 0 if marks[i] else cells[i]


def drop_superseded(versions: Row, younger: Row, out: Row) -> int:
    """Set the version of every origin to 0 if a newer generation of its node is known.

    `younger` has the slot of each origin's next generation, or -1. Writes the dropped slots to
    `out`, and returns how many there are.
    """
    cells = versions.cells
    successors = younger.cells
    slots = out.cells
    dropped = 0
    for i in range(versions.length):
        if cells[i] > 0 and successors[i] >= 0:
            successor = successors[i]
            while successor >= 0 and cells[successor] == 0:
                successor = successors[successor]
            if successor >= 0:
                cells[i] = 0
                slots[dropped] = i
                dropped += 1
    return dropped


# Hashes. A bucket is the interval of keys for which `key >> shift` is the same.


def hash_version(key: int, version: int) -> int:
    """Return a 32-bit hash of a node's key and a version number."""
    mixed = (key + version * _GOLDEN_RATIO) & _MASK_32
    mixed = ((mixed ^ (mixed >> 16)) * _MIX_1) & _MASK_32
    mixed = ((mixed ^ (mixed >> 15)) * _MIX_2) & _MASK_32
    return mixed ^ (mixed >> 16)


def compute_checksum(versions: Row, keys: LongRow) -> int:
    """Return the 32-bit hash of all known versions."""
    cells = versions.cells
    key_cells = keys.cells
    total = 0
    for i in range(versions.length):
        total += hash_version(key_cells[i], cells[i]) * (cells[i] > 0)
    return total & _MASK_32


def hash_buckets(versions: Row, keys: LongRow, shift: int, out: Row) -> None:
    """Write the 16-bit hash of each bucket to `out`, which must be a row of zeros."""
    cells = versions.cells
    key_cells = keys.cells
    bucket = 0
    total = 0
    for i in range(versions.length):
        total *= key_cells[i] >> shift == bucket  # keys are sorted: restart at each new bucket
        total += hash_version(key_cells[i], cells[i]) * (cells[i] > 0)
        bucket = key_cells[i] >> shift
        out.cells[bucket] = total & 0xFFFF


def mark_differences(sums: Row, others: Row, marks: Row) -> int:
    """Write 1 to `marks` where two rows differ and 0 elsewhere. Return the number of ones."""
    count = 0
    for i in range(sums.length):
        marks.cells[i] = sums.cells[i] != others.cells[i]
        count += marks.cells[i]
    return count


def copy_marked(versions: Row, keys: LongRow, shift: int, marks: Row, out: Row) -> tuple[int, int]:
    """Copy the versions in the marked buckets to `out`, and write 0 elsewhere.

    Returns the number of known origins in these buckets, and the size of their versions.
    """
    known = 0
    size = 0
    for i in range(versions.length):
        version = versions.cells[i] if marks.cells[keys.cells[i] >> shift] else 0
        out.cells[i] = version
        if version > 0:
            known += 1
            size += varint_size(version)
    return known, size


def fill_unmarked(own: Row, theirs: Row, keys: LongRow, shift: int, marks: Row) -> None:
    """Copy the versions in unmarked buckets from `own` to `theirs`, so that those are equal."""
    for i in range(own.length):
        if not marks.cells[keys.cells[i] >> shift]:
            theirs.cells[i] = own.cells[i]


# Values


class Update(NamedTuple):
    """A received update: the quantized values that changed up to `version`, and their age.

    `age` is a byte from `messages.encode_age`.
    """

    version: int
    age: int
    levels: tuple[Change, ...]


class Values:
    """The base class for storing the publications of all origins.

    Each origin has a *slot*, its index in key order. Each stored publication has a *record index*,
    `slot * depth + version * step` (`line` in the code). An agent stores only the newest
    publication of each origin (depth 1, step 0), and a simulation stores all of them (step 1).

    Attributes by slot:
        keys: The origins' keys.
        introduction: The extra bytes for sending the origin's identity instead of its key.
        budget: The data budget in bytes per month, or 0.
        mark_index: The number of the origin's metrics; see `find_mark`.
        younger, older: The slots of the node's next and previous generation, or -1. Only a
            simulation stores several generations of a node; otherwise these rows are None.
        recent: A cache for `size_of_changes` that is small enough for the processor's cache, or
            empty. It has four cells per slot: the newest version, and then one cell each for that
            version and the two before it. Such a cell packs the sizes of updates that cover one to
            four versions into 7 bits each, with 0 for a size that does not fit. After those of all
            slots come twelve cells per slot for dense.py: four times (base, version, bits).
        newest_crossed: `crossed` of the newest version. It fits the processor's cache too.

    Attributes by slot and metric (each origin has room for `metrics` metrics):
        priority: The metric's priority.

    Attributes by record index:
        published: The time of the publication (ns).
        crossed: The version at which a value last crossed its alarm threshold, followed that up
            (see follow_ups.py) or was marked. All spread alike; `last_crossing` finds the first.
        marked: The last version that the origin's filter has marked as urgent.

    Attributes by record index and metric:
        changed: The version at which the value last changed.
        level: The quantized value.
        width: Its size as a varint.

    Other attributes:
        has_budgets, has_critical, has_crossed, has_marks: Whether any origin ever had a data
            budget or a critical metric, or set `crossed` or `marked`. Hot paths skip work by them.
        layout: A counter that changes whenever slots move.
        uniform: (`size_of_changes`, `introduction`) if they are the same for all publications.
        workspace: Scratch memory for update_log.py.
    """

    def __init__(self, metrics: int, depth: int, step: int) -> None:
        self.metrics = metrics
        self.depth = depth
        self.step = step
        self.keys = LongRow(0)
        self.introduction = Row(0)
        self.budget = LongRow(0)
        self.younger: Row | None = None
        self.older: Row | None = None
        self.recent = Row(0)
        self.priority = Row(0)
        self.published = LongRow(0)
        self.crossed = self.newest_crossed = Row(0)  # one row, if only newest versions are stored
        self.marked = Row(0)
        self.mark_index = Row(0)
        self.changed = Row(0)
        self.level = LongRow(0)
        self.width = Row(0)
        self.has_budgets = False
        self.has_critical = False
        self.has_crossed = False
        self.has_marks = False
        self.layout = 0
        self.uniform: tuple[int, int] | None = None
        self.workspace: Any = None

    # Implemented by subclasses

    def publish(self, slot: int, version: int, changes: Sequence[Change], now: int) -> None:
        """Record that the node at index `slot` publishes `changes` as `version` at `now` (ns)."""
        raise NotImplementedError

    def store(self, slot: int, update: Update, now: int, base: int | None = None) -> None:
        """Store an update that arrived from the network at `now` (ns).

        `base` is given if the node already has the version just before the update's. The update
        then repeats the changes between `base` and that version.
        """
        raise NotImplementedError

    def sampled(self, slot: int, version: int) -> Sequence[int]:
        """Return the time (ns) at which each metric's value at `version` was sampled."""
        raise NotImplementedError

    def identity(self, slot: int) -> Identity:
        """Return the `Identity` (name, generation and address) of the node at index `slot`."""
        raise NotImplementedError

    def last_crossing(self, slot: int, version: int) -> int:
        """Return the last version up to `version` that crossed an alarm threshold, or 0."""
        raise NotImplementedError

    def last_crossing_of(self, slot: int, version: int, metric: int) -> int:
        """Return `last_crossing` for the one metric with the index `metric`."""
        raise NotImplementedError

    def set_period(self, period: int) -> None:
        """Set the gossip period (ns), which limits the time for follow-ups."""
        raise NotImplementedError

    # For subclasses

    def set_level(self, cell: int, level: int, version: int) -> None:
        """Record that a value changed at `version`. `cell` is its index in `level`."""
        self.level.cells[cell] = level
        self.changed.cells[cell] = version
        self.width.cells[cell] = level_size(level)

    def set_mark(self, slot: int, version: int) -> None:
        """Record that `version` is marked as urgent."""
        line = slot * self.depth + version * self.step
        self.marked[line] = self.crossed[line] = self.newest_crossed[slot] = version
        self.has_marks = self.has_crossed = True

    # Lookups

    def find(self, key: int) -> int | None:
        """Return the index (slot) of the node with this key, or None if the key is unknown."""
        slot = bisect_left(self.keys, key)
        if slot < len(self.keys) and self.keys[slot] == key:
            return slot
        return None

    def changes(self, slot: int, since: int, version: int) -> tuple[Change, ...]:
        """Return (metric, quantized value at `version`) for each metric changed after `since`."""
        first = (slot * self.depth + version * self.step) * self.metrics
        if not 0 <= first < self.changed.length:
            raise IndexError(f"no version {version} in slot {slot}")
        changed = self.changed.cells
        changes = []
        for metric in range(self.metrics):
            if changed[first + metric] > since:
                changes.append((metric, self.level.cells[first + metric]))
        return tuple(changes)

    def find_mark(self, slot: int, since: int, version: int) -> int:
        """Return the index of an update's mark, or 0 if it has none.

        An update is marked if it brings an urgent sample (see filter.py) of a known origin. On the
        wire, the mark is the value 0 of one more metric than the origin has. It thus changes no
        value, costs other updates nothing, and is ignored by releases that do not know it.
        """
        if not self.has_marks or since <= 0:
            return 0
        index: int = self.mark_index.cells[slot]
        return index if self.marked.cells[slot * self.depth + version * self.step] > since else 0

    def marked_changes(self, slot: int, since: int, version: int) -> tuple[Change, ...]:
        """Return `changes`, followed by the update's mark if it has one."""
        changes, mark = self.changes(slot, since, version), self.find_mark(slot, since, version)
        return (*changes, (mark, 0)) if mark else changes

    def budget_rank(self, key: int) -> int:
        """Return a rank that is 0 without a data budget, and grows as the budget gets smaller.

        Budgets with the same number of binary digits have the same rank.
        """
        slot = self.find(key)
        if slot is None or not self.budget[slot]:
            return 0
        return 64 - self.budget[slot].bit_length()

    def time(self, now: int) -> int:
        """Convert a time on the node's own clock to the clock of `published`."""
        return now

    def age(self, slot: int, version: int, now: int) -> int:
        """Return the time (ns) since the sample for `version` was taken."""
        published: int = self.published[slot * self.depth + version * self.step]
        return self.time(now) - published

    # The size and urgency of updates

    def size_of_changes(self, slot: int, since: int, version: int) -> int:
        """Return the encoded size of the changes after version `since`: age, mask and values."""
        if self.recent.length:
            behind = self.recent.cells[4 * slot] - version
            steps = version - since
            if 0 <= behind < 3 and 0 < steps <= 4:
                size: int = self.recent.cells[4 * slot + 1 + behind] >> 7 * (steps - 1) & 127
                if size:
                    return size
        first = (slot * self.depth + version * self.step) * self.metrics
        changed = self.changed.cells
        width = self.width.cells
        size = _AGE_BYTES + 1
        last_metric = 0
        for metric in range(self.metrics):
            if changed[first + metric] > since:
                size += width[first + metric]
                last_metric = metric
        if self.has_marks and self.find_mark(slot, since, version):
            size, last_metric = size + 1, self.mark_index.cells[slot]
        return size + last_metric // 7  # the mask is a varint, with seven metrics per byte

    def cache_sizes(self, slot: int, version: int) -> None:
        """Cache in `recent` the encoded sizes of the updates that lead to a new version."""
        sizes = 0
        for steps in range(min(4, version)):
            size = self.size_of_changes(slot, version - steps - 1, version)
            if size < 128:
                sizes |= size << 7 * steps
        recent = self.recent.cells
        at = 4 * slot
        if recent[at] == version - 1:
            recent[at + 3] = recent[at + 2]
            recent[at + 2] = recent[at + 1]
        else:  # versions were skipped
            recent[at + 3] = 0
            recent[at + 2] = 0
        recent[at + 1] = sizes
        recent[at] = version

    def is_alarm(self, slot: int, since: int, version: int) -> bool:
        """Return whether an update carries a crossing of a threshold, a follow-up or a mark."""
        return bool(self.crossed.cells[slot * self.depth + version * self.step] > since)

    def classify(self, slot: int, since: int, version: int) -> int:
        """Return an update's class before ageing. This reads less memory than `weigh`."""
        line = slot * self.depth + version * self.step
        urgency = 0 if self.crossed.cells[line] > since else _PRIORITY_CLASSES - 1
        for metric in range(self.metrics):
            if self.changed.cells[line * self.metrics + metric] > since:
                urgency = min(urgency, self.priority.cells[slot * self.metrics + metric])
        return urgency

    def weigh(self, slot: int, since: int, version: int, time: int, ageing: int) -> tuple[int, int]:
        """Return the priority class of an update (0 is the most urgent) and its `size_of_changes`.

        The class is that of the most urgent metric that changed after version `since`, and critical
        if a value crossed its alarm threshold. It improves by one for every `ageing` ns since the
        publication, so that no update starves. `time` is the current time, converted with
        `Values.time`.
        """
        line = slot * self.depth + version * self.step
        first = line * self.metrics
        first_priority = slot * self.metrics
        changed = self.changed.cells
        width = self.width.cells
        priority = self.priority.cells
        urgency = 0 if self.crossed.cells[line] > since else _PRIORITY_CLASSES - 1
        size = _AGE_BYTES + 1
        last_metric = 0
        for metric in range(self.metrics):
            if changed[first + metric] > since:
                size += width[first + metric]
                urgency = min(urgency, priority[first_priority + metric])
                last_metric = metric
        if self.has_marks and self.find_mark(slot, since, version):
            size, last_metric = size + 1, self.mark_index.cells[slot]
        waited = time - self.published.cells[line]
        if urgency > 0 and waited >= ageing:
            urgency = max(urgency - waited // ageing, 0)
        return urgency, size + last_metric // 7

    def cut(
        self, delta: Row, since: Row, begin: int, start: int, budget: int
    ) -> tuple[int, int, int, int, int]:
        """Find the longest part of a delta from index `begin` on that fits in `budget` bytes.

        Index 0 of the rows is slot `start`. `since` has the recipient's versions, in which
        `REQUEST_FLAG` is ignored. The first entry is always included.

        Returns the part's end index and size, and its numbers of new origins, other updates and
        requests.
        """
        entries = delta.cells
        bases = since.cells
        introduction = self.introduction.cells
        flag = _REQUEST_FLAG
        size = 0
        introductions = 0
        updates = 0
        requests = 0
        for i in range(begin, delta.length):
            entry = entries[i]
            if entry == 0:
                continue
            version = entry & (flag - 1)
            base = bases[i] & (flag - 1)
            entry_size = _KEY_BYTES + varint_size(version)
            if entry < flag:
                entry_size += self.size_of_changes(start + i, base, version)
                if base == 0:
                    entry_size += introduction[start + i]
            if size + entry_size > budget and size > 0:
                return i, size, introductions, updates, requests
            size += entry_size
            if entry >= flag:
                requests += 1
            elif base == 0:
                introductions += 1
            else:
                updates += 1
        return delta.length, size, introductions, updates, requests

    def shed(
        self, delta: Row, since: Row, start: int, offset: int, budget: int, now: int, ageing: int
    ) -> int:
        """Drop the least urgent entries of a delta until it fits in `budget`, and return its size.

        Each pass over the entries starts at index `offset`. Callers vary it, so that the same
        origins are not dropped every time.
        """
        entries = delta.cells
        bases = since.cells
        introduction = self.introduction.cells
        flag = _REQUEST_FLAG
        time = self.time(now)

        # Requests get a quarter of the budget. The answers to more of them would not fit either.
        used = 0
        for step in range(delta.length):
            i = (offset + step) % delta.length
            if entries[i] >= flag:
                entry_size = _KEY_BYTES + varint_size(entries[i] & (flag - 1))
                if used + entry_size <= budget // 4:
                    used += entry_size
                else:
                    entries[i] = 0

        # Updates get the rest, from critical to low.
        for priority_class in range(_PRIORITY_CLASSES):
            for step in range(delta.length):
                i = (offset + step) % delta.length
                version = entries[i]
                if version == 0 or version >= flag:
                    continue
                base = bases[i] & (flag - 1)
                urgency, size = self.weigh(start + i, base, version, time, ageing)
                if urgency != priority_class:
                    continue
                entry_size = _KEY_BYTES + varint_size(version) + size
                if base == 0:
                    entry_size += introduction[start + i]
                if used + entry_size <= budget:
                    used += entry_size
                else:
                    entries[i] = 0
        return used
