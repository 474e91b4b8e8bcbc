"""Recorded measurements: a CSV file, plain or gzipped, becomes one regular series per recorded
machine.

A row holds what one machine measured at one time. Rows of several machines may alternate; those of
one machine are in order of time, or all in the reverse order. The interval is the median step
between its rows, and a *slot* is one interval long. A recording is never quite regular, so a step
between half an interval and one and a half counts as one slot. What is further off (missing rows,
rows too close together, empty or NaN cells) is a gap: refused, or bridged by holding the last good
value, and then counted.

What PrioMon, sysstat (`sadf -d`), Netdata and Grafana export is understood by itself. Measured
delays are such a file without times: each row is one throw of the dice.
"""

from __future__ import annotations

import math
import re
from array import array
from collections.abc import Collection, Mapping, Sequence, Set
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Literal, NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import median
from priomon_sim.scenario.csv_table import CsvFile, CsvTable, column_key
from priomon_sim.scenario.csv_table import TraceError as TraceError
from priomon_sim.scenario.errors import join_words
from priomon_sim.scenario.workload import RECORDED_COLUMNS, Columns

# Slots; a longer one is two recordings, and bridging it would invent most of the series.
MAX_GAP_SLOTS = 10_000

Gaps = Literal["refuse", "hold"]


class ExportColumns(NamedTuple):
    """Columns that other programs write for a metric, by their keys; what there is of them is added
    up, without signs, and scaled.

    Of several rows of one time, for network interfaces or file systems, `several` makes one value.
    With the `rest` that is free, the value is the share of the columns in all; with a `total`, it
    is their share of that. A unit in the cells replaces the `scale`.
    """

    columns: Set[str]
    scale: float = 1.0
    combine: Any = max
    rest: Set[str] = frozenset()
    total: Set[str] = frozenset()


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
            }
        ),
        # Grafana's Node Exporter Full; waiting for I/O is idle time.
        ExportColumns({"busy_system", "busy_user", "busy_irqs", "busy_other"}),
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
SADF_HEADER = "# hostname;interval;timestamp;"  # how each part of its output begins
# A boot or a comment, which may come before the first header.
SADF_EVENT = re.compile(r"[^;]*;-1;[^;]*;(LINUX-RESTART|COM )")
ZONE_NAME = re.compile(r" [A-Za-z]{2,5}$")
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
"""Words in a column's name which show that the columns are parts of one machine's metric, and not
several machines.
"""
# Some tools add up the load of all cores.
MAX_PERCENT = {"cpu": 100_000.0, "memory": 200.0, "storage": 200.0}


@dataclass(frozen=True, slots=True)
class Trace:
    """`series[i]` holds what `nodes[i]` measured, float64 [steps, metrics], one row per `interval`
    seconds.

    `held` counts the values that repeat an earlier one because the recording had a gap. `notes` say
    which columns became which metric.
    """

    nodes: list[str]
    series: list[NDArray[np.float64]]
    interval: float
    filled: int = 0
    notes: Sequence[str] = ()


class MachineRows:
    """What one machine measured: lines, times and the values of each metric, as plain numbers."""

    def __init__(self, metrics: int) -> None:
        self.lines = array("q")
        self.times = array("d")
        self.values = [array("d") for _ in range(metrics)]

    def add(self, line: int, time: float, values: Sequence[float]) -> None:
        """Take one more row."""
        self.lines.append(line)
        self.times.append(time)
        for column, value in zip(self.values, values, strict=True):
            column.append(value)

    def drop_incomplete_start(self) -> int:
        """Remove the rows before the first one that has every value, and return how many they were."""
        complete = ~np.isnan(np.array(self.values)).any(axis=0)
        first = int(complete.argmax())
        del self.lines[:first]
        for column in (self.times, *self.values):
            del column[:first]
        return first

    def reverse(self) -> None:
        """Put the last row first."""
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
    """The recording in `path`, its metrics in the order of `metrics`; None: found by the names of
    its columns.

    `time` names the column of times, `node` that of machine names (None: the file records one
    machine). Metrics in `percentages` are refused if the columns found for them cannot be
    percentages. Raises `TraceError`.
    """
    file = CsvFile(path, max_lines)
    notes: list[str] = []
    if file.sample[0].startswith(SADF_HEADER) or SADF_EVENT.match(file.sample[0]):
        machines = _sadf(file, [*metrics], notes)
    else:
        machines = _plain(file, metrics, time, node, path.name, notes)
    for at, (metric, columns) in enumerate(metrics.items()):
        if columns is None and metric in percentages and metric in MAX_PERCENT:
            _check_percentages(file, machines, at, metric)
    for rows in machines.values():
        if len(rows.times) > 1 and rows.times[0] > rows.times[-1]:  # newest first
            rows.reverse()
        for index in np.flatnonzero(np.diff(rows.times) < 0).tolist():
            before = (
                f"the time is before that of line {rows.lines[index]}; "
                "expected the rows of a machine in order of time"
            )
            raise file.error(rows.lines[index + 1], before)
    if gaps == "hold" and (
        skipped := sum(rows.drop_incomplete_start() for rows in machines.values())
    ):
        notes.append(
            f"rows with empty cells at the start of the recording were skipped: {skipped:,}"
        )
    steps = np.concatenate([np.diff(rows.times) for rows in machines.values()])
    interval = median(steps) if len(steps) else 0.0
    if interval <= 0:
        raise file.error(
            0,
            "no interval to be found; expected at least two rows of one machine at different times",
        )
    regular = [_regular(file, rows, [*metrics], interval, gaps) for rows in machines.values()]
    return Trace(
        [*machines],
        [series for series, _ in regular],
        interval,
        sum(held for _, held in regular),
        notes,
    )


def _check_percentages(
    file: CsvFile, machines: Mapping[str, MachineRows], at: int, metric: str
) -> None:
    for rows in machines.values():
        for index in np.flatnonzero(np.array(rows.values[at]) > MAX_PERCENT[metric])[:1].tolist():
            advice = (
                "export it in percent or together with a column Total, "
                "or give its column a scale in workload.columns"
            )
            raise file.error(
                rows.lines[index],
                f"{metric} is far above 100%, so it is not a percentage; {advice}",
            )


class _Source(NamedTuple):
    """Where a metric stands in a row: places and names of the cells that are added up, and what
    makes its unit of the sum.

    With a `rest`, the sum is a share of all.
    """

    cells: Sequence[tuple[int, str]]
    scale: float = 1.0
    is_signed: bool = True
    rest: Sequence[tuple[int, str]] = ()
    total: Sequence[tuple[int, str]] = ()

    def formula(self) -> str:
        """Return how the value follows from the columns, such as "100 x used / total"."""
        text = _sum_of([title for _, title in self.cells])
        if whole := self.total or (self.rest and [*self.cells, *self.rest]):
            text += f" / {_sum_of([title for _, title in whole])}"
        return text if self.scale == 1 else f"{self.scale:g} x {text}"


def _sum_of(titles: Sequence[str]) -> str:
    return titles[0] if len(titles) == 1 else f"({' + '.join(titles)})"


def _plain(
    file: CsvFile,
    metrics: Mapping[str, Columns | None],
    time: str,
    node: str | None,
    name: str,
    notes: list[str],
) -> dict[str, MachineRows]:
    """The rows of each machine in a table with a line for each time.

    `name` is that of a machine without one. Adds to `notes`.
    """
    times = {column_key(time), *TIME_COLUMNS}
    table = CsvTable(
        file,
        lambda keys: len(keys) > 1 and not keys.isdisjoint(times),
        f"{time!r} among them; name yours in workload.columns",
    )
    time, when = next(
        (title, at)
        for title in (time, *TIME_COLUMNS)
        if (at := table.find_column(title)) is not None
    )
    owners = (node,) if node else NODE_COLUMNS if None in metrics.values() else ()
    owner = next((at for title in owners if (at := table.find_column(title)) is not None), None)
    if node and owner is None:
        raise table.missing_column_error(node)
    sources = {metric: _source(table, metric, columns) for metric, columns in metrics.items()}
    machines: dict[str, MachineRows] = {}
    if len(metrics) == 1 and None in sources.values():  # Grafana has a column for each machine
        others = [
            (at, title) for at, title in enumerate(table.names) if title and at not in (when, owner)
        ]
        (metric,) = metrics
        if not others or any(
            not COMPONENT_WORDS.isdisjoint(column_key(title).split("_")) for _, title in others
        ):
            raise file.error(
                table.header_line,
                f"cannot tell which columns make up {metric}; name them in workload.columns",
            )
        notes.append(f"each of the {len(others):,} columns was read as the {metric} of one machine")
        machines = {title: MachineRows(1) for _, title in others}
        for line, cells in table.rows():
            moment = table.parse_time(line, time, when, cells[when])
            for at, title in others:
                machines[title].add(
                    line, moment, [table.parse_number(line, f"number {at + 1}", at, cells[at])]
                )
        return machines
    known = [source for source in sources.values() if source]
    if len(known) < len(metrics):
        lacking = [metric for metric, source in sources.items() if source is None]
        advice = f"name them in workload.columns, or set metrics.{lacking[0]}.enabled to false"
        raise file.error(
            table.header_line, f"there is no column for {join_words(lacking, 'and')}; {advice}"
        )
    notes.append(
        "columns: "
        + ", ".join(
            f"{metric} = {source.formula()}" for metric, source in zip(metrics, known, strict=True)
        )
    )
    for line, cells in table.rows():
        values = []
        for source in known:
            parts, rest = (
                [table.parse_number(line, title, at, cells[at]) for at, title in some]
                for some in (source.cells, source.rest)
            )
            found = sum(parts if source.is_signed else map(abs, parts))
            if source.total:
                found /= (
                    sum(
                        table.parse_number(line, title, at, cells[at]) for at, title in source.total
                    )
                    or math.nan
                )
            elif rest:
                found /= found + sum(rest) or math.nan
            values.append(source.scale * found)
        machine = name if owner is None else cells[owner]
        if machine not in machines:
            machines[machine] = MachineRows(len(metrics))
        machines[machine].add(line, table.parse_time(line, time, when, cells[when]), values)
    return machines


def _source(table: CsvTable, metric: str, columns: Columns | None) -> _Source | None:
    """Where a metric stands, in these columns or in those that are known to hold it.

    Raises `TraceError` if a given one is missing.
    """
    if columns is not None:
        cells = [(table.find_column(title), title) for title in columns.columns]
        for at, title in cells:
            if at is None:
                raise table.missing_column_error(title)
        return _Source([(at, title) for at, title in cells if at is not None], columns.scale)
    for title in (RECORDED_COLUMNS.get(metric, metric), metric, f"{metric}_percent"):
        if (at := table.find_column(title)) is not None:
            return _Source([(at, title)])
    for known in EXPORT_COLUMNS.get(metric, ()):
        found, rest, total = (
            [
                (at, column_key(title))
                for at, title in enumerate(table.names)
                if column_key(title) in some
            ]
            for some in (known.columns, known.rest, known.total)
        )
        if not found:
            continue
        if rest or total:
            return _Source(found, known.scale, is_signed=False, rest=rest, total=total)
        if not known.rest and not known.total:
            states_unit = known.scale != 1 and any(table.has_unit(at) for at, _ in found)
            return _Source(found, 1.0 if states_unit else known.scale, is_signed=False)
    return None


def _sadf(file: CsvFile, metrics: Sequence[str], notes: list[str]) -> dict[str, MachineRows]:
    """The rows of each machine in the output of `sadf -d`, which has a table for each kind of
    activity.

    Adds to `notes`.
    """
    machines: dict[str, MachineRows] = {}
    places: dict[tuple[str, float], int] = {}
    titles: list[str] = []
    formulas: dict[str, str] = {}
    sources: list[tuple[int, ExportColumns, list[int]]] = []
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
            titles = [column_key(cell) for cell in cells]
            found = [
                (at, known)
                for at, metric in enumerate(metrics)
                for known in EXPORT_COLUMNS.get(metric, ())
                if not known.total
            ]
            sources = [
                (at, known, [place for place, title in enumerate(titles) if title in known.columns])
                for at, known in found
            ]
            sources = [source for source in sources if source[2]]
            for at, known, where in sources:
                formulas[metrics[at]] = _Source(
                    [(place, titles[place]) for place in where], known.scale
                ).formula()
        elif SADF_EVENT.match(";".join(cells)):
            continue
        elif (
            len(cells) == len(titles)
            and cells[3] != "lo"
            and (titles[3] != "cpu" or cells[3] in ("-1", "all"))
        ):
            # Not each processor.
            try:
                moment = _sadf_time(cells[2])
                values = [
                    known.scale * sum(float(cells[place].replace(",", ".")) for place in where)
                    for _, known, where in sources
                ]
            except ValueError:
                raise file.error(
                    line, "expected times and numbers as sadf -d writes them"
                ) from None
            rows = machines.setdefault(cells[0], MachineRows(len(metrics)))
            place = places.setdefault((cells[0], moment), len(rows.times))
            if place == len(rows.times):
                rows.add(line, moment, [math.nan] * len(metrics))
            for (at, known, _), value in zip(sources, values, strict=True):
                there = rows.values[at][place]
                rows.values[at][place] = (
                    value if math.isnan(there) else known.combine((there, value))
                )
    for rows in machines.values():
        for metric, column in zip(metrics, rows.values, strict=True):
            if all(map(math.isnan, column)):
                advice = (
                    "write the file with sadf -d FILE -- -u -r -n DEV -F, "
                    f"or set metrics.{metric}.enabled to false"
                )
                raise file.error(0, f"there is nothing about {metric}; {advice}")
    if not machines:
        raise file.error(0, "the output of sadf has no samples; expected at least two")
    notes.append(
        "columns: " + ", ".join(f"{metric} = {formula}" for metric, formula in formulas.items())
    )
    return machines


def _sadf_time(cell: str) -> float:
    """Return a time of `sadf` in seconds.

    The name of its zone is ignored, because only the steps between times matter.
    """
    if cell.isdecimal():
        return float(cell)
    moment = datetime.fromisoformat(ZONE_NAME.sub("", cell))
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def read_delays(path: Path, column: str = "latency_ms") -> list[int]:
    """The delays (ns) in a CSV file, in ascending order; `column` holds milliseconds.

    Raises `TraceError` with file and line.
    """
    table = CsvTable(
        CsvFile(path), lambda keys: column_key(column) in keys, f"{column!r} among them"
    )
    at = table.find_column(column)
    assert at is not None
    values = [
        (line, table.parse_number(line, column, at, cells[at])) for line, cells in table.rows()
    ]
    for line, value in values:
        if not value >= 0:
            raise table.error(line, f"column {column!r}: expected milliseconds of at least 0")
    if len(values) < 2:
        raise table.error(0, f"found {len(values)} delay; expected at least two")
    return sorted(round(value * 1e6) for _, value in values)


def _regular(
    file: CsvFile, rows: MachineRows, metrics: Sequence[str], interval: float, gaps: Gaps
) -> tuple[NDArray[np.float64], int]:
    """One row per slot, and how many values were held.

    Of several rows in a slot the last counts.
    """
    values = np.column_stack([np.frombuffer(column) for column in rows.values])
    lacking = np.isnan(values)
    if lacking[0].any() or (gaps == "refuse" and lacking.any()):
        row, at = np.argwhere(lacking)[0]
        found = (
            f"{metrics[at]} is empty or NaN, expected a number; "
            "repair the recording or set gaps to hold"
        )
        if gaps == "hold":
            found = (
                f"{metrics[at]} of a machine starts empty or NaN, and no row has all values; "
                "remove its column or its rows"
            )
        raise file.error(rows.lines[row], found)
    if held := int(lacking.sum()):
        values = np.take_along_axis(
            values,
            np.maximum.accumulate(np.where(lacking, 0, np.arange(len(values))[:, None])),
            axis=0,
        )
    played = array("q")  # the row of each slot
    # When the newest slot began: measuring from there keeps jitter from adding up.
    opened = rows.times[0] - interval
    for index, moment in enumerate(rows.times):
        slots = (moment - opened) / interval
        if gaps == "refuse" and not 0.5 <= slots <= 1.5:
            found = f"found a step of {slots * interval:g} s, expected {interval:g} s"
            raise file.error(
                rows.lines[index], f"{found}; repair the recording or set gaps to hold"
            )
        if slots > MAX_GAP_SLOTS:
            raise file.error(
                rows.lines[index],
                f"found a gap of {slots * interval:g} s; expected at most {MAX_GAP_SLOTS} samples",
            )
        if slots < 0.5:
            played[-1] = index
            continue
        if slots > 1.5:
            missing = round(slots) - 1
            held += missing * len(metrics)
            played.extend([played[-1]] * missing)
        played.append(index)
        opened = moment
    return values[np.frombuffer(played, np.int64)], held
