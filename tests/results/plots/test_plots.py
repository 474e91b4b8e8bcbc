"""Tests that plots show their data, explain missing data, and render reproducibly."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import combinations
from pathlib import Path
from xml.etree import ElementTree

import numpy as np
import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_results.formatting import format_bytes
from priomon_results.plots.by_node import plot_traffic_by_node
from priomon_results.plots.chart import Axis, Chart, Floats, Panel, Shape, Text
from priomon_results.plots.distribution import (
    plot_dissemination,
    plot_distribution,
    plot_errors,
    plot_errors_in_bounds,
)
from priomon_results.plots.groups import (
    describe_runs,
    group_by_scenario,
    metric_unit,
    quartile_curves,
)
from priomon_results.plots.matplotlib_figure import to_matplotlib
from priomon_results.plots.render import render_svg, save_chart, save_chart_as
from priomon_results.plots.run import PLOTS, draw_all, plot_topology
from priomon_results.plots.traffic import (
    plot_convergence,
    plot_published_filtered,
    plot_published_over_time,
    plot_traffic,
    plot_traffic_by_strategy,
)
from priomon_results.schema import RunRows
from priomon_results.store import Store

MakeRun = Callable[..., RunRows]
ALL = [pytest.param(plot.draw, id=plot.name) for plot in PLOTS]


def texts(chart: Chart) -> str:
    return "\n".join(mark.text for mark in chart.marks()[1] if isinstance(mark, Text))


def shapes(panel: Panel, label: str) -> list[Shape]:
    return [shape for shape in panel.shapes if shape.label.startswith(label)]


def curve(panel: Panel, label: str) -> tuple[Floats, Floats]:
    (line,) = [shape for shape in shapes(panel, label) if shape.width]
    return line.x, line.y


@pytest.mark.parametrize("draw", ALL)
def test_every_plot_says_which_run_it_shows(
    make_run: MakeRun, draw: Callable[[Sequence[RunRows]], Chart]
) -> None:
    chart = draw([make_run()])
    assert chart.title and chart.panels
    assert "fake · 40 nodes · seed 1 · PrioMon 0.1.0" in texts(chart)


@pytest.mark.parametrize("draw", ALL)
def test_every_plot_without_data_explains_why_it_is_empty(
    make_run: MakeRun, draw: Callable[[Sequence[RunRows]], Chart]
) -> None:
    full = make_run()
    empty = RunRows(
        replace(full.run, summary={}, status="failed"),
        lambda table, *_: {name: values[:0] for name, values in full.rows(table).items()},
    )
    chart = draw([empty])
    assert not chart.panels
    assert any(word in chart.reason for word in ("stored", "tracked", "finished"))
    assert chart.reason in texts(chart)
    assert "not complete" in texts(chart)


def test_draw_all_writes_reproducible_svg_files(make_run: MakeRun, tmp_path: Path) -> None:
    runs = [make_run(scenario="base", strategy="demon").run.id, make_run().run.id]
    with Store(tmp_path / "fake.sqlite", readonly=True) as store:
        paths = draw_all(store, runs, tmp_path / "new" / "here", png=False)
        again = draw_all(store, runs, tmp_path / "there", png=False)
    names = [plot.name for plot in PLOTS if plot.name != "saving"]  # it needs a traffic cut
    assert [path.name for path in paths] == [f"{name}.svg" for name in names]
    assert len({path.read_bytes() for path in paths}) == len(paths)
    assert [path.read_bytes() for path in again] == [path.read_bytes() for path in paths]


@pytest.mark.verify
def test_draw_all_writes_a_png_for_every_plot(make_run: MakeRun, tmp_path: Path) -> None:
    runs = [make_run(scenario="base", strategy="demon").run.id, make_run().run.id]
    with Store(tmp_path / "fake.sqlite", readonly=True) as store:
        paths = draw_all(store, runs, tmp_path / "plots")
    assert [path.name for path in paths] == [
        f"{plot.name}.{kind}"
        for plot in PLOTS
        if plot.name != "saving"  # that needs a traffic cut
        for kind in ("svg", "png")
    ]
    assert all(path.read_bytes().startswith(b"\x89PNG") for path in paths[1::2])
    assert len({path.read_bytes() for path in paths}) == len(paths)


def test_svg_escapes_special_characters(tmp_path: Path) -> None:
    panel = Panel(Axis("<x>"), Axis("y & z"), "<script>")
    panel.line([0, 1], [0, math.inf], "#000000", '"quoted" $a$')
    chart = Chart("a < b", "</svg>", [panel])
    drawn = ElementTree.fromstring(render_svg(chart))
    assert {"a < b", "<x>", "y & z", "<script>", '"quoted" $a$', "</svg>"} <= {
        element.text for element in drawn.iter()
    }
    assert [path.suffix for path in save_chart(chart, tmp_path / "it")] == [".svg", ".png"]


@pytest.mark.verify
@pytest.mark.parametrize(
    ("extension", "start"), [("svg", b"<svg"), ("pdf", b"%PDF"), ("PNG", b"\x89PNG")]
)
def test_print_width_keeps_the_font_size(tmp_path: Path, extension: str, start: bytes) -> None:
    panel = Panel()
    panel.line([0, 1], [0, 1], "#000000", "all nodes")
    chart = Chart(
        "A title that is much longer than a column of a paper is wide",
        "caption",
        [panel, panel],
        columns=2,
    )
    path = tmp_path / f"it.{extension}"
    save_chart_as(chart, path, "85 mm")
    assert path.read_bytes().startswith(start)
    if extension == "svg":
        drawn = ElementTree.fromstring(path.read_text())
        width, height = map(float, drawn.attrib["viewBox"].split()[2:])
        assert drawn.attrib["width"] == "85mm"
        # CSS pixels, so letters of 11.5 px have 8.6 points.
        assert width == pytest.approx(85 / 25.4 * 96, abs=0.01)
        assert height > 2 * chart.height  # the panels stand below each other
        save_chart_as(chart, path, "85 mm", title=False)
        assert "caption" not in path.read_text()


@pytest.mark.parametrize(
    ("name", "width", "message"),
    [("it.eps", "", r"expected \.svg, \.pdf or \.png"), ("it.pdf", "85", "such as 85 mm")],
)
def test_invalid_extension_or_width_is_rejected(
    tmp_path: Path, name: str, width: str, message: str
) -> None:
    with pytest.raises(SettingError, match=message):
        save_chart_as(Chart("", ""), tmp_path / name, width)
    assert not list(tmp_path.iterdir())


@given(st.floats(-1e9, 1e9), st.floats(1e-6, 1e12), st.floats(2, 12))
def test_ticks_are_few_round_and_on_the_axis(low: float, span: float, max_count: float) -> None:
    assume(low + span - low > span / 2)
    ticks = [value for value, _ in Axis(low=low, high=low + span).ticks(max_count)]
    assert len(ticks) <= max_count + 1
    assert all(low <= tick <= low + span for tick in ticks)


@given(st.integers(-6, 6), st.integers(1, 12), st.floats(3, 12))
def test_ticks_of_a_log_axis_are_powers_of_ten(first: int, powers: int, max_count: float) -> None:
    axis = Axis(low=10.0**first, high=10.0 ** (first + powers) * 1.01, log=True)
    ticks = [value for value, _ in axis.ticks(max_count)]
    assert ticks[0] == pytest.approx(10.0 ** (first + powers)) or powers < 3
    assert axis.normalize([axis.low, axis.high, 0.0]).tolist() == [
        0.0,
        1.0,
        pytest.approx(-3 / math.log10(axis.high / axis.low), abs=6),
    ]


def test_convergence_plot_marks_the_time_and_crops_the_flat_tail(make_run: MakeRun) -> None:
    (panel,) = plot_convergence({"fake": [make_run(seconds=60)]}).panels
    times, coverage = curve(panel, "fake: converged at 14 s")
    assert coverage[times == 14.0] == 1.0
    assert panel.shapes[0].x.tolist() == [[14.0, 14.0]]
    assert panel.x.high == 14.0 * 1.5


def test_convergence_plot_estimates_coverage_before_the_first_probe(make_run: MakeRun) -> None:
    fake = make_run(seconds=20)
    rows = {
        "sample": {"t": np.array([1.0, 2.0]), "coverage": np.ones(2)},
        "update_spread": {
            "version": np.array([1, 1, 2]),
            "published_t": np.array([0.0, 0.1, 0.1]),
            "t50": np.array([0.1, 0.1, 0.1]),
            "t99": np.array([0.1, 0.3, 0.1]),
            "t100": np.array([0.1, 0.3, 0.1]),
        },
    }
    run = replace(fake.run, summary={**fake.run.summary, "convergence_seconds": 0.5})
    (panel,) = plot_convergence(
        {"fake": [RunRows(run, lambda table, *_: rows.get(table, fake.rows("fault")))]}
    ).panels
    times, coverage = curve(panel, "fake: converged at 0.5 s")
    assert np.allclose(times, [0.0, 0.1, 0.2, 0.4, 0.5, 1.0, 2.0])
    assert np.allclose(coverage, [0.0, 0.5, 0.75, 1.0, 1.0, 1.0, 1.0])


def test_convergence_plot_has_no_mark_without_convergence(make_run: MakeRun) -> None:
    fake = make_run(seconds=12)
    run = replace(fake.run, summary={**fake.run.summary, "convergence_seconds": None})
    (panel,) = plot_convergence({"fake": [RunRows(run, fake.rows)]}).panels
    assert [shape.label for shape in panel.shapes] == ["fake: not converged", "crash"]
    assert panel.x.high == 12.0


def test_several_seeds_are_drawn_as_median_and_band(make_run: MakeRun) -> None:
    runs = [make_run(seed=seed) for seed in (1, 2, 3)]
    (panel,) = plot_convergence({"fake": runs}).panels
    times, median = curve(panel, "fake: converged at 14 s, 3 seeds")
    stacked = np.array([run.rows("sample")["coverage"] for run in runs])
    assert np.allclose(median, np.median(stacked, axis=0))
    (band,) = [shape for shape in panel.shapes if not shape.width and not shape.label]
    assert np.allclose(
        np.sort(band.y[band.x == 8.0]), np.quantile(stacked[:, times == 8.0], [0.25, 0.75])
    )


def test_quartile_curves_end_with_the_shortest_curve() -> None:
    long = (np.array([0.0, 1.0, 2.0, 3.0]), np.array([0.0, 2.0, 4.0, 6.0]))
    short = (np.array([0.0, 1.5]), np.array([0.0, 0.0]))
    times, (lower, median, upper) = quartile_curves([long, short])
    assert times.tolist() == [0.0, 1.0, 1.5]
    assert median.tolist() == [0.0, 1.0, 1.5]
    assert np.allclose(upper - lower, [0.0, 1.0, 1.5])


def test_quartile_curves_keep_jumps_vertical() -> None:
    steps = [
        (np.array([0.0, at, at, 4.0]), np.array([0.0, 0.0, 1.0, 1.0])) for at in (2.0, 2.0, 3.0)
    ]
    times, (_, median, _) = quartile_curves(steps)
    assert median[times == np.nextafter(2.0, 0.0)] == 0.0
    assert median[times == 2.0] == 1.0


def test_traffic_plot_shows_the_rate_of_bytes_sent_per_node(make_run: MakeRun) -> None:
    run = make_run(nodes=10)
    (panel,) = plot_traffic({"fake": [run]}).panels
    times, rate = curve(panel, "fake")
    assert times[::2].tolist() == list(range(30))
    assert np.allclose(rate[::2], np.diff(run.rows("sample")["bytes_sent"]) / 10)
    (band,) = shapes(panel, "from the median node to the busiest")
    assert rate.min() < band.y.max() > rate.max()


def test_traffic_plot_includes_the_first_interval_and_only_running_nodes(make_run: MakeRun) -> None:
    sent = np.array([[100, 300, 800], [200, 300, 1000]])  # the second node crashes after a second
    rows = {
        "sample": {
            "t": np.array([1.0, 2.0]),
            "bytes_sent": sent.sum(axis=1),
            "live": np.array([3, 2]),
        },
        "node_sample": {
            "t": np.repeat([1.0, 2.0], 3),
            "bytes_sent": sent.ravel(),
            "lag": np.array([1, 1, 1, 1, np.nan, 1]),
        },
    }
    fake = make_run()
    (panel,) = plot_traffic(
        {"fake": [RunRows(fake.run, lambda table, *_: rows.get(table, fake.rows("fault")))]}
    ).panels
    times, rate = curve(panel, "fake")
    assert (times.tolist(), rate.tolist()) == ([0, 1, 1, 2], [400, 400, 150, 150])
    (band,) = shapes(panel, "from the median node to the busiest")
    assert band.y.tolist() == [300, 300, 150, 150, 200, 200, 800, 800]


def test_short_final_interval_is_merged_with_the_previous_step(
    make_run: MakeRun,
) -> None:
    times = np.array([1.0, 2.0, 3.0, 3.25])
    rows = {
        "sample": {"t": times, "bytes_sent": np.array([100, 200, 200, 300]), "live": np.ones(4)},
        "node_sample": {
            "t": times,
            "bytes_sent": np.array([100, 200, 200, 300]),
            "lag": np.zeros(4),
        },
        "metric_sample": {
            "t": times,
            "metric": np.array(["cpu"] * 4),
            "published": np.array([1, 2, 2, 3]),
            "filtered": np.arange(4),
        },
    }
    fake = make_run()
    run = RunRows(fake.run, lambda table, *_: rows.get(table, fake.rows("fault")))
    (panel,) = plot_traffic({"fake": [run]}).panels
    assert [x.tolist() for x in curve(panel, "fake")] == [
        [0, 1, 1, 2, 2, 3.25],
        [100, 100, 100, 100, 80, 80],
    ]
    (band,) = shapes(panel, "from the median node to the busiest")
    assert band.y.max() == 100
    (panel,) = plot_published_over_time(run).panels
    assert {*shapes(panel, "published")[0].x.tolist()} == {0, 1, 2, 3.25}


@pytest.mark.parametrize(("factor", "log"), [(15, False), (25, True)])
def test_widely_different_traffic_gets_a_log_axis(
    make_run: MakeRun, factor: int, log: bool
) -> None:
    groups = {
        "a": [make_run()],
        "b": [make_run(scenario="base", strategy="demon", bytes_per_second=1_000.0 * factor)],
    }
    assert plot_traffic(groups).panels[0].y.log is log
    assert plot_traffic_by_strategy(groups).panels[0].x.log is log


def test_strategies_are_compared_by_median_and_interval(make_run: MakeRun) -> None:
    runs = [make_run(seed=seed, bytes_per_second=1_000.0 * seed) for seed in (1, 2, 3, 4, 10)]
    chart = plot_traffic_by_strategy(
        {
            "ours": runs,
            "base": [make_run(scenario="base", strategy="demon", bytes_per_second=5_000.0)],
        }
    )
    (panel,) = chart.panels
    assert [shape.x.max() for shape in panel.shapes if not shape.width] == [3_000.0, 5_000.0]
    assert [shape.x.tolist() for shape in panel.shapes if shape.width] == [
        [1_000.0, 10_000.0],
        [5_000.0, 5_000.0],
    ]
    assert {"ours", "base", "3 kB/s"} <= {*texts(chart).splitlines()}


def test_runs_with_different_settings_form_different_groups(make_run: MakeRun) -> None:
    runs = [
        make_run(),
        make_run(seed=2),
        make_run(scenario_hash="other"),
        make_run(scenario="base", mode="live"),
    ]
    groups = group_by_scenario(runs)
    assert {label: len(members) for label, members in groups.items()} == {
        "fake (scuttlebutt)": 2,
        "fake (scuttlebutt) other 0.1.0": 1,
        "base (scuttlebutt, live)": 1,
    }


def test_published_and_filtered_add_up_to_the_samples(make_run: MakeRun) -> None:
    chart = plot_published_filtered(make_run())
    published, filtered = (shapes(chart.panels[0], label) for label in ("published", "filtered"))
    assert [bar.x.max() for bar in filtered] == [40 * 30] * 4
    assert published[0].x.max() == filtered[0].x.min() == 0.2 * 40 * 30
    assert "20.0%" in texts(chart).splitlines()


def test_share_labels_do_not_overlap_bars_in_a_narrow_chart(make_run: MakeRun) -> None:
    chart = replace(plot_published_filtered(make_run()), width=320)
    marks = chart.marks()[1]
    ends = max(
        mark[0].x.max()
        for mark in marks
        if isinstance(mark, tuple) and isinstance(mark[0], Shape) and not mark[0].width
    )
    shares = [mark for mark in marks if isinstance(mark, Text) and mark.text.endswith("%")]
    assert len(shares) == 4
    assert all(share.anchor == "start" and share.x > ends for share in shares)


def test_traffic_and_sample_plots_exclude_the_warmup(make_run: MakeRun) -> None:
    fake = make_run()
    run = RunRows(
        replace(fake.run, summary={**fake.run.summary, "start_up": {"seconds": 20.0}}), fake.rows
    )
    sent = {
        t: fake.rows("node_sample")["bytes_sent"][fake.rows("node_sample")["t"] == t]
        for t in (20.0, 30.0)
    }
    (panel,) = plot_traffic_by_node({"fake": [run]}).panels
    running = np.delete(sent[30.0] - sent[20.0], 3)  # node-3 has crashed before
    assert np.allclose(panel.shapes[0].y, np.sort(running / 10))
    (panel,) = plot_published_filtered(run).panels
    assert [bar.x.max() for bar in shapes(panel, "filtered")] == [40 * 10] * 4


def test_traffic_by_node_gives_no_ratio_if_most_nodes_sent_nothing(make_run: MakeRun) -> None:
    fake = make_run()
    samples = dict(fake.rows("node_sample"))
    samples["bytes_sent"] = np.where(samples["node"] == 0, samples["bytes_sent"], 0)
    run = RunRows(fake.run, lambda name, *_: samples if name == "node_sample" else fake.rows(name))
    (panel,) = plot_traffic_by_node({"fake": [run]}).panels
    assert [shape.label for shape in panel.shapes] == ["fake"]


def test_bar_chart_and_time_series_show_the_same_fraction_of_published_samples(
    make_run: MakeRun,
) -> None:
    fake = make_run()
    busy = fake.rows("metric_sample")  # all samples of the first 20 s were published
    rows = busy | {
        "filtered": np.where(
            busy["t"] <= 20, 0, busy["filtered"] - busy["filtered"][busy["t"] == 20][0]
        )
    }
    start = replace(fake.run, summary={**fake.run.summary, "start_up": {"seconds": 20.0}})
    run = RunRows(
        start,
        lambda table, *columns: rows if table == "metric_sample" else fake.rows(table, *columns),
    )
    (_, _, share), *_ = plot_published_filtered(run).panels[0].notes
    assert plot_published_over_time(run).panels[0].title == f"cpu: {share} published"


def test_published_over_time_plot_has_a_panel_per_metric(make_run: MakeRun) -> None:
    panels = plot_published_over_time(make_run()).panels
    assert [panel.title for panel in panels] == [
        "cpu: 20.0% published",
        "memory: 5.0% published",
        "network: 35.0% published",
        "storage: 1.0% published",
    ]
    share = panels[0].shapes[0].y
    assert np.allclose(share[len(share) // 2 : -2], 0.2)  # the fake run starts without samples


@pytest.mark.parametrize("measure", ["lag", "age"])
def test_distribution_plot_shows_the_fraction_above_each_value(
    make_run: MakeRun, measure: str
) -> None:
    run = make_run()
    rows = run.rows("distribution")
    selected = rows["measure"] == measure
    values, shares = curve(plot_distribution({"fake": [run]}, measure).panels[0], "fake")  # type: ignore[arg-type]
    total = rows["count"][selected].sum()
    for value in (1.0, 4.0):
        above = rows["count"][selected][rows["low"][selected] >= value - 1e-9].sum() / total
        assert np.isclose(shares[np.argmin(np.abs(values - value))], above)
    assert shares[0] == 1.0


def test_zero_bin_is_drawn_as_a_vertical_line(make_run: MakeRun) -> None:
    values, shares = curve(plot_distribution({"fake": [make_run()]}, "lag").panels[0], "fake")
    rows = make_run().rows("distribution")
    zero = 6_000 / rows["count"][rows["measure"] == "lag"].sum()
    assert values[:2].tolist() == [0.0, 0.0]
    assert np.allclose(shares[:2], [1.0, 1 - zero])


def test_error_plot_marks_the_bound(make_run: MakeRun) -> None:
    chart = plot_errors_in_bounds(make_run())
    assert [1.0, 1.0] in [shape.x.tolist() for shape in chart.panels[0].shapes]
    assert {"the bound", "median", "99th percentile"} <= {*texts(chart).splitlines()}


def test_error_curve_for_up_to_date_nodes_combines_all_metrics(make_run: MakeRun) -> None:
    rows = {
        "measure": np.array(["error_in_bounds", "settled_error", "settled_error", "settled_error"]),
        "metric": np.array(["cpu", "cpu", "memory", "memory"]),
        "low": np.array([0.0, 0.5, 0.2, 0.5]),
        "high": np.array([2.0, 1.0, 0.5, 1.0]),
        "count": np.array([9, 1, 2, 1]),
    }
    (panel,) = plot_errors_in_bounds(RunRows(make_run().run, lambda table: rows)).panels
    values, above = curve(panel, "all metrics, the filter alone")
    assert (values.tolist(), above.tolist()) == ([0.2, 0.5, 0.5, 1.0], [1.0, 0.5, 0.5, 0.0])


def test_error_plot_axes_name_the_unit_of_each_metric(make_run: MakeRun) -> None:
    assert [panel.x.label for panel in plot_errors(make_run()).panels] == [
        "error of cpu (%)",
        "error of memory (%)",
        "error of network (B/s)",
        "error of storage (%)",
    ]


@pytest.mark.parametrize(("largest", "log"), [(150.0, False), (5e6, True)])
def test_a_wide_tail_of_errors_gets_a_log_axis(
    make_run: MakeRun, largest: float, log: bool
) -> None:
    rows = {
        "measure": np.array(["error"] * 3),
        "metric": np.array(["network"] * 3),
        "low": np.array([0.0, 0.5, 20.0]),
        "high": np.array([0.0, 1.0, largest]),
        "count": np.array([40, 50, 10]),
    }
    (panel,) = plot_errors(RunRows(make_run().run, lambda table: rows)).panels
    assert panel.x.log is log


def test_dissemination_plot_counts_undelivered_updates(make_run: MakeRun) -> None:
    run = make_run()
    _, _, everywhere = plot_dissemination({"fake": [run], "other": [run]}).panels
    times, shares = curve(everywhere, "fake")
    assert shares[-1] == 0.9  # every tenth fake update is still under way
    assert times[-1] == np.nanmax(run.rows("update_spread")["t100"])


def test_dissemination_plot_of_one_scenario_has_its_three_curves_in_one_panel(
    make_run: MakeRun,
) -> None:
    run = make_run()
    (panel,) = plot_dissemination({"fake": [run]}).panels
    half, _, everywhere = panel.shapes
    typical = np.median(run.rows("update_spread")["t50"])
    assert half.label == f"to half of the nodes: median {typical:.3g} s"
    assert everywhere.y[-1] == 0.9 and panel.y.label


def test_topology_plot_colours_nodes_by_arrival_time_and_marks_unreached_nodes(
    make_run: MakeRun,
) -> None:
    (panel,) = plot_topology(make_run()).panels
    edges, *reached, missed = panel.shapes
    assert edges.x.shape == (80, 2)
    assert np.allclose((edges.x[0, 0], edges.y[0, 0]), (1.0, 0.0))
    assert sum(len(dots.x) for dots in reached) == 39
    assert reached[-1].label == "within 9.75 s"
    assert missed.label == "never reached (1)"
    assert np.allclose(
        (missed.x[0, 0], missed.y[0, 0]), (np.cos(2 * np.pi * 7 / 40), np.sin(2 * np.pi * 7 / 40))
    )


@pytest.mark.parametrize(
    ("nodes", "missing", "drawn"), [(20, 0, True), (21, 0, False), (21, 1, True)]
)
def test_large_complete_graph_has_no_topology_plot(
    make_run: MakeRun, nodes: int, missing: int, drawn: bool
) -> None:
    fake = make_run(nodes=nodes)
    ends = np.transpose([*combinations(range(nodes), 2)][missing:])
    run = RunRows(
        fake.run,
        lambda table, *_: (
            dict(zip("ab", ends, strict=True)) if table == "edge" else fake.rows(table)
        ),
    )
    (plot,) = [plot for plot in PLOTS if plot.name == "topology"]
    assert plot.applies_to([run]) is drawn


def test_topology_plot_samples_edges_above_the_limit(
    make_run: MakeRun, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_results.plots.run.MAX_EDGES", 78)
    chart = plot_topology(make_run(nodes=40, seconds=1))
    assert len(chart.panels[0].shapes[0].x) == 40
    assert "80 edges" in chart.caption


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (0, "0 B"),
        (999, "999 B"),
        (999.9, "1 kB"),
        (1234, "1.23 kB"),
        (999_900, "1 MB"),
        (2.5e9, "2.5 GB"),
    ],
)
def test_format_bytes_picks_the_unit(value: float, text: str) -> None:
    assert format_bytes(value) == text


def test_captions_describe_runs_and_units_fall_back_to_built_ins(make_run: MakeRun) -> None:
    runs = [make_run(seed=seed).run for seed in (4, 2, 3)]
    assert describe_runs(runs) == "fake · 40 nodes · 3 seeds (2 to 4) · PrioMon 0.1.0"
    assert describe_runs([replace(runs[0], mode="live", status="interrupted")]) == (
        "fake · live · 40 nodes · seed 4 · PrioMon 0.1.0 · not complete"
    )
    run = replace(runs[0], parameters={"metrics": {"gpu": {"unit": "°C"}, "cpu": {"bound": 3}}})
    assert [metric_unit(run, metric) for metric in ("gpu", "cpu", "network", "fans")] == [
        "°C",
        "%",
        "B/s",
        "",
    ]


@pytest.mark.verify
def test_every_plot_becomes_a_matplotlib_figure(make_run: MakeRun, tmp_path: Path) -> None:
    runs = [make_run()]
    for plot in PLOTS:
        chart = plot.draw(runs)
        figure = to_matplotlib(chart)
        figure.savefig(tmp_path / f"{plot.name}.png", dpi=60)
        assert [axes.get_xlabel() for axes in figure.axes] == [p.x.label for p in chart.panels]
