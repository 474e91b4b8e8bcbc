# Cython type declarations for data_budget.py.

cdef class TokenBucket:
    cdef long long _capacity, _full_at
    cpdef bint take(self, long long interval, long long now) except -1

cdef class RateLimit:
    cdef long long _step, _sent_at, _limit, _used
    cpdef reset(self, long long limit)
    cpdef bint try_acquire(self, long long now) except -1

cdef class Backoff:
    cdef long long _first, _pause, _next_at
    cpdef bint try_now(self, long long max_pause, long long now) except -1
