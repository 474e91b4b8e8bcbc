"""Reads a topology from an edge list, a GML file or a GraphML file, optionally gzipped."""

import gzip
import re
import zlib
from io import BytesIO
from pathlib import Path
from xml.etree.ElementTree import Element, ParseError, fromstring

import networkx as nx

from priomon_core.helpers.text_files import NOT_UNICODE
from priomon_sim.inputs.copies import STRAY_BYTES, choose_decoding, is_stored_input
from priomon_sim.inputs.csv_file import LFS_POINTER, LFS_START
from priomon_sim.inputs.edge_list import parse_edge_list
from priomon_sim.network.topology import TopologyError

MAX_FILE_BYTES = 50_000_000
NAME_BOTH_ENDS = "give it a source and a target, or remove it"
GENERATED_ID = re.compile(r"n?\d+")
# Strings and comments, and two numbers that networkx misreads: NP.FLOAT64(0.04), which it writes
# itself, and igraph's 5e-05, which it takes for 5 and an attribute `e`.
GML_NUMPY = re.compile(r'"[^"]*"|#.*|\bNP\.\w+\(([^()]*)\)')
GML_EXPONENT = re.compile(r'"[^"]*"|#.*|(?<![\w.])(\d+)([eE][-+]?\d+)\b')


def read_graph_file(path: Path) -> nx.Graph:
    """Read a file into a networkx graph.

    The extension selects GML or GraphML; anything else is an edge list. Raises `TopologyError`.
    """
    content = _read_bytes(path)
    name = path.name.lower().removesuffix(".gz")
    try:
        if name.endswith(".graphml"):
            graph = _apply_labels(_parse_graphml(path, content))
        elif name.endswith(".gml"):
            graph = _apply_labels(_parse_gml(path, content))
        else:
            graph = parse_edge_list(path, _decode(path, content))
    except RecursionError:
        raise TopologyError(f"{path}: nested too deeply; expected nodes and edges") from None
    names = *graph, *graph.graph.get("display_names", {}).values()
    if any(STRAY_BYTES in str(each) for each in names):
        raise TopologyError(f"{path}: {NOT_UNICODE}")
    return graph


def _read_bytes(path: Path) -> bytes:
    opener = gzip.open if path.suffix.lower() == ".gz" else open
    try:
        with path.open("rb") as raw:
            if raw.read(len(LFS_START)) == LFS_START:
                raise TopologyError(f"{path}: {LFS_POINTER}")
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
    text = content.decode(*choose_decoding(path, content))
    if "\0" in text:
        raise TopologyError(f"{path}: not a text file; if it is a spreadsheet, save it as CSV")
    return text


def _parse_graphml(path: Path, content: bytes) -> nx.Graph:
    try:
        root = fromstring(content)
        graph = nx.read_graphml(BytesIO(content))
        _apply_defaults(graph, root)
    except ParseError as error:
        if STRAY_BYTES in _decode(path, content):  # XML allows them nowhere
            raise TopologyError(f"{path}: {NOT_UNICODE}") from error
        raise TopologyError(
            f"{path}:{error.position[0]}: not XML; expected a GraphML file"
        ) from error
    except (nx.NetworkXError, ValueError, KeyError) as error:
        if re.search(rb"\sdirected\s*=", content) and "directed" in str(error):
            raise TopologyError(
                f"{path}: found both directed and undirected links, expected one kind; remove the "
                'attribute `directed` from the edges, and set edgedefault="undirected"'
            ) from error
        raise TopologyError(f"{path}: not GraphML; expected node and edge elements") from error
    for number, edge in enumerate(root.iterfind(".//{*}edge"), 1):
        has_ends = edge.get("source", "").strip() and edge.get("target", "").strip()
        if not (has_ends or is_stored_input(path)):
            raise TopologyError(f"{path}: edge {number} has an empty end; {NAME_BOTH_ENDS}")
    return graph


def _apply_defaults(graph: nx.Graph, root: Element) -> None:
    """Give each vertex and edge the default values of a GraphML file, which networkx leaves out."""
    types = nx.GraphMLReader().python_type
    holders = {"node": graph.nodes, "edge": graph.edges}
    for key in root.iterfind("{*}key"):
        name, text = key.get("attr.name"), key.findtext("{*}default", "").strip()
        # A shared label or position would not tell the vertices apart.
        if not text or name in (None, "label", "x", "y"):
            continue
        convert = types[key.get("attr.type", "string")]
        value = text.lower() in ("true", "1") if convert is bool else convert(text)
        for kind, items in holders.items():
            if key.get("for", "all") in (kind, "all"):
                graph.graph[f"{kind}_default"][name] = value
                for attributes in items.values():
                    attributes.setdefault(name, value)


def _parse_gml(path: Path, content: bytes) -> nx.Graph:
    text = _decode(path, content)
    empty = re.search(r'\bedge\s*\[[^][]*\b(source|target)\s+"\s*"', text)
    if empty and not is_stored_input(path):
        line = text.count("\n", 0, empty.end()) + 1
        raise TopologyError(f"{path}:{line}: an edge has an empty end; {NAME_BOTH_ENDS}")
    if re.search(r"NP\.|\d[eE]", text):  # much faster than the two substitutions
        text = GML_NUMPY.sub(lambda each: each[1] or each[0], text)
        text = GML_EXPONENT.sub(lambda each: f"{each[1]}.{each[2]}" if each[1] else each[0], text)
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
