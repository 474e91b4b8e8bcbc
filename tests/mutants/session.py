"""The process that runs tests in a given order, until one fails or the time is up.

Usage: python -m tests.mutants.session LOG UNRUN SECONDS [PYTEST_OPTION...] < TESTS

The ID of each test is appended to LOG before it starts, so the last line names the test that has
failed, crashed or hung. The exit code is 0 if none has, and UNRUN then lists the test functions for
which no time was left.
"""

from __future__ import annotations

import os
import resource
import signal
import sys
import time
from functools import partial
from pathlib import Path

import pytest

FIRST_BATCH = 8  # test functions; pytest imports only the files of one batch at a time
# A fault can cause an endless loop or a deadlock, so a test is ended at these limits.
MAX_TEST_CPU_SECONDS = 20
MAX_IDLE_SECONDS = 60
MAX_MEMORY_BYTES = 4 << 30


class Batch:
    """A pytest plugin that runs the tests in `names`, in that order but file by file."""

    def __init__(self, names: list[str], log: Path, seconds: float) -> None:
        self.files = list(dict.fromkeys(name.partition("::")[0] for name in names))
        self.unrun: list[str] = []  # a test function for each case that has not started
        self._positions = {name: position for position, name in enumerate(names)}
        self._log = log
        self._seconds = seconds

    def is_out_of_time(self) -> bool:
        """Return whether this process and its children have used up their CPU time."""
        return sum(os.times()[:4]) > self._seconds

    def pytest_sessionstart(self) -> None:
        from hypothesis import Phase, settings  # pytest must be the first to import its plugin

        # Shrinking a counterexample can take minutes.
        settings.register_profile("mutants", settings(), phases=[Phase.explicit, Phase.generate])
        settings.load_profile("mutants")

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self._write_log(report.nodeid)

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        def position(item: pytest.Item) -> tuple[int, int]:
            file = item.nodeid.partition("::")[0]
            return self.files.index(file), self._positions[_function_of(item)]

        items[:] = sorted((i for i in items if _function_of(i) in self._positions), key=position)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self.unrun = [_function_of(item) for item in session.items]

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        del self.unrun[0]
        self._write_log(nodeid)
        _restart_watchdog()

    def pytest_runtest_makereport(self, item: pytest.Item) -> None:
        if self.is_out_of_time():
            item.session.shouldstop = "out of time"

    def _write_log(self, name: str) -> None:
        with self._log.open("a", encoding="utf-8") as file:
            print(name, file=file)


def _function_of(item: pytest.Item) -> str:
    return item.nodeid.partition("[")[0]


def _restart_watchdog() -> None:
    signal.setitimer(signal.ITIMER_PROF, MAX_TEST_CPU_SECONDS)
    signal.signal(signal.SIGALRM, partial(_exit_if_idle, time.process_time()))
    signal.alarm(MAX_IDLE_SECONDS)


def _exit_if_idle(cpu_seconds: float, *_: object) -> None:
    """End a test that is blocked, but not one that is slow because the machine is busy."""
    if time.process_time() < cpu_seconds + 0.1:
        os._exit(1)
    signal.signal(signal.SIGALRM, partial(_exit_if_idle, time.process_time()))
    signal.alarm(MAX_IDLE_SECONDS)


class Failures:
    """A pytest plugin that notes whether a test or an import has failed."""

    found = False

    def pytest_runtest_logreport(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        self.found |= report.failed

    pytest_collectreport = pytest_runtest_logreport


def run_tests(names: list[str], log: Path, seconds: float, options: list[str]) -> list[str] | None:
    """Run the tests in batches of growing size. Return those left unrun, or None if one failed."""
    size = FIRST_BATCH
    while names:
        batch, failures = Batch(names[:size], log, seconds), Failures()
        _restart_watchdog()
        status = pytest.main([*options, *batch.files], [batch, failures])
        if failures.found or status in (
            pytest.ExitCode.INTERNAL_ERROR,
            pytest.ExitCode.USAGE_ERROR,
        ):
            return None
        if batch.is_out_of_time():
            return batch.unrun + names[size:]
        names, size = names[size:], 2 * size
    return []


if __name__ == "__main__":
    if sys.platform == "linux":
        resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    log, unrun_file, seconds, *options = sys.argv[1:]
    unrun = run_tests(sys.stdin.read().split(), Path(log), float(seconds), options)
    Path(unrun_file).write_text("\n".join(unrun or ()), "utf-8")
    os._exit(unrun is None)  # without waiting for threads that a failed test has left
