# Cython declarations for engine/lean_driver.py.

cimport cython

from priomon_core.state.table cimport LongRow
from priomon_sim.engine.clock cimport EventQueue, Scheduled
from priomon_sim.network.links cimport Links
from priomon_sim.network.rng cimport child_state, uniform

cdef class LeanDriver

cdef class Packet(Scheduled):
    cdef LeanDriver driver
    cdef object content
    cdef int source, target, position
    cdef long long size, sequence

cdef class LeanNode(Scheduled):
    cdef LeanDriver driver
    cdef object protocol, neighbours, backlog
    cdef int index, degree
    cdef bint knows_all, is_awake
    cdef long long round_due, interval
    @cython.locals(local=cython.longlong)
    cpdef fire(self, long long now)
    @cython.locals(peers=list, choice=cython.longlong)
    cdef list choose_peers(self)
    cdef receive(self, int source, object content, long long now)
    cdef long long local_time(self, long long now) except -1
    cdef long long global_time(self, long long local) except -1

cdef class LeanDriver:
    cdef readonly object clock, measures
    cdef readonly list running
    cdef readonly long long datagrams_sent
    cdef EventQueue queue
    cdef object clocks, sample_of, _protocol_class, _settings, _peers, _random
    cdef bint has_skew
    cdef long long period, fanout, _overhead, _asleep
    cdef unsigned long long _trace, _state, _draws
    cdef Links _links
    cdef LongRow _sent
    cdef list _nodes, _spare_packets
    @cython.locals(node=LeanNode)
    cdef _start_node(self, int index, long long delay, long long interval)
    @cython.locals(packet=Packet)
    cdef Packet _direct_packet(self, int source, int target, object content, long long size)
    cdef long long draw(self, long long limit) except -1
    @cython.locals(now=cython.longlong, delay=cython.longlong)
    cdef send(self, int source, long long target, object content, long long size)
    cdef cross(self, Packet packet, long long now)
    @cython.locals(node=LeanNode)
    cdef deliver(self, Packet packet, long long now)
    @cython.locals(node=LeanNode)
    cdef _stop(self, int index)
    @cython.locals(node=LeanNode)
    cdef _pause(self, int index)
    @cython.locals(node=LeanNode)
    cdef _resume(self, int index)
    @cython.locals(index=cython.Py_ssize_t, sent=cython.longlong, total=cython.longlong, most=cython.longlong)
    cpdef tuple count_bytes(self)
