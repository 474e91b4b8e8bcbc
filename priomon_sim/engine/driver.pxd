# Cython declarations for engine/driver.py.

cimport cython

from priomon_core.filter cimport MetricGate
from priomon_core.state.messages cimport Message, Push
from priomon_core.node cimport GossipNode
from priomon_core.state.table cimport LongRow, Row
from priomon_sim.engine.clock cimport Scheduled
from priomon_sim.engine.lifecycle cimport EventDriver, Node
from priomon_sim.engine.publications cimport PublicationLog
from priomon_sim.engine.row_starts cimport RowStarts
from priomon_sim.engine.traffic cimport DeliveryLog, Traffic
from priomon_sim.engine.transport cimport Packet

cdef class Driver(EventDriver)
cdef class Timer(Scheduled)
cdef long long NEVER
cdef int MAX_WAKES_AT_ONCE

cdef class Envelope:
    cdef readonly Message message
    cdef readonly int origin
    cdef readonly object destination

cdef class ReplicaNode(Node):
    cdef Driver driver
    cdef GossipNode core
    cdef readonly object adapter
    cdef Timer timer
    cdef bint _is_tree
    cdef long long _idle_until
    cpdef start_timer(self)
    cpdef resume_ticks(self)
    @cython.locals(deadline=cython.longlong)
    cdef long long next_wake(self) except -1
    @cython.locals(core=GossipNode, traffic=Traffic, local=cython.longlong, idle_until=cython.longlong, sample_due=cython.longlong, version=int, is_due=bint)
    cdef wake(self, long long now)
    @cython.locals(log=DeliveryLog, marks=Row, keeps_origins=bint)
    cdef _log_delivery(self, int source, object content, long long now)
    @cython.locals(index=cython.Py_ssize_t)
    cdef Row _mark_origins(self, Push push, int mark)
    @cython.locals(due=cython.longlong)
    cpdef receive(self, int source, object content, long long now)
    @cython.locals(outbox=list, message=Message, is_stream=cython.bint, may_relay=cython.bint)
    cpdef flush(self)
    cdef _report_send(self, Message message)
    cdef _route(self, object peer, Message message)
    cdef _send_envelope(self, object peer, Envelope envelope, Message on_wire)
    cdef _open_envelope(self, Envelope envelope, Packet packet, long long now)
    cdef _trace_and_accept(self, int origin, Message message, Packet packet, long long now)

cdef class Timer(Scheduled):
    cdef ReplicaNode node
    cdef int repeats
    @cython.locals(node=ReplicaNode, due=cython.longlong)
    cpdef fire(self, long long now)

cdef class ForwardTimer(Scheduled):
    cdef ReplicaNode node
    @cython.locals(node=ReplicaNode)
    cpdef fire(self, long long now)

cdef class Driver(EventDriver):
    cdef readonly object settings, detection, workload, generations, versions
    cdef readonly PublicationLog publications
    cdef readonly Traffic traffic
    cdef public bint skips_ticks
    cdef readonly long long sample_every, alarm_every
    cdef public object on_send, on_restart
    cdef readonly list nodes, slots, samples, delivery_logs
    cdef readonly dict sample_logs, on_reading, on_check
    cdef object nat_groups, legacy_nodes, _is_sparse
    cdef object _metrics, _strategy, _reads, _peers, _find_strangers, _guest_keys, _seed, _past_sample_counts
    cdef list indexes, _latest_samples, _membership_events
    cdef Row marks
    cdef dict _spikes, _row_starts
    cdef LongRow _calm_until
    cdef long long _past_deliveries
    @cython.locals(node=GossipNode)
    cdef sample(self, int index, long long now)
    @cython.locals(starts=RowStarts, member=ReplicaNode, due=cython.longlong)
    cdef expect_sample(self, int index)
    @cython.locals(node=GossipNode, readings=dict, published=dict)
    cdef check(self, int index, long long now)
    @cython.locals(gate=MetricGate, has_spikes=bint)
    cdef dict _read_checked(self, GossipNode node, int index)
    cdef _record_sample(self, int index, list values, int new_versions)
    @cython.locals(gate=MetricGate, offset=cython.Py_ssize_t)
    cdef _count_samples(self, GossipNode node, int index, LongRow counts)
    @cython.locals(node=GossipNode)
    cdef _collect_events(self, int index)
