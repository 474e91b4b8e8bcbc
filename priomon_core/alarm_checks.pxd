# Cython declarations for alarm_checks.py.

cimport cython

from priomon_core.filter cimport MetricGate

cdef class AlarmChecks:
    cdef readonly list indexes
    cdef readonly dict published
    cdef readonly bint needs_reconciling
    cdef tuple _gates
    cdef dict _recovered_at, _previous, _replaced, _since_crossing
    cpdef note_sample(self)
    @cython.locals(gate=MetricGate)
    cpdef list select(self, object readings, long long now)
    cdef object _choose_value(self, MetricGate gate, object index, object mean)
    cdef bint _admit(self, MetricGate gate, object index, double value, long long now) except -1
    @cython.locals(gate=MetricGate)
    cpdef list reconcile(self, object sample, object readings)
