"""The used cells of a file must be Unicode, but a stored copy is read as its run has read it."""

from pathlib import Path

import pytest

from priomon_core.errors import PriomonError
from priomon_sim.inputs.copies import name_copy
from priomon_sim.inputs.csv_file import START_BYTES, CsvFile
from priomon_sim.inputs.graph_files import read_graph_file
from priomon_sim.inputs.latency_matrix import LatencyMatrix
from priomon_sim.inputs.trace import read_delays, read_trace
from priomon_sim.inputs.trace_columns import Columns
from priomon_sim.scenario.graph_import import DEFAULT_ATTRIBUTES, read_graph

ADVICE = "save the file as UTF-8"
RECORDING = "time,node,cpu\n0,köln,1\n1,köln,2\n"
LONG = "time,node,cpu\n" + "".join(f"{time},oslo,1\n" for time in range(START_BYTES // 8))


def read_machines(path):
    return read_trace(path, {"cpu": None}, time="time").nodes


def read_load(path):
    return read_trace(path, {"load": Columns(["cpu"])}, time="time").nodes


def read_size(path):
    return read_trace(path, {"cpu": Columns(["größe"])}, time="time").nodes


def read_edges(path):
    return [*read_graph(path, 2, DEFAULT_ATTRIBUTES).names]


FILES = [
    ("it.csv", RECORDING, read_machines),
    ("it.csv", "from,köln,oslo\nköln,1,2\noslo,2,1\n", lambda path: LatencyMatrix(path).regions),
    ("it.txt", "köln oslo\n", read_graph_file),
    ("it.gml", 'graph [ node [ id "köln" ] ]', read_graph_file),
]


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, "cp1252")
    return path


def store(path: Path):
    (path.parent / "inputs").mkdir()
    return path.rename(path.parent / "inputs" / name_copy(path))


@pytest.mark.parametrize("prefix", ["", "inputs/", "inputs/20260314-"])
@pytest.mark.parametrize(
    ("name", "text", "read"), [*FILES, ("it.graphml", "<graphml>köln</graphml>", read_graph_file)]
)
def test_users_file_is_refused_with_advice(tmp_path, prefix, name, text, read):
    with pytest.raises(PriomonError, match=ADVICE):
        read(write(tmp_path / (prefix + name), text))


@pytest.mark.parametrize(("name", "text", "read"), FILES)
def test_copy_is_read_as_windows_1252(tmp_path, name, text, read):
    assert "köln" in read(store(write(tmp_path / name, text)))


def test_copy_of_a_folder_is_read_as_windows_1252(tmp_path):
    folder = write(tmp_path / "week" / "a.csv", "time,cpu,größe\n0,1,1\n1,2,1\n").parent
    assert "größe" in str(read_trace(store(folder), {"cpu": None}, time="time").notes)


@pytest.mark.parametrize(
    ("name", "text", "read", "names"),
    [
        ("it.csv", "time,node,cpu,°C\n0,a,1,heiß\n1,a,2,\n", read_machines, ["a"]),
        ("it.csv", "Größen\ntime,a,b,Ort\n0,2,3,Köln\n1,2,3,Köln\n", read_machines, ["a", "b"]),
        ("it.csv", "Städte\nx,a,b,Büro\na,1,2,Köln\nb,2,1,\n", FILES[1][2], ["a", "b"]),
        ("it.csv", "# für\nsource,target,latency,Büro\na,b,2 ms,Köln\n", read_edges, ["a", "b"]),
        ("it.gml", 'graph [ node [ id "a" x_ "ö" ] node [ id "b" ] ]', read_edges, ["a", "b"]),
    ],
)
def test_stray_bytes_do_not_matter_outside_of_used_cells(tmp_path, name, text, read, names):
    assert read(write(tmp_path / name, text)) == names


@pytest.mark.parametrize(
    ("name", "text", "read"),
    [
        ("it.csv", "time,cpu\n0,1\n1,1\xa0234\n", read_machines),
        ("it.csv", "time,cpu\n1 Mär 2026,1\n2 Mär 2026,2\n", read_machines),
        ("it.csv", "time,köln,oslo\n0,2,3\n1,2,3\n", read_machines),
        ("it.csv", "time,cpu (°)\n0,2\n1,2\n", read_machines),
        ("it.csv", "time,größe\n0,2\n1,2\n", read_size),
        ("it.csv", "x,a,b\na,1,2 µs\nb,2,1\n", FILES[1][2]),
        ("it.csv", "source,target,latency\na,b,2 µs\n", read_edges),
        ("it.csv", "source,target,latency (µs)\na,b,2\n", read_edges),
        ("it.gml", 'graph [ node [ id 0 label "köln" ] ]', read_graph_file),
    ],
)
def test_stray_bytes_in_a_used_cell_are_refused(tmp_path, name, text, read):
    with pytest.raises(PriomonError, match=ADVICE):
        read(write(tmp_path / name, text))


def test_unicode_file_may_have_a_replacement_character(tmp_path):
    (tmp_path / "it.csv").write_text(RECORDING.replace("ö", "\ufffd"), "utf-8")
    assert read_machines(tmp_path / "it.csv") == ["k\ufffdln"]


def test_late_stray_byte_is_replaced_only_in_a_copy(tmp_path):
    file = write(tmp_path / "it.csv", f"{LONG}0,köln,1\n1,köln,1\n")
    with pytest.raises(PriomonError, match=ADVICE):
        read_machines(file)
    assert set(read_machines(store(file))) == {"oslo", "k\ufffdln"}


@pytest.mark.parametrize(
    ("limit", "text", "read"),
    [
        ("", "time,cpu,node\n0,1,a\n1,1e999,a\n", read_load),
        ("", "latency_ms\n1\n4000000\n", read_delays),
        ("trace.MAX_DELAYS", "latency_ms\n1\n2\n3\n", read_delays),
        ("trace_store.MAX_MACHINES", f"{RECORDING.replace('ö', 'o')}0,b,1\n1,b,2\n", read_machines),
        ("csv_file.MAX_LINE_CHARS", "time,cpu\n0,1\n1,2\n", lambda it: CsvFile(it).sample),
        ("latency_matrix.MAX_REGIONS", "from,a,b\na,1,2\nb,2,1\n", LatencyMatrix),
        ("edge_list.MAX_LINE_CHARS", "a b\n", read_graph_file),
    ],
)
def test_limits_do_not_apply_to_a_copy(tmp_path, monkeypatch, limit, text, read):
    if limit:
        monkeypatch.setattr(f"priomon_sim.inputs.{limit}", 1)
    with pytest.raises(PriomonError, match=r"the limit|finite|at most"):
        read(file := write(tmp_path / "it.csv", text))
    assert read(store(file))
