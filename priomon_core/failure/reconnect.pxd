# Cython declarations for reconnect.py.

from priomon_core.failure.liveness cimport Membership
from priomon_core.state.messages cimport Delta, Digest, Selection
from priomon_core.state.replica cimport Replica

cdef class Reconnector:
    cdef readonly long long catch_up_at
    cdef Membership _membership
    cdef Replica _replica
    cdef object _strategy, _directory, _random
    cdef long long _period
    cdef double _reconnects_per_period
    cdef dict _contested
