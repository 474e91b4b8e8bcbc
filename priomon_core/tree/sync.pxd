# Cython type declarations for sync.py.

cimport cython

from priomon_core.state.messages cimport Delta, Digest, Message, Selection, Summary
from priomon_core.repair cimport Repair
from priomon_core.tree.links cimport Link
from priomon_core.tree.neighbours cimport Neighbours
from priomon_core.tree.window cimport StartWindow

cdef class Replies:
    cdef list deltas
    cdef int requests, digests, selections

@cython.locals(repair=Repair, nearest=Link, start=cython.Py_ssize_t, index=int, replies=Replies, sent=list)
cpdef receive_comparison(Neighbours neighbours, Message message, object source, Link link, long long now)
@cython.locals(repair=Repair, start=cython.Py_ssize_t)
cdef _answer_greeting(Neighbours neighbours, Digest greeting, object source, long long now)
@cython.locals(kept=list, reply=Message)
cdef list _fit_window(list replies, StartWindow window, long long now)
@cython.locals(parent=Link)
cpdef bint must_sync_with_parent(Neighbours neighbours) except -1
@cython.locals(is_digest=bint)
cdef _advance(Neighbours neighbours, Link link, Message message, Replies replies)
cdef _secure_metered_replies(Neighbours neighbours, Link link, Replies replies, long long now)
