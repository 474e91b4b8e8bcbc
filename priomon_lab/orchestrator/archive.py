"""Finds the stores, reports and plots of earlier runs in the results directory."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from priomon_core.errors import PriomonError
from priomon_lab.orchestrator.records import (
    Record,
    RecordError,
    find_records,
    is_conclusive,
    read_record,
)
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.groups import (
    CompareError,
    check_comparable,
    label_groups,
    select_groups,
)
from priomon_results.comparison.live_runs import STRICT
from priomon_results.comparison.runs import Comparison
from priomon_results.comparison.trade import Trade, weigh_change
from priomon_results.measure.headlines import Figure, Headline, read_leading_figures
from priomon_results.schema import Run
from priomon_results.slowdown import name_slowdown, read_slowdown
from priomon_results.store import Store

# Only files of these types are served.
MEDIA_TYPES = {
    ".html": "text/html",
    ".svg": "image/svg+xml",
    ".png": "image/png",
    ".yaml": "text/plain",
}


class NotFoundError(PriomonError):
    """The requested result or scenario does not exist."""


@dataclass(frozen=True, slots=True)
class LiveRunRow:
    """A live run with all of its seeds, and its `trade` against the previous conclusive one.

    A run that did not finish, or that an earlier release stored, has no `record`.
    """

    runs: Sequence[Run]
    record: Record | None
    figures: Mapping[Headline, Figure]
    trade: Trade | None

    @property
    def slowdown(self) -> str:
        """The factor of a slowed run in words, or else ""."""
        return name_slowdown(read_slowdown(run.summary) for run in self.runs)

    def effect_on(self, headline: Headline) -> str:
        """Return how a headline has changed since the previous run, or "" if unknown."""
        rows = self.trade.rows if self.trade else ()
        return next((row.effect for row in rows if row.headline == headline), "")


@dataclass(frozen=True, slots=True)
class Results:
    """The runs (newest first) and files in one directory.

    `problem` is an error message if a store cannot be read.
    """

    name: str
    runs: Sequence[Run]
    files: frozenset[str]
    problem: str | None = None
    records: Sequence[Record] = ()

    def live_runs(self) -> list[LiveRunRow]:
        """Return one row for each live run, newest first."""
        recorded = {(run.id, run.started) for record in self.records for run in record.runs}
        groups: list[tuple[Sequence[Run], Record | None]] = [
            ([run], None)
            for run in reversed(self.runs)
            if run.mode == "live" and (run.id, run.started) not in recorded
        ]
        groups += [(record.runs, record) for record in self.records]
        rows = []
        previous: Sequence[Run] = ()
        for runs, record in sorted(groups, key=lambda group: group[0][0].started):
            figures, trade = {}, None
            if runs[0].status == "complete":
                figures = read_leading_figures([run.summary for run in runs])
                trade = weigh_change(previous, runs, is_brief=True) if previous else None
                if is_conclusive(runs):
                    previous = runs
            rows.append(LiveRunRow(runs, record, figures, trade))
        return rows[::-1]

    def comparison(self) -> Comparison | str:
        """Compare the live and simulated runs, or return a message that says why this failed."""
        source = f"the store of {self.name}"
        try:
            a, b = select_groups(list(reversed(self.runs)), source)
            check_comparable(a, b)
        except CompareError as error:
            return str(error)
        strict = bool(b[-1].summary.get(STRICT))
        names, rows = label_groups(a, b, (source, source)), compare_groups(a, b, strict)
        return Comparison(names, (Path(), Path()), (a, b), rows, (), strict)


class Archive:
    """The results in the subdirectories of `root`. Nothing outside `root` is exposed."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def all(self) -> list[Results]:
        """Return the results of all directories that contain a store, sorted by name."""
        names = sorted({path.parent.name for path in self._root.glob("*/*.db")})
        return [self.results(name) for name in names if self._is_inside(self._root / name)]

    def results(self, name: str) -> Results:
        """Return the results in the directory `name`. Raises `NotFoundError`."""
        folder = self._root / name
        exists = self._is_inside(folder) and folder.parent == self._root
        stores = (
            [path for path in sorted(folder.glob("*.db")) if self._is_inside(path)]
            if exists
            else []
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
        records = []
        for path in filter(self._is_inside, find_records(folder)):
            try:
                records.append(read_record(path))
            except RecordError as error:
                problems.append(str(error))
        files = {
            str(path.relative_to(folder))
            for path in folder.glob("**/*")
            if path.suffix in MEDIA_TYPES and self._is_inside(path)
        }
        return Results(name, runs, frozenset(files), "; ".join(problems) or None, records)

    def file(self, name: str, path: str) -> tuple[Path, str]:
        """Return the path and media type of a file in the directory `name`.

        Raises `NotFoundError` if the file does not exist or is outside the results directory.
        """
        requested = self._root / name / path
        media_type = MEDIA_TYPES.get(requested.suffix)
        if media_type is None or not self._is_inside(requested) or not requested.is_file():
            raise NotFoundError(f"there is no report or plot {name}/{path}; see /runs")
        return requested, media_type

    def _is_inside(self, path: Path) -> bool:
        """Return whether a path is in the results directory after resolving symlinks."""
        try:
            return path.resolve(strict=True).is_relative_to(self._root.resolve())
        except (OSError, ValueError):  # missing file or invalid name
            return False
