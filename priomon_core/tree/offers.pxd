# Cython type declarations for offers.py.

cimport cython

from priomon_core.helpers.activity cimport Activity
from priomon_core.state.messages cimport Pulse, Summary
from priomon_core.state.replica cimport Replica
from priomon_core.strategy cimport Strategy
from priomon_core.tree.admission cimport Admission
from priomon_core.tree.election cimport Election
from priomon_core.tree.intervals cimport LinkIntervals
from priomon_core.tree.links cimport Link, PulseTracker
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.sites cimport Sites

cdef int NO_FREE_LINK_HOPS

cdef class Offers:
    cdef readonly list surveyed
    cdef Strategy _strategy
    cdef Activity _congestion
    cdef Neighbours _neighbours
    cdef PulseTracker _pulses
    cdef LinkIntervals _intervals
    cdef Sites _sites
    cdef Admission _admission
    cdef Election _election
    cdef bint _is_repair_due

    @cython.locals(replica=Replica)
    cdef send(self, object peers, bint forced, long long now)
    @cython.locals(neighbours=Neighbours, forced=bint)
    cdef send_and_repair(self, object peers, long long now)
    @cython.locals(replica=Replica, admission=Admission, own=Pulse, offered=Pulse, is_newer=bint, outbox=list)
    cdef answer(self, Summary offer, object peer)
    @cython.locals(own=Pulse)
    cdef Pulse _offered_pulse(self, bint is_welcome)
    @cython.locals(round_trip=cython.longlong)
    cdef long long receive_answer(self, Summary answer, object peer, long long now) except -1
    @cython.locals(link=Link)
    cdef _time_link(self, object peer, long long round_trip)
