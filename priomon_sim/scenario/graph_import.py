"""Converts a networkx graph to a topology, with node names and per-edge network conditions."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence, Set
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
lazy import networkx as nx

from priomon_core.errors import SettingError
from priomon_core.helpers.text_files import NOT_UNICODE
from priomon_sim.faults.targets import numbered_names
from priomon_sim.inputs.cells import KNOWN_UNITS, split_unit
from priomon_sim.inputs.copies import STRAY_BYTES, convert_graph
from priomon_sim.network.topology import EDGE_ROWS, Edge, Graph, Positions, TopologyError
from priomon_sim.scenario.units import DURATION, QUANTITY, RATE, SHARE
from priomon_sim.scenario.vertex_attributes import (
    UNIT,
    VertexAttributes,
    excuse_default,
    read_line_rates,
    suggest_attributes,
)
from priomon_sim.scenario.yaml_source import parse_scalar
lazy from priomon_sim.inputs.graph_files import read_graph_file

QUANTITIES = {"latency": DURATION, "loss": SHARE, "bandwidth": RATE}
DEFAULT_ATTRIBUTES = {name: name for name in QUANTITIES}
# By condition: the words by which another attribute may hold it.
SIMILAR_NAMES = {"latency": "latency|delay|rtt", "loss": "loss", "bandwidth": "bandwidth|speed"}
# The Topology Zoo's bandwidth, and the same in a unit that differs from edge to edge.
ZOO_BANDWIDTH, ZOO_SPEED = ("LinkSpeedRaw", "bit/s"), "LinkSpeed"
MAX_LISTED_NAMES = 6


def read_graph(
    path: Path,
    nodes: int,
    attributes: Mapping[str, str] | None = None,
    bandwidths: VertexAttributes = False,
    is_strict: bool = True,
    knows_zoo: bool = True,
) -> Graph:
    """Read a topology from a file. See `import_graph` for the rest. Raises `TopologyError`."""
    options = attributes, bandwidths, is_strict, knows_zoo
    graph = import_graph(read_graph_file(path), nodes, str(path), *options)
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
    is_strict: bool = True,
    knows_zoo: bool = True,
) -> Graph:
    """Convert a networkx graph to a topology. Raises `TopologyError`.

    `where` identifies the graph in error messages.

    `attributes` maps latency, loss and bandwidth to an edge attribute with an optional unit, such
    as "delay ms". If it is None, attributes and directions are ignored. `bandwidths` is the setting
    `vertex_attributes`. Without `is_strict`, the graph goes through `convert_graph`, and its
    numbers need no unit. Without `knows_zoo`, the Topology Zoo's attributes are like any others.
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
    if attributes is None:
        return replace(graph, names=names, notes=notes)

    if not is_strict:
        attributes = convert_graph(source, attributes)
    present = {str(name) for _, _, data in edges for name in data} - {"id", "key"}
    columns = {key: _split_unit(text, present) for key, text in attributes.items()}
    columns = {key: _find_with_unit(*column, present) for key, column in columns.items()}
    is_zoo = knows_zoo and ZOO_BANDWIDTH[0] in present
    bandwidth, _ = columns.get("bandwidth", ("", ""))
    if is_zoo and bandwidth == ZOO_SPEED:
        raise TopologyError(
            f"{where}: the unit of {ZOO_SPEED} differs from edge to edge; remove bandwidth from "
            f"topology.edge_attributes, and {ZOO_BANDWIDTH[0]} is read instead"
        )
    if is_zoo and bandwidth in {"bandwidth"} - present:
        columns["bandwidth"] = ZOO_BANDWIDTH
    adds_up = is_zoo and columns.get("bandwidth", ("",))[0] == ZOO_BANDWIDTH[0]
    used = {name for name, _ in columns.values()}
    if missing := used - present - {*QUANTITIES}:
        if not min(missing).isascii() and STRAY_BYTES in "".join(present):
            raise TopologyError(f"{where}: {NOT_UNICODE}")
        raise TopologyError(
            f"{where}: no edge has the attribute {min(missing)!r}, "
            "which is listed in topology.edge_attributes"
        )
    if attributes is DEFAULT_ATTRIBUTES:
        _refuse_similar_names([data for _, _, data in edges], present, columns, where)
    if unused := sorted(present - used):
        notes.append(f"edge attributes are not used: {', '.join(unused)} (see edge_attributes)")
    conditions: dict[Edge, dict[str, float]] = {(a, b): {} for a, b, _ in edges}
    if EDGE_ROWS in source.graph:  # only the rows say which end is the source
        edges = [(numbers[a], numbers[b], data) for a, b, data in source.graph[EDGE_ROWS] if a != b]
    for a, b, data in edges:
        place = f"{where}: edge from {names[a]} to {names[b]}"
        defaults = source.graph.get("edge_default", {})
        values, own_notes = _parse_conditions(data, columns, place, defaults, is_strict)
        notes += [note for note in own_notes if note not in notes]
        known = conditions.setdefault((a, b), {})
        for key, value in values.items():
            if key == "bandwidth" and adds_up:  # parallel links
                known[key] = known.get(key, 0) + value
            elif known.setdefault(key, value) != value:
                raise TopologyError(
                    f"{place}: found it more than once, with different values of "
                    f"{columns[key][0]}; keep one, such as the median of a log of pings"
                )
    successors = None
    if source.is_directed():
        successors = [
            [b for b in row if (a, b) in conditions] for a, row in enumerate(graph.neighbours)
        ]
    else:
        opposite = {(b, a): values for (a, b), values in conditions.items()}
        conditions = {
            edge: opposite.get(edge, {}) | conditions.get(edge, {})
            for edge in conditions | opposite
        }
    conditions = {edge: values for edge, values in conditions.items() if values}
    return replace(graph, names=names, notes=notes, conditions=conditions, successors=successors)


def _split_unit(text: str, present: Set[str]) -> tuple[str, str]:
    """Split "delay ms" into an attribute's name, which may have spaces, and its unit."""
    name, _, unit = text.rpartition(" ")
    return (name, unit) if name and text not in present else (text, "")


def _find_with_unit(name: str, unit: str, present: Set[str]) -> tuple[str, str]:
    """Let an attribute such as `latency_ms` or `Latency (ms)` stand for a missing `latency`."""
    found = [each for each in present if split_unit(each)[0].lower() == name]
    if unit or name in present or len(found) != 1:
        return name, unit
    return found[0], split_unit(found[0])[1]


def _refuse_similar_names(
    edges: Sequence[Mapping[str, Any]],
    present: Set[str],
    columns: Mapping[str, tuple[str, str]],
    where: str,
) -> None:
    places, entries = [], {}
    for condition, words in SIMILAR_NAMES.items():
        similar = sorted(name for name in present if re.search(words, name, re.IGNORECASE))
        if similar and columns[condition][0] not in present:
            places.append(f"their {condition} in {' or '.join(similar)}")
            name = similar[0]
            unit = split_unit(name)[1]
            values = (QUANTITY.fullmatch(str(data[name])) for data in edges if name in data)
            if all(match and match[2] for match in values):
                unit = ""
            elif unit not in KNOWN_UNITS:
                unit = UNIT
            entries[condition] = f"{name} {unit}".strip()
    if entries:
        raise TopologyError(
            f"{where}: the edges may have {', and '.join(places)}; "
            f"{suggest_attributes('edge_attributes', entries)}"
        )


def _parse_conditions(
    data: Mapping[str, Any],
    columns: Mapping[str, tuple[str, str]],
    where: str,
    defaults: Mapping[str, Any],
    is_strict: bool,
) -> tuple[dict[str, float], list[str]]:
    """Parse the latency, loss and bandwidth of one edge into base units. Also return notes."""
    values, notes = {}, []
    for condition, (attribute, unit) in columns.items():
        if attribute not in data:
            continue
        text = f"{data[attribute]} {unit}".strip()
        if STRAY_BYTES in attribute + text:
            raise TopologyError(f"{where}: {NOT_UNICODE}")
        if is_strict and isinstance(number := parse_scalar(text), int | float) and number >= 1:
            raise TopologyError(
                f"{where}: {attribute}: found {text} without a unit; "
                + suggest_attributes("edge_attributes", {condition: f"{attribute} {UNIT}"})
            )
        try:
            values[condition] = QUANTITIES[condition].parse(text)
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
