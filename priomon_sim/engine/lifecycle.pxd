# Cython declarations for engine/lifecycle.py.

cimport cython

from priomon_sim.engine.clock cimport EventQueue
from priomon_sim.engine.transport cimport Endpoint, Transport
from priomon_sim.network.links cimport Links

cdef class EventDriver:
    cdef readonly object clock, clocks, measures
    cdef readonly Links links
    cdef readonly Transport transport
    cdef readonly list members, running
    cdef EventQueue queue
    cdef object stop_run, storage, group_of
    cdef set _asleep

cdef class Node(Endpoint):
    cdef public bint is_awake
    cdef public object skew, backlog
    cdef readonly object protocol
    cdef EventDriver cluster
    cpdef receive(self, int source, object content, long long now)
    cpdef flush(self)
    cdef accept(self, int source, object content, long long payload, bint is_stream, long long now)
    cdef long long local_time(self, long long now) except -1
    @cython.locals(due=cython.longlong)
    cdef long long global_time(self, long long local) except -1
