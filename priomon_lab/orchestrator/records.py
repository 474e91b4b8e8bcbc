"""Keeps the report and the results of every finished live run, in `runs/NUMBER` of its folder.

The database does not suffice, because there a repeated run replaces the earlier one.
"""

import json
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Literal

from pydantic import TypeAdapter, ValidationError

from priomon_core.errors import PriomonError
from priomon_results.comparison.runs import Comparison
from priomon_results.comparison.trade import Trade, weigh_change
from priomon_results.comparison.verdict import Outcome, judge_live_runs
from priomon_results.files import replace_file
from priomon_results.measure.caveats import OVERLOADED
from priomon_results.measure.headlines import TRAFFIC, read_figures
from priomon_results.overview.groups import group_section
from priomon_results.overview.run import describe_scope, list_warnings
from priomon_results.overview.tables import metric_section, overview_rows
from priomon_results.report import list_all_faults
from priomon_results.schema import Run
from priomon_results.stored_summaries import convert_summary

RECORD_FILE = "run.json"
UNDECIDED_IN_0_14 = "over the tolerance, but not"  # such a verdict was stored as an agreement


class RecordError(PriomonError):
    """The record of a live run cannot be read."""


@dataclass(frozen=True, slots=True)
class Record:
    """A finished live run and its verdict. `runs` has one entry for each of its seeds."""

    number: int
    runs: Sequence[Run]
    outcome: Outcome
    verdict: str
    format: Literal[1] = 1

    @property
    def report(self) -> str:
        """The path of the report, relative to the scenario's folder."""
        return f"runs/{self.number}/report.html"

    @property
    def scenario(self) -> str:
        """The path of the scenario, relative to the scenario's folder."""
        return f"runs/{self.number}/scenario.yaml"

    @property
    def seed_scenarios(self) -> dict[int, str]:
        """The path that each seed's scenario has if it had faults of its own."""
        return {run.seed: f"runs/{self.number}/{name_scenario(run.seed)}" for run in self.runs}


def name_player(seed: int | str) -> str:
    """Return the file name of the replay of one of several seeds, which had faults of its own."""
    return f"play-seed-{seed}.html"


def name_scenario(seed: int) -> str:
    """Return the file name of the scenario of such a seed."""
    return f"scenario-seed-{seed}.yaml"


def find_records(folder: Path) -> list[Path]:
    """Return the record files in a scenario's folder, oldest first."""
    paths = [path for path in folder.glob(f"runs/*/{RECORD_FILE}") if path.parent.name.isdecimal()]
    return sorted(paths, key=lambda path: int(path.parent.name))


def create_record_folder(folder: Path) -> Path:
    """Create and return the folder for the next record."""
    numbers = [int(path.name) for path in folder.glob("runs/*") if path.name.isdecimal()]
    created = folder / "runs" / str(max(numbers, default=0) + 1)
    created.mkdir(parents=True)
    return created


def write_record(folder: Path, target: Path, runs: Sequence[Run], comparison: Comparison) -> None:
    """Copy the latest report from `folder` to `target`, and add the results of the live `runs`."""
    for pattern in ("report.html", "play.html", name_player("*")):
        for path in folder.glob(pattern):
            replace_file(target / path.name, path.read_bytes())
    record = Record(int(target.name), runs, *judge_live_runs(runs, comparison))
    replace_file(target / RECORD_FILE, json.dumps(asdict(record)).encode())


def read_record(path: Path) -> Record:
    """Read a record file. Raises `RecordError`."""
    try:
        record = TypeAdapter(Record).validate_json(path.read_bytes())
    except OSError as error:
        raise RecordError(f"{path}: cannot read the file ({error.strerror})") from None
    except ValidationError:
        raise RecordError(f"{path}: the file is damaged, or is from a later release") from None
    if record.outcome == "agrees" and record.verdict.startswith(UNDECIDED_IN_0_14):
        record = replace(record, outcome="inconclusive", verdict=f"inconclusive: {record.verdict}")
    runs = [replace(run, summary=convert_summary({**run.summary})) for run in record.runs]
    return replace(record, runs=runs)


def weigh_record(record: Record, earlier: Iterable[Record]) -> tuple[Trade | None, list[str]]:
    """Compare a run with its baseline, the first of the `earlier` runs that was not overloaded.

    Return the trade if there is a baseline, and a sentence for each run that was passed over.
    """
    skipped: list[str] = []
    for previous in earlier:
        if not any(OVERLOADED.applies(run.summary) for run in previous.runs):
            return weigh_change(previous.runs, record.runs, is_brief=True), skipped
        skipped.append(f"Run {previous.number} was inconclusive, so it is no baseline.")
    return None, skipped


def read_records(paths: Iterable[Path]) -> tuple[list[Record], list[str]]:
    """Return the records that can be read, and the errors of the others."""
    records, problems = [], []
    for path in paths:
        try:
            records.append(read_record(path))
        except RecordError as error:
            problems.append(str(error))
    return records, problems


def describe_latest(folder: Path) -> dict[str, Any]:
    """Return the latest run's summary for the live page, and its trade against its baseline."""
    *paths, latest = find_records(folder)
    record, (earlier, effects) = read_record(latest), read_records(paths)
    trade, skipped = weigh_record(record, reversed(earlier))
    effects += skipped + ([*trade.sentences(), *trade.explain_traffic()] if trade else [])
    return describe_summary(record.runs) | {
        "number": record.number,
        "report": record.report,
        "verdict": record.verdict,
        "trade": trade and trade.section()._asdict(),
        "effects": effects,
    }


def describe_summary(seeds: Sequence[Run]) -> dict[str, Any]:
    """Return the summary of the last of a run's `seeds` for the live page, and all their faults."""
    run = seeds[-1]
    figures = {each.kind: str(figure) for each, figure in read_figures([run.summary]).items()}
    return {
        "faults": list_all_faults(run, seeds),
        "traffic": figures.get(TRAFFIC),
        "overview": overview_rows(run),
        "groups": group_section(run)._asdict(),
        "metrics": metric_section(run)._asdict(),
        "notes": [*list_warnings(run), *describe_scope(run), *run.notes],
    }
