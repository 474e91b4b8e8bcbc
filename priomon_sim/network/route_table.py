"""The best paths through an underlay, for the simulator and for the lab's agents.

A path's *cost* is the sum of its edges' median latencies, and then its number of hops. Both are
packed into one integer, so that every hop costs something, and equal paths compare as equal.
"""

import math
from collections.abc import Iterable, Mapping, Sequence, Set
from functools import cached_property
from itertools import chain, pairwise

import numpy as np
from numpy.typing import NDArray
lazy import networkx as nx

from priomon_sim.network.conditions import LinkModel
from priomon_sim.network.links import UNREACHABLE
from priomon_sim.network.rng import delay_quantile
from priomon_sim.network.topology import Edge, adjacency_arrays, distances, list_edges

NO_PATH = 1 << 61  # a cost; the sum of three still fits into 64 bits
SEARCH_CELLS = 1 << 17  # the costs that one batch of a search works on, sized for the CPU cache

Integers = NDArray[np.int64]
type Costs = NDArray[np.integer]


class RouteTable:
    """The routes of a graph whose directed edges have the `default` model or one of `overrides`.

    `is_tree` says that no pair has a choice of routes, and `follows_latencies` that the latencies
    decide among them.
    """

    def __init__(
        self,
        neighbours: Sequence[Sequence[int]],
        default: LinkModel,
        overrides: Mapping[Edge, LinkModel],
    ) -> None:
        self.neighbours = neighbours
        nodes = len(neighbours)
        self.starts, self.others = adjacency_arrays(neighbours)
        self.is_tree = len(self.others) == 2 * (nodes - 1) and (
            UNREACHABLE not in distances(np.zeros(1, np.int64), self.starts, self.others)
        )
        self._weights: dict[Edge, int] = {}  # empty if each hop costs 1
        if overrides and not self.is_tree:
            edges = [(a, b) for a, row in enumerate(neighbours) for b in row]
            latencies = [overrides.get(edge, default).latency for edge in edges]
            medians = {each: delay_quantile((*map(float, each),), 0.5) for each in {*latencies}}
            if len({*medians.values()}) > 1:
                # The unit is 1 ns, unless the latencies are so long that costs could overflow.
                unit = math.ceil(2 * max(medians.values()) * nodes**2 / NO_PATH)
                weights = (medians[each] // unit * nodes + 1 for each in latencies)
                self._weights = dict(zip(edges, weights, strict=True))
        self.follows_latencies = bool(self._weights)
        self.no_path = NO_PATH if self._weights else UNREACHABLE

    @cached_property
    def _costs(self) -> Costs:
        """The cost to each target (row) from each node (column), while no edge has failed."""
        return self.search(np.arange(len(self.neighbours)), self.starts, self.others, self.weights)

    @cached_property
    def weights(self) -> Integers:
        """The cost of the edge from each of `others` to the node in whose row it is."""
        return np.array([self._weights[b, a] for a, b in self._weights], np.int64)

    def search(self, roots: Integers, starts: Integers, others: Integers, costs: Integers) -> Costs:
        """Return the costs to the `roots`, over some of the edges."""
        if self._weights:
            return _find_costs(roots, starts, others, costs)
        return distances(roots, starts, others)

    def cost(self, source: int, target: int) -> int:
        """Return the cost of the usual route. Only comparisons of such costs have a meaning."""
        return self._costs.item(target, source)

    def hops(self, source: int, target: int) -> int:
        """Return the number of edges of the usual route, or `UNREACHABLE`."""
        cost = self._costs.item(target, source)
        return UNREACHABLE if cost == self.no_path else cost % len(self.neighbours)

    def may_cross(self, nodes: Set[int], source: int, target: int) -> bool:
        """Return whether one of `nodes` is on a best path between two nodes, or at its end."""
        cost = self.cost
        return any(cost(source, via) + cost(via, target) == cost(source, target) for via in nodes)

    def may_use(self, edges: Set[Edge], source: int, target: int) -> bool:
        """Return whether one of `edges` is on a best path between two nodes."""
        cost, weight = self.cost, self._weights.get
        return any(
            cost(source, a) + weight((a, b), 1) + cost(b, target) == cost(source, target)
            for a, b in edges
        )

    def find_path(
        self,
        node: int,
        target: int,
        draw: int,
        costs: Costs | None = None,
        failed: Set[Edge] = frozenset(),
    ) -> list[int]:
        """Return the nodes of the usual route, or of one with these `costs` to the target.

        There must be a path. The random number `draw` chooses among equally good ones.
        """
        cost_from = (self._costs[target] if costs is None else costs).item
        weight, nodes = self._weights.get, len(self.neighbours)
        path = [node]
        while (left := cost_from(node)) % nodes > 1:
            nearer = [
                other
                for other in self.neighbours[node]
                if (rest := cost_from(other)) < left
                and rest + weight((node, other), 1) == left
                and (node, other) not in failed
            ]
            node = nearer[draw % len(nearer)]
            path.append(node)
        return [*path, target] if left else path

    def list_edges_at(self, nodes: Iterable[int]) -> list[Edge]:
        """Return the edges from and to some nodes."""
        return [edge for a in nodes for b in self.neighbours[a] for edge in ((a, b), (b, a))]

    def without(self, failed: Sequence[Iterable[Edge]]) -> Detours:
        """Return the routes while some groups of directed edges have failed."""
        return Detours(self, failed)


class Detours:
    """The routes while some edges have failed. They are searched only as packets need them."""

    def __init__(self, table: RouteTable, failed: Sequence[Iterable[Edge]]) -> None:
        self._table = table
        self._groups = failed
        self._costs: dict[int, Costs] = {}  # by target

    def is_broken(self, path: Sequence[int]) -> bool:
        """Return whether a path has an edge that has failed."""
        return bool(self._failed) and not self._failed.isdisjoint(pairwise(path))

    def find_path(self, node: int, target: int, draw: int) -> list[int]:
        """Return the best remaining path, or else the usual one, on which packets are lost."""
        table = self._table
        usual = table.find_path(node, target, draw)
        if table.is_tree or not self.is_broken(usual):
            return usual
        if target not in self._costs:
            self._costs[target] = table.search(np.array([target]), *self._remaining_edges)[0]
        if self._costs[target][node] == table.no_path:
            return usual
        return table.find_path(node, target, draw, self._costs[target], self._failed)

    def separates(self, a: int, b: int) -> bool:
        """Return whether no path remains in at least one direction between two nodes."""
        return self._parts[a] != self._parts[b]

    @cached_property
    def _failed(self) -> frozenset[Edge]:
        return frozenset(chain.from_iterable(self._groups))

    @cached_property
    def _remaining_edges(self) -> tuple[Integers, Integers, Integers]:
        table, nodes = self._table, len(self._table.neighbours)
        heads = np.arange(nodes).repeat(np.diff(table.starts))
        works = ~np.isin(table.others * nodes + heads, [a * nodes + b for a, b in self._failed])
        starts = np.append(0, works.cumsum())[table.starts]
        weights = table.weights[works] if table.follows_latencies else table.weights
        return starts, table.others[works], weights

    @cached_property
    def _parts(self) -> dict[int, int]:
        graph = nx.DiGraph(dict(enumerate(self._table.neighbours)))
        graph.remove_edges_from(self._failed)
        parts = enumerate(nx.strongly_connected_components(graph))
        return {node: number for number, part in parts for node in part}


def _find_costs(roots: Integers, starts: Integers, others: Integers, weights: Integers) -> Integers:
    """Return the lowest cost between each root (row) and each node, on a graph in CSR form.

    This is delta-stepping (Meyer and Sanders, 2003) from many roots at once. networkx's Dijkstra
    takes over ten times as long.
    """
    nodes = len(starts) - 1
    batch_size = max(1, SEARCH_CELLS // max(nodes, len(others) // 16))
    # A wider band of costs takes fewer steps, but visits more nodes twice.
    band = int(6 * weights.mean() * nodes / len(others)) if len(others) else 0
    costs = np.full((len(roots), nodes), NO_PATH)
    for first in range(0, len(roots), batch_size):
        cells = costs[first : first + batch_size].reshape(-1)
        finder = np.empty(len(cells), np.intp)  # which of several entries has reached a cell
        pending = np.arange(0, len(cells), nodes) + roots[first : first + batch_size]
        cells[pending] = 0
        while len(pending):
            known = cells[pending]
            is_near = known <= known.min() + band
            near = pending[is_near]
            node = near % nodes
            edges, counts = list_edges(node, starts)
            reached = (near - node).repeat(counts) + others[edges]
            offers = known[is_near].repeat(counts) + weights[edges]
            better = np.flatnonzero(offers < cells[reached])
            np.minimum.at(cells, reached[better], offers[better])
            pending = np.concatenate([pending[~is_near], reached[better]])
            finder[pending] = order = np.arange(len(pending))
            pending = pending[finder[pending] == order]
    return costs
