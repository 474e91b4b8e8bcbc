# Cython type declarations for redundancy.py. Benchmarks patch `Redundancy`, so it is a plain class.

cimport cython

cdef double ONE_COPY_LOSS_RATE, TWO_COPIES_LOSS_RATE, MIN_EXCESS_LOSSES, MAX_EXCESS_LOSSES

cdef class LossLevel:
    cdef readonly int level
    cdef double _low_excess, _high_excess
    cpdef reset(self)
    cpdef note_push(self, int copies, bint is_resent)

@cython.locals(expected=double, _=int)
cdef double _add_excess(double excess, double rate, int copies, bint is_lost) except -1
