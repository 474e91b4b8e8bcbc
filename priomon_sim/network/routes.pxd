# Cython declarations for network/routes.py.

cimport cython

from priomon_sim.network.rng cimport child_state, link_id

cdef class Hop:
    cdef readonly long long line, position
    cdef readonly object line_model, model
    cdef readonly tuple ends
    cdef readonly int index, count
    cdef readonly bint is_cut

cdef class Routes:
    cdef readonly bint is_uniform, has_exceptions, limited
    cdef bint _has_bandwidth
    cdef unsigned long long _state
    cdef object _default, _overrides, _lines, _paths, _regions, _hops, _table, _detours
    cdef list _planned
    cdef dict _faults, _cached_hops, _cached_paths, _cached_models
    cpdef int distance(self, long long source, long long target) except -1
    cpdef line_model(self, long long line)
    cpdef Hop next_hop(self, long long source, long long target, long long position)
    @cython.locals(hop=Hop)
    cdef Hop _direct_hop(self, long long source, long long target)
    cdef bint _has_own_queue(self, tuple pair, object usual) except -1
    @cython.locals(hop=Hop)
    cdef Hop _underlay_hop(self, long long source, long long target, long long position)
    cdef _apply_faults(self, object model, tuple edge)
    cpdef bint is_cut(self, tuple edge) except -1
