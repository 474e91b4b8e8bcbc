# Cython type declarations for repair.py.

cimport cython

from priomon_core.state cimport table
from priomon_core.state.messages cimport Buckets, Delta, Digest, Message, Selection, Summary, new_delta
from priomon_core.state.replica cimport Replica
from priomon_core.strategy cimport Strategy
from priomon_core.state.table cimport Row, Values, answer_digest, copy_versions, digest_end, serve_requests
from priomon_core.state.table cimport uninitialized_row, varint_size, zero_row

cdef int KEY_BYTES, DIGEST_HEADER_BYTES, DELTA_HEADER_BYTES, INTERVAL_BYTES, COUNT_BYTES
cdef int MAX_SLACK_BYTES, ORIGINS_PER_BUCKET, DIGEST_ENTRY_BYTES, LULL_ROUNDS

cdef class Scuttlebutt(Strategy):
    cdef long long _limit, _settling, _shed_start, _shed_count, _stable_rounds, _skipped_rounds
    cdef object _partners
    cdef Py_ssize_t _cursor
    cdef (int, long long) _stable_roster
    cdef bint _has_shrunk, _core_shares_roster
    @cython.locals(known=int, checksum=cython.longlong)
    cpdef watch_roster(self)
    cpdef bint is_stable(self) except -1
    @cython.locals(positional=bint, digest=Digest)
    cpdef send_digest(self, object peers)
    @cython.locals(replica=Replica, is_whole=bint, row=Row, versions=Row, known=int, size=cython.longlong)
    cdef Digest _build_digest(self, Py_ssize_t start, Py_ssize_t count, bint positional)
    cdef list _split_digest(self, Digest digest)
    @cython.locals(replica=Replica, start=cython.Py_ssize_t, count=cython.Py_ssize_t, theirs=Row, is_whole=bint, row=Row, key=cython.longlong, newer=int, updates=int, introductions=int, requests=int, size=int)
    cdef _answer_digest(self, Digest digest, object source, long long now)
    @cython.locals(replica=Replica, start=cython.Py_ssize_t, count=cython.Py_ssize_t, row=Row, newer=int, updates=int, introductions=int, size=int)
    cdef _receive_delta(self, Delta delta, object source, long long now)
    @cython.locals(uniform=tuple, update_bytes=int, introduction_bytes=int)
    cpdef send(self, Delta draft, object peer, long long now)
    @cython.locals(values=Values, budget=cython.longlong, begin=cython.Py_ssize_t, end=cython.Py_ssize_t, count=cython.Py_ssize_t, size=cython.longlong, introductions=int, updates=int, requests=int, row=Row, since=Row)
    cdef list _split_delta(self, Delta draft)
    cdef _shed(self, Delta draft, long long budget, long long ageing, long long now)

@cython.locals(size=int)
cdef int _delta_header(int introductions, int updates, int requests)

cdef class Repair(Scuttlebutt):
    cdef public bint forced
    cdef public long long every
    cdef bint _is_fetching
    cdef long long _quiet_rounds, _rounds_since_forced, _changes_last_round
    cdef Transfer _transfer
    @cython.locals(changes=cython.longlong, interval=cython.longlong)
    cpdef bint due(self, bint alone) except -1
    @cython.locals(published=int)
    cpdef long long changes(self) except -1
    cpdef compare(self, object peer, bint forced)
    cpdef exchange(self, object peer)
    cpdef fetch(self, int came, long long now)
    cdef _answer_summary(self, Summary summary, object source)
    cdef bint _is_lull(self) except -1
    @cython.locals(bits=int)
    cdef _send_buckets(self, object peer)
    cdef Row _bucket_hashes(self, int bits)
    @cython.locals(bits=int)
    cdef _send_selection(self, Buckets theirs, object peer)
    cdef _answer_selection(self, Selection selection, object peer, long long now)

cdef class Transfer:
    cdef readonly object peer
    cdef readonly long long key
    cdef readonly int portion
    cdef Replica _replica
    cdef long long _period, _retry_timeout, _asked_at, _progress_at, _awaited
    cdef dict lacking
    cpdef list next(self, int came, long long now)
    @cython.locals(asked_at=cython.longlong)
    cdef list _request_batch(self, long long now)
