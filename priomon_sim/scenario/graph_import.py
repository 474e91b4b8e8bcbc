"""Converts a networkx graph to a topology, with node names and per-edge network conditions."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from priomon_core.errors import SettingError
from priomon_sim.faults.targets import numbered_names
from priomon_sim.network.topology import Edge, Graph, Positions, TopologyError
from priomon_sim.scenario.units import DURATION, RATE, SHARE
from priomon_sim.scenario.vertex_attributes import VertexAttributes, excuse_default, read_line_rates

if TYPE_CHECKING:
    import networkx as nx

QUANTITIES = {"latency": DURATION, "loss": SHARE, "bandwidth": RATE}
DEFAULT_ATTRIBUTES = {name: name for name in QUANTITIES}
MAX_LISTED_NAMES = 6


def read_graph(
    path: Path,
    nodes: int,
    attributes: Mapping[str, str] | None = None,
    bandwidths: VertexAttributes = False,
) -> Graph:
    """Read a topology from a file. See `import_graph` for the rest. Raises `TopologyError`."""
    from priomon_sim.inputs.graph_files import read_graph_file  # slow, because it loads networkx

    graph = import_graph(read_graph_file(path), nodes, str(path), attributes, bandwidths)
    if graph.successors is not None:
        one_way = sum(map(len, graph.neighbours)) - sum(map(len, graph.successors))
        note = f"the file marks links as directed, so {one_way:,} carry datagrams only one way"
        graph = replace(graph, notes=[*graph.notes, note]) if one_way else graph
    return graph


def import_graph(
    source: nx.Graph,
    nodes: int,
    where: str,
    attributes: Mapping[str, str] | None,
    bandwidths: VertexAttributes = False,
) -> Graph:
    """Convert a networkx graph to a topology. Raises `TopologyError`.

    `where` identifies the graph in error messages.

    `attributes` maps latency, loss and bandwidth to an edge attribute with an optional unit, such
    as "delay ms". If it is None, attributes and directions are ignored, with a warning.
    `bandwidths` is the setting `vertex_attributes`.
    """
    vertices = list(source)
    if {str(vertex) for vertex in vertices} == {str(number) for number in range(nodes)}:
        vertices.sort(key=int)
    positions = _read_positions(source, vertices, where)
    if len(source) != nodes:
        examples = ", ".join(repr(str(vertex)[:40]) for vertex in vertices[:MAX_LISTED_NAMES])
        raise TopologyError(
            f"{where}: found {len(source)} nodes, expected {nodes}; their names start with "
            f"{examples or 'nothing'}; if these are right, set the scenario's nodes to match"
        )
    numbers = {vertex: number for number, vertex in enumerate(vertices)}
    edges = [(numbers[a], numbers[b], data) for a, b, data in source.edges(data=True) if a != b]
    graph = Graph.from_edges(nodes, ((a, b) for a, b, _ in edges), positions)
    names = _node_names(source, vertices)
    vertex_data = [source.nodes[vertex] for vertex in vertices]
    defaults = source.graph.get("node_default", {})
    rates, notes = read_line_rates(vertex_data, names, bandwidths, where, defaults)
    graph = replace(graph, line_rates=rates)
    if loops := source.number_of_edges() - len(edges):
        notes.append(f"self-loops in the topology were ignored: {loops:,}")
    present = {str(name) for _, _, data in edges for name in data} - {"id", "key"}

    if attributes is None:
        ignored = sorted(present)
        if source.is_directed():
            ignored.append("direction")
        return replace(graph, names=names, notes=notes + _ignored_note(ignored))

    used = {text.partition(" ")[0] for text in attributes.values()}
    if missing := used - present - {*QUANTITIES}:
        raise TopologyError(
            f"{where}: no edge has the attribute {min(missing)!r}, "
            "which is listed in topology.edge_attributes"
        )
    notes += _ignored_note(sorted(present - used))
    conditions: dict[Edge, dict[str, float]] = {}
    for a, b, data in edges:
        if (a, b) not in conditions:
            place = f"{where}: edge from {names[a]} to {names[b]}"
            conditions[a, b], own_notes = _parse_conditions(
                data, attributes, place, source.graph.get("edge_default", {})
            )
            notes += [note for note in own_notes if note not in notes]
    if parallel := len(edges) - len(conditions):
        notes.append(
            f"parallel edges were ignored, and the first of each pair was used: {parallel:,}"
        )
    if repeated := max((source.graph.get("replaced", {}).get(name, 0) for name in used), default=0):
        notes.append(
            f"pairs of nodes are repeated with other values ({repeated:,} times), and only the "
            "last row of each pair was used; for a log of pings, keep one row per pair, such as "
            "its median"
        )
    if any(values.get("latency", 0) >= 1e9 for values in conditions.values()):
        notes.append(
            "some edges have a latency of 1 s or more; a number without a unit means seconds"
        )
    successors = None
    if source.is_directed():
        successors = [
            [b for b in row if (a, b) in conditions] for a, row in enumerate(graph.neighbours)
        ]
    else:
        conditions |= {(b, a): values for (a, b), values in conditions.items()}
    conditions = {edge: values for edge, values in conditions.items() if values}
    return replace(graph, names=names, notes=notes, conditions=conditions, successors=successors)


def _ignored_note(attributes: Sequence[str]) -> list[str]:
    if not attributes:
        return []
    return [f"edge attributes were ignored: {', '.join(attributes)} (see topology.edge_attributes)"]


def _parse_conditions(
    data: Mapping[str, Any], attributes: Mapping[str, str], where: str, defaults: Mapping[str, Any]
) -> tuple[dict[str, float], list[str]]:
    """Parse the latency, loss and bandwidth of one edge into base units. Also return notes."""
    values, notes = {}, []
    for condition, text in attributes.items():
        attribute, _, unit = text.partition(" ")
        if attribute in data:
            try:
                values[condition] = QUANTITIES[condition].parse(f"{data[attribute]} {unit}")
            except SettingError as error:
                message = f"{where}: {attribute}: {error}"
                notes.append(excuse_default(attribute, data[attribute], defaults, message))
    return values, notes


def vertex_name(vertex: object) -> str:
    """Return the node name of a vertex: node7 for 7, New_York for "New York", 2_3 for (2, 3)."""
    text = str(vertex)
    if text.isdecimal():
        return f"node{text}"
    return re.sub(r"[\s,%()'\"\[\]*?]+", "_", text).strip("_") or "unnamed"


def _node_names(source: nx.Graph, vertices: Sequence[Any]) -> list[str]:
    """Return a unique name for each vertex. Duplicates get their index as a suffix."""
    labels = source.graph.get("display_names", {})
    names = [vertex_name(labels.get(vertex, vertex)) for vertex in vertices]
    if names == [f"node{number}" for number in range(len(names))]:
        return numbered_names(len(names))
    counts = Counter([*names, "all", "down"])  # these two are keywords in node selectors
    return [name if counts[name] == 1 else f"{name}_{number}" for number, name in enumerate(names)]


def _read_positions(source: nx.Graph, vertices: Sequence[Any], where: str) -> Positions | None:
    """Return the attributes x and y of the vertices, or None unless all have them."""
    positions = []
    for number, vertex in enumerate(vertices, 1):
        data = source.nodes[vertex]
        try:
            positions.append([float(data[axis]) for axis in "xy" if axis in data])
        except (ValueError, TypeError) as error:
            raise TopologyError(
                f"{where}: node {number} has an x or y that is not a number"
            ) from error
    return np.array(positions) if all(len(place) == 2 for place in positions) else None
