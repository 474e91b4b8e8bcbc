"""Traces, matrices and edge lists accept the same separators, decimal marks and encodings."""

import pytest

from priomon_sim.inputs.cells import find_factor
from priomon_sim.inputs.latency_matrix import LatencyMatrix
from priomon_sim.inputs.trace import read_trace
from priomon_sim.scenario.graph_import import read_graph

FORMATS = [(",", ".", "utf-8-sig"), (";", ",", "utf-8"), ("\t", ".", "utf-16")] + [
    (separator, mark, "utf-8") for separator in ("\t", ";\t", "|", " | ", "  ") for mark in ".,"
]


@pytest.fixture(params=FORMATS, ids=repr)
def save(request, tmp_path):
    separator, mark, encoding = request.param

    def write(text):
        (tmp_path / "table").write_text(text.replace(" ", separator).replace(".", mark), encoding)
        return tmp_path / "table"

    return write


def test_trace(save):
    file = save("time node cpu\n0 köln 0.125\n1 köln 12.375\n")
    trace = read_trace(file, {"cpu": None}, time="time")
    assert (trace.nodes, trace.series[0].tolist()) == (["köln"], [[0.125], [12.375]])


def test_matrix(save):
    matrix = LatencyMatrix(save("from köln oslo\nköln 1 0.125\noslo 12.375 2\n"))
    assert matrix.regions == ["köln", "oslo"]
    assert matrix.between([0, 1]).tolist() == [[1, 0.125], [12.375, 2]]


@pytest.mark.parametrize("header", ["", "source target weight\n"])
def test_edge_list(save, header):
    file = save(f"{header}köln oslo 0.125\noslo rome 12.375\n")
    graph = read_graph(file, 3, {"latency": "weight ms"})
    assert graph.names == ["köln", "oslo", "rome"]
    assert [graph.conditions[1, end]["latency"] for end in (0, 2)] == [125_000, 12_375_000]


def test_degree_sign_is_optional():
    assert [find_factor(unit, "°C") for unit in ("C", "F")] == [1, None]
