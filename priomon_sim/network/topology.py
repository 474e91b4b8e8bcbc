"""Graphs of nodes 0 to n-1: reading them from files, their distances, and a place for every node in
a picture.

`scenario/topology.py` generates them.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.errors import PriomonError
from priomon_sim.network.links import UNREACHABLE

LANDMARKS = 50
# Pairs of nodes whose forces are computed at once: as many as fit the processor's caches.
FORCE_BLOCK_PAIRS = 16_384
MAX_SEARCH_BYTES = 1 << 26  # bytes that a search from many roots at once may take
MAX_CIRCLE_NODES = 200  # nodes of which more do not fit a circle

Positions = NDArray[np.float64]  # x and y of every node
Edge = tuple[int, int]


@dataclass(frozen=True, slots=True)
class OtherNodes(Sequence[int]):
    """All `nodes` but one, without a list of them: for each of 10,000 nodes it would take 80 kB."""

    nodes: int
    node: int

    def __len__(self) -> int:
        return self.nodes - 1

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return [*self][index]
        at = range(self.nodes - 1)[index]
        return at + (at >= self.node)

    def __iter__(self) -> Iterator[int]:
        return chain(range(self.node), range(self.node + 1, self.nodes))


@dataclass(frozen=True, slots=True)
class Graph:
    """The neighbours of every node, in ascending order, and their places if they have some, as in a
    grid or on a circle.
    """

    neighbours: Sequence[Sequence[int]]
    positions: Positions | None = None
    names: Sequence[str] | None = None  # of a user's graph
    # Latency (ns), loss and bandwidth (B/s), by direction.
    conditions: Mapping[Edge, Mapping[str, float]] = field(default_factory=dict)
    # In a directed graph, the neighbours that each node can send to.
    successors: Sequence[Sequence[int]] | None = None
    notes: Sequence[str] = ()  # what was ignored in a user's graph

    @staticmethod
    def from_edges(nodes: int, edges: Iterable[Edge], places: Positions | None = None) -> Graph:
        """The graph with these links, each given at least once."""
        neighbours: list[set[int]] = [set() for _ in range(nodes)]
        for a, b in edges:
            neighbours[a].add(b)
            neighbours[b].add(a)
        return Graph([sorted(row) for row in neighbours], places)

    @property
    def edge_count(self) -> int:
        """The number of edges."""
        return sum(map(len, self.neighbours)) // 2

    def edges(self) -> Iterator[Edge]:
        """Every pair of neighbours once, but none of a large complete graph: they would fill stores
        and hide the nodes in pictures.
        """
        nodes = len(self.neighbours)
        if nodes <= MAX_CIRCLE_NODES or self.edge_count < nodes * (nodes - 1) // 2:
            yield from (
                (node, other)
                for node, row in enumerate(self.neighbours)
                for other in row
                if node < other
            )


class TopologyError(PriomonError, ValueError):
    """A graph cannot be read from its file or cannot carry the run."""


def check_connected(graph: Graph, allow: bool) -> None:
    """Raises `TopologyError` if the graph falls into parts, unless that is allowed."""
    rows = graph.successors or graph.neighbours
    # Some node is linked to all others.
    if allow or (graph.successors is None and max(map(len, rows)) == len(rows) - 1):
        return

    import networkx as nx

    parts = [
        sorted(part) for part in nx.strongly_connected_components(nx.DiGraph(dict(enumerate(rows))))
    ]
    if len(parts) < 2:
        return
    members = min(parts, key=len)
    shown = ", ".join(map(str, members[:8])) + (", ..." if len(members) > 8 else "")
    raise TopologyError(
        f"the topology falls into {len(parts)} parts, one of them only "
        f"node{'s' if len(members) > 1 else ''} {shown}; "
        "add links, take another seed, or set topology.allow_disconnected: true"
    )


def hop_counts(graph: Graph) -> NDArray[np.uint16]:
    """The lengths of all shortest paths, uint16 [nodes, nodes]; `UNREACHABLE` where there is none."""
    return np.asarray(distances(np.arange(len(graph.neighbours)), *_links(graph)))


def layout(graph: Graph, seed: int) -> list[tuple[float, float]]:
    """A place for every node in a picture, within -1 to 1: the graph's own places, else what forces
    make of it.
    """
    places = _spread(graph, seed) if graph.positions is None else graph.positions
    places = places - (places.max(axis=0) + places.min(axis=0)) / 2
    places /= max(float(np.abs(places).max()), 1e-9)
    return [(float(x), float(y)) for x, y in places]


def read_graph(path: Path, nodes: int, attributes: Mapping[str, str] | None = None) -> Graph:
    """Return the topology in an edge list, GML or GraphML file.

    See `import_graph` for `attributes`. Raises `TopologyError`.
    """
    from priomon_sim.scenario.graph_files import read_graph_file  # these two import this module
    from priomon_sim.scenario.graph_import import import_graph

    return import_graph(read_graph_file(path), nodes, str(path), attributes)


def _links(graph: Graph) -> tuple[NDArray[np.int64], NDArray[np.int64]]:
    """The graph as two rows: the neighbours of node i are targets[starts[i]:starts[i + 1]]."""
    lists = graph.neighbours
    return np.cumsum([0, *map(len, lists)]), np.fromiter(
        (target for row in lists for target in row), np.int64
    )


def distances(
    roots: NDArray[np.int64], starts: NDArray[np.int64], targets: NDArray[np.int64]
) -> NDArray[np.uint16]:
    """The lengths of the shortest paths from each root to all nodes, by breadth-first search from
    many roots at once.
    """
    at_once = max(1, MAX_SEARCH_BYTES // max(1, len(targets)))
    far = np.full((len(roots), len(starts) - 1), UNREACHABLE, dtype=np.uint16)
    linked = np.diff(starts) > 0
    for first in range(0, len(roots), at_once):
        part = far[first : first + at_once]
        frontier = np.zeros(part.shape, bool)
        frontier[np.arange(len(part)), roots[first : first + at_once]] = True
        step = 0
        while frontier.any():
            part[frontier] = step
            step += 1
            beside = np.zeros(part.shape, bool)
            if linked.any():
                beside[:, linked] = np.logical_or.reduceat(
                    frontier[:, targets], starts[:-1][linked], axis=1
                )
            frontier = beside & (part == UNREACHABLE)
    return far


def circle_layout(nodes: int) -> Positions:
    """Places on a circle."""
    turn = 2 * np.pi * np.arange(nodes) / nodes
    return np.column_stack((np.sin(turn), np.cos(turn)))


def disc_layout(nodes: int) -> Positions:
    """Places in a disc, as seeds lie in a sunflower."""
    turn, reach = np.arange(nodes) * np.pi * (3 - math.sqrt(5)), np.sqrt(np.arange(nodes) + 0.5)
    return np.column_stack((reach * np.sin(turn), reach * np.cos(turn)))


def distance_layout(graph: Graph) -> Positions:
    """Places in a disc, the nearer to its middle the fewer hops from node 0: a picture for graphs
    that look alike from all sides.
    """
    places = disc_layout(len(graph.neighbours))
    places[np.argsort(distances(np.zeros(1, np.int64), *_links(graph))[0], kind="stable")] = (
        places.copy()
    )
    return places


def _spread(graph: Graph, seed: int) -> Positions:
    """Places whose distances resemble the path lengths, then evened out by forces.

    The start is the landmark scaling of Brandes and Pich (2007), which keeps a lattice a lattice;
    the forces are those of Fruchterman and Reingold (1991), for as many rounds as take about a
    second.
    """
    generator = np.random.default_rng(seed)
    nodes = len(graph.neighbours)
    links = _links(graph)
    far = distances(generator.permutation(nodes)[:LANDMARKS], *links).T.astype(np.float64)
    far[far == UNREACHABLE] = 1.5 * far[far != UNREACHABLE].max()
    centred = far**2
    centred -= centred.mean(axis=0) + centred.mean(axis=1, keepdims=True) - centred.mean()
    places = centred @ np.linalg.eigh(centred.T @ centred)[1][:, -2:]
    # An eigenvector has no sign of its own.
    places *= np.where(places[np.abs(places).argmax(axis=0), [0, 1]] < 0, -1.0, 1.0)
    places /= max(float(np.abs(places).max()), 1e-9)
    # Forces cannot part nodes in one place.
    places += 0.01 * generator.standard_normal(places.shape)
    return _evened(places, *links, min(100, 100_000_000 // (nodes**2 + len(links[1]))))


def _evened(
    places: NDArray[np.float64], starts: NDArray[np.int64], targets: NDArray[np.int64], rounds: int
) -> NDArray[np.float64]:
    """`places`, float64 [nodes, 2], after `rounds` of linked nodes attracting and all nodes
    repelling each other.

    In numpy, not compiled: forces magnify a difference in the last bit, and places shall be the
    same on every machine.
    """
    nodes = len(places)
    ideal = 2.0 / math.sqrt(nodes)
    sources = np.repeat(np.arange(nodes), np.diff(starts))
    height = max(1, FORCE_BLOCK_PAIRS // nodes)
    x, y = places.T.copy()
    for turn in range(rounds):
        longest = 0.2 * (1.0 - turn / rounds)
        right, up = x[targets] - x[sources], y[targets] - y[sources]
        pull = np.hypot(right, up) / ideal
        moves_x, moves_y = (
            np.bincount(sources, right * pull, nodes),
            np.bincount(sources, up * pull, nodes),
        )
        for first in range(0, nodes, height):
            block = slice(first, first + height)
            right, up = x[block, None] - x, y[block, None] - y
            push = ideal * ideal / np.maximum(right * right + up * up, 1e-9)
            moves_x[block] += (right * push).sum(axis=1)
            moves_y[block] += (up * push).sum(axis=1)
        length = np.maximum(np.hypot(moves_x, moves_y), 1e-9)
        step = np.minimum(length, longest) / length
        x += moves_x * step
        y += moves_y * step
    return np.column_stack((x, y))
