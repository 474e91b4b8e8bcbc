"""Finds the next hop of a packet, and the conditions that currently apply to that hop.

In an overlay, a packet crosses its source's uplink and its target's downlink, or a queue that
belongs to its link alone. In an underlay, it follows route_table.py, and each edge has a queue.

A packet's *position* is the node that it has reached, or one of two places between nodes: `~target`
is in front of the target's downlink, and `~source` is behind an end-to-end rule in an underlay.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Set
from dataclasses import replace
from itertools import pairwise
from operator import attrgetter
from typing import TYPE_CHECKING, NamedTuple

from priomon_sim.network.conditions import (
    CABLE,
    IDEAL_LINK,
    QUEUE_KEYS,
    LinkChange,
    LinkModel,
    Loss,
    RegionMap,
    line_ends,
)
from priomon_sim.network.lines import LineChange
from priomon_sim.network.rng import ROUTES, child_state, link_id

if TYPE_CHECKING:  # most agents of the lab need no numpy
    from priomon_sim.network.route_table import Detours, RouteTable

MAX_CACHED_HOPS = 100_000
BANDWIDTH_KEY = frozenset({"bandwidth"})

_queue_settings = attrgetter(*QUEUE_KEYS)

Pair = tuple[int, int]  # a source and a target


class ActiveFault(NamedTuple):
    """A change to all links of `nodes`, and to the directed `edges`. None cuts the edges."""

    nodes: Set[int]
    edges: Set[Pair]
    change: LinkChange | None

    def affects(self, edge: Pair) -> bool:
        """Return whether the fault applies to a link or an edge."""
        return edge[0] in self.nodes or edge[1] in self.nodes or edge in self.edges


class Hop:
    """One step of a route: a transmit queue, followed by latency and loss.

    Attributes:
        line, line_model: The ID of the transmit queue, and its bandwidth and size.
        model: The conditions behind the queue.
        ends: The two nodes whose loss bursts apply.
        position: The packet's position after the step.
        index, count: The edges of the path that the step covers. They select its random numbers.
        is_cut: Whether the edge has failed.
    """

    def __init__(
        self, line: int, line_model: LinkModel, model: LinkModel, ends: Pair, position: int
    ) -> None:
        self.line = line
        self.line_model = line_model
        self.model = model
        self.ends = ends
        self.position = position
        self.index = 0
        self.count = 1
        self.is_cut = False


class Routes:
    """The conditions of all links, with the active faults on top. `Links` describes the arguments.

    `is_uniform` is true while all links have the default conditions, and `has_exceptions` while
    some differ from those of their regions. `limited` is as in `Links`.
    """

    def __init__(
        self,
        seed: int,
        default: LinkModel,
        overrides: Mapping[Pair, LinkModel],
        lines: Mapping[int, LinkModel],
        paths: Mapping[Pair, LinkChange],
        regions: RegionMap | None,
        hops: Callable[[int, int], int] | None,
        table: RouteTable | None,
    ) -> None:
        self._state = child_state(seed, ROUTES)
        self._default = default
        self._overrides = overrides
        self._lines = lines
        self._paths = paths
        self._regions = regions
        self._hops = hops
        self._table = table
        self._detours: Detours | None = None  # for the active faults, once a packet needs them
        self._has_bandwidth = any(
            model.bandwidth for model in (default, *lines.values(), *overrides.values())
        )
        self._faults: dict[int, ActiveFault] = {}
        self._planned: list[tuple[int, int, ActiveFault | None]] = []
        self._cached_hops: dict[tuple[int, int, int], Hop] = {}
        self._cached_paths: dict[Pair, list[int]] = {}
        self._cached_models: dict[tuple[int, int], tuple[LinkModel, LinkModel]] = {}
        self._refresh()

    def add_fault(self, number: int, fault: ActiveFault) -> None:
        """Apply a fault on top of the active ones."""
        self._faults[number] = fault
        self._refresh()

    def remove_fault(self, number: int) -> None:
        """End a fault. The others stay in effect."""
        del self._faults[number]
        self._refresh()

    def list_faults(self) -> list[int]:
        """Return the IDs of the faults that are in effect."""
        return list(self._faults)

    def plan_fault(self, at: int, number: int, fault: ActiveFault | None) -> None:
        """Announce that a fault starts at the time `at` (ns), or ends if `fault` is None."""
        self._planned.append((at, number, fault))

    def planned_changes(self, line: int) -> list[LineChange]:
        """Return the changes that the announced faults make to a transmit queue."""
        ends = line_ends(line)
        if ends in self._paths:
            return []
        usual = self._usual_model(ends) if line >= CABLE else self._lines.get(line, self._default)
        active: dict[int, LinkChange | None] = {}
        changes = []
        for at, number, fault in self._planned:
            if number in active:
                del active[number]
            elif fault and fault.affects(ends):
                active[number] = fault.change
            else:
                continue
            model = usual
            for change in filter(None, active.values()):
                model = change.apply(model)
            changes.append(LineChange(at, model.bandwidth, None in active.values()))
        return changes

    def _refresh(self) -> None:
        self._detours = None
        self._cached_hops.clear()
        self._cached_paths.clear()
        self._cached_models.clear()
        self.has_exceptions = bool(self._overrides or self._lines or self._paths or self._faults)
        self.is_uniform = not (self.has_exceptions or self._regions)
        changes = [fault.change for fault in self._faults.values() if fault.change]
        self.limited = (
            self._has_bandwidth
            or any(change.apply(IDEAL_LINK).bandwidth for change in changes)
            or (self._table is not None and not self.is_uniform)
        )

    def distance(self, source: int, target: int) -> int:
        """Return the number of edges of the usual route between two nodes."""
        return 1 if self._hops is None else self._hops(source, target)

    def link_model(self, source: int, target: int) -> LinkModel:
        """Return the current model of a link in an overlay, or of an edge in an underlay."""
        return self._apply_faults(self._usual_model((source, target)), (source, target))

    def _usual_model(self, pair: Pair) -> LinkModel:
        default = self._default if self._regions is None else self._regions.model(*pair)
        return self._overrides.get(pair, default)

    def line_model(self, line: int) -> LinkModel:
        """Return the current model of an uplink (`node`) or a downlink (`~node`)."""
        node = line if line >= 0 else ~line
        return self._apply_faults(self._lines.get(line, self._default), (node, node))

    def next_hop(self, source: int, target: int, position: int) -> Hop:
        """Return the next step of a packet. There must be a path from `source` to `target`."""
        if position == ~target:
            return Hop(position, self.line_model(position), IDEAL_LINK, (source, target), target)
        if self._table is None or (position == source and not self.limited):
            return self._direct_hop(source, target)
        key = source, target, position
        hop = self._cached_hops.get(key)
        if hop is None:
            if len(self._cached_hops) >= MAX_CACHED_HOPS:
                self._cached_hops.clear()
                self._cached_paths.clear()
            hop = self._cached_hops[key] = self._underlay_hop(source, target, position)
        return hop

    def _direct_hop(self, source: int, target: int) -> Hop:
        """Return the step that takes a packet all the way to the target, or to its downlink."""
        pair = source, target
        usual = self._usual_model(pair)
        model = self._apply_faults(usual, pair)
        if not self.limited or self._has_own_queue(pair, usual):
            hop = Hop(CABLE | link_id(source, target), model, model, pair, target)
        else:
            position = target if self.line_model(~target).bandwidth is None else ~target
            hop = Hop(source, self.line_model(source), model, pair, position)
        hop.count = self.distance(source, target)
        hop.is_cut = self.is_cut(pair)
        return hop

    def _has_own_queue(self, pair: Pair, usual: LinkModel) -> bool:
        keys = QUEUE_KEYS if usual.bandwidth else BANDWIDTH_KEY  # a queue needs a bandwidth
        for _, edges, change in self._faults.values():
            if change and pair in edges and change.keys & keys:
                return True
        if usual.bandwidth is None:
            return self._default.bandwidth is not None
        return _queue_settings(usual) != _queue_settings(self._default)

    def _underlay_hop(self, source: int, target: int, position: int) -> Hop:
        pair = source, target
        if source == target:
            return Hop(source, IDEAL_LINK, IDEAL_LINK, pair, target)
        if pair not in self._cached_paths:
            self._cached_paths[pair] = self._find_path(pair, source)
        path = self._cached_paths[pair]
        if position == source and pair in self._paths:
            model = replace(self._rule_model(pair), duplicate=0.0)
            hop = Hop(CABLE | link_id(source, target), model, model, pair, ~source)
            hop.index = len(path) - 1  # no edge has this index
            return hop

        node = source if position < 0 else position
        ahead = path
        if node not in path or self._find_detours().is_broken(path):
            ahead = self._find_path(pair, node)  # the route may have changed under the packet
        next_node = ahead[ahead.index(node) + 1]
        edge = node, next_node
        model = self._edge_model(pair, edge)
        # The network's default bursts and reordering apply once per packet, and those of an edge
        # apply on that edge. A packet is duplicated at most once, at its last hop.
        default = self._default
        ends = pair if model.loss == default.loss else edge
        if model.loss.apart and model.loss == default.loss and node != source:
            model = replace(model, loss=Loss(model.loss.usual))
        duplicate = self._highest_duplication(pair, path) if next_node == target else 0.0
        reorder = model.reorder
        if next_node != target and (reorder, model.reorder_delay) == (
            default.reorder,
            default.reorder_delay,
        ):
            reorder = 0.0
        if (duplicate, reorder) != (model.duplicate, model.reorder):
            model = replace(model, duplicate=duplicate, reorder=reorder)

        hop = Hop(CABLE | link_id(node, next_node), model, model, ends, next_node)
        hop.index = path.index(node) if node in path else len(path) + len(ahead)
        hop.is_cut = self.is_cut(edge)
        return hop

    def _find_path(self, pair: Pair, node: int) -> list[int]:
        """Return the nodes from `node` to the target. Of equal paths, a pair always takes one."""
        source, target = pair
        draw = child_state(self._state, link_id(source, target))
        return self._find_detours().find_path(node, target, draw)

    def _find_detours(self) -> Detours:
        assert self._table is not None
        if self._detours is None:
            failed: list[Iterable[Pair]] = []
            for nodes, edges, change in self._faults.values():
                if change is None:
                    failed.append(edges)
                elif "loss" in change.keys and change.values.loss.usual == 1:
                    # A later fault may have replaced that loss.
                    changed = [*edges, *self._table.list_edges_at(nodes)]
                    failed.append([e for e in changed if self.link_model(*e).loss.usual == 1])
            self._detours = self._table.without(failed)
        return self._detours

    def _rule_model(self, pair: Pair) -> LinkModel:
        """Return the conditions of the end-to-end rule for a pair."""
        return self._paths[pair].apply(
            replace(IDEAL_LINK, queue=self._default.queue, burst=self._default.burst)
        )

    def _edge_model(self, pair: Pair, edge: Pair) -> LinkModel:
        """Return the conditions of an edge for the traffic of one pair of nodes."""
        model = self._overrides.get(edge, self._default)
        if pair in self._paths:
            # The rule replaces these conditions, but the traffic still shares the edge's queue.
            model = LinkChange(IDEAL_LINK, self._paths[pair].keys - QUEUE_KEYS).apply(model)
        return self._apply_faults(model, edge)

    def _highest_duplication(self, pair: Pair, path: list[int]) -> float:
        if self.is_uniform:
            return self._default.duplicate
        highest = self._rule_model(pair).duplicate if pair in self._paths else 0.0
        for edge in pairwise(path):
            highest = max(highest, self._edge_model(pair, edge).duplicate)
        return highest

    def _apply_faults(self, model: LinkModel, edge: Pair) -> LinkModel:
        for number, fault in self._faults.items():
            if fault.change and fault.affects(edge):
                # Hashing a model would be slow. The entry keeps it alive, so its ID stays unique.
                key = number, id(model)
                if key not in self._cached_models:
                    self._cached_models[key] = model, fault.change.apply(model)
                model = self._cached_models[key][1]
        return model

    def is_cut(self, edge: Pair) -> bool:
        """Return whether a directed edge has failed."""
        for _, edges, change in self._faults.values():  # noqa: SIM110 (a generator is slow)
            if change is None and edge in edges:
                return True
        return False
