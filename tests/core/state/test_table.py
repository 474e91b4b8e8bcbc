"""Rows, the loops over them, and the algebraic properties that the protocol relies on."""

from array import array
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.state import table
from priomon_core.state.table import (
    MAX_VERSION,
    REQUEST_FLAG,
    Row,
    Values,
    long_row_of,
    row_of,
    varint_size,
)

VERSION = st.integers(0, 5) | st.integers(0, MAX_VERSION)
# A cell of a delta: 0, an update or a request.
ENTRY = VERSION | VERSION.map(lambda version: version | REQUEST_FLAG)
PAIRS = st.lists(st.tuples(VERSION, VERSION), max_size=40)
CLASSES = 4


def size(version: int) -> int:
    """Return the size of a version in a row, where 0 takes no bytes."""
    return varint_size(version) if version else 0


@given(
    st.lists(VERSION, max_size=9),
    st.lists(st.tuples(st.integers(0, 9), st.integers(-3, 3)), max_size=5),
)
def test_row_resizes_like_a_list(numbers: list[int], changes: list[tuple[int, int]]) -> None:
    short, long, expected = row_of(numbers), long_row_of(numbers), list(numbers)
    for at, by in changes:
        place = min(at, len(expected))
        change = max(by, place - len(expected))
        expected[place : place + max(-change, 0)] = [0] * change
        for row in (short, long):
            row.resize(place, change)
            assert list(row) == expected and len(row) == len(expected)


def test_row_slice_checks_bounds_and_shares_memory_with_the_row() -> None:
    memory = array("i", range(9))
    row = Row(9, memory)
    part = row.part(2, 4)
    part[1] = 77
    assert list(part) == [2, 77, 4, 5] and row[3] == memory[3] == 77
    for place in (-1, 4):
        with pytest.raises(IndexError):
            part[place]
        with pytest.raises(IndexError):
            part[place] = 1


@given(st.lists(VERSION, max_size=40), st.randoms(use_true_random=False))
def test_version_copy_and_roster_checksum_count_only_known_origins(
    versions: list[int], random: Any
) -> None:
    row, out = row_of(versions), Row(len(versions))
    assert table.copy_versions(row, out) == (sum(v > 0 for v in versions), sum(map(size, versions)))
    assert list(out) == versions
    keys = [random.randrange(1 << 32) for _ in range(len(versions) + 2)]
    known = [key for key, v in zip(keys[2:], versions, strict=True) if v]
    assert table.compute_roster(row, long_row_of(keys), 2) == (len(known), sum(known) % (1 << 32))


@given(st.lists(VERSION, min_size=1, max_size=40), st.integers(0, 4), st.integers(10, 60))
def test_digest_covers_the_longest_range_of_origins_that_fits_the_byte_budget(
    versions: list[int], entry: int, budget: int
) -> None:
    sizes = [entry + size(v) if v else 0 for v in versions]
    at = 0
    while at < len(versions):
        end = table.digest_end(row_of(versions), at, len(versions), entry, budget)
        assert at < end and sum(sizes[at:end]) <= budget
        assert end == len(versions) or sum(sizes[at : end + 1]) > budget
        at = end


@given(PAIRS)
def test_answer_digest_lists_what_each_side_lacks(pairs: list[tuple[int, int]]) -> None:
    out = row_of([9] * len(pairs))
    result = table.answer_digest(row_of(a for a, _ in pairs), row_of(b for _, b in pairs), out)
    assert list(out) == [a if a > b else a | REQUEST_FLAG if b > a else 0 for a, b in pairs]
    assert result == (
        sum(a > b for a, b in pairs),
        sum(a > b == 0 for a, b in pairs),
        sum(b > a for a, b in pairs),
        sum(varint_size(a) for a, b in pairs if a != b),
    )


@given(st.lists(st.tuples(VERSION, ENTRY), max_size=40))
def test_serve_requests_sends_only_newer_versions(pairs: list[tuple[int, int]]) -> None:
    out = row_of([9] * len(pairs))
    result = table.serve_requests(row_of(a for a, _ in pairs), row_of(b for _, b in pairs), out)
    served = [a if b >= REQUEST_FLAG and a > b - REQUEST_FLAG else 0 for a, b in pairs]
    assert list(out) == served
    assert result == (
        sum(v > 0 for v in served),
        sum(v > 0 and b == REQUEST_FLAG for v, (_, b) in zip(served, pairs, strict=True)),
        sum(map(size, served)),
    )


@given(st.lists(st.tuples(ENTRY, ENTRY, st.booleans()), max_size=40))
def test_delta_omits_departed_origins_only_if_the_recipient_does_not_know_them(
    entries: list[tuple[int, int, bool]],
) -> None:
    """Requests, and updates of origins that the recipient knows, are kept."""
    delta = row_of(d for d, _, _ in entries)
    gone = [
        withheld and 0 < d < REQUEST_FLAG and known in (0, REQUEST_FLAG)
        for d, known, withheld in entries
    ]
    result = table.drop_introductions(
        delta,
        row_of(known for _, known, _ in entries),
        row_of(withheld for _, _, withheld in entries),
    )
    assert list(delta) == [
        0 if dropped else d for (d, _, _), dropped in zip(entries, gone, strict=True)
    ]
    assert result == (
        sum(gone),
        sum(size(d) for (d, _, _), dropped in zip(entries, gone, strict=True) if dropped),
    )


@given(st.lists(st.tuples(VERSION, st.booleans()), max_size=40))
def test_absent_or_refused_origins_are_listed_with_version_zero(
    pairs: list[tuple[int, bool]],
) -> None:
    versions, marks, out = (
        row_of(v for v, _ in pairs),
        row_of(marked for _, marked in pairs),
        Row(len(pairs)),
    )
    rest = [0 if marked else v for v, marked in pairs]
    table.copy_present(versions, marks, out)
    assert list(out) == rest and list(versions) == [v for v, _ in pairs]
    table.clear_barred(versions, marks)
    assert list(versions) == rest


@given(st.lists(st.tuples(VERSION, ENTRY, ENTRY), max_size=40))
def test_merge_is_monotone_idempotent_and_commutative(triples: list[tuple[int, int, int]]) -> None:
    before, first, second = ([triple[i] for triple in triples] for i in range(3))
    one, other = row_of(before), row_of(before)
    useful, discovered = table.merge_delta(one, row_of(first))
    assert useful == sum(after > v for after, v in zip(one, before, strict=True))
    assert discovered == sum(after > v == 0 for after, v in zip(one, before, strict=True))
    assert table.merge_delta(one, row_of(first)) == (0, 0)
    table.merge_delta(one, row_of(second))
    table.merge_delta(other, row_of(second))
    table.merge_delta(other, row_of(first))
    assert (
        list(one)
        == list(other)
        == [
            max(v, *(0 if entry >= REQUEST_FLAG else entry for entry in entries))
            for v, *entries in triples
        ]
    )


@given(PAIRS)
def test_exchange_leaves_both_sides_with_the_maximum_version_of_each_origin(
    pairs: list[tuple[int, int]],
) -> None:
    a, b = row_of(p for p, _ in pairs), row_of(p for _, p in pairs)
    digest, delta, reply = (Row(len(pairs)) for _ in range(3))
    table.copy_versions(a, digest)
    _, _, requests, _ = table.answer_digest(b, digest, delta)
    table.merge_delta(a, delta)
    news, introductions, length = table.serve_requests(a, delta, reply)
    table.merge_delta(b, reply)
    assert list(a) == list(b) == [max(pair) for pair in pairs]
    assert news == requests == sum(p > q for p, q in pairs)
    assert introductions == sum(p > q == 0 for p, q in pairs)
    assert length == sum(varint_size(p) for p, q in pairs if p > q)


# The size and urgency of a delta's entries


@dataclass(frozen=True)
class Case:
    """A delta, its recipient's versions, and the values of the origins."""

    delta: list[int]
    since: list[int]
    values: Values

    def size(self, i: int) -> int:
        """Return the size of entry i in bytes."""
        if not self.delta[i]:
            return 0
        values, version, since = (
            self.values,
            self.delta[i] & MAX_VERSION,
            self.since[i] & MAX_VERSION,
        )
        if self.delta[i] >= REQUEST_FLAG:
            return 4 + varint_size(version)
        line = (i * values.depth + version * values.step) * values.metrics
        changed = [m for m in range(values.metrics) if values.changed[line + m] > since]
        levels = varint_size(sum(1 << m for m in changed)) + sum(
            values.width[line + m] for m in changed
        )
        return 4 + varint_size(version) + 1 + levels + (0 if since else values.introduction[i])

    def shed(self, offset: int, budget: int, now: int, ageing: int) -> tuple[int, list[int]]:
        """Return the size and the entries of the delta after shedding."""
        delta = row_of(self.delta)
        return self.values.shed(delta, row_of(self.since), 0, offset, budget, now, ageing), list(
            delta
        )


def tables(
    priority: Sequence[int],
    depth: int,
    introduction: list[int],
    published: list[int],
    changed: list[int],
    width: list[int],
) -> Values:
    """Return values with one line per origin if `depth` is 1, or else one per version."""
    values = Values(len(priority), depth, int(depth > 1))
    values.priority = row_of([*priority] * len(introduction))
    values.crossed = values.newest_crossed = row_of([0] * len(published))
    values.introduction, values.published = row_of(introduction), long_row_of(published)
    values.changed, values.width = row_of(changed), row_of(width)
    return values


@st.composite
def cases(draw: st.DrawFn) -> Case:
    count, metrics, highest = (
        draw(st.integers(1, 12)),
        draw(st.integers(1, 9)),
        draw(st.sampled_from((6, MAX_VERSION))),
    )
    depth = highest + 1 if highest == 6 else 1
    random = draw(st.randoms(use_true_random=False))
    entries = st.lists(
        st.integers(0, highest) | st.integers(REQUEST_FLAG, REQUEST_FLAG + highest),
        min_size=count,
        max_size=count,
    )
    lines = range(count * depth)
    values = tables(
        [random.randrange(CLASSES) for _ in range(metrics)],
        depth,
        introduction=[random.randrange(10, 100) for _ in range(count)],
        published=[random.randrange(1000) for _ in lines],
        changed=[random.randrange(highest + 1) for _ in lines for _ in range(metrics)],
        width=[random.randrange(1, 9) for _ in lines for _ in range(metrics)],
    )
    return Case(draw(entries), draw(entries), values)


@given(cases(), st.integers(30, 400))
def test_parts_of_a_delta_add_up_to_the_whole(case: Case, budget: int) -> None:
    count, at = len(case.delta), 0
    total = [0, 0, 0, 0]
    while at < count:
        end, length, *counts = case.values.cut(
            row_of(case.delta), row_of(case.since), at, 0, budget
        )
        taken = [case.size(i) for i in range(at, end) if case.delta[i]]
        assert at < end and length == sum(taken)
        assert length <= budget or len(taken) == 1
        assert end == count or (case.delta[end] and length + case.size(end) > budget)
        total = [a + b for a, b in zip(total, (length, *counts), strict=True)]
        at = end
    strangers = [
        case.since[i] in (0, REQUEST_FLAG) for i in range(count) if 0 < case.delta[i] < REQUEST_FLAG
    ]
    requests = sum(entry >= REQUEST_FLAG for entry in case.delta)
    assert total == [
        sum(map(case.size, range(count))),
        strangers.count(True),
        strangers.count(False),
        requests,
    ]


@given(
    cases(), st.integers(0, 11), st.integers(0, 600), st.integers(1000, 5000), st.integers(1, 2000)
)
def test_load_shedding_keeps_a_delta_within_its_byte_budget(
    case: Case, offset: int, budget: int, now: int, ageing: int
) -> None:
    length, found = case.shed(offset % len(case.delta), budget, now, ageing)
    assert all(kept in (entry, 0) for kept, entry in zip(found, case.delta, strict=True))
    assert length == sum(case.size(i) for i, entry in enumerate(found) if entry) <= budget
    assert (
        sum(case.size(i) for i, entry in enumerate(found) if entry >= REQUEST_FLAG) <= budget // 4
    )


def queue(priorities: Sequence[int], published: Sequence[int]) -> Case:
    """Return a delta whose entry i is an 8-byte update with the priority `priorities[i]`."""
    count = len(priorities)
    changed = [2 * (metric == priority) for priority in priorities for metric in range(CLASSES)]
    return Case(
        [2] * count,
        [1] * count,
        tables(range(CLASSES), 1, [0] * count, list(published), changed, [1] * len(changed)),
    )


@given(st.permutations([0, 0, 1, 1, 2, 2, 3, 3]), st.integers(0, 7), st.integers(0, 8))
def test_load_shedding_keeps_the_most_urgent_updates(
    priorities: list[int], offset: int, room: int
) -> None:
    _, delta = queue(priorities, [0] * 8).shed(offset, 8 * room, now=0, ageing=1000)
    assert (
        sorted(p for p, entry in zip(priorities, delta, strict=True) if entry)
        == sorted(priorities)[:room]
    )


@given(st.integers(0, 4))
def test_low_priority_update_gains_priority_while_it_waits(classes: int) -> None:
    # A low update has waited for `classes` ageing steps, and competes with a fresh update of each
    # class. Find the budgets at which it is kept.
    case = queue([3, 0, 1, 2, 3], [0, *[classes * 1000] * 4])
    rooms = [
        room for room in range(1, 6) if case.shed(0, 8 * room, classes * 1000, ageing=1000)[1][0]
    ]
    assert rooms == list(range(max(3 - classes, 0) + 1, 6))


@given(st.integers(2, 40), st.integers(1, 3))
def test_low_priority_update_is_not_starved_by_a_stream_of_critical_updates(
    count: int, room: int
) -> None:
    """All other origins have a new critical update in every round."""
    for turn in range(200):
        now = turn * 1000
        case = queue([3] + [0] * (count - 1), [0] + [now] * (count - 1))
        offset = (turn * (count // 3 + 1)) % count
        if case.shed(offset, 8 * room, now, ageing=5000)[1][0]:
            break
    assert 15 <= turn <= 15 + 3 * count or count <= room


# Generations and silences


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 8)), min_size=1, max_size=30))
def test_drop_superseded_keeps_only_the_newest_generation(origins: list[tuple[int, int]]) -> None:
    """Each origin is (version, name). Later origins of a name are its newer generations."""
    known, names = zip(*origins, strict=True)
    younger = [
        next((j for j in range(i + 1, len(names)) if names[j] == name), -1)
        for i, name in enumerate(names)
    ]
    expected = [
        v
        if v and not any(known[j] and names[j] == names[i] for j in range(i + 1, len(names)))
        else 0
        for i, v in enumerate(known)
    ]
    versions, dropped = row_of(known), Row(len(known))
    count = table.drop_superseded(versions, row_of(younger), dropped)
    assert list(versions) == expected
    assert list(dropped)[:count] == [i for i, v in enumerate(known) if v and not expected[i]]
