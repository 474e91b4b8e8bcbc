# Cython type declarations for shape.py.

cimport cython

from priomon_core.activity cimport Activity
from priomon_core.data_budget cimport RateLimit
from priomon_core.state.messages cimport Pulse, Push, Summary
from priomon_core.state.replica cimport Replica
from priomon_core.strategy cimport Strategy
from priomon_core.state.table cimport varint_size
from priomon_core.tree.intervals cimport LinkIntervals
from priomon_core.tree.links cimport Link, PulseTracker
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.senders.dispatch cimport Senders
from priomon_core.tree.sites cimport Sites

cdef int EXPLORE_PERIODS, MEASURE_PERIODS, FIRST_SEARCH_DIVISOR, PRUNE_COPIES, MIN_LINKS, NO_FREE_LINK_HOPS
cdef long long NEVER

cdef class Shape:
    cdef Strategy _strategy
    cdef Activity _congestion
    cdef Neighbours _neighbours
    cdef PulseTracker _pulses
    cdef LinkIntervals _intervals
    cdef Senders _senders
    cdef Sites _sites
    cdef RateLimit _early_sends
    cdef long long _exploring_since, _search_at, _search_pause
    cdef int _next_link_index
    cdef bint _is_slow_minority, _is_too_slow, _is_repair_due
    cdef object _complaints, _seeds
    cdef dict _full_peers
    cdef object _guests

    # The root
    @cython.locals(was_root=bint)
    cdef bint check_root(self, long long now, bint is_cut_off) except -1
    @cython.locals(parent=Link, interval=cython.longlong)
    cdef _set_pulse_period(self)
    @cython.locals(parent=Link)
    cdef _check_pace(self, long long now)
    @cython.locals(link=Link)
    cdef bint _is_lone(self) except -1
    cdef bint _is_running(self, Pulse pulse) except -1

    # Searching for a parent
    @cython.locals(may_be_root=bint)
    cdef bint needs_parent(self, long long now) except -1
    @cython.locals(nearby=list, periods=int, is_exploring=bint)
    cdef search(self, object partners, long long now)
    cdef search_if_due(self, long long now)
    @cython.locals(is_soon=bint)
    cdef long long schedule_search(self, long long now) except -1
    @cython.locals(link=Link)
    cdef _repeat_grafts(self, long long now)
    cdef bint _is_forming(self, long long now) except -1
    cdef bint _may_search(self, long long now) except -1
    cdef bint _try_search_early(self, long long now) except -1
    @cython.locals(forced=bint)
    cdef offer_to(self, object peers, long long now, bint compares=*)
    @cython.locals(replica=Replica)
    cdef _send_offers(self, object peers, bint forced, long long now)
    @cython.locals(own=Pulse)
    cdef Pulse _offered_pulse(self, bint is_welcome)
    @cython.locals(own=Pulse)
    cdef bint _is_stranded(self, Pulse offered) except -1
    @cython.locals(offered=Pulse, link=Link, round_trip=cython.longlong, is_better=bint)
    cdef receive_offer(self, Summary message, object peer, long long now)
    @cython.locals(neighbours=Neighbours, link=Link)
    cdef bint _may_graft(self, Pulse offered, long long key, long long round_trip) except -1
    cdef bint _is_shortcut(self, Pulse offered, long long now) except -1
    @cython.locals(replica=Replica, own=Pulse, offered=Pulse, is_newer=bint, outbox=list)
    cdef _answer_offer(self, Summary offer, object peer)
    @cython.locals(own=Pulse, is_parent=bint, is_same_root=bint)
    cdef receive_pulse(self, Pulse pulse, Link link, long long now)
    @cython.locals(replica=Replica, has_parent=bint)
    cdef bint _is_better(self, Pulse offered, long long sender, long long now) except -1
    @cython.locals(old_parent=Link)
    cdef _set_parent(self, Link link, bint is_new_root, long long now)

    # The number of links
    @cython.locals(neighbours=Neighbours, link=Link)
    cdef maintain_links(self, long long now)
    @cython.locals(is_new=bint)
    cdef bint _needs_timing(self, Link link, long long now) except -1
    @cython.locals(neighbours=Neighbours, link=Link, children=list)
    cdef _prune_surplus(self)
    cdef bint _counts_toward_degree(self, Link link) except -1
    @cython.locals(link=Link, used=int, degree=cython.longlong)
    cdef int count_free_links(self) except? -1
    @cython.locals(link=Link)
    cdef step_down_if_slow(self, long long now)

    # Grafts and prunes
    @cython.locals(link=Link)
    cdef Link accept_graft(self, Push push, object peer, Link old, long long now)
    cdef receive_prune(self, Link link, long long now)
    cdef drop(self, Link link)
    @cython.locals(links=dict, link=Link)
    cdef Link _add_link(self, object peer, long long key, long long expected, long long now)
    cdef _prune(self, Link link)
    @cython.locals(push=Push)
    cdef _send_prune(self, object peer, long long expected)
