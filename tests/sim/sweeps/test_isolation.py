"""Each run of a sweep uses the user's current code, and sees nothing that another run left."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import closing
from importlib import import_module
from pathlib import Path

import psutil
import pytest

import priomon_sim as sim
from priomon_results.sweep.store import Point
from priomon_sim.runner.pools import RunTimeoutError, WorkerDiedError
from priomon_sim.sweeps import isolation
from priomon_sim.sweeps.plan import load_plan
from priomon_sim.sweeps.run import make_pool

SCENARIO = """
nodes: 2
duration: 1 s
gossip: {strategy: "study:Study"}
sweep: {seeds: 1, grid: {nodes: [2]}}
"""
POINT = Point(1, 1, {}, {})
# The code at the top of a module, and a statement that sets `n` to the number of its executions.
VARIABLES = {
    "class attribute": ("", "self.disk.append(0); n = len(self.disk)"),
    "new attribute": ("", "n = Study.n = getattr(Study, 'n', 0) + 1"),
    "global": ("n = 0", "global n; n += 1"),
    "array": ("import numpy; A = numpy.zeros(2)", "A[1] += 1; n = A[1]"),
    "large array": ("import numpy; A = numpy.zeros(10**5)", "A[-1] += 1; n = A[-1]"),
    "cache": (
        "import functools\n@functools.cache\ndef f(): return []",
        "f().append(0); n = len(f())",
    ),
    "late import": ("", "import limits; limits.N += 1; n = limits.N"),
    "instance": ("class C: __slots__ = 'n'\nc = C(); c.n = 0", "c.n += 1; n = c.n"),
}
HIDDEN_STATE = {
    "counter": ("import itertools; C = itertools.count(1)", "n = next(C)"),
    "generator": ("G = (n for n in range(1, 9))", "n = next(G)"),
    "closure": ("f = (lambda a: lambda: a)([])", "f().append(0); n = len(f())"),
    "default": ("def f(a=[]): return a", "f().append(0); n = len(f())"),
    "library": ("import json", "n = json.n = getattr(json, 'n', 0) + 1"),
    "environment": ("import os", "n = 1 + ('SEEN' in os.environ); os.environ['SEEN'] = ''"),
}


@pytest.fixture(autouse=True)
def _files(user_folder):
    user_folder.write("study.yaml", SCENARIO)
    user_folder.write("limits.py", "N = 0")


def open_pool(on="serial"):
    return closing(make_pool(load_plan(Path("study.yaml")).base, on, 1))


def answer_of(outcome):
    assert not outcome.error
    return json.loads(outcome.summary)["custom_measures"]["answer"]["max"]


def answers(pool, runs=3):
    return [answer_of(pool.result(pool.submit(POINT))) for _ in range(runs)]


def sweep(file="study.yaml", **options):
    options = {"grid": {"nodes": [2]}, "folder": "out"} | options
    return list(sim.sweep(file, seeds=1, quiet=True, **options).runs["answer max"])


@pytest.mark.parametrize(
    ("kind", "has_fork"),
    [(kind, True) for kind in VARIABLES | HIDDEN_STATE] + [(kind, False) for kind in VARIABLES],
)
def test_run_sees_no_state_of_earlier_runs(user_folder, monkeypatch, kind, has_fork):
    monkeypatch.setattr(isolation, "HAS_FORK", has_fork)
    user_folder.write_protocol("n", *(VARIABLES | HIDDEN_STATE)[kind])
    with open_pool() as pool:
        assert answers(pool) == [1, 1, 1]


def test_runs_that_leave_no_state_share_a_process(user_folder):
    top = """
import dataclasses, enum, os, typing
Kind = enum.Enum("Kind", "PING PONG")
class Pair(typing.NamedTuple):
    a: int
@dataclasses.dataclass(slots=True)
class Message:
    kind: Kind
"""
    user_folder.write_protocol("os.getpid()", top, "Message(Kind.PING), Pair(1)")
    with open_pool() as pool:
        _, second, third = answers(pool)  # the first may import libraries
    assert second == third != os.getpid()
    assert not psutil.pid_exists(int(third))


def test_global_random_numbers_depend_only_on_the_seed(user_folder):
    user_folder.write_protocol("random.random() + numpy.random.rand()", "import random, numpy")
    with open_pool() as pool:
        first, other, same = (answer_of(pool.compute(Point(1, s, {}, {}))) for s in (1, 2, 1))
    assert first == same != other


@pytest.mark.parametrize("has_fork", [True, False])
def test_attributes_of_the_caller_apply_and_stay(user_folder, monkeypatch, has_fork):
    monkeypatch.setattr(isolation, "HAS_FORK", has_fork)
    user_folder.write_protocol("n", *VARIABLES["class attribute"])
    disk = import_module("study").Study.disk = [7, 7]
    assert sweep(grid={"nodes": [2, 3]}) == [3, 3]
    sim.run("study.yaml", quiet=True)
    assert disk == [7, 7, 0]


def test_output_reaches_the_caller(user_folder, capsys):
    user_folder.write_protocol(1, "LOG = open('log', 'w')", "print('é', end=''); LOG.write('b')")
    with import_module("study").LOG as log, open_pool() as pool:
        log.write("a")
        answers(pool, 2)
    assert (capsys.readouterr().out, Path("log").read_text()) == ("éé", "abb")


def test_run_that_hangs_is_killed(user_folder):
    user_folder.write_protocol("signal.pause()", "import signal")
    children = set(psutil.Process().children())
    with open_pool() as pool:
        with pytest.raises(RunTimeoutError):
            pool.work.run_as_guest(POINT, timeout=0.01)
        assert set(psutil.Process().children()) <= children


def test_edit_during_a_sweep_does_not_reach_it(user_folder):
    user_folder.write_protocol("limits.N", before="import limits")
    with open_pool() as pool:
        user_folder.write("limits.py", "N = 5")
        assert answers(pool, 1) == [0]


def test_module_that_cannot_be_foreseen_gets_a_note(user_folder, capsys):
    user_folder.write_protocol(1, before="exec('import limits')")
    with open_pool() as pool:
        answers(pool, 2)
    assert capsys.readouterr().err.count("limits.py is not saved") == 1


@pytest.mark.parametrize("grid", [{"nodes": [2]}, {"gossip.strategy": ["study:Study"]}])
def test_edit_of_an_imported_module_repeats_the_runs(user_folder, grid, capsys):
    options = {"grid": grid, "gossip": {"strategy": "study:Study" if "nodes" in grid else "tree"}}
    user_folder.write("study.yaml", "nodes: 2\nduration: 1 s")
    user_folder.write_protocol("N", "from limits import N")
    assert sweep(**options) == [0]
    user_folder.write("limits.py", "N = 3")
    assert sweep(**options) == [3]
    assert "changed since you imported limits, study" in capsys.readouterr().err
    assert import_module("study").N == 0
    assert {file.read_text() for file in Path("out").rglob("*limits.py")} == {"N = 0", "N = 3"}


def test_saved_sweep_needs_only_its_folder(user_folder):
    user_folder.write("routes/__init__.py", "from .table import N")
    user_folder.write("routes/table.py", "N = 4")
    user_folder.write_protocol("routes.N", before="import routes")
    sweep()
    user_folder.forget()
    shutil.rmtree("routes")
    Path("study.py").unlink()
    Path("out").rename("moved")
    assert sweep("moved/study-sweep.yaml", folder=None) == [4]


def test_text_parameter_is_not_taken_for_a_class(user_folder):
    user_folder.write_protocol("len(self.filter)")
    with Path("study.py").open("a") as file:
        file.write("    filter: str = sim.parameter('')\n")
    assert sweep(grid={"gossip.parameters.filter": ["limits:N", "x" * 300]}) == [8, 300]
    assert "limits" not in sys.modules


@pytest.mark.verify
def test_class_of_a_script_is_isolated_in_workers_and_saved(user_folder):
    user_folder.write_protocol("n", *VARIABLES["global"])
    with Path("study.py").open("a") as file:
        file.write(
            "n = 1\n"
            "if __name__ == '__main__':\n"
            "    sim.sweep('study.yaml', gossip={'strategy': Study}, grid={'nodes': [2]},\n"
            "              jobs=2, folder='out')\n"
        )
    subprocess.run([sys.executable, "study.py"], check=True, timeout=120)
    assert list(sim.reopen("out/study-sweep.db").runs["answer max"]) == [2] * 6
    Path("study.py").unlink()
    assert sweep("out/study-sweep.yaml", folder=None) == [2]


@pytest.mark.parametrize("on", ["serial", pytest.param("processes", marks=pytest.mark.verify)])
def test_crash_of_a_run_is_reported_with_its_code(user_folder, on):
    user_folder.write_protocol("os._exit(5)", "import os")
    with open_pool(on) as pool, pytest.raises(WorkerDiedError, match="exited with code 5"):
        answers(pool, 1)


@pytest.mark.verify
@pytest.mark.usefixtures("dask")
def test_dask_workers_get_the_current_code_even_if_they_join_later(user_folder):
    from distributed import LocalCluster

    options = {"n_workers": 1, "threads_per_worker": 1, "dashboard_address": "127.0.0.1:0"}
    with LocalCluster(**options) as cluster:
        on = cluster.scheduler_address.replace("tcp", "dask")
        for start in (10, 20):
            user_folder.write("plain/limit.py", f"N = {start}")
            user_folder.write_protocol("limit.N", "from plain import limit", "limit.N += 1")
            with open_pool(on) as pool:
                shutil.rmtree("plain")
                assert answers(pool, 2) == [start + 1] * 2
            user_folder.forget()

        # Each run waits until two workers have begun one.
        top = """
import glob, os, time
def meet():
    open(f"worker-{os.getppid()}", "w").close()
    while len(glob.glob("worker-*")) < 2:
        time.sleep(0.05)
    return os.getppid()
"""
        user_folder.write_protocol("meet()", top)
        with open_pool(on) as pool:
            futures = [pool.submit(POINT) for _ in range(min(pool.slots, 8))]
            cluster.scale(2)
            assert len({answer_of(future.result(120)) for future in futures}) == 2


@pytest.mark.parametrize(("statement", "notes"), [("RESULTS.append(1)", 1), ("len(RESULTS)", 0)])
def test_caller_learns_that_runs_cannot_change_its_variables(user_folder, capsys, statement, notes):
    user_folder.write_protocol(1, "RESULTS = []", statement)
    sweep(grid={"nodes": [2, 3]})
    assert capsys.readouterr().err.count("to collect results") == notes
