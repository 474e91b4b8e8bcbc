"""Update logs, the entry lists of pushes, and the loops of strategies that push."""

from hypothesis import given
from hypothesis import strategies as st

from priomon_core.baselines.rumor import apply_feedback, mark_known, reset_counters
from priomon_core.config import NEVER
from priomon_core.state import table, update_log
from priomon_core.state.table import Row, Values, long_row_of, row_of, varint_size
from priomon_core.state.update_log import INTRODUCED, PeerGroup, new_entries
from tests.support.datagrams import entries_of

METRICS = 3
KEYS = sorted((0x1F3A7C55 * (i + 1)) & 0xFFFFFFFF for i in range(40))
WIDTHS = [1, 2, 1]
PRIORITY = [1, 3, 0]
EXCESS = 12  # extra bytes of an introduction

Columns = list[list[int]]
COLUMNS = st.lists(
    st.tuples(st.integers(0, 200), st.integers(0, 200), st.integers(0, 3), st.integers(0, 9)),
    min_size=1,
    max_size=40,
).map(lambda rows: [list(column) for column in zip(*rows, strict=True)])


def tables(versions: list[int]) -> Values:
    """Return values with one line per origin, whose metric m last changed m versions ago."""
    values = Values(METRICS, 1, 0)
    values.priority = row_of(PRIORITY * len(versions))
    values.published = long_row_of(1000 * v for v in versions)
    values.crossed = values.newest_crossed = row_of([0] * len(versions))
    values.changed = row_of(max(v - m, 0) for v in versions for m in range(METRICS))
    values.width = row_of(WIDTHS * len(versions))
    values.introduction = row_of([EXCESS] * len(versions))
    return values


def entry(versions: list[int], i: int, base: int, name: int | None) -> int:
    """Return the size of an entry with the rank code `name`, or of a keyed one for None."""
    steps = versions[i] - base if base else 0
    size = (
        varint_size(versions[i])
        + 1
        + 1
        + sum(WIDTHS[m] for m in range(METRICS) if max(versions[i] - m, 0) > base)
    )
    size += varint_size(steps) if name is None or steps != 1 else 0
    return size + (varint_size(name) if name is not None else 4 if base else 4 + EXCESS)


def lacking(versions: list[int], had: list[int], sources: list[int]) -> PeerGroup:
    """Return the peer group of a node that received `versions` on the links `sources`."""
    held = row_of(map(min, versions, had))
    group = PeerGroup(held, tables(versions))
    for i in reversed(range(len(versions))):
        update_log.apply_entries(held, pushed := entries_of([(i, i, versions[i], INTRODUCED)]))
        group.log_push(pushed, sources[i])
    return group


def pending_by_slot(group: PeerGroup, withheld: Row | None = None) -> dict[int, tuple[int, int]]:
    """Return the base and source of each pending update, by slot."""
    return {
        slot: (base, source)
        for slot, _, _, base, _, source in group.pending(withheld, 3, 0, NEVER, False)
    }


def send_push(group: PeerGroup, number: int, budget: int = 1 << 20) -> update_log.Entries:
    """Mark as many updates as fit in `budget` as sent in one push, and return them."""
    entries = group.pending(None, 3, 0, NEVER, False)
    update_log.trim_to_budget(entries, Row(entries.count), budget)
    part = entries.part(0, entries.count)
    part.number = number
    group.mark_sent([part])
    return part


@given(COLUMNS, st.integers(0, 3), st.integers(1, 500), st.integers(0, 10**6), st.booleans())
def test_pending_lists_unsent_updates_with_their_urgency_and_size(
    columns: Columns, worst: int, ageing: int, late: int, keyed: bool
) -> None:
    versions, previous, sources, _ = columns
    now = 1000 * max(versions) + late
    group = lacking(versions, previous, sources)
    entries = group.pending(None, worst, now, ageing, keyed)
    total = entries.size
    update_log.assign_ranks(entries, row_of(versions), sum(v > 0 for v in versions))
    classes = update_log.classify_entries(entries, tables(versions), now, ageing)
    expected = []
    for i, (v, base) in enumerate(zip(versions, previous, strict=True)):
        new = [m for m in range(METRICS) if v > base and v - m > base]
        urgency = (
            max(min((PRIORITY[m] for m in new), default=3) - (now - 1000 * v) // ageing, 0)
            if base
            else 0
        )
        if v > base and urgency <= worst:
            rank = sum(version > 0 for version in versions[: i + 1]) - 1
            size = entry(versions, i, base, None if keyed else rank * 2)
            expected.append(
                ((i, rank, v, base or (INTRODUCED if keyed else 0), size, sources[i]), urgency)
            )
    assert [*zip(entries, classes, strict=False)] == expected
    assert total == sum(line[4] for line, _ in expected)
    assert group.pending(None, worst, now, ageing, keyed).size == total, (
        "unsent updates stay pending"
    )


@given(st.lists(st.tuples(st.integers(1, 30), st.integers(0, 3)), max_size=40), st.integers(0, 300))
def test_trim_to_budget_keeps_urgent_entries_first(
    given: list[tuple[int, int]], budget: int
) -> None:
    n = len(given)
    sizes, classes = [size for size, _ in given], [rank for _, rank in given]
    entries = new_entries(n)
    for i, size in enumerate(sizes):
        entries.put(i, i, 2, 1, size, 0)
    update_log.trim_to_budget(entries, row_of(classes), budget)
    chosen = [slot for slot, *_ in entries]
    assert chosen == sorted(chosen)
    assert [*entries] == [(i, i, 2, 1, sizes[i], 0) for i in chosen]
    left = budget - sum(sizes[i] for i in chosen)
    assert left >= 0
    for i in set(range(n)) - set(chosen):
        assert sizes[i] > left, "it would still have fitted"
        assert not any(classes[j] > classes[i] and sizes[j] >= sizes[i] for j in chosen), (
            "a less urgent one took its room"
        )


@given(st.lists(st.integers(1, 30), min_size=1, max_size=40), st.integers(0, 100))
def test_partial_push_has_the_entries_that_fit_its_byte_budget_but_at_least_one(
    sizes: list[int], budget: int
) -> None:
    begin = len(sizes) // 3
    entries = new_entries(len(sizes))
    for i, size in enumerate(sizes):
        entries.put(i, i, 2, 1, size, 0)
    part = update_log.take_part(entries, begin, budget)
    end = begin + part.count
    assert [*part] == [*entries][begin:end]
    assert end == begin + 1 or sum(sizes[begin:end]) <= budget
    assert end == len(sizes) or sum(sizes[begin : end + 1]) > budget


@given(COLUMNS, st.integers(0, 3), st.booleans())
def test_push_can_exclude_the_entries_received_from_a_given_neighbour(
    columns: Columns, link: int, keyed: bool
) -> None:
    versions, source, n = [max(v, 2) for v in columns[0]], columns[2], len(columns[0])
    bases = [base % v for v, base in zip(versions, columns[1], strict=True)]
    entries = new_entries(n)
    entries.keyed = keyed
    for i, base in enumerate(bases):
        entries.put(
            i, i, versions[i], base, entry(versions, i, base, None if keyed else i * 2), source[i]
        )
    part = update_log.take_part(entries, 0, 1 << 20)
    part.number = 7
    rest = part.without(link)
    chosen = [i for i in range(n) if source[i] != link]
    assert [*rest] == [[*entries][i] for i in chosen] and (rest.keyed, rest.number) == (keyed, 7)
    distances = [i - previous - 1 for i, previous in zip(chosen, [-1, *chosen], strict=False)]
    assert rest.size == sum(
        entry(versions, i, bases[i], None if keyed else d * 2)
        for i, d in zip(chosen, distances, strict=True)
    )


@given(COLUMNS)
def test_apply_entries_skips_and_reports_updates_whose_base_version_is_missing(
    columns: Columns,
) -> None:
    own, versions, bases, n = (
        [v % 5 for v in columns[0]],
        [v % 6 + 1 for v in columns[1]],
        [v % 6 - 1 for v in columns[3]],
        len(columns[0]),
    )
    held, pushed = row_of(own), entries_of(zip(range(n), range(n), versions, bases, strict=True))
    lacking, taken = [], []
    useful, discovered, gaps = update_log.apply_entries(held, pushed)
    for i in range(n):
        applies = (
            versions[i] > own[i] and (bases[i] == INTRODUCED or own[i] > 0) and bases[i] <= own[i]
        )
        assert held[i] == (versions[i] if applies else own[i])
        taken += [i] if applies else []
        lacking += [i] if versions[i] > own[i] and not applies else []
    assert gaps == len(lacking) and [*update_log.gap_slots(pushed, gaps)] == lacking
    assert useful == len(taken)
    assert discovered == sum(a == 0 < b for a, b in zip(own, held, strict=True))


@given(
    st.lists(st.integers(0, 300), min_size=1, max_size=40),
    st.lists(st.integers(0, 300), min_size=40, max_size=40),
    st.integers(1, 6),
)
def test_bucket_hashes_differ_exactly_where_the_version_vectors_differ(
    versions: list[int], others: list[int], bits: int
) -> None:
    n = len(versions)
    mine, theirs, keys = row_of(versions), row_of(others[:n]), long_row_of(KEYS[:n])
    assert (table.compute_checksum(mine, keys) == table.compute_checksum(theirs, keys)) == (
        versions == others[:n]
    )
    sums = Row(1 << bits), Row(1 << bits)
    for row, out in zip((mine, theirs), sums, strict=True):
        table.hash_buckets(row, keys, 32 - bits, out)
    differ = {KEYS[i] >> 32 - bits for i in range(n) if versions[i] != others[i]}
    assert {bucket for bucket in range(1 << bits) if sums[0][bucket] != sums[1][bucket]} == differ


@given(
    st.lists(st.integers(0, 300), min_size=1, max_size=40), st.integers(1, 6), st.integers(0, 2**64)
)
def test_version_vector_can_be_split_by_a_bitmap_and_restored(
    versions: list[int], bits: int, chosen: int
) -> None:
    own, keys, shift, row = (
        row_of(versions),
        long_row_of(KEYS[: len(versions)]),
        32 - bits,
        Row(len(versions)),
    )
    marks = row_of(chosen >> bucket & 1 for bucket in range(1 << bits))
    known, size = table.copy_marked(own, keys, shift, marks, row)
    assert list(row) == [
        v if marks[key >> shift] else 0 for v, key in zip(versions, KEYS, strict=False)
    ]
    assert (known, size) == (sum(v > 0 for v in row), sum(varint_size(v) for v in row if v))
    table.fill_unmarked(own, row, keys, shift, marks)
    assert list(row) == versions


@given(COLUMNS, st.integers(1, 3))
def test_feedback_stops_a_rumor_after_enough_redundant_pushes(columns: Columns, hot: int) -> None:
    own, _, before, last = columns
    n = len(own)
    pushed = [
        v + (mark == 0) for v, mark in zip(own, last, strict=True)
    ]  # some versions have changed since the push
    entries, counters, moved = (
        entries_of(zip(range(n), range(n), pushed, pushed, strict=True)),
        row_of(before),
        Row(n),
    )
    reset_counters(entries, counters, moved)
    assert list(moved) == before and not any(counters)
    cooled = {
        line[0]: line[2]
        for line in apply_feedback(
            row_of(own), entries, moved, row_of(mark % 2 for mark in last), hot, counters
        )
    }
    for i in range(n):
        vain = last[i] % 2 and own[i] == pushed[i]
        cold = vain and before[i] + 1 >= hot
        assert cooled.get(i) == (own[i] if cold else None)
        assert counters[i] == (before[i] + 1 if vain and not cold else 0)


STEPS = st.lists(
    st.tuples(
        st.lists(st.integers(0, 39), max_size=30), st.integers(0, 300), st.booleans(), st.booleans()
    ),
    max_size=25,
)


@given(STEPS)
def test_lost_pushes_cause_no_version_gaps_and_retransmissions_deliver_everything(
    steps: list[tuple[list[int], int, bool, bool]],
) -> None:
    own, theirs = row_of([1] * 40), row_of([1] * 40)
    group, lost = PeerGroup(own, tables([1] * 40)), []

    def repeat() -> None:
        number = lost.pop(0)
        assert (
            update_log.apply_entries(
                theirs, group.retransmission(None, number - 1, number - 1, number, False)
            )[2]
            == 0
        )

    for number, (published, budget, arrives, repeats) in enumerate(
        [*steps, ([], 1 << 20, True, False)], 1
    ):
        for slot in published:
            own[slot] += 1
            group.log_published(slot, own[slot] - 1)
        part = send_push(group, number, budget)
        if arrives:
            assert update_log.apply_entries(theirs, part)[2] == 0
        else:
            lost.append(number)
        if repeats and lost:
            repeat()
        group.acknowledge(lost[0] - 1 if lost else number)
    while lost:
        repeat()
    assert [*theirs] == [*own]
    group.acknowledge(number)
    assert group.unsent.count == group.unacked.count == 0


def test_push_is_encoded_relative_to_the_newest_acknowledged_version() -> None:
    own = row_of([1])
    group, bases = PeerGroup(own, tables([1])), []
    for number in range(1, 6):  # acks are always two pushes late
        own[0] += 1
        group.log_published(0, own[0] - 1)
        group.acknowledge(number - 3)
        bases += [base for _, _, _, base, _, _ in send_push(group, number)]
    assert bases == [1, 1, 1, 2, 3]


def test_update_logs_stay_small_even_if_nothing_is_sent_or_acknowledged() -> None:
    own = row_of([1, 1])
    ignored, deaf = PeerGroup(own, tables([1, 1])), PeerGroup(own, tables([1, 1]))
    for number in range(1, 1000):
        own[1] += 1
        for group in (ignored, deaf):
            group.log_published(1, own[1] - 1)
        deaf.acknowledge(0)
        send_push(deaf, number)
    assert ignored.unsent.capacity < 20 and deaf.unacked.capacity < 200
    assert pending_by_slot(ignored) == {1: (1, 0)}


def test_updates_of_a_departed_origin_stay_pending_until_it_returns() -> None:
    group = lacking([5, 5], [2, 3], [0, 0])
    assert pending_by_slot(group, row_of([1, 0])) == {1: (3, 0)}
    assert pending_by_slot(group) == {0: (2, 0), 1: (3, 0)}


def test_pending_updates_stay_with_their_origins_when_slots_are_renumbered() -> None:
    group = lacking([9] * 5, [1, 2, 3, 9, 9], [0] * 5)
    for slot, by, bases in [(1, 1, {0: 1, 2: 2, 3: 3}), (0, -1, {1: 2, 2: 3}), (1, 0, {2: 3})]:
        group.vacate(slot, by)
        assert {slot: base for slot, (base, _) in pending_by_slot(group).items()} == bases


@given(COLUMNS)
def test_rumor_marks_entries_that_were_already_known(columns: Columns) -> None:
    versions, theirs = columns[:2]
    n = len(versions)
    marks = Row(n)
    known = mark_known(
        row_of(versions), entries_of(zip(range(n), range(n), theirs, theirs, strict=True)), marks
    )
    assert list(marks) == [
        int(news <= v) for news, v in zip(theirs, versions, strict=True)
    ] and known == sum(marks)


@given(COLUMNS)
def test_updates_from_a_neighbour_are_not_sent_back(columns: Columns) -> None:
    own, theirs, sources, before = columns
    group = lacking(own, before, sources)
    group.mark_known(entries_of((i, i, theirs[i], 0) for i in range(1, len(own), 2)))
    had = [max(v, theirs[i]) if i % 2 else v for i, v in enumerate(before)]
    assert pending_by_slot(group) == {i: (v, sources[i]) for i, v in enumerate(had) if v < own[i]}


@given(COLUMNS, st.booleans())
def test_updates_of_a_delta_go_to_all_neighbours_but_its_sender(
    columns: Columns, is_sender: bool
) -> None:
    versions, theirs, asks, _ = columns
    own, delta = (
        row_of([7, *versions]),
        row_of(v if ask else v | table.REQUEST_FLAG for v, ask in zip(theirs, asks, strict=True)),
    )
    group = PeerGroup(own, tables([*own]))
    group.log_published(0, 6)
    group.log_delta(delta, 1)
    table.merge_delta(own.part(1, len(delta)), delta)
    group.set_source(delta, 1, 5, is_sender)
    assert pending_by_slot(group) == {0: (6, 0)} | {
        i: (v, 5) for i, v in enumerate(versions, 1) if own[i] > v and not is_sender
    }


@given(COLUMNS, st.integers(0, 3))
def test_neighbour_that_gets_its_own_update_log_inherits_all_updates_except_its_own(
    columns: Columns, link: int
) -> None:
    versions, before, sources, _ = columns
    one, several = PeerGroup(row_of(versions), tables(versions)), lacking(versions, before, sources)
    part = send_push(several, 1, 30)
    one.split_from(several, link)
    assert pending_by_slot(one) == {
        i: line for i, line in pending_by_slot(several).items() if sources[i] != link
    }
    assert [*one.retransmission(None, 0, 0, 1, False)] == [*part.without(link)]
