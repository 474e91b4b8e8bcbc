# Cython declarations for engine/publications.py.

cimport cython

from priomon_core.state.table cimport LongRow, Row, Values
from priomon_sim.engine.clock cimport EventQueue

cdef int AGE_BYTES, MAX_VERSION

cdef class PublicationLog(Values):
    cdef readonly tuple identities, declared
    cdef readonly object newest, times, last_change, levels
    cdef public object on_alarm
    cdef object _widths, _crossings, _marks, _alarms, _follow_ups
    cdef list _metrics_with_alarm
    cdef Row _last_alarm
    cdef LongRow _newest
    cdef EventQueue _event_queue
    cdef dict _slots, _alarms_by_metric
    cdef bint _may_be_uniform
    @cython.locals(crossing=int)
    cpdef int last_crossing(self, Py_ssize_t slot, int version) except -1
    cpdef find(self, long long key)
    cpdef long long time(self, long long now) except -1
    @cython.locals(
        row=cython.Py_ssize_t, offset=cython.Py_ssize_t, cell=cython.Py_ssize_t, changed="int*", width="int*", levels="long long*", total=int, mask_bytes=int, metric=int, level=cython.longlong
    )
    cpdef publish(self, Py_ssize_t slot, long long version, object changes, long long now)
    cdef _update_uniform_size(self, int changes, int size)
