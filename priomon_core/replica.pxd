# Types for replica.py, once it is compiled.

cimport cython

from priomon_core cimport update_log, table
from priomon_core.messages cimport Delta, Push
from priomon_core.update_log cimport PeerGroup, Entries
from priomon_core.table cimport Row, Values, zero_row, uninitialized_row

cdef class Replica:
    cdef public Values values
    cdef public Row versions, withheld, barred
    cdef public Py_ssize_t own
    cdef public long long key, delivered, useful, passed_over
    cdef readonly int roster_size
    cdef readonly long long roster_checksum
    cdef readonly int metered
    cdef public bint has_events
    cdef public list companions, audiences
    cdef public object superseded, arrived, displaced
    cdef long long _checksum
    cpdef known(self, long long key)
    cpdef long long checksum(self) except -1
    cpdef long long pace(self, long long key) except -1
    cpdef bint is_spared(self, long long key) except -1
    @cython.locals(judged=cython.longlong)
    cpdef long long rank(self, long long key) except -1
    cpdef bint drop_withheld(self, Delta delta) except -1
    cpdef Row interval(self, Py_ssize_t start, Py_ssize_t count)
    cpdef Row present(self)
    @cython.locals(versions=Row, out=Row)
    cpdef Row present_in(self, Py_ssize_t start, Py_ssize_t count)
    cpdef Row companion(self)
    cdef _sift(self)
    cpdef survey(self)
    cpdef (int, long long) roster_of(self, Py_ssize_t start, Py_ssize_t count)
    @cython.locals(before=cython.longlong, version=cython.longlong, audience=PeerGroup)
    cpdef publish(self, object changes, long long now)
    @cython.locals(own=Row, audience=PeerGroup, useful=int, discovered=int)
    cpdef learn(self, Delta delta, long long now)
    @cython.locals(told=Entries, j=int, useful=int, discovered=int, gaps=int, audience=PeerGroup)
    cpdef Row take(self, Push push, int link, long long now, PeerGroup teller=*)
