# Cython type declarations for greetings.py.

cimport cython

from priomon_core.state.messages cimport Digest
from priomon_core.state.replica cimport Replica
from priomon_core.state.table cimport Row

@cython.locals(versions=Row, present=Row, lacking=list, slot=cython.Py_ssize_t, first=cython.longlong, index=cython.longlong)
cpdef Digest narrow_greeting(Digest greeting, Replica replica, object chosen=*, bint is_alone=*)
