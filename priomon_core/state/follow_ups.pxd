# Cython declarations for follow_ups.py.

cimport cython

from priomon_core.state.table cimport Values
from priomon_core.state.update_log cimport Entries

@cython.locals(index=cython.Py_ssize_t, slot=int, version=int, base=int)
cpdef bint has_crossing(Entries entries, Values values) except -1
