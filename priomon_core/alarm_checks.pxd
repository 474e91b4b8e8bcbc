# Cython declarations for alarm_checks.py.

cimport cython

from priomon_core.filter cimport MetricGate

cdef class AlarmChecks:
    cdef readonly list indexes
    cdef readonly set published
    cdef tuple _gates
    cdef dict _recovered_at
    @cython.locals(gate=MetricGate)
    cpdef list select(self, object readings, long long now)
    cdef bint _admit(self, MetricGate gate, object index, double value, long long now) except -1
    @cython.locals(gate=MetricGate)
    cpdef list reconcile(self, object sample, object readings)
