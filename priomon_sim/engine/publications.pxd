# Types for engine/publications.py, once it is compiled.

cimport cython

from priomon_core.table cimport LongRow, Row, Values, level_size
from priomon_sim.engine.clock cimport EventQueue

cdef int AGE_BYTES, MAX_VERSION

cdef class PublicationLog(Values):
    cdef readonly tuple identities, declared
    cdef readonly object newest, times, last_change, levels
    cdef object _widths, _crossings, _sizes
    cdef list _alarmed
    cdef LongRow _newest, _levels
    cdef EventQueue _agenda
    cdef dict _slots
    cdef bint _may_be_uniform
    cpdef find(self, long long key)
    cpdef long long time(self, long long now) except -1
    @cython.locals(
        line=cython.Py_ssize_t, at=cython.Py_ssize_t, cell=cython.Py_ssize_t, changed="int*", width="int*", levels="long long*", total=int, size=int, metric=int, level=cython.longlong
    )
    cpdef publish(self, Py_ssize_t slot, long long version, object changes, long long now)
    cdef _compare(self, int changes, int size)
