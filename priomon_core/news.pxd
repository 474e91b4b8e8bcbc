# Types for news.py, once it is compiled.

cimport cython

from priomon_core.cells cimport copy_ints, count_known, first_above, from_cell, lowest, release, scratch
from priomon_core.table cimport LongRow, Row, Values, blank, varint_size

cdef int ASK, KEY_BYTES, _INTRODUCED, _OLD, _GAP, _CLASSES, _SMALL, _UNCONFIRMED

@cython.final
cdef class Log:
    cdef readonly Py_ssize_t count, room
    cdef int* slots
    cdef int* had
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
    cdef int append_from(self, Log other, Py_ssize_t j) except -1
    cdef drop_first(self, Py_ssize_t count)
    cdef Py_ssize_t after(self, long long number) noexcept
    cdef vacate(self, int slot, int by)

@cython.final
@cython.freelist(64)
cdef class Entries:
    cdef readonly int room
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
    cdef make(self, int room)
    cdef void clear(self, bint keyed) noexcept
    @cython.locals(n=int)
    cpdef void put(self, int slot, int rank, int version, int base, int size=*, int source=*) noexcept
    cdef void put_from(self, Entries other, int j) noexcept
    @cython.locals(j=int, size=cython.longlong, previous=int)
    cdef void measure(self) noexcept
    @cython.locals(column=int, part=Entries)
    cpdef Entries part(self, int begin, int count)
    @cython.locals(n=int, j=int, rest=Entries)
    cpdef Entries without(self, int link)

@cython.locals(listed=Entries)
cpdef Entries entries(int room)

@cython.final
cdef class Workspace:
    cdef Py_ssize_t room
    cdef Entries listed
    cdef Log repeated
    cdef Row bases, _sources
    cdef LongRow _marks
    @cython.locals(j=cython.Py_ssize_t)
    cdef note_bases(self, Log log, Py_ssize_t begin, Py_ssize_t end)
    @cython.locals(one=cython.longlong, left=cython.longlong, i=int, word=int)
    cdef condense(self, Log log, Py_ssize_t begin, Py_ssize_t end, Log out)

@cython.final
cdef class Audience:
    cdef readonly Log untold, unconfirmed
    cdef Row _versions
    cdef Values _values
    @cython.locals(workspace=Workspace)
    cdef Workspace _workspace(self)
    cdef Log _expect(self, Py_ssize_t lines)
    cpdef lacks(self, int slot, int had)
    cpdef lacks_taken(self, Entries told, int link)
    @cython.locals(i=cython.Py_ssize_t)
    cpdef lacks_newer(self, Row delta, Py_ssize_t start)
    @cython.locals(i=cython.Py_ssize_t)
    cpdef note_source(self, Row delta, Py_ssize_t start, int link, bint is_teller)
    @cython.locals(at=cython.Py_ssize_t)
    cpdef has(self, Entries told)
    @cython.locals(count=cython.Py_ssize_t)
    cpdef confirm(self, long long number)
    @cython.locals(mine=Log, theirs=Log)
    cpdef split_from(self, Audience others, int link)
    @cython.locals(is_due=bint)
    cpdef Entries pending(self, Row withheld, int worst, long long now, long long ageing, bint keyed)
    @cython.locals(part=Entries, j=cython.Py_ssize_t, at=cython.Py_ssize_t)
    cpdef mark_told(self, list parts)
    cpdef Entries retransmission(self, Row withheld, long long acked, long long after, long long upto, bint keyed)
    @cython.locals(begin=cython.Py_ssize_t, end=cython.Py_ssize_t, last=int)
    cpdef int middle(self, long long after, long long upto) except -1

@cython.locals(steps=int, size=int)
cdef void _put(Entries listed, Values values, int slot, int base, int version, int source) noexcept

cdef int _urgency(Values values, int slot, int had, int version, long long time, long long ageing) except -1

cpdef Row classify(Entries listed, Values values, long long now, long long ageing)

@cython.locals(j=int, place=int, counted=int)
cpdef rank(Entries listed, Row versions, int known)

cpdef int leaps(int known) noexcept

@cython.locals(j=int, wanted=int, count=int, left=cython.longlong)
cpdef fit(Entries listed, Row classes, long long budget)

@cython.locals(end=int, total=cython.longlong)
cpdef Entries cut(Entries listed, int begin, long long budget)

@cython.locals(j=int, i=int, o=int, v=int, useful=int, discovered=int, gaps=int)
cpdef (int, int, int) take(Row own, Entries told)

@cython.locals(j=int, n=int, slots=Row)
cpdef Row gaps_in(Entries told, int gaps)

@cython.locals(j=cython.Py_ssize_t, line=cython.Py_ssize_t)
cpdef bint has_alarm(Entries told, Values values) except -1
