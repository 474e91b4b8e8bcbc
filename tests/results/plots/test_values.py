"""The plot `values` shows what the view `node_values` has."""

from statistics import median

import numpy as np
import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_core.errors import SettingError
from priomon_results.plots.values import plot_values
from priomon_results.values.points import Points, select_extremes, thin
from priomon_results.values.series import read_series
from priomon_sim.cli.main import main

SETTINGS = {
    "nodes": 4,
    "duration": "30 s",
    "defaults": "agent",
    "network": {"latency": "100 ms"},
    "metrics": {"cpu": {"alarm": 90}},
    "faults": [
        {
            "kind": "spike",
            "exact": False,
            "at": "5 s",
            "lasts": "3 s",
            "nodes": "node2",
            "metric": "cpu",
            "value": 98,
        },
        {"kind": "crash", "at": "15 s", "nodes": "node2"},
    ],
    "quiet": True,
}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("values")


@pytest.fixture(scope="module")
def run(folder):
    return sim.run(folder=folder, **SETTINGS)


def read(run, stage, where="1"):
    chosen = f"name = 'node2' AND metric = 'cpu' AND stage = '{stage}' AND {where}"
    return [*run.db["node_values"].rows_where(chosen)]


def shapes_of(panel):
    return {shape.label: shape for shape in panel.shapes}


def test_a_panel_has_every_stage_the_bound_the_threshold_and_the_faults(run):
    chart = run.plot("values")._chart
    assert [panel.title.split(":")[0] for panel in chart.panels] == [*run.summary["published"]]
    shapes, peer = shapes_of(chart.panels[0]), read(run, "true")[0]["peer"]
    for stage in ("skipped", "published"):
        shape = shapes[f"{stage} sample"]
        expected = [[row["t"], row["value"]] for row in read(run, stage)]
        assert np.hstack([shape.x, shape.y]).tolist() == expected
    for stage, label in (("true", "true value"), ("believed", f"believed by {peer}")):
        expected = {(row["t"], row["value"]) for row in read(run, stage, "value NOT NULL")}
        assert set(zip(shapes[label].x[::2], shapes[label].y[::2], strict=True)) >= expected
    band = shapes["error bound around the published value"]
    assert band.y.max() == shapes["published sample"].y.max() + 5
    assert band.x.max() == shapes["true value"].x.max() == 15
    assert set(shapes["alarm threshold"].y) == {90}
    assert set(shapes["spike"].x) == {5, 8}
    assert "spike" not in shapes_of(chart.panels[1])
    assert set(shapes["node2 is down"].x) == {15, 30}
    slowest = max(read(run, "published"), key=lambda row: row["seconds_to_peer"])
    (zoomed,) = run.plot(
        "values", metric="cpu", x_min=slowest["t"], x_max=slowest["t"] + 5
    )._chart.panels
    assert zoomed.notes[0][2] == f"{peer} is {slowest['seconds_to_peer']:.2g} s late"
    (failure,) = run.db["failures"].rows
    verdict = shapes[f"{peer} considers node2 dead"].x.min() - 15
    assert failure["seconds_to_first_detection"] - 1e-6 < verdict < failure["seconds_to_all"] + 1e-6
    assert chart.panels[0].notes[-1][2] == f"node2 stops; {peer} knows it {verdict:.2g} s later"


def test_the_figures_of_a_panel_cover_its_time_range(run):
    (panel,) = run.plot("values", metric="cpu", x_min=3, x_max=12)._chart.panels
    skipped, sent = (read(run, stage, "t BETWEEN 3 AND 12") for stage in ("skipped", "published"))
    delays = [row["seconds_to_peer"] for row in sent]
    assert (panel.x.low, panel.x.high) == (3, 12)
    assert f"Skipped {len(skipped)} of {len(skipped + sent)} samples" in panel.subtitle
    assert f"{median(delays):.2g} s (median), at most {max(delays):.2g} s" in panel.subtitle


def test_compared_runs_show_one_node_and_one_seed_on_equal_axes(run):
    unfiltered = SETTINGS | {"filter": "none", "measure": {"follow": "node2"}}
    others = [sim.run(**unfiltered, seed=seed)._rows for seed in (1, 2)]
    left, right = plot_values({"a": [run._rows], "b": others}, metric="cpu").panels
    assert shapes_of(left)["true value"].y.tolist() == shapes_of(right)["true value"].y.tolist()
    assert (left.y.low, left.y.high) == (right.y.low, right.y.high)
    assert ["Skipped 0 of" in panel.subtitle for panel in (left, right)] == [False, True]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"node": "db"}, "did not follow 'db', but node2, .*measure.follow=db"),
        ({"metric": "fan"}, "no metric 'fan'; expected one of cpu, memory"),
        ({"x_min": 40}, "starts at 40 s, but the run ends at 30 s"),
    ],
)
def test_a_choice_without_values_is_explained(run, options, message):
    with pytest.raises(SettingError, match=message):
        run.plot("values", **options)


def test_the_command_draws_a_chosen_node_metric_and_range(run, folder):
    options = ["--node", "node2", "--metric", "cpu", "--from", "3", "--to", "0.2 min"]
    result = CliRunner().invoke(main, ["plot", str(folder / "notebook.db"), *options])
    path = folder / "plots/values-node2-cpu-from-3s-to-12s.svg"
    assert result.output.split() == [str(path), str(path.with_suffix(".png"))]
    expected = run.plot("values", metric="cpu", x_min=3, x_max=12)._repr_svg_()
    assert path.read_text("utf-8") == expected


def test_the_report_shows_the_values_early_and_folds_other_plots(run, folder):
    CliRunner().invoke(main, ["report", str(folder / "notebook.db")])
    shown, _, folded = (folder / "report.html").read_text("utf-8").partition("<details>")
    assert shown.index('id="values"') < shown.index('id="delivery"')
    assert '<summary>Crash detection time</summary>\n<figure tabindex="0" id="detection">' in folded


def test_a_run_without_values_says_so(run, folder):
    older = sim.reopen(folder / "notebook.db")
    older.db["value_series"].delete_where()
    assert "This run has no values" in older.plot("values")._repr_svg_()


@pytest.mark.parametrize("seed", range(5))
def test_thinning_keeps_the_extremes_of_every_interval(seed):
    random = np.random.default_rng(seed)
    times = np.sort(np.append(random.uniform(0, 50, 3000), [0, 50]))
    values = np.where(random.random(3002) < 0.05, np.nan, random.standard_cauchy(3002))
    kept = select_extremes(Points(times, values), 50)
    assert len(kept) <= 200
    interval = np.minimum(times.astype(int), 49)
    for second in range(50):
        every, some = values[interval == second], values[kept][interval[kept] == second]
        assert (np.nanmin(some), np.nanmax(some)) == (np.nanmin(every), np.nanmax(every))
        np.testing.assert_equal(some[-1], every[-1])
    assert len(thin(Points(times, values), 100, [20.0, np.inf])) <= 100


def test_a_run_that_fits_its_allowance_drops_no_value(run, monkeypatch):
    count = run.db["value_point"].count
    monkeypatch.setattr("priomon_results.values.tables.MAX_VALUE_ROWS", count)
    assert sim.run(**SETTINGS).db["value_point"].count == count


def test_a_zoom_into_a_thinned_run_draws_only_values_that_the_whole_run_has(monkeypatch):
    settings = {"nodes": 2, "duration": "400 s", "measure": {"every": "100 s"}, "quiet": True}
    whole = sim.run(**settings)
    monkeypatch.setattr("priomon_results.values.tables.MAX_VALUE_ROWS", 1000)
    thinned = sim.run(**settings)
    series = read_series(whole._rows)["node0"]["cpu"]
    for end in (160, 400):  # with single samples, and without
        chart = thinned.plot("values", node="node0", metric="cpu", x_min=50, x_max=end)._chart
        assert "lines are interrupted" in chart.caption
        for stage, label, offset in (
            ("true", "true value", 0),
            ("believed", "believed by node1", 0),
            ("published", "error bound around the published value", series.bound),
        ):
            shapes = [each for each in chart.panels[0].shapes if each.label == label]
            lines = [(each.x, each.y) for each in shapes if each.x.ndim == 1]
            x = np.concatenate([np.column_stack([x[:-1], x[1:]]) for x, _ in lines])
            y = np.concatenate([y[:-1] for _, y in lines])
            is_seen = np.ptp(x, axis=1) > (0 if end == 160 else 4)
            known = series.points(stage).at(x.mean(axis=1)).values
            assert len(y) and np.allclose(abs(y - known)[is_seen], offset)


def test_marker_of_another_stop_is_not_cut_by_the_border():
    crash = {"kind": "crash", "at": "10 s", "nodes": "node2"}
    run = sim.run(
        nodes=8,
        duration="12 s",
        defaults="agent",
        faults=[crash],
        measure={"follow": "node5"},
        quiet=True,
    )
    (panel,) = run.plot("values", node="node5", metric="cpu", x_max=10)._chart.panels
    marker = shapes_of(panel)["another node stops"]
    assert 0.98 < panel.x.normalize(marker.x).item() < 0.995
    assert panel.y.normalize(marker.y).item() > 0.02
