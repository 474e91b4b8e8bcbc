# Types for tree.py, once it is compiled.

cimport cython

from priomon_core.links cimport Flow, Heartbeat, Link
from priomon_core.messages cimport Delta, Digest, Message, Pulse, Push, Selection, Summary
from priomon_core.data_budget cimport TokenBucket, RateLimit, Backoff
from priomon_core.repair cimport Repair
from priomon_core.replica cimport Replica
from priomon_core.strategy cimport Strategy
from priomon_core.update_log cimport PeerGroup, has_alarm
from priomon_core.table cimport Row, varint_size

cdef int KEEPALIVE_PERIODS, LOSSY_PERIODS, MAX_EARLY_SENDS, MAX_ALARM_SENDS, EXPLORE_PERIODS, MAX_TRICKLE_ORIGINS, COMPARISON_ROUND_TRIPS, PRUNE_COPIES, MIN_LINKS, FIRST_SEARCH_DIVISOR, IDLE_PULSE_PERIODS, ROOT_TIMEOUT_PERIODS, NO_FREE_LINK_HOPS, MAX_MISSING, _LOW, _CRITICAL
cdef long long NEVER, NO_LIMIT

cdef class LinkIntervals

cdef class Tree(Strategy):
    cdef readonly dict links
    cdef Repair _repair
    cdef Flow _flow
    cdef Heartbeat _heartbeat
    cdef LinkIntervals _paces
    cdef Link _parent
    cdef long long _period, _timeout
    cdef RateLimit _early_sends, _alarms
    cdef bint _owes_alarm, _has_throttles, _is_careful, _is_blocked, _is_slow_minority
    cdef int _next_link
    cdef long long _adopted_at, _grew_at, _introduced_at, _changes_at_pulse, _flushed_at, _search_pause, _search_at, _useful, _flush_at, _trouble_at
    @cython.locals(period=cython.longlong, parent=Link, link=Link, turn=cython.longlong, is_idle=bint, flushes_early=bint)
    cdef _schedule(self, long long now)
    @cython.locals(link=Link, known=int, is_new=bint)
    cpdef receive(self, Message message, object source, long long now)
    @cython.locals(link=Link)
    cpdef round(self, object peers, long long now)
    @cython.locals(link=Link)
    cpdef flush(self, long long now)
    cdef _set_pulse_period(self)
    cdef _drop(self, Link link)
    cdef _prune(self, Link link)
    cdef _push_critical(self, long long now)
    @cython.locals(link=Link)
    cdef Link _add_link(self, object peer, long long key, long long now, long long got=*)
    cdef Link _accept_graft(self, Push push, object peer, Link known, long long now)
    cdef _send_begin(self, Link link, long long now)
    cdef _send_prune(self, object peer, long long got=*)
    cdef long long _round_trip(self) except -1
    cdef bint _is_learning(self, long long now) except -1
    cdef bint _may_introduce(self, long long now) except -1
    @cython.locals(was_root=bint, parts=list, changes=cython.longlong)
    cdef _pulse_if_root(self, long long now)
    cdef _search(self, object partners, long long now)
    @cython.locals(link=Link)
    cdef _prune_surplus(self)
    cdef _receive_prune(self, Link link, long long now)
    cdef _receive_begin(self, Push push, Link link)
    cdef _receive_comparison(self, Message message, object source, Link link, long long now)
    @cython.locals(firm=bint)
    cdef _offer_to(self, object peers, bint compares=*)
    cdef bint _needs_parent(self, long long now) except -1
    @cython.locals(link=Link, links=int)
    cdef int _free_links(self) except? -1
    @cython.locals(own=Pulse)
    cdef Pulse _offered_pulse(self, long long root)
    @cython.locals(silence=cython.longlong, period=cython.longlong, busy=bint, usual=int)
    cdef _maintain(self, Link link, long long now)
    @cython.locals(silence=cython.longlong, unheard=bint, late=bint)
    cdef _maintain_paced(self, Link link, long long now)
    @cython.locals(theirs=Pulse, own=Pulse, link=Link)
    cdef _weigh_offer(self, Summary message, object peer, long long now)
    cdef bint _is_better(self, Pulse theirs, long long sender, long long now) except -1
    @cython.locals(own=Pulse)
    cdef _receive_pulse(self, Pulse pulse, Link link, long long now)
    @cython.locals(former=Link)
    cdef _adopt(self, Link link, bint keep, long long now)
    @cython.locals(readable=bint, gaps=Row, useful=cython.longlong, pulse=Pulse, is_latest=bint, is_complete=bint, has_news=bint)
    cdef _receive_push(self, Push push, object peer, Link link, long long now)
    cdef PeerGroup _sole_audience(self, Link link)
    cdef bint _shares_roster(self, Link link) except -1
    @cython.locals(children=PeerGroup, link=Link, acked=cython.longlong, count=int, keyed=bint)
    cdef list _news_for_children(self, int worst, long long now)
    @cython.locals(flow=Flow, link=Link)
    cdef _push_to_children(self, list parts, bint always, long long now)
    @cython.locals(flow=Flow, audience=PeerGroup, critical=list, parts=list, pushes=list, push=Push, keyed=bint, may_alarm=bint)
    cdef _push_paced(self, Link link, bint due, long long now, bint always=*)
    @cython.locals(link=Link)
    cdef _push_paced_alarms(self, long long now)
    @cython.locals(flow=Flow, link=Link, parts=list, usual=int, silent=bint)
    cdef _push_to_parent(self, int worst, long long now)
    @cython.locals(missing=cython.longlong, patience=cython.longlong, push=Push, rare=bint, is_lossy=bint, is_late=bint, is_lost=bint)
    cdef _push(self, Link link, list pushes, bint always, long long now)
    @cython.locals(pulse=Pulse)
    cdef _send(self, Push push, Link link, bint with_pulse=*)
    @cython.locals(i=int, begin=int)
    cdef _retransmit_missing(self, Link link, long long got, long long missing, long long now)
    @cython.locals(audience=PeerGroup, parts=list, pushes=list, push=Push)
    cdef _retransmit(self, Link link, long long after, long long upto, long long now)
    @cython.locals(got=cython.longlong, is_polled=bint, asks=bint, answers=bint)
    cdef _acknowledge(self, Push push, Link link, long long now)

cdef class LinkIntervals:
    cdef readonly long long own
    cdef readonly bint is_leaf
    cdef Replica _replica
    cdef long long _period
    cdef long long _checksum
    cdef Backoff _seeking
    cdef TokenBucket _alarms
    cpdef bint refresh(self, dict links) except -1
    cpdef add_link(self, Link link)
    cpdef remove_link(self, Link link)
    cdef long long _of(self, long long key) except -1
    cdef bint may_search(self, long long now) except -1
    cpdef bint is_due(self, Link link, long long now) except -1
    @cython.locals(own=cython.Py_ssize_t, version=int)
    cpdef bint is_alarm(self, long long now) except -1
