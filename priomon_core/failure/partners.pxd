# Cython declarations for partners.py.

from priomon_core.helpers.activity cimport Activity
from priomon_core.failure.liveness cimport Membership
from priomon_core.relays cimport Relays
from priomon_core.state.replica cimport Replica

cdef int _ALIVE

cdef class PeerRotation:
    cdef object _random
    cdef Py_ssize_t _length, _remaining, _index, _stride

    cpdef list next(self, object peers, Py_ssize_t count, object skip=*)
    cdef _start_pass(self)

cdef class Partners:
    cdef public object peers
    cdef public dict witnesses
    cdef Membership _membership
    cdef Replica _replica
    cdef Relays _relays
    cdef object _directory, _random
    cdef Activity _congestion, _reach
    cdef PeerRotation _rotation

    cpdef list choose(self, Py_ssize_t count)
    cdef bint _is_unusually_slow(self, object key) except -1
