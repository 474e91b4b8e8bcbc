"""Tests the scatter plot of two measures."""

from __future__ import annotations

import math

import pytest

from priomon_results.plots.chart import Panel, Shape
from priomon_results.stats.quantiles import Estimate
from priomon_results.sweep.frontier import BACKGROUND, ScatterPoint, plot_scatter


def mark(x: float, y: float, group: str, filled: bool = True, ring: str = "") -> ScatterPoint:
    return ScatterPoint(Estimate(x, x, x), Estimate(y, y, y), group, filled, ring=ring)


MARKS = [
    mark(4, 200, "scuttlebutt", False, "the scenario's own"),
    mark(2, 300, "scuttlebutt", True, "chosen"),
    mark(1, 900, "tree"),
    mark(1.5, 100, "tree", False),
    mark(math.inf, 100, "rumor", False),
]


def drawn(marks: list[ScatterPoint] = MARKS) -> Panel:
    (panel,) = plot_scatter(
        "Tuning of edge", "5 trials", {"": marks}, "lag p99 (s)", "bytes per node (B/s)"
    ).panels
    return panel


def place(shape: Shape) -> tuple[float, float]:
    return float(shape.x.flat[0]), float(shape.y.flat[0])


def test_scatter_plot_draws_each_finite_point_once_as_a_filled_or_hollow_marker() -> None:
    shapes = drawn().shapes
    assert sorted(
        place(shape) for shape in shapes if shape.label in ("scuttlebutt", "tree", "rumor")
    ) == [
        (1, 900),
        (1.5, 100),
        (2, 300),
        (4, 200),
    ]
    assert {place(shape) for shape in shapes if shape.colour == BACKGROUND and shape.width < 8} == {
        (1.5, 100),
        (4, 200),
    }


def test_scatter_plot_highlights_points_with_labelled_rings() -> None:
    places = {shape.label: place(shape) for shape in drawn().shapes}
    assert (places["chosen"], places["the scenario's own"]) == ((2, 300), (4, 200))
    markers = {shape.label: shape.marker for shape in drawn().shapes}
    assert markers["chosen"] != markers["the scenario's own"]


@pytest.mark.parametrize(("largest", "log"), [(500.0, False), (9000.0, True)])
def test_measure_with_a_wide_range_gets_a_log_axis(largest: float, log: bool) -> None:
    panel = drawn([*MARKS[:2], mark(1, largest, "tree")])
    assert (panel.x.label, panel.y.label, panel.y.log) == (
        "lag p99 (s)",
        "bytes per node (B/s)",
        log,
    )


def test_single_scatter_panel_has_the_whole_width() -> None:
    assert plot_scatter("Tuning of edge", "", {"": MARKS}, "x", "y").columns == 1


def test_scatter_plot_without_finite_points_explains_why_it_is_empty() -> None:
    assert (
        plot_scatter("Tuning of edge", "", {"": MARKS[4:]}, "x", "y").reason
        == "No point has a value for both measures."
    )


def test_error_bars_cross_at_the_point_and_a_ring_leaves_a_gap_around_it() -> None:
    point = ScatterPoint(Estimate(1, 2, 4), Estimate(10, 20, 30), "tree", False, ring="chosen")
    across, upright, *dots = drawn([point]).shapes
    assert (across.x.tolist(), across.y.tolist()) == ([1, 4], [20, 20])
    assert (upright.x.tolist(), upright.y.tolist()) == ([2, 2], [10, 30])
    assert [dot.colour == BACKGROUND for dot in dots] == [False, True, False, True]
    assert [dot.width for dot in dots] == sorted({dot.width for dot in dots}, reverse=True)
