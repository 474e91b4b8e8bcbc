# Types for rumor.py, once it is compiled.

cimport cython

from priomon_core.update_log cimport Entries, new_entries
from priomon_core.table cimport Row

@cython.locals(j=cython.Py_ssize_t, known=int, n=int)
cpdef int mark_known(Row own, Entries told, Row out)

@cython.locals(j=cython.Py_ssize_t, i=int)
cpdef reset_counters(Entries told, Row counters, Row out)

@cython.locals(j=cython.Py_ssize_t, i=int)
cpdef Entries apply_feedback(Row own, Entries told, Row before, Row marks, int hot, Row counters)
