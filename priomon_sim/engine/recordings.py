"""Loads the recordings of scenarios. Each is parsed once, and handed on to local workers."""

from __future__ import annotations

import sys
from collections.abc import Hashable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from priomon_core.errors import PriomonError
from priomon_sim.inputs.copies import hash_file
from priomon_sim.inputs.folders import list_data_files
from priomon_sim.inputs.trace import Trace, read_trace
from priomon_sim.inputs.trace_columns import Columns
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.workload import AS_RECORDED
from priomon_sim.scenario.workload import Trace as TraceSettings

CACHED_TRACES = 8
# With `whole_file: false`, releases up to 0.13.0 read only these lines of a larger recording.
LARGE_FILE_BYTES, LARGE_FILE_MAX_LINES = 50_000_000, 100_000
GZIP_RATIO = 5  # which they assumed
# The peak memory for a recording: for each row of its longest machine, and for each machine.
ROW_BYTES, MACHINE_BYTES = 35, 2000

_parsed: dict[Hashable, Trace] = {}  # the one that was used last comes last


def load_trace(scenario: Scenario, workload: TraceSettings) -> Trace:
    """Return a scenario's recording. A process parses it only once. Raises `PriomonError`."""
    columns, path = workload.columns, scenario.locate(workload.path)
    given = columns.metrics if columns else {}
    scale = 1.0 if scenario.measured else None  # agents have recorded in the metrics' units
    sources = {
        name: Columns(each.columns or (), each.scale or scale, each.counter)
        for name, each in given.items()
    }
    is_cut = scenario.is_earlier_copy and not workload.whole_file and _is_large(path)
    options: dict[str, Any] = {
        "time": "time_s" if columns is None else columns.time,
        "node": None if columns is None else columns.node,
        "gaps": workload.gaps,
        "max_lines": LARGE_FILE_MAX_LINES if is_cut else None,
        "needs_times": workload.every in (None, AS_RECORDED),
        "separator": workload.separator,
        "join_files": workload.join_files,
        "may_guess": scenario.is_earlier_copy,
    }
    units = {metric.name: metric.unit for metric in scenario.enabled_metrics()}
    wanted = {metric: sources.get(metric) for metric in units}
    key = path, hash_file(path), *units.items(), *wanted.values(), *options.values()
    trace = _parsed.pop(key, None) or read_trace(path, wanted, units=units, **options)
    _parsed[key] = trace
    for oldest in [*_parsed][:-CACHED_TRACES]:
        _parsed.pop(oldest, None)
    if not is_cut:
        return trace
    part = "lines of each file" if path.is_dir() else f"{LARGE_FILE_MAX_LINES:,} lines"
    note = f"as in the stored run, only the first {part} were read"
    return replace(trace, notes=[*trace.notes, note])


def load_traces(scenario: Scenario) -> list[Trace]:
    """Return the recordings of a scenario and its groups. Raises `PriomonError`."""
    workloads = scenario.list_workloads().values()
    return [load_trace(scenario, each) for each in workloads if isinstance(each, TraceSettings)]


def parse_ahead(scenarios: Iterable[Scenario]) -> None:
    """Parse recordings before local workers start, so that those need not."""
    known = {*_parsed}
    for scenario in scenarios:
        with suppress(PriomonError):  # the run reports it
            load_traces(scenario)
        if len(_parsed.keys() - known) == CACHED_TRACES:
            return


def list_parsed() -> dict[Hashable, Trace]:
    """Return the recordings for a new worker. On Windows, it cannot inherit their files."""
    return {} if sys.platform == "win32" else {**_parsed}


def adopt_parsed(traces: Mapping[Hashable, Trace]) -> None:
    """Take over the recordings from `list_parsed` in another process."""
    _parsed.update(traces)


def estimate_recording_memory(scenario: Scenario) -> int:
    """Estimate the bytes that reading and aligning a scenario's recordings take at their peak."""
    lengths = [len(rows) for trace in load_traces(scenario) for rows in trace.series]
    return ROW_BYTES * max(lengths, default=0) + MACHINE_BYTES * len(lengths)


def _is_large(path: Path) -> bool:
    files = list_data_files(path) if path.is_dir() else [path]
    sizes = (file.stat().st_size * (GZIP_RATIO if file.suffix == ".gz" else 1) for file in files)
    return sum(sizes) > LARGE_FILE_BYTES
