"""Edge lists as common programs write them."""

from pathlib import Path

import networkx as nx
import pytest

from priomon_sim.inputs.edge_list import parse_edge_list
from priomon_sim.network.topology import TopologyError
from priomon_sim.scenario.graph_import import read_graph

PATH = ["a|b", "b|c"]
CASES = {
    "pandas": (",source,target\n0,a,b\n1,b,c\n", PATH),
    "pandas with tabs": ("\tsource\ttarget\n0\ta\tb\n1\tb\tc\n", PATH),
    "other order": ("Id;Target;Source\n7;b;a\n8;c;b\n", PATH),
    "title": ("Our network,\n,\nFrom,To\na,b\nb,c\n", PATH),
    "header node1": ("node1,node2\na,b\nb,c\n", PATH),
    "header u v": ("u v\na b\nb c\n", PATH),
    "edge node1": ("node1,node2\nnode2,node3\n", ["node1|node2", "node2|node3"]),
    "spaces after commas": ("a, b\nb, c  # last\n", PATH),
    "weights": ("a b 0.5\nb c 2 #slow\n", PATH),
    "decimal commas": ("a;b;0,5\nb;c;1,5\n", PATH),
    "CAIDA": ("# relationships\na|b|0|bgp\nb|c|-1|mlp\n", PATH),
    "bars and spaces": ("New York|a\nb|a\n", ["New York|a", "b|a"]),
    "aligned": ("a\tb\nb\t\tc\n", PATH),
    "quoted": ('a,"Portland, ME"\na,"Portland, OR"\n', ["a|Portland, ME", "a|Portland, OR"]),
    "spaces in names": ("New York,a\nLos Angeles,a\n", ["New York|a", "Los Angeles|a"]),
    "number signs": ("a,Room #1\na,Room #2\n", ["a|Room #1", "a|Room #2"]),
    "comments without a space": ("a b#first\nb c#and last\n", PATH),
    "comments on one node": ("a b#fast\nc b#slow\n", PATH),
    "numbered comments": ("a b#1\nc b#2\n", PATH),
    "hashes": ("r#0 r#1 2#slow\nr#1 db#a # last\n", ["r#0|r#1", "r#1|db#a"]),
    "hashes and comments": ("r#0 a#x\na b#the end\n", ["r#0|a", "a|b"]),
    "hashes in leaves": ("hub r#a\nhub r#b\n", ["hub|r#a", "hub|r#b"]),
    "quoted hashes": ('a "r#1"\nb "r#2"\n', ["a|r#1", "b|r#2"]),
    "coordinates": ("0,0 0,1\n0,1 1,1\n", ["0,0|0,1", "0,1|1,1"]),
    "tuples": ("(0, 0) (0, 1) {}\n(0, 1) (1, 1) {}\n", ["(0, 0)|(0, 1)", "(0, 1)|(1, 1)"]),
}


@pytest.mark.parametrize("case", CASES)
def test_edges_are_read(case):
    text, edges = CASES[case]
    expected = nx.Graph([edge.split("|") for edge in edges])
    assert nx.utils.edges_equal(parse_edge_list(Path("edges"), text).edges, expected.edges)


@pytest.mark.parametrize("separator", " \t,;")
@pytest.mark.parametrize("names", [("as|1", "as|2"), ("gi|1|2", "b")])
def test_bars_can_be_part_of_names(names, separator):
    assert [*parse_edge_list(Path("edges"), separator.join(names)).edges] == [names]


def test_header_names_the_attributes_but_not_the_row_number():
    graph = parse_edge_list(Path("edges"), ",latency,source,target\n0,20 ms,a,b\n1,,b,c\n")
    assert [*graph.edges(data=True)] == [("a", "b", {"latency": "20 ms"}), ("b", "c", {})]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a,b\nb,c\nc\n", "edges:3: expected the names of two nodes"),
        ('a,b\nb,"c\nd"\n', "edges:2: a quote is not closed"),
        ("source,latency\na,5 ms\n", "edges:1: expected a header that has both"),
    ],
)
def test_incomplete_file_is_refused(text, message):
    with pytest.raises(TopologyError, match=message):
        parse_edge_list(Path("edges"), text)


def test_wrong_number_of_nodes_shows_the_names_that_were_read(tmp_path):
    (tmp_path / "edges.csv").write_text("left,right\na,b\n")
    with pytest.raises(TopologyError, match=r"found 4 nodes, expected 2; .*'left', 'right', 'a'"):
        read_graph(tmp_path / "edges.csv", 2)
