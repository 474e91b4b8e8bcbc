# Cython declarations for phi.py.

cimport cython

from priomon_core.state.table cimport LongRow

@cython.locals(i=cython.Py_ssize_t, version=cython.longlong, silence=cython.longlong, error=cython.longlong)
cpdef list find_silent(list versions, LongRow seen, LongRow last, LongRow mean, LongRow deviation, long long now, long long factor, long long grace)
