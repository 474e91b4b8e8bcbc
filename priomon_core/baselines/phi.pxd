# Cython declarations for phi.py.

cimport cython

from priomon_core.state.table cimport LongRow, Row

@cython.locals(slot=cython.Py_ssize_t, version=int, silence=cython.longlong, error=cython.longlong, silent=int)
cpdef int find_silent(Row versions, LongRow seen, LongRow last, LongRow mean, LongRow deviation, long long now, long long factor, long long grace, Row out)
