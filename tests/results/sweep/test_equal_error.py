"""Tests the traffic at equal error against curves whose answer is known, and a sweep's means."""

import json
import math

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.stats.estimates import estimate_mean
from priomon_results.store import Store
from priomon_results.sweep.equal_error import find_equal_errors
from priomon_results.sweep.table import point_section, read_table, table_columns
from priomon_sim.cli.main import main

BOUND = "metrics.cpu.bound"
PLOT = {"x": "bytes per node", "y": "cpu: error p99", "by": "filter"}


def read(path):
    with Store(path, readonly=True) as store:
        return read_table(store)


@pytest.fixture
def compare(make_sweep):
    def compare(traffic, error=lambda filter, bound: bound, plot=PLOT, axes=None, seeds=3, fails=0):
        def change(summary, filter, bound, seed, **_):
            summary["error"] = {"cpu": {"p50": 0, "p99": error(filter, bound)}}
            return "failed" if (bound, seed) == (fails, 1) else None

        grid = {"filter": ["old", "new"], BOUND: [1, 2, 4, 8], **(axes or {})}
        parameters = {"metrics": {"cpu": {"unit": "%"}}, "plots": {"curve": plot}}
        path = make_sweep(grid, traffic, seeds=seeds, change=change, parameters=parameters)
        return find_equal_errors(read(path))

    return compare


def cheaper(filter, bound, seed, nodes=80):
    return (nodes if filter == "new" else 100) / bound


def test_parallel_curves_differ_by_their_factor_where_both_reach(compare):
    def error(filter, bound):
        return bound * (2 if filter == "new" else 1)

    (result,) = compare(cheaper, error)
    assert (result.curve, result.reference, result.reason) == ("new", "old", "")
    assert result[5:10] == pytest.approx((1.6, 1.6, 1.6, 2, 8))


def test_crossing_curves_are_averaged_and_a_beaten_run_is_ignored(compare):
    def traffic(filter, bound, seed):
        return 100 / bound if filter == "old" else 999 if bound == 4 else 100 / bound**2

    assert compare(traffic)[0].factor == pytest.approx(8**-0.5)


def test_interval_is_students_on_the_logarithms(compare):
    (result,) = compare(lambda filter, bound, seed: math.exp(seed * (filter == "new")) / bound)
    half = 4.3027 / math.sqrt(3)
    assert [*map(math.log, result[5:8])] == pytest.approx([2, 2 - half, 2 + half], abs=1e-4)


def test_other_setting_gets_a_comparison_of_its_own(compare):
    results = compare(cheaper, axes={"nodes": [50, 90]})
    assert [json.loads(each.settings) for each in results] == [{"nodes": 50}, {"nodes": 90}]
    assert [each.factor for each in results] == pytest.approx([0.5, 0.9])


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"seeds": 2}, "at least 3 seeds"),
        ({"fails": 4}, "missing or have failed"),
        ({"error": lambda filter, bound: bound - 1}, "no error"),
        ({"error": lambda filter, bound: bound + 9 * (filter == "new")}, "share no range"),
        ({"plot": PLOT | {"y": "error p99"}}, f"depends on {BOUND}"),
    ],
)
def test_reason_stands_in_for_a_doubtful_result(compare, options, reason):
    (result,) = compare(cheaper, **options)
    assert result.factor is None and reason in result.reason


@pytest.mark.parametrize("change", [{"by": ""}, {"x": BOUND}, {"y": "lag p99"}, {"x": "time"}])
def test_other_plots_have_no_result(compare, change):
    assert compare(cheaper, plot=PLOT | change) == []


def test_mean_shows_what_a_median_hides(make_sweep):
    table = read(make_sweep({"nodes": [5, 9]}, lambda nodes, seed: nodes + 30.0 * (seed == 3)))
    columns = table_columns(table)
    row = columns["measure"].index("bytes per node")
    found = [columns[name][row] for name in ("median", "mean", "mean_ci95_low", "mean_ci95_high")]
    assert found == pytest.approx([5, 15, 15 - 43.027, 15 + 43.027], abs=1e-3)
    section = point_section(table.with_statistic("mean"))
    assert section.title == "Points: means of 3 seeds [95% interval]"
    assert section.rows[0][:2] == ["5", "15 [-28 58]"]
    assert estimate_mean([1, None]).median == math.inf


@pytest.mark.verify
def test_sweep_prints_stores_exports_and_draws_its_results(tmp_path):
    (tmp_path / "it.yaml").write_text(
        """
nodes: 4
duration: 40 s
metrics: {cpu: {priority: low}}
sweep: {seeds: 3, grid: {filter: [bounded, weighted], metrics.cpu.bound: [1, 4, 30]}}
plots: {curve: {x: bytes per node, y: "cpu: mean error", by: filter, statistic: mean}}
"""
    )

    def call(*words):
        return CliRunner().invoke(main, [*map(str, words)], catch_exceptions=False).stdout

    printed = call("sweep", tmp_path / "it.yaml", "-o", tmp_path, "--on", "serial")
    database = tmp_path / "it-sweep.db"
    sweep = sim.reopen(database)
    (stored,) = sweep.db["equal_error"].rows
    (exported,) = json.loads(call("points", database, "--equal-error", "--format", "json"))
    assert stored == exported | {"sweep": 1} and stored["factor"] == sweep.equal_error["factor"][0]
    for text in (printed, (tmp_path / "sweep.html").read_text("utf-8")):
        assert "Traffic at equal error" in text and f"{stored['factor']:.3g} [" in text

    (axes,) = sweep.plot("curve").to_matplotlib().axes
    (drawn,) = (line for line in axes.lines if line.get_label() == "filter bounded")
    table = sweep.table
    rows = zip(table["filter"], table["measure"], table["mean"], strict=True)
    means = [mean for *key, mean in rows if key == ["bounded", "bytes per node"]]
    assert [*drawn.get_xdata()] == means
    axes.plot([9000], [1], "*")
    assert axes.get_xlim()[1] > 9000
    assert (
        "line: mean" in sweep.plot("time", "coverage", by="filter", statistic="mean")._chart.caption
    )
