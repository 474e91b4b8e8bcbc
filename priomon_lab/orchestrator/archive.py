"""Finds the stores, reports and plots of earlier runs in the results directory."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from priomon_core.errors import PriomonError
from priomon_core.helpers.formatting import format_count
from priomon_lab.orchestrator.records import Record, find_records, read_records, weigh_record
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.groups import (
    CompareError,
    check_comparable,
    label_groups,
    select_groups,
)
from priomon_results.comparison.live_runs import FOR_LIVE_RUN, STRICT
from priomon_results.comparison.runs import Comparison
from priomon_results.comparison.trade import Trade
from priomon_results.measure.headlines import Figure, Headline, read_leading_figures
from priomon_results.schema import Run
from priomon_results.slowdown import name_slowdown, read_slowdown
from priomon_results.store import Store
from priomon_results.sweep.live import compare_modes
from priomon_results.sweep.store import MODE, Sweep, count_runs, list_sweeps
from priomon_results.sweep.table import read_table
from priomon_results.testbed import describe_network

# Only files of these types are served.
MEDIA_TYPES = {
    ".html": "text/html",
    ".svg": "image/svg+xml",
    ".png": "image/png",
    ".yaml": "text/plain",
}
# The reports that a sweep can have, by the end of its database's name. The first match counts.
SWEEP_REPORTS = {
    "-lab-sweep.db": ("lab-sweep.html",),
    "-sweep.db": ("sweep.html", "tournament.html"),
    ".db": ("saving.html",),
}
SWEEP_RUNS = "-lab-runs.db"  # the runs in it belong to a live sweep


class NotFoundError(PriomonError):
    """The requested result or scenario does not exist."""


@dataclass(frozen=True, slots=True)
class LiveRunRow:
    """A live run with all of its seeds, and its `trade` against the previous conclusive one.

    A run that ended before its report has no `record`, and is not compared with other runs.
    """

    runs: Sequence[Run]
    record: Record | None
    figures: Mapping[Headline, Figure]
    trade: Trade | None

    @property
    def status(self) -> str:
        """The state of a run without a record."""
        status = self.runs[-1].status
        return "unfinished" if status == "complete" else status

    @property
    def slowdown(self) -> str:
        """The factor of a slowed run in words, or else ""."""
        return name_slowdown(read_slowdown(run.summary) for run in self.runs)

    @property
    def network(self) -> str:
        """A sentence that names the network, or "" if the run ended before it stored that."""
        return describe_network(run.summary for run in self.runs if run.summary)

    def effect_on(self, headline: Headline) -> str:
        """Return how a headline has changed since the previous run, or "" if unknown."""
        rows = self.trade.rows if self.trade else ()
        return next((row.effect for row in rows if row.headline == headline), "")


class SweepRow(NamedTuple):
    """The latest sweep in a database, a sentence about its outcome, and its reports' names."""

    sweep: Sweep
    verdict: str
    reports: Sequence[str]


def _describe_sweep(store: Store, sweep: Sweep) -> SweepRow:
    counts = count_runs(store, sweep.id)
    verdict = f"{counts['complete']:,} of {format_count(counts.total(), 'run')} complete"
    verdict += f", {counts['failed']:,} failed." if counts["failed"] else "."
    if MODE in sweep.units and counts["complete"]:
        outcomes = compare_modes(store, read_table(store, sweep.id)).sentences[0]
        verdict = f"{outcomes} The sweep is unfinished." if counts["pending"] else outcomes
    reports = next(names for end, names in SWEEP_REPORTS.items() if store.path.name.endswith(end))
    return SweepRow(sweep, verdict, reports)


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
    sweeps: Sequence[SweepRow] = ()

    def live_runs(self) -> list[LiveRunRow]:
        """Return one row for each live run, newest first."""
        recorded = {(run.id, run.started) for record in self.records for run in record.runs}
        rows = [
            LiveRunRow([run], None, _read_figures([run]), None)
            for run in reversed(self.runs)
            if run.mode == "live" and (run.id, run.started) not in recorded
        ]
        for index, record in enumerate(self.records):
            trade, _ = weigh_record(record, reversed(self.records[:index]))
            rows.append(LiveRunRow(record.runs, record, _read_figures(record.runs), trade))
        return sorted(rows, key=lambda row: row.runs[0].started)[::-1]

    @property
    def has_own_report(self) -> bool:
        """Whether the folder's report is not that of a record, but such as of a simulation."""
        latest = next((run for run in self.runs if run.status == "complete"), None)
        is_simulated = latest and latest.mode == "sim" and not latest.summary.get(FOR_LIVE_RUN)
        return "report.html" in self.files and bool(is_simulated or not self.records)

    def find_run(self, number: int) -> Run:
        """Return the live run with this ID. Raises `NotFoundError`."""
        for run in self.runs:
            if (run.id, run.mode) == (number, "live"):
                return run
        raise NotFoundError(f"{self.name} has no live run {number}; see /runs")

    def comparison(self) -> Comparison | str:
        """Compare the latest finished live run with its simulations, or say why this failed."""
        source, runs = f"the store of {self.name}", self.runs[::-1]
        if self.records:
            live = self.records[-1].runs[-1]
            runs = [
                run
                for run in runs
                if (run.scenario_hash, run.code_version) == (live.scenario_hash, live.code_version)
                and (run.id <= live.id or run.mode == "sim")
            ]
        try:
            a, b = select_groups(runs, source)
            check_comparable(a, b)
        except CompareError as error:
            return str(error)
        strict = bool(b[-1].summary.get(STRICT))
        names, rows = label_groups(a, b, (source, source)), compare_groups(a, b, strict)
        return Comparison(names, (Path(), Path()), (a, b), rows, (), strict)


def _read_figures(runs: Sequence[Run]) -> Mapping[Headline, Figure]:
    is_complete = runs[0].status == "complete"
    return read_leading_figures([run.summary for run in runs]) if is_complete else {}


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
        stores = sorted(filter(self._is_inside, folder.glob("*.db"))) if exists else []
        if not stores:
            raise NotFoundError(f"there are no results called {name!r}; see /runs")
        runs: list[Run] = []
        sweeps = []
        records, problems = read_records(filter(self._is_inside, find_records(folder)))
        for path in stores:
            try:
                with Store(path, readonly=True) as store:
                    sweeps += [_describe_sweep(store, sweep) for sweep in list_sweeps(store)[-1:]]
                    if not path.name.endswith(SWEEP_RUNS):
                        runs += reversed(store.runs())
            except PriomonError as error:
                problems.append(str(error))
        files = {
            str(path.relative_to(folder))
            for path in folder.glob("**/*")
            if path.suffix in MEDIA_TYPES and self._is_inside(path)
        }
        return Results(name, runs, frozenset(files), "; ".join(problems) or None, records, sweeps)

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
        except OSError, ValueError:  # missing file or invalid name
            return False
