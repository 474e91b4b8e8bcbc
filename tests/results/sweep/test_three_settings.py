"""A picture of a sweep keeps its configurations apart, or names what it averages over."""

from itertools import product

import pytest

from priomon_results.plots.chart import Axis
from priomon_results.plots.render import render_svg
from priomon_results.store import Store
from priomon_results.sweep.plots import plot_headlines, plot_heat_map, plot_measure, plot_overview
from priomon_results.sweep.store import Sweep
from priomon_results.sweep.table import SweepRow, SweepTable, read_table
from priomon_results.sweep.trade_off import plot_trade_off

TRAFFIC = "bytes per node"


@pytest.fixture
def grid(make_sweep):
    def make(*sizes):
        axes = {path: [*range(1, size + 1)] for path, size in zip("abcd", sizes, strict=False)}
        path = make_sweep(axes, lambda a, b, c, seed, d=0: 100 * a + 10 * b + c, seeds=1)
        with Store(path, readonly=True) as store:
            return read_table(store)

    return make


@pytest.mark.parametrize("plot", [plot_headlines, plot_overview])
@pytest.mark.parametrize(
    ("sizes", "column"), [((3, 2, 2), "c"), ((4, 3, 4), "c"), ((2, 3, 5), "b")]
)
def test_third_setting_gets_columns_that_show_every_point(grid, plot, sizes, column):
    table = grid(*sizes)
    chart = plot(table)

    panels = [panel for panel in chart.panels if "traffic" in panel.y.label]
    assert [panel.title for panel in panels] == [f"{column} {n}" for n in table.levels(column)]
    shown = {y for panel in panels for y in panel.finite_values("y").tolist()}
    assert shown == {row.median for row in table.rows_of(TRAFFIC)}
    assert len({(panel.y.low, panel.y.high) for panel in panels}) == 1
    titles = [mark for mark in chart.marks()[1] if getattr(mark, "text", "") == panels[0].title]
    assert len({round(mark.x / 100) for mark in titles}) == 1 and chart.width >= 260 * len(panels)
    assert " over " not in chart.caption


def test_large_grid_gets_a_column_of_heat_maps(grid):
    chart = plot_overview(grid(7, 7, 2))
    assert [panel.subtitle for panel in chart.panels[:2]] == ["c 1", "c 2"]
    assert " over " not in chart.caption


def test_caption_names_the_settings_that_a_picture_averages_over(grid):
    table = grid(2, 2, 2, 7)
    assert "median over d," in plot_measure(table, "a", TRAFFIC, by="b").caption
    assert "medians over b and d;" in plot_heat_map(table, "a", "c", [TRAFFIC]).caption
    assert "median over those of " in plot_overview(table).caption


@pytest.mark.parametrize("by", [None, "b"])
def test_settings_without_an_axis_get_colours_and_panels(grid, by):
    table = grid(3, 2, 2, 2)
    chart = plot_measure(table, "a", TRAFFIC, by)
    assert [panel.title for panel in chart.panels] == [f"c {c}, d {d}" for c in "12" for d in "12"]
    assert " over " not in chart.caption


def list_lines(chart):
    """Return the heights along each line that is no error bar."""
    shapes = [shape for panel in chart.panels for shape in panel.shapes]
    return [each.y.tolist() for each in shapes if each.x.ndim == 1 and len(each.x) > 1]


BOUND, LOSS = "metrics.cpu.bound", "network.loss"
PLOTS = {
    "overview": plot_overview,
    "headlines": plot_headlines,
    "bound": lambda table: plot_measure(table, BOUND, TRAFFIC),
    "bound by loss": lambda table: plot_measure(table, BOUND, TRAFFIC, LOSS),
    "trade-off": lambda table: plot_trade_off(table, TRAFFIC, TRAFFIC),
    "trade-off by loss": lambda table: plot_trade_off(table, TRAFFIC, TRAFFIC, LOSS),
    "trade-off by filter": lambda table: plot_trade_off(table, TRAFFIC, TRAFFIC, "filter"),
}


def create_table(points):
    """Return a table whose values tell the filter by their thousands, and the loss by hundreds."""
    units = dict.fromkeys(points[0], "")
    sweep = Sweep(
        scenario="s", scenario_hash="", code_version="1", units=units, parameters={}, machine={}
    )
    rows = []
    for number, axes in enumerate(points, 1):
        value = 1000 * len(axes["filter"]) + 100 * axes[LOSS] + axes[BOUND]
        row = SweepRow(number, False, axes, TRAFFIC, "B/s", 1, *[value] * 3, (value, value), 1, 1)
        rows.append(row)
    return SweepTable(sweep, rows)


@pytest.mark.parametrize("plot", PLOTS)
@pytest.mark.parametrize("periods", [[1], [1, 2]])
def test_line_has_one_filter(plot, periods):
    bounds = {"none": [5], "bounded": [1, 4, 16]}
    points = [
        {"filter": name, BOUND: bound, LOSS: loss, "gossip.period": period}
        for name in bounds
        for bound, loss, period in product(bounds[name], [0, 1], periods)
    ]
    chart = PLOTS[plot](create_table(points))
    lines = list_lines(chart)
    assert lines and all(len({y // 1000 for y in line}) == 1 for line in lines)
    assert all(4000 <= y < 4200 or 7000 <= y < 7200 for line in lines for y in line)
    if plot.startswith(("trade-off", "bound")):
        expected = [[7001, 7004, 7016], [7101, 7104, 7116]] * len(periods)
        assert sorted(lines) == sorted(expected)
        assert "100% loss" in render_svg(chart)


@pytest.mark.parametrize("plot", PLOTS)
def test_filters_that_change_with_the_bound_are_not_joined(plot):
    points = [{BOUND: size, "filter": "f" * size, LOSS: 0} for size in (1, 2, 3)]
    assert list_lines(PLOTS[plot](create_table(points))) == []


@pytest.mark.parametrize("high", [1.2e6, 1.2e7, 3e9])
def test_axis_has_one_notation(high):
    labels = [label for value, label in Axis(high=high).ticks(5) if value]
    assert len({"e" in label for label in labels}) == 1
