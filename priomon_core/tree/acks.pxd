# Cython type declarations for acks.py.

cdef long long NEVER, RARE_ALARM_NS, ACK_DELAY_NS, MAX_UNASKED_NS

cdef class AckTimer:
    cdef public long long send_at, max_silence, expected_at
    cdef readonly int retries
    cdef long long _alarm_at, _number, _ask_at
    cpdef bint is_silent(self) except -1
