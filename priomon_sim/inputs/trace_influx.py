"""Finds the values in the CSV of InfluxDB 2, which has one value of one series in each row."""

from __future__ import annotations

from priomon_sim.inputs.csv_table import CsvTable
from priomon_sim.inputs.influx_table import is_influx_header
from priomon_sim.inputs.trace_columns import UNUSED_SHARES, Formula, find_formula
from priomon_sim.inputs.trace_reading import Reading, list_names
from priomon_sim.inputs.trace_rows import NAME_THE_MACHINES
from priomon_sim.inputs.trace_wide import has_components

VALUE, FIELD, MEASUREMENT = "_value", "_field", "_measurement"
QUERY_COLUMNS = ("", "result", "table", "_start", "_stop")


def list_query_columns(table: CsvTable) -> set[int]:
    """Return the columns that describe InfluxDB's query, or none if another program wrote it."""
    if not is_influx_header(table.names):
        return set()
    return {index for index, name in enumerate(table.names) if name in QUERY_COLUMNS}


def find_influx_formulas(
    table: CsvTable, node_index: int | None, reading: Reading
) -> dict[str, Formula]:
    """Return the formulas that follow from InfluxDB's names, by metric. Raises `TraceError`."""
    if not is_influx_header(table.names):
        return {}
    fields = sorted({*table.cells(table.names.index(FIELD))}) if FIELD in table.names else []
    reading.fields.update(fields)
    _warn_of_unused_shares(table, fields, reading)
    if VALUE not in table.names:  # pivot() has given each field a column
        return {
            metric: Formula([(table.names.index(name), name)], is_unused_share=True)
            for metric, name in UNUSED_SHARES.items()
            if name in table.names
            and reading.metrics.get(metric, name) is None
            and not _has_load(table, metric, reading.units[metric])
        }
    if any(reading.metrics.values()):
        return {}
    metric, *others = reading.metrics
    if others:
        disabled = ", ".join(f"{other}: {{enabled: false}}" for other in others)
        raise table.error(
            table.header_line,
            f"this export of InfluxDB has one value in each row; to read it as {metric}, set "
            f"`metrics: {{{disabled}}}`; for several metrics, add pivot() to the query, and name "
            "the fields in workload.columns",
        )
    _check_one_series(table, node_index)
    is_unused = fields == [UNUSED_SHARES.get(metric)]
    if len(fields) > 1 or (has_components(fields) and not is_unused):
        raise table.error(
            table.header_line,
            f"cannot tell how to get {metric} from {list_names(fields, 3)}; export one field "
            f"with its values, or name the column {VALUE} in workload.columns",
        )
    # The metric is simply the enabled one, so show what it was given, such as mem used_percent.
    columns = [table.names.index(name) for name in (MEASUREMENT, FIELD) if name in table.names]
    if series := [cell for index in columns for cell in sorted({*table.cells(index)})]:
        reading.notes.append(f"InfluxDB's {' '.join(series)} was read as {metric}")
    value = table.names.index(VALUE), VALUE
    return {metric: Formula([value], unit=reading.units[metric], is_unused_share=is_unused)}


def _has_load(table: CsvTable, metric: str, unit: str) -> bool:
    """Return whether other columns give a metric. Telegraf's `cpu` only names a processor."""
    formula = find_formula(table, metric, unit, None)
    indexes = formula.indexes if formula else ()
    return any(cell[:1].isdigit() for index in indexes for cell in table.cells(index))


def _warn_of_unused_shares(table: CsvTable, fields: list[str], reading: Reading) -> None:
    for metric, name in UNUSED_SHARES.items():
        given = reading.metrics.get(metric)
        if given and (name in given.columns or (VALUE in given.columns and name in fields)):
            reading.warn(
                table.file,
                f"{name} is the share that is not in use; remove {metric} from workload.columns "
                f"to replay 100 - {name}",
            )


def _check_one_series(table: CsvTable, node_index: int | None) -> None:
    """Raise `TraceError` if a tag, such as a disk's path, tells a machine's rows apart."""
    ignored = (*QUERY_COLUMNS, "_time", VALUE)
    tags = [index for index, name in enumerate(table.names) if name not in ignored]
    first_rows: dict[str, list[str]] = {}
    for line, cells in table.rows():
        first = first_rows.setdefault("" if node_index is None else cells[node_index], cells)
        for index in tags:
            if cells[index] != first[index]:
                raise table.error(
                    line,
                    f"a machine has several series, which differ in {table.names[index]!r}; "
                    f"filter the query by that column or drop() it, or, {NAME_THE_MACHINES}",
                )
