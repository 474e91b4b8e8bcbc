# Cython declarations for engine/prefetch.py. Prefetching an invalid address is harmless.

cimport cython

from priomon_core.node cimport GossipNode
from priomon_core.state.messages cimport Push
from priomon_core.tree.strategy cimport Tree

cdef extern from *:
    ctypedef struct PyDictObject:
        void* ma_keys
    void __builtin_prefetch(const void* address) noexcept

cdef enum:
    LINE_BYTES = 64
    MAX_ARRAY_LINES = 64  # the CPU notices by itself that the rest is read in order

cdef int MANY_ENTRIES

cdef inline void load_lines(const void* start, Py_ssize_t lines) noexcept:
    cdef Py_ssize_t line
    for line in range(lines):
        __builtin_prefetch(<char*>start + LINE_BYTES * line)

cdef inline void load(object instance, int lines) noexcept:
    load_lines(<void*>instance, lines)

cdef inline void load_table(dict mapping) noexcept:
    load_lines((<PyDictObject*>mapping).ma_keys, 4)

cdef inline void load_cells(int* cells, Py_ssize_t count) noexcept:
    load_lines(cells, min(4 * count // LINE_BYTES + 1, MAX_ARRAY_LINES))

@cython.locals(node=GossipNode, trees=list)
cpdef prefetch_nodes(list nodes)
@cython.locals(tree=Tree)
cdef _prefetch_trees(list trees)
@cython.locals(push=Push, node=GossipNode, index=cython.Py_ssize_t)
cpdef prefetch_messages(list messages, list recipients)
