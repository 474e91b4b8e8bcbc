# Cython declarations for engine/transport.py.

cimport cython

from priomon_core.traffic_ledger cimport TrafficLedger
from priomon_sim.engine.clock cimport EventQueue, Scheduled
from priomon_sim.network.links cimport Links

cdef class Transport
cdef object MAX_MESSAGE_BYTES

cdef class Packet(Scheduled):
    cdef Transport transport
    cdef object content
    cdef int source, target, position
    cdef bint is_stream
    cdef long long size, sequence

cdef class Endpoint(Scheduled):
    cdef readonly int index, group
    cdef int classify(self, object content) except -1
    cdef count_datagram(self, long long size)
    cpdef count_stream(self)
    cpdef count_stream_bytes(self, long long size)
    cdef long long number_datagram(self, int target) except -1
    cdef deliver(self, Packet packet, long long now)

@cython.locals(endpoint=Endpoint)
cpdef _deliver(Packet packet, long long now)

cdef class Transport:
    cdef list endpoints, spare_packets
    cdef long long overhead
    cdef readonly TrafficLedger ledger
    cdef readonly object connections
    cdef public object tap
    cdef Links _links
    cdef EventQueue _queue
    cdef object _node_count, _large, _unsent
    @cython.locals(source=int, target=int, purpose=int, size=cython.longlong, now=cython.longlong, number=cython.longlong, delay=cython.longlong, packet=Packet)
    cdef send_datagram(self, Endpoint sender, object peer, object content, object payload)
    cdef object _count_stream(self, Endpoint sender, object content, double header_share)
    @cython.locals(moved=Packet)
    cdef cross(self, Packet packet, long long now)
    @cython.locals(packet=Packet)
    cdef Packet _pack(self, int source, int target, object content, long long size, bint is_stream)
    cdef Packet _pack_stream(self, Endpoint sender, int target, object content, long long size)
    cdef int _check_peer(self, object peer) except -1
    cdef long long _check_size(self, object size) except -1
