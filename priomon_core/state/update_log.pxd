# Cython declarations for update_log.py.

cimport cython

from priomon_core.helpers.arrays cimport (
    alloc_uninitialized, copy_ints, count_nonzero, first_above, free_cells, lowest_set_bit,
    view_from,
)
from priomon_core.state.codes cimport Code
from priomon_core.state.table cimport LongRow, Row, Values, varint_size, zero_row

cdef Code SKIPPED
cdef int KEY_BYTES, REQUEST_FLAG, _DENSE_HEADER_BITS
cdef int _INTRODUCED, _PRIORITY_CLASSES, _STALE, _GAP, _SMALL_LOG, _MAX_UNACKED_PER_ORIGIN

@cython.final
cdef class UpdateLog:
    cdef readonly Py_ssize_t count, capacity
    cdef int* slots
    cdef int* previous
    cdef int* sources
    cdef int* numbers
    cdef int* _cells
    cdef Py_ssize_t _column_size

    cdef void _set_head(self, Py_ssize_t offset) noexcept
    @cython.locals(size=cython.Py_ssize_t, cells="int*", column=int)
    cdef int _reallocate(self, Py_ssize_t more) except -1
    cdef reserve(self, Py_ssize_t more)
    @cython.locals(index=cython.Py_ssize_t)
    cdef int append(self, int slot, int previous, int source, int number) except -1
    cdef int append_from(self, UpdateLog other, Py_ssize_t index) except -1
    cdef drop_first(self, Py_ssize_t count)
    cdef Py_ssize_t first_after(self, long long number) noexcept
    @cython.locals(count=cython.Py_ssize_t, index=cython.Py_ssize_t)
    cdef vacate(self, int slot, int by)

@cython.final
cdef class Entries:
    cdef readonly int capacity
    cdef int* slots
    cdef int* ranks
    cdef int* versions
    cdef int* bases
    cdef int* sizes
    cdef int* sources
    cdef int* before
    cdef public int count, slack, age_shift
    cdef public long long size, number, newest
    cdef public bint keyed

    cdef allocate(self, int capacity)
    cdef void clear(self, bint keyed) noexcept
    @cython.locals(entries=Entries)
    cdef Entries _new_like(self, int capacity)
    cdef tuple _as_tuple(self, int index)
    @cython.locals(index=int)
    cpdef void put(
        self, int slot, int rank, int version, int base, int size=*, int source=*
    ) noexcept
    cdef void put_from(self, Entries other, int index) noexcept
    @cython.locals(index=int, size=cython.longlong, previous_rank=int, skipped=int)
    cdef void update_size(self) noexcept
    @cython.locals(column=int, part=Entries)
    cpdef Entries part(self, int begin, int count)
    @cython.locals(count=int, index=int, rest=Entries)
    cpdef Entries without(self, int link)

@cython.locals(entries=Entries)
cpdef Entries new_entries(int capacity)

@cython.final
cdef class Workspace:
    cdef Py_ssize_t capacity
    cdef Entries entries
    cdef UpdateLog resent
    cdef Row bases, _sources
    cdef LongRow _bitmap

    @cython.locals(index=cython.Py_ssize_t)
    cdef record_bases(self, UpdateLog log, Py_ssize_t begin, Py_ssize_t end)
    @cython.locals(
        one=cython.longlong, bits=cython.longlong, index=cython.Py_ssize_t, slot=int, word=int,
    )
    cdef condense(self, UpdateLog log, Py_ssize_t begin, Py_ssize_t end, UpdateLog out)

@cython.final
cdef class PeerGroup:
    cdef readonly UpdateLog unsent, unacked
    cdef Row _versions
    cdef Values _values

    @cython.locals(workspace=Workspace)
    cdef Workspace _workspace(self)
    cdef UpdateLog _unsent_with_space(self, Py_ssize_t records)
    cpdef log_published(self, int slot, int previous)
    @cython.locals(index=int)
    cpdef log_push(self, Entries entries, int link)
    @cython.locals(i=cython.Py_ssize_t)
    cpdef log_delta(self, Row delta, Py_ssize_t start)
    @cython.locals(index=cython.Py_ssize_t, i=cython.Py_ssize_t)
    cpdef set_source(self, Row delta, Py_ssize_t start, int link, bint is_sender)
    @cython.locals(index=cython.Py_ssize_t, found=cython.Py_ssize_t)
    cpdef mark_known(self, Entries entries)
    @cython.locals(excess=cython.Py_ssize_t, count=cython.Py_ssize_t)
    cpdef acknowledge(self, long long number)
    @cython.locals(mine=UpdateLog, theirs=UpdateLog, index=cython.Py_ssize_t)
    cpdef split_from(self, PeerGroup others, int link)
    @cython.locals(
        count=cython.Py_ssize_t, index=cython.Py_ssize_t, time=cython.longlong, slot=int,
        previous=int, source=int, version=int, base=int,
    )
    cpdef Entries pending(
        self, Row withheld, int worst, long long now, long long ageing, bint keyed
    )
    @cython.locals(
        part=Entries, count=cython.Py_ssize_t, cursor=cython.Py_ssize_t, index=cython.Py_ssize_t,
    )
    cpdef mark_sent(self, list parts)
    @cython.locals(begin=cython.Py_ssize_t, index=cython.Py_ssize_t, slot=int, base=int)
    cpdef Entries retransmission(
        self, Row withheld, long long acked, long long after, long long upto, bint keyed
    )
    @cython.locals(begin=cython.Py_ssize_t, end=cython.Py_ssize_t, last=int, middle=int)
    cpdef int middle_push(self, long long after, long long upto) except -1

# Sending

@cython.locals(steps=int, size=int)
cdef void _add_entry(
    Entries entries, Values values, int slot, int base, int version, int source
) noexcept

cdef int _priority_class(
    Values values, int slot, int previous, int version, long long time, long long ageing
) except -1

@cython.locals(i=int, time=cython.longlong)
cpdef Row classify_entries(Entries entries, Values values, long long now, long long ageing)

@cython.locals(index=int, slot=int, rank=int, previous_slot=int)
cpdef assign_ranks(Entries entries, Row versions, int known)

cpdef int max_rank_overhead(int known) noexcept

@cython.locals(index=int, priority_class=int, dropped=int, count=int, remaining=cython.longlong)
cpdef trim_to_budget(Entries entries, Row classes, long long budget)

@cython.locals(end=int, size=cython.longlong)
cpdef Entries take_part(Entries entries, int begin, long long budget)

# Receiving

@cython.locals(index=int, slot=int, mine=int, version=int, applied=int, discovered=int, gaps=int)
cpdef (int, int, int) apply_entries(Row own, Entries entries)

@cython.locals(index=int, count=int, slots=Row)
cpdef Row gap_slots(Entries entries, int gaps)

@cython.locals(slot=int, since=int)
cdef bint _is_alarm(Entries entries, Py_ssize_t index, Values values) noexcept

@cython.locals(base=int)
cpdef bint is_critical_entry(Entries entries, Py_ssize_t index, Values values) noexcept

@cython.locals(index=cython.Py_ssize_t)
cpdef bint has_alarm(Entries entries, Values values) except -1

@cython.locals(index=cython.Py_ssize_t)
cpdef bint has_critical_update(Entries entries, Values values) except -1
