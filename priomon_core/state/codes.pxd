# Cython declarations for codes.py.

cimport cython

from priomon_core.helpers.arrays cimport bit_length
from priomon_core.state.table cimport Row

cdef int _TABLE_LENGTH

@cython.final
cdef class Code:
    cdef readonly str name
    cdef readonly long long limit
    cdef readonly list ranges
    cdef Row _sizes
    @cython.locals(size=int)
    cpdef int size(self, long long number) except -1

cpdef int version_width(long long steps, int slack) noexcept

@cython.locals(window=cython.longlong, highest=cython.longlong)
cpdef long long expand_version(long long truncated, int width, long long expected) noexcept
