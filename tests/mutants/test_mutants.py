"""`make mutants`, tried on a small project."""

import ast
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.mutants.faults import draw_faults
from tests.mutants.ranking import Ranking
from tests.support.waiting import until

ROOT = Path(__file__).parents[2]
MODULE = Path("priomon_toy/prices.py")
PRICES = '''"""Prices."""


def add_tax(price: int | float) -> float | None:
    return price + price


def is_free(price):
    return not price
'''
TESTS = """import os

from priomon_toy.prices import add_tax


def test_add_tax_is_broken_anyway():
    assert add_tax(1) is None


def test_plain_python_adds_tax():
    if os.environ.get("PRIOMON_PURE"):
        assert add_tax(1) == 2
"""


def changed_lines(source, seed=1):
    faults = draw_faults({MODULE: source}, seed)
    return {fault.name: fault.mutated.splitlines()[fault.line - 1].strip() for fault in faults}


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("return a + b", ["return a - b"]),
        ("a.append(b)", ["pass"]),
        ("a.b = b", ["pass"]),
        ("a += b", ["pass"]),
        ("raise a", ["pass"]),
        ("c = b", []),  # deleting this would only cause a NameError
        ("c: list[int | None] = b", []),
    ],
)
def test_faults_change_statements_but_not_annotations(statement, expected):
    source = f"def f(a: int | None, b) -> int | None:\n    {statement}\n"
    assert list(changed_lines(source).values()) == expected


def test_faults_in_real_code_are_valid_python():
    source = (ROOT / "tests/concerning.py").read_text("utf-8")
    faults = list(draw_faults({MODULE: source}, 1))
    assert len(faults) > 10
    for fault in faults:
        assert ast.dump(ast.parse(fault.mutated)) != ast.dump(ast.parse(source))


def test_context_of_a_fault_in_a_decorator_is_the_function():
    source = "@option(default=True)\ndef f():\n    pass"
    assert [fault.context() for fault in draw_faults({MODULE: f"{source}\n"}, 1)] == [source]


def test_a_seed_gives_the_same_faults_after_an_edit():
    assert changed_lines(f"import os\n{PRICES}") == changed_lines(PRICES)
    assert changed_lines(PRICES, seed=2).keys().isdisjoint(changed_lines(PRICES))


def test_the_most_similar_test_runs_first():
    tests = "def test_tax():\n    add_tax(1)\n\n\ndef test_gift():\n    is_free(0)\n"
    ranking = Ranking({MODULE: PRICES, Path("tests/test_shop.py"): tests})
    first = {f.line: ranking.order_tests(f)[0] for f in draw_faults({MODULE: PRICES}, 1)}
    assert first == {5: "tests/test_shop.py::test_tax", 9: "tests/test_shop.py::test_gift"}


@pytest.fixture
def project(tmp_path, monkeypatch):
    """Return a repository with the tool, a module that counts as compiled, and its tests."""
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)  # it may have options of our own plugins
    shutil.copytree(
        ROOT / "tests/mutants", tmp_path / "tests/mutants", ignore=shutil.ignore_patterns("test_*")
    )
    shutil.copy(ROOT / "tests/concerning.py", tmp_path / "tests")
    (tmp_path / "priomon_toy").mkdir()
    (tmp_path / MODULE).write_text(PRICES)
    (tmp_path / MODULE).with_suffix(".pxd").touch()
    (tmp_path / "tests/test_prices.py").write_text(TESTS)
    (tmp_path / "pytest.ini").touch()
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    return tmp_path


def start_tool(project, *options):
    command = [sys.executable, "-m", "tests.mutants", "priomon_toy", *options]
    return subprocess.Popen(command, cwd=project, stdout=subprocess.PIPE, text=True)


@pytest.mark.verify
def test_command_reports_killers_survivors_and_unreliable_tests(project):
    output, _ = start_tool(project).communicate()
    assert "prices.py:5 caught by tests/test_prices.py::test_plain_python_adds_tax" in output
    assert "prices.py:9 SURVIVED 1 tests" in output
    assert "-    return not price\n+    return" in output
    assert "caught 1 of 2 faults" in output
    assert "without a fault: tests/test_prices.py::test_add_tax_is_broken_anyway" in output


@pytest.mark.verify
def test_fault_is_not_decided_if_time_runs_out_before_its_tests(project):
    (project / "tests/test_prices.py").write_text(TESTS.replace("is None", "is not None"))
    (project / "tests/test_unrelated.py").write_text("def test_nothing():\n    pass\n")
    output, _ = start_tool(project, "--seconds", "0").communicate()
    assert "prices.py:9 NOT DECIDED: no time was left for 1 relevant tests" in output
    assert "Survived: 0." in output


@pytest.mark.verify
def test_ctrl_c_leaves_no_fault_and_no_copy(project):
    marker = project / "running in"
    (project / "tests/test_prices.py").write_text(
        "import os, signal\n\ndef test_waits():\n"
        f"    os.symlink(os.getcwd(), {str(marker)!r})\n    signal.pause()\n"
    )
    with start_tool(project) as tool:
        until(marker.exists)
        assert (marker / MODULE).read_text() != PRICES
        tool.send_signal(signal.SIGINT)
        assert "caught 0 of 0" in tool.communicate()[0]
    assert (project / MODULE).read_text() == PRICES
    assert not marker.exists()
