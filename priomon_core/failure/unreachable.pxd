# Cython declarations for unreachable.py.

from priomon_core.failure.liveness cimport Membership

cdef class Unreachable:
    cdef Membership _membership
