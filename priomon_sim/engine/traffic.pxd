# Cython declarations for engine/traffic.py.

cimport cython

from priomon_core.state.table cimport LongRow, Row

cdef int TRACE_BUFFER_WORDS, LOG_BUFFER_ROWS

cdef class Traffic:
    cdef readonly list budgets
    cdef readonly long long streams
    cdef LongRow _sent, _received, _datagrams, _frames, _trace
    cdef object _trace_buffer, _hash
    cdef int _trace_length
    cpdef count_datagram(self, int node, long long size)
    cpdef count_stream(self)
    cpdef count_received(self, int node, long long size)
    cpdef trace_delivery(self, long long now, long long source, long long target, long long size)
    cdef _hash_trace_buffer(self)

cdef class DeliveryLog:
    cdef object _consume, _buffer
    cdef Row _tracks, _held
    cdef LongRow _cells
    cdef int _count
    @cython.locals(first=cython.Py_ssize_t, track=cython.Py_ssize_t, offset=cython.Py_ssize_t)
    cdef record(self, long long now, int observer, int source, Row versions, Row marks)
