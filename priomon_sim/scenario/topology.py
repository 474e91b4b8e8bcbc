"""The `topology` of a scenario: who is whose neighbour.

A graph is a function of its kind, parameters and seed.
"""

from __future__ import annotations

import math
from abc import abstractmethod
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Any, Literal

import numpy as np
from pydantic import Field, field_validator

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import numbered_names
from priomon_sim.network.identities import node_identities
from priomon_sim.network.topology import (
    MAX_CIRCLE_NODES,
    Graph,
    OtherNodes,
    circle_layout,
    disc_layout,
    distance_layout,
    read_graph,
)
from priomon_sim.scenario.fields import FilePath, OrAuto, OrNone, Settings, yaml_default
from priomon_sim.scenario.graph_import import DEFAULT_ATTRIBUTES, import_graph
from priomon_sim.scenario.network import Latency, Locate
from priomon_sim.scenario.units import Share

MAX_GRID_ASPECT_RATIO = 4  # columns per row of a grid whose sides nobody named


class BaseTopology(Settings):
    """What every kind of topology has."""

    role: Literal["overlay", "underlay"] = "overlay"
    """What the graph means. overlay: nodes gossip with their neighbours only, and any two of them
    are one link apart. underlay: nodes gossip with all, and a datagram crosses every link of the
    shortest path. Default: overlay."""
    hop_latency: OrNone[Latency] = yaml_default("none")
    """Delay of one hop of an underlay, drawn for each hop; it takes the place of network.latency. A
    duration or a distribution; none: each hop draws from network.latency. Default: none."""
    allow_disconnected: bool = False
    """Accept a graph in several pieces; an overlay in pieces can never converge, so it is refused
    unless meant.

    Default: false.
    """

    def max_neighbours(self, nodes: int) -> int:
        """The most neighbours that a node can have in such a graph."""
        return nodes - 1

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        """The parameter that does not fit this number of nodes and why, if one does not."""
        return None

    def names(self, nodes: int, locate: Locate) -> Sequence[str]:
        """Return the name of each vertex.

        In complete and random graphs, names are in the order of their keys. Raises `TopologyError`.
        """
        return [identity.name for identity in node_identities(nodes)]

    def graph(self, nodes: int, seed: int, locate: Locate) -> Graph:
        """The graph of so many nodes.

        Raises `SettingError` if there is none, and `TopologyError` for a bad file.
        """
        if misfit := self.find_size_conflict(nodes):
            raise SettingError(f"topology.{misfit[0]}: {misfit[1]}")
        return self.build(nodes, seed, locate)

    @abstractmethod
    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        """The graph, of a number of nodes that fits."""


class NumberedTopology(BaseTopology):
    """A fixed shape in which the position of a vertex matters, so vertex i is called node<i>."""

    def names(self, nodes: int, locate: Locate) -> Sequence[str]:
        return numbered_names(nodes)


class Complete(BaseTopology):
    """Every node is everybody's neighbour: the usual choice within one data centre."""

    kind: Literal["complete"] = "complete"

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        return Graph(
            [OtherNodes(nodes, node) for node in range(nodes)],
            disc_layout(nodes) if nodes > MAX_CIRCLE_NODES else circle_layout(nodes),
        )


class RandomRegular(BaseTopology):
    """A random graph in which all nodes have equally many neighbours: the overlay that peer
    sampling aims at.
    """

    kind: Literal["random-regular"]
    degree: int = Field(ge=1)
    """Neighbours of each node; degree times nodes must be even. 16 keeps a thousand nodes connected
    at 20 % loss.

    No default.
    """

    def max_neighbours(self, nodes: int) -> int:
        return self.degree

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        if self.degree >= nodes:
            return (
                "degree",
                f"found {self.degree}, expected fewer neighbours than the {nodes} nodes",
            )
        if self.degree * nodes % 2:
            return (
                "degree",
                (
                    f"found {self.degree} for {nodes} nodes, expected an even product: "
                    "every link has two ends"
                ),
            )
        return None

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        graph = Graph.from_edges(
            nodes, _networkx().random_regular_graph(self.degree, nodes, seed=seed).edges()
        )
        return (
            replace(graph, positions=distance_layout(graph)) if nodes > MAX_CIRCLE_NODES else graph
        )


class WattsStrogatz(BaseTopology):
    """A ring of near neighbours with some links rewired to random nodes: a small world."""

    kind: Literal["watts-strogatz"]
    degree: int = Field(ge=2)
    """Nearest neighbours on the ring before rewiring, half on each side, so an even number.

    No default.
    """
    rewire: Share = yaml_default("10 %")
    """Share of links moved to a random node; 10 % gives short paths and keeps the clusters.

    Default: 10 %.
    """

    @field_validator("degree")
    @classmethod
    def _even(cls, degree: int) -> int:
        if degree % 2:
            raise SettingError(
                f"found {degree}, expected an even number: half of the neighbours on each side"
            )
        return degree

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        if self.degree >= nodes:
            return (
                "degree",
                f"found {self.degree}, expected fewer neighbours than the {nodes} nodes",
            )
        return None

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        return Graph.from_edges(
            nodes,
            _networkx().watts_strogatz_graph(nodes, self.degree, self.rewire, seed=seed).edges(),
        )


class BarabasiAlbert(BaseTopology):
    """Grown by preferential attachment: few hubs, many leaves; with attach 1 a tree."""

    kind: Literal["barabasi-albert"]
    attach: int = Field(ge=1)
    """Links that each new node makes. No default."""

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        return (
            ("attach", f"found {self.attach}, expected fewer links than the {nodes} nodes")
            if self.attach >= nodes
            else None
        )

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        return Graph.from_edges(
            nodes, _networkx().barabasi_albert_graph(nodes, self.attach, seed=seed).edges()
        )


class Grid(NumberedTopology):
    """A rectangular lattice: every node talks with up to four others beside it."""

    kind: Literal["grid"]
    rows: OrAuto[Annotated[int, Field(ge=1)]] = yaml_default("auto")
    """Rows of the lattice; auto: what makes it most square. Default: auto."""
    columns: OrAuto[Annotated[int, Field(ge=1)]] = yaml_default("auto")
    """Columns of the lattice; auto: what makes it most square. Default: auto."""

    def max_neighbours(self, nodes: int) -> int:
        return 4

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        if self.rows and self.columns and self.rows * self.columns != nodes:
            return (
                "rows",
                (
                    f"found {self.rows} rows of {self.columns} columns, "
                    f"expected a product of {nodes}, the number of nodes"
                ),
            )
        for name, side in (("rows", self.rows), ("columns", self.columns)):
            if side and nodes % side:
                return name, f"found {side}, expected a divisor of {nodes}, the number of nodes"
        if not (self.rows or self.columns or _most_square(nodes)):
            near = " or ".join(
                str(next(filter(_most_square, counts)))
                for counts in (range(nodes, 0, -1), range(nodes, 2 * nodes))
            )
            return (
                "rows",
                f"{nodes} nodes fill no grid that is nearly square; {near} would, or name the rows",
            )
        return None

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        columns = self.columns or nodes // (self.rows or _most_square(nodes))
        lattice = _networkx().grid_2d_graph(nodes // columns, columns)
        edges = _networkx().convert_node_labels_to_integers(lattice, ordering="sorted").edges()
        row, column = np.divmod(np.arange(nodes), columns)
        return Graph.from_edges(nodes, edges, np.column_stack((column, -row)).astype(np.float64))


class RandomGeometric(BaseTopology):
    """Nodes at random places of a unit square, linked when near: radio meshes, sites of a region."""

    kind: Literal["random-geometric"]
    radius: OrAuto[Annotated[float, Field(gt=0, le=1.5)]] = yaml_default("auto")
    """Longest link, in sides of the unit square; auto: far enough that the graph is almost surely
    connected.

    Default: auto.
    """

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        # Gupta and Kumar (1998).
        radius = self.radius or math.sqrt(2 * math.log(nodes) / (math.pi * nodes))
        places = np.random.default_rng(seed).random((nodes, 2))
        graph = _networkx().random_geometric_graph(
            nodes, radius, pos=dict(enumerate(places.tolist()))
        )
        return Graph.from_edges(nodes, graph.edges(), places)


class Star(NumberedTopology):
    """One hub that all others are linked to."""

    kind: Literal["star"]

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        places = (
            np.vstack((np.zeros((1, 2)), circle_layout(nodes - 1)))
            if nodes <= MAX_CIRCLE_NODES
            else None
        )
        return Graph.from_edges(nodes, _networkx().star_graph(nodes - 1).edges(), places)


class Ring(NumberedTopology):
    """Every node has one neighbour on each side: the slowest connected graph, for comparison."""

    kind: Literal["ring"]

    def max_neighbours(self, nodes: int) -> int:
        return 2

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        return Graph.from_edges(nodes, _networkx().cycle_graph(nodes).edges(), circle_layout(nodes))


EdgeAttributes = bool | dict[Literal["latency", "loss", "bandwidth"], str]


def _attribute_names(chosen: EdgeAttributes) -> dict[str, str] | None:
    if chosen is False:
        return None
    renamed = {} if chosen is True else chosen
    return DEFAULT_ATTRIBUTES | {str(condition): text for condition, text in renamed.items()}


class GraphFile(BaseTopology):
    """A graph from a file, with as many vertices as the scenario has nodes."""

    kind: Literal["file"]
    path: FilePath
    """An edge list, a GML file (.gml) or a GraphML file (.graphml), plain or gzipped, relative to
    the scenario file.

    No default.
    """
    edge_attributes: EdgeAttributes = False
    """Whether to use the edges' direction and their attributes latency, loss and bandwidth. A
    mapping names other attributes, each with an optional unit: {latency: delay ms, bandwidth:
    LinkSpeedRaw bit/s}. Default: false."""

    def names(self, nodes: int, locate: Locate) -> Sequence[str]:
        return self.build(nodes, 0, locate).names or ()

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        return read_graph(locate(self.path), nodes, _attribute_names(self.edge_attributes))


class InlineGraph(BaseTopology):
    """A graph that is written out in the scenario.

    `sim.run(topology=G)` turns a networkx graph into one.
    """

    kind: Literal["graph"]
    vertices: list[str | int] = yaml_default([])
    """The vertices in order. Default: those of the edges, as they appear."""
    edges: list[Any]
    """The edges, each [a, b] or [a, b, {latency: 20 ms, loss: 1%, bandwidth: 10 Mbit/s}]. No
    default.
    """
    directed: bool = False
    """Whether an edge carries datagrams only from its first vertex to its second.

    Default: false.
    """
    edge_attributes: EdgeAttributes = True
    """As for a file. Default: true."""

    @field_validator("edges")
    @classmethod
    def _well_formed(cls, edges: list[Any]) -> list[Any]:
        for number, edge in enumerate(edges):
            match edge:
                case [str() | int(), str() | int()] | [str() | int(), str() | int(), dict()]:
                    pass
                case _:
                    raise SettingError(
                        f"edge {number}: expected two vertices and optional attributes, "
                        f"such as [rome, oslo, {{loss: 1%}}]"
                    )
        return edges

    def names(self, nodes: int, locate: Locate) -> Sequence[str]:
        return self.build(nodes, 0, locate).names or ()

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        graph = _networkx().MultiDiGraph() if self.directed else _networkx().MultiGraph()
        graph.add_nodes_from(self.vertices)
        graph.add_edges_from(map(tuple, self.edges))
        return import_graph(graph, nodes, "topology", _attribute_names(self.edge_attributes))


Topology = Annotated[
    Complete
    | RandomRegular
    | WattsStrogatz
    | BarabasiAlbert
    | Grid
    | RandomGeometric
    | Star
    | Ring
    | GraphFile
    | InlineGraph,
    Field(discriminator="kind"),
]


def _networkx() -> Any:
    """Import networkx on first use.

    The default, a complete graph, is never built edge by edge and does not need it.
    """
    import networkx

    return networkx


def _most_square(nodes: int) -> int:
    """Rows of the most square grid of so many nodes; 0 if even that is a strip."""
    rows = next(side for side in range(math.isqrt(nodes), 0, -1) if nodes % side == 0)
    return rows if nodes <= MAX_GRID_ASPECT_RATIO * rows**2 else 0
