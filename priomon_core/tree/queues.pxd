# Cython type declarations for queues.py.

cimport cython

cdef long long NEVER, MIN_DELAY_NS, MAX_BASE_NS, DELAY_TTL_NS, FULL_NS

cdef class QueueGauge:
    cdef list _timed, _resent
    cdef long long _oldest, _oldest_at, _waited, _base, _delay, _queued_at
    cpdef note_alarm(self, long long number, long long now)
    cpdef note_resend(self, long long number)
    @cython.locals(sent_at=cython.longlong)
    cpdef bint note_ack(self, long long acked, long long round_trip, long long now) except -1
    cpdef long long delay(self, long long now) except -1
    cpdef bint is_nearly_full(self, long long now) except -1
