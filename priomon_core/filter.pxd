# Cython declarations for filter.py.

cimport cython

from priomon_core.helpers.arrays cimport logarithm, round_nearest

cdef long long NEVER, ABSENT, MAX_DELAY_NS, MISSING_GRACE_NS, SECOND, _NO_LEVEL
cdef int LARGE_CHANGE_BOUNDS, STEPS_PER_BOUND
cdef double inf

cdef class Filter:
    cpdef bint worth(self, double position, double held, long long now) except -1

cdef class Bounded(Filter):
    cpdef bint worth(self, double position, double held, long long now) except -1

cdef class Weighted(Filter):
    cdef public bint may_delay
    cdef double _held
    cdef long long _turned_at, _sampled_at
    cdef int _direction
    @cython.locals(remaining=cython.double, may_wait=cython.bint)
    cpdef bint worth(self, double position, double held, long long now) except -1

cdef class PluginFilter(Filter):
    cdef bint is_urgent
    cdef object counter, _inner, _name
    cpdef bint worth(self, double position, double held, long long now) except -1

cdef class MetricRule:
    cdef readonly object metric, filter
    cdef readonly Filter shared
    cdef readonly double alarm, lasting_error, jump
    cdef readonly long long silence, alarm_level
    cdef double _divisor, _floor, _max_position
    @cython.locals(position=cython.double)
    cpdef double locate(self, double value) except? -1

cdef class MetricGate:
    cdef MetricRule rule
    cdef Filter _filter
    cdef PluginFilter _plugin
    cdef bint is_urgent
    cdef double position, _phase, _summed_error
    cdef public long long held, published, filtered, missing, missing_since
    cdef long long _republish_at, _early_republish_at, _published_at, _summed_until
    @cython.locals(level=cython.longlong, silence=cython.longlong)
    cdef long long level(self, double value, long long now, bint early) except? -1
    @cython.locals(has_value=cython.bint, is_worth=cython.bint, held=cython.double)
    cdef bint _should_publish(self, double value, long long now, bint early) except -1
    cdef bint crosses(self, double value) except -1
    cdef bint has_moved(self, double value) except -1
    cdef overrule_filter(self, long long now)
    @cython.locals(error=cython.double)
    cdef bint _has_error_lasted(self, long long now) except -1
    cdef long long _absent_level(self, long long now, bint is_expected) except? -1

cdef class Publisher:
    cdef readonly tuple gates
    @cython.locals(gate=MetricGate, index=cython.Py_ssize_t)
    cpdef list select(self, object values, long long now, bint early=*)
    @cython.locals(gate=MetricGate, index=cython.Py_ssize_t)
    cpdef list add_mark(self, list changes)
