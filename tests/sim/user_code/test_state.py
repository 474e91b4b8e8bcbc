"""Snapshots restore the user's variables, leave resources alone, and report changes."""

import sys
from types import ModuleType

import pytest

from priomon_sim.user_code.state import Snapshot


@pytest.fixture
def run_cell(monkeypatch):
    """Return a function that runs a statement in a notebook's class, and restores the state."""

    def run_cell(top, statement, meanwhile=""):
        notebook = ModuleType("__main__")
        monkeypatch.setitem(sys.modules, "__main__", notebook)
        exec(f"{top}\nclass Study:\n    def begin(self): {statement}", vars(notebook))
        snapshot = Snapshot([notebook.Study], ["__main__"])
        notebook.Study().begin()
        exec(meanwhile, vars(notebook))
        return notebook, snapshot.restore()

    return run_cell


@pytest.mark.parametrize(
    ("top", "statement"),
    [
        ("import networkx; X = networkx.path_graph(3)", "X.degree[0], X.adj[1], list(X.edges)"),
        ("import numpy; X = numpy.full(3, numpy.nan)", "X.sum()"),
        ("import logging; X = logging.getLogger('study')", "X.debug('a')"),
        ("import enum\nclass X(enum.Flag): A = 1; B = 2", "X.A | X.B"),
        ("import pathlib, re; X = pathlib.Path('a'), re.compile('a')", "X[1].match(str(X[0]))"),
        ("import dataclasses\n@dataclasses.dataclass(slots=True)\nclass X: a: int", "repr(X(1))"),
        ("class X: a: int", "X.__annotations__"),
        ("from sys import modules", "modules['__main__'] = modules.pop('__main__')"),
        ("X = []; X.append(X)", "len(X)"),
    ],
)
def test_reading_is_no_change(run_cell, top, statement):
    assert not any(run_cell(top, statement)[1])


def test_variable_that_the_class_does_not_use_belongs_to_the_caller(run_cell):
    notebook, changes = run_cell("mine = []; history = []", "mine.append(1)", "history.append(1)")
    assert (notebook.mine, notebook.history, changes.restored) == ([], [1], {"__main__.mine"})


def test_object_that_owns_a_file_keeps_its_buffer_and_is_reported(run_cell):
    top = "import io\nclass Log: pass\nlog = Log(); log.file = io.StringIO(); log.rows = []"
    notebook, changes = run_cell(top, "log.rows.append(1)")
    assert (notebook.log.rows, changes) == ([1], (set(), {"__main__.log"}))
