"""Tests the limits, shared scales, line styles and formulas of figures."""

import pytest

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_results.plots.chart import (
    PALETTE,
    Axis,
    Chart,
    Panel,
    Text,
    create_time_axis,
    share_axes,
)
from priomon_results.plots.render import render_svg, save_chart_as
from priomon_results.plots.spec import PlotSpec, scenario_plots


def draw(**options):
    panel = Panel(Axis(low=1, high=3, log=True, names={1: "one", 2: "two", 3: "three"}))
    panel.series([1, 2, 3], [-5, 90, 100], PALETTE[0], "alpha 3")
    panel.headers[PALETTE[0]] = [(3, "4/6")]
    return PlotSpec(**options).restyle(Chart("", "", [panel]))


@pytest.mark.parametrize(("low", "high"), [(90, 100), (-5, 0)])
def test_limits_set_the_ends_of_the_axes_and_remove_the_text_beyond_them(low, high):
    plot = {"y": "lag", "x_min": 0, "x_max": 2, "y_min": low, "y_max": high}
    spec = scenario_plots(sim.load(nodes=2, duration=1, plots={"a": plot}).dump())["a"]
    chart = spec.restyle(draw())
    assert chart.panels[0].x.normalize([0, 1, 2]).tolist() == [0, 0.5, 1]
    assert chart.panels[0].y.normalize([low, high]).tolist() == [0, 1]
    texts = {mark.text for mark in chart.marks()[1] if isinstance(mark, Text)}
    assert texts & {"two", "three", "4/6"} == {"two"}


@pytest.mark.parametrize(
    "limits", [{"y_min": 2, "y_max": 2}, {"y_min": 0, "y_scale": "log"}, {"y_min": "low"}]
)
def test_impossible_limits_are_refused(limits):
    with pytest.raises(PriomonError, match="y_min"):
        sim.load(nodes=2, duration=1, plots={"a": {"y": "lag", **limits}})
    with pytest.raises(PriomonError, match="y_min"):
        draw(**limits)


def test_limit_beyond_the_data_says_where_the_data_is():
    with pytest.raises(PriomonError, match="between 0 and 103"):
        draw(y_min=200)


def test_shared_axes_cover_all_panels_with_data():
    panels = [Panel(y=Axis(low=2, high=900, log=True)), Panel(y=Axis(low=1, high=5)), Panel()]
    panels[0].line([0, 4], [2, 900], PALETTE[0])
    panels[1].line([0, 7], [1, 5], PALETTE[0])
    share_axes(panels)
    for panel in panels[:2]:
        assert (panel.x, panel.y) == (Axis(high=7), Axis(low=1, high=900))
    PlotSpec(y_scale="log").restyle(Chart("", "", panels))
    assert panels[0].y == panels[1].y and panels[0].y.log


@pytest.mark.parametrize("method", [Panel.series, Panel.markers])
def test_series_differ_without_their_colours(method):
    pictures = set()
    for colour in PALETTE:
        panel = Panel()
        method(panel, [1, 2], [1, 2], colour)
        pictures.add(render_svg(Chart("", "", [panel])).replace(colour, "grey"))
    assert len(pictures) == len(PALETTE)


@pytest.mark.parametrize(
    ("label", "is_formula"), [(r"$\alpha$", True), ("$5 to $10", False), (r"$\alhpa$", False)]
)
def test_only_valid_formulas_are_typeset(label, is_formula, tmp_path):
    chart = draw(labels={"alpha": label})
    assert (f">{label} 3<" not in render_svg(chart)) == is_formula
    save_chart_as(chart, tmp_path / "plot.pdf")
    assert (b"Oblique" in (tmp_path / "plot.pdf").read_bytes()) == is_formula


@pytest.mark.parametrize(
    ("options", "label", "tick"),
    [
        ({"title": "Mine"}, "time since the start (min)", (600, "10")),
        ({"x_label": "Time (s)"}, "Time (s)", (500, "500")),
        ({"x_label": "elapsed seconds"}, "elapsed seconds", (500, "500")),
        ({"x_max": 1700}, "time since the start (s)", (500, "500")),
        ({"labels": {"s": "seconds"}}, "time since the start (seconds)", (500, "500")),
    ],
)
def test_time_axis_that_a_user_labels_or_limits_stays_in_seconds(options, label, tick):
    panels = [Panel(create_time_axis(0, 1800, has_label)) for has_label in (False, True)]
    for panel in panels:
        panel.line([0, 1800], [0, 1], "black")
    assert f">{label}<" in render_svg(PlotSpec(**options).restyle(Chart("", "", panels)))
    assert [panel.x.ticks(5)[1] for panel in panels] == [tick, tick]
