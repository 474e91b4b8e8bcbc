# Types for table.py, once it is compiled.

cimport cython

from priomon_core.arrays cimport copy_ints, copy_longs, view_from, alloc_ints, view_ints, alloc_longs, view_longs, free_cells, alloc_uninitialized, wide

cdef int _KEY, _AGE, _REQUEST, _CLASSES
cdef unsigned int _WORD, _STEP, _FIRST, _SECOND

@cython.final
@cython.no_gc  # nothing that a row refers to refers to rows
@cython.freelist(64)
cdef class Row:
    cdef readonly Py_ssize_t length
    cdef int* cells
    cdef object owner
    cdef bint owns
    @cython.locals(part=Row)
    cpdef Row part(self, Py_ssize_t start, Py_ssize_t length)
    @cython.locals(cells="int*", rest=cython.Py_ssize_t)
    cpdef resize(self, Py_ssize_t at, Py_ssize_t by)

@cython.final
@cython.no_gc
cdef class LongRow:
    cdef readonly Py_ssize_t length
    cdef wide* cells
    cdef object owner
    cdef bint owns
    @cython.locals(cells="long long*", rest=cython.Py_ssize_t)
    cpdef resize(self, Py_ssize_t at, Py_ssize_t by)

@cython.locals(row=Row)
cpdef Row zero_row(Py_ssize_t length)

@cython.locals(row=Row)
cpdef Row uninitialized_row(Py_ssize_t length)

@cython.locals(size=int)
cpdef int varint_size(long long number) noexcept

cpdef int level_size(long long level) noexcept

@cython.locals(cells="int*", ask=int, i=cython.Py_ssize_t, v=int, size=int)
cpdef int versions_size(Row versions)

@cython.locals(held="int*", copy="int*", i=cython.Py_ssize_t, v=int, known=int, union=int)
cpdef (int, int) copy_versions(Row versions, Row out)

@cython.locals(held="int*", gone="int*", copy="int*", i=cython.Py_ssize_t)
cpdef copy_present(Row versions, Row withheld, Row out)

@cython.locals(held="int*", i=cython.Py_ssize_t, v=int, size=cython.longlong)
cpdef Py_ssize_t digest_end(Row versions, Py_ssize_t start, Py_ssize_t stop, int entry, long long budget)

@cython.locals(held="int*", names="long long*", i=cython.Py_ssize_t, is_known=int, known=int, total=cython.uint)
cpdef (int, long long) compute_roster(Row versions, LongRow keys, Py_ssize_t start)

@cython.locals(held="int*", cells="long long*", i=cython.Py_ssize_t, count=int)
cpdef int count_common(Row versions, LongRow others)

@cython.locals(
    held="int*", told="int*", delta="int*", ask=int, i=cython.Py_ssize_t, o=int, d=int, newer=int, older=int, news=int, introductions=int, requests=int, union=int
)
cpdef (int, int, int, int) answer_digest(Row own, Row theirs, Row out)

@cython.locals(held="int*", told="int*", ask=int, i=cython.Py_ssize_t, o=int, d=int, newer=int, useful=int, discovered=int)
cpdef (int, int) merge_delta(Row own, Row delta)

@cython.locals(held="int*", asked="int*", delta="int*", ask=int, i=cython.Py_ssize_t, o=int, d=int, newer=int, news=int, introductions=int, union=int)
cpdef (int, int, int) serve_requests(Row own, Row requests, Row out)

@cython.locals(told="int*", known="int*", gone="int*", ask=int, i=cython.Py_ssize_t, d=int, dropped=int, size=int)
cpdef (int, int) drop_introductions(Row delta, Row since, Row withheld)

@cython.locals(held="int*", closed="int*", i=cython.Py_ssize_t)
cpdef clear_barred(Row versions, Row barred)

@cython.locals(held="int*", heirs="int*", slots="int*", i=cython.Py_ssize_t, j=int, dropped=int)
cpdef int drop_superseded(Row versions, Row younger, Row out)

cdef class Values:
    cdef public int metrics
    cdef public Py_ssize_t depth
    cdef readonly Py_ssize_t step
    cdef public long layout
    cdef public bint has_budgets, has_critical, has_crossed
    cdef public LongRow keys, published, budget
    cdef public Row priority, introduction, changed, width, recent, crossed, younger, older
    cdef public tuple uniform
    cdef public object workspace
    cpdef find(self, long long key)
    @cython.locals(steps=int, behind=int, line=cython.Py_ssize_t, metric=cython.Py_ssize_t, changed="int*", width="int*", size=int, last=int)
    cpdef int size_of_changes(self, Py_ssize_t slot, int since, int version) noexcept
    @cython.locals(recent="int*", at=cython.Py_ssize_t, steps=int, size=int, sizes=int, follows=int)
    cpdef cache_sizes(self, Py_ssize_t slot, int version)
    cpdef publish(self, Py_ssize_t slot, long long version, object changes, long long now)
    cpdef int budget_rank(self, long long key) except -1
    cpdef long long time(self, long long now) except -1
    @cython.locals(
        line=cython.Py_ssize_t, first=cython.Py_ssize_t, metric=cython.Py_ssize_t, changed="int*", width="int*", priority="int*", urgency=int,
        size=int, last=int, own=cython.Py_ssize_t, waited=cython.longlong
    )
    cpdef (int, int) weigh(self, Py_ssize_t slot, int since, int version, long long time, long long ageing)
    @cython.locals(told="int*", known="int*", introduction="int*", ask=int, i=cython.Py_ssize_t, d=int, v=int, base=int, entry=cython.longlong, size=cython.longlong, introductions=int, news=int, requests=int)
    cpdef (Py_ssize_t, long long, int, int, int) cut(self, Row delta, Row since, Py_ssize_t begin, Py_ssize_t start, long long budget)
    @cython.locals(told="int*", known="int*", introduction="int*", ask=int, i=cython.Py_ssize_t, j=cython.Py_ssize_t, rank=int, d=int, v=int, base=int, entry=cython.longlong, left=cython.longlong, allowance=cython.longlong, time=cython.longlong, urgency=int, size=int)
    cpdef long long shed(self, Row delta, Row since, Py_ssize_t start, Py_ssize_t offset, long long budget, long long now, long long ageing)

@cython.locals(i=cython.Py_ssize_t, n=int)
cpdef int mark_differences(Row sums, Row others, Row marks)

@cython.locals(i=cython.Py_ssize_t, n=int)
cpdef int extract_requests(Row delta, Row out)

@cython.locals(h=cython.uint)
cpdef unsigned int hash_version(unsigned int key, unsigned int version) noexcept

@cython.locals(held="int*", names="long long*", i=cython.Py_ssize_t, total=cython.uint)
cpdef unsigned long long compute_checksum(Row versions, LongRow keys)

@cython.locals(held="int*", names="long long*", i=cython.Py_ssize_t, bucket=cython.longlong, total=cython.uint)
cpdef hash_buckets(Row versions, LongRow keys, int shift, Row out)

@cython.locals(i=cython.Py_ssize_t, v=int, known=int, size=int)
cpdef (int, int) copy_marked(Row versions, LongRow keys, int shift, Row marks, Row out)

@cython.locals(i=cython.Py_ssize_t)
cpdef fill_unmarked(Row own, Row theirs, LongRow keys, int shift, Row marks)

