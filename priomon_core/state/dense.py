"""Counts the bits of dense messages, and decides whether a node can read them.

wire/dense.py encodes and decodes these messages, which a simulation never does.

*Versions.* A dense message has only the lowest bits of each version, and the recipient takes the
rest from the version that it has. This fails if the two are far apart, or if the nodes know
different origins. The message therefore has a hash of the roster, the keys and the full versions. A
recipient that computes another hash uses none of the versions, and treats the sender as a node with
a different roster. A push then counts as lost, and its retransmission has more bits. If those do
not suffice either, anti-entropy brings the versions together.

*Ages.* A push has the age of its newest update. Each entry says how much older it is, in a unit
that grows with the differences, up to a quarter of a second.
"""

from __future__ import annotations

from priomon_core.state.codes import (
    BETWEEN,
    CHANGED,
    LEVEL,
    OLDER,
    SKIPPED,
    expand_version,
    version_width,
)
from priomon_core.state.messages import Push
from priomon_core.state.table import Row, Values
from priomon_core.state.update_log import DENSE_HEADER_BITS, Entries

DENSE_FORMAT = 4
NARROW_SLACK = 4  # for a neighbour that keeps up; see `version_width`
WIDE_SLACK = 2048  # for any other
SELECTION_WIDTH = 8  # the bits of each version in a dense selection
UNKNOWN_ROSTER = 1 << 32  # the checksum of an unreadable dense message; no roster has it
MIN_AGE_SHIFT = 21  # the unit of ages is 2^21 ns (2 ms) to 2^28 ns (268 ms)
MAX_AGE_SHIFT = 28
_MAX_SHORT_OLDER = 3  # the largest number with the shortest code in `OLDER`


# Sending


def make_dense(entries: Entries, values: Values, slack: int) -> None:
    """Switch a list of positional entries to the dense format, and count the bits of each.

    The counts do not depend on the other entries, so they hold for any part of the list.
    """
    entries.slack = slack
    _choose_age_unit(entries, values)
    for index in range(entries.count):
        slot = entries.slots[index]
        version = entries.versions[index]
        base = entries.bases[index]
        entries.sizes[index] = (
            _look_up_change_bits(values, slot, base, version)
            + version_width(version - base, slack)
            + OLDER.size(relative_age(entries, values, slot, version))
        )


def _choose_age_unit(entries: Entries, values: Values) -> None:
    """Find the newest entry, and the finest unit in which all ages have the shortest code."""
    published = values.published.cells
    oldest = newest = published[entries.slots[0] * values.depth + entries.versions[0] * values.step]
    for index in range(1, entries.count):
        at = published[entries.slots[index] * values.depth + entries.versions[index] * values.step]
        if at < oldest:
            oldest = at
        elif at > newest:
            newest = at
    shift = MIN_AGE_SHIFT
    while shift < MAX_AGE_SHIFT and newest - oldest > _MAX_SHORT_OLDER << shift:
        shift += 1
    entries.newest = newest
    entries.age_shift = shift


def relative_age(entries: Entries, values: Values, slot: int, version: int) -> int:
    """Return by how many of a dense list's units a version is older than the newest entry."""
    published = values.published.cells[slot * values.depth + version * values.step]
    half_unit = 1 << entries.age_shift - 1
    older: int = (entries.newest - published + half_unit) >> entries.age_shift
    if older < 0:  # an agent has received a newer version since it built the list
        return 0
    return older if older < OLDER.limit else OLDER.limit


def _look_up_change_bits(values: Values, slot: int, base: int, version: int) -> int:
    """Return `_count_change_bits`, which thousands of simulated nodes need for the same entry."""
    if not values.recent.length:
        return _count_change_bits(values, slot, base, version)
    cache = values.recent.cells
    at = 4 * values.keys.length + 12 * slot + 6 * (version & 1) + 3 * (base & 1)
    if cache[at] != base or cache[at + 1] != version:
        cache[at + 2] = _count_change_bits(values, slot, base, version)
        cache[at] = base
        cache[at + 1] = version
    bits: int = cache[at + 2]
    return bits


def _count_change_bits(values: Values, slot: int, base: int, version: int) -> int:
    """Return the bits of the distance from `base`, of the changed values, and of their bitmap."""
    first = (slot * values.depth + version * values.step) * values.metrics
    changed = values.changed.cells
    one = 1  # a 64-bit variable when compiled, so that the shift cannot overflow
    mask = 0
    bits = BETWEEN.size(version - base - 1)
    for metric in range(values.metrics):
        if changed[first + metric] > base:
            mask |= one << metric
            bits += LEVEL.size(values.level.cells[first + metric])
    if values.has_marks and values.find_mark(slot, base, version):
        mask |= one << values.mark_index.cells[slot]
        bits += LEVEL.size(0)
    return bits + CHANGED.size(mask)


def take_dense_part(entries: Entries, begin: int, budget: int) -> Entries:
    """Return the entries from index `begin` on that fit in `budget` bytes, but at least one."""
    bits = DENSE_HEADER_BITS + SKIPPED.size(entries.ranks[begin]) + entries.sizes[begin]
    for end in range(begin + 1, entries.count):
        bits += SKIPPED.size(entries.ranks[end] - entries.ranks[end - 1] - 1) + entries.sizes[end]
        if (bits + 7) >> 3 > budget:
            return entries.part(begin, end - begin)
    return entries.part(begin, entries.count - begin)


# Receiving


def expand_entry(truncated: int, steps: int, slack: int, own: int) -> int:
    """Return the version of a push's entry, as a node that has the version `own` reads it."""
    return expand_version(truncated, version_width(steps, slack), own + (steps >> 1))


def as_decoded(push: Push, own: Row, roster_checksum: int) -> Push:
    """Return a push as it is decoded by a node with the versions `own` and this roster.

    A simulated push still has its full versions, which its recipient must not profit from.
    """
    entries = push.entries
    if push.updates is not None or not entries.slack:
        return push
    if push.checksum == roster_checksum and _can_expand_entries(entries, own):
        return push
    unreadable = push.twin()
    unreadable.checksum = UNKNOWN_ROSTER
    unreadable.entries = Entries(0)
    return unreadable


def _can_expand_entries(entries: Entries, own: Row) -> bool:
    for index in range(entries.count):
        version = entries.versions[index]
        base = entries.bases[index]
        mine = own.cells[entries.slots[index]]
        if base <= mine <= version:  # the usual case, which needs no slack
            continue
        if expand_entry(version, version - base, entries.slack, mine) != version:
            return False
    return True


def can_expand_selection(selected: Row, own: Row) -> bool:
    """Return whether a node with the versions `own` can read those of a dense selection."""
    for slot in range(selected.length):
        version = selected.cells[slot]
        if version and expand_version(version, SELECTION_WIDTH, own.cells[slot]) != version:
            return False
    return True
