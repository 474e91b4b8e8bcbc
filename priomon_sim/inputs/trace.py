"""Reads recorded metrics from a CSV file into one regular time series per machine.

Each row holds one machine's values at one time. Rows of different machines can be interleaved, but
each machine's rows must be sorted by time, in either direction.

The *interval* is the median time step, and a *slot* is one interval long. Real recordings jitter,
so a step of 0.5 to 1.5 intervals counts as one slot. Missing rows, rows that are too close together
and empty cells are *gaps*. They are either rejected, or filled with the last value and counted.

Exports from PrioMon, sysstat (`sadf -d`), Netdata and Grafana are recognised automatically.
"""

from __future__ import annotations

import math
import re
from array import array
from collections.abc import Collection, Mapping, Sequence, Set
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Literal, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import median
from priomon_sim.inputs.csv_table import CsvFile, CsvTable, column_key
from priomon_sim.inputs.csv_table import TraceError as TraceError
from priomon_sim.suggestions import join_words

MAX_GAP_SLOTS = 10_000  # filling a longer gap would invent most of the series

Gaps = Literal["refuse", "hold"]


class Columns(Protocol):
    """The columns that the user has named for one metric."""

    @property
    def columns(self) -> Sequence[str]:
        """The names of the columns to sum."""

    @property
    def scale(self) -> float:
        """The factor that converts the sum to the metric's unit."""


class ExportColumns(NamedTuple):
    """The recipe for computing one metric from the columns that another program exports.

    Column names are normalised with `column_key`. The absolute values of those `columns` that are
    present are summed and multiplied by `scale`, unless the cells have their own unit. With
    `total`, the sum is divided by the sum of the `total` columns. With `rest`, the sum is divided
    by itself plus the `rest` columns. `combine` merges rows with the same time, such as one row per
    network interface or file system. If the sum and the `idle` columns add up to 1 instead of 100,
    the row has fractions, which are converted to percent.
    """

    columns: Set[str]
    scale: float = 1.0
    combine: Any = max
    rest: Set[str] = frozenset()
    total: Set[str] = frozenset()
    idle: Set[str] = frozenset()


# The column names that `priomon lab record` writes.
RECORDED_COLUMNS = {
    "cpu": "cpu_percent",
    "memory": "memory_percent",
    "network": "network_bytes_per_second",
    "storage": "storage_percent",
}
TIME_COLUMNS = ("time_s", "time", "timestamp", "date", "datetime", "date_time", "unix_time")
NODE_COLUMNS = ("node", "host", "hostname", "machine")
EXPORT_COLUMNS = {
    "cpu": (
        ExportColumns(
            {
                "user",
                "usr",
                "nice",
                "system",
                "sys",
                "irq",
                "soft",
                "softirq",
                "steal",
                "guest",
                "gnice",
                "guest_nice",
            },
            idle={"idle", "iowait"},
        ),
        # Grafana's dashboard Node Exporter Full. I/O wait counts as idle time.
        ExportColumns(
            {"busy_system", "busy_user", "busy_irqs", "busy_other"}, idle={"idle", "busy_iowait"}
        ),
    ),
    "memory": (
        ExportColumns({"memused"}),
        ExportColumns({"used", "ram_used"}, 100.0, total={"total", "ram_total"}),
        ExportColumns(
            {"used", "ram_used"},
            100.0,
            rest={
                "free",
                "cached",
                "buffers",
                "cache",
                "cache_buffer",
                "ram_free",
                "ram_cache_buffer",
            },
        ),
    ),
    "network": (
        ExportColumns({"rxkb_s", "txkb_s"}, 1024.0, sum),
        ExportColumns({"received", "sent", "inoctets", "outoctets"}, 125.0),
    ),
    "storage": (
        ExportColumns({"fsused"}),
        ExportColumns({"used"}, 100.0, rest={"avail"}),
        ExportColumns({"used"}, 100.0, total={"total", "size"}),
    ),
}
HISTORY_COLUMNS = ["time", "node"]  # `priomon history --csv` begins with these, and has Unix times
MIN_UNIX_SECONDS = 1e9
HISTORY_NOTE = (
    "this looks like an agent's history, which was filtered and averaged, so the run understates "
    "the traffic, above all with narrower bounds (`priomon export --scenario` records every sample)"
)
SADF_HEADER = "# hostname;interval;timestamp;"  # the start of each table in the output of sadf
# A restart or comment record in sadf output. It can come before the first header.
SADF_EVENT = re.compile(r"[^;]*;-1;[^;]*;(LINUX-RESTART|COM )")
ZONE_NAME = re.compile(r" [A-Za-z]{2,5}$")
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
    """

    nodes: list[str]
    series: list[NDArray[np.float64]]
    interval: float
    filled: int = 0
    notes: Sequence[str] = ()


class MachineRows:
    """The parsed rows of one machine: their line numbers, times, and values for each metric."""

    def __init__(self, metrics: int) -> None:
        self.lines = array("q")
        self.times = array("d")
        self.values = [array("d") for _ in range(metrics)]
        self.lacks = np.zeros(metrics, bool)
        """For each metric, whether only other machines measure it."""

    def add(self, line: int, time: float, values: Sequence[float]) -> None:
        """Append a row."""
        self.lines.append(line)
        self.times.append(time)
        for column, value in zip(self.values, values, strict=True):
            column.append(value)

    def drop_incomplete_start(self) -> int:
        """Remove the rows before the first one that has every value, and return their number."""
        complete = ~np.isnan(np.array(self.values)[~self.lacks]).any(axis=0)
        first = int(complete.argmax())
        del self.lines[:first]
        for column in (self.times, *self.values):
            del column[:first]
        return first

    def reverse(self) -> None:
        """Reverse the order of the rows."""
        self.lines.reverse()
        for column in (self.times, *self.values):
            column.reverse()


def read_trace(
    path: Path,
    metrics: Mapping[str, Columns | None],
    *,
    time: str,
    node: str | None = None,
    gaps: Gaps = "refuse",
    percentages: Collection[str] = (*MAX_PERCENT,),
    max_lines: int | None = None,
) -> Trace:
    """Read a recording. Raises `TraceError`.

    `metrics` maps each metric to its columns, or to None to detect them by name. `time` and `node`
    name the columns with the time and the machine. For the metrics in `percentages`, detected
    columns are rejected if their values cannot be percentages.
    """
    file = CsvFile(path, max_lines)
    notes: list[str] = []
    if file.sample[0].startswith(SADF_HEADER) or SADF_EVENT.match(file.sample[0]):
        machines = _read_sadf(file, list(metrics), notes)
    else:
        machines = _read_table(file, metrics, time, node, path.name, notes)
    for index, (metric, columns) in enumerate(metrics.items()):
        if columns is None and metric in percentages and metric in MAX_PERCENT:
            _check_percentages(file, machines, index, metric)
    for rows in machines.values():
        _put_oldest_first(file, rows)
    if gaps == "hold":
        notes += _mark_lacking_metrics(list(machines.values()), list(metrics))
        skipped = sum(rows.drop_incomplete_start() for rows in machines.values())
        if skipped:
            notes.append(
                f"rows with empty cells at the start of the recording were skipped: {skipped:,}"
            )

    steps = np.concatenate([np.diff(rows.times) for rows in machines.values()])
    interval = median(steps) if len(steps) else 0.0
    if interval <= 0:
        raise file.error(
            0,
            (
                "cannot determine the interval; expected at least two rows of one machine at "
                "different times"
            ),
        )
    all_series = []
    filled = 0
    for rows in machines.values():
        series, count = _resample(file, rows, list(metrics), interval, gaps)
        all_series.append(series)
        filled += count
    return Trace(list(machines), all_series, interval, filled, notes)


def _mark_lacking_metrics(machines: Sequence[MachineRows], metrics: Sequence[str]) -> list[str]:
    """Set `lacks` for the metrics that only some machines measure, and return a note on them."""
    is_empty = np.array([np.isnan(np.array(rows.values)).all(axis=1) for rows in machines])
    lacks = is_empty & ~is_empty.all(axis=0) & ~is_empty.all(axis=1, keepdims=True)
    for rows, own in zip(machines, lacks, strict=True):
        rows.lacks = own
    names = [metrics[index] for index in np.flatnonzero(lacks.any(axis=0)).tolist()]
    return [f"only some of the machines measure {join_words(names, 'and')}"] if names else []


def _check_percentages(
    file: CsvFile, machines: Mapping[str, MachineRows], index: int, metric: str
) -> None:
    for rows in machines.values():
        too_large = np.flatnonzero(np.array(rows.values[index]) > MAX_PERCENT[metric])
        if len(too_large):
            raise file.error(
                rows.lines[too_large[0]],
                (
                    f"{metric} is far above 100%, so it is not a percentage; "
                    "export it in percent or together with a column Total, "
                    "or give its column a scale in workload.columns"
                ),
            )


def _put_oldest_first(file: CsvFile, rows: MachineRows) -> None:
    """Reverse the rows if they are sorted newest first.

    Raises `TraceError` if they are not sorted by time in either direction.
    """
    if len(rows.times) > 1 and rows.times[0] > rows.times[-1]:
        rows.reverse()
    backward_steps = np.flatnonzero(np.diff(rows.times) < 0)
    if len(backward_steps):
        index = backward_steps[0]
        raise file.error(
            rows.lines[index + 1],
            (
                f"the time is earlier than in line {rows.lines[index]}; "
                "sort each machine's rows by time"
            ),
        )


_Column = tuple[int, str]  # the index and the name of a column


class _Formula(NamedTuple):
    """The calculation of one metric from the cells of a row. See `ExportColumns` for the fields."""

    columns: Sequence[_Column]
    scale: float = 1.0
    is_signed: bool = True
    rest: Sequence[_Column] = ()
    total: Sequence[_Column] = ()
    idle: Sequence[_Column] = ()

    def __str__(self) -> str:
        text = _format_sum(self.columns)
        if self.total:
            text += f" / {_format_sum(self.total)}"
        elif self.rest:
            text += f" / {_format_sum([*self.columns, *self.rest])}"
        return text if self.scale == 1 else f"{self.scale:g} x {text}"

    def evaluate(self, table: CsvTable, line: int, cells: Sequence[str]) -> float:
        """Return the metric's value in a row, or NaN if a cell is empty or the divisor is 0."""

        def read(columns: Sequence[_Column]) -> list[float]:
            return [table.parse_number(line, name, index, cells[index]) for index, name in columns]

        parts = read(self.columns)
        value = sum(parts if self.is_signed else map(abs, parts))
        if self.total:
            value /= sum(read(self.total)) or math.nan
        elif self.rest:
            value /= value + sum(read(self.rest)) or math.nan
        elif self.idle and math.isclose(value + sum(read(self.idle)), 1, rel_tol=0.05):
            value *= 100
        return self.scale * value


def _format_sum(columns: Sequence[_Column]) -> str:
    names = [name for _, name in columns]
    return names[0] if len(names) == 1 else f"({' + '.join(names)})"


def _format_formulas(formulas: Mapping[str, _Formula]) -> str:
    return "columns: " + ", ".join(f"{metric} = {formula}" for metric, formula in formulas.items())


def _find_first_column(table: CsvTable, names: Sequence[str]) -> _Column | None:
    """Return the first of the named columns that the table has, or None."""
    for name in names:
        index = table.find_column(name)
        if index is not None:
            return index, name
    return None


def _read_table(
    file: CsvFile,
    metrics: Mapping[str, Columns | None],
    time: str,
    node: str | None,
    default_machine: str,
    notes: list[str],
) -> dict[str, MachineRows]:
    """Read an ordinary CSV table, and return the rows of each machine. Appends to `notes`."""
    time_keys = {column_key(time), *TIME_COLUMNS}
    table = CsvTable(
        file,
        lambda keys: len(keys) > 1 and not keys.isdisjoint(time_keys),
        f"the column {time!r}; name your time column in workload.columns",
    )
    time_column = _find_first_column(table, (time, *TIME_COLUMNS))
    assert time_column is not None  # the header was recognised by this column
    time_index, time_name = time_column

    node_index = None
    if node:
        node_index = table.find_column(node)
        if node_index is None:
            raise table.missing_column_error(node)
    elif None in metrics.values() and (node_column := _find_first_column(table, NODE_COLUMNS)):
        node_index, _ = node_column
    if table.detect_serial_dates(time_name, time_index, node_index):
        notes.append(f"the column {time_name!r} was read as spreadsheet dates (days since 1900)")

    formulas = {}
    for metric, columns in metrics.items():
        if formula := _find_formula(table, metric, columns):
            formulas[metric] = formula
    missing = [metric for metric in metrics if metric not in formulas]
    if missing and len(metrics) == 1:
        return _read_column_per_machine(table, missing[0], time_column, node_index, notes)
    if missing:
        raise file.error(
            table.header_line,
            (
                f"there is no column for {join_words(missing, 'and')}; "
                f"name them in workload.columns, or set metrics.{missing[0]}.enabled to false"
            ),
        )
    notes.append(_format_formulas(formulas))

    machines: dict[str, MachineRows] = {}
    for line, cells in table.rows():
        values = [formula.evaluate(table, line, cells) for formula in formulas.values()]
        machine = default_machine if node_index is None else cells[node_index]
        if machine not in machines:
            machines[machine] = MachineRows(len(metrics))
        seconds = table.parse_time(line, time_name, time_index, cells[time_index])
        machines[machine].add(line, seconds, values)
    has_unix_times = all(rows.times[0] > MIN_UNIX_SECONDS for rows in machines.values())
    if list(table.names[:2]) == HISTORY_COLUMNS and has_unix_times:
        notes.append(HISTORY_NOTE)
    return machines


def _read_column_per_machine(
    table: CsvTable, metric: str, time_column: _Column, node_index: int | None, notes: list[str]
) -> dict[str, MachineRows]:
    """Read a table with one metric and one column per machine, as Grafana exports it."""
    time_index, time_name = time_column
    columns = [
        (index, name)
        for index, name in enumerate(table.names)
        if name and index not in (time_index, node_index)
    ]
    words = {word for _, name in columns for word in column_key(name).split("_")}
    if not columns or words & COMPONENT_WORDS:
        raise table.error(
            table.header_line,
            f"cannot tell which columns make up {metric}; name them in workload.columns",
        )
    notes.append(f"each of the {len(columns):,} columns was read as the {metric} of one machine")
    machines = {name: MachineRows(1) for _, name in columns}
    for line, cells in table.rows():
        seconds = table.parse_time(line, time_name, time_index, cells[time_index])
        for index, name in columns:
            # Identify the column by number, because errors must not quote the file's content.
            value = table.parse_number(line, f"number {index + 1}", index, cells[index])
            machines[name].add(line, seconds, [value])
    return machines


def _find_formula(table: CsvTable, metric: str, columns: Columns | None) -> _Formula | None:
    """Return the formula for a metric, from the given `columns` or from well-known column names.

    Returns None if nothing is recognised. Raises `TraceError` if a given column is missing.
    """
    if columns is not None:
        given = []
        for name in columns.columns:
            index = table.find_column(name)
            if index is None:
                raise table.missing_column_error(name)
            given.append((index, name))
        return _Formula(given, columns.scale)

    own_names = (RECORDED_COLUMNS.get(metric, metric), metric, f"{metric}_percent")
    if column := _find_first_column(table, own_names):
        return _Formula([column])

    keys = [column_key(name) for name in table.names]
    for export in EXPORT_COLUMNS.get(metric, ()):
        present = _select_columns(keys, export.columns)
        if not present:
            continue
        rest = _select_columns(keys, export.rest)
        total = _select_columns(keys, export.total)
        if rest or total:
            return _Formula(present, export.scale, is_signed=False, rest=rest, total=total)
        if not export.rest and not export.total:
            has_unit = export.scale != 1 and any(table.has_unit(index) for index, _ in present)
            idle = _select_columns(keys, export.idle) if "idle" in keys else []
            return _Formula(present, 1.0 if has_unit else export.scale, is_signed=False, idle=idle)
    return None


def _select_columns(keys: Sequence[str], wanted: Set[str]) -> list[_Column]:
    return [(index, key) for index, key in enumerate(keys) if key in wanted]


def _read_sadf(file: CsvFile, metrics: Sequence[str], notes: list[str]) -> dict[str, MachineRows]:
    """Read the output of `sadf -d`, and return the rows of each machine. Appends to `notes`.

    The output has one table per activity, such as CPU or memory. They are joined by host and time.
    """
    machines: dict[str, MachineRows] = {}
    row_indexes: dict[tuple[str, float], int] = {}
    formulas: dict[str, _Formula] = {}
    keys: list[str] = []  # the column keys of the current table
    sources: list[tuple[int, ExportColumns, list[_Column]]] = []  # the metrics in that table
    for line, cells in file.records(";"):
        if cells[0].startswith("#"):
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
            for index, export, columns in sources:
                formulas[metrics[index]] = _Formula(columns, export.scale)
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
            rows = machines.setdefault(cells[0], MachineRows(len(metrics)))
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
    notes.append(_format_formulas(formulas))
    return machines


def _find_sadf_sources(
    keys: Sequence[str], metrics: Sequence[str]
) -> list[tuple[int, ExportColumns, list[_Column]]]:
    """Return (metric index, export format, columns) for each metric in one sadf table."""
    sources = []
    for index, metric in enumerate(metrics):
        for export in EXPORT_COLUMNS.get(metric, ()):
            columns = _select_columns(keys, export.columns)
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


def _resample(
    file: CsvFile, rows: MachineRows, metrics: Sequence[str], interval: float, gaps: Gaps
) -> tuple[NDArray[np.float64], int]:
    """Resample to one row per `interval`. Return the rows and the number of filled-in values."""
    values, filled = _fill_empty_cells(file, rows, metrics, gaps)
    row_of_slot = array("q")
    # Each step is measured from the previous slot, so that jitter does not accumulate.
    slot_start = rows.times[0] - interval
    for index, time in enumerate(rows.times):
        slots = (time - slot_start) / interval
        if gaps == "refuse" and not 0.5 <= slots <= 1.5:
            raise file.error(
                rows.lines[index],
                (
                    f"found a step of {slots * interval:g} s, expected {interval:g} s; "
                    "repair the recording or set gaps to hold"
                ),
            )
        if slots > MAX_GAP_SLOTS:
            raise file.error(
                rows.lines[index],
                f"found a gap of {slots * interval:g} s; expected at most {MAX_GAP_SLOTS} samples",
            )
        if slots < 0.5:  # if several rows fall into one slot, the last one wins
            row_of_slot[-1] = index
            continue
        if slots > 1.5:
            missing = round(slots) - 1
            filled += missing * len(metrics)
            row_of_slot.extend([row_of_slot[-1]] * missing)
        row_of_slot.append(index)
        slot_start = time
    return values[np.frombuffer(row_of_slot, np.int64)], filled


def _fill_empty_cells(
    file: CsvFile, rows: MachineRows, metrics: Sequence[str], gaps: Gaps
) -> tuple[NDArray[np.float64], int]:
    """Replace each NaN with the previous row's value. Return the result and the number replaced."""
    values = np.column_stack([np.frombuffer(column) for column in rows.values])
    missing = np.isnan(values) & ~rows.lacks
    if not missing.any():
        return values, 0
    row, column = np.argwhere(missing)[0]
    if gaps == "refuse":
        raise file.error(
            rows.lines[row],
            (
                f"{metrics[column]} is empty or NaN, expected a number; "
                "repair the recording or set gaps to hold"
            ),
        )
    if row == 0:  # incomplete rows at the start remain only if no row is complete
        raise file.error(
            rows.lines[row],
            (
                f"{metrics[column]} is empty or NaN, and no row of this machine has all values; "
                "remove the column or the machine's rows"
            ),
        )
    valid_rows = np.where(missing, 0, np.arange(len(values))[:, None])
    last_valid_rows = np.maximum.accumulate(valid_rows)
    return np.take_along_axis(values, last_valid_rows, axis=0), int(missing.sum())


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
        milliseconds = table.parse_number(line, column, index, cells[index])
        if not milliseconds >= 0:  # also true for NaN
            raise table.error(line, f"column {column!r}: expected a delay of at least 0 ms")
        delays.append(round(milliseconds * 1e6))
    if len(delays) < 2:
        raise table.error(0, f"found {len(delays)} delay; expected at least two")
    return sorted(delays)
