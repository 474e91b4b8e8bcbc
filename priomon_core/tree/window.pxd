# Cython type declarations for window.py.

cimport cython

cdef long long NEVER, QUEUE_NS, LATE_NS, EXPIRY_NS, OFFER_PAUSE_NS, START_NS
cdef int DATAGRAM_OVERHEAD, AMPLE_WINDOW_BYTES

cdef class StartWindow:
    cdef list _sent
    cdef long long _size, _unconfirmed, _base, _late_after, _cleared_at, _offered_at, _ends_at
    cdef long long _distance, _longest
    cpdef note_start(self, long long now)
    cpdef end(self)
    cpdef bint is_active(self, long long now) except -1
    cdef bint _has_queue(self) except -1
    cpdef bint has_room(self, long long now) except -1
    cpdef spend(self, long long size, long long now)
    cdef _expire(self, long long now)
    cpdef bint try_offer(self, long long now) except -1
    @cython.locals(confirmed=list, total=cython.longlong, sent_at=cython.longlong, size=cython.longlong)
    cpdef note_answer(self, long long round_trip, long long now)
