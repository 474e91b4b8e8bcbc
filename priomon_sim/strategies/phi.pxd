# Types for phi.py, once it is compiled.

cimport cython

from priomon_core.table cimport LongRow, Row

@cython.locals(i=cython.Py_ssize_t, v=int, silence=cython.longlong, error=cython.longlong, silent=int)
cpdef int find_silent(Row versions, LongRow heard, LongRow last, LongRow mean, LongRow deviation, long long now, long long factor, long long grace, Row out)
