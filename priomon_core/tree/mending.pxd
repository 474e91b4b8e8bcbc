# Cython type declarations for mending.py. They cover the work of a calm tick, and private members.

cimport cython

from priomon_core.state.messages cimport Pulse, Push, Summary
from priomon_core.state.replica cimport Replica
from priomon_core.state.update_log cimport has_alarm
from priomon_core.strategy cimport Strategy
from priomon_core.tree.acks cimport AckTimer
from priomon_core.tree.links cimport Link, PulseTracker
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.senders.dispatch cimport Senders
from priomon_core.tree.shape cimport Shape

cdef long long NEVER, TROUBLE_NS, AFTERMATH_NS, ACK_MARGIN_NS

cdef class Mender:
    cdef Strategy _strategy
    cdef Neighbours _neighbours
    cdef PulseTracker _pulses
    cdef Senders _senders
    cdef Shape _shape
    cdef long long _trouble_at, _requested_at, _orphaned_at, _roster_size, _roster_checksum, _root
    cdef long long _started_at, _questioned_at, _alone_since, _search_at, _extra_offers
    cdef object _outsiders

    @cython.locals(acks=AckTimer)
    cdef note_push(self, Push push, Link link, long long now)
    @cython.locals(due=cython.longlong, link=Link, acks=AckTimer)
    cdef long long check_acks(self, long long now) except -1
    @cython.locals(neighbours=Neighbours, link=Link, root=cython.longlong)
    cdef bint mend(self, long long now) except -1
    @cython.locals(link=Link)
    cdef bint has_open_acks(self) except -1
    @cython.locals(is_new=bint, link=Link, parent=Link)
    cdef long long calm_until(self, long long now) except -1
    cdef bint _must_catch_up(self, Link link, long long now) except -1
    cdef _search_if_alone(self, long long now)
    cdef bint _starts_slowly(self, long long now) except -1
    @cython.locals(replica=Replica, has_changed=bint)
    cdef _check_roster(self, long long now)
    @cython.locals(parent=Link)
    cdef _check_parent(self, long long now)
    cdef bint _needs_pulse(self, long long now) except -1
