# Cython declarations for follow_ups.py.

cimport cython

from priomon_core.state.messages cimport Message, Push
from priomon_core.state.table cimport Values
from priomon_core.state.update_log cimport Entries

@cython.locals(index=cython.Py_ssize_t, slot=int, version=int, base=int)
cpdef bint has_crossing(Entries entries, Values values) except -1

@cython.locals(push=Push)
cpdef bint only_follows_up(Message message, Values values) except -1
