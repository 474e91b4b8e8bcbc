# Inline C helpers for compiled modules. arrays.py documents them, and has the Python versions.

from cpython.buffer cimport (
    PyBUF_ANY_CONTIGUOUS, PyBUF_WRITABLE, PyBuffer_Release, PyObject_GetBuffer,
)
from cpython.list cimport PyList_GET_ITEM
from cpython.mem cimport PyMem_Calloc, PyMem_Free, PyMem_Malloc
from libc.math cimport exp, llrint, log
from libc.string cimport memcpy

ctypedef long long wide

cdef inline double logarithm(double number) noexcept:
    return log(number)

cdef inline double exponential(double number) noexcept:
    return exp(number)

cdef inline wide truncate(double number) noexcept:
    return <wide>number

cdef inline wide round_nearest(double number) noexcept:
    return llrint(number)

cdef inline tuple as_tuple(object record):
    if isinstance(record, tuple):
        return <tuple>record
    return tuple(record)

cdef extern from *:
    int __builtin_ctzll(unsigned long long bits) noexcept
    int __builtin_clzll(unsigned long long bits) noexcept
    void __builtin_prefetch(const void* address) noexcept

cdef inline void prefetch_item(list items, Py_ssize_t index) noexcept:
    __builtin_prefetch(PyList_GET_ITEM(items, index))

cdef inline int bit_length(wide number) noexcept:
    return 64 - __builtin_clzll(number)

cdef inline int lowest_set_bit(wide bits) noexcept:
    return __builtin_ctzll(bits)

cdef inline int count_nonzero(int* cells, Py_ssize_t begin, Py_ssize_t end) noexcept:
    cdef int count = 0
    cdef Py_ssize_t i
    for i in range(begin, end):
        count += cells[i] > 0
    return count

cdef inline Py_ssize_t first_above(int* cells, Py_ssize_t count, wide number) noexcept:
    cdef Py_ssize_t low = 0, high = count, middle
    while low < high:
        middle = (low + high) >> 1
        if cells[middle] > number:
            high = middle
        else:
            low = middle + 1
    return low

cdef inline void* memory_of(object memory) except NULL:
    cdef Py_buffer view
    PyObject_GetBuffer(memory, &view, PyBUF_ANY_CONTIGUOUS | PyBUF_WRITABLE)
    cdef void* start = view.buf
    PyBuffer_Release(&view)  # the row keeps the array alive, and it is never resized
    return start

cdef inline void* zeros(Py_ssize_t length, Py_ssize_t size) except NULL:
    cdef void* cells = PyMem_Calloc(length + 1, size)  # so that a row of length 0 has memory too
    if cells == NULL:
        raise MemoryError()
    return cells

cdef inline int* alloc_ints(Py_ssize_t length) except NULL:
    return <int*>zeros(length, sizeof(int))

cdef inline int* alloc_uninitialized(Py_ssize_t length) except NULL:
    cdef void* cells = PyMem_Malloc((length + 1) * sizeof(int))
    if cells == NULL:
        raise MemoryError()
    return <int*>cells

cdef inline wide* alloc_longs(Py_ssize_t length) except NULL:
    return <wide*>zeros(length, sizeof(wide))

cdef inline int* view_ints(object memory) except NULL:
    return <int*>memory_of(memory)

cdef inline wide* view_longs(object memory) except NULL:
    return <wide*>memory_of(memory)

cdef inline int* view_from(int* cells, Py_ssize_t start) noexcept:
    return cells + start

cdef inline void copy_ints(
    int* cells, Py_ssize_t start, Py_ssize_t count, int* to, Py_ssize_t at
) noexcept:
    memcpy(to + at, cells + start, count * sizeof(int))

cdef inline void copy_longs(
    wide* cells, Py_ssize_t start, Py_ssize_t count, wide* to, Py_ssize_t at
) noexcept:
    memcpy(to + at, cells + start, count * sizeof(wide))

cdef inline void free_cells(void* cells) noexcept:
    PyMem_Free(cells)
