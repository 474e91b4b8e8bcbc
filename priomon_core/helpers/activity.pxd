# Cython declarations for activity.py.

cdef class Activity:
    cdef public bint is_active
