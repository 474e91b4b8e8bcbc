# Types for update_log.py, once it is compiled.

cimport cython

from priomon_core.arrays cimport copy_ints, count_nonzero, first_above, view_from, lowest_set_bit, free_cells, alloc_uninitialized
from priomon_core.table cimport LongRow, Row, Values, zero_row, varint_size

cdef int REQUEST_FLAG, KEY_BYTES, _INTRODUCED, _OLD, _GAP, _CLASSES, _SMALL, _UNCONFIRMED

@cython.final
cdef class UpdateLog:
    cdef readonly Py_ssize_t count, capacity
    cdef int* slots
    cdef int* previous
    cdef int* sources
    cdef int* numbers
    cdef int* _cells
    cdef Py_ssize_t _size
    cdef void _begin_at(self, Py_ssize_t line) noexcept
    @cython.locals(size=cython.Py_ssize_t, cells="int*", column=int)
    cdef int _move(self, Py_ssize_t more) except -1
    cdef reserve(self, Py_ssize_t more)
    @cython.locals(n=cython.Py_ssize_t)
    cdef int append(self, int slot, int had, int source, int number) except -1
    cdef int append_from(self, UpdateLog other, Py_ssize_t j) except -1
    cdef drop_first(self, Py_ssize_t count)
    cdef Py_ssize_t first_after(self, long long number) noexcept
    cdef vacate(self, int slot, int by)

@cython.final
@cython.freelist(64)
cdef class Entries:
    cdef readonly int capacity
    cdef int* slots
    cdef int* ranks
    cdef int* versions
    cdef int* bases
    cdef int* sizes
    cdef int* sources
    cdef int* before
    cdef public int count
    cdef public long long size, number
    cdef public bint keyed
    cdef allocate(self, int room)
    cdef void clear(self, bint keyed) noexcept
    @cython.locals(n=int)
    cpdef void put(self, int slot, int rank, int version, int base, int size=*, int source=*) noexcept
    cdef void put_from(self, Entries other, int j) noexcept
    @cython.locals(j=int, size=cython.longlong, previous=int)
    cdef void update_size(self) noexcept
    @cython.locals(column=int, part=Entries)
    cpdef Entries part(self, int begin, int count)
    @cython.locals(n=int, j=int, rest=Entries)
    cpdef Entries without(self, int link)

@cython.locals(listed=Entries)
cpdef Entries new_entries(int room)

@cython.final
cdef class Workspace:
    cdef Py_ssize_t capacity
    cdef Entries entries
    cdef UpdateLog resent
    cdef Row bases, _sources
    cdef LongRow _marks
    @cython.locals(j=cython.Py_ssize_t)
    cdef record_bases(self, UpdateLog log, Py_ssize_t begin, Py_ssize_t end)
    @cython.locals(one=cython.longlong, left=cython.longlong, i=int, word=int)
    cdef condense(self, UpdateLog log, Py_ssize_t begin, Py_ssize_t end, UpdateLog out)

@cython.final
cdef class PeerGroup:
    cdef readonly UpdateLog unsent, unacked
    cdef Row _versions
    cdef Values _values
    @cython.locals(workspace=Workspace)
    cdef Workspace _workspace(self)
    cdef UpdateLog _expect(self, Py_ssize_t lines)
    cpdef log_published(self, int slot, int had)
    cpdef log_push(self, Entries told, int link)
    @cython.locals(i=cython.Py_ssize_t)
    cpdef log_delta(self, Row delta, Py_ssize_t start)
    @cython.locals(i=cython.Py_ssize_t)
    cpdef set_source(self, Row delta, Py_ssize_t start, int link, bint is_teller)
    @cython.locals(at=cython.Py_ssize_t)
    cpdef mark_known(self, Entries told)
    @cython.locals(count=cython.Py_ssize_t)
    cpdef acknowledge(self, long long number)
    @cython.locals(mine=UpdateLog, theirs=UpdateLog)
    cpdef split_from(self, PeerGroup others, int link)
    @cython.locals(is_due=bint)
    cpdef Entries pending(self, Row withheld, int worst, long long now, long long ageing, bint keyed)
    @cython.locals(part=Entries, j=cython.Py_ssize_t, at=cython.Py_ssize_t)
    cpdef mark_sent(self, list parts)
    cpdef Entries retransmission(self, Row withheld, long long acked, long long after, long long upto, bint keyed)
    @cython.locals(begin=cython.Py_ssize_t, end=cython.Py_ssize_t, last=int)
    cpdef int middle_push(self, long long after, long long upto) except -1

@cython.locals(steps=int, size=int)
cdef void _put(Entries listed, Values values, int slot, int base, int version, int source) noexcept

cdef int _urgency(Values values, int slot, int had, int version, long long time, long long ageing) except -1

cpdef Row classify_entries(Entries listed, Values values, long long now, long long ageing)

@cython.locals(j=int, place=int, counted=int)
cpdef assign_ranks(Entries listed, Row versions, int known)

cpdef int max_rank_overhead(int known) noexcept

@cython.locals(j=int, wanted=int, count=int, left=cython.longlong)
cpdef trim_to_budget(Entries listed, Row classes, long long budget)

@cython.locals(end=int, total=cython.longlong)
cpdef Entries take_part(Entries listed, int begin, long long budget)

@cython.locals(j=int, i=int, o=int, v=int, useful=int, discovered=int, gaps=int)
cpdef (int, int, int) apply_entries(Row own, Entries told)

@cython.locals(j=int, n=int, slots=Row)
cpdef Row gap_slots(Entries told, int gaps)

@cython.locals(j=cython.Py_ssize_t, line=cython.Py_ssize_t)
cpdef bint has_alarm(Entries told, Values values) except -1
