# Types for network/links.py, once it is compiled.

cimport cython

from priomon_core.table cimport LongRow
from priomon_sim.network.rng cimport child_state, path_delay, datagram_delay, uniform

cdef long long _SPREAD

cdef class MessageCounter:
    cdef LongRow _table
    cdef readonly long long total
    cdef Py_ssize_t _used
    @cython.locals(place=cython.Py_ssize_t, number=cython.longlong)
    cpdef long long next_number(self, long long link) except -1
    @cython.locals(table="long long*", last=cython.longlong, place=cython.longlong)
    cdef Py_ssize_t _place(self, long long link) except -1
    @cython.locals(former=LongRow, at=cython.Py_ssize_t, place=cython.Py_ssize_t)
    cdef _grow(self)

cdef class Links:
    cdef readonly dict lost
    cdef readonly bint limited
    cdef bint _simple, _per_cable
    cdef unsigned long long _seed
    cdef object _default, _hops, _homes, _neighbours
    cdef tuple _row
    cdef double _loss
    cdef dict _overrides, _lines, _cuts, _changes, _called, _spells, _free, _refused
    cdef MessageCounter _sent
    cpdef long long next_number(self, long long source, long long target) except -1
    @cython.locals(link=cython.longlong, number=cython.longlong, taken=cython.longlong)
    cpdef tuple arrivals(self, long long source, long long target, long long size, long long now)
    @cython.locals(leave=cython.longlong, taken=cython.longlong, hops=int, first=int, state=cython.ulonglong)
    cpdef tuple cross(self, long long source, long long target, long long number, long long place, long long size, long long now)
