"""`make test` and `make verify` together run every test, and CI runs the first cases of each."""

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
MARKED_TEST = """
import pytest

pytestmark = pytest.mark.{}

@pytest.mark.parametrize("case", "abc")
def test_slow(case): ...
"""


@pytest.fixture
def run(pytester, monkeypatch):
    """Return a function that runs pytest, and returns the names of the tests that passed."""
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    pytester.makeini("[pytest]\nmarkers = verify\n  thorough\n  essential\n  browser")
    pytester.makepyfile(test_a=TESTS)
    times = {"test_a.py::test_slow": [quick.QUICK.first_case] * 2, "test_a.py::test_long": [2]}
    quick.update_times(pytester.mkdir("tests") / "slow.txt", times)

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
    clock = count(step=quick.QUICK.first_case / 4)  # a case takes three steps
    monkeypatch.setattr(quick, "os", SimpleNamespace(times=lambda: [next(clock)]))
    assert len(run("--record-times")) == 6
    assert run("--quick", "-m", "not verify") == ["new[a]", "slow[b]", "long"]


def record(pytester, **seconds):
    times = {f"test_a.py::test_{name}": [each] * 3 for name, each in seconds.items()}
    quick.update_times(pytester.path / quick.TIMES_FILE, times)


@pytest.mark.parametrize(
    ("share", "cases"), [(0.3, ["a", "b", "c"]), (0.5, ["a", "b"]), (0.6, ["a"]), (20, ["a"])]
)
def test_ci_keeps_the_cases_that_fit_and_at_least_one_of_each_file(run, pytester, share, cases):
    pytester.makepyfile(test_a=MARKED_TEST.format("verify"))
    record(pytester, **{"slow+verify": share * quick.CI.all_cases})
    assert run("--ci") == [f"slow[{case}]" for case in cases]
    assert len(run()) == 3


@pytest.mark.parametrize(("marker", "kept"), [("verify", []), ("browser", ["slow[a]"])])
def test_ci_leaves_out_a_very_slow_test_unless_it_has_another_target(run, pytester, marker, kept):
    pytester.makepyfile(test_a=MARKED_TEST.format(marker) + "def test_fast(): ...")
    record(pytester, **{"slow": 100, "slow+verify": 100})
    assert run("--ci") == [*kept, "fast"]


@pytest.mark.parametrize("option", ["--quick", "--ci"])
def test_essential_test_keeps_all_cases(run, pytester, option):
    pytester.makepyfile(test_a=MARKED_TEST.format("essential"))
    record(pytester, slow=100)
    assert len(run(option)) == 3


def test_slow_test_of_another_target_stays_out_of_verify(run, pytester):
    pytester.makepyfile(test_a=MARKED_TEST.format("browser"))
    record(pytester, slow=100)
    assert run("-m", "thorough") == []


@pytest.mark.parametrize(
    ("options", "imported"),
    [(["-m", "browser"], "b"), (["-m", "verify or thorough"], "a"), (["--quick"], "a"), ([], "ab")],
)
def test_target_imports_only_its_own_files(run, pytester, options, imported):
    touch = "\nopen(__file__ + '.imported', 'w').close()"
    pytester.makepyfile(test_a=TESTS + touch, test_b=MARKED_TEST.format("browser") + touch)
    run(*options)
    found = sorted(path.name for path in pytester.path.glob("*.imported"))
    assert found == [f"test_{each}.py.imported" for each in imported]


def test_recording_keeps_the_times_of_other_tests_that_still_exist(run, pytester, monkeypatch):
    monkeypatch.setattr(quick, "os", SimpleNamespace(times=lambda: [0]))
    record(pytester, deleted=5)
    run("--record-times", "-k", "test_slow")
    assert quick.read_times(pytester.path / quick.TIMES_FILE) == {"test_a.py::test_long": 2}
