# Cython type declarations for metered.py.

cimport cython

from priomon_core.state.messages cimport Push
from priomon_core.tree.intervals cimport LinkIntervals
from priomon_core.tree.links cimport Flow, Link
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.senders.base cimport Sender
from priomon_core.state.update_log cimport Entries, PeerGroup

cdef int LINK_TIMEOUT_PERIODS, _LOW, _CRITICAL
cdef long long NEVER

cdef class MeteredSender(Sender):
    cdef push_up(self, Link link, int lowest, long long now)
    @cython.locals(intervals=LinkIntervals, is_due=bint)
    cdef push_down(self, Link link, list parts, bint has_pulse, long long now)
    @cython.locals(link=Link)
    cdef push_alarms(self, long long now)
    @cython.locals(is_poll=bint)
    cdef acknowledge(self, Push push, Link link, long long now)
    @cython.locals(silence=cython.longlong, is_unacked=bint, is_silent=bint, has_work=bint)
    cdef bint maintain(self, Link link, long long now) except -1
    @cython.locals(neighbours=Neighbours, flow=Flow, log=PeerGroup, is_urgent=bint, keyed=bint, parts=list, turn=cython.longlong, pushes=list, last=Push)
    cdef _push_updates(self, Link link, bint is_due, bint always, long long now)
    cdef retransmit(self, Link link, long long after, long long upto, long long now)
    cdef bint _try_copy(self, Link link, long long now) except -1
    @cython.locals(log=PeerGroup, critical=Entries, index=int)
    cdef bint _try_urgent_push(self, Link link, long long now) except -1
