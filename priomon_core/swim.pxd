# Types for swim.py, once it is compiled.

cimport cython

cdef long long NEVER

cdef class Awareness:
    cdef public int score
    cpdef improve(self)
    cpdef worsen(self, int by=*)
    cpdef long long scale(self, long long timeout) except -1

cdef class Probe:
    cdef public long long began_at, ping_at, ask_at, expires_at
    cdef public int pings, rounds
    cdef public bint is_slow
    cdef readonly dict helpers

cdef class Swim:
    cdef object _means
    cdef public object congestion
    cdef long long _timeout, _patience
    cdef int _helpers
    cdef dict _open
    cdef public long long deadline
    @cython.locals(probe=Probe)
    cpdef heard(self, long long key, long long now)
    @cython.locals(probe=Probe)
    cpdef wake(self, long long now)
