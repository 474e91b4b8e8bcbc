"""Plots how the settings of a sweep shift its traffic from one purpose to another."""

from collections import defaultdict
from collections.abc import Sequence

from priomon_core.helpers.formatting import format_names
from priomon_results.measure.purposes import MEASURE_PREFIX, NOT_STORED
from priomon_results.plots.chart import Chart
from priomon_results.plots.purposes import TITLE, find_height, stack_purposes
from priomon_results.store import Store
from priomon_results.sweep.plots import list_hidden, sweep_chart
from priomon_results.sweep.store import MODE, SweepError
from priomon_results.sweep.table import SweepTable

MAX_BARS = 40


def plot_sweep_purposes(store: Store, table: SweepTable, paths: Sequence[str]) -> Chart:
    """Plot a stacked bar for each combination of some settings. Raises `SweepError`."""
    labels = _label_points(table, paths)
    if (count := len({*labels.values()})) > MAX_BARS:
        raise SweepError(
            f"found {count:,} bars, expected at most {MAX_BARS}; choose a setting with fewer "
            f'values, or plot one purpose, such as "{MEASURE_PREFIX}resends"'
        )
    sizes: dict[str, dict[str, list[float]]] = {each: defaultdict(list) for each in labels.values()}
    for point, measure, value in store.each(
        "SELECT number, measure, value FROM point_measure WHERE sweep = ? AND measure GLOB ?",
        table.sweep.id,
        f"{MEASURE_PREFIX}*",
    ):
        if point in labels and measure not in table.custom:
            sizes[labels[point]][measure.removeprefix(MEASURE_PREFIX)].append(value)
    if not any(sizes.values()):
        return sweep_chart(table, [], reason=NOT_STORED)
    panel = stack_purposes(
        {
            label: {purpose: sum(values) / len(values) for purpose, values in bar.items()}
            for label, bar in sizes.items()
        }
    )
    note = "bars: mean of the runs" if table.seeds > 1 else ""
    if hidden := list_hidden(table, paths):
        note = f"bars: mean of the runs, over {format_names(hidden, len(hidden))}"
    chart = sweep_chart(table, [panel], note)
    chart.title, chart.height = f"{chart.title}: {TITLE.lower()}", find_height(panel)
    return chart


def plot_all_purposes(store: Store, table: SweepTable) -> Chart | None:
    """Return the plot for a report, over as many of the settings as fit. There may be none."""
    paths = [path for path in table.dimensions() if path != MODE]
    while paths and len({*_label_points(table, paths).values()}) > MAX_BARS:
        paths.pop()
    chart = plot_sweep_purposes(store, table, paths) if paths or table.has_modes else None
    return chart if chart and chart.panels else None


def _label_points(table: SweepTable, paths: Sequence[str]) -> dict[int, str]:
    """Return the label of each point's bar. Live and simulated points never share a bar."""
    shown = dict.fromkeys([*paths, MODE])
    return {
        point: ", ".join(table.legend(path, axes[path]) for path in shown if path in axes)
        for point, axes in table.axes.items()
    }
