# Cython declarations for engine/generations.py.

cimport cython

from priomon_core.state.replica cimport Replica
from priomon_core.state.table cimport LongRow, Row

cdef class Addresses:
    cdef list _nodes, _slots
    cdef LongRow _keys
    cdef Replica _replica
    cdef object _nat_groups
    @cython.locals(versions=Row, slots=list, i=cython.Py_ssize_t, slot=cython.Py_ssize_t)
    cpdef key_at(self, Py_ssize_t peer)
    cpdef peer_of(self, long long key)
    cpdef home(self, long long key)
