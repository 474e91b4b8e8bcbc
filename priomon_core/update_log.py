"""What a node has to tell its neighbours: a log of news, and the lists of entries that pushes make
of it.

*Logs.* An `PeerGroup` holds all that the node holds, except what stands in two logs. Whenever the
node takes a newer version, it appends a line to `unsent`. A push moves lines to `unacked`, where
they stay until the audience has acknowledged it. So work and memory grow with the news, not with
the number of origins, and a node without news has nothing to look at.

*Entries.* A push tells a list of `Entries`: slots in rising order, and beside each its *rank*, its
place among the known origins, which names it where sender and receiver know the same ones. An entry
carries what changed after its *base*, the version that the audience has for certain. So it applies
whatever was lost in between. `apply_entries` alone decides which entries a node may take.
"""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace

from priomon_core.identity import KEY_BYTES
from priomon_core.metrics import Priority
from priomon_core.table import REQUEST_FLAG, LongRow, Row, Values, varint_size, zero_row

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.arrays import (
        alloc_uninitialized,
        copy_ints,
        count_nonzero,
        first_above,
        free_cells,
        lowest_set_bit,
        view_from,
    )

INTRODUCED = -1  # in place of the base of an entry that also says who the origin is
_OLD, _GAP = -1, -2  # what became of an entry that was not taken
_INTRODUCED, _CLASSES = INTRODUCED, len(Priority)  # C integers, once compiled
_SMALL = 64  # lines: a log with no more room than this is not worth shrinking
# Lines per origin that are kept for an audience that acknowledges nothing; repair.py finds what it
# lacks beyond.
_UNCONFIRMED = 16


class UpdateLog:
    """`count` lines, the oldest first. Each says that there is news of an origin.

    Columns: the origin's slot, the version that the audience `had` before, the link that the news
    came over (0: none), and the number of the push that told it (0: none yet).
    """

    def __init__(self) -> None:
        self.count = 0
        self._cells = alloc_uninitialized(0)
        self._size = 0  # of a column in `_cells`
        self._begin_at(0)

    def _begin_at(self, line: int) -> None:
        """Let the columns begin at a line of their memory."""
        self.capacity = self._size - line
        self.slots, self.previous = (
            view_from(self._cells, line),
            view_from(self._cells, self._size + line),
        )
        self.sources, self.numbers = (
            view_from(self._cells, 2 * self._size + line),
            view_from(self._cells, 3 * self._size + line),
        )

    def __dealloc__(self) -> None:  # called by compiled code only
        free_cells(self._cells)

    def _move(self, more: int) -> None:
        """Move the lines to new memory, which has room for `more`."""
        size = self.count * 3 // 2 + more + 3
        cells = alloc_uninitialized(4 * size)
        for column in range(4):
            copy_ints(self.slots, column * self._size, self.count, cells, column * size)
        free_cells(self._cells)
        self._cells, self._size = cells, size
        self._begin_at(0)

    def reserve(self, more: int) -> None:
        """Make room for so many more lines at once."""
        if self.count + more > self.capacity:
            self._move(more)

    def append(self, slot: int, had: int, source: int, number: int) -> None:
        """Add a line."""
        n = self.count
        if n == self.capacity:
            self._move(1)
        self.slots[n], self.previous[n], self.sources[n], self.numbers[n] = (
            slot,
            had,
            source,
            number,
        )
        self.count = n + 1

    def append_from(self, other: UpdateLog, j: int) -> None:
        """Add a line of a log, which may be a later one of this log."""
        self.append(other.slots[j], other.previous[j], other.sources[j], other.numbers[j])

    def drop_first(self, count: int) -> None:
        """Drop the oldest lines. A log that has become much too large gives its memory back."""
        self.count -= count
        self._begin_at(self._size - self.capacity + count if self.count else 0)
        if self._size > 4 * self.count + _SMALL:
            self._move(0)

    def first_after(self, number: int) -> int:
        """The first line that a push after this one told."""
        return first_above(self.numbers, self.count, number)

    def vacate(self, slot: int, by: int) -> None:
        """See `PeerGroup.vacate`."""
        count, self.count = self.count, 0
        for j in range(count):
            if self.slots[j] != slot or by > 0:
                self.slots[j] += by if self.slots[j] >= slot else 0
                self.append_from(self, j)


class Workspace:
    """Memory for the work on logs of up to `room` origins.

    Simulated nodes share one, so it stays in the processor's cache.
    """

    def __init__(self, room: int) -> None:
        self.capacity = room
        self.entries = new_entries(room)
        self.resent = UpdateLog()
        self.bases = zero_row(room)
        self._sources = zero_row(room)
        # A bit for each origin, 32 in a number; all 0 between two calls.
        self._marks = LongRow((room + 31) >> 5)

    def record_bases(self, log: UpdateLog, begin: int, end: int) -> None:
        """Write to `bases`, by slot, what the audience had before the oldest of some lines."""
        bases, slots, had = self.bases.cells, log.slots, log.previous
        for j in range(end - 1, begin - 1, -1):
            bases[slots[j]] = had[j]

    def condense(self, log: UpdateLog, begin: int, end: int, out: UpdateLog) -> None:
        """Replace the lines of `out` by some of a log, which may be the same: one for each origin,
        in the order of the slots.
        """
        marks, sources, one = self._marks.cells, self._sources.cells, 1
        self.record_bases(log, begin, end)
        for j in range(begin, end):
            i = log.slots[j]
            marks[i >> 5] |= one << (i & 31)
            sources[i] = log.sources[j]
        out.count = 0
        for word in range(self._marks.length):
            left, marks[word] = marks[word], 0
            while left:
                i = (word << 5) + lowest_set_bit(left)
                left &= left - 1
                out.append(i, self.bases.cells[i], sources[i], 0)


class PeerGroup:
    """Neighbours that are told the same by the node that holds `versions`.

    A new audience lacks nothing; see the top of this file.
    """

    def __init__(self, versions: Row, values: Values) -> None:
        self.unsent = UpdateLog()
        self.unacked = UpdateLog()
        self._versions = versions
        self._values = values

    def _workspace(self) -> Workspace:
        workspace: Workspace | None = self._values.workspace
        if workspace is None or workspace.capacity < self._versions.length:
            workspace = self._values.workspace = Workspace(self._versions.length)
        return workspace

    def _expect(self, lines: int) -> UpdateLog:
        """The log of what is untold, with room for more.

        It stays short even if the audience is never told.
        """
        log = self.unsent
        if log.count > 2 * self._versions.length:
            self._workspace().condense(log, 0, log.count, log)
        log.reserve(lines)
        return log

    # What the node learns

    def log_published(self, slot: int, had: int) -> None:
        """The node has published the version after `had`."""
        self._expect(1).append(slot, had, 0, 0)

    def log_push(self, told: Entries, link: int) -> None:
        """The node has just taken entries of a push that came over a link."""
        log = self._expect(told.count)
        for j in range(told.count):
            if told.before[j] >= 0:
                log.append(told.slots[j], told.before[j], link, 0)

    def log_delta(self, delta: Row, start: int) -> None:
        """The node is about to take the news of a delta, whose row begins at slot `start`."""
        log, told, held = self._expect(0), delta.cells, self._versions.cells
        for i in range(delta.length):
            if told[i] and held[start + i] < told[i] < REQUEST_FLAG:
                log.append(start + i, held[start + i], 0, 0)

    def set_source(self, delta: Row, start: int, link: int, is_teller: bool) -> None:
        """A delta that was taken came over a link.

        If the audience consists of that neighbour, it has what it told.
        """
        log = self.unsent
        for j in range(log.count):
            i = log.slots[j] - start
            if 0 <= i < delta.length and delta.cells[i] == self._versions.cells[start + i]:
                log.sources[j] = link
                log.previous[j] = delta.cells[i] if is_teller else log.previous[j]

    def vacate(self, slot: int, by: int) -> None:
        """Nothing is known of the origin of a slot: it was inserted (`by` 1), dropped (0), or
        removed with its slot (-1).
        """
        self.unsent.vacate(slot, by)
        self.unacked.vacate(slot, by)

    # What the audience learns

    def mark_known(self, told: Entries) -> None:
        """All of the audience hold the versions of these entries."""
        log = self.unsent
        for j in range(log.count):
            at = first_above(told.slots, told.count, log.slots[j]) - 1
            if at >= 0 and told.slots[at] == log.slots[j]:
                log.previous[j] = max(log.previous[j], told.versions[at])

    def mark_all_known(self) -> None:
        """The audience needs to be told of nothing that the node holds now."""
        self.unsent.drop_first(self.unsent.count)

    def acknowledge(self, number: int) -> None:
        """All of the audience have the pushes up to this one."""
        log = self.unacked
        count = max(
            log.first_after(number), log.count - _UNCONFIRMED * self._versions.length - _SMALL
        )
        if count:
            log.drop_first(count)

    def split_from(self, others: PeerGroup, link: int) -> None:
        """This audience becomes one of the neighbours of another, that at `link`."""
        self._workspace().condense(others.unsent, 0, others.unsent.count, others.unsent)
        for mine, theirs in ((self.unsent, others.unsent), (self.unacked, others.unacked)):
            mine.count = 0
            for j in range(theirs.count):
                if theirs.sources[j] != link:
                    mine.append_from(theirs, j)

    # What pushes tell. The lists are valid until the next one is made.

    def pending(
        self, withheld: Row | None, worst: int, now: int, ageing: int, keyed: bool
    ) -> Entries:
        """What the audience was not told yet, of class `worst` or better (see `Values.weigh`).

        Origins that are `withheld` wait.
        """
        workspace, log, held = self._workspace(), self.unsent, self._versions.cells
        workspace.condense(log, 0, log.count, log)
        workspace.record_bases(self.unacked, 0, self.unacked.count)
        listed, time = workspace.entries, self._values.time(now)
        listed.clear(keyed)
        count, log.count = log.count, 0
        for j in range(count):
            i, had = log.slots[j], log.previous[j]
            if held[i] <= had:
                continue
            log.append_from(log, j)
            is_due = (
                worst == _CLASSES - 1
                or _urgency(self._values, i, had, held[i], time, ageing) <= worst
            )
            if is_due and (withheld is None or not withheld.cells[i]):
                listed.before[listed.count] = had
                _put(listed, self._values, i, workspace.bases.cells[i], held[i], log.sources[j])
        return listed

    def mark_sent(self, parts: list[Entries]) -> None:
        """The audience was told these parts of what `pending` listed last."""
        log = self.unsent
        count, log.count, j = log.count, 0, 0
        for part in parts:
            self.unacked.reserve(part.count)
            for at in range(part.count):
                while log.slots[j] != part.slots[at]:
                    log.append_from(log, j)
                    j += 1
                self.unacked.append(log.slots[j], log.previous[j], log.sources[j], part.number)
                j += 1
        for at in range(j, count):
            log.append_from(log, at)
        if not log.count:
            log.drop_first(0)

    def retransmission(
        self, withheld: Row | None, acked: int, after: int, upto: int, keyed: bool
    ) -> Entries:
        """The origins of the pushes after `after` up to `upto`, as they are now, for a neighbour
        that has all pushes up to `acked`.
        """
        workspace, log, held = self._workspace(), self.unacked, self._versions.cells
        lines, listed, begin = workspace.resent, workspace.entries, log.first_after(after)
        workspace.condense(log, begin, log.first_after(upto), lines)
        workspace.record_bases(log, log.first_after(acked), begin)
        listed.clear(keyed)
        for j in range(lines.count):
            i = lines.slots[j]
            if withheld is None or not withheld.cells[i]:
                _put(listed, self._values, i, workspace.bases.cells[i], held[i], lines.sources[j])
        return listed

    def middle_push(self, after: int, upto: int) -> int:
        """A push that cuts those after `after` up to `upto` in two, both with lines; 0 if all lines
        are of one push.

        There must be some.
        """
        log = self.unacked
        begin, end = log.first_after(after), log.first_after(upto)
        first, last = log.numbers[begin], log.numbers[end - 1]
        return 0 if first == last else min(log.numbers[(begin + end - 1) // 2], last - 1)


class Entries:
    """A list of `count` origins that somebody is told of, in the order of their slots, and the
    bytes it takes in a push (`size`).

    Each has a line in these columns: its slot and its rank, its version and the base of that, the
    most bytes it takes, and over which link the version came. `number` is that of the push. Entries
    are `keyed` unless all neighbours know the same origins: then ranks name them.

    One more column says what the other side held `before`. `apply_entries` writes `_OLD` there if
    the entry is no news, or `_GAP`.
    """

    def __init__(self, room: int) -> None:
        self.allocate(room)

    def allocate(self, room: int) -> None:
        """Make an empty list with room for so many."""
        self.capacity = room
        self.slots = alloc_uninitialized(7 * room)
        self.ranks, self.versions = view_from(self.slots, room), view_from(self.slots, 2 * room)
        self.bases, self.sizes = view_from(self.slots, 3 * room), view_from(self.slots, 4 * room)
        self.sources, self.before = view_from(self.slots, 5 * room), view_from(self.slots, 6 * room)
        self.clear(False)

    def clear(self, keyed: bool) -> None:
        """Empty the list."""
        self.count = self.size = self.number = 0
        self.keyed = keyed

    def __dealloc__(self) -> None:  # called by compiled code only
        free_cells(self.slots)

    def __iter__(self) -> Iterator[tuple[int, int, int, int, int, int]]:
        lines = [
            (
                self.slots[j],
                self.ranks[j],
                self.versions[j],
                self.bases[j],
                self.sizes[j],
                self.sources[j],
            )
            for j in range(self.count)
        ]
        return iter(lines)

    def put(
        self, slot: int, rank: int, version: int, base: int, size: int = 0, source: int = 0
    ) -> None:
        """Add one."""
        n = self.count
        self.slots[n] = slot
        self.ranks[n] = rank
        self.versions[n] = version
        self.bases[n] = base
        self.sizes[n] = size
        self.sources[n] = source
        self.count = n + 1

    def put_from(self, other: Entries, j: int) -> None:
        """Add one of another list."""
        self.put(
            other.slots[j],
            other.ranks[j],
            other.versions[j],
            other.bases[j],
            other.sizes[j],
            other.sources[j],
        )

    def update_size(self) -> None:
        """Work `size` out. The distance between two ranks may take more than the byte that was
        counted.
        """
        size = 0
        previous = -1
        for j in range(self.count):
            size += self.sizes[j]
            if not self.keyed and self.ranks[j] - previous > 64:
                size += varint_size((self.ranks[j] - previous - 1) * 2) - 1
            previous = self.ranks[j]
        self.size = size

    def part(self, begin: int, count: int) -> Entries:
        """Some of the lines, as a list of their own."""
        part = new_entries(count)
        part.count, part.keyed = count, self.keyed
        for column in range(6):
            copy_ints(self.slots, column * self.capacity + begin, count, part.slots, column * count)
        part.update_size()
        return part

    def without(self, link: int) -> Entries:
        """The entries that did not come over a link, which are all of them in most cases."""
        n = 0
        for j in range(self.count):
            n += self.sources[j] != link
        if n == self.count:
            return self
        rest = new_entries(n)
        rest.number, rest.keyed = self.number, self.keyed
        for j in range(self.count):
            if self.sources[j] != link:
                rest.put_from(self, j)
        rest.update_size()
        return rest


def new_entries(room: int) -> Entries:
    """An empty list. Compiled it takes a fifth of the time of `Entries(room)`."""
    listed = Entries.__new__(Entries)
    listed.allocate(room)
    return listed


def _put(listed: Entries, values: Values, slot: int, base: int, version: int, source: int) -> None:
    """Add an entry to a list, with the most bytes that it takes. Without a base it carries all
    values.

    A keyed entry names its origin by the key, or introduces it if there is no base. Any other names
    it by the distance from the rank before, of which one byte is counted here; see
    `max_rank_overhead`. It leaves the number of versions since the base out if that is 1.
    """
    steps = version - base if base else 0
    size = values.size_of_changes(slot, base, version) + varint_size(version)
    if listed.keyed:
        size += KEY_BYTES + varint_size(steps) + (0 if base else values.introduction.cells[slot])
    else:
        size += 1 if steps == 1 else 1 + varint_size(steps)
    listed.put(slot, 0, version, _INTRODUCED if listed.keyed and not base else base, size, source)
    listed.size += size


def _urgency(values: Values, slot: int, had: int, version: int, time: int, ageing: int) -> int:
    """The class of news. An origin that the audience does not know is most urgent."""
    return values.weigh(slot, had, version, time, ageing)[0] if had else 0


def classify_entries(listed: Entries, values: Values, now: int, ageing: int) -> Row:
    """The class of each entry of a list by `PeerGroup.pending`."""
    classes, time = zero_row(listed.count), values.time(now)
    for j in range(listed.count):
        classes.cells[j] = _urgency(
            values, listed.slots[j], listed.before[j], listed.versions[j], time, ageing
        )
    return classes


def assign_ranks(listed: Entries, versions: Row, known: int) -> None:
    """Write the ranks of a list. Of the origins in `versions` so many are known."""
    place = counted = 0
    for j in range(listed.count):
        if known == versions.length:
            listed.ranks[j] = listed.slots[j]
        else:
            place += count_nonzero(versions.cells, counted, listed.slots[j])
            counted = listed.slots[j]
            listed.ranks[j] = place


def max_rank_overhead(known: int) -> int:
    """The most bytes by which the ranks in a push exceed one byte per entry, among so many known
    origins.

    Distances between ranks add up to less than that number, so only few of them can be long.
    """
    return known // 64 + known // 8192


def trim_to_budget(listed: Entries, classes: Row, budget: int) -> None:
    """Keep of a list what fits in `budget` bytes, the most urgent classes first."""
    left, count = budget, listed.count
    for wanted in range(_CLASSES):
        for j in range(count):
            if classes.cells[j] == wanted:
                if listed.sizes[j] <= left:
                    left -= listed.sizes[j]
                else:
                    classes.cells[j] = _CLASSES
    listed.count = 0
    for j in range(count):
        if classes.cells[j] < _CLASSES:
            listed.put_from(listed, j)


def take_part(listed: Entries, begin: int, budget: int) -> Entries:
    """The longest part of a list from entry `begin` on that fits in `budget` bytes; the first entry
    always fits.
    """
    total, end = listed.sizes[begin], begin + 1
    while end < listed.count and total + listed.sizes[end] <= budget:
        total += listed.sizes[end]
        end += 1
    return listed.part(begin, end - begin)


def apply_entries(own: Row, told: Entries) -> tuple[int, int, int]:
    """Take the entries of a push that are newer and leave no gap.

    An entry leaves no gap if it introduces its origin, or if the node holds its base or a newer
    version; base 0 stands for all values of a known origin. Returns (entries taken, origins not
    known before, gaps).
    """
    useful = discovered = gaps = 0
    for j in range(told.count):
        i = told.slots[j]
        o = own.cells[i]
        v = told.versions[j]
        if v <= o:
            told.before[j] = _OLD
        elif told.bases[j] <= o and (o > 0 or told.bases[j] == _INTRODUCED):
            told.before[j] = o
            own.cells[i] = v
            useful += 1
            discovered += o == 0
        else:
            told.before[j] = _GAP
            gaps += 1
    return useful, discovered, gaps


def gap_slots(told: Entries, gaps: int) -> Row:
    """The slots of the entries that were not taken because they would leave a gap, of which there
    are `gaps`.
    """
    slots = zero_row(gaps)
    n = 0
    for j in range(told.count):
        if told.before[j] == _GAP:
            slots.cells[n] = told.slots[j]
            n += 1
    return slots


def has_alarm(told: Entries, values: Values) -> bool:
    """Whether an entry of a push says that a value has crossed its alarm."""
    for j in range(told.count if values.has_crossed else 0):
        line = told.slots[j] * values.depth + told.versions[j] * values.step
        if values.crossed.cells[line] > max(told.bases[j], 0):
            return True
    return False
