"""A pytest plugin that runs only the first cases of slow tests, for `make test` and for CI.

tests/slow.txt has the CPU time per case of each slow test. `--quick` and `--ci` keep the cases that
fit their allowance, so the choice changes only with that file. A test that it does not list, or
that has the marker `essential`, always runs in full. Without these options, every case runs.

Under `--ci`, every file outside tests/truth keeps a test, however slow.

`--quick` also leaves out tests/truth, and gives property tests fewer examples. Whatever it leaves
out or shortens gets the marker `thorough`, by which `make verify` finds it.
"""

import math
import os
import re
from collections import Counter, defaultdict
from statistics import fmean
from typing import NamedTuple

import pytest
from hypothesis import is_hypothesis_test, settings

TIMES_FILE = "tests/slow.txt"
HEADER = "# CPU seconds per case; see support/quick.py. CONTRIBUTING.md says how to renew them.\n"
STATISTICAL_TESTS = "tests/truth/"
QUICK_EXAMPLES = 10
# Each of these markers has a target in the Makefile, and `make verify` leaves their tests alone.
# The target collects only the files that contain the text "mark.NAME".
TARGETS = (
    "journeys",
    "answers",
    "browser",
    "containers",
    "packages",
    "kubernetes",
    "windows",
    "arm",
)
MODULE_MARKER = re.compile(rf"(?m)^pytestmark = .*mark\.(verify|{'|'.join(TARGETS)})\b")


class Cost(NamedTuple):
    """The number of a test's cases up to and including this one, and the CPU time of each."""

    cases: int
    seconds_per_case: float


class Allowance(NamedTuple):
    """The CPU seconds that one test may take."""

    all_cases: float
    first_case: float

    def fits(self, cases, seconds_per_case):
        return cases * seconds_per_case <= (self.first_case if cases == 1 else self.all_cases)


QUICK = Allowance(all_cases=0.15, first_case=0.3)
CI = Allowance(all_cases=1, first_case=4.5)
CI_OTHER_TARGETS = Allowance(all_cases=10, first_case=math.inf)  # such as the journeys


def pytest_addoption(parser):
    parser.addoption("--quick", action="store_true", help="Leave out most cases of slow tests.")
    parser.addoption("--ci", action="store_true", help="Leave out fewer cases than --quick.")
    parser.addoption("--record-times", action="store_true", help=f"Update {TIMES_FILE}.")


def pytest_configure(config):
    if config.getoption("record_times"):
        if config.getoption("quick") or config.getoption("ci"):
            raise pytest.UsageError("--record-times needs all cases, so leave out --quick and --ci")
        config.pluginmanager.register(Recorder())


def pytest_ignore_collect(collection_path, config):
    """Do not import a file whose tests would all be deselected."""
    if not collection_path.match("test_*.py"):
        return None
    text, wanted = collection_path.read_text("utf-8"), config.getoption("markexpr")
    if wanted in TARGETS:
        return f"mark.{wanted}" not in text or None
    if found := MODULE_MARKER.search(text):
        is_for_verify = wanted == "verify or thorough"
        return config.getoption("quick") or (is_for_verify and found[1] != "verify") or None
    return None


@pytest.hookimpl(tryfirst=True)  # before `-m` selects by marker
def pytest_collection_modifyitems(config, items):
    costs = find_costs(items, read_times(config.rootpath / TIMES_FILE))
    too_slow = {item for item in items if is_too_slow_for_quick(item, costs[item])}
    for item in items:
        if (item in too_slow or is_hypothesis_test(item.obj)) and not has_other_target(item):
            item.add_marker("thorough")
    left_out = set()
    if config.getoption("quick"):
        left_out = too_slow
        for item in items:
            if is_hypothesis_test(item.obj):
                limit_examples(item.function)
    elif config.getoption("ci"):
        left_out = find_too_slow_for_ci(costs)
    config.hook.pytest_deselected(items=list(left_out))
    items[:] = [item for item in items if item not in left_out]


def find_costs(items, times):
    """Return the `Cost` of each case. Essential tests count as free."""
    costs, cases = {}, Counter()
    for item in items:
        name = name_test(item)
        cases[name] += 1
        costs[item] = Cost(cases[name], 0 if is_essential(item) else times.get(name, 0))
    return costs


def is_too_slow_for_quick(item, cost):
    if is_hypothesis_test(item.obj):
        return False  # it gets fewer examples instead
    return is_statistical(item) or not QUICK.fits(*cost)


def find_too_slow_for_ci(costs):
    """Return the cases that CI leaves out."""
    too_slow, files = set(), defaultdict(list)
    for item, cost in costs.items():
        if not (CI_OTHER_TARGETS if has_other_target(item) else CI).fits(*cost):
            too_slow.add(item)
        if not is_statistical(item):
            files[item.path].append(item)
    for items in files.values():
        if too_slow.issuperset(items):
            too_slow.remove(min(items, key=costs.get))
    return too_slow


def is_essential(item):
    return item.get_closest_marker("essential") is not None


def is_statistical(item):
    return item.nodeid.startswith(STATISTICAL_TESTS) and not is_essential(item)


def has_other_target(item):
    return any(map(item.get_closest_marker, TARGETS))


def limit_examples(test):
    """Lower a property test's number of examples. A profile would not override its `@settings`."""
    own = test._hypothesis_internal_use_settings
    if own.max_examples > QUICK_EXAMPLES:
        test._hypothesis_internal_use_settings = settings(own, max_examples=QUICK_EXAMPLES)


def name_test(item):
    """Return the name of a case's test. Its cases with the marker `verify` count as another."""
    return item.nodeid.partition("[")[0] + ("+verify" if item.get_closest_marker("verify") else "")


def read_times(path):
    _, *lines = path.read_text("utf-8").splitlines()
    return {name: float(seconds) for seconds, name in map(str.split, lines)}


def update_times(path, measured):
    """Store the seconds of each case in `measured`, and keep the times of other existing tests."""
    times = {
        name: seconds
        for name, seconds in (read_times(path) if path.exists() else {}).items()
        if name not in measured and exists(path.parents[1], name)
    }
    for name, cases in measured.items():
        if not QUICK.fits(len(cases), fmean(cases)):
            times[name] = fmean(cases)
    lines = (f"{times[name]:.3f} {name}\n" for name in sorted(times))
    path.write_text(HEADER + "".join(lines), "utf-8")


def exists(root, name):
    file, *_, function = name.removesuffix("+verify").split("::")
    return (root / file).exists() and f"def {function}(" in (root / file).read_text("utf-8")


class Recorder:
    """Measures the CPU time of each case, with its fixtures and subprocesses."""

    def __init__(self):
        self._times = defaultdict(list)
        self._started = 0

    def pytest_runtest_logstart(self):
        self._started = sum(os.times()[:4])

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, item):
        report = yield
        report.test_name = name_test(item)
        report.cpu_seconds = sum(os.times()[:4]) - self._started
        return report

    def pytest_runtest_logreport(self, report):
        if report.when == "teardown":
            self._times[report.test_name].append(report.cpu_seconds)

    def pytest_sessionfinish(self, session):
        if not hasattr(session.config, "workerinput"):  # a worker of xdist has only some reports
            update_times(session.config.rootpath / TIMES_FILE, self._times)
