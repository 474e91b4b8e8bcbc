# Cython declarations for phi.py.

cimport cython

cdef class Rhythm:
    cdef public long long version, last, mean, deviation

@cython.locals(rhythm=Rhythm, version=cython.longlong, silence=cython.longlong, error=cython.longlong)
cpdef list find_silent(dict members, dict rhythms, long long now, long long factor, long long grace)
