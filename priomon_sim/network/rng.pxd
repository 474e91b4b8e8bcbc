# Cython declarations for network/rng.py.

cimport cython

from priomon_core.helpers.arrays cimport exponential, truncate

cdef int _CONSTANT, _UNIFORM, _NORMAL, _LOGNORMAL, _LOSS, _LATENCY
cdef unsigned long long _MASK_64, _GOLDEN_GAMMA, _MIX_1, _MIX_2

@cython.locals(low=cython.longlong)
cpdef long long link_id(long long source, long long target) noexcept
@cython.locals(z=cython.ulonglong)
cpdef unsigned long long child_state(unsigned long long state, unsigned long long index) noexcept
cpdef double uniform(unsigned long long state, unsigned long long index) noexcept
@cython.locals(losses=cython.ulonglong, delays=cython.ulonglong, total=cython.longlong, hop=int)
cpdef long long path_delay(unsigned long long state, int hops, double loss, tuple latency, int first_hop=*) except -2
cpdef long long datagram_delay(unsigned long long seed, unsigned long long link, unsigned long long message, int hops, double loss, tuple latency) except -2
@cython.locals(kind=cython.double, location=cython.double, scale=cython.double, rank=cython.double, lower=cython.Py_ssize_t)
cpdef long long delay_quantile(tuple latency, double u) except -1
@cython.locals(tail=cython.double, numerator=cython.double, denominator=cython.double, x=cython.double, coefficient=cython.double)
cpdef double normal_quantile(double u) except? -1.0
