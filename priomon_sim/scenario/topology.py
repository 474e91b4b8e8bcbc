"""The section `topology` of a scenario. A graph depends only on its kind, parameters and seed."""

import math
from abc import abstractmethod
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Any, Literal

import numpy as np
from pydantic import Field, PrivateAttr, field_validator
lazy import networkx as nx

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import numbered_names
from priomon_sim.network import sparse
from priomon_sim.network.identities import node_identities
from priomon_sim.network.topology import (
    MAX_CIRCLE_NODES,
    Graph,
    OtherNodes,
    circle_layout,
    disc_layout,
    distance_layout,
)
from priomon_sim.scenario.fields import (
    FilePath,
    OrAuto,
    OrNone,
    Settings,
    omit_if_empty,
    yaml_default,
)
from priomon_sim.scenario.graph_import import DEFAULT_ATTRIBUTES, import_graph, read_graph
from priomon_sim.scenario.network import Latency, Locate
from priomon_sim.scenario.units import Duration, Rate, Share
from priomon_sim.scenario.vertex_attributes import VertexAttributes

MAX_GRID_ASPECT_RATIO = 4  # columns per row, if the grid's shape is chosen automatically


class BaseTopology(Settings):
    """The settings that all topologies have."""

    role: Literal["overlay", "underlay"] = "overlay"
    """The meaning of the graph. overlay: nodes gossip only with their neighbours; underlay: the
    physical network, on which any two nodes can gossip.

    Default: overlay.
    """
    hop_latency: OrNone[Latency] = yaml_default("none")
    """The delay of each hop in an underlay, as a duration or a distribution. none: each hop uses
    network.latency.

    Default: none.
    """
    allow_disconnected: bool = False
    """Whether to accept a disconnected graph.

    Default: false.
    """

    def max_neighbours(self, nodes: int) -> int:
        """Return an upper limit for the number of neighbours of a node."""
        return nodes - 1

    def estimate_edges(self, nodes: int) -> int:
        """Return the approximate number of edges that are stored, without building the graph."""
        return 2 * nodes

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        """Return (parameter name, message) if a parameter does not fit `nodes`, or else None."""
        return None

    def names(self, nodes: int, locate: Locate) -> Sequence[str]:
        """Return the name of each vertex. Raises `TopologyError`.

        In complete and random graphs, the names are ordered by the numeric ID (key) that each node
        has in the gossip protocol.
        """
        return [identity.name for identity in node_identities(nodes)]

    def graph(self, nodes: int, seed: int, locate: Locate) -> Graph:
        """Check the parameters and build the graph. Raises `SettingError` and `TopologyError`."""
        if conflict := self.find_size_conflict(nodes):
            name, message = conflict
            raise SettingError(f"topology.{name}: {message}")
        return self.build(nodes, seed, locate)

    @abstractmethod
    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        """Build the graph, assuming that the parameters fit the number of nodes."""


class NumberedTopology(BaseTopology):
    """A regular shape in which positions matter, so vertex i is named node<i>."""

    def names(self, nodes: int, locate: Locate) -> Sequence[str]:
        return numbered_names(nodes)


class GeneratedTopology(BaseTopology):
    """A random graph that can also be generated with millions of nodes."""

    @abstractmethod
    def generate_edges(self, nodes: int, random: np.random.Generator) -> sparse.Edges:
        """Return the edges as arrays. A few of them may occur twice."""


class Complete(BaseTopology):
    """Every node is a neighbour of every other node."""

    kind: Literal["complete"] = "complete"

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        positions = disc_layout(nodes) if nodes > MAX_CIRCLE_NODES else circle_layout(nodes)
        return Graph([OtherNodes(nodes, node) for node in range(nodes)], positions)


def _check_fewer_than_nodes(name: str, value: int, nodes: int) -> tuple[str, str] | None:
    if value >= nodes:
        return name, f"found {value}, expected less than the number of nodes ({nodes})"
    return None


class RandomRegular(GeneratedTopology):
    """A random graph in which all nodes have the same degree."""

    kind: Literal["random-regular"]
    degree: int = Field(ge=1)
    """The number of neighbours of each node. degree times nodes must be even.

    No default.
    """

    def max_neighbours(self, nodes: int) -> int:
        return self.degree

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        if conflict := _check_fewer_than_nodes("degree", self.degree, nodes):
            return conflict
        if self.degree * nodes % 2:
            return (
                "degree",
                f"found {self.degree} for {nodes} nodes; degree times nodes must be even",
            )
        return None

    def estimate_edges(self, nodes: int) -> int:
        return nodes * self.degree // 2

    def generate_edges(self, nodes: int, random: np.random.Generator) -> sparse.Edges:
        return sparse.random_regular_edges(nodes, self.degree, random)

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        edges = nx.random_regular_graph(self.degree, nodes, seed=seed).edges()
        graph = Graph.from_edges(nodes, edges)
        if nodes > MAX_CIRCLE_NODES:
            return replace(graph, positions=distance_layout(graph))
        return graph


class WattsStrogatz(GeneratedTopology):
    """A small-world graph: a ring of close neighbours, with some edges rewired to random nodes."""

    kind: Literal["watts-strogatz"]
    degree: int = Field(ge=2)
    """The number of neighbours before rewiring.

    It must be even, with half on each side. No default.
    """
    rewire: Share = yaml_default("10%")
    """The share of edges that are rewired.

    Default: 10%.
    """

    @field_validator("degree")
    @classmethod
    def _check_even(cls, degree: int) -> int:
        if degree % 2:
            raise SettingError(
                f"found {degree}, expected an even number, because half of the neighbours are on "
                "each side"
            )
        return degree

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        return _check_fewer_than_nodes("degree", self.degree, nodes)

    def estimate_edges(self, nodes: int) -> int:
        return nodes * self.degree // 2

    def generate_edges(self, nodes: int, random: np.random.Generator) -> sparse.Edges:
        return sparse.small_world_edges(nodes, self.degree, self.rewire, random)

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        graph = nx.watts_strogatz_graph(nodes, self.degree, self.rewire, seed=seed)
        return Graph.from_edges(nodes, graph.edges())


class BarabasiAlbert(GeneratedTopology):
    """A graph grown by preferential attachment, with a few hubs and many leaves."""

    kind: Literal["barabasi-albert"]
    attach: int = Field(ge=1)
    """The number of edges that each new node adds. 1 gives a tree. No default."""

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        return _check_fewer_than_nodes("attach", self.attach, nodes)

    def estimate_edges(self, nodes: int) -> int:
        return nodes * self.attach

    def generate_edges(self, nodes: int, random: np.random.Generator) -> sparse.Edges:
        return sparse.preferential_edges(nodes, self.attach, random)

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        graph = nx.barabasi_albert_graph(nodes, self.attach, seed=seed)
        return Graph.from_edges(nodes, graph.edges())


class Grid(NumberedTopology):
    """A rectangular grid, in which each node has up to four neighbours."""

    kind: Literal["grid"]
    rows: OrAuto[Annotated[int, Field(ge=1)]] = yaml_default("auto")
    """The number of rows; auto: as square as possible. Default: auto."""
    columns: OrAuto[Annotated[int, Field(ge=1)]] = yaml_default("auto")
    """The number of columns; auto: as square as possible. Default: auto."""

    def max_neighbours(self, nodes: int) -> int:
        return 4

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        if self.rows and self.columns and self.rows * self.columns != nodes:
            return (
                "rows",
                (
                    f"found {self.rows} rows and {self.columns} columns; "
                    f"their product must be the number of nodes ({nodes})"
                ),
            )
        for name, side in (("rows", self.rows), ("columns", self.columns)):
            if side and nodes % side:
                return name, f"found {side}, expected a divisor of the number of nodes ({nodes})"
        if not (self.rows or self.columns or _square_rows(nodes)):
            smaller = next(filter(_square_rows, range(nodes, 0, -1)))
            larger = next(filter(_square_rows, range(nodes, 2 * nodes)))
            return (
                "rows",
                (
                    f"{nodes} nodes do not fill a roughly square grid; "
                    f"use {smaller} or {larger} nodes, or set rows"
                ),
            )
        return None

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        columns = self.columns or nodes // (self.rows or _square_rows(nodes))
        lattice = nx.grid_2d_graph(nodes // columns, columns)
        edges = nx.convert_node_labels_to_integers(lattice, ordering="sorted").edges()
        row, column = np.divmod(np.arange(nodes), columns)
        return Graph.from_edges(nodes, edges, np.column_stack((column, -row)).astype(np.float64))


def _square_rows(nodes: int) -> int:
    """Return the number of rows of the most square grid, or 0 if even that grid is too narrow."""
    rows = next(side for side in range(math.isqrt(nodes), 0, -1) if nodes % side == 0)
    return rows if nodes <= MAX_GRID_ASPECT_RATIO * rows**2 else 0


class RandomGeometric(BaseTopology):
    """Nodes at random positions in a unit square, linked if they are close, as in a radio mesh."""

    kind: Literal["random-geometric"]
    radius: OrAuto[Annotated[float, Field(gt=0, le=1.5)]] = yaml_default("auto")
    """The maximum length of an edge, where the square's side is 1; auto: enough to connect the
    graph.

    Default: auto.
    """

    def _radius_for(self, nodes: int) -> float:
        # The default is above the connectivity threshold of Gupta and Kumar (1998).
        return self.radius or math.sqrt(2 * math.log(nodes) / (math.pi * nodes))

    def estimate_edges(self, nodes: int) -> int:
        return round(nodes**2 / 2 * min(1.0, math.pi * self._radius_for(nodes) ** 2))

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        radius = self._radius_for(nodes)
        positions = np.random.default_rng(seed).random((nodes, 2))
        graph = nx.random_geometric_graph(nodes, radius, pos=dict(enumerate(positions.tolist())))
        return Graph.from_edges(nodes, graph.edges(), positions)


class Star(NumberedTopology):
    """One hub, to which all other nodes are linked."""

    kind: Literal["star"]

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        positions = None
        if nodes <= MAX_CIRCLE_NODES:
            positions = np.vstack((np.zeros((1, 2)), circle_layout(nodes - 1)))
        return Graph.from_edges(nodes, nx.star_graph(nodes - 1).edges(), positions)


class Ring(NumberedTopology):
    """A ring, in which each node has two neighbours."""

    kind: Literal["ring"]

    def max_neighbours(self, nodes: int) -> int:
        return 2

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        return Graph.from_edges(nodes, nx.cycle_graph(nodes).edges(), circle_layout(nodes))


EdgeAttributes = bool | dict[Literal["latency", "loss", "bandwidth"], str]


def _attribute_names(setting: EdgeAttributes) -> dict[str, str] | None:
    """Convert the setting `edge_attributes` to the argument `attributes` of `import_graph`."""
    if isinstance(setting, bool):
        return DEFAULT_ATTRIBUTES if setting else None
    return DEFAULT_ATTRIBUTES | {str(condition): text for condition, text in setting.items()}


class Site(Settings):
    """A remote site, and the line that its nodes share. Omitted keys come from the network."""

    nodes: int = Field(ge=1)
    """The number of nodes at the site. No default."""
    latency: OrNone[Duration] = yaml_default("none")
    """The one-way delay of the line. Default: none."""
    loss: OrNone[Share] = yaml_default("none")
    """The packet loss on the line. Default: none."""
    bandwidth: OrNone[Rate] = yaml_default("none")
    """The bandwidth of the line in each direction. network.queue sets its queue. Default: none."""
    upload: OrNone[Rate] = yaml_default("none")
    """The bandwidth from the site to the main site, if it is different. Default: none."""

    def conditions(self, is_upload: bool) -> dict[str, float]:
        """Return the conditions that are set for one direction of the line."""
        bandwidth = self.upload if is_upload and self.upload is not None else self.bandwidth
        values = {"latency": self.latency, "loss": self.loss, "bandwidth": bandwidth}
        return {name: value for name, value in values.items() if value is not None}


class Sites(NumberedTopology):
    """Local networks, each joined to a main site by one line that all of its nodes share.

    The main site has the first nodes. The first node of each site also serves as its switch, which
    keeps forwarding if that node is down. The section network applies to each hop within a site.
    """

    kind: Literal["sites"]
    role: Literal["underlay"] = "underlay"
    """Sites are always the physical network. Default: underlay."""
    remote: Annotated[tuple[Site, ...], Field(strict=False, min_length=1)]
    """The sites other than the main one, which has the remaining nodes. No default."""

    def find_size_conflict(self, nodes: int) -> tuple[str, str] | None:
        remote = sum(site.nodes for site in self.remote)
        if remote < nodes:
            return None
        return "remote", f"found {remote} remote nodes, expected at most {nodes - 1} of {nodes}"

    def switch_of(self, site: int, nodes: int) -> int:
        """Return the first node of a remote site. Sites are numbered from 1."""
        return nodes - sum(later.nodes for later in self.remote[site - 1 :])

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        switch = self.switch_of(1, nodes)
        edges = [(0, node) for node in range(1, switch)]
        conditions = {}
        for site in self.remote:
            edges += [(0, switch), *((switch, switch + i) for i in range(1, site.nodes))]
            conditions[0, switch] = site.conditions(is_upload=False)
            conditions[switch, 0] = site.conditions(is_upload=True)
            switch += site.nodes
        return replace(Graph.from_edges(nodes, edges), conditions=conditions)


class ImportedTopology(BaseTopology):
    """A graph of the user's, whose vertices have names and attributes."""

    vertex_attributes: VertexAttributes = True
    """Whether to take each node's bandwidth in an overlay from its vertex's attributes, such as
    bandwidth or upload.

    Name others like this: {upload: up Mbit/s}. Default: true.
    """

    _omit_unused = omit_if_empty("vertex_data")

    _is_strict: bool = PrivateAttr(default=True)  # see `import_graph` for both
    _knows_zoo: bool = PrivateAttr(default=True)

    def read_as_stored(self, is_strict: bool) -> None:
        """Read the graph as releases up to 0.14.0 did, which ignored more of its bandwidths."""
        self._is_strict, self._knows_zoo = is_strict, False
        if "vertex_attributes" not in self.model_fields_set:
            vars(self)["vertex_attributes"] = False

    def names(self, nodes: int, locate: Locate) -> Sequence[str]:
        return self.build(nodes, 0, locate).names or ()


class GraphFile(ImportedTopology):
    """A graph from a file. It must have as many vertices as the scenario has nodes."""

    kind: Literal["file"]
    path: FilePath
    """An edge list, a GML file (.gml) or a GraphML file (.graphml), optionally gzipped.

    No default.
    """
    edge_attributes: EdgeAttributes = True
    """Whether to use the edges' direction and their attributes latency, loss and bandwidth.

    Name others like this: {latency: delay ms, bandwidth: speed Mbit/s}. Default: true.
    """

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        options = _attribute_names(self.edge_attributes), self.vertex_attributes, self._is_strict
        return read_graph(locate(self.path), nodes, *options, self._knows_zoo)


class InlineGraph(ImportedTopology):
    """A graph that is listed in the scenario. `sim.run(topology=G)` makes one from networkx."""

    kind: Literal["graph"]
    vertices: list[str | int] = yaml_default([])
    """The vertices in order. Default: the vertices of the edges, in order of appearance."""
    vertex_data: dict[str, dict[str, Any]] = yaml_default({})
    """The attributes of the vertices, such as {rome: {bandwidth: 10 Mbit/s}}. Default: none."""
    edges: list[Any]
    """The edges, each [a, b] or [a, b, {latency: 20 ms}]. No default."""
    directed: bool = False
    """Whether an edge carries datagrams only from its first vertex to its second.

    Default: false.
    """
    edge_attributes: EdgeAttributes = True
    """The edge attributes to use, as for a graph from a file. Default: true."""

    @field_validator("edges")
    @classmethod
    def _check_edges(cls, edges: list[Any]) -> list[Any]:
        for number, edge in enumerate(edges):
            match edge:
                case [str() | int(), str() | int()] | [str() | int(), str() | int(), dict()]:
                    pass
                case _:
                    raise SettingError(
                        f"edge {number}: expected two vertices and optional attributes, "
                        "such as [rome, oslo, {loss: 1%}]"
                    )
        return edges

    def build(self, nodes: int, seed: int, locate: Locate) -> Graph:
        graph = nx.MultiDiGraph() if self.directed else nx.MultiGraph()
        graph.add_nodes_from(self.vertices)
        graph.add_edges_from(map(tuple, self.edges))
        by_name = {str(vertex): data for vertex, data in graph.nodes(data=True)}
        for name, data in self.vertex_data.items():
            if name not in by_name:
                raise SettingError(f"topology.vertex_data: the graph has no vertex {name!r}")
            by_name[name].update(data)
        options = _attribute_names(self.edge_attributes), self.vertex_attributes, self._is_strict
        return import_graph(graph, nodes, "topology", *options, self._knows_zoo)


Topology = Annotated[
    Complete
    | RandomRegular
    | WattsStrogatz
    | BarabasiAlbert
    | Grid
    | RandomGeometric
    | Star
    | Ring
    | Sites
    | GraphFile
    | InlineGraph,
    Field(discriminator="kind"),
]
