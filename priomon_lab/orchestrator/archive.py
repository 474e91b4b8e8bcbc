"""Finds stores, reports and pictures of earlier runs in the folder of results, and serves nothing
outside it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from priomon_core.errors import PriomonError
from priomon_results.compare import (
    CompareError,
    Comparison,
    check_comparable,
    compare_summaries,
    label_groups,
    select_groups,
)
from priomon_results.schema import Run
from priomon_results.store import Store

# What is served, and no more.
MEDIA_TYPES = {
    ".html": "text/html",
    ".svg": "image/svg+xml",
    ".png": "image/png",
    ".yaml": "text/plain",
}


class NotFoundError(PriomonError):
    """There is no such result or scenario."""


@dataclass(frozen=True, slots=True)
class Results:
    """What is in one folder: its runs, the newest first, and which files there are; `problem` if
    its store cannot be read.
    """

    name: str
    runs: Sequence[Run]
    files: frozenset[str]
    problem: str | None = None

    def comparison(self) -> Comparison | str:
        """Live beside simulated runs, or why they cannot be compared."""
        where = f"the store of {self.name}"
        try:
            a, b = select_groups(list(reversed(self.runs)), where)
            check_comparable(a, b)
        except CompareError as error:
            return str(error)
        rows = compare_summaries([run.summary for run in a], [run.summary for run in b])
        return Comparison(label_groups(a, b, (where, where)), (Path(), Path()), (a, b), rows, ())


class Archive:
    """The results in the folders of `root`."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def all(self) -> list[Results]:
        """The results in all folders that hold a store, by name."""
        names = sorted({path.parent.name for path in self._root.glob("*/*.db")})
        return [self.results(name) for name in names if self._is_inside(self._root / name)]

    def results(self, name: str) -> Results:
        """The results in the folder `name`. Raises `NotFoundError`."""
        folder = self._root / name
        there = self._is_inside(folder) and folder.parent == self._root
        stores = (
            [path for path in sorted(folder.glob("*.db")) if self._is_inside(path)] if there else []
        )
        if not stores:
            raise NotFoundError(f"there are no results called {name!r}; see /runs")
        runs: list[Run] = []
        problems = []
        for path in stores:
            try:
                with Store(path, readonly=True) as store:
                    runs += reversed(store.runs())
            except PriomonError as error:
                problems.append(str(error))
        files = {
            str(path.relative_to(folder))
            for path in folder.glob("**/*")
            if path.suffix in MEDIA_TYPES and self._is_inside(path)
        }
        return Results(name, runs, frozenset(files), "; ".join(problems) or None)

    def file(self, name: str, path: str) -> tuple[Path, str]:
        """A file of the folder `name` and its media type.

        Raises `NotFoundError` for what is not there or leads out of the results.
        """
        wanted = self._root / name / path
        media_type = MEDIA_TYPES.get(wanted.suffix)
        if media_type is None or not self._is_inside(wanted) or not wanted.is_file():
            raise NotFoundError(f"there is no report or picture {name}/{path}; see /runs")
        return wanted, media_type

    def _is_inside(self, path: Path) -> bool:
        """Whether a path, with all its links followed, stays in the folder of results."""
        try:
            return path.resolve(strict=True).is_relative_to(self._root.resolve())
        except (OSError, ValueError):  # not there, or a name that no file can have
            return False
