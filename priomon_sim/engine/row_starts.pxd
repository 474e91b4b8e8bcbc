# Cython declarations for engine/row_starts.py.

cimport cython

from priomon_sim.network.rng cimport child_state

cdef double draw_share(unsigned long long key) except -1

cdef class RowStarts:
    cdef long long _length, _phase, _sample_every, _alarm_every, _sampled_at, _followed
    cdef bint _is_end_guessed
    cdef object _starts, _crossings
    cdef list _checks
    cpdef note_sample(self, long long now)
    cpdef expect_sample(self, long long now, long long due)
    cdef long long _find_row(self, long long time) except? -1
    @cython.locals(row=cython.longlong)
    cdef _extend_on_grid(self, long long until)
    @cython.locals(row=cython.longlong)
    cdef _begin_by(self, long long time)
    @cython.locals(begin=cython.longlong, since=cython.longlong)
    cdef _draw_gap(self, long long end)
    @cython.locals(laps=cython.longlong, row=cython.longlong)
    cdef long long _count_crossings(self, long long until) except -1
    @cython.locals(before=cython.longlong, last=cython.longlong, row=cython.longlong, share=double, spacing=double)
    cdef _draw_rows(self, long long begin, long long end)
