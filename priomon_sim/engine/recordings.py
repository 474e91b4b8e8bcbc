"""Loads the recordings of scenarios. Each is parsed once, and handed on to local workers."""

import sys
from collections.abc import Hashable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from priomon_core.errors import PriomonError
from priomon_sim.inputs.copies import hash_file, limit_recording
from priomon_sim.inputs.trace import Trace, read_trace
from priomon_sim.inputs.trace_columns import Columns
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.workload import AS_RECORDED
from priomon_sim.scenario.workload import Trace as TraceSettings

CACHED_TRACES = 8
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
    is_cut = scenario.conventions.cuts_recordings and not workload.whole_file
    max_lines, cut_note = limit_recording(path) if is_cut else (None, "")
    options: dict[str, Any] = {
        "time": "time_s" if columns is None else columns.time,
        "node": None if columns is None else columns.node,
        "gaps": workload.gaps,
        "max_lines": max_lines,
        "needs_times": workload.every in (None, AS_RECORDED),
        "separator": workload.separator,
        "join_files": workload.join_files,
        "may_guess": scenario.conventions.guesses_in_recordings,
    }
    units = {metric.name: metric.unit for metric in scenario.enabled_metrics()}
    wanted = {metric: sources.get(metric) for metric in units}
    key = path, hash_file(path), *units.items(), *wanted.values(), *options.values()
    trace = _parsed.pop(key, None) or read_trace(path, wanted, units=units, **options)
    _parsed[key] = trace
    for oldest in [*_parsed][:-CACHED_TRACES]:
        _parsed.pop(oldest, None)
    return replace(trace, notes=[*trace.notes, cut_note]) if cut_note else trace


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
