"""Tests the detection plots and the marks of faults."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import numpy as np
import pytest

from priomon_results.plots.by_node import plot_lag_by_node
from priomon_results.plots.chart import Panel
from priomon_results.plots.faults import MAX_STOP_LINES, mark_faults, plot_alive, plot_detection
from priomon_results.plots.run import PLOTS
from priomon_results.schema import Rows, RunRows

MakeRun = Callable[..., RunRows]
Fault = tuple[str, float, float]
NEVER = float("nan")


@pytest.fixture
def with_faults(make_run: MakeRun) -> Callable[..., RunRows]:
    """Return a function that makes a run with the given (kind, start, end) faults."""

    def make(*faults: Fault, **fields: Any) -> RunRows:
        run = make_run(**fields)
        kinds, begins, ends = zip(*faults, strict=True) if faults else ((), (), ())
        table: Rows = {
            "kind": np.array(kinds),
            "t": np.array(begins, float),
            "until": np.array(ends, float),
        }
        return RunRows(run.run, lambda name: table if name == "fault" else run.rows(name))

    return make


def marked(
    runs: Sequence[RunRows],
) -> tuple[dict[str, list[tuple[float, float]]], dict[str, list[float]]]:
    """Return the time spans and the instants that are marked for the runs, by fault kind."""
    panel = Panel()
    mark_faults(panel, runs)
    spans: dict[str, list[tuple[float, float]]] = {}
    for shape in panel.shapes:
        if not shape.width:
            spans.setdefault(shape.label, []).append((float(shape.x.min()), float(shape.x.max())))
    return spans, {shape.label: shape.x[:, 0].tolist() for shape in panel.shapes if shape.width}


def test_overlapping_faults_are_drawn_as_one_span_and_node_stops_as_vertical_lines(
    with_faults: Callable[..., RunRows],
) -> None:
    cuts = [("partition", begin, end) for begin, end in ((5, 9), (5, 9), (8, 12), (20, NEVER))]
    spans, times = marked([with_faults(*cuts, ("crash", 3, 6), ("crash", 3, 7), ("leave", 4, 8))])
    assert spans == {"partition": [(5.0, 12.0), (20.0, 30.0)]}
    assert times == {"crash": [3.0], "leave": [4.0]}


def test_many_stops_are_drawn_as_dots(with_faults: Callable[..., RunRows]) -> None:
    panel = Panel()
    mark_faults(
        panel, [with_faults(*(("crash", float(t), NEVER) for t in range(MAX_STOP_LINES + 1)))]
    )
    (dots,) = panel.shapes
    assert dots.x[:, 0].tolist() == list(range(MAX_STOP_LINES + 1))
    assert not dots.y.any()


def test_only_faults_shared_by_all_runs_are_marked(
    with_faults: Callable[..., RunRows],
) -> None:
    runs = [with_faults(("crash", 3, NEVER), ("pause", seed, 9), seed=seed) for seed in (1, 2)]
    spans, times = marked(runs)
    assert (spans, times) == ({}, {"crash": [3.0]})


def test_detection_plot_shows_stages_that_only_some_crashes_reached(make_run: MakeRun) -> None:
    (panel,) = plot_detection(make_run()).panels
    curves = {shape.label: (shape.x.tolist(), shape.y.tolist()) for shape in panel.shapes}
    assert curves["first suspicion: median 1.75 s"] == (
        [0.0, 1.5, 1.5, 2.0, 2.0, 8.24],
        [0.0, 0.0, 0.5, 0.5, 1.0, 1.0],
    )
    assert curves["99% of the nodes: at most half of the crashes"] == (
        [0.0, 7.0, 7.0, 8.24],
        [0.0, 0.0, 0.5, 0.5],
    )


def test_curve_for_99_percent_is_drawn_only_if_it_differs(make_run: MakeRun) -> None:
    run = make_run()
    rows = run.rows("detection")
    small = RunRows(
        run.run,
        lambda table: rows | {"t99": rows["t100"]} if table == "detection" else run.rows(table),
    )
    drawn = [
        [shape.label.partition(":")[0] for shape in plot_detection(each).panels[0].shapes]
        for each in (run, small)
    ]
    assert [label for label in drawn[0] if label not in drawn[1]] == ["99% of the nodes"]


def test_detection_plot_omits_crashes_that_no_node_was_expected_to_detect(
    make_run: MakeRun,
) -> None:
    run = make_run()
    rows = run.rows("detection")
    rows["audience"][0] = 0
    assert "1 crash event;" in plot_detection(run).caption
    rows["audience"][1] = 0
    assert not plot_detection(run).panels


def test_alive_plot_shows_running_and_considered_alive_nodes(make_run: MakeRun) -> None:
    (panel,) = plot_alive(make_run()).panels
    drawn = {shape.label: {*shape.y.ravel().tolist()} for shape in panel.shapes}
    assert drawn["considered alive: median"] == {38.0}
    assert drawn["running and not paused"] == {40.0}
    assert drawn["considered alive: range"] == {36.0, 40.0}


def test_lag_map_labels_the_nodes_that_lag_most(make_run: MakeRun) -> None:
    # Node 39 of 40 lags 3.9 s all the time, node 38 lags 3.8 s.
    (panel,) = plot_lag_by_node(make_run()).panels
    assert panel.y.names
    # There is no room for the next.
    assert panel.y.names[6.5] == "node-39" and 7.5 not in panel.y.names
    assert not plot_lag_by_node(make_run(nodes=20)).panels[0].y.names


def test_fault_plots_apply_only_to_runs_with_faults_or_detection(
    with_faults: Callable[..., RunRows],
) -> None:
    calm = with_faults()
    nothing = {name: values[:0] for name, values in calm.rows("belief").items()}
    silent = RunRows(calm.run, lambda name: nothing if name == "belief" else calm.rows(name))
    conditions = {
        plot.name: plot.applies_to for plot in PLOTS if plot.name in ("alive", "detection")
    }
    assert {name: applies([silent]) for name, applies in conditions.items()} == {
        "alive": False,
        "detection": False,
    }
    assert {name: applies([calm]) for name, applies in conditions.items()} == {
        "alive": True,
        "detection": False,
    }
    assert {
        name: applies([with_faults(("crash", 1, 2))]) for name, applies in conditions.items()
    } == {
        "alive": True,
        "detection": True,
    }
