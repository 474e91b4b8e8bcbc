# Types for node.py, once it is compiled.

cimport cython

from priomon_core.filter cimport Publisher
from priomon_core.detection cimport FailureDetection
from priomon_core.messages cimport Message
from priomon_core.replica cimport Replica
from priomon_core.strategy cimport Receiver, Strategy

cdef dict HANDLERS

cdef class GossipNode(Receiver):
    cdef public Replica replica
    cdef public Publisher publisher
    cdef public object peers, reads, notes
    cdef public object congestion, monitor
    cdef bint _is_counting
    cdef public int fanout
    cdef public long long deadline, round_due, sample_due
    cdef long long _period, _pause, _sample_every, _sample_pause, _measured
    cdef double _silence_phase
    cdef object _random
    cdef public Strategy strategy
    cdef public list outbox
    cdef public FailureDetection detection
    @cython.locals(watch=FailureDetection, handler=Receiver, start=cython.Py_ssize_t)
    cpdef receive(self, Message message, object source, long long now)
    cpdef sample(self, object values, long long now)
    @cython.locals(rounds=cython.longlong, near=cython.longlong)
    cdef long long _next_sample(self) except -1
    @cython.locals(watch=FailureDetection, late=cython.longlong, strategy=Strategy, start=cython.Py_ssize_t)
    cpdef wake(self, long long now)
    @cython.locals(before=cython.Py_ssize_t, watch=FailureDetection)
    cdef _round(self, long long now)
    cdef _choose(self)
