"""Runs cases with a commit or with the checkout, and keeps the runs in the user's cache folder.

A build is a temporary copy of the simulator, so the checkout can be edited meanwhile. Its compiled
modules come from the compiler's own cache. Its runs are one sweep, whose database is named by a
hash of the sources. All checkouts share that file under a lock, and it resumes as any sweep does.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from importlib.metadata import version
from pathlib import Path
from typing import Any, NamedTuple

from priomon_core.errors import PriomonError
from priomon_results.comparison.sweeps import read_side
from priomon_results.comparison.trade import Side
from priomon_results.store import Store
from priomon_results.sweep.store import planned_points
from priomon_results.sweep.table import DESCRIPTION
from priomon_sim.host.compiling import locked, open_cache
from tests.released.make import ROOT, fingerprint, unpack

SCRIPT = Path(__file__).with_name("sweep.py")
PACKAGES = ("priomon_core", "priomon_sim", "priomon_results")

Cases = Mapping[str, Mapping[str, Any]]  # the settings of each case, by its name


class BuildError(PriomonError):
    """A build does not exist, or cannot run a sweep."""


class Runs(NamedTuple):
    """A build's complete runs, keyed by case and seed, and why it could not run the other cases."""

    side: Side | None
    problems: Mapping[str, str]


class Build:
    """The simulator of a commit, or of the checkout if `commit` is None, in the new `folder`."""

    def __init__(self, commit: str | None, folder: Path, board: Path, jobs: int) -> None:
        self.name = commit or "the checkout"
        self._folder, self._board, self._jobs = folder, board, jobs
        folder.mkdir()
        source = ROOT
        if commit:
            unpack(_find_commit(commit), source := folder / "source")
        for package in PACKAGES:
            built = shutil.ignore_patterns("__pycache__", "*.so")
            shutil.copytree(source / package, folder / package, ignore=built)
        libraries = f"{sys.implementation.cache_tag}-numpy-{version('numpy')}"
        cache = open_cache("scoreboard", fallback=folder)
        self._database = cache / f"{fingerprint(folder)[:16]}-{libraries}.db"

    def compile(self) -> None:
        """Compile the build. If that fails, it says why, and the cases run as plain Python."""
        if not os.environ.get("PRIOMON_PURE"):
            self._call("-m", "priomon_sim", "compile", "--quiet", PRIOMON_PURE="1")

    def run(self, cases: Cases, seeds: range) -> Runs:
        """Return the runs of some cases, and compute those that the cache lacks."""
        request, answer = self._folder / "request.json", self._folder / "answer.json"
        arguments = {
            "board": str(self._board),
            "cases": cases,
            "seeds": [seeds.start, seeds.stop],
            "database": str(self._database),
            "jobs": self._jobs,
        }
        request.write_text(json.dumps(arguments), "utf-8")
        with locked(self._database.with_suffix(".lock")):
            if self._call("-P", SCRIPT, request, answer):
                raise BuildError(f"{self.name} could not run the sweep; its error is above")
            refused = json.loads(answer.read_text("utf-8"))
            problems = {name: f"{self.name} refuses it: {why}" for name, why in refused.items()}
            if len(problems) == len(cases):
                return Runs(None, problems)
            with Store(self._database, readonly=True) as store:
                side = read_side(store)
                failures = planned_points(store, side.source.id, ["failed"])
        for run in failures:
            problem = f"seed {run.seed} fails with {self.name}: {run.error}"
            problems.setdefault(run.axes[DESCRIPTION], problem)
        keys = [(json.loads(point)[DESCRIPTION], seeds.index(seed)) for point, seed in side.keys]
        return Runs(side._replace(keys=keys), problems)

    def _call(self, *arguments: str | Path, **variables: str) -> int:
        """Run Python with the build's packages, and return its exit code."""
        environment = os.environ | variables | {"PYTHONPATH": str(self._folder)}
        process = subprocess.Popen([sys.executable, *arguments], cwd=self._folder, env=environment)
        try:
            return process.wait()
        finally:
            process.wait()  # after Ctrl-C, it needs the folder and the lock until it has stopped


def _find_commit(name: str) -> str:
    command = ["git", "rev-parse", "--quiet", "--verify", "--end-of-options", f"{name}^{{commit}}"]
    found = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if found.returncode:
        raise BuildError(
            f"this repository has no commit {name}; a shallow clone needs `git fetch --unshallow`"
        )
    return found.stdout.strip()
