# Types for liveness.py, once it is compiled.

cimport cython

from priomon_core.messages cimport claim_size
from priomon_core.replica cimport Replica

cdef class PeerState:
    cdef public object state, rule, suspicion
    cdef public long long incarnation, accuser, since, returned_at
    cdef public int returns

cdef class Membership:
    cdef readonly bint has_left, is_active
    cdef readonly Replica replica
    cdef readonly object settings
    cdef public object former_names
    cdef readonly long long period
    cdef public long long incarnation, deadline
    cdef readonly ClaimQueue claims
    cdef readonly list events, new_suspects
    cdef readonly dict departed, refused
    cdef dict _beliefs, _suspects, _strangers
    cdef bint _untidy
    cdef long long _tidy_due, _sure_at, _back_until
    cpdef bint is_calm(self) except -1
    cpdef bint is_unsettled(self) except -1

cdef class ClaimQueue:
    cdef readonly int count
    cdef int _factor
    cdef list _shelves
    cdef dict _shelf_of
    @cython.locals(limit=int, told=int, shelf=dict, taken=list)
    cpdef list take(self, long long room, long long nodes)
    @cython.locals(before=dict, after=dict)
    cdef _move(self, claim, int told)
    cdef _remove(self, claim)
