"""Finds the columns of a recording that make up each metric."""

import re
from collections.abc import Iterator, Mapping, Sequence, Set
from typing import NamedTuple

import numpy as np

from priomon_sim.inputs.csv_blocks import Block, Floats
from priomon_sim.inputs.csv_file import TraceError
from priomon_sim.inputs.csv_header import column_key
from priomon_sim.inputs.csv_table import CsvTable


class Columns(NamedTuple):
    """What the user has said about one metric. The rest is detected."""

    columns: Sequence[str] = ()  # the names of those to sum
    scale: float | None = None  # converts the sum to the metric's unit
    counter: bool | None = None  # whether the sum is a running total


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
    combine: np.ufunc = np.fmax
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
        ExportColumns({"rxkb_s", "txkb_s"}, 1024.0, np.add),
        ExportColumns({"received", "sent", "inoctets", "outoctets"}, 125.0),
    ),
    "storage": (
        ExportColumns({"fsused"}),
        ExportColumns({"used"}, 100.0, rest={"avail"}),
        ExportColumns({"used"}, 100.0, total={"total", "size"}),
    ),
}
SHORT_NAMES = {"cpu": "cpu", "memory": "mem"}  # as in the `MEM %` of top and docker stats
# The keys of columns with the percentage of a resource that is not in use, as Telegraf has them.
UNUSED_SHARES = {
    "cpu": re.compile(r"(.*_)?(usage|cpu)_idle(_percent)?"),
    "memory": re.compile(r"(.*_)?available_percent"),
}
# The keys of Windows's performance counters, which start with the name of the machine.
WINDOWS_COUNTERS = {
    "cpu": re.compile(r"(.*)_processor(?:_information)?_total_processor_time"),
    "network": re.compile(r"(.*)_network_interface_.*_bytes_total_sec"),
}
# The keys of idle shares, if the user gives them as the source of the CPU load.
IDLE_KEY = re.compile(r"(?!.*\b(non|not)\b).*\b(idle|idl|iowait)\b.*")
SAYS_PERCENT = re.compile(r"%|percent|usage_idle", re.IGNORECASE)

type Column = tuple[int, str]  # the index and the name of a column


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
    only: Column | None = None  # if given, only rows with this text in this column count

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
        text = text if self.scale == 1 else f"{self.scale:g} x {text}"
        return f"100 - {text}" if self.is_unused_share else text

    def says_percent(self, table: CsvTable) -> bool:
        """Return whether the columns that were read show that the values are no fractions."""
        labels = (
            label
            for index, _ in self.columns
            for label in (table.names[index], *table.found_units.get(index, ()))
        )
        return bool(self.total or self.rest or self.idle or any(map(SAYS_PERCENT.search, labels)))

    def evaluate(self, table: CsvTable, block: Block) -> Floats:
        """Return the metric's value in each row, or NaN if a cell is empty or the divisor is 0."""

        def add(columns: Sequence[Column], is_signed: bool = True) -> Floats:
            try:
                parts = [table.parse_numbers(block, name, at, self.unit) for at, name in columns]
            except TraceError as error:
                if self.advice:
                    raise TraceError(f"{error}; {self.advice}") from None
                raise
            first, *others = parts if is_signed else map(np.abs, parts)
            return sum(others, first + 0.0)  # adding 0 removes the sign of -0

        values = add(self.columns, self.is_signed)
        if self.total or self.rest:
            whole = add(self.total) if self.total else values + add(self.rest)
            values /= np.where(whole == 0, np.nan, whole)
        elif self.idle:
            whole = values + add(self.idle)
            values[abs(whole - 1) <= 0.05 * np.maximum(whole, 1)] *= 100
        if self.only:
            values[np.array(block.column(self.only[0])) != self.only[1]] = np.nan
        if self.scale != 1:
            values *= self.scale
        return 100 - values if self.is_unused_share else values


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


def list_column_keys(metrics: Mapping[str, Columns]) -> Iterator[str]:
    """Yield the normalised names of the columns that `find_formula` can take a metric from."""
    for metric, given in metrics.items():
        own = [*_list_own_names(metric), SHORT_NAMES.get(metric, metric)]
        yield from map(column_key, given.columns or own)
        for export in () if given.columns else EXPORT_COLUMNS.get(metric, ()):
            yield from export.columns


def is_unused_share(metric: str, names: Sequence[str]) -> bool:
    """Return whether the sum of some columns is the share of a resource that is not in use."""
    keys = [*map(column_key, names)]
    if metric == "cpu" and any("idl" in key for key in keys):
        return all(IDLE_KEY.fullmatch(key.replace("_", " ")) for key in keys)
    pattern = UNUSED_SHARES.get(metric)
    return bool(pattern and len(keys) == 1 and pattern.fullmatch(keys[0]))


def apply_scale(formula: Formula, scale: float | None) -> Formula:
    """Return a formula with the user's scale, which replaces the conversion of a header's unit."""
    if scale is None or scale == 1:
        return formula
    if formula.total or formula.rest:
        return formula._replace(scale=formula.scale * scale)
    return formula._replace(scale=scale, unit="", idle=())


def find_formula(table: CsvTable, metric: str, unit: str, given: Columns) -> Formula | None:
    """Return the formula for a metric, from the `given` columns or from well-known column names.

    Returns None if nothing is recognised. Raises `TraceError` if a given column is missing.
    """
    if columns := [(table.require_column(name), name) for name in given.columns]:
        return Formula(columns, unit=unit, is_unused_share=is_unused_share(metric, given.columns))

    formula = _find_load(table, metric, unit)
    pattern = UNUSED_SHARES.get(metric)
    shares = [at for at, key in enumerate(table.keys) if pattern and pattern.fullmatch(key)]
    if len(shares) == 1 and not (formula and _has_numbers(table, formula)):
        return Formula([(shares[0], table.names[shares[0]])], unit=unit, is_unused_share=True)
    return formula


def _has_numbers(table: CsvTable, formula: Formula) -> bool:
    """Return whether a formula's columns have numbers. Telegraf's `cpu` only names a processor."""
    return any(cell[:1].isdigit() for index in formula.indexes for cell in table.cells(index))


def _find_load(table: CsvTable, metric: str, unit: str) -> Formula | None:
    short = select_columns(table.keys, {SHORT_NAMES.get(metric, metric), metric})
    percent = [(index, table.names[index]) for index, _ in short if "%" in table.names[index]]
    if len(short) > len(percent) == 1:  # as in CPU and CPU %
        return Formula(percent, unit=unit)
    if column := find_first_column(table, _list_own_names(metric)):
        return Formula([column], unit=unit)

    keys = table.keys
    if pattern := WINDOWS_COUNTERS.get(metric):
        hosts = {at: match[1] for at, key in enumerate(keys) if (match := pattern.fullmatch(key))}
        if len({*hosts.values()}) == 1:
            columns = [(at, table.names[at]) for at in hosts]
            return Formula(columns[:1] if metric == "cpu" else columns, unit=unit)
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
    return Formula(percent, unit=unit) if len(percent) == 1 else None


def select_columns(keys: Sequence[str], wanted: Set[str]) -> list[Column]:
    return [(index, key) for index, key in enumerate(keys) if key in wanted]
