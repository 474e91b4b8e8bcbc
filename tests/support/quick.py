"""A pytest plugin that keeps `make test` quick, by leaving expensive cases to `make verify`.

These get the marker `thorough`:

- the statistical tests in tests/truth;
- most cases of the slow tests, whose CPU times are in tests/slow.txt;
- property tests.

`--quick` leaves out the first two kinds, and gives the third fewer examples. Without that option,
all of them run. A test that tests/slow.txt does not list always runs in full.
"""

import os
import re
from collections import Counter, defaultdict
from statistics import fmean

import pytest
from hypothesis import is_hypothesis_test, settings

TIMES_FILE = "tests/slow.txt"
HEADER = (
    "# CPU seconds per case; see support/quick.py. To renew: pytest -n logical --record-times\n"
)
STATISTICAL_TESTS = "tests/truth/"
SECONDS_PER_TEST = 0.2  # a test keeps the cases that fit, and at least one
MAX_CASE_SECONDS = 0.5  # unless that one takes longer than this
QUICK_EXAMPLES = 10
OTHER_TARGET = re.compile(
    r"(?m)^pytestmark = .*mark\.(verify|journeys|answers|browser|containers|packages)\b"
)


def pytest_addoption(parser):
    parser.addoption("--quick", action="store_true", help="Leave out most cases of slow tests.")
    parser.addoption("--record-times", action="store_true", help=f"Rewrite {TIMES_FILE}.")


def pytest_configure(config):
    if config.getoption("record_times"):
        config.pluginmanager.register(Recorder())


def pytest_ignore_collect(collection_path, config):
    """Do not import a file whose tests would all be deselected."""
    if config.getoption("quick") and collection_path.match("test_*.py"):
        return True if OTHER_TARGET.search(collection_path.read_text("utf-8")) else None
    return None


@pytest.hookimpl(tryfirst=True)  # before `-m` selects by marker
def pytest_collection_modifyitems(config, items):
    _, *lines = (config.rootpath / TIMES_FILE).read_text("utf-8").splitlines()
    times = {name: float(seconds) for seconds, name in map(str.split, lines)}
    cases, left_out = Counter(), set()
    for item in items:
        name = function_of(item)
        cases[name] += not item.get_closest_marker("verify")
        if is_hypothesis_test(item.obj):
            item.add_marker("thorough")
            if config.getoption("quick"):
                limit_examples(item.function)
        elif name.startswith(STATISTICAL_TESTS) or not fits(cases[name], times.get(name, 0)):
            item.add_marker("thorough")
            left_out.add(item)
    if config.getoption("quick"):
        config.hook.pytest_deselected(items=list(left_out))
        items[:] = [item for item in items if item not in left_out]


def limit_examples(test):
    """Lower a property test's number of examples. A profile would not override its `@settings`."""
    own = test._hypothesis_internal_use_settings
    if own.max_examples > QUICK_EXAMPLES:
        test._hypothesis_internal_use_settings = settings(own, max_examples=QUICK_EXAMPLES)


def fits(cases, seconds_per_case):
    return cases * seconds_per_case <= (MAX_CASE_SECONDS if cases == 1 else SECONDS_PER_TEST)


def function_of(item):
    return item.nodeid.partition("[")[0]


def format_times(times):
    """Return the text of `TIMES_FILE`, from the seconds of each case of each test."""
    return HEADER + "".join(
        f"{fmean(cases):.3f} {name}\n"
        for name, cases in sorted(times.items())
        if not fits(len(cases), fmean(cases))
    )


class Recorder:
    """Measures the CPU time of each case, with its fixtures and subprocesses."""

    def __init__(self):
        self._times = defaultdict(list)
        self._started = 0

    def pytest_runtest_logstart(self):
        self._started = sum(os.times()[:4])

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self):
        report = yield
        report.cpu_seconds = sum(os.times()[:4]) - self._started
        return report

    def pytest_runtest_logreport(self, report):
        if report.when == "teardown":
            self._times[function_of(report)].append(report.cpu_seconds)

    def pytest_sessionfinish(self, session):
        if not hasattr(session.config, "workerinput"):  # a worker of xdist has only some reports
            (session.config.rootpath / TIMES_FILE).write_text(format_times(self._times), "utf-8")
