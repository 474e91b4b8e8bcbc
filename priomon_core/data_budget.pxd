# Types for data_budget.py, once it is compiled.

cdef class TokenBucket:
    cdef long long _most, _paid
    cpdef bint has_token(self, long long pace, long long now) except -1
    cpdef bint take(self, long long pace, long long now) except -1

cdef class RateLimit:
    cdef long long _step, _last, _spare, _most
    cpdef reset(self, long long most)
    cpdef bint try_acquire(self, long long now) except -1

cdef class Backoff:
    cdef long long _first, _wait, _next
    cpdef bint try_now(self, long long longest, long long now) except -1
