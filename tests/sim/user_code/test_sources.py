"""A result's hash and saved inputs cover all of the user's code that made it."""

import sys
from importlib import import_module, reload
from types import ModuleType

import pytest

from priomon_sim.user_code.sources import find_outdated, find_sources, hash_class


def load_class():
    return import_module("study").Study


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("import numpy, json, missing", ""),
        ("from limits import HOPS", "limits"),
        ("import routes.table", "routes routes.table routes.listed limits"),
        ("from routes import *", "routes routes.listed"),
        ("from plain.inner import deep", "plain.inner.deep"),
        ("importlib.import_module('limits')", "limits"),
        ("importlib.import_module(self.name)", "routes routes.table routes.listed limits"),
    ],
)
def test_modules_are_found_without_importing_them(user_folder, statement, expected):
    user_folder.write("limits.py", "HOPS = 3")
    user_folder.write("routes/__init__.py", "__all__ = ['listed']")
    user_folder.write("routes/listed.py", "")
    user_folder.write("routes/table.py", "from . import listed\nimport limits")
    user_folder.write("plain/inner/deep.py", "not Python at all")
    user_folder.write_protocol(1, top=f"if False: {statement}")
    assert set(find_sources([load_class()])) == {"study", *expected.split()}
    assert sys.modules.keys().isdisjoint(expected.split())


def test_old_code_never_gets_the_hash_of_its_edited_file(user_folder):
    user_folder.write("limits.py", "HOPS = 7")
    user_folder.write_protocol("HOPS", top="from limits import HOPS")
    original = hash_class(load_class())
    user_folder.write("limits.py", "HOPS = 3")
    edited = hash_class(load_class())
    assert find_outdated(find_sources([load_class()])) == {"study", "limits"}
    reload(sys.modules["limits"])
    assert find_outdated(find_sources([load_class()])) == {"study"}
    reload(sys.modules["study"])
    assert not find_outdated(find_sources([load_class()]))
    assert len({original, edited, hash_class(load_class())}) == 3


def test_edit_between_the_import_and_the_first_run_is_noticed(user_folder, monkeypatch):
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    user_folder.write_protocol(7)
    old = load_class()
    user_folder.write_protocol(33)
    assert find_outdated(find_sources([old])) == {"study"}
    user_folder.forget()
    assert not find_outdated(find_sources([load_class()]))


CELL = """
import limits, priomon_sim as sim
SCALE = 2
def hops(extra=5): return [limits.HOPS * SCALE for _ in "a"]
class Study(sim.Protocol):
    size: int = sim.parameter(8)
    def begin(self, peers): hops() + 1
"""


@pytest.mark.parametrize("edit", ["23", "56", "89", "14", "*+"])
def test_class_in_a_notebook_is_hashed_by_its_code(user_folder, monkeypatch, edit):
    def run_cell(text):
        notebook = ModuleType("notebook")
        monkeypatch.setitem(sys.modules, "notebook", notebook)
        exec(text, vars(notebook))
        return notebook.Study

    user_folder.write("limits.py", "HOPS = 7")
    original = hash_class(run_cell(CELL))
    assert hash_class(run_cell(f"unrelated = 1\n{CELL}")) == original
    assert hash_class(run_cell(CELL.replace(*edit))) != original
    assert set(find_sources([run_cell(CELL)])) == {"limits"}
