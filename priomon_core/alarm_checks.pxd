# Cython declarations for alarm_checks.py.

cimport cython

from priomon_core.filter cimport MetricGate

cdef class AlarmChecks:
    cdef readonly list indexes
    cdef long long _second_ends
    cdef tuple _gates
    cdef dict _recovered_at, _samples_left
    @cython.locals(index=cython.Py_ssize_t, gate=MetricGate, ends_second=bint, crosses=bint, is_due=bint, is_admitted=bint)
    cpdef list select(self, object readings, long long now)
    @cython.locals(gate=MetricGate)
    cpdef bint is_calm(self, object readings) except -1
    cdef bint _locate(self, MetricGate gate, double value) except -1
    cdef bint _admit(self, MetricGate gate, object index, long long now) except -1
    @cython.locals(gate=MetricGate)
    cpdef list reconcile(self, object sample, object readings)
    @cython.locals(gate=MetricGate)
    cpdef note_sample(self, object sample, long long now)
