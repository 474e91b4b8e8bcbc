"""Rows of whole numbers, one for each origin in the order of the origins' keys, and the loops over
them.

Everything whose work grows with the number of origins is a loop over `cells`, and stands here. As
they stand, these loops are plain Python on the memory of an array; compiled (see table.pxd), the
cells are a C array. Both give the same numbers.

*Versions.* In the row of versions that a node holds, 0 means "nothing known". In the row of a
delta, an entry is 0 (nothing to say), a version (news that travel with their values), or a version
with the bit `REQUEST_FLAG` (a request: "I have this version, send me what is newer").

*Values.* Knowledge has no gaps, so an origin and a version name all its values, and these are kept
only once: by an agent for itself (`Holdings`), in a simulation for all observers (`Ledger`). Both
keep tables with one line per publication, `slot * depth + version * step`: an agent has only the
newest publication of each origin (depth 1, step 0), the ledger all of them (step 1).

*Hashes.* The hash of an origin at a version is 32 bits of a multiplicative mix. Hashes are added,
so that the hash of a row does not depend on the order.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from priomon_core.identity import KEY_BYTES, Identity

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.arrays import (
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

if TYPE_CHECKING:
    from priomon_core.filter import Change
    from priomon_core.messages import Update

REQUEST_FLAG = 1 << 30
MAX_VERSION = REQUEST_FLAG - 1  # one publication a second for 34 years
AGE_BYTES = 1
_KEY, _AGE, _REQUEST = KEY_BYTES, AGE_BYTES, REQUEST_FLAG  # C integers, once compiled
_CLASSES = 4  # of priority
_WORD = 0xFFFFFFFF
_STEP, _FIRST, _SECOND = 0x9E3779B1, 0x7FEB352D, 0x846CA68B


class Row:
    """Whole numbers of 32 bits.

    The row shares the cells of `memory`, an array of C integers; without one it has zeros of its
    own.
    """

    def __init__(self, length: int, memory: Any = None) -> None:
        self.length = length
        self.owner = memory
        self.owns = memory is None
        self.cells = alloc_ints(length) if memory is None else view_ints(memory)

    def __dealloc__(self) -> None:  # called by compiled code only
        if self.owns:
            free_cells(self.cells)

    def part(self, start: int, length: int) -> Row:
        """The cells from `start` on, `length` of them, in the same memory."""
        part = Row.__new__(Row)
        part.length, part.owner, part.owns = length, self, False
        part.cells = view_from(self.cells, start)
        return part

    def resize(self, at: int, by: int) -> None:
        """Insert `by` zeros before the cell `at`; a negative `by` removes that many cells from
        there on.
        """
        cells, rest = alloc_ints(self.length + by), at + max(-by, 0)
        copy_ints(self.cells, 0, at, cells, 0)
        copy_ints(self.cells, rest, self.length - rest, cells, at + max(by, 0))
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
    """Whole numbers of 64 bits, for keys and times (ns); see `Row`."""

    def __init__(self, length: int, memory: Any = None) -> None:
        self.length = length
        self.owner = memory
        self.owns = memory is None
        self.cells = alloc_longs(length) if memory is None else view_longs(memory)

    def __dealloc__(self) -> None:
        if self.owns:
            free_cells(self.cells)

    def resize(self, at: int, by: int) -> None:
        """See `Row.resize`."""
        cells, rest = alloc_longs(self.length + by), at + max(-by, 0)
        copy_longs(self.cells, 0, at, cells, 0)
        copy_longs(self.cells, rest, self.length - rest, cells, at + max(by, 0))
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
    """A row of zeros. Compiled it takes half the time of `Row(length)`, and a node makes several
    for each message.
    """
    row = Row.__new__(Row)
    row.length, row.owner, row.owns = length, None, True
    row.cells = alloc_ints(length)
    return row


def uninitialized_row(length: int) -> Row:
    """A row for a loop that writes every cell. Compiled, it holds anything until then."""
    row = Row.__new__(Row)
    row.length, row.owner, row.owns = length, None, True
    row.cells = alloc_uninitialized(length)
    return row


def row_of(numbers: Iterable[int]) -> Row:
    """A row with these numbers."""
    listed = list(numbers)
    row = Row(len(listed))
    for index, number in enumerate(listed):
        row[index] = number
    return row


def long_row_of(numbers: Iterable[int]) -> LongRow:
    """A row of 64 bits with these numbers."""
    listed = list(numbers)
    row = LongRow(len(listed))
    for index, number in enumerate(listed):
        row[index] = number
    return row


def varint_size(number: int) -> int:
    """Bytes that a non-negative integer takes as a varint."""
    size = 1
    while number > 127:
        number >>= 7
        size += 1
    return size


def level_size(level: int) -> int:
    """Bytes that the level of a value takes on the wire; one below 0 always takes 8, see
    encoding.py.
    """
    return varint_size(level) if level >= 0 else 8


def versions_size(versions: Row) -> int:
    """Bytes that the known versions of a row take as varints, without the bit `REQUEST_FLAG`."""
    cells, ask = versions.cells, REQUEST_FLAG
    size = 0
    for i in range(versions.length):
        v = cells[i]
        v = v & (ask - 1) if v != ask else 1
        size += (v > 0) + (v >= 1 << 7) + (v >= 1 << 14) + (v >= 1 << 21) + (v >= 1 << 28)
    return size


def copy_versions(versions: Row, out: Row) -> tuple[int, int]:
    """Copy `versions` to `out`; returns (origins known, bytes of their versions as varints)."""
    held, copy = versions.cells, out.cells
    known = 0
    union = 0
    for i in range(versions.length):
        v = held[i]
        copy[i] = v
        known += v > 0
        union |= v
    return known, known if union < 128 else versions_size(out)


def copy_present(versions: Row, withheld: Row, out: Row) -> None:
    """Copy `versions` to `out`, but for the origins whose cell in `withheld` is not 0."""
    held, gone, copy = versions.cells, withheld.cells, out.cells
    for i in range(versions.length):
        copy[i] = 0 if gone[i] else held[i]


def digest_end(versions: Row, start: int, stop: int, entry: int, budget: int) -> int:
    """The end of the longest interval from `start` whose entries, `entry` bytes beside each
    version, fit in `budget` bytes.
    """
    held = versions.cells
    size = 0
    for i in range(start, stop):
        v = held[i]
        size += (v > 0) * entry
        size += (v > 0) + (v >= 1 << 7) + (v >= 1 << 14) + (v >= 1 << 21) + (v >= 1 << 28)
        if size > budget:
            return i
    return stop


def compute_roster(versions: Row, keys: LongRow, start: int) -> tuple[int, int]:
    """(Origins known, sum of their keys modulo 2^32) of a part that begins at slot `start`: equal
    where two nodes know the same origins.
    """
    held, names = versions.cells, keys.cells
    known = 0
    total = 0
    for i in range(versions.length):
        is_known = held[i] > 0  # no branch: while origins come, it would often be guessed wrong
        known += is_known
        total += names[start + i] & -is_known
    return known, total & _WORD


def count_common(versions: Row, others: LongRow) -> int:
    """In how many slots neither of two rows is 0."""
    held, cells = versions.cells, others.cells
    count = 0
    for i in range(versions.length):
        count += (held[i] > 0) & (cells[i] != 0)
    return count


def answer_digest(own: Row, theirs: Row, out: Row) -> tuple[int, int, int, int]:
    """Answer a digest: news where `own` is newer, requests where `theirs` is. Writes the delta's
    row to `out`.

    Returns (news, introductions among them, requests, bytes of all versions in the delta). An
    introduction is news of an origin that the other side does not know at all.
    """
    held, told, delta, ask = own.cells, theirs.cells, out.cells, REQUEST_FLAG
    news = 0
    introductions = 0
    requests = 0
    union = 0
    for i in range(own.length):
        o = held[i]
        d = told[i]
        newer = o > d
        older = d > o
        delta[i] = o if newer else (o | ask if older else 0)
        news += newer
        introductions += newer & (d == 0)
        requests += older
        union |= o
    return news, introductions, requests, news + requests if union < 128 else versions_size(out)


def merge_delta(own: Row, delta: Row) -> tuple[int, int]:
    """Take the news of a delta: the newer version of each origin stays.

    Returns (news that were newer, origins not known before).
    """
    held, told, ask = own.cells, delta.cells, REQUEST_FLAG
    useful = 0
    discovered = 0
    for i in range(own.length):
        d = told[i]
        o = held[i]
        newer = (d < ask) & (d > o)
        held[i] = d if newer else o
        useful += newer
        discovered += newer & (o == 0)
    return useful, discovered


def serve_requests(own: Row, requests: Row, out: Row) -> tuple[int, int, int]:
    """Serve the requests of a delta from `own`.

    Writes news to `out`; returns (news, introductions among them, bytes of versions).
    """
    held, asked, delta, ask = own.cells, requests.cells, out.cells, REQUEST_FLAG
    news = 0
    introductions = 0
    union = 0
    for i in range(own.length):
        d = asked[i]
        o = held[i]
        newer = (d >= ask) & (o > (d & (ask - 1)))
        delta[i] = o if newer else 0
        news += newer
        introductions += newer & (d == ask)
        union |= o
    return news, introductions, news if union < 128 else versions_size(out)


def drop_introductions(delta: Row, since: Row, withheld: Row) -> tuple[int, int]:
    """Remove introductions from a delta, those of origins marked in `withheld`; returns (how many,
    bytes of their versions).
    """
    told, known, gone, ask = delta.cells, since.cells, withheld.cells, REQUEST_FLAG
    dropped = 0
    size = 0
    for i in range(delta.length):
        d = told[i]
        if gone[i] and 0 < d < ask and known[i] & (ask - 1) == 0:
            told[i] = 0
            dropped += 1
            size += varint_size(d)
    return dropped, size


def clear_barred(versions: Row, barred: Row) -> None:
    """Drop what is known of the origins whose cell in `barred` is not 0."""
    held, closed = versions.cells, barred.cells
    for i in range(versions.length):
        held[i] = 0 if closed[i] else held[i]


def drop_superseded(versions: Row, younger: Row, out: Row) -> int:
    """Drop what is known of origins that have a known younger generation; writes their slots to
    `out` and returns their number.

    `younger` holds, per origin, the slot of the same node's next generation, -1 if there is none.
    """
    held, heirs, slots = versions.cells, younger.cells, out.cells
    dropped = 0
    for i in range(versions.length):
        if held[i] > 0 and heirs[i] >= 0:
            j = heirs[i]
            while j >= 0 and held[j] == 0:
                j = heirs[j]
            if j >= 0:
                held[i] = 0
                slots[dropped] = i
                dropped += 1
    return dropped


class Values:
    """The publications of all origins that have a slot, in the order of their keys.

    By slot: `keys`, `introduction`, the bytes by which an introduction exceeds plain news, and the
    data `budget` in bytes a month, 0 if there is none; `has_budgets` says whether any ever had one.
    By slot and metric: its `priority`; `has_critical` says whether any ever was critical. By line:
    when it was `published` (ns), and `crossed`, the version at which a value last crossed its
    alarm; `has_crossed` says whether any ever did. By line and metric: the version at which a value
    last `changed`, and the `width` of its level on the wire. Origins may have metrics of their own;
    there is room for `metrics` of each.

    Where depth is large, `recent` keeps the sizes of most news in little memory, four numbers for
    each slot: its newest version, and for that and the two before it the bytes of what changed with
    the last one to four versions, 7 bits each, 0 if they do not fit. Else it is empty.

    A simulation keeps several generations of a node beside each other. `younger` then holds for
    each the slot of the next generation, and `older` that of the one before, -1 if there is none.

    `layout` changes whenever slots do. `uniform` is (`size_of_changes` of any news, bytes by which
    an introduction exceeds it) as long as all publications agree in both, else None. `workspace` is
    kept here for update_log.py.
    """

    def __init__(self, metrics: int, depth: int, step: int) -> None:
        self.metrics = metrics
        self.priority = Row(0)
        self.has_critical = False
        self.depth = depth
        self.step = step
        self.layout = 0
        self.keys = LongRow(0)
        self.introduction = Row(0)
        self.budget = LongRow(0)
        self.has_budgets = False
        self.crossed = Row(0)
        self.has_crossed = False
        self.published = LongRow(0)
        self.changed = Row(0)
        self.width = Row(0)
        self.recent = Row(0)
        self.younger: Row | None = None
        self.older: Row | None = None
        self.uniform: tuple[int, int] | None = None
        self.workspace: Any = None

    def find(self, key: int) -> int | None:
        """The slot of an origin, None if there is none."""
        slot = bisect_left(self.keys, key)
        return slot if slot < len(self.keys) and self.keys[slot] == key else None

    def publish(self, slot: int, version: int, changes: Sequence[Change], now: int) -> None:
        """Record what origin `slot` publishes as `version` at `now` (ns)."""
        raise NotImplementedError

    def budget_rank(self, key: int) -> int:
        """0 for an origin without a data budget, else the more, the smaller it is; budgets of one
        magnitude are equal.
        """
        slot = self.find(key)
        budget = 0 if slot is None else self.budget[slot]
        return 64 - budget.bit_length() if budget else 0

    def store(self, slot: int, update: Update, now: int, base: int | None = None) -> None:
        """Keep the values of an update that came from the network at `now` (ns).

        `base` is given if the node holds the version just before this one: the update then repeats
        what changed between `base` and that version.
        """
        raise NotImplementedError

    def changes(self, slot: int, since: int, version: int) -> tuple[Change, ...]:
        """The metrics of an origin that changed after version `since`, with their levels at
        `version`.
        """
        raise NotImplementedError

    def age(self, slot: int, version: int, now: int) -> int:
        """Nanoseconds from the sample that `version` was published for until `now`."""
        published: int = self.published[slot * self.depth + version * self.step]
        return self.time(now) - published

    def time(self, now: int) -> int:
        """The time (ns) that publications are stamped with while the node's own clock shows `now`."""
        return now

    def sampled(self, slot: int, version: int) -> Sequence[int]:
        """When (ns) the samples were taken that the levels at `version` come from, by metric."""
        raise NotImplementedError

    def identity(self, slot: int) -> Identity:
        """Who an origin is."""
        raise NotImplementedError

    # What news cost and how urgent they are

    def size_of_changes(self, slot: int, since: int, version: int) -> int:
        """Bytes of what changed after version `since`: the age, the mask of metrics, and their
        levels at `version`.
        """
        if self.recent.length:
            behind, steps = self.recent.cells[4 * slot] - version, version - since
            if 0 <= behind < 3 and 0 < steps <= 4:
                size: int = self.recent.cells[4 * slot + 1 + behind] >> 7 * (steps - 1) & 127
                if size:
                    return size
        line = (slot * self.depth + version * self.step) * self.metrics
        changed, width = self.changed.cells, self.width.cells
        size = _AGE + 1
        last = 0
        for metric in range(self.metrics):
            if changed[line + metric] > since:
                size += width[line + metric]
                last = metric
        return size + last // 7  # of the mask, a byte names seven metrics

    def cache_sizes(self, slot: int, version: int) -> None:
        """Keep the sizes of a new version in `recent`."""
        recent, at, sizes = self.recent.cells, 4 * slot, 0
        for steps in range(min(4, version)):
            size = self.size_of_changes(slot, version - steps - 1, version)
            sizes |= size << 7 * steps if size < 128 else 0
        follows = recent[at] == version - 1
        recent[at], recent[at + 1], recent[at + 2], recent[at + 3] = (
            version,
            sizes,
            recent[at + 1] * follows,
            recent[at + 2] * follows,
        )

    def weigh(self, slot: int, since: int, version: int, time: int, ageing: int) -> tuple[int, int]:
        """The class of an update, 0 for the most urgent, and its `size_of_changes`. `time` is what
        `time` returns.

        The class is that of the most urgent metric that changed after version `since`; what crossed
        its alarm is critical. It improves by one for every `ageing` nanoseconds since the
        publication, so that nothing waits for ever.
        """
        line = slot * self.depth + version * self.step
        first = line * self.metrics
        changed, width, priority = self.changed.cells, self.width.cells, self.priority.cells
        own = slot * self.metrics
        urgency = 0 if self.crossed.cells[line] > since else _CLASSES - 1
        size = _AGE + 1
        last = 0
        for metric in range(self.metrics):
            if changed[first + metric] > since:
                size += width[first + metric]
                urgency = min(urgency, priority[own + metric])
                last = metric
        waited = time - self.published.cells[line]
        if urgency > 0 and waited >= ageing:
            urgency = max(urgency - waited // ageing, 0)
        return urgency, size + last // 7

    def cut(
        self, delta: Row, since: Row, begin: int, start: int, budget: int
    ) -> tuple[int, int, int, int, int]:
        """The longest part of a delta from entry `begin` on that fits in `budget` bytes, with the
        values of its news.

        Entry 0 is that of slot `start`. News carry each metric that changed after the version in
        `since`, whose bit `REQUEST_FLAG` is ignored. Returns (end, bytes, introductions, other
        news, requests) of the part; the first entry is always taken.
        """
        told, known, introduction, ask = (
            delta.cells,
            since.cells,
            self.introduction.cells,
            REQUEST_FLAG,
        )
        size = 0
        introductions = 0
        news = 0
        requests = 0
        for i in range(begin, delta.length):
            d = told[i]
            if d == 0:
                continue
            v = d & (ask - 1)
            base = known[i] & (ask - 1)
            entry = _KEY + varint_size(v)
            if d < ask:
                entry += self.size_of_changes(start + i, base, v)
                if base == 0:
                    entry += introduction[start + i]
            if size + entry > budget and size > 0:
                return i, size, introductions, news, requests
            size += entry
            if d >= ask:
                requests += 1
            elif base == 0:
                introductions += 1
            else:
                news += 1
        return delta.length, size, introductions, news, requests

    def shed(
        self, delta: Row, since: Row, start: int, offset: int, budget: int, now: int, ageing: int
    ) -> int:
        """Drop the least urgent entries of a delta until the rest fits in `budget` bytes; returns
        the bytes kept.

        Requests may take a quarter of the budget: the answers to more of them would not fit either.
        The walk over the entries begins at `offset`; callers vary it, so that the same origins are
        not dropped every time.
        """
        told, known, introduction, ask = (
            delta.cells,
            since.cells,
            self.introduction.cells,
            REQUEST_FLAG,
        )
        time = self.time(now)
        left = budget
        allowance = budget // 4
        for rank in range(-1, _CLASSES):  # -1: the requests, then the classes from critical to low
            if rank == 0:
                left -= budget // 4 - allowance
            for j in range(delta.length):
                i = (offset + j) % delta.length
                d = told[i]
                if d == 0 or (d >= ask) != (rank < 0):
                    continue
                v = d & (ask - 1)
                entry = _KEY + varint_size(v)
                if rank < 0:
                    if entry <= allowance:
                        allowance -= entry
                    else:
                        told[i] = 0
                    continue
                base = known[i] & (ask - 1)
                urgency, size = self.weigh(start + i, base, v, time, ageing)
                if urgency != rank:
                    continue
                entry += size
                if base == 0:
                    entry += introduction[start + i]
                if entry <= left:
                    left -= entry
                else:
                    told[i] = 0
        return budget - left


def mark_differences(sums: Row, others: Row, marks: Row) -> int:
    """Mark the cells in which two rows differ (1, else 0); returns how many."""
    n = 0
    for i in range(sums.length):
        marks.cells[i] = sums.cells[i] != others.cells[i]
        n += marks.cells[i]
    return n


def extract_requests(delta: Row, out: Row) -> int:
    """Remove the requests for unknown origins from a delta; writes their entries to `out`, and
    returns how many.
    """
    n = 0
    for i in range(delta.length):
        if delta.cells[i] == _REQUEST:
            delta.cells[i] = 0
            out.cells[n] = i
            n += 1
    return n


def hash_version(key: int, version: int) -> int:
    """The hash of an origin at a version: 32 bits."""
    h = (key + version * _STEP) & _WORD
    h = ((h ^ (h >> 16)) * _FIRST) & _WORD
    h = ((h ^ (h >> 15)) * _SECOND) & _WORD
    return h ^ (h >> 16)


def compute_checksum(versions: Row, keys: LongRow) -> int:
    """32 bits that differ where two rows differ, but for a chance of 2^-32."""
    held, names = versions.cells, keys.cells
    total = 0
    for i in range(versions.length):
        total += hash_version(names[i], held[i]) * (held[i] > 0)
    return total & _WORD


def hash_buckets(versions: Row, keys: LongRow, shift: int, out: Row) -> None:
    """Write the hash of each bucket of the key space (`key >> shift`) to `out`, a row of zeros,
    modulo 2^16.
    """
    held, names = versions.cells, keys.cells
    bucket = total = 0
    for i in range(versions.length):
        total *= names[i] >> shift == bucket  # keys are in order, so one bucket follows the other
        total += hash_version(names[i], held[i]) * (held[i] > 0)
        bucket = names[i] >> shift
        out.cells[bucket] = total & 0xFFFF


def copy_marked(versions: Row, keys: LongRow, shift: int, marks: Row, out: Row) -> tuple[int, int]:
    """Copy the versions of the buckets that are marked to `out`, 0 elsewhere; returns (origins
    known there, bytes of their versions).
    """
    known = 0
    size = 0
    for i in range(versions.length):
        v = versions.cells[i] if marks.cells[keys.cells[i] >> shift] else 0
        out.cells[i] = v
        if v > 0:
            known += 1
            size += varint_size(v)
    return known, size


def fill_unmarked(own: Row, theirs: Row, keys: LongRow, shift: int, marks: Row) -> None:
    """Fill the buckets that a row does not cover from `own`, so that nothing differs there."""
    for i in range(own.length):
        if not marks.cells[keys.cells[i] >> shift]:
            theirs.cells[i] = own.cells[i]
