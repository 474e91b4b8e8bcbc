# Types for pace.py, once it is compiled.

cdef class TokenBucket:
    cdef long long _most, _paid
    cpdef bint left(self, long long pace, long long now) except -1
    cpdef bint take(self, long long pace, long long now) except -1

cdef class RateLimit:
    cdef long long _step, _last, _spare, _most
    cpdef renew(self, long long most)
    cpdef bint may(self, long long now) except -1

cdef class Backoff:
    cdef long long _first, _wait, _next
    cpdef bint due(self, long long longest, long long now) except -1
