"""A sweep reuses the runs of a user's class only while they are current."""

import sys
from pathlib import Path
from types import ModuleType

import pytest
from click.testing import CliRunner

from priomon_results.store import Store
from priomon_results.sweep.table import read_runs
from priomon_sim.cli.main import main
from tests.support import bare
from tests.support.user_folder import PROTOCOL

READ = "int(__import__('pathlib').Path('value').read_text())"
# The settings that select a class, and its source. The outcome depends on whether ON is true.
PLUGINS = {
    "filter": (
        {"filter": "study:Study"},
        "class Study(Filter):\n def worth(self, position, held, now): return bool(ON)",
    ),
    "strategy": (
        {"gossip": {"strategy": "study:Study"}},
        "class Study(Scuttlebutt):\n def round(self, peers, now): super().round(peers[:ON], now)",
    ),
    "detector": (
        {
            "detection": {"detector": "study:Study"},
            "faults": [{"kind": "crash", "at": 1, "nodes": 1}],
        },
        "from priomon_core.baselines.count import Count\n"
        "from priomon_core.failure.swim import Swim\n"
        "class Study(Swim if ON else Count): pass",
    ),
    "protocol": (
        {"gossip": {"strategy": "study:Study"}},
        "class Study(sim.Protocol):\n def begin(self, peers): self.send(peers[0], 0, 9 + ON)",
    ),
    "arrays": (
        {"gossip": {"strategy": "study:Study"}},
        "class Study(sim.ArrayProtocol):\n def received(self, nodes, peers): pass\n"
        " def begin(self, nodes, peers): self.send(nodes, peers, size=9 + ON)",
    ),
}


def sweep(measure="answer max", **options):
    defaults = {"grid": {"nodes": [3]}, "gossip": {"strategy": "study:Study"}, "folder": "out"}
    result = bare.sweep(nodes=3, duration=4, quiet=True, **defaults | {"seeds": 1} | options)
    return list(result.runs[measure])


@pytest.mark.parametrize("edited", ["source", "data"])
@pytest.mark.parametrize("kind", PLUGINS)
def test_sweep_after_an_edit_equals_a_fresh_one(user_folder, kind, edited):
    settings, source = PLUGINS[kind]
    settings = {"measure": "bytes per node", "gossip": {}} | settings
    top = "import priomon_sim as sim\nfrom priomon.plugins import Filter, Scuttlebutt\n"
    results = []
    for value in "01":
        user_folder.write("value", value)
        user_folder.write(
            "study.py", top + source.replace("ON", READ if edited == "data" else value)
        )
        if edited == "data":
            user_folder.forget()
        results.append(sweep(**settings))
    user_folder.forget()
    assert results[0] != results[1] == sweep(folder=None, **settings)


def test_outdated_runs_are_kept_and_never_mixed_with_new_ones(user_folder, capsys):
    user_folder.write_protocol(READ)
    for value, sizes in ((3, [9]), (7, [2]), (7, [2, 9])):
        user_folder.write("value", str(value))
        assert sweep(grid={"nodes": sizes}) == [value] * len(sizes)
    restart, counts = capsys.readouterr().err.splitlines()
    assert "value, which your code reads, has changed" in restart and restart.endswith(
        "as sweep 1."
    )
    assert counts == "runs: 1 completed, 1 reused from the database"
    with Store("out/notebook-sweep.db", readonly=True) as store:
        assert list(read_runs(store, 1)["answer max"]) == [3]


def test_every_point_with_several_seeds_is_checked(user_folder):
    user_folder.write_protocol(f"min(self.cluster_size, {READ})")
    for limit in (5, 8):  # it matters only at the slower point
        user_folder.write("value", str(limit))
        assert sweep(grid={"nodes": [2, 40]}, seeds=2) == [2, 2, limit, limit]


@pytest.mark.parametrize(("seeds", "is_interrupted"), [(2, False), (2, True), (1, False)])
def test_one_run_of_every_point_is_repeated(user_folder, capsys, seeds, is_interrupted):
    user_folder.write_protocol(1, before="print('run')")
    sweep(grid={"nodes": [2, 3, 4]}, seeds=seeds)
    if is_interrupted:
        with Store("out/notebook-sweep.db") as store, store.transaction() as connection:
            connection.execute("UPDATE point SET status = 'pending' WHERE id = 6")
    capsys.readouterr()
    sweep(grid={"nodes": [2, 3, 4]}, seeds=seeds)
    assert capsys.readouterr().out.count("run") == 3 + is_interrupted  # and the missing run


@pytest.mark.essential
def test_run_with_equal_measures_and_another_trace_hash_is_not_reused(user_folder, capsys):
    user_folder.write_protocol(1)
    sweep()
    with Store("out/notebook-sweep.db") as store, store.transaction() as connection:
        connection.execute("UPDATE point SET summary = json_set(summary, '$.trace_hash', '0')")
    sweep()
    assert "starting over instead of resuming: a stored run takes" in capsys.readouterr().err


def test_each_swept_class_is_checked(user_folder):
    user_folder.write_protocol(READ)
    user_folder.write(
        "other.py", PROTOCOL.format(top="", before="", answer=READ.replace("value", "b"))
    )
    for values in ([1, 1], [1, 2], [2, 2]):
        user_folder.write("value", str(values[0]))
        user_folder.write("b", str(values[1]))
        assert sweep(grid={"gossip.strategy": ["study:Study", "other:Study"]}) == values


def test_measure_that_never_repeats_does_not_prevent_reuse(user_folder):
    user_folder.write_protocol("time.perf_counter_ns()", "import time")
    assert sweep() == sweep()


def test_only_failed_repeats_no_complete_run(user_folder):
    user_folder.write_protocol(READ)
    user_folder.write("value", "1")
    sweep()
    Path("value").unlink()
    command = "sweep out/notebook-sweep.yaml -o out --on serial --only-failed"
    assert "runs: 0 completed, 1 reused" in CliRunner().invoke(main, command).output


@pytest.mark.parametrize("data", ["{0: 1, 1: %d}", "[1, %d]", "__import__('numpy').array([1, %d])"])
def test_edit_of_a_notebooks_data_counts_even_if_no_repeated_run_shows_it(
    user_folder, monkeypatch, data
):
    monkeypatch.setattr("priomon_sim.sweeps.run.find_change", lambda *_: None)
    monkeypatch.setitem(sys.modules, "study", notebook := ModuleType("study"))
    for value in (7, 3):
        exec(PROTOCOL.format(top=f"K = {data % value}", before="", answer="K[1]"), vars(notebook))
        assert sweep() == [value]


@pytest.mark.parametrize(
    ("top", "answer"),
    [
        ("", READ),
        ("import numpy", "numpy.loadtxt('value').item()"),
        (f"N = {READ}", "N"),
        ("from table import ROWS", "ROWS[0]"),
        ("import table", "table.ROWS[0]"),
        ("import table", "table.read()"),
        (f"import numpy; T = numpy.array([{READ}, 'a'], object)", "T[0]"),
        (f"class D(dict): __getattr__ = dict.__getitem__\nC = D(n={READ})", "C.n"),
    ],
)
def test_edit_of_a_file_counts_even_if_no_repeated_run_shows_it(
    user_folder, monkeypatch, capsys, top, answer
):
    monkeypatch.setattr("priomon_sim.sweeps.run.find_change", lambda *_: None)
    user_folder.write("table.py", f"def read(): return {READ}\nROWS = [read()]")
    user_folder.write_protocol(answer, top)
    for value, is_reused in ((7, False), (7, True), (3, False)):
        user_folder.write("value", str(value))
        user_folder.forget()
        assert sweep() == [value]
        assert ("1 reused" in capsys.readouterr().err) == is_reused


def test_repeated_run_shows_a_change_that_no_hash_covers(user_folder, monkeypatch, capsys):
    user_folder.write_protocol("int(os.environ['ANSWER'])", "import os")
    for value in (3, 7):
        monkeypatch.setenv("ANSWER", str(value))
        assert sweep() == [value]
    assert "another value of 'answer'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("top", "before"),
    [
        ("", "P('scratch').write_text(str(self.random.random())); P('scratch').read_text()"),
        ("", "P('value').write_text(P('value').read_text() + '1')"),
        ("import pyarrow; NAMES = pyarrow.array(['a', None])", "len(NAMES)"),
        ("class Kind: pass\nKINDS = {Kind(), Kind()}", "len(KINDS)"),
        ("import numpy; T = numpy.zeros((3, 2), 'M8[s]').T, numpy.zeros((0, 2))", "len(T)"),
    ],
)
def test_sweep_resumes_if_no_input_has_changed(user_folder, capsys, top, before):
    user_folder.write("value", "1")
    user_folder.write_protocol(1, f"from pathlib import Path as P\n{top}", before)
    for _ in range(2):
        user_folder.forget()
        assert sweep(seeds=2) == [1, 1]
    assert "2 reused" in capsys.readouterr().err
