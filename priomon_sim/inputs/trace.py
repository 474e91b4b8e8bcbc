"""Reads recorded metrics from a CSV file, or a folder of them, into one time series per machine.

Each row holds one machine's values at one time. Rows of different machines can be interleaved, but
each machine's rows must be sorted by time, in either direction. trace_rows.py makes each series
regular, and trace_clock.py puts them on one clock.

Exports from PrioMon, sysstat (`sadf -d`), Netdata and Grafana are recognised automatically.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from unicodedata import normalize

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import BUILT_IN
from priomon_results.formatting import format_number
from priomon_results.stats.quantiles import median
from priomon_sim.inputs.csv_table import ZONE_NAME, CsvFile, CsvTable, NoHeaderError, column_key
from priomon_sim.inputs.csv_table import TraceError as TraceError
from priomon_sim.inputs.folders import list_data_files, list_other_entries, name_machine
from priomon_sim.inputs.trace_columns import (
    EXPORT_COLUMNS,
    RECORDED_COLUMNS,
    Column,
    Columns,
    ExportColumns,
    Formula,
    find_first_column,
    find_formula,
    list_column_keys,
    select_columns,
)
from priomon_sim.inputs.trace_rows import (
    DAY_SECONDS,
    NAME_THE_MACHINES,
    Gaps,
    MachineRows,
    put_oldest_first,
    resample,
)
from priomon_sim.suggestions import join_words

TIME_COLUMNS = ("time_s", "time", "timestamp", "date", "datetime", "date_time", "unix_time")
NODE_COLUMNS = (
    *("node", "host", "hostname", "machine", "instance", "server", "computer", "vm", "pod"),
    *("node_name", "nodename", "host_name", "machine_name", "server_name", "pod_name", "podname"),
    *("node_id", "host_id", "machine_id", "instance_id", "server_id", "vm_id"),
)
BUILT_IN_UNITS = {metric.name: metric.unit for metric in BUILT_IN}
MAX_LISTED_NAMES = 8
MIN_LINES_PER_FILE = 300  # a day of samples at the common interval of 5 minutes
# Files that are not tables: the pattern of their start, and the message.
OTHER_FORMATS = {
    r'[\s\[]*\{\s*"': "this is JSON; export the data as CSV",
    r"Linux .*\(\d+ CPU\)": "this is a report of sar; export the data with sadf -d",
}
HISTORY_COLUMNS = ["time", "node"]  # `priomon history --csv` begins with these, and has Unix times
MIN_UNIX_SECONDS = 1e9
HISTORY_NOTE = (
    "this looks like an agent's history, which was filtered and averaged, so the run understates "
    "the traffic, above all with narrower bounds (`priomon export --scenario` records every sample)"
)
SADF_HEADER = "# hostname;interval;timestamp;"  # the start of each table in the output of sadf
SADF_DEVICE_KEYS = ("cpu", "iface", "filesystem")
SADF_KEYS = ["hostname", "interval", "timestamp"]
# The header after a spreadsheet has saved it. The group is the separator.
SAVED_SADF_HEADER = re.compile(r'^"?# hostname"?([;,\t|])[ "]*interval"?\1[ "]*timestamp', re.M)
# A restart or comment record in sadf output. It can come before the first header.
SADF_EVENT = re.compile(r"[^;]*;-1;[^;]*;(LINUX-RESTART|COM )")
# A column name with one of these words is a component of a metric, not the name of a machine.
COMPONENT_WORDS = {
    "idle",
    "iowait",
    "free",
    "total",
    "available",
    "avail",
    "cached",
    "buffers",
    "recv",
    "trans",
    "receive",
    "transmit",
    "rx",
    "tx",
}
# The largest plausible percentages. CPU can far exceed 100%, because some tools sum over all cores.
MAX_PERCENT = {"cpu": 100_000.0, "memory": 200.0, "storage": 200.0}


@dataclass(frozen=True, slots=True)
class Trace:
    """Recorded metrics of real machines, resampled to a fixed interval.

    The field `series` has one array for each machine in `nodes`, with one row per `interval`
    seconds and one column per metric, which is NaN if the machine lacks that metric. `filled`
    counts the values that were inserted to fill gaps, and `notes` explain how the file was read.

    Until the machines are aligned, `times` has the time of each row, or without `has_times`, its
    number. `aligned` has the indexes of the machines that are on one clock; see trace_clock.py.
    """

    nodes: list[str]
    series: list[NDArray[np.float64]]
    interval: float
    filled: int = 0
    notes: Sequence[str] = ()
    times: Sequence[NDArray[np.float64]] = ()
    has_times: bool = True
    aligned: Set[int] = frozenset()


@dataclass(slots=True)
class _Reading:
    """The settings with which the files of a recording are read, and what was found in them."""

    metrics: Mapping[str, Columns | None]
    units: Mapping[str, str]
    time: str
    node: str | None
    needs_times: bool
    has_times: set[bool] = field(default_factory=set)  # for any of the files
    sources: list[Mapping[str, object]] = field(default_factory=list)  # for each file, by metric
    unused: list[str] = field(default_factory=list)  # columns
    notes: list[str] = field(default_factory=list)


def read_trace(
    path: Path,
    metrics: Mapping[str, Columns | None],
    *,
    time: str,
    node: str | None = None,
    gaps: Gaps = "refuse",
    units: Mapping[str, str] = BUILT_IN_UNITS,
    max_lines: int | None = None,
    needs_times: bool = True,
) -> Trace:
    """Read a recording, which is a file or a folder. Raises `TraceError`.

    `metrics` maps each metric to its columns, or to None to detect them by name. `time` and `node`
    name the columns with the time and the machine. Values are converted to the metrics' `units`.
    Detected columns are rejected if they should have percentages, and cannot. Without
    `needs_times`, a table may lack the time, and then gets an interval of 1.
    """
    units = {metric: units.get(metric, "") for metric in metrics}
    reading = _Reading(metrics, units, time, node, needs_times)
    if path.is_dir():
        machines = _read_folder(path, max_lines, reading)
    else:
        machines = _read_file(path, max_lines, reading)
    notes = [*dict.fromkeys(reading.notes), *_describe_columns(reading, machines)]
    if len({column_key(normalize("NFKC", name)) for name in machines}) < len(machines):
        notes.append("names that differ only in case or punctuation were read as two machines")
    for index, (metric, columns) in enumerate(metrics.items()):
        if columns is None and units[metric] == "%" and metric in MAX_PERCENT:
            _check_percentages(machines, index, metric)
    for rows in machines.values():
        put_oldest_first(rows)
    if gaps == "hold":
        notes += _mark_lacking_metrics(list(machines.values()), list(metrics))
        skipped = sum(rows.drop_incomplete_start() for rows in machines.values())
        if skipped:
            notes.append(
                f"rows with empty cells at the start of the recording were skipped: {skipped:,}"
            )

    steps = np.concatenate([np.diff(rows.times) for rows in machines.values()])
    interval = median(steps) if len(steps) else 0.0
    if len(steps) and interval <= 0:
        raise TraceError(
            f"{path}: cannot determine the interval, because most rows repeat the time of the row "
            f"before; write the times with seconds, or, {NAME_THE_MACHINES}"
        )
    if interval <= 0:
        raise TraceError(
            f"{path}: cannot determine the interval; expected at least two rows of one machine at "
            "different times"
        )
    slots = [resample(rows, list(metrics), interval, gaps) for rows in machines.values()]
    if skipped := sum(each.skipped for each in slots):
        notes.append(
            f"rows less than half an interval before the next one were skipped: {skipped:,} "
            f"({NAME_THE_MACHINES})"
        )
    return Trace(
        list(machines),
        [each.values for each in slots],
        interval,
        sum(each.filled for each in slots),
        notes,
        times=[each.times for each in slots],
        has_times=True in reading.has_times,
    )


def _read_folder(folder: Path, max_lines: int | None, reading: _Reading) -> dict[str, MachineRows]:
    """Return the rows of each machine in a folder. Its files share `max_lines`."""
    files = list_data_files(folder)
    if not files:
        raise TraceError(f"{folder}: found no data files; expected one file per machine")
    if others := [path.name for path in list_other_entries(folder)]:
        reading.notes.append(f"not read from the folder: {list_names(others)}")
    max_lines = max_lines and max(max_lines // len(files), MIN_LINES_PER_FILE)
    machines: dict[str, MachineRows] = {}
    for file in files:
        found = _read_file(file, max_lines, reading)
        if len(reading.has_times) > 1:
            raise TraceError(f"{file}: either this file or {files[0].name} has no time column")
        for name, rows in found.items():
            machine = name if len(found) > 1 else name_machine(file)
            machines[f"{file.name} {name}" if machine in machines else machine] = rows
    return machines


def _read_file(path: Path, max_lines: int | None, reading: _Reading) -> dict[str, MachineRows]:
    file = CsvFile(path, max_lines)
    start = "".join(file.sample)
    is_mapped = any(reading.metrics.values())
    if start.startswith(SADF_HEADER) or SADF_EVENT.match(file.sample[0]):
        if is_mapped:
            reading.notes.append("workload.columns has no effect on the output of sadf")
        return _read_sadf(file, ";", reading)
    if not is_mapped and (saved := SAVED_SADF_HEADER.search(start)):
        return _read_sadf(file, saved[1], reading)
    return _read_table(file, path.name, reading)


def _mark_lacking_metrics(machines: Sequence[MachineRows], metrics: Sequence[str]) -> list[str]:
    """Set `lacks` for the metrics that only some machines measure, and return a note on them."""
    is_empty = np.array([np.isnan(np.array(rows.values)).all(axis=1) for rows in machines])
    lacks = is_empty & ~is_empty.all(axis=0) & ~is_empty.all(axis=1, keepdims=True)
    for rows, own in zip(machines, lacks, strict=True):
        rows.lacks = own
    names = [metrics[index] for index in np.flatnonzero(lacks.any(axis=0)).tolist()]
    return [f"only some of the machines measure {join_words(names, 'and')}"] if names else []


def _check_percentages(machines: Mapping[str, MachineRows], index: int, metric: str) -> None:
    for rows in machines.values():
        too_large = np.flatnonzero(np.array(rows.values[index]) > MAX_PERCENT[metric])
        if len(too_large):
            raise rows.error(
                rows.lines[too_large[0]],
                (
                    f"{metric} is far above 100%, so it is not a percentage; "
                    "export it in percent or together with a column Total, "
                    "or give its column a scale in workload.columns"
                ),
            )


def list_names(names: Sequence[str], limit: int = MAX_LISTED_NAMES) -> str:
    """Join the first `limit` names, and count the rest."""
    rest = [f"{len(names) - limit:,} more"] if len(names) > limit else []
    return join_words([*names[:limit], *rest], "and")


def _describe_columns(reading: _Reading, machines: Mapping[str, MachineRows]) -> Iterator[str]:
    """Yield notes on each metric's source and range, and on the columns that no metric uses."""
    parts = []
    is_recorded = True  # PrioMon's own recordings leave nothing to guess, and so nothing to check
    for index, (metric, unit) in enumerate(reading.units.items()):
        source = list_names([*dict.fromkeys(str(each[metric]) for each in reading.sources)])
        is_recorded &= source == RECORDED_COLUMNS.get(metric)
        values = np.concatenate([rows.values[index] for rows in machines.values()])
        low, high = (format_number(each.reduce(values)) for each in (np.fmin, np.fmax))
        suffix = unit if unit in ("", "%") else f" {unit}"
        parts.append(f"{metric} = {source} ({low} to {high}{suffix})")
    if not is_recorded:
        yield "columns: " + ", ".join(parts)
    if names := [name for name in dict.fromkeys(reading.unused) if name]:
        yield f"unused columns: {list_names(names)}"


def _open_table(file: CsvFile, reading: _Reading) -> tuple[CsvTable, list[Column]]:
    """Return a file's table, and its columns with the time.

    The header is the first line that names a time, or else a metric's column. If there is none, it
    is the line above the first numbers, and bare numbers get the names column1, column2 and so on.
    """
    time_keys = {column_key(reading.time), *TIME_COLUMNS}
    with suppress(NoHeaderError):
        table = CsvTable(file, lambda keys: len(keys) > 1 and not keys.isdisjoint(time_keys))
        return table, _find_time_columns(table, reading.time)
    for pattern, message in OTHER_FORMATS.items():
        if re.match(pattern, "".join(file.sample)):
            raise file.error(0, message)

    metric_keys = {*list_column_keys(reading.metrics)}
    for is_header in (lambda keys: not keys.isdisjoint(metric_keys), None):
        with suppress(NoHeaderError):
            table = CsvTable(file, is_header)
            if column := find_first_column(table, [reading.time] * (not table.header_line)):
                return table, [column]
            if not reading.needs_times and reading.time in TIME_COLUMNS:
                return table, []
    raise file.error(
        1,
        f"found no header with the column {reading.time!r}; name your time column in "
        "workload.columns, or if there is none, set workload.every to the time per row",
    )


def _find_time_columns(table: CsvTable, time: str) -> list[Column]:
    """Return the column with the time, followed by that with the date if they are separate."""
    column = find_first_column(table, (time, *TIME_COLUMNS))
    if column is None:  # only their units differ
        raise table.error(table.header_line, "found several times; name one in workload.columns")
    index, name = column
    line, cells = next(table.rows())
    if table.has_dates(index) and table.parse_time(line, name, index, cells[index]) < DAY_SECONDS:
        date = table.find_column("date")
        if date is not None and date != index and table.has_dates(date):
            return [column, (date, "date")]
    return [column]


def _read_table(file: CsvFile, default_machine: str, reading: _Reading) -> dict[str, MachineRows]:
    """Read an ordinary CSV table, and return the rows of each machine."""
    table, time_columns = _open_table(file, reading)
    metrics, units, node, notes = reading.metrics, reading.units, reading.node, reading.notes
    reading.has_times.add(bool(time_columns))

    node_index = None
    if node:
        node_index = table.find_column(node)
        if node_index is None:
            raise table.missing_column_error(node)
    elif None in metrics.values() and (node_column := find_first_column(table, NODE_COLUMNS)):
        node_index, _ = node_column
    for index, name in time_columns[:1]:
        if table.detect_serial_dates(name, index, node_index):
            notes.append(f"the column {name!r} was read as spreadsheet dates (days since 1900)")

    formulas = {}
    for metric, columns in metrics.items():
        if formula := find_formula(table, metric, units[metric], columns):
            formulas[metric] = formula
    missing = [metric for metric in metrics if metric not in formulas]
    used = {node_index, *(index for index, _ in time_columns)}
    # The formulas of each machine in a row, by the name of its column if a row has several.
    layout = {"": list(formulas.values())}
    sources: Mapping[str, object] = formulas
    width = sum(map(bool, table.names))
    if missing and not table.header_line and width > 1:
        raise table.error(
            0,
            f"found {width} columns of numbers and no header; add one, or name the "
            f"columns in workload.columns, such as {missing[0]}: column1",
        )
    if missing and len(metrics) == 1:
        layout = _find_column_per_machine(table, missing[0], units[missing[0]], used)
        sources = {missing[0]: list_names(list(layout))}
        if len(layout) > 1:
            notes.append(
                f"each of the {len(layout):,} columns was read as the {missing[0]} of one machine"
            )
    elif len(missing) == len(metrics) and width == 1:
        others = ", ".join(f"{metric}: {{enabled: false}}" for metric in missing[1:])
        raise table.error(
            0,
            f"found one column for {len(metrics)} metrics; to read it as {missing[0]}, set "
            f"`metrics: {{{others}}}`",
        )
    elif missing:
        raise table.error(
            table.header_line,
            (
                f"there is no column for {join_words(missing, 'and')}; "
                f"name them in workload.columns, or set metrics.{missing[0]}.enabled to false"
            ),
        )

    machines: dict[str, MachineRows] = {}
    for line, cells in table.rows():
        seconds = sum(table.parse_time(line, name, at, cells[at]) for at, name in time_columns)
        for label, own in layout.items():
            machine = label or default_machine
            if node_index is not None:
                machine = cells[node_index] + (f" {label}" if len(layout) > 1 else "")
            if machine not in machines:
                machines[machine] = MachineRows(file, len(metrics))
            rows = machines[machine]
            values = [each.evaluate(table, line, cells) for each in own]
            rows.add(line, seconds if time_columns else len(rows.times), values)

    used.update(*(formula.indexes for own in layout.values() for formula in own))
    unused = [name for index, name in enumerate(table.names) if index not in used]
    notes += table.notes
    reading.sources.append(sources)
    reading.unused += unused
    if not time_columns:
        notes.append("the recording has no time column, so its rows are `workload.every` apart")
    if node_index is None and any(column_key(name) in NODE_COLUMNS for name in unused):
        notes.append(f"all rows were read as one machine ({NAME_THE_MACHINES})")
    has_unix_times = all(rows.times[0] > MIN_UNIX_SECONDS for rows in machines.values())
    if list(table.names[:2]) == HISTORY_COLUMNS and has_unix_times:
        notes.append(HISTORY_NOTE)
    return machines


def _find_column_per_machine(
    table: CsvTable, metric: str, unit: str, used: Set[int | None]
) -> dict[str, list[Formula]]:
    """Return the formulas of a table with one metric and a column per machine, as in Grafana."""
    columns = [
        (index, name) for index, name in enumerate(table.names) if name and index not in used
    ]
    words = {word for _, name in columns for word in column_key(name).split("_")}
    if not columns or words & COMPONENT_WORDS:
        raise table.error(
            table.header_line,
            f"cannot tell which columns make up {metric}; name them in workload.columns",
        )
    names = [name for _, name in columns]
    # A formula identifies its column by number, because errors must not quote the file's content.
    return {
        name if names.count(name) == 1 else f"{name} {index + 1}": [
            Formula([(index, f"number {index + 1}")], unit=unit)
        ]
        for index, name in columns
    }


def _read_sadf(file: CsvFile, separator: str, reading: _Reading) -> dict[str, MachineRows]:
    """Read the output of `sadf -d`, and return the rows of each machine.

    The output has one table per activity, such as CPU or memory. They are joined by host and time.
    """
    machines: dict[str, MachineRows] = {}
    metrics, unused = list(reading.metrics), reading.unused
    row_indexes: dict[tuple[str, float], int] = {}
    formulas: dict[str, Formula] = {}
    keys: list[str] = []  # the column keys of the current table
    sources: list[tuple[int, ExportColumns, list[Column]]] = []  # the metrics in that table
    for line, cells in file.records(separator):
        if cells[0].startswith("#") and [*map(column_key, cells[:3])] == SADF_KEYS:
            if any("[...]" in cell for cell in cells):
                raise file.error(
                    line,
                    (
                        "found all activities on one line, as sadf -dh writes them; "
                        "write the file without -h"
                    ),
                )
            keys = [column_key(cell) for cell in cells]
            sources = _find_sadf_sources(keys, metrics)
            used = {key for _, _, columns in sources for _, key in columns}
            unused += [key for key in keys if key not in (*used, *SADF_KEYS, *SADF_DEVICE_KEYS)]
            for index, export, columns in sources:
                formulas[metrics[index]] = Formula(columns, export.scale)
        elif _is_sadf_sample(cells, keys):
            try:
                seconds = _parse_sadf_time(cells[2])
                values = [
                    export.scale
                    * sum(float(cells[index].replace(",", ".")) for index, _ in columns)
                    for _, export, columns in sources
                ]
            except ValueError:
                raise file.error(
                    line, "expected times and numbers as sadf -d writes them"
                ) from None
            rows = machines.setdefault(cells[0], MachineRows(file, len(metrics)))
            row = row_indexes.setdefault((cells[0], seconds), len(rows.times))
            if row == len(rows.times):
                rows.add(line, seconds, [math.nan] * len(metrics))
            for (index, export, _), value in zip(sources, values, strict=True):
                earlier = rows.values[index][row]
                rows.values[index][row] = (
                    value if math.isnan(earlier) else export.combine((earlier, value))
                )

    if not machines:
        raise file.error(0, "the output of sadf has no samples; expected at least two")
    for rows in machines.values():
        for metric, column in zip(metrics, rows.values, strict=True):
            if all(map(math.isnan, column)):
                raise file.error(
                    0,
                    (
                        f"there is no data for {metric}; write the file with sadf -d FILE -- -u "
                        f"-r -n DEV -F, or set metrics.{metric}.enabled to false"
                    ),
                )
    reading.sources.append(formulas)
    reading.has_times.add(True)
    return machines


def _find_sadf_sources(
    keys: Sequence[str], metrics: Sequence[str]
) -> list[tuple[int, ExportColumns, list[Column]]]:
    """Return (metric index, export format, columns) for each metric in one sadf table."""
    sources = []
    for index, metric in enumerate(metrics):
        for export in EXPORT_COLUMNS.get(metric, ()):
            columns = select_columns(keys, export.columns)
            if columns and not export.total:
                sources.append((index, export, columns))
    return sources


def _is_sadf_sample(cells: Sequence[str], keys: Sequence[str]) -> bool:
    """Return whether a sadf row is a usable sample: not an event, loopback or per-core row."""
    if SADF_EVENT.match(";".join(cells)) or len(cells) != len(keys):
        return False
    is_single_core = keys[3] == "cpu" and cells[3] not in ("-1", "all")
    return cells[3] != "lo" and not is_single_core


def _parse_sadf_time(cell: str) -> float:
    """Parse a timestamp of sadf. Its zone name is ignored, because only time differences matter."""
    if cell.isdecimal():
        return float(cell)
    time = datetime.fromisoformat(ZONE_NAME.sub("", cell))
    return time.replace(tzinfo=time.tzinfo or UTC).timestamp()


def read_delays(path: Path, column: str = "latency_ms") -> list[int]:
    """Read delays in milliseconds from a CSV column, and return them sorted, in nanoseconds.

    Raises `TraceError`.
    """
    table = CsvTable(
        CsvFile(path), lambda keys: column_key(column) in keys, f"the column {column!r}"
    )
    index = table.find_column(column)
    assert index is not None  # the header was recognised by this column
    delays = []
    for line, cells in table.rows():
        milliseconds = table.parse_number(line, column, index, cells[index], "ms")
        if not milliseconds >= 0:  # also true for NaN
            raise table.error(line, f"column {column!r}: expected a delay of at least 0 ms")
        delays.append(round(milliseconds * 1e6))
    if len(delays) < 2:
        raise table.error(0, f"found {len(delays)} delay; expected at least two")
    return sorted(delays)
