# Cython declarations for traffic_ledger.py.

cimport cython

from priomon_core.state.messages cimport Delta, Push, Summary
from priomon_core.state.table cimport LongRow, Values
from priomon_core.state.update_log cimport Entries, is_critical_entry

cdef int _ROUTINE, _CRITICAL, _ACK, _TREE, _COMPARING, _REPAIR, _DETECTION, _MAX_PURPOSES

@cython.final
cdef class TrafficLedger:
    cdef readonly list labels
    cdef int _groups
    cdef LongRow _counts
    cdef dict _by_kind
    @cython.locals(delta=Delta)
    cpdef int classify(self, object message, Values values) except -1
    @cython.locals(fields=tuple)
    cpdef int classify_content(self, object content) except -1
    cdef int _look_up(self, object kind) except -1
    @cython.locals(first=cython.Py_ssize_t)
    cpdef void add(self, int group, int purpose, long long messages, long long size, long long headers) noexcept
    @cython.locals(cells="long long*", group=int, purpose=int, first=cython.Py_ssize_t)
    cpdef dict totals(self)

@cython.locals(entries=Entries, index=int)
cdef int _classify_push(Push push, Values values) except -1

cdef int _classify_summary(Summary summary) except -1
