# Types for repair.py, once it is compiled.

cimport cython

from priomon_core cimport table
from priomon_core.messages cimport Buckets, Delta, Digest, Message, Pulse, Selection, Summary, new_delta
from priomon_core.replica cimport Replica
from priomon_core.strategy cimport Strategy
from priomon_core.table cimport Row, Values, answer_digest, zero_row, digest_end, serve_requests, copy_versions, uninitialized_row, varint_size

cdef int KEY_BYTES, DIGEST_HEADER_BYTES, DELTA_HEADER_BYTES, INTERVAL_BYTES, COUNT_BYTES, MAX_SLACK_BYTES, ORIGINS_PER_BUCKET, DIGEST_ENTRY_BYTES, LULL_ROUNDS

cdef class Scuttlebutt(Strategy):
    cdef long long _limit, _settling, _turn, _stable_rounds, _skipped_rounds, _shed_count
    cdef object _partners
    cdef Py_ssize_t _cursor
    cdef (int, long long) _stable_roster
    cdef bint _shrank, is_shared
    @cython.locals(known=int, checksum=cython.longlong)
    cpdef watch_roster(self)
    cpdef bint is_stable(self) except -1
    @cython.locals(digest=Digest)
    cpdef send_digest(self, object peers)
    @cython.locals(replica=Replica, whole=bint, row=Row, known=int, size=cython.longlong)
    cdef Digest _digest(self, Py_ssize_t start, Py_ssize_t count, bint positional)
    @cython.locals(replica=Replica, start=cython.Py_ssize_t, count=cython.Py_ssize_t, theirs=Row, whole=bint, row=Row, mine=Digest, news=int, introductions=int, requests=int, size=int)
    cdef _answer(self, Digest digest, object source, long long now)
    @cython.locals(replica=Replica, start=cython.Py_ssize_t, count=cython.Py_ssize_t, row=Row, news=int, introductions=int, size=int)
    cdef _take(self, Delta delta, object source, long long now)
    @cython.locals(uniform=tuple, changes=int, excess=int, introductions=int, news=int, requests=int)
    cpdef send(self, Delta draft, object peer, long long now)
    @cython.locals(values=Values, budget=cython.longlong, begin=cython.Py_ssize_t, end=cython.Py_ssize_t, size=cython.longlong, introductions=int, news=int, requests=int, row=Row, since=Row)
    cdef list _cut(self, Delta draft)
    cdef list _parts(self, Digest digest)
    cdef _shed(self, Delta draft, long long now)

@cython.locals(counts=int)
cdef int _delta_header(int introductions, int news, int requests)

cdef class Repair(Scuttlebutt):
    cdef public bint firm
    cdef bint _fetches
    cdef public long long every
    cdef long long _quiet, _rounds, _seen
    cdef Transfer _transfer
    @cython.locals(seen=cython.longlong)
    cpdef bint due(self, bint alone) except -1
    cpdef fetch(self, int came, long long now)
    @cython.locals(published=int)
    cpdef long long changes(self) except -1
    cpdef compare(self, object peer, bint firm, Pulse pulse=*, bint asks=*)
    cpdef exchange(self, object peer)
    @cython.locals(bits=int)
    cdef _send_buckets(self, object peer)
    cdef Row _sums(self, int bits)
    @cython.locals(bits=int)
    cdef _select(self, Buckets theirs, object peer)
    cdef _match(self, Selection selection, object peer, long long now)
    @cython.locals(own=cython.longlong)
    cdef _compare(self, Summary summary, object source)

cdef class Transfer:
    cdef readonly object peer
    cdef readonly long long key
    cdef readonly int portion
    cdef Replica _replica
    cdef long long _period, _patience, _asked_at, _came_at, _due
    cdef dict lacking
    cpdef list next(self, int came, long long now)
