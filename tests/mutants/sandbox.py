"""A temporary copy of the working tree. Faults are planted only there."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from importlib.util import cache_from_source
from pathlib import Path

from tests.mutants.faults import Fault

PYTEST_OPTIONS = ("--exitfirst", "--quiet", "--tb=line", "-p", "no:cacheprovider")
SLOW_TESTS_TOO = "not (browser or containers or packages or kubernetes or windows or arm)"


class BrokenTestsError(Exception):
    """The tests cannot start even without a fault."""


@dataclass(frozen=True)
class Outcome:
    """The result of a test run. `failed` is a test or a file, or None if everything passed."""

    failed: str | None
    tests_run: int
    unrun: frozenset[str] = frozenset()  # the test functions for which no time was left


def list_files() -> list[Path]:
    """Return the files of the working tree that git does not ignore, and the compiled modules."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.run(command, capture_output=True, text=True, check=True).stdout.split("\0")
    paths = {*map(Path, names), *Path().glob("priomon_*/**/*.so")}
    return sorted(filter(Path.is_file, paths))


class Sandbox:
    """Copies `files` into `folder`, and runs tests there for `seconds` of CPU time per fault."""

    def __init__(self, folder: Path, files: list[Path], seconds: float, slow: bool = False) -> None:
        self.unreliable: set[str] = set()  # the tests and files that fail without a fault
        self._folder = folder
        self._tree = folder / "tree"
        self._seconds = seconds
        self._options = [*PYTEST_OPTIONS, f"--basetemp={folder / 'tmp'}"]
        if slow:
            self._options += ["-m", SLOW_TESTS_TOO]
        for path in files:
            (self._tree / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(path, self._tree / path)  # its time shows whether a module is compiled

    def try_fault(self, fault: Fault, tests: list[str]) -> Outcome:
        """Run `tests` with a fault until one fails that passes without it."""
        is_compiled = (self._tree / fault.path).with_suffix(".pxd").exists()
        environment = {"PRIOMON_PURE": "1"} if is_compiled else {}
        while True:
            tests = [test for test in tests if not self.unreliable & {test, test.split("::")[0]}]
            with self._planted(fault):
                outcome = self._run(tests, environment)
            if outcome.failed is None:
                return outcome
            # If a file could not be imported, one of its tests is enough to check the import.
            suspects = [test for test in tests if f"{test}::".startswith(f"{outcome.failed}::")]
            if self._run((suspects or tests)[:1], environment).failed is None:
                return outcome
            if not suspects:
                raise BrokenTestsError((self._folder / "output").read_text("utf-8"))
            self.unreliable.add(outcome.failed)

    @contextmanager
    def _planted(self, fault: Fault) -> Iterator[None]:
        path = self._tree / fault.path
        before = path.stat()
        _rewrite(path, fault.mutated)
        yield
        _rewrite(path, fault.original)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))

    def _run(self, tests: list[str], environment: dict[str, str]) -> Outcome:
        log, unrun = self._folder / "started", self._folder / "unrun"
        log.write_text("")
        # Without cached bytecode, imports would take most of the time.
        variables = {"PYTHONPATH": str(self._tree), "PYTHONDONTWRITEBYTECODE": ""}
        arguments = str(log), str(unrun), str(self._seconds), *self._options
        with (self._folder / "output").open("wb") as output:
            process = subprocess.Popen(
                [sys.executable, "-m", "tests.mutants.session", *arguments],
                cwd=self._tree,
                env=os.environ | environment | variables,
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        try:
            process.communicate("\n".join(tests).encode())
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # with the programs that tests have started
            process.wait()
        started = log.read_text("utf-8").splitlines()
        if process.returncode == 0:
            return Outcome(None, len(started), frozenset(unrun.read_text("utf-8").split()))
        return Outcome(started[-1].partition("[")[0] if started else "an import", len(started))


def _rewrite(path: Path, source: str) -> None:
    path.write_text(source, "utf-8")
    # Python would reuse the bytecode after a change of the same size within the same second.
    Path(cache_from_source(str(path))).unlink(missing_ok=True)
