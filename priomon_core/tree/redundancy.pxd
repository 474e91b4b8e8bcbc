# Cython type declarations for redundancy.py. Benchmarks patch `CRITICAL_FAILURE_RATE`.

cimport cython

cdef double ONE_COPY_LOSS_RATE, TWO_COPIES_LOSS_RATE, HIGH_FAILURE_RATE, MIN_EXCESS_LOSSES, MAX_EXCESS_LOSSES
cdef double WINDOW

cdef class Redundancy:
    cdef double _low_excess, _high_excess, _excess_failures, _critical_failure_rate
    cdef long long _paused_until, _critical_paused_until, _proven_until
    cpdef reset(self)
    cdef _start_trial(self)
    cpdef int count_high_copies(self, long long now) except -1
    cpdef bint allows_critical_copies(self, long long now) except -1
    cpdef note_proof(self, long long now)
    cpdef bint has_proof(self, long long now) except -1
    cpdef note_push(self, int copies, bint is_resent)
    @cython.locals(excess=double)
    cpdef note_high_push(self, bint is_resent, long long now)
    cpdef note_critical_push(self, bint is_resent, long long now)

@cython.locals(expected=double, _=int)
cdef double _add_excess(double excess, double rate, int copies, bint is_lost) except -1
