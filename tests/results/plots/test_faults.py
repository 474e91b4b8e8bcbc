"""Plots of runs with faults: curves are the stored times, marks are where the faults were."""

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
    """A function that makes a run with other faults: (kind, begin, end)."""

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
    """The spans and the times that are marked for runs, by kind."""
    panel = Panel()
    mark_faults(panel, runs)
    spans: dict[str, list[tuple[float, float]]] = {}
    for shape in panel.shapes:
        if not shape.width:
            spans.setdefault(shape.label, []).append((float(shape.x.min()), float(shape.x.max())))
    return spans, {shape.label: shape.x[:, 0].tolist() for shape in panel.shapes if shape.width}


def test_what_lasts_is_a_shade_without_overlaps_and_a_stop_is_a_line(
    with_faults: Callable[..., RunRows],
) -> None:
    cuts = [("partition", begin, end) for begin, end in ((5, 9), (5, 9), (8, 12), (20, NEVER))]
    spans, times = marked([with_faults(*cuts, ("crash", 3, 6), ("crash", 3, 7), ("leave", 4, 8))])
    assert spans == {"partition": [(5.0, 12.0), (20.0, 30.0)]}
    assert times == {"crash": [3.0], "leave": [4.0]}


def test_many_stops_are_dots_at_the_foot(with_faults: Callable[..., RunRows]) -> None:
    panel = Panel()
    mark_faults(
        panel, [with_faults(*(("crash", float(t), NEVER) for t in range(MAX_STOP_LINES + 1)))]
    )
    (dots,) = panel.shapes
    assert dots.x[:, 0].tolist() == list(range(MAX_STOP_LINES + 1))
    assert not dots.y.any()


def test_of_several_runs_only_faults_that_all_had_are_marked(
    with_faults: Callable[..., RunRows],
) -> None:
    runs = [with_faults(("crash", 3, NEVER), ("pause", seed, 9), seed=seed) for seed in (1, 2)]
    spans, times = marked(runs)
    assert (spans, times) == ({}, {"crash": [3.0]})


def test_detection_is_drawn_for_crashes_and_says_what_never_came(make_run: MakeRun) -> None:
    (panel,) = plot_detection(make_run()).panels
    curves = {shape.label: (shape.x.tolist(), shape.y.tolist()) for shape in panel.shapes}
    assert curves["first suspicion: median 1.75 s"] == (
        [0.0, 1.5, 1.5, 2.0, 2.0, 8.24],
        [0.0, 0.0, 0.5, 0.5, 1.0, 1.0],
    )
    assert curves["99 % of the nodes: no more than half"] == (
        [0.0, 7.0, 7.0, 8.24],
        [0.0, 0.0, 0.5, 0.5],
    )


def test_a_curve_of_99_percent_is_drawn_where_it_differs_from_all(make_run: MakeRun) -> None:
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
    assert [label for label in drawn[0] if label not in drawn[1]] == ["99 % of the nodes"]


def test_crashes_that_nobody_had_to_notice_are_left_out(make_run: MakeRun) -> None:
    run = make_run()
    rows = run.rows("detection")
    rows["audience"][0] = 0
    assert "1 crashes" in plot_detection(run).caption
    rows["audience"][1] = 0
    assert not plot_detection(run).panels


def test_the_living_are_drawn_beside_what_is_believed(make_run: MakeRun) -> None:
    (panel,) = plot_alive(make_run()).panels
    drawn = {shape.label: {*shape.y.ravel().tolist()} for shape in panel.shapes}
    assert drawn["believed: median of the nodes"] == {38.0}
    assert drawn["run and do not stand still"] == {40.0}
    assert drawn["believed: all nodes"] == {36.0, 40.0}


def test_those_left_behind_most_are_named(make_run: MakeRun) -> None:
    # Node 39 of 40 lags 3.9 s all the time, node 38 lags 3.8 s.
    (panel,) = plot_lag_by_node(make_run()).panels
    assert panel.y.names
    # There is no room for the next.
    assert panel.y.names[6.5] == "node-39" and 7.5 not in panel.y.names
    assert not plot_lag_by_node(make_run(nodes=20)).panels[0].y.names


def test_a_run_without_faults_and_detection_has_no_such_plots(
    with_faults: Callable[..., RunRows],
) -> None:
    calm = with_faults()
    nothing = {name: values[:0] for name, values in calm.rows("belief").items()}
    silent = RunRows(calm.run, lambda name: nothing if name == "belief" else calm.rows(name))
    worth = {plot.name: plot.applies_to for plot in PLOTS if plot.name in ("alive", "detection")}
    assert {name: of([silent]) for name, of in worth.items()} == {
        "alive": False,
        "detection": False,
    }
    assert {name: of([calm]) for name, of in worth.items()} == {"alive": True, "detection": False}
    assert {name: of([with_faults(("crash", 1, 2))]) for name, of in worth.items()} == {
        "alive": True,
        "detection": True,
    }
