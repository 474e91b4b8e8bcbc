# Cython declarations for network/links.py.

cimport cython

from priomon_core.state.table cimport LongRow
from priomon_sim.network.rng cimport child_state, path_delay, datagram_delay, uniform

cdef long long _HASH_MULTIPLIER

@cython.locals(low=cython.longlong)
cpdef long long link_id(long long source, long long target) noexcept

cdef class MessageCounter:
    cdef LongRow _table
    cdef readonly long long total
    cdef Py_ssize_t _used
    @cython.locals(entry=cython.Py_ssize_t, number=cython.longlong)
    cpdef long long next_number(self, long long link) except -1
    @cython.locals(table="long long*", mask=cython.longlong, entry=cython.longlong)
    cdef Py_ssize_t _find_entry(self, long long link) except -1
    @cython.locals(old=LongRow, offset=cython.Py_ssize_t, entry=cython.Py_ssize_t)
    cdef _grow(self)

cdef class Links:
    cdef readonly dict lost
    cdef readonly bint is_simple, limited
    cdef bint _per_cable
    cdef unsigned long long _seed
    cdef object _default, _hops, _nat_groups, _neighbours
    cdef tuple _latency
    cdef double _loss
    cdef dict _overrides, _lines, _cuts, _changes, _last_outbound, _burst_schedules, _busy_until, _dropped_bytes
    cdef MessageCounter _sent
    cpdef long long next_number(self, long long source, long long target) except -1
    @cython.locals(link=cython.longlong, delay=cython.longlong)
    cpdef long long simple_delay(self, long long source, long long target, long long number) except -2
    @cython.locals(number=cython.longlong, delay=cython.longlong)
    cpdef tuple arrivals(self, long long source, long long target, long long size, long long now)
    @cython.locals(departure=cython.longlong, delay=cython.longlong, hops=int, first_hop=int, state=cython.ulonglong, link=cython.longlong, at_source=cython.bint, is_lost=cython.bint)
    cpdef tuple cross(self, long long source, long long target, long long number, long long position, long long size, long long now)
