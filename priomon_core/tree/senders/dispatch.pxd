# Cython type declarations for dispatch.py.

cimport cython

from priomon_core.tree.links cimport Link
from priomon_core.tree.senders.metered cimport MeteredSender
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.senders.base cimport Sender
from priomon_core.tree.senders.shared cimport SharedSender
from priomon_core.tree.senders.throttled cimport ThrottledSender

cdef long long NEVER

cdef class Senders:
    cdef SharedSender shared
    cdef MeteredSender metered
    cdef ThrottledSender throttled
    cdef Neighbours _neighbours
    cdef Sender of(self, Link link)
    @cython.locals(parent=Link)
    cdef push_to_parent(self, int lowest, long long now)
    cdef push_to_children(self, int lowest, bint has_pulse, long long now)
    @cython.locals(neighbours=Neighbours, link=Link)
    cdef push_parts(self, list parts, bint has_pulse, long long now)
    @cython.locals(link=Link, is_overdue=bint)
    cdef retransmit_overdue(self, long long now)
    @cython.locals(link=Link, earliest=cython.longlong)
    cdef long long next_ack_timeout(self, long long now) except -1
