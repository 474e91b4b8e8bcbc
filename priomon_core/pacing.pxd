# Cython type declarations for pacing.py.

cimport cython

cdef long long FREE_SENDS, _STEPS_PER_WINDOW

cdef class Pacer:
    cdef long long _window, _window_ends, _sends, _pause_ends
    @cython.locals(pause=cython.longlong)
    cpdef long long acquire(self, long long now) except -1
