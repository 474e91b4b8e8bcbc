# Cython type declarations for throttled.py.

cimport cython

from priomon_core.state.messages cimport Pulse, Push
from priomon_core.tree.links cimport Link
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.senders.base cimport Sender
from priomon_core.state.update_log cimport PeerGroup

cdef class ThrottledSender(Sender):
    cdef bint has_links
    cdef object _congestion
    @cython.locals(links=dict, link=Link)
    cdef share_rate(self, long long now)
    @cython.locals(neighbours=Neighbours)
    cdef set_throttle(self, Link link, long long now)
    cdef long long next_tick(self, long long now) except -1
    @cython.locals(link=Link)
    cdef serve(self, long long now)
    cdef push_up(self, Link link, int lowest, long long now)
    cdef push_down(self, Link link, list parts, bint has_pulse, long long now)
    cdef acknowledge(self, Push push, Link link, long long now)
    @cython.locals(neighbours=Neighbours)
    cdef bint maintain(self, Link link, long long now) except -1
    cdef bint _try_copy(self, Link link, long long now) except -1
    cdef retransmit(self, Link link, long long after, long long upto, long long now)
    @cython.locals(pulse=Pulse)
    cdef Pulse _pulse(self)
    @cython.locals(neighbours=Neighbours, log=PeerGroup, is_parent=bint, has_pulse=bint, is_quiet=bint, is_overdue=bint, is_due=bint)
    cdef _push_if_idle(self, Link link, long long now)
