# Cython declarations for table.py.

cimport cython

from priomon_core.helpers.arrays cimport (
    alloc_ints, alloc_longs, alloc_uninitialized, copy_ints, copy_longs, free_cells, view_from,
    view_ints, view_longs, wide,
)

cdef int _KEY_BYTES, _AGE_BYTES, _REQUEST_FLAG, _PRIORITY_CLASSES
cdef unsigned int _MASK_32, _GOLDEN_RATIO, _MIX_1, _MIX_2

@cython.final
cdef class Row:
    cdef readonly Py_ssize_t length
    cdef int* cells
    cdef object owner
    cdef bint owns
    @cython.locals(part=Row)
    cpdef Row part(self, Py_ssize_t start, Py_ssize_t length)
    @cython.locals(cells="int*", tail=cython.Py_ssize_t)
    cpdef resize(self, Py_ssize_t at, Py_ssize_t by)

@cython.final
cdef class LongRow:
    cdef readonly Py_ssize_t length
    cdef wide* cells
    cdef object owner
    cdef bint owns
    @cython.locals(cells="long long*", tail=cython.Py_ssize_t)
    cpdef resize(self, Py_ssize_t at, Py_ssize_t by)

@cython.locals(row=Row)
cpdef Row zero_row(Py_ssize_t length)

@cython.locals(row=Row)
cpdef Row uninitialized_row(Py_ssize_t length)

# Sizes on the wire

@cython.locals(size=int)
cpdef int varint_size(long long number) noexcept

cpdef int level_size(long long level) noexcept

cdef int _version_size(int version) noexcept

@cython.locals(cells="int*", flag=int, i=cython.Py_ssize_t, cell=int, size=int)
cpdef int versions_size(Row versions)

# Digests

@cython.locals(
    source="int*", target="int*", i=cython.Py_ssize_t, version=int, known=int, all_bits=int,
)
cpdef (int, int) copy_versions(Row versions, Row out)

@cython.locals(source="int*", departed="int*", target="int*", i=cython.Py_ssize_t)
cpdef copy_present(Row versions, Row withheld, Row out)

@cython.locals(cells="int*", i=cython.Py_ssize_t, version=int, size=cython.longlong)
cpdef Py_ssize_t digest_end(
    Row versions, Py_ssize_t start, Py_ssize_t stop, int entry, long long budget
)

@cython.locals(
    cells="int*", key_cells="long long*", i=cython.Py_ssize_t, is_known=int, known=int,
    total=cython.uint,
)
cpdef (int, long long) compute_roster(Row versions, LongRow keys, Py_ssize_t start)

@cython.locals(cells="int*", other_cells="long long*", i=cython.Py_ssize_t, count=int)
cpdef int count_common(Row versions, LongRow others)

# Deltas

@cython.locals(
    own_cells="int*", their_cells="int*", delta="int*", flag=int, i=cython.Py_ssize_t, mine=int,
    other=int, is_ahead=int, is_behind=int, request=int, updates=int, introductions=int,
    requests=int, all_bits=int,
)
cpdef (int, int, int, int) answer_digest(Row own, Row theirs, Row out)

@cython.locals(
    own_cells="int*", entries="int*", flag=int, i=cython.Py_ssize_t, mine=int, entry=int,
    is_newer=int, applied=int, discovered=int,
)
cpdef (int, int) merge_delta(Row own, Row delta)

@cython.locals(
    own_cells="int*", entries="int*", delta="int*", flag=int, i=cython.Py_ssize_t, mine=int,
    entry=int, is_newer=int, updates=int, introductions=int, all_bits=int,
)
cpdef (int, int, int) serve_requests(Row own, Row requests, Row out)

@cython.locals(
    entries="int*", bases="int*", departed="int*", flag=int, i=cython.Py_ssize_t, entry=int,
    dropped=int, size=int,
)
cpdef (int, int) drop_introductions(Row delta, Row since, Row withheld)

@cython.locals(i=cython.Py_ssize_t, count=int)
cpdef int extract_requests(Row delta, Row out)

@cython.locals(cells="int*", marks="int*", i=cython.Py_ssize_t)
cpdef clear_barred(Row versions, Row barred)

@cython.locals(
    cells="int*", successors="int*", slots="int*", i=cython.Py_ssize_t, successor=int, dropped=int,
)
cpdef int drop_superseded(Row versions, Row younger, Row out)

# Hashes

@cython.locals(mixed=cython.uint)
cpdef unsigned int hash_version(unsigned int key, unsigned int version) noexcept

@cython.locals(cells="int*", key_cells="long long*", i=cython.Py_ssize_t, total=cython.uint)
cpdef unsigned long long compute_checksum(Row versions, LongRow keys)

@cython.locals(
    cells="int*", key_cells="long long*", i=cython.Py_ssize_t, bucket=cython.longlong,
    total=cython.uint,
)
cpdef hash_buckets(Row versions, LongRow keys, int shift, Row out)

@cython.locals(i=cython.Py_ssize_t, count=int)
cpdef int mark_differences(Row sums, Row others, Row marks)

@cython.locals(i=cython.Py_ssize_t, version=int, known=int, size=int)
cpdef (int, int) copy_marked(Row versions, LongRow keys, int shift, Row marks, Row out)

@cython.locals(i=cython.Py_ssize_t)
cpdef fill_unmarked(Row own, Row theirs, LongRow keys, int shift, Row marks)

# Values

cdef class Values:
    cdef public int metrics
    cdef public Py_ssize_t depth
    cdef readonly Py_ssize_t step
    cdef public long layout
    cdef public bint has_budgets, has_critical, has_crossed, has_marks
    cdef public Row marked, mark_index
    cdef public LongRow keys, published, budget, level
    cdef public Row priority, introduction, changed, width, recent, crossed, newest_crossed, younger, older
    cdef public tuple uniform
    cdef public object workspace

    cpdef publish(self, Py_ssize_t slot, long long version, object changes, long long now)
    cpdef set_level(self, Py_ssize_t cell, long long level, int version)
    @cython.locals(first=cython.Py_ssize_t, changed="int*", metric=int)
    cpdef tuple changes(self, Py_ssize_t slot, long long since, Py_ssize_t version)
    cpdef int last_crossing(self, Py_ssize_t slot, int version) except -1
    @cython.locals(index=int)
    cpdef int find_mark(self, Py_ssize_t slot, int since, int version) noexcept
    cpdef find(self, long long key)
    cpdef int budget_rank(self, long long key) except -1
    cpdef long long time(self, long long now) except -1

    @cython.locals(
        steps=int, behind=int, first=cython.Py_ssize_t, metric=cython.Py_ssize_t, changed="int*",
        width="int*", size=int, last_metric=int,
    )
    cpdef int size_of_changes(self, Py_ssize_t slot, int since, int version) noexcept

    @cython.locals(recent="int*", at=cython.Py_ssize_t, steps=int, size=int, sizes=int)
    cpdef cache_sizes(self, Py_ssize_t slot, int version)

    cpdef bint is_alarm(self, Py_ssize_t slot, int since, int version) noexcept
    @cython.locals(line=cython.Py_ssize_t, metric=cython.Py_ssize_t, urgency=int)
    cpdef int classify(self, Py_ssize_t slot, int since, int version) noexcept

    @cython.locals(
        line=cython.Py_ssize_t, first=cython.Py_ssize_t, first_priority=cython.Py_ssize_t,
        metric=cython.Py_ssize_t, changed="int*", width="int*", priority="int*", urgency=int,
        size=int, last_metric=int, waited=cython.longlong,
    )
    cpdef (int, int) weigh(
        self, Py_ssize_t slot, int since, int version, long long time, long long ageing
    )

    @cython.locals(
        entries="int*", bases="int*", introduction="int*", flag=int, i=cython.Py_ssize_t,
        entry=int, version=int, base=int, entry_size=cython.longlong, size=cython.longlong,
        introductions=int, updates=int, requests=int,
    )
    cpdef (Py_ssize_t, long long, int, int, int) cut(
        self, Row delta, Row since, Py_ssize_t begin, Py_ssize_t start, long long budget
    )

    @cython.locals(
        entries="int*", bases="int*", introduction="int*", flag=int, i=cython.Py_ssize_t,
        step=cython.Py_ssize_t, priority_class=int, version=int, base=int,
        entry_size=cython.longlong, used=cython.longlong, time=cython.longlong, urgency=int,
        size=int,
    )
    cpdef long long shed(
        self, Row delta, Row since, Py_ssize_t start, Py_ssize_t offset, long long budget,
        long long now, long long ageing,
    )
