# Cython type declarations for tree.py.

cimport cython

from priomon_core.data_budget cimport Backoff, RateLimit, TokenBucket
from priomon_core.links cimport Flow, Heartbeat, Link
from priomon_core.messages cimport Delta, Digest, Message, Pulse, Push, Selection, Summary
from priomon_core.repair cimport Repair
from priomon_core.replica cimport Replica
from priomon_core.strategy cimport Strategy
from priomon_core.table cimport Row, varint_size
from priomon_core.update_log cimport PeerGroup, has_alarm

cdef int KEEPALIVE_PERIODS, LINK_TIMEOUT_PERIODS, LOSSY_PERIODS, EXPLORE_PERIODS, IDLE_PULSE_PERIODS
cdef int MAX_EARLY_SENDS, MAX_ALARM_SENDS, MAX_TRICKLE_ORIGINS, COMPARISON_ROUND_TRIPS, PRUNE_COPIES
cdef int MIN_LINKS, FIRST_SEARCH_DIVISOR, NO_FREE_LINK_HOPS, MAX_MISSING, _LOW, _CRITICAL
cdef long long NEVER, NO_LIMIT

cdef class LinkIntervals

cdef class Tree(Strategy):
    cdef readonly dict links
    cdef Repair _repair
    cdef Flow _flow
    cdef Heartbeat _heartbeat
    cdef LinkIntervals _intervals
    cdef Link _parent
    cdef RateLimit _early_sends, _alarm_sends
    cdef int _next_link_index
    cdef long long _period, _ack_timeout, _parent_changed_at, _search_at, _search_pause
    cdef long long _flush_at, _flushed_at, _changes_at_pulse, _useful_at_sample
    cdef long long _grew_at, _introduced_at, _report_loss_at
    cdef bint _has_unsent_alarm, _has_throttles, _is_near_slow_line, _is_blocked, _is_slow_minority

    # The Strategy interface
    @cython.locals(link=Link)
    cpdef round(self, object peers, long long now)
    @cython.locals(link=Link, is_overdue=bint)
    cpdef flush(self, long long now)
    @cython.locals(link=Link, known=int, new_origins=int)
    cpdef receive(self, Message message, object source, long long now)

    # Timing
    @cython.locals(period=cython.longlong, parent=Link, min_pause=cython.longlong, turn=cython.longlong)
    cdef _schedule(self, long long now)
    @cython.locals(parent=Link)
    cdef bint _must_sync_with_parent(self) except -1
    @cython.locals(parent=Link, link=Link, is_leaf=bint)
    cdef bint _has_lossy_link(self, long long now) except -1
    cdef long long _round_trip(self) except -1
    cdef bint _is_learning(self, long long now) except -1
    cdef bint _try_introduce(self, long long now) except -1
    cdef bint _has_critical_metric(self) except -1

    # Comparisons
    @cython.locals(nearest=Link)
    cdef _receive_comparison(self, Message message, object source, Link link, long long now)
    @cython.locals(is_digest=bint)
    cdef _advance_sync(self, Message message, Link link)
    cdef bint _shares_roster(self, Link link) except -1

    # Slow lines
    @cython.locals(link=Link)
    cdef _serve_throttled_links(self, long long now)
    @cython.locals(group=PeerGroup, is_parent=bint, has_pulse=bint, is_quiet=bint, is_overdue=bint, is_due=bint)
    cdef _push_throttled(self, Link link, long long now)

    # The shape of the tree
    @cython.locals(was_root=bint, parts=list, changes=cython.longlong)
    cdef _pulse_if_root(self, long long now)
    @cython.locals(is_exploring=bint)
    cdef _search(self, object partners, long long now)
    @cython.locals(link=Link, children=list)
    cdef _prune_surplus(self)
    @cython.locals(firm=bint)
    cdef _offer_to(self, object peers, bint compares=*)
    cdef bint _needs_parent(self, long long now) except -1
    cdef bint _counts_toward_degree(self, Link link) except -1
    @cython.locals(link=Link, used=int, degree=cython.longlong)
    cdef int _free_links(self) except? -1
    @cython.locals(own=Pulse)
    cdef Pulse _offered_pulse(self, long long peer_root)
    @cython.locals(is_parent=bint, silence=cython.longlong, timeout=cython.longlong, usual_periods=int)
    cdef _maintain(self, Link link, long long now)
    @cython.locals(silence=cython.longlong, is_unacked=bint, is_silent=bint, has_work=bint)
    cdef _maintain_metered(self, Link link, long long now)
    @cython.locals(interval=cython.longlong)
    cdef _set_pulse_period(self)
    @cython.locals(offered=Pulse, own=Pulse, link=Link, is_better=bint, is_newer=bint)
    cdef _receive_offer(self, Summary message, object peer, long long now)
    cdef bint _try_search_early(self, long long now) except -1
    cdef bint _is_better(self, Pulse offered, long long sender, long long now) except -1
    @cython.locals(own=Pulse, is_same_root=bint)
    cdef _receive_pulse(self, Pulse pulse, Link link, long long now)
    @cython.locals(old_parent=Link)
    cdef _set_parent(self, Link link, bint is_new_root, long long now)
    @cython.locals(link=Link)
    cdef Link _add_link(self, object peer, long long key, long long now, long long expected=*)
    cdef _send_begin(self, Link link, long long now)
    cdef _prune(self, Link link)
    cdef _send_prune(self, object peer, long long expected=*)
    cdef _drop(self, Link link)

    # Receiving pushes
    @cython.locals(is_readable=bint, useful_before=cython.longlong, pulse_before=Pulse, gaps=Row, index=int, is_latest=bint)
    cdef _receive_push(self, Push push, object peer, Link link, long long now)
    @cython.locals(is_complete=bint)
    cdef _forward(self, Push push, Link link, bint is_latest, long long now)
    cdef _receive_prune(self, Link link, long long now)
    cdef _receive_begin(self, Push push, Link link)
    cdef Link _accept_graft(self, Push push, object peer, Link old, long long now)
    @cython.locals(is_poll=bint, wants_ack=bint, sends_ack=bint, acked=cython.longlong)
    cdef _acknowledge(self, Push push, Link link, long long now)

    # Sending pushes
    cdef PeerGroup _private_group(self, Link link)
    @cython.locals(acked=cython.longlong, has_children=bint, keyed=bint, link=Link, children=PeerGroup)
    cdef list _pending_for_children(self, int lowest, long long now)
    @cython.locals(flow=Flow, link=Link, is_due=bint)
    cdef _push_to_children(self, list parts, bint has_pulse, long long now)
    @cython.locals(flow=Flow, link=Link, parts=list, usual_periods=int, needs_keepalive=bint)
    cdef _push_to_parent(self, int lowest, long long now)
    @cython.locals(flow=Flow, group=PeerGroup, may_alarm=bint, keyed=bint, critical=list, parts=list, pushes=list, last=Push)
    cdef _push_metered(self, Link link, bint is_due, long long now, bint always=*)
    @cython.locals(link=Link)
    cdef _push_metered_alarms(self, long long now)
    cdef _push_critical(self, long long now)
    @cython.locals(is_lossy=bint, round_trip=cython.longlong, missing=cython.longlong, retry_pause=cython.longlong, needs_ack=bint, push=Push, is_last=bint)
    cdef _push(self, Link link, list pushes, bint always, long long now)
    @cython.locals(is_child=bint, pulse=Pulse)
    cdef _send(self, Push push, Link link, bint with_pulse=*)
    @cython.locals(run_start=int, bit=int)
    cdef _retransmit_missing(self, Link link, long long acked, long long missing, long long now)
    @cython.locals(group=PeerGroup, keyed=bint, parts=list, pushes=list, push=Push)
    cdef _retransmit(self, Link link, long long after, long long upto, long long now)

@cython.locals(count=int)
cdef int _count_messages(list outbox, tuple kinds) except -1

cdef class LinkIntervals:
    cdef readonly long long own
    cdef readonly bint is_leaf
    cdef Replica _replica
    cdef long long _period, _roster_checksum
    cdef Backoff _search_backoff
    cdef TokenBucket _alarms
    cpdef bint refresh(self, dict links) except -1
    cpdef add_link(self, Link link)
    cpdef remove_link(self, Link link)
    cdef long long _interval_of(self, long long key) except -1
    cdef bint may_search(self, long long now) except -1
    cpdef bint is_due(self, Link link, long long now) except -1
    @cython.locals(own=cython.Py_ssize_t, version=int)
    cpdef bint is_alarm(self, long long now) except -1
