# Cython declarations for rumor.py.

cimport cython

from priomon_core.state.update_log cimport Entries, new_entries
from priomon_core.state.table cimport Row

@cython.locals(j=cython.Py_ssize_t, known=int, count=int)
cpdef int mark_known(Row own, Entries entries, Row out)

@cython.locals(j=cython.Py_ssize_t, slot=int)
cpdef reset_counters(Entries entries, Row counters, Row out)

@cython.locals(j=cython.Py_ssize_t, slot=int)
cpdef Entries apply_feedback(Row own, Entries entries, Row before, Row marks, int hot, Row counters)
