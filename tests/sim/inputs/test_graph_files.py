"""What a graph file's reader refuses, and what it says that it has ignored."""

import gzip

import networkx as nx
import pytest

from priomon_core.errors import PriomonError
from priomon_sim.inputs import graph_files
from priomon_sim.inputs.copies import name_copy
from priomon_sim.scenario.graph_import import import_graph, read_graph

LATENCY = {"latency": "delay"}


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        ("g.txt.gz", b"0 1\n", "not a gzip file"),
        ("g.txt.gz", gzip.compress(b"0 1\n" * 26, mtime=0), "the limit for a graph"),
        ("g.gml", b"graph [ node", "not GML"),
        ("g.txt", b"0 1\n" * 25, "no edge has the attribute 'delay'"),
        ("g.txt", b"0 1 {'delay': 'soon'}\n", "edge from node0 to node1: delay: "),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_bad_graph_file_is_explained(tmp_path, monkeypatch, name, content, message):
    monkeypatch.setattr(graph_files, "MAX_FILE_BYTES", 100)
    (tmp_path / name).write_bytes(content)
    with pytest.raises(PriomonError, match=message):
        read_graph(tmp_path / name, 2, LATENCY)


def test_numbered_vertices_are_named_after_their_labels(tmp_path):
    nodes = 'node [ id 0 label "New York" ] node [ id 1 label "Rome" ]'
    (tmp_path / "g.gml").write_text(f"graph [ {nodes} edge [ source 0 target 1 ] ]")
    assert list(read_graph(tmp_path / "g.gml", 2).names) == ["New_York", "Rome"]


@pytest.mark.parametrize(
    ("edges", "note"),
    [
        ([(0, 1, 0.999)], ""),
        ([(0, 1, 0.1), (1, 1, 5)], "self-loops in the topology were ignored: 1"),
    ],
)
def test_doubtful_edges_get_a_note(edges, note):
    source = nx.MultiGraph([(a, b, {"delay": delay}) for a, b, delay in edges])
    graph = import_graph(source, 2, "graph", LATENCY)
    assert [text.endswith(note) for text in graph.notes] == [True] * bool(note)
    assert graph.conditions[1, 0] == {"latency": round(edges[0][2] * 1e9)}


@pytest.mark.parametrize(("scope", "last"), [("edge", 0.3), ("all", 0.3), ("node", None)])
def test_graphml_default_applies_where_a_value_is_missing(tmp_path, scope, last):
    (tmp_path / "g.graphml").write_text(
        '<graphml xmlns="http://graphml.graphdrawing.org/xmlns">'
        f'<key id="d" for="{scope}" attr.name="delay" attr.type="double">'
        "<default>0.3</default></key>"
        '<key id="r" for="node" attr.name="rack" attr.type="string"><default/></key>'
        '<graph edgedefault="undirected"><node id="a"/><node id="b"/><node id="c"/>'
        '<edge source="a" target="b"><data key="d">0.1</data></edge><edge source="b" target="c"/>'
        "</graph></graphml>"
    )
    graph = graph_files.read_graph_file(tmp_path / "g.graphml")
    assert [*graph.edges(data="delay")] == [("a", "b", 0.1), ("b", "c", last)]
    assert graph.nodes["a"] == ({} if scope == "edge" else {"delay": 0.3})


@pytest.mark.parametrize("default", ["0", "-1", "NaN"])
def test_invalid_graphml_default_is_ignored_with_a_note(tmp_path, default):
    (tmp_path / "g.graphml").write_text(
        '<graphml xmlns="http://graphml.graphdrawing.org/xmlns">'
        f'<key id="d" for="all" attr.name="rate" attr.type="double"><default>{default}</default>'
        '</key><graph edgedefault="undirected"><node id="a"><data key="d">5</data></node>'
        '<node id="b"/><node id="c"/><edge source="b" target="c"/>'
        '<edge source="a" target="b"><data key="d">5</data></edge></graph></graphml>'
    )
    source = graph_files.read_graph_file(tmp_path / "g.graphml")
    graph = import_graph(source, 3, "graph", {"bandwidth": "rate MB/s"}, {"upload": "rate MB/s"})
    assert graph.conditions.keys() == {(0, 1), (1, 0)}
    assert graph.line_rates.keys() == {0}
    assert ["default for rate was ignored" in note for note in graph.notes] == [True]


@pytest.mark.parametrize("default", ["0", "unknown"])
def test_graphml_default_does_not_place_the_vertices(tmp_path, default):
    keys = "".join(
        f'<key id="{axis}" for="node" attr.name="{axis}" attr.type="string">'
        f"<default>{default}</default></key>"
        for axis in "xy"
    )
    (tmp_path / "g.graphml").write_text(
        f'<graphml xmlns="http://graphml.graphdrawing.org/xmlns">{keys}'
        '<graph edgedefault="undirected"><edge source="a" target="b"/></graph></graphml>'
    )
    source = graph_files.read_graph_file(tmp_path / "g.graphml")
    assert import_graph(source, 2, "graph", {}, False).positions is None


GRAPHML = '<graphml xmlns="http://graphml.graphdrawing.org/xmlns"><graph>{}</graph></graphml>'
POINTER = "version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 9\n"


@pytest.mark.parametrize(
    ("name", "text", "cause"),
    [
        ("g.graphml", GRAPHML.format('<edge source="a" target=""/>'), "edge 1 has an empty end"),
        ("g.graphml", GRAPHML.format('<edge source="a"/>'), "edge 1 has an empty end"),
        ("g.gml", 'graph [\nnode [ id "a" ] edge [ source "a" target "" ] ]', "2: .* empty end"),
        ("g.csv", "a,b\nb,c\na,\n", "3: an edge has an empty end"),
        ("g.gml", "graph [ " + "a [ " * 5000 + "]" * 5001, "nested too deeply"),
        ("g.txt", "a b " + "( " * 60_000, "1: found a line of more than 100,000"),
        ("g.txt", POINTER, "git lfs pull"),
        ("g.gml.gz", POINTER, "git lfs pull"),
    ],
    ids=range(8),
)
def test_refusal_names_the_cause(tmp_path, name, text, cause):
    (tmp_path / name).write_text(text)
    with pytest.raises(PriomonError, match=cause):
        graph_files.read_graph_file(tmp_path / name)


def test_stored_copy_with_an_empty_end_still_opens(tmp_path):
    path = tmp_path / "inputs" / "g.graphml"
    path.parent.mkdir()
    path.write_text(GRAPHML.format('<edge source="a" target=""/>'))
    assert len(graph_files.read_graph_file(path.rename(path.with_name(name_copy(path))))) == 2
