# Cython declarations for engine/clock.py.

cimport cython

from priomon_core.helpers.arrays cimport prefetch_item
from priomon_core.state.table cimport LongRow

cdef class Scheduled:
    cdef public long long at, number
    cpdef fire(self, long long now)

cdef class Call(Scheduled):
    cdef object callback

cdef class EventQueue:
    cdef public long long now, events
    cdef long long _number, _until, _before
    cdef Py_ssize_t _count
    cdef LongRow _heap, _free_indexes
    cdef list _events
    cdef object _fifo
    cdef Scheduled _front
    cdef long long _fifo_until
    cpdef long long next_number(self) except -1
    cdef _grow(self)
    @cython.locals(heap="long long*", i=cython.Py_ssize_t, parent=cython.Py_ssize_t, count=cython.Py_ssize_t, index=cython.Py_ssize_t, number=cython.longlong)
    cpdef put(self, Scheduled scheduled, long long at)
    cpdef append(self, Scheduled scheduled, long long at)
    @cython.locals(front=Scheduled, at=cython.longlong, number=cython.longlong)
    cdef bint _is_fifo_next(self) noexcept
    @cython.locals(events=list, scheduled=Scheduled)
    cpdef list due_by(self, long long until)
    @cython.locals(child=cython.Py_ssize_t)
    cdef _collect(self, Py_ssize_t entry, long long until, list events)
    cpdef Scheduled first(self)
    @cython.locals(heap="long long*", first=Scheduled, at=cython.longlong, number=cython.longlong, last_index=cython.longlong, time=cython.longlong, earliest=cython.longlong, index=cython.Py_ssize_t, count=cython.Py_ssize_t, i=cython.Py_ssize_t, child=cython.Py_ssize_t, least=cython.Py_ssize_t, sibling=cython.Py_ssize_t)
    cdef Scheduled _pop(self)
    @cython.locals(first=Scheduled, at=cython.longlong, number=cython.longlong)
    cpdef run(self, long long until, long long before)
    cpdef stop_before(self, long long until, long long before)
