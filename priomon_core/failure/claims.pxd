# Cython declarations for claims.py.

cimport cython

from priomon_core.state.messages cimport claim_size

cdef int _COUNT_BYTES

cdef class _Entry:
    cdef readonly object claim
    cdef int size, times_sent

cdef class ClaimQueue:
    cdef readonly int count
    cdef int _factor
    cdef list _tiers
    cdef dict _entries

    @cython.locals(entry=_Entry)
    cpdef add(self, claim)
    @cython.locals(limit=int, entry=_Entry)
    cpdef list take(self, long long room, long long nodes)
    @cython.locals(tier=list, entry=_Entry)
    cdef list _select(self, long long room)
    cdef _move_up(self, _Entry entry)
    @cython.locals(tier=list, index=cython.Py_ssize_t)
    cdef _leave_tier(self, _Entry entry)
    cdef _remove(self, _Entry entry)
