"""Plots of tables that are small enough to work out the picture by hand."""

from dataclasses import replace
from math import inf, nan

import numpy as np
import pytest

from priomon_results.plots import by_node
from priomon_results.plots.custom import plot_custom_measures
from priomon_results.plots.distribution import plot_alarms, plot_distribution, plot_queries
from priomon_results.plots.render import save_chart
from priomon_results.plots.run import plot_topology
from priomon_results.plots.traffic import plot_published_over_time
from priomon_results.schema import RunRows


@pytest.fixture
def run_with(make_run):
    """Return a function that makes a run of 10 s without faults from tables of lists."""
    fake = make_run(seconds=10, nodes=8)

    def make(summary=(), **tables):
        tables["fault"] = {"kind": [], "t": [], "until": [], "who": []}

        def rows(table, *_):
            if table not in tables:
                return fake.rows(table)
            return {name: np.array(values) for name, values in tables[table].items()}

        return RunRows(replace(fake.run, summary=fake.run.summary | dict(summary)), rows)

    return make


def values_at(shape, *xs):
    return pytest.approx(np.interp(xs, shape.x, shape.y).tolist())


def test_alarm_plot_counts_only_alarms_and_a_pending_one_while_it_was_observed(run_with):
    updates = {
        "published_t": [1, 1, 1, 1, 8],
        "t99": [1, 3, 4, 0.5, nan],  # the last one was observed for 2 s
        "alarm": [1, 1, 1, 0, 1],
    }
    (panel,) = plot_alarms({"": [run_with(update_spread=updates)]}).panels
    curve, deadline = panel.shapes
    assert values_at(curve, 0.9, 2.9, 3.9, 4.1) == [0, 0.25, 0.625, 1]
    assert (deadline.x.tolist(), deadline.y.tolist()) == ([5, 5], [-inf, inf])
    assert [(x, text) for x, _, text in panel.notes] == [(5, "deadline: 5 s")]
    assert panel.y.low < panel.notes[0][1] < panel.y.high and 5 < panel.x.high < 7


def test_query_plot_leaves_out_the_warmup_and_ends_below_100_percent_after_failures(run_with):
    reads = {
        "t": [1, 2, 3, 4, 5],
        "ok": [0, 1, 1, 1, 0],
        "latency": [9, 0.1, 0.2, 0.3, nan],
        "messages": [9, 2, 2, 4, 6],
        "age": [9, 1, 1, 1, nan],
    }
    chart = plot_queries({"a": [run_with({"start_up": {"seconds": 2}}, query=reads)]})
    latency, messages, age = (panel.shapes[0] for panel in chart.panels)
    assert latency.label == "a: 75% of 4 reads succeeded"
    assert values_at(latency, 0.05, 0.15, 0.25, 1) == [0, 0.25, 0.5, 0.75]
    assert (values_at(messages, 3, 5, 7), values_at(age, 2)) == ([0.5, 0.75, 1], [0.75])
    assert [shape.x[-1] for shape in (latency, messages, age)] == [0.3, 6, 1]


def test_tail_plot_reaches_the_smallest_share_and_marks_the_median_and_the_p99(run_with):
    def histogram(high):
        columns = {"measure": ["lag"] * 2, "metric": [""] * 2, "count": [9990, 10]}
        return run_with(distribution=columns | {"low": [0, 1], "high": [1, high]})

    (panel,) = plot_distribution({"a": [histogram(2)], "b": [histogram(8)]}, "lag").panels
    first, second, *marks = panel.shapes
    assert (first.x[-1], first.y[-1], panel.x.high) == (8, 0, 8)
    assert (first.dash, bool(second.dash), first.width > second.width) == ("", True, True)
    assert (panel.y.log, panel.y.low) == (True, pytest.approx(1e-4))
    assert [(mark.x.tolist(), mark.y.tolist()) for mark in marks] == [
        ([-inf, inf], [share] * 2) for share in (0.5, 0.01)
    ]
    assert [note[1:] for note in panel.notes] == [(0.5, "median"), (0.01, "99th percentile")]


def custom_panel(run_with, kind, totals, unit=""):
    details = {"kind": kind, "unit": unit, "total": sum(totals), "min": min(totals) / 2}
    samples = {"t": [2.0, 5.0], "measure": ["m", "m"], "count": [2, 2], "total": totals}
    run = run_with({"custom_measures": {"m": details}}, custom_sample=samples)
    return plot_custom_measures({"": [run]}).panels[0]


def test_counter_shows_its_running_total(run_with):
    panel = custom_panel(run_with, "counter", [3, 4000], "B")
    assert values_at(panel.shapes[0], 0, 1, 2, 4, 5, 10) == [0, 0, 3, 3, 4003, 4003]
    assert (panel.y.label, panel.y.low, panel.y.log) == ("m (B)", 0, False)


@pytest.mark.parametrize(
    ("totals", "unit", "is_log"),
    [([2, 600], "", False), ([2, 602], "", True), ([2, 602], "%", False), ([-2, 602], "", False)],
)
def test_value_shows_its_means_on_an_axis_that_fits_them(run_with, totals, unit, is_log):
    panel = custom_panel(run_with, "value", totals, unit)
    assert values_at(panel.shapes[0], 2, 5) == [total / 2 for total in totals]
    assert panel.y.log is is_log
    assert panel.y.low <= totals[0] / 2 and totals[1] / 2 < panel.y.high < totals[1]


LAGS = {"d": [0, 0], "c": [2, 2.1], "b": [10, nan], "a": [30, 31]}  # at 1 s and 2 s


def lag_map(run_with):
    """Return the chart, and its cells as {lag range: [(start, end, row from the bottom)]}."""
    samples = {"t": [1, 2] * 4, "node": np.repeat(range(4), 2), "lag": np.ravel([*LAGS.values()])}
    run = run_with(node_sample=samples, node={"node": range(4), "name": [*LAGS]})
    chart = by_node.plot_lag_by_node(run)
    return chart, {
        shape.label.removeprefix("mean lag "): [
            *zip(shape.x.min(axis=1), shape.x.max(axis=1), shape.y.mean(axis=1), strict=True)
        ]
        for shape in chart.panels[0].shapes
    }


def test_lag_map_has_a_cell_for_each_running_node_and_probe(run_with):
    chart, cells = lag_map(run_with)
    assert cells == {
        "0 to 2 s": [(1, 3, 0.5), (1, 2, 1.5)],
        "2 to 5 s": [(2, 3, 1.5)],
        "5 to 10 s": [(1, 2, 2.5)],
        "10 to 30 s": [(1, 2, 3.5)],
        "over 30 s": [(2, 3, 3.5)],
    }
    (panel,) = chart.panels
    assert (panel.x.low, panel.x.high, panel.y.high) == (1, 3, 4)
    # A stroke would reach into the adjacent cells.
    assert all((np.ptp(shape.y, axis=1) == 1).all() and not shape.width for shape in panel.shapes)
    assert panel.y.names == {3.5: "a", 2.5: "b", 1.5: "c"}
    assert "white: the node is not running" in chart.caption


def test_large_lag_map_shows_the_worst_of_several_nodes_and_probes(run_with, monkeypatch):
    monkeypatch.setattr(by_node, "MAX_ROWS", 2)
    monkeypatch.setattr(by_node, "MAX_COLUMNS", 1)
    chart, cells = lag_map(run_with)
    assert cells == {"2 to 5 s": [(1, 3, 0.5)], "over 30 s": [(1, 3, 1.5)]}
    assert "the worst of 2 nodes" in chart.caption


def test_traffic_by_node_spans_the_nodes_and_compares_the_busiest_with_the_median(run_with):
    samples = {"t": [10] * 3, "bytes_sent": [500, 100, 200]}
    (panel,) = by_node.plot_traffic_by_node({"a": [run_with(node_sample=samples)]}).panels
    (line,) = panel.shapes
    assert (line.x.tolist(), line.y.tolist()) == ([0, 0.5, 1], [10, 20, 50])
    assert line.label == "a: the busiest node sends 2.5 times the median"
    assert panel.title == "Busiest: node-0 (50 B/s), node-2 (20 B/s), node-1 (10 B/s)"
    assert all(0 <= position <= panel.x.high for position in panel.x.names)


@pytest.mark.parametrize(("count", "panels"), [(7, 7), (8, 4), (10, 4)])
def test_published_and_filtered_shares_fill_each_panel_of_a_few_metrics(run_with, count, panels):
    samples = {
        "t": np.repeat([1.0, 2.0], count),
        "metric": [f"m{n}" for n in range(count)] * 2,
        "published": np.repeat([1, 1], count),
        "filtered": np.repeat([0, 4], count),
    }
    chart = plot_published_over_time(run_with(metric_sample=samples))
    assert len(chart.panels) == panels
    assert (f"{panels} of {count} metrics" in chart.caption) is (panels < count)
    published, filtered = chart.panels[0].shapes
    assert published.x[:4].tolist() == [0, 1, 1, 2]
    assert published.y.tolist() == [0, 0, 0, 0, 0, 0, 1, 1]
    assert filtered.y.tolist() == [1, 1, 0, 0, 1, 1, 1, 1]


def test_topology_gives_each_node_the_colour_of_its_sixth_of_the_arrival_times(run_with):
    nodes = {
        "node": [3, 1, 2, 0],
        "name": ["d", "b", "c", "a"],
        "x": [3, 1, 2, 0],
        "y": [0, 5, 0, 0],
        "reached_t": [6, 1.5, 3.5, 0],
    }
    (panel,) = plot_topology(run_with(node=nodes, edge={"a": [0], "b": [3]})).panels
    edges, *dots = panel.shapes
    assert edges.x.tolist() == [[0, 3]]
    assert {shape.label: shape.x[:, 0].tolist() for shape in dots if len(shape.x)} == {
        f"within {seconds} s": [x] for x, seconds in enumerate([1, 2, 4, 6])
    }
    for axis, largest in ((panel.x, 3), (panel.y, 5)):
        assert -0.5 < axis.low < 0 and largest < axis.high < largest + 0.5


@pytest.mark.parametrize(
    ("options", "suffixes"),
    [({}, ".svg.png"), ({"png": False}, ".svg"), ({"width": "4 cm"}, ".svg.pdf")],
)
def test_chart_is_saved_for_the_screen_or_for_print(
    run_with, tmp_path, monkeypatch, options, suffixes
):
    monkeypatch.setattr("priomon_results.plots.render._save_with_matplotlib", lambda *_, **__: None)
    files = save_chart(plot_topology(run_with()), tmp_path / "it", **options)
    assert "".join(file.suffix for file in files) == suffixes
