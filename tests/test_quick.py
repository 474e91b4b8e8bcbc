"""`make test` and `make verify` together run every test."""

from itertools import count
from types import SimpleNamespace

import pytest

from tests.support import quick

TESTS = """
import pytest

@pytest.mark.parametrize("case", "ab")
def test_new(case): ...

@pytest.mark.parametrize("case", [pytest.param("a", marks=pytest.mark.verify), "b", "c"])
def test_slow(case): ...

def test_long(): ...
"""
PROPERTY_TEST = """
from hypothesis import given, settings, strategies

@settings(max_examples=30)
@given(strategies.integers())
def test_property(number):
    print("an example")
"""


@pytest.fixture
def run(pytester, monkeypatch):
    """Return a function that runs pytest, and returns the names of the tests that passed."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makeini("[pytest]\nmarkers = verify\n  thorough")
    pytester.makepyfile(test_a=TESTS)
    times = {"test_a.py::test_slow": [0.5, 0.5], "test_a.py::test_long": [2]}
    (pytester.mkdir("tests") / "slow.txt").write_text(quick.format_times(times))

    def run(*options):
        passed, _, _ = pytester.inline_run(*options, plugins=[quick]).listoutcomes()
        return [report.head_line.removeprefix("test_") for report in passed]

    return run


def test_each_case_runs_in_exactly_one_target(run):
    assert run("--quick", "-m", "not verify") == ["new[a]", "new[b]", "slow[b]"]
    assert run("-m", "verify or thorough") == ["slow[a]", "slow[c]", "long"]


@pytest.mark.parametrize(("option", "examples"), [("--quick", 10), ("-mthorough", 30)])
def test_only_a_quick_run_limits_examples(run, pytester, capsys, option, examples):
    pytester.makepyfile(test_a=PROPERTY_TEST)
    assert run(option, "--capture=no") == ["property"]
    assert capsys.readouterr().out.count("an example") == examples


def test_recorded_times_decide_the_next_run(run, monkeypatch):
    clock = count(step=0.15)
    monkeypatch.setattr(quick, "os", SimpleNamespace(times=lambda: [next(clock)]))
    assert len(run("--record-times")) == 6
    assert run("--quick", "-m", "not verify") == ["new[a]", "slow[b]", "long"]
