# Types for tree.py, once it is compiled.

cimport cython

from priomon_core.links cimport Flow, Heartbeat, Link
from priomon_core.messages cimport Delta, Digest, Message, Pulse, Push, Selection, Summary
from priomon_core.pace cimport Allowance, Haste, Retry
from priomon_core.repair cimport Repair
from priomon_core.replica cimport Replica
from priomon_core.strategy cimport Strategy
from priomon_core.news cimport Audience, has_alarm
from priomon_core.table cimport Row, varint_size

cdef int KEEP_UP, WARY, HURRIES, ALARMS, EXPLORE, TRICKLE, COMPARISON, PRUNES, FEWEST, HASTE, REST, EXPIRY, FULL, MOST_MISSING, _LOW, _CRITICAL
cdef long long NEVER, NO_LIMIT

cdef class Paces

cdef class Tree(Strategy):
    cdef readonly dict links
    cdef Repair _repair
    cdef Flow _flow
    cdef Heartbeat _heart
    cdef Paces _paces
    cdef Link _parent
    cdef long long _period, _step
    cdef Haste _hurries, _alarms
    cdef bint _alarmed
    cdef int _next_link
    cdef long long _changed_at, _grew_at, _hurried_at, _beaten, _spoke_at, _pause, _seek_at, _useful
    cdef bint _urgent
    @cython.locals(period=cython.longlong, parent=Link, link=Link, turn=cython.longlong, is_idle=bint, is_wary=bint)
    cdef _schedule(self, long long now)
    @cython.locals(link=Link, known=int, is_new=bint)
    cpdef receive(self, Message message, object source, long long now)
    @cython.locals(link=Link)
    cpdef round(self, object peers, long long now)
    @cython.locals(link=Link)
    cpdef flush(self, long long now)
    cdef _keep_time(self)
    cdef _drop(self, Link link)
    cdef _prune(self, Link link)
    cdef _tell_urgent(self, long long now)
    @cython.locals(link=Link)
    cdef Link _link(self, object peer, long long key, long long now, long long got=*)
    cdef Link _admit(self, Push push, object peer, Link known, long long now)
    cdef _begin(self, Link link, long long now)
    cdef _refuse(self, object peer, long long got=*)
    cdef long long _round_trip(self) except -1
    cdef bint _is_learning(self, long long now) except -1
    cdef bint _may_introduce(self, long long now) except -1
    cdef _heed_alarm(self, Push push)
    cdef _compare(self, Message message, object source, Link link, long long now)
    @cython.locals(firm=bint)
    cdef _seek(self, object peers, bint compares=*)
    cdef bint _is_lonely(self, long long now) except -1
    @cython.locals(link=Link, links=int)
    cdef int _free(self) except? -1
    @cython.locals(own=Pulse)
    cdef Pulse _offer(self, long long root)
    @cython.locals(silence=cython.longlong, period=cython.longlong, busy=bint, usual=int)
    cdef _tend(self, Link link, long long now)
    @cython.locals(silence=cython.longlong, unheard=bint, late=bint)
    cdef _tend_apart(self, Link link, long long now)
    @cython.locals(theirs=Pulse, own=Pulse, link=Link)
    cdef _weigh(self, Summary message, object peer, long long now)
    cdef bint _is_better(self, Pulse theirs, long long sender, long long now) except -1
    @cython.locals(own=Pulse)
    cdef _hear(self, Pulse pulse, Link link, long long now)
    @cython.locals(former=Link)
    cdef _adopt(self, Link link, bint keep, long long now)
    @cython.locals(readable=bint, gaps=Row, useful=cython.longlong, pulse=Pulse, latest=bint, asks=bint, has_news=bint, is_served=bint)
    cdef _take(self, Push push, object peer, Link link, long long now)
    cdef Audience _alone(self, Link link)
    cdef bint _positional(self, Link link) except -1
    @cython.locals(children=Audience, link=Link, acked=cython.longlong, count=int, keyed=bint)
    cdef list _pending(self, int worst, long long now)
    @cython.locals(flow=Flow, link=Link)
    cdef _tell_children(self, list parts, bint always, long long now)
    @cython.locals(flow=Flow, audience=Audience, critical=list, parts=list, pushes=list, push=Push, keyed=bint, may_hurry=bint)
    cdef _tell_apart(self, Link link, bint due, long long now, bint always=*)
    @cython.locals(link=Link)
    cdef _tell_alarms(self, long long now)
    @cython.locals(flow=Flow, link=Link, parts=list, usual=int, silent=bint)
    cdef _tell_parent(self, int worst, long long now)
    @cython.locals(missing=cython.longlong, patience=cython.longlong, push=Push, rare=bint, is_wary=bint, is_late=bint, is_lost=bint)
    cdef _tell(self, Link link, list pushes, bint always, long long now)
    cdef _dispatch(self, Push push, Link link, bint beats=*)
    @cython.locals(i=int, begin=int)
    cdef _repeat_missing(self, Link link, long long got, long long missing, long long now)
    @cython.locals(audience=Audience, parts=list, pushes=list, push=Push)
    cdef _repeat(self, Link link, long long after, long long upto, long long now)
    @cython.locals(got=cython.longlong)
    cdef _answer(self, Push push, Link link, bint asks, long long now)

cdef class Paces:
    cdef readonly long long own
    cdef readonly bint is_leaf
    cdef Replica _replica
    cdef long long _period
    cdef long long _checksum
    cdef Retry _seeking
    cdef Allowance _alarms
    cpdef bint renew(self, dict links) except -1
    cpdef begin(self, Link link)
    cpdef end(self, Link link)
    cdef long long _of(self, long long key) except -1
    cdef bint may_seek(self, long long now) except -1
    cpdef bint is_due(self, Link link, long long now) except -1
    @cython.locals(own=cython.Py_ssize_t, version=int)
    cpdef bint is_alarm(self, long long now) except -1
