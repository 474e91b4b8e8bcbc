# Cython type declarations for rumours.py.

cimport cython

from priomon_core.pacing cimport Pacer
from priomon_core.repair cimport Scuttlebutt
from priomon_core.state.messages cimport Delta, Message
from priomon_core.state.replica cimport Replica
from priomon_core.state.table cimport Row, Values, copy_versions, uninitialized_row, varint_size, zero_row

cdef class Rumours:
    cdef public object choose
    cdef public dict waiting
    cdef Replica _replica
    cdef list _outbox
    cdef object _congestion
    cdef long long _room

cdef class Gossip(Scuttlebutt):
    cdef Rumours _rumours
    cdef Pacer _pacer
    @cython.locals(replica=Replica, version=int)
    cpdef published(self, long long now)
    @cython.locals(delta=Delta, values=Values, before=Row)
    cpdef receive(self, Message message, object source, long long now)
    @cython.locals(offset=cython.Py_ssize_t, slot=cython.Py_ssize_t, since=int, version=int)
    cdef _add_critical(self, Py_ssize_t start, Row before)
