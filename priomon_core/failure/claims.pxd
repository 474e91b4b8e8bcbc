# Cython declarations for claims.py.

cimport cython

from priomon_core.state.messages cimport claim_size

cdef int _COUNT_BYTES

cdef class ClaimQueue:
    cdef readonly int count
    cdef int _factor
    cdef list _tiers
    cdef dict _times_sent

    @cython.locals(limit=int, times_sent=int, tier=dict, taken=list)
    cpdef list take(self, long long room, long long nodes)
    @cython.locals(old_tier=dict, new_tier=dict)
    cdef _move_up(self, claim, int times_sent)
    cdef _remove(self, claim)
