"""Reads the output of sysstat's `sadf -d`."""

import math
import re
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from datetime import UTC, datetime
from functools import lru_cache
from itertools import groupby, islice

import numpy as np

from priomon_core.helpers.devices import select_cards, select_disks
from priomon_sim.inputs.csv_file import CsvFile
from priomon_sim.inputs.csv_header import column_key
from priomon_sim.inputs.csv_table import ZONE_NAME, Record
from priomon_sim.inputs.trace_columns import (
    EXPORT_COLUMNS,
    Column,
    ExportColumns,
    Formula,
    select_columns,
)
from priomon_sim.inputs.trace_reading import Reading, suggest_disabling
from priomon_sim.inputs.trace_rows import (
    HOUR_SECONDS,
    REPEATED_HOUR,
    is_end_of_summer_time,
)
from priomon_sim.inputs.trace_store import MachineRows, RowSorter

ROWS_AT_ONCE = 10_000
SADF_HEADER = "# hostname;interval;timestamp;"  # the start of each table in the output of sadf
# By the key of a table's fourth column: which of the devices in it count.
SADF_DEVICES: dict[str, Callable[[tuple[str, ...]], Set[str]]] = {
    "cpu": lambda _: {"-1", "all"},
    "iface": lru_cache(select_cards),
    "filesystem": lru_cache(select_disks),
    "mountpoint": lru_cache(select_disks),
}
SADF_KEYS = ["hostname", "interval", "timestamp"]
# The header after a spreadsheet has saved it. The group is the separator.
SAVED_SADF_HEADER = re.compile(r'^"?# hostname"?([;,\t|])[ "]*interval"?\1[ "]*timestamp', re.M)
# A restart or comment record in sadf output. It can come before the first header.
SADF_EVENT = re.compile(r"[^;]*;-1;[^;]*;(LINUX-RESTART|COM )")


class _RepeatedHours:
    """Recognises the second of two equal local hours in one table, whose values must not add up."""

    def __init__(self) -> None:
        self._recent: dict[str, deque[float]] = defaultdict(lambda: deque(maxlen=HOUR_SECONDS))
        self._previous: dict[str, float] = {}  # by host
        self._repeats_until: dict[str, float] = {}

    def is_repeated(self, cells: Sequence[str], time: float) -> bool:
        """Return whether the next row is in such an hour, and repeats a time."""
        host, interval = cells[:2]
        previous, recent = self._previous.get(host, time), self._recent[host]
        self._previous[host] = time
        goes_back = time < previous and interval.isdecimal()
        if goes_back and is_end_of_summer_time(previous, time, int(interval)):
            self._repeats_until[host] = previous
        if time <= self._repeats_until.get(host, -math.inf):
            return time in recent
        if not recent or recent[-1] != time:
            recent.append(time)
        return False


def find_sadf_separator(file: CsvFile, reading: Reading) -> str:
    """Return the separator of a file that is read as the output of sadf, or else ""."""
    start = "".join(file.sample)
    is_mapped = any(given.columns or given.scale for given in reading.metrics.values())
    if start.startswith(SADF_HEADER) or SADF_EVENT.match(file.sample[0]):
        if is_mapped:
            reading.refuse(file, "workload.columns has no effect on the output of sadf; remove it")
        return ";"
    saved = not is_mapped and "# hostname" in start and SAVED_SADF_HEADER.search(start)
    return saved[1] if saved else ""


def read_sadf(file: CsvFile, separator: str, reading: Reading) -> dict[str, MachineRows]:
    """Read the output of `sadf -d`, and return the rows of each machine.

    The output has one table per activity, such as CPU or memory. They are joined by host and time.
    """
    sorter = RowSorter(reading.store, file, has_hosts=True)
    formulas: dict[str, Formula] = {}
    samples = _read_samples(file, separator, reading, formulas)
    while batch := [*islice(samples, ROWS_AT_ONCE)]:
        hosts, numbers = zip(*batch, strict=True)
        sorter.add(sorter.number_all(hosts), np.array(numbers).T)
    machines = sorter.finish()
    if not machines:
        raise file.error(0, "the output of sadf has no samples; expected at least two")
    for rows in machines.values():
        for index, metric in enumerate(reading.metrics):
            if np.isnan(rows.values(index)).all():
                raise file.error(
                    0,
                    f"there is no data for {metric}; write the file with sadf -d FILE -- -u "
                    f"-r -n DEV -F, or set {suggest_disabling([metric])}",
                )
        rows.merge([EXPORT_COLUMNS[metric][0].combine for metric in reading.metrics])
    reading.sources.append(formulas)
    reading.has_times.add(True)
    reading.percentages.update(reading.metrics)
    return machines


def _read_samples(
    file: CsvFile, separator: str, reading: Reading, formulas: dict[str, Formula]
) -> Iterator[tuple[str, list[float]]]:
    """Yield each row's host, and its line, time and values. Add the metrics' `formulas`."""
    metrics, unused = list(reading.metrics), reading.unused
    keys: list[str] = []  # the column keys of the current table
    sources: list[tuple[int, ExportColumns, list[Column]]] = []  # the metrics in that table
    repeats = _RepeatedHours()
    for line, cells in _skip_other_devices(file.records(separator)):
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
            unused += [key for key in keys if key not in (*used, *SADF_KEYS, *SADF_DEVICES)]
            for index, export, columns in sources:
                formulas[metrics[index]] = Formula(columns, export.scale)
        elif len(cells) == len(keys) and cells[1] != "-1":  # an event has that interval
            row = [math.nan] * len(metrics)
            try:
                seconds = _parse_sadf_time(cells[2])
                for index, export, columns in sources:
                    numbers = (float(cells[at].replace(",", ".")) for at, _ in columns)
                    value = export.scale * sum(numbers)
                    row[index] = value if math.isnan(row[index]) else max(row[index], value)
            except ValueError:
                raise file.error(
                    line, "expected times and numbers as sadf -d writes them"
                ) from None
            if repeats.is_repeated(cells, seconds):
                reading.warn(
                    file, f"{REPEATED_HOUR}, and was read only once; run sadf without -t or -T"
                )
                continue
            yield cells[0], [line, seconds, *row]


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


def _skip_other_devices(records: Iterable[Record]) -> Iterator[Record]:
    """Leave out the rows of single cores, and of the cards and disks that an agent would skip."""
    select = None
    for start, group in groupby(records, lambda record: record[1][:3]):  # a host at one time
        rows = [*group]
        if start[0].startswith("#") and [*map(column_key, start)] == SADF_KEYS:
            select = SADF_DEVICES.get(column_key("".join(rows[-1][1][3:4])))
        elif select:
            rows = [row for row in rows if len(row[1]) > 3]
            chosen = select(tuple([cells[3] for _, cells in rows]))
            rows = [row for row in rows if row[1][3] in chosen]
        yield from rows


@lru_cache(maxsize=1)  # each device repeats the time
def _parse_sadf_time(cell: str) -> float:
    """Parse a timestamp of sadf. Its zone name is ignored, because only time differences matter."""
    if cell.isdecimal():
        return float(cell)
    time = datetime.fromisoformat(ZONE_NAME.sub("", cell))
    return time.replace(tzinfo=time.tzinfo or UTC).timestamp()
