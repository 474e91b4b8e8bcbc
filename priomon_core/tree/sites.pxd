# Cython type declarations for sites.py.

cimport cython

from priomon_core.tree.links cimport Link
from priomon_core.tree.neighbours cimport Neighbours

cdef int FAR_FACTOR, MAX_NEAR_PEERS, MIN_SAMPLES, ANSWER_TIMEOUT_PERIODS
cdef int ATTEMPT_PERIODS, CONFIRM_PERIODS, MAX_PAUSE_PERIODS
cdef int QUICK_DIVISOR
cdef long long FAR_MARGIN_NS, NEVER

cdef class Sites:
    cdef Neighbours _neighbours
    cdef dict _asked_at, _overdue, _near
    cdef set _asked_twice
    cdef long long _period, _max_near_round_trip, _longest_round_trip, _samples, _rounds, _attempt_at, _pause
    cdef long long _parent_round_trip

    # Measuring
    cpdef note_offer(self, object peer, long long now)
    cpdef bint awaits(self, object peer) except -1
    @cython.locals(round_trip=cython.longlong, near=dict)
    cpdef long long time_answer(self, object peer, long long now) except -1
    @cython.locals(parent=Link)
    cpdef bint needs_samples(self) except -1
    @cython.locals(asked_at=cython.longlong)
    cpdef forget_unanswered(self, long long now)
    cdef _update_site(self)
    cpdef bint is_far(self, long long round_trip) except -1
    cpdef bint is_nearer(self, long long round_trip) except -1
    cpdef bint is_quick(self, long long round_trip) except -1
    cpdef bint is_near(self, long long round_trip) except -1
    @cython.locals(candidates=list, round_trip=cython.longlong)
    cpdef list near_candidates(self)

    # Gateways
    cpdef restart(self)
    @cython.locals(neighbours=Neighbours, parent=Link, duration=cython.longlong, elapsed=cython.longlong)
    cpdef list peers_to_ask(self, long long now)
