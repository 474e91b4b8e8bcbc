# Cython declarations for watch.py.

cimport cython

from priomon_core.failure.liveness cimport Membership
from priomon_core.state.replica cimport Replica

cdef long long NEVER, MIN_TIMEOUT_PERIODS, MAX_TIMEOUT_PERIODS, TROUBLED_TIMEOUT_PERIODS

cdef class Watch:
    cdef Membership _membership
    cdef object _congestion, _key
    cdef dict _reported
    cdef long long _period, _version, _silent_since, _timeout, _width

    cdef list _choose_successors(self, long long now)
    cdef _follow(self, object key, long long version, long long now)
    @cython.locals(replica=Replica, slots=Py_ssize_t, step=Py_ssize_t, slot=Py_ssize_t)
    cdef list _find_successors(self, Py_ssize_t count)
    @cython.locals(replica=Replica)
    cpdef bint _is_watchable(self, object key) except -1
