# Cython declarations for relays.py. Every node calls it in every round, even without NAT.

from priomon_core.state.replica cimport Replica

cdef class Relays:
    cdef public bint any_behind_nat
    cdef readonly long long deadline
    cdef Replica _replica
    cdef object _directory, _cached_roster
    cdef dict _open_mappings, _keepalive_sent, _cache
    cdef long long _rotation

    cpdef list due_keepalives(self, long long now)
