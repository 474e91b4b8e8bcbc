"""Reads a topology from an edge list, a GML file or a GraphML file, optionally gzipped."""

from __future__ import annotations

import ast
import gzip
import re
import zlib
from collections.abc import Mapping
from io import BytesIO
from pathlib import Path
from typing import Any
from xml.etree.ElementTree import ParseError

import networkx as nx

from priomon_sim.network.topology import Graph, TopologyError
from priomon_sim.scenario.graph_import import import_graph

MAX_FILE_BYTES = 50_000_000
# The first two cells of a header in an edge list.
COLUMN_NAMES = {
    ("source", "target"),
    ("from", "to"),
    ("src", "dst"),
    ("fromnodeid", "tonodeid"),
    ("node_1", "node_2"),
}
GENERATED_ID = re.compile(r"n?\d+")


def read_graph(path: Path, nodes: int, attributes: Mapping[str, str] | None = None) -> Graph:
    """Read a topology from a file. See `import_graph` for `attributes`. Raises `TopologyError`."""
    return import_graph(read_graph_file(path), nodes, str(path), attributes)


def read_graph_file(path: Path) -> nx.Graph:
    """Read a file into a networkx graph.

    The extension selects GML or GraphML; anything else is an edge list. Raises `TopologyError`.
    """
    content = _read_bytes(path)
    name = path.name.lower().removesuffix(".gz")
    if name.endswith(".graphml"):
        return _apply_labels(_parse_graphml(path, content))
    if name.endswith(".gml"):
        return _apply_labels(_parse_gml(path, content))
    return _parse_edge_list(path, _decode(path, content))


def _read_bytes(path: Path) -> bytes:
    opener = gzip.open if path.suffix.lower() == ".gz" else open
    try:
        with opener(path, "rb") as file:
            content: bytes = file.read(MAX_FILE_BYTES + 1)
    except (EOFError, gzip.BadGzipFile, zlib.error) as error:
        raise TopologyError(f"{path}: not a gzip file, or a damaged one") from error
    except OSError as error:
        raise TopologyError(
            f"{path}: cannot be read ({error.strerror}); expected an edge list, GML or GraphML"
        ) from error
    if len(content) > MAX_FILE_BYTES:
        raise TopologyError(
            f"{path}: found more than {MAX_FILE_BYTES // 10**6} MB, which is the limit for a graph"
        )
    return content


def _decode(path: Path, content: bytes) -> str:
    encoding = "utf-16" if content[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig"
    try:
        return content.decode(encoding)
    except UnicodeDecodeError as error:
        raise TopologyError(
            f"{path}: byte {error.start} is not UTF-8; expected text in UTF-8"
        ) from error


def _parse_graphml(path: Path, content: bytes) -> nx.Graph:
    try:
        return nx.read_graphml(BytesIO(content))
    except ParseError as error:
        raise TopologyError(
            f"{path}:{error.position[0]}: not XML; expected a GraphML file"
        ) from error
    except (nx.NetworkXError, ValueError, KeyError) as error:
        raise TopologyError(f"{path}: not GraphML; expected node and edge elements") from error


def _parse_gml(path: Path, content: bytes) -> nx.Graph:
    text = _decode(path, content)
    # The Topology Zoo has parallel edges in files that do not declare them.
    if not re.search(r"\bmultigraph\s+1", text):
        text = re.sub(r"\bgraph\s*\[", "graph [ multigraph 1 ", text, count=1)
    try:
        return nx.parse_gml(text, label=None)
    except (nx.NetworkXError, ValueError, TypeError) as error:
        raise TopologyError(
            f"{path}: not GML; expected a file of the form 'graph [ node [ id ... "
            "] edge [ source ... target ... ] ]'"
        ) from error


def _apply_labels(graph: nx.Graph) -> nx.Graph:
    """Name the vertices by their labels, if all have labels and their IDs look auto-generated."""
    labels = nx.get_node_attributes(graph, "label")
    if len(labels) < len(graph) or not all(GENERATED_ID.fullmatch(str(vertex)) for vertex in graph):
        return graph
    is_numeric = all(str(label).isdecimal() for label in labels.values())
    if is_numeric and len(set(labels.values())) == len(graph):
        # networkx writes a numbered vertex with its number as the label and a separate id.
        return nx.relabel_nodes(graph, labels)
    graph.graph["display_names"] = labels
    return graph


def _parse_edge_list(path: Path, text: str) -> nx.Graph:
    """Parse an edge list, with two node names per line.

    The names can be followed by a dict of attributes, a weight, or further columns that a header
    line names.
    """
    is_directed = re.match(r"#\s*Directed graph", text)  # the first line of a SNAP data set
    graph = nx.DiGraph() if is_directed else nx.Graph()
    lines = []
    for number, raw_line in enumerate(text.splitlines(), 1):
        line = raw_line.partition("#")[0].strip()
        if line.strip(",; \t") and not line.startswith(("%", "sep=")):
            lines.append((number, line))
    # The separator is a character that every line has before its attributes, or else whitespace.
    heads = [line.partition("{")[0] for _, line in lines]
    separator = next((mark for mark in ";,\t" if all(mark in head for head in heads)), None)
    columns = ["weight"]
    for number, line in lines:
        plain, brace, rest = line.partition("{")
        cells = [cell.strip().strip('"') for cell in plain.strip(",; \t").split(separator)]
        if len(cells) < 2 or not all(cells[:2]):
            raise TopologyError(f"{path}:{number}: expected the names of two nodes, or a # comment")
        if not graph and (cells[0].lower(), cells[1].lower()) in COLUMN_NAMES:
            columns = [cell.lower() for cell in cells[2:]]
            continue
        if len(cells) > 2 and columns == ["weight"] and not re.match(r"[-+.]?\d", cells[2]):
            raise TopologyError(
                f"{path}:{number}: found {len(cells)} words, expected the names of two nodes and "
                "at most a weight"
            )
        attributes: dict[str, Any] = {
            name: cell for name, cell in zip(columns, cells[2:], strict=False) if cell
        }
        if brace:
            try:
                attributes.update(ast.literal_eval(brace + rest))
            except (ValueError, SyntaxError, TypeError):
                raise TopologyError(
                    f"{path}:{number}: expected edge attributes such as {{'latency': '20 ms'}}"
                ) from None
        graph.add_edges_from([(cells[0], cells[1], attributes)])
    return graph
