"""Rules that the geometry of every plot must follow: nothing is hidden, misplaced or distorted."""

import math
from dataclasses import replace
from itertools import combinations
from xml.etree import ElementTree

import numpy as np
import pytest

from priomon_results.plots.chart import GRID, PALETTE, Axis, Chart, Panel, Shape, Text
from priomon_results.plots.custom import plot_custom_measures
from priomon_results.plots.delivery import plot_delivery
from priomon_results.plots.render import render_svg, save_chart_as
from priomon_results.plots.run import PLOTS, available_plots
from priomon_results.plots.traffic import bar_panel, draw_bar
from priomon_results.schema import RunRows
from priomon_results.store import Store
from priomon_results.sweep.plots import plot_measure
from priomon_results.sweep.table import read_table

SVG = "{http://www.w3.org/2000/svg}"
# The arguments of `make_run` for the runs of one plot.
CASES = {
    "one run": [{}],
    "seeds": [{"seed": 1}, {"seed": 2}, {"seed": 3}],
    "unequal traffic": [{}, {"scenario": "base", "strategy": "demon", "bytes_per_second": 1e5}],
}


@pytest.fixture(params=CASES)
def charts(request, make_run):
    runs = [make_run(**arguments) for arguments in CASES[request.param]]
    return {plot.name: plot.draw(runs) for plot in PLOTS}


def drawn(marks, colour=None):
    """Return the shapes among the marks, each with its clipping box."""
    shapes = [mark for mark in marks if not isinstance(mark, Text)]
    return [(shape, box) for shape, box in shapes if colour in (None, shape.colour)]


def labels(marks):
    return {mark.text: mark for mark in marks if isinstance(mark, Text) and mark.text}


def extent(text):
    """Return the left and right end of a text, for a narrow font."""
    width = 0 if text.vertical else 0.5 * text.size * len(text.text)
    left = text.x - width * {"start": 0, "middle": 0.5, "end": 1}[text.anchor]
    return left, left + width


def test_axes_show_the_top_of_every_curve_and_the_data_fills_them(charts):
    for name, chart in charts.items():
        chart.marks()  # fits the axes
        for panel in chart.panels:
            tops, ends = [], []
            for shape in panel.shapes:
                is_finite = np.isfinite(shape.x) & np.isfinite(shape.y)
                if is_finite.any():
                    tops.append(panel.y.normalize(shape.y[is_finite]).max())
                    ends.append(panel.x.normalize(shape.x[is_finite]).max())
                    assert panel.x.normalize(shape.x[is_finite]).min() <= 1, name
            assert min(tops) >= 0 and 0.6 < max(tops) <= 1, name
            assert min(ends) >= 0 and (max(ends) > 0.6 or name == "custom"), name


@pytest.mark.parametrize("width", [320, 900])
def test_everything_lies_inside_the_chart_and_panels_do_not_overlap(charts, width):
    for name, chart in charts.items():
        height, marks = replace(chart, width=width).marks()
        for text in labels(marks).values():
            assert 0 < text.y < height and 0 <= text.x <= width, (name, text)
        boxes = {box for _, box in drawn(marks)}
        for left, top, across, down in boxes:
            assert 0 <= left < left + across <= width and 0 <= top < top + down <= height, name
        for a, b in combinations(boxes, 2):
            apart = [a[i] + a[i + 2] <= b[i] or b[i] + b[i + 2] <= a[i] for i in (0, 1)]
            assert any(apart), (name, a, b)


@pytest.mark.parametrize("width", [320, 900])
def test_notes_do_not_cover_bars_and_the_axis_label_is_not_clipped(width):
    axis = Axis("sent per node and second (logarithmic)", 10, 1e6, log=True)
    panel = bar_panel(["baseline: all state as JSON", "+ binary encoding"], axis)
    for row, (end, note) in enumerate([(1e5, "100 kB/s"), (2e3, "2 kB/s, 50 times less")]):
        draw_bar(panel, row, 10, end, PALETTE[0])
        panel.notes.append((end, row + 0.15, note))
    _, marks = Chart("", "", [panel], width=width).marks()
    texts = labels(marks).values()
    for (bar, _), ending in zip(drawn(marks, PALETTE[0]), ["100 kB/s", "times less"], strict=True):
        (note,) = [text for text in texts if text.text.endswith(ending)]
        start, end = extent(note)
        assert end < bar.x.min() or bar.x.max() < start
        assert bar.y.min() < note.y < bar.y.max()
    assert all(extent(text)[0] >= 0 and extent(text)[1] <= width for text in texts)


def test_shapes_grid_lines_and_labels_agree_on_their_positions():
    panel = Panel(Axis("across", 10, 30), Axis("up", 1, 10_000, log=True), "title")
    panel.line([10, 20, 30], [1, 100, 10_000], PALETTE[0])
    panel.notes += [(20, 100, "middle"), (30, 100, "right")]
    marks = list(panel.marks(100, 50, 400, 300))
    ((line, (left, top, width, height)),) = drawn(marks, PALETTE[0])
    right, bottom, texts = left + width, top + height, labels(marks)
    assert right == 500 and width > 300 and height > 230
    assert line.x.tolist() == [left, left + width / 2, right]
    assert line.y.tolist() == [bottom, top + height / 2, top]
    for x, y, x_tick, y_tick in zip(
        line.x, line.y, ["15", "20", "30"], ["1", "100", "10,000"], strict=True
    ):
        assert any((grid.y == y).all() for grid, _ in drawn(marks, GRID))
        assert any((grid.x == x).all() for grid, _ in drawn(marks, GRID))
        assert texts[y_tick].y == pytest.approx(y + 4, abs=2) and left - 10 < texts[y_tick].x < left
        assert bottom + 8 < texts[x_tick].y < texts["across"].y - 10 < 340
    assert texts["20"].x == texts["across"].x == line.x[1]
    assert texts["up"].y == line.y[1] and 108 < texts["up"].x < extent(texts["10,000"])[0]
    assert 60 < texts["title"].y < top
    assert 0 < texts["middle"].x - line.x[1] < 10 and 0 < line.y[1] - texts["middle"].y < 10
    assert extent(texts["right"])[1] == right and texts["right"].y == texts["middle"].y


@pytest.mark.parametrize(("width", "height"), [(600, 200), (200, 600)])
def test_map_has_equal_scales_and_fills_its_shorter_side(width, height):
    panel = Panel(Axis(low=2, high=6, names={}), Axis(low=-3, high=1, names={}), is_map=True)
    panel.line([2, 6], [-3, 1], PALETTE[0])
    ((diagonal, (left, top, across, down)),) = drawn(panel.marks(0, 0, width, height))
    assert [np.ptp(diagonal.x), np.ptp(diagonal.y)] == pytest.approx([min(across, down)] * 2)
    assert [diagonal.x.mean(), diagonal.y.mean()] == pytest.approx(
        [left + across / 2, top + down / 2]
    )


def test_legend_wraps_and_keeps_each_label_beside_its_swatch():
    panel = Panel()
    for colour in PALETTE:
        panel.line([0, 1], [0, 1], colour, f"curve {colour}")
    _, marks = Chart("title", "caption", [panel], width=400).marks()
    texts = labels(marks)
    for colour in PALETTE:
        (swatch, _), (_, plot_area) = drawn(marks, colour)
        label = texts[f"curve {colour}"]
        assert 0 < label.x - swatch.x.max() < 10 and 0 < label.y - swatch.y[0] < 6
        assert extent(label)[1] < 400 and texts["title"].y + 10 < label.y < plot_area[1]
    assert len({texts[f"curve {colour}"].y for colour in PALETTE}) == 3


def test_svg_has_every_shape_and_text_where_the_layout_put_it(charts):
    for chart in charts.values():
        _, marks = chart.marks()
        root = ElementTree.fromstring(render_svg(chart))
        for (shape, box), view in zip(drawn(marks), root.findall(f"{SVG}svg"), strict=True):
            path = view[0].attrib
            start = [float(value) for value in path["d"][1:].split("h")[0].split()[0].split(",")]
            at = np.add(start, [float(view.get("x")), float(view.get("y"))])
            assert np.allclose(at, [shape.x.flat[0], shape.y.flat[0]], atol=0.11)
            assert np.allclose(
                [float(view.get("width")), float(view.get("height"))], box[2:], atol=0.1
            )
            assert path["stroke" if shape.width else "fill"] == shape.colour
            assert path.get("stroke-dasharray", "") == shape.dash
        texts = [mark for mark in marks if isinstance(mark, Text) and mark.text]
        assert [(each.text, "transform" in each.attrib) for each in root.findall(f"{SVG}text")] == [
            (text.text, text.vertical) for text in texts
        ]


def test_series_without_values_draws_nothing():
    panel = Panel(Axis(names={}), Axis(names={}))
    panel.line([], [], PALETTE[0])
    panel.dots([], [], PALETTE[0])
    assert not drawn(Chart("", "", [panel]).marks()[1])


def test_png_has_shapes_where_the_layout_put_them_and_clips_them(tmp_path):
    from matplotlib.image import imread

    panel = Panel(Axis(high=1, names={}), Axis(high=1, names={}))
    panel.shapes.append(Shape(np.array([0.5, 2, 2, 0.5]), np.array([0.5, 0.5, 2, 2]), "#FF0000"))
    chart = Chart("", "", [panel], width=300)
    ((_, (left, top, width, height)),) = drawn(chart.marks()[1])
    save_chart_as(chart, tmp_path / "it.png")
    rows, columns = np.nonzero((imread(tmp_path / "it.png")[..., :3] == (1, 0, 0)).all(axis=2))
    found = np.array([columns.min(), columns.max(), rows.min(), rows.max()]) / 1.5
    assert found == pytest.approx([left + width / 2, left + width, top, top + height / 2], abs=1.5)


@pytest.mark.parametrize(
    ("deadline", "is_log", "end"), [(1, True, 7), (2, False, 7), (10, False, 12)]
)
def test_delivery_plot_shows_the_deadline_and_the_whole_curve(make_run, deadline, is_log, end):
    fake = make_run()
    summary = {**fake.run.summary, "delivery": {"deadline": deadline, "rate": 0.9}}
    (panel,) = plot_delivery(
        {"fake": [RunRows(replace(fake.run, summary=summary), fake.rows)]}
    ).panels
    curve, marker = panel.shapes
    assert (panel.x.log, panel.x.high) == (is_log, end) and panel.x.low < deadline / 10
    assert marker.x.tolist() == [deadline] * 2 and marker.y.tolist() == [-math.inf, math.inf]
    assert curve.label == "fake: 90% in time"
    assert np.interp([0.5, 1.001, end], curve.x, curve.y) == pytest.approx([0, 0.9, 1], abs=0.001)
    assert curve.x[-1] == end


def changed(run, tables=(), **summary):
    """Return a run with other entries in its summary, and without the rows of `tables`."""

    def rows(table, *_):
        return {
            name: values[: 0 if table in tables else None]
            for name, values in run.rows(table).items()
        }

    return RunRows(replace(run.run, summary={**run.run.summary, **summary}), rows)


@pytest.mark.parametrize(
    ("tables", "summary", "left_out"),
    [
        ([], {}, set()),
        (["query"], {}, {"queries"}),
        (["edge"], {}, {"topology"}),
        (["tree_sample"], {}, {"tree", "tree_over_time"}),
        (["belief"], {}, {"detection"}),
        (["fault"], {}, {"detection", "lag_by_node", "timeline"}),
        (["belief", "fault"], {}, {"alive", "detection", "lag_by_node", "timeline"}),
        ([], {"start": "known"}, {"convergence", "topology"}),
        ([], {"delivery": {}}, {"delivery", "priorities"}),
        ([], {"custom_measures": {}}, {"custom"}),
    ],
)
def test_report_leaves_out_exactly_the_plots_without_data(make_run, tables, summary, left_out):
    runs = [changed(make_run(), tables, **summary)]
    omitted = {plot.name for plot in available_plots(runs) if not plot.applies_to(runs)}
    assert omitted == left_out | {"traffic_by_strategy", "saving"}  # that needs a traffic cut


@pytest.mark.parametrize("has_nodes", [True, False])
def test_protocol_that_spreads_no_metrics_gets_only_the_plots_that_apply(make_run, has_nodes):
    run = changed(make_run(), [] if has_nodes else ["node"], spreads_metrics=False)
    names = {plot.name for plot in available_plots([run])}
    assert names - {"traffic_by_node"} == {
        "traffic",
        "traffic_by_strategy",
        "traffic_by_purpose",
        "purpose_over_time",
        "alive",
        "custom",
        "timeline",
    }
    assert ("traffic_by_node" in names) == has_nodes


@pytest.mark.parametrize(
    ("axes", "is_log"),
    [
        ({"gossip.fanout": [1, 2, 3]}, False),
        ({"gossip.fanout": [1, 10, 100]}, True),
        ({"gossip.fanout": [1, 2, 3], "gossip.strategy": ["tree", "rumor"]}, False),
    ],
)
def test_sweep_plot_has_a_dot_inside_the_axes_for_each_median(make_sweep, axes, is_log):
    path = make_sweep(axes, lambda fanout, seed, **_: 100 * fanout + seed)
    with Store(path, readonly=True) as store:
        chart = plot_measure(read_table(store), "gossip.fanout", "bytes per node", *[*axes][1:])
    (panel,) = chart.panels
    fanouts = np.array(axes["gossip.fanout"])
    assert panel.x.log == panel.y.log == is_log
    assert len(panel.shapes) == 3 * len(axes.get("gossip.strategy", [0]))
    for line, bars, dots in zip(*(panel.shapes[start::3] for start in range(3)), strict=True):
        assert line.x.tolist() == dots.x[:, 0].tolist() == bars.x[:, 0].tolist() == fanouts.tolist()
        assert line.y.tolist() == dots.y[:, 0].tolist() == (100 * fanouts + 2).tolist()
        assert (bars.y == 100 * fanouts[:, None] + [1, 3]).all()
        for positions in (panel.x.normalize(bars.x), panel.y.normalize(bars.y)):
            assert 0 < positions.min() < 0.4 and 0.9 < positions.max() < 1


@pytest.mark.parametrize("count", [6, 7])
def test_plot_of_custom_measures_says_if_it_leaves_some_out(make_run, count):
    details = {"kind": "counter", "unit": "", "total": 1.0}
    run = changed(make_run(), [], custom_measures={f"m{n}": details for n in range(count)})
    chart = plot_custom_measures({"": [run]})
    assert len(chart.panels) == 6
    assert (f"the first 6 of {count} measures" in chart.caption) is (count > 6)


def test_series_with_equal_values_do_not_hide_each_other() -> None:
    panel = Panel(Axis(high=3), Axis(high=3))
    for index, colour in enumerate(PALETTE[:3]):
        panel.markers([1, 2], [1, index], colour)
    shapes = [mark[0] for mark in panel.marks(0, 0, 400, 300) if not isinstance(mark, Text)]
    # The distance of the corners from the centre, which differs by marker.
    radii = [
        np.hypot(*(each - each.mean(axis=1, keepdims=True) for each in (s.x, s.y)))[:, 0]
        for s in shapes[-3:]
    ]
    assert [shared / alone for shared, alone in radii] == pytest.approx([2, 1.5, 1])
