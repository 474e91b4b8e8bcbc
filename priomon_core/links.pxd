# Types for links.py, once it is compiled.

cimport cython

from priomon_core cimport update_log
from priomon_core.messages cimport Delta, Pulse, Push, encode_age, decode_age, new_push
from priomon_core.data_budget cimport TokenBucket, Backoff
from priomon_core.replica cimport Replica
from priomon_core.update_log cimport PeerGroup, Entries, new_entries
from priomon_core.table cimport zero_row, varint_size

cdef class Flow:
    cdef readonly Replica replica
    cdef readonly PeerGroup parent, children
    cdef public long long number
    cdef long long _budget, _burst, _ageing
    cdef bint _burst_grows
    cpdef list pending(self, PeerGroup audience, int worst, long long now, bint keyed, long long ageing=*)
    @cython.locals(parts=list, part=Entries)
    cpdef list split_into_pushes(self, Entries listed, long long now, long long ageing)
    @cython.locals(parts=list, part=Entries)
    cpdef list retransmission(self, PeerGroup audience, long long acked, long long after, long long upto, bint keyed, int made=*)
    @cython.locals(parts=list, part=Entries, budget=cython.longlong, known=int, room=cython.longlong, begin=int)
    cdef list _parts(self, Entries listed, long long now, long long ageing)
    @cython.locals(pushes=list, part=Entries, rest=Entries, last=Entries)
    cpdef list build_pushes(self, list parts, int link, long long since)
    @cython.locals(push=Push)
    cdef Push _push(self, Entries told, long long number, long long since)
    cpdef Push empty_push(self, long long number, long long since)
    cpdef mark_sent(self, list parts, PeerGroup audience)
    cpdef PeerGroup start_child_log(self)
    cpdef stop_child_log(self)
    cpdef promote_child(self, int link)
    @cython.locals(audience=PeerGroup)
    cpdef set_source(self, Delta delta, int link, PeerGroup teller)

cdef Entries _NOTHING
cdef int PUSH_HEADER_BYTES, MAX_OUT_OF_ORDER, PARENT_TIMEOUT_PERIODS, SLACK_DIVISOR, MAX_SLACK_DIVISOR, NEW_ROOT_PERIODS, _MOST_MISSING, _REST, _EXPIRY, _FULL

cdef class Link:
    cdef readonly int index
    cdef readonly object peer
    cdef readonly long long key
    cdef public long long sent, sent_at, received_at, asked_at, gap_at, acked, latest, lossy_until, begun_at, round_trip
    cdef public long long got, checksum
    cdef public bint compared, digested, wants_ack, owes_ack, has_gap
    cdef public long long pace, alarm, flushed_at, probed_at
    cdef public PeerGroup audience
    cdef public object throttle
    cdef readonly Backoff backoff
    cdef readonly TokenBucket alarms
    cdef readonly dict ahead
    cpdef bint is_new(self) except -1
    @cython.locals(is_latest=bint)
    cpdef bint note_push(self, Push push, long long now) except -1
    @cython.locals(got=cython.longlong, came=cython.longlong, latest=cython.longlong, one=cython.longlong, since=cython.longlong, number=cython.longlong)
    cpdef long long missing(self) except -1
    cpdef bint mark_received(self, long long since, long long number, long long now) except -1

cdef class Heartbeat:
    cdef readonly Pulse pulse
    cdef readonly long long pulse_at
    cdef Replica _replica
    cdef public long long period, grace
    cdef long long _round, _number, _led_at, _lead, _slack
    cdef bint _had_news
    cdef readonly bint declines
    cdef dict _expired
    cpdef bint is_root(self) except -1
    @cython.locals(former=Pulse, own=cython.longlong)
    cpdef bint check_root(self, object departed, long long now) except -1
    @cython.locals(age=cython.longlong)
    cpdef bint beat(self, bint has_news, long long now) except -1
    cdef int _lead_of_children(self) except -1
    @cython.locals(late=cython.longlong, most=cython.longlong)
    cpdef note_child_news(self, long long now)
    cpdef follow(self, Pulse pulse, long long round_trip, long long now)
    cpdef long long lateness(self, long long now) except? -1
    cpdef bint is_overdue(self, long long now) except -1
    @cython.locals(own=Pulse)
    cpdef bint is_better(self, Pulse theirs, bint has_parent, object departed, long long now) except -1
    cdef bint _is_slow(self) except -1
    cpdef bint precedes(self, long long root, long long other) except -1
    @cython.locals(first=cython.longlong)
    cpdef long long next_turn(self, long long after) except -1
