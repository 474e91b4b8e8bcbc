# Cython type declarations for shape.py.

cimport cython

from priomon_core.helpers.activity cimport Activity
from priomon_core.state.messages cimport Pulse, Push, Summary
from priomon_core.state.table cimport varint_size
from priomon_core.strategy cimport Strategy
from priomon_core.tree.admission cimport Admission
from priomon_core.tree.election cimport Election
from priomon_core.tree.intervals cimport LinkIntervals
from priomon_core.tree.links cimport Link, PulseTracker
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.offers cimport Offers
from priomon_core.tree.search cimport Search
from priomon_core.tree.senders.dispatch cimport Senders
from priomon_core.tree.sites cimport Sites

cdef int MEASURE_PERIODS, PRUNE_COPIES, NO_FREE_LINK_HOPS

cdef class Shape:
    cdef readonly Admission admission
    cdef readonly Offers offers
    cdef readonly Search search
    cdef Strategy _strategy
    cdef Activity _congestion
    cdef Neighbours _neighbours
    cdef PulseTracker _pulses
    cdef LinkIntervals _intervals
    cdef Senders _senders
    cdef Sites _sites
    cdef Election _election
    cdef int _next_link_index

    # From an offer to a graft
    @cython.locals(round_trip=cython.longlong)
    cdef receive_offer(self, Summary offer, object peer, long long now)
    @cython.locals(offered=Pulse, link=Link)
    cdef bint _try_move(self, Summary offer, object peer, long long round_trip, long long now) except -1
    @cython.locals(is_other_tree=bint)
    cdef bint _is_worth_moving(self, Pulse offered, long long sender, long long round_trip, long long now) except -1
    @cython.locals(offered=Pulse, link=Link)
    cdef bint _try_graft(self, Summary offer, object peer, long long round_trip, long long now) except -1
    @cython.locals(neighbours=Neighbours, intervals=LinkIntervals)
    cdef bint _may_graft(self, Pulse offered, long long key, long long round_trip) except -1
    @cython.locals(link=Link)
    cdef Link accept_graft(self, Push push, object peer, Link old, long long now)
    @cython.locals(links=dict, link=Link)
    cdef Link _add_link(self, object peer, long long key, long long expected, long long now)

    # From a pulse to a parent
    @cython.locals(own=Pulse, is_parent=bint, is_same_root=bint)
    cdef receive_pulse(self, Pulse pulse, Link link, long long now)
    @cython.locals(old_parent=Link)
    cdef _set_parent(self, Link link, bint is_new_root, long long now)
    @cython.locals(was_root=bint, parent=Link)
    cdef bint check_root(self, long long now, bint is_cut_off) except -1
    @cython.locals(parent=Link, interval=cython.longlong)
    cdef _set_pulse_period(self)

    # Once per round
    @cython.locals(neighbours=Neighbours, link=Link, surplus=Link)
    cdef maintain_links(self, long long now)
    @cython.locals(is_new=bint)
    cdef bint _needs_timing(self, Link link, long long now) except -1
    @cython.locals(parent=Link)
    cdef _complain_if_late(self, long long now)
    @cython.locals(link=Link)
    cdef step_down_if_slow(self, long long now)

    # Removing links
    cdef receive_prune(self, Link link, long long now)
    cdef _drop(self, Link link)
    cdef _prune(self, Link link)
    @cython.locals(push=Push)
    cdef _send_prune(self, object peer, long long expected)
