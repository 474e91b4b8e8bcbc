# Types for detection.py, once it is compiled.

cimport cython

from priomon_core.liveness cimport Membership
from priomon_core.messages cimport Call, Delta, Digest, Message, Selection
from priomon_core.data_budget cimport TokenBucket
from priomon_core.replica cimport Replica
from priomon_core.strategy cimport Receiver, Strategy
from priomon_core.swim cimport Awareness, Swim
from priomon_core.table cimport Row

cdef int _LATEST, _PING, _ACK, _PING_REQUEST, _INDIRECT_ACK, _ALIVE
cdef long long NEVER

cdef class PeerRotation:
    cdef object _random
    cdef Py_ssize_t _length, _left, _at, _step
    cpdef list next(self, object peers, Py_ssize_t count, object passed_over=*)
    cdef _begin(self)

cdef class FailureDetection(Receiver):
    cdef readonly Awareness awareness
    cdef readonly object relays
    cdef public object detector
    cdef readonly dict indirect
    cdef dict _direct
    cdef readonly list outbox
    cdef Strategy _strategy
    cdef object _directory, _random, _peers, _heard, _congestion
    cdef PeerRotation _rotation
    cdef TokenBucket _contacts
    cdef long long _limit, _catch_up_at, _reconnect
    cdef double _retry_share
    cdef dict _contested
    cdef tuple _owed
    cdef Call _ack
    cdef readonly Membership membership
    cdef readonly Replica replica
    cdef Swim _swim
    cdef Py_ssize_t _waiting
    cdef long long[32] _latest
    cpdef bint needs_to_gossip(self, long long now) except -1
    cpdef list choose_partners(self, object peers, Py_ssize_t count)
    @cython.locals(deadline=cython.longlong)
    cpdef long long next_deadline(self) except -1
    @cython.locals(direct=dict, latest="long long*", j=int)
    cdef _note_latest(self)
    cpdef wake(self, long long now)
    @cython.locals(message=Message)
    cpdef on_round_started(self, list messages, long long now)
    @cython.locals(membership=Membership, latest="long long*", at=int)
    cpdef bint note_sender(self, long long sender, long long now) except -1
    @cython.locals(membership=Membership, replica=Replica)
    cpdef after_receive(self, Message message, object source, long long now)
    cdef _answer(self, Call call, object source, long long now)
    @cython.locals(membership=Membership, outbox=list, i=cython.Py_ssize_t, message=Message, bare=cython.longlong, room=cython.longlong, size=cython.longlong, answers=tuple)
    cpdef attach_claims(self)
