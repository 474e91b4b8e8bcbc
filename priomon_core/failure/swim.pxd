# Cython declarations for swim.py.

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
    cdef public long long deadline
    cdef public object congestion
    cdef object _actions, _dropouts
    cdef long long _ack_timeout, _probe_duration, _resumed_at
    cdef int _helper_count
    cdef dict _open

    @cython.locals(probe=Probe)
    cpdef heard(self, long long key, long long now)
    @cython.locals(probe=Probe)
    cpdef wake(self, long long now)
    @cython.locals(probe=Probe)
    cdef bint _awaits(self, long long key) except -1
