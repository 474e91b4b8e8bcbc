"""A picture of a sweep keeps its configurations apart, or names what it averages over."""

import pytest

from priomon_results.plots.chart import Axis
from priomon_results.store import Store
from priomon_results.sweep.plots import plot_headlines, plot_heat_map, plot_measure, plot_overview
from priomon_results.sweep.table import read_table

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
    table = grid(2, 2, 2, 2)
    assert "median over c and d," in plot_measure(table, "a", TRAFFIC, by="b").caption
    assert "medians over b and d;" in plot_heat_map(table, "a", "c", [TRAFFIC]).caption
    assert "median over those of " in plot_overview(table).caption


@pytest.mark.parametrize("high", [1.2e6, 1.2e7, 3e9])
def test_axis_has_one_notation(high):
    labels = [label for value, label in Axis(high=high).ticks(5) if value]
    assert len({"e" in label for label in labels}) == 1
