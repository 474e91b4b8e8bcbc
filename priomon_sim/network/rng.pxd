# Types for network/rng.py, once it is compiled.

cimport cython

from priomon_core.arrays cimport exponential, truncate

cdef int _CONSTANT, _UNIFORM, _NORMAL, _LOGNORMAL, _LOSS, _LATENCY
cdef unsigned long long _WORD, _GOLDEN, _FIRST, _SECOND

@cython.locals(z=cython.ulonglong)
cpdef unsigned long long child_state(unsigned long long state, unsigned long long index) noexcept
cpdef double uniform(unsigned long long state, unsigned long long index) noexcept
@cython.locals(losses=cython.ulonglong, delays=cython.ulonglong, total=cython.longlong, hop=int)
cpdef long long path_delay(unsigned long long state, int hops, double loss, tuple row, int first=*) except -2
cpdef long long datagram_delay(unsigned long long seed, unsigned long long link, unsigned long long message, int hops, double loss, tuple row) except -2
@cython.locals(kind=cython.double, start=cython.double, width=cython.double, place=cython.double, below=cython.Py_ssize_t)
cpdef long long delay_quantile(tuple row, double u) except -1
@cython.locals(tail=cython.double, above=cython.double, below=cython.double, x=cython.double, factor=cython.double)
cpdef double normal_quantile(double u) except? -1.0
