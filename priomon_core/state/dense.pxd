# Cython declarations for dense.py.

cimport cython

from priomon_core.state.codes cimport Code, expand_version, version_width
from priomon_core.state.messages cimport Push
from priomon_core.state.table cimport Row, Values
from priomon_core.state.update_log cimport Entries

cdef Code BETWEEN, CHANGED, LEVEL, OLDER, SKIPPED
cdef int DENSE_HEADER_BITS, MAX_AGE_SHIFT, _MAX_SHORT_OLDER

# Sending

@cython.locals(index=int, slot=int, version=int, base=int)
cpdef make_dense(Entries entries, Values values, int slack)

@cython.locals(
    oldest=cython.longlong, newest=cython.longlong, published="long long*", at=cython.longlong,
    index=int, shift=int,
)
cdef _choose_age_unit(Entries entries, Values values)

@cython.locals(published=cython.longlong, half_unit=int, older=cython.longlong)
cpdef long long relative_age(Entries entries, Values values, int slot, int version) noexcept

@cython.locals(cache="int*", at=cython.Py_ssize_t, bits=int)
cdef int _look_up_change_bits(Values values, int slot, int base, int version) except -1

@cython.locals(
    first=cython.Py_ssize_t, changed="int*", one=cython.longlong, mask=cython.longlong, bits=int,
    metric=int,
)
cdef int _count_change_bits(Values values, int slot, int base, int version) except -1

@cython.locals(bits=cython.longlong, end=int)
cpdef Entries take_dense_part(Entries entries, int begin, long long budget)

# Receiving

cpdef long long expand_entry(long long truncated, long long steps, int slack, int own) noexcept

@cython.locals(entries=Entries, unreadable=Push)
cpdef Push as_decoded(Push push, Row own, long long roster_checksum)

@cython.locals(index=int, version=int, base=int, mine=int)
cdef bint _can_expand_entries(Entries entries, Row own) noexcept

@cython.locals(slot=cython.Py_ssize_t, version=int)
cpdef bint can_expand_selection(Row selected, Row own) except -1
