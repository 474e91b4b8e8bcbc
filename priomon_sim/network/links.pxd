# Cython declarations for network/links.py.

cimport cython

from priomon_core.state.table cimport LongRow
from priomon_sim.network.rng cimport child_state, path_delay, datagram_delay, link_id, uniform
from priomon_sim.network.routes cimport Hop, Routes

cdef long long _HASH_MULTIPLIER, _MTU

cdef double _datagram_loss(double packet_loss, long long size) except -1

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
    cdef public object routers
    cdef readonly dict lost
    cdef readonly object queued_time
    cdef readonly object resent_time
    cdef readonly bint is_simple, is_direct, limited
    cdef readonly Routes routes
    cdef bint _is_flat
    cdef unsigned long long _seed
    cdef object _default, _nat_groups, _regions
    cdef tuple _latency
    cdef double _loss
    cdef dict _cuts, _last_outbound, _burst_schedules, _lines, _dropped_bytes
    cdef MessageCounter _sent, _packets
    cpdef long long next_number(self, long long source, long long target) except -1
    @cython.locals(link=cython.longlong, loss=cython.double, delay=cython.longlong)
    cpdef long long simple_delay(self, long long source, long long target, long long number, long long size) except -2
    @cython.locals(number=cython.longlong, delay=cython.longlong)
    cpdef tuple arrivals(self, long long source, long long target, long long size, long long now)
    @cython.locals(hop=Hop, departure=cython.longlong, delays=tuple)
    cpdef tuple cross(self, long long source, long long target, long long number, long long position, long long size, long long now)
    cpdef unsigned long long random_state(self, long long source, long long target, long long number) noexcept
    cpdef bint admit(self, Hop hop, long long size, long long now) except -1
    cpdef long long transmit(self, Hop hop, long long size, long long now) except -1
    @cython.locals(loss=cython.double, delay=cython.longlong)
    cpdef tuple draw_delays(self, Hop hop, unsigned long long state, long long size, long long departure)
