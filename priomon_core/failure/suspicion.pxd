# Cython declarations for suspicion.py.

cdef class Suspicion:
    cdef public dict accusers
    cdef public object wait, began, deadline, min_timeout, max_timeout
    cdef public double factor
    cdef public int needed
    cdef public bint is_convincing, is_seconded

    cpdef bint needs(self, accuser) except -1
    cpdef bint confirm(self, accuser, now) except -1
    cpdef allow_for(self, int possible)
    cpdef extend(self, double factor)
    cdef _timeout(self)
