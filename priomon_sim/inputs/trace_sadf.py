"""Reads the output of sysstat's `sadf -d`."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from datetime import UTC, datetime

from priomon_sim.inputs.csv_header import column_key
from priomon_sim.inputs.csv_table import ZONE_NAME, CsvFile
from priomon_sim.inputs.trace_columns import (
    EXPORT_COLUMNS,
    Column,
    ExportColumns,
    Formula,
    select_columns,
)
from priomon_sim.inputs.trace_reading import Reading
from priomon_sim.inputs.trace_rows import (
    REPEATED_HOUR,
    MachineRows,
    is_end_of_summer_time,
)

SADF_HEADER = "# hostname;interval;timestamp;"  # the start of each table in the output of sadf
SADF_DEVICE_KEYS = ("cpu", "iface", "filesystem")
SADF_KEYS = ["hostname", "interval", "timestamp"]
# The header after a spreadsheet has saved it. The group is the separator.
SAVED_SADF_HEADER = re.compile(r'^"?# hostname"?([;,\t|])[ "]*interval"?\1[ "]*timestamp', re.M)
# A restart or comment record in sadf output. It can come before the first header.
SADF_EVENT = re.compile(r"[^;]*;-1;[^;]*;(LINUX-RESTART|COM )")


class _RepeatedHours:
    """Recognises the second of two equal local hours in one table, whose values must not add up."""

    def __init__(self) -> None:
        self._previous: dict[str, float] = {}  # by host
        self._repeats_until: dict[str, float] = {}

    def is_repeated(self, cells: Sequence[str], time: float) -> bool:
        """Return whether the next row is in such an hour."""
        host, interval = cells[:2]
        previous = self._previous.get(host, time)
        self._previous[host] = time
        goes_back = time < previous and interval.isdecimal()
        if goes_back and is_end_of_summer_time(previous, time, int(interval)):
            self._repeats_until[host] = previous
        return time <= self._repeats_until.get(host, -math.inf)


def find_sadf_separator(file: CsvFile, reading: Reading) -> str:
    """Return the separator of a file that is read as the output of sadf, or else ""."""
    start = "".join(file.sample)
    is_mapped = any(reading.metrics.values())
    if start.startswith(SADF_HEADER) or SADF_EVENT.match(file.sample[0]):
        if is_mapped:
            reading.notes.append("workload.columns has no effect on the output of sadf")
        return ";"
    saved = not is_mapped and "# hostname" in start and SAVED_SADF_HEADER.search(start)
    return saved[1] if saved else ""


def read_sadf(file: CsvFile, separator: str, reading: Reading) -> dict[str, MachineRows]:
    """Read the output of `sadf -d`, and return the rows of each machine.

    The output has one table per activity, such as CPU or memory. They are joined by host and time.
    """
    machines: dict[str, MachineRows] = {}
    metrics, unused = list(reading.metrics), reading.unused
    row_indexes: dict[tuple[str, float], int] = {}
    formulas: dict[str, Formula] = {}
    keys: list[str] = []  # the column keys of the current table
    sources: list[tuple[int, ExportColumns, list[Column]]] = []  # the metrics in that table
    repeats = _RepeatedHours()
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
            repeats = _RepeatedHours()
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
            if repeats.is_repeated(cells, seconds) and (cells[0], seconds) in row_indexes:
                reading.warn(
                    file, f"{REPEATED_HOUR}, and was read only once; run sadf without -t or -T"
                )
                continue
            rows = machines.setdefault(cells[0], MachineRows(file, len(metrics), cells[0]))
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
