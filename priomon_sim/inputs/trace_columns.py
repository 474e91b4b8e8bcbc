"""Finds the columns of a recording that make up each metric."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import Any, NamedTuple, Protocol

from priomon_sim.inputs.csv_header import column_key
from priomon_sim.inputs.csv_table import CsvTable, TraceError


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


TIME_COLUMNS = ("time_s", "time", "timestamp", "date", "datetime", "date_time", "unix_time")
NODE_COLUMNS = (
    *("node", "host", "hostname", "machine", "instance", "server", "computer", "vm", "pod"),
    *("node_name", "nodename", "host_name", "machine_name", "server_name", "pod_name", "podname"),
    *("node_id", "host_id", "machine_id", "instance_id", "server_id", "vm_id"),
)
# The column names that `priomon lab record` writes.
RECORDED_COLUMNS = {
    "cpu": "cpu_percent",
    "memory": "memory_percent",
    "network": "network_bytes_per_second",
    "storage": "storage_percent",
}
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
                "buff",
                "cach",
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
# Telegraf's fields for the percentage of a resource that is not in use.
UNUSED_SHARES = {"cpu": "usage_idle", "memory": "available_percent"}

Column = tuple[int, str]  # the index and the name of a column


class Formula(NamedTuple):
    """The calculation of one metric from the cells of a row. See `ExportColumns` for the fields."""

    columns: Sequence[Column]
    scale: float = 1.0
    is_signed: bool = True
    rest: Sequence[Column] = ()
    total: Sequence[Column] = ()
    idle: Sequence[Column] = ()
    unit: str = ""  # to which the cells are converted; "" if `scale` does that
    advice: str = ""  # for an error in a cell
    is_unused_share: bool = False  # if so, the metric is 100 minus the column

    @property
    def indexes(self) -> set[int]:
        """The indexes of all columns that the formula reads."""
        return {index for index, _ in (*self.columns, *self.rest, *self.total, *self.idle)}

    def __str__(self) -> str:
        text = _format_sum(self.columns)
        if self.total:
            text += f" / {_format_sum(self.total)}"
        elif self.rest:
            text += f" / {_format_sum([*self.columns, *self.rest])}"
        if self.is_unused_share:
            return f"100 - {text}"
        return text if self.scale == 1 else f"{self.scale:g} x {text}"

    def evaluate(self, table: CsvTable, line: int, cells: Sequence[str]) -> float:
        """Return the metric's value in a row, or NaN if a cell is empty or the divisor is 0."""

        def read(columns: Sequence[Column]) -> list[float]:
            try:
                return [
                    table.parse_number(line, name, index, cells[index], self.unit)
                    for index, name in columns
                ]
            except TraceError as error:
                if self.advice:
                    raise TraceError(f"{error}; {self.advice}") from None
                raise

        parts = read(self.columns)
        value = sum(parts if self.is_signed else map(abs, parts))
        if self.total:
            value /= sum(read(self.total)) or math.nan
        elif self.rest:
            value /= value + sum(read(self.rest)) or math.nan
        elif self.idle and math.isclose(value + sum(read(self.idle)), 1, rel_tol=0.05):
            value *= 100
        return 100 - value if self.is_unused_share else self.scale * value


def _format_sum(columns: Sequence[Column]) -> str:
    names = [name for _, name in columns]
    return names[0] if len(names) == 1 else f"({' + '.join(names)})"


def find_first_column(table: CsvTable, names: Sequence[str]) -> Column | None:
    """Return the first of the named columns that the table has, or None."""
    for name in names:
        index = table.find_column(name)
        if index is not None:
            return index, name
    return None


def _list_own_names(metric: str) -> list[str]:
    return [RECORDED_COLUMNS.get(metric, metric), metric, f"{metric}_percent"]


def list_column_keys(metrics: Mapping[str, Columns | None]) -> Iterator[str]:
    """Yield the normalised names of the columns that `find_formula` can take a metric from."""
    for metric, columns in metrics.items():
        yield from map(column_key, columns.columns if columns else _list_own_names(metric))
        for export in () if columns else EXPORT_COLUMNS.get(metric, ()):
            yield from export.columns


def find_formula(
    table: CsvTable, metric: str, unit: str, columns: Columns | None
) -> Formula | None:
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
        return Formula(given, columns.scale, unit=unit if columns.scale == 1 else "")

    if column := find_first_column(table, _list_own_names(metric)):
        return Formula([column], unit=unit)

    keys = table.keys
    for export in EXPORT_COLUMNS.get(metric, ()):
        present = select_columns(keys, export.columns)
        if not present:
            continue
        rest = select_columns(keys, export.rest)
        total = select_columns(keys, export.total)
        if rest or total:
            return Formula(present, export.scale, is_signed=False, rest=rest, total=total, unit="B")
        if not export.rest and not export.total:
            has_unit = export.scale != 1 and any(table.has_unit(index) for index, _ in present)
            idle = select_columns(keys, export.idle) if "idle" in keys else []
            scale = 1.0 if has_unit else export.scale
            return Formula(present, scale, is_signed=False, idle=idle, unit=unit)
    return None


def select_columns(keys: Sequence[str], wanted: Set[str]) -> list[Column]:
    return [(index, key) for index, key in enumerate(keys) if key in wanted]
