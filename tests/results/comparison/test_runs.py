"""Tests how groups of runs are chosen, compared and plotted."""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from priomon_results.comparison.agreement import ComparisonRow, compare_groups
from priomon_results.comparison.groups import (
    CompareError,
    check_comparable,
    group_chosen_runs,
    label_groups,
    latest_group,
    select_groups,
)
from priomon_results.comparison.runs import Comparison
from priomon_results.measure.built_in import COLD_START_ENTRIES, COMMON_ENTRIES, DETECTION_ENTRIES
from priomon_results.measure.catalog import measures_in
from priomon_results.measure.entry import Tolerance
from priomon_results.plots.chart import Chart
from priomon_results.plots.colours import PRIORITY_COLOURS
from priomon_results.plots.delivery import plot_priorities
from priomon_results.plots.run import OVERLAYS, draw_comparison
from priomon_results.schema import Run, RunRows
from priomon_results.stats.significance import SIGNIFICANCE_LEVEL, welch_p_value
from tests.support.comparisons import compare_summaries

MakeRun = Callable[..., RunRows]
Groups = Mapping[str, Sequence[RunRows]]
MEASURES = measures_in([*COLD_START_ENTRIES, *COMMON_ENTRIES])
BANDED = {
    name: draw
    for name, draw in OVERLAYS.items()
    if name not in ("custom", "priorities", "reaction", "traffic_by_purpose", "values")
}
STORES = ("a.db", "b.db")


@pytest.fixture
def base_run(make_run: MakeRun) -> Run:
    """Return a complete simulated run from which the tests derive others."""
    return make_run().run


def summaries(base_run: Run, key: str, *values: Any) -> list[dict[str, Any]]:
    return [{**base_run.summary, key: value} for value in values]


def row(rows: list[ComparisonRow], name: str) -> ComparisonRow:
    (found,) = [row for row in rows if row.measure.name == name]
    return found


@pytest.mark.parametrize(
    ("tolerance", "a", "b", "accepted"),
    [
        (Tolerance(0.05), 100, 105, True),
        (Tolerance(0.05), 100, 95, True),
        (Tolerance(0.05), 100, 105.1, False),
        (Tolerance(0.05), 100, 94.9, False),
        (Tolerance(1, "round"), 4, 5, True),
        (Tolerance(1, "round"), 4, 2.9, False),
        (Tolerance(0.25, min_seconds=0.1), 0.02, 0.11, True),
        (Tolerance(0.25, min_seconds=0.1), 0.02, 0.13, False),
        (Tolerance(0.15, late_seconds=0.015), 0.02, 0.03, True),
        (Tolerance(0.15, late_seconds=0.015), 0.02, 0.01, False),
        (Tolerance(0.15), 0, 0, True),
        (Tolerance(0.15), 0, 1e-9, False),
        (Tolerance(1, "round"), math.inf, math.inf, True),
        (Tolerance(1, "round"), 4, math.inf, False),
        (Tolerance(0.15), math.inf, 4, False),
    ],
)
def test_tolerance_accepts_only_close_values(
    tolerance: Tolerance, a: float, b: float, accepted: bool
) -> None:
    assert tolerance.accepts(a, b) is accepted


def test_tolerances_have_their_documented_values() -> None:
    held = {measure.name: str(measure.tolerance) for measure in MEASURES if measure.tolerance}
    assert held == {
        "convergence": "1 round",
        "bytes per node": "5%",
        "lag p99": "15%",
    }


def test_difference_of_medians_is_relative_to_group_a(base_run: Run) -> None:
    key = "bytes_per_node_per_second"
    found = row(
        compare_summaries(
            summaries(base_run, key, 90, 100, 500), summaries(base_run, key, 104, 104)
        ),
        "bytes per node",
    )
    assert (found.a.low, found.a.median, found.a.high) == (95, 100, 300)
    assert found.b.median == 104
    assert found.difference == pytest.approx(0.04)
    assert found.inside is True
    assert (
        row(
            compare_summaries(summaries(base_run, key, 104), summaries(base_run, key, 90)),
            "bytes per node",
        ).inside
        is False
    )


def test_difference_within_the_variation_between_seeds_is_inconclusive(base_run: Run) -> None:
    """The medians differ by about 10%, which is twice the tolerance."""
    key = "bytes_per_node_per_second"
    for ours, theirs, inside, needed in (
        ((80, 100, 120), (90, 110, 130), None, 64),
        ((99, 100, 101), (109, 110, 111), False, None),
        ((100,), (110,), False, None),
        ((100, 100), (110, 110), False, None),
        ((100, 101), (60, 180), None, 150),
        ((99, 100, 101), (99, 99, 102), True, None),
    ):
        found = row(
            compare_summaries(summaries(base_run, key, *ours), summaries(base_run, key, *theirs)),
            "bytes per node",
        )
        assert (found.inside, found.seeds_needed) == (inside, needed)
        assert (found.p_value is None) == (len(ours) == 1)


def test_suggested_seed_count_gives_about_80_percent_power(base_run: Run) -> None:
    key, random = "bytes_per_node_per_second", np.random.default_rng(1)
    needed = row(
        compare_summaries(summaries(base_run, key, 90, 110), summaries(base_run, key, 110, 130)),
        "bytes per node",
    ).seeds_needed
    assert needed is not None
    significant = 0
    for _ in range(200):
        a, b = (random.normal(mean, math.sqrt(200), needed).tolist() for mean in (100, 120))
        significant += welch_p_value(a, b) <= SIGNIFICANCE_LEVEL
    assert 0.7 < significant / 200 < 0.95


def test_convergence_times_match_within_one_round_or_if_neither_run_converged(
    base_run: Run,
) -> None:
    def verdict(a: float | None, b: float | None) -> tuple[float | None, bool | None]:
        found = row(
            compare_summaries(
                summaries(base_run, "convergence_rounds", a),
                summaries(base_run, "convergence_rounds", b),
            ),
            "convergence",
        )
        return found.difference, found.inside

    assert verdict(4.0, 5.0) == (0.25, True)
    assert verdict(4.0, 5.5) == (0.375, False)
    assert verdict(4.0, None) == (None, False)
    assert verdict(None, None) == (0.0, True)


def test_measures_without_a_tolerance_have_no_verdict(base_run: Run) -> None:
    found = row(
        compare_summaries(
            summaries(base_run, "redundancy", 1.0), summaries(base_run, "redundancy", 9.0)
        ),
        "redundancy",
    )
    assert (found.difference, found.inside) == (8.0, None)


def test_derived_measures_are_compared(base_run: Run) -> None:
    rows = compare_summaries(
        [base_run.summary], summaries(base_run, "messages_per_node_per_second", 4.5)
    )
    size = row(rows, "bytes per message")
    assert (size.a.median, size.difference) == (1_000 / 2.25, -0.5)
    published = row(rows, "cpu: published")
    assert (published.a.median, published.measure.unit) == (10.0, "%")
    idle = summaries(base_run, "messages_per_node_per_second", 0)
    assert row(compare_summaries(idle, idle), "bytes per message").a.median == math.inf


def test_only_metrics_that_all_runs_have_are_compared(base_run: Run) -> None:
    other = summaries(base_run, "published", {"storage": 1, "cpu": 100, "temperature": 5})
    names = [row.measure.name for row in compare_summaries([base_run.summary], other)]
    assert names[-6:] == [
        f"{name}: {what}"
        for name in ("cpu", "storage")
        for what in ("published", "error p50", "error p99")
    ]


def test_detection_is_compared_where_all_runs_have_it(base_run: Run) -> None:
    times = {name: {"p50": 2.0} for name in ("suspected", "first", "t99", "t100")}
    never = times | {"t100": {"p50": None}, "t99": None}
    counts = {"healthy": 1, "starved subject": 4}
    found = {
        "crashes": 3,
        "unnoticed": 1,
        "never": dict.fromkeys(times, 1),
        "seconds": never,
        "false_suspicions": counts,
        "false_deaths": counts,
    }
    rows = compare_summaries(
        summaries(base_run, "detection", found),
        summaries(base_run, "detection", found | {"seconds": times}),
    )
    medians = {
        row.measure.name: (row.a.median, row.b.median)
        for row in rows
        if row.measure in measures_in(DETECTION_ENTRIES)
    }
    assert medians == {
        "crashes": (3, 3),
        "unnoticed crashes": (1, 1),
        "crash suspected": (2.0, 2.0),
        "first holds it dead": (2.0, 2.0),
        "99 % hold it dead": (math.inf, 2.0),
        "all hold it dead": (math.inf, 2.0),
        "false suspicions": (5.0, 5.0),
        "false suspicions, all healthy": (1.0, 1.0),
        "false deaths": (5.0, 5.0),
        "false deaths, all healthy": (1.0, 1.0),
    }
    # A run of an older release, and a run without failure detection.
    for other in ([base_run.summary], summaries(base_run, "detection", None)):
        names = [
            row.measure.name
            for row in compare_summaries(summaries(base_run, "detection", found), other)
        ]
        assert "false deaths" not in names


def ids(groups: tuple[list[Run], list[Run]]) -> tuple[list[int], list[int]]:
    return [run.id for run in groups[0]], [run.id for run in groups[1]]


def test_live_runs_are_compared_with_simulated_ones_of_their_scenario(base_run: Run) -> None:
    runs = [
        replace(base_run, id=1, mode="live"),
        replace(base_run, id=2, mode="live", seed=2),
        replace(base_run, id=3),
        replace(base_run, id=4, seed=2),
        replace(base_run, id=5, seed=3, status="interrupted"),
        replace(base_run, id=6, scenario="other", scenario_hash="other"),
    ]
    assert ids(select_groups(runs, "a.db")) == ([3, 4], [1, 2])
    assert ids(
        select_groups([*runs, replace(base_run, id=7, mode="live", code_version="0.2.0")], "a.db")
    ) == ([3, 4], [7])


def test_latest_two_groups_are_compared_without_live_runs(base_run: Run) -> None:
    runs = [
        replace(base_run, id=1, scenario_hash="x"),
        replace(base_run, id=2),
        replace(base_run, id=3, code_version="0.2.0"),
        replace(base_run, id=4, seed=2),
    ]
    assert ids(select_groups(runs, "a.db")) == ([3], [2, 4])
    assert ids(select_groups(runs[::-1], "a.db")) == ([3], [2, 4])
    assert [run.id for run in latest_group(runs, "a.db")] == [2, 4]


def test_selected_runs_must_be_complete_and_form_exactly_two_groups(base_run: Run) -> None:
    runs = [
        replace(base_run, id=1, scenario_hash="x"),
        replace(base_run, id=2),
        replace(base_run, id=3, code_version="0.2.0"),
    ]
    assert ids(group_chosen_runs(runs[:2], "a.db")) == ([1], [2])
    with pytest.raises(CompareError, match=r"form 3 groups .*run 1; .*run 2; .*run 3\)"):
        group_chosen_runs(runs, "a.db")
    with pytest.raises(CompareError, match=r"a\.db: run 9 is failed"):
        group_chosen_runs([*runs, replace(base_run, id=9, status="failed")], "a.db")


@pytest.mark.parametrize("find", [select_groups, group_chosen_runs, latest_group])
def test_a_store_without_complete_runs_has_nothing_to_compare(find: Callable[..., Any]) -> None:
    with pytest.raises(CompareError, match=r"a\.db: the store has no complete run"):
        find([], "a.db")


def test_seeds_of_one_scenario_are_one_group(base_run: Run) -> None:
    with pytest.raises(
        CompareError,
        match=r"only one group of complete runs \(fake, scuttlebutt, simulated, 0.1.0: runs 1, 2\)",
    ):
        select_groups([base_run, replace(base_run, id=2, seed=2)], "a.db")


def test_groups_with_different_size_or_duration_are_refused(base_run: Run) -> None:
    with pytest.raises(CompareError, match="number of nodes: 40 and 1,000"):
        check_comparable([base_run], [replace(base_run, nodes=1_000)])
    with pytest.raises(CompareError, match="duration: 30 s and 29 s"):
        check_comparable([base_run], [replace(base_run, virtual_seconds=29.0)])
    with pytest.raises(CompareError, match="duration"):
        check_comparable([base_run], [base_run, replace(base_run, virtual_seconds=60.0)])
    # A live run ends a moment late.
    check_comparable([base_run], [replace(base_run, virtual_seconds=30.4)])


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"mode": "live"}, ("simulated", "live")),
        ({"scenario": "wan", "scenario_hash": "w"}, ("fake", "wan")),
        ({"code_version": "0.2.0"}, ("0.1.0", "0.2.0")),
        ({"mode": "live", "code_version": "0.2.0"}, ("simulated, 0.1.0", "live, 0.2.0")),
        ({}, STORES),
        ({"scenario_hash": "0123456789ab"}, ("fake hash-o", "fake 012345")),
        ({"scenario_hash": "0", "strategy": "tree"}, ("scuttlebutt", "tree")),
        (
            {
                "scenario_hash": "0",
                "parameters": {"name": "fake", "nodes": 40, "seed": 5, "gossip": {"period": "2 s"}},
            },
            ("metrics.cpu.unit=%, gossip.period=1 s", "metrics.cpu.unit=None, gossip.period=2 s"),
        ),
    ],
)
def test_group_labels_name_what_differs_between_the_groups(
    base_run: Run, changes: dict[str, Any], expected: tuple[str, str]
) -> None:
    assert label_groups([base_run], [replace(base_run, **changes)], STORES) == expected


@pytest.fixture
def groups(make_run: MakeRun) -> Groups:
    """Return a group of three runs, and a group of two runs with twice the traffic."""
    return {
        "before": [make_run(seed=seed) for seed in (1, 2, 3)],
        "after": [
            make_run(seed=seed, scenario="after", bytes_per_second=2_000.0) for seed in (4, 5)
        ],
    }


@pytest.mark.parametrize("draw", [pytest.param(draw, id=name) for name, draw in BANDED.items()])
def test_every_comparison_plot_shows_both_groups_with_their_bands(
    groups: Groups, draw: Callable[[Groups], Chart]
) -> None:
    chart = draw(groups)
    for panel in chart.panels:
        before, after = (
            [shape for shape in panel.shapes if shape.label.startswith(label)] for label in groups
        )
        assert before[0].label.endswith(", 3 seeds") and after[0].label.endswith(", 2 seeds")
        assert (before[0].dash, after[0].dash) == ("", "6 3")
        areas = [shape for shape in panel.shapes if not shape.width]
        assert len([area for area in areas if not np.isinf(area.y).any()]) == 2  # or it is a fault
    assert "fake, after · 40 nodes · 5 seeds (1 to 5)" in chart.caption


@pytest.mark.parametrize("draw", [pytest.param(draw, id=name) for name, draw in BANDED.items()])
def test_comparison_plot_without_data_explains_why_it_is_empty(
    groups: Groups, draw: Callable[[Groups], Chart]
) -> None:
    full = groups["after"][0]
    empty = RunRows(
        full.run, lambda table, *_: {name: values[:0] for name, values in full.rows(table).items()}
    )
    chart = draw({label: [empty, empty] for label in groups})
    assert not chart.panels
    assert "stored" in chart.reason or "tracked" in chart.reason


@pytest.mark.verify
def test_draw_comparison_writes_svg_and_png_for_every_overlay(
    groups: Groups, tmp_path: Path
) -> None:
    paths = draw_comparison(groups, tmp_path / "a" / "b")
    assert [path.name for path in paths] == [
        f"{name}.{kind}" for name in OVERLAYS for kind in ("svg", "png")
    ]
    assert len({path.read_bytes() for path in paths}) == len(paths)


@pytest.mark.usefixtures("empty_pictures")
def test_draw_comparison_skips_overlays_that_do_not_apply(groups: Groups, tmp_path: Path) -> None:
    for run in chain(*groups.values()):
        run.run.summary["start"] = "known"  # type: ignore[index]
        run.run.summary["alarm_seconds"]["count"] = 0
    paths = draw_comparison(groups, tmp_path)
    assert {path.stem for path in paths} == OVERLAYS.keys() - {"coverage", "alarms"}


def with_traffic(run, number, traffic, mode="sim", seed=1, **more):
    summary = {**run.summary, "bytes_per_node_per_second": traffic, **more}
    return replace(run, id=number, mode=mode, seed=seed, summary=summary)


@pytest.mark.parametrize(
    ("traffic", "network", "inside"),
    [
        (94, None, False),
        (96, None, True),
        (209, None, True),
        (211, None, False),
        (219, "kernel", True),
        (221, "kernel", False),
    ],
)
def test_latest_live_run_is_judged_by_the_widened_range(base_run, traffic, network, inside):
    runs = [with_traffic(base_run, n, value, seed=n) for n, value in enumerate([100, 120, 200])]
    runs.append(with_traffic(base_run, 3, 9999, "live", network=network))
    runs.append(with_traffic(base_run, 4, traffic, "live", network=network))
    found = row(compare_groups(*select_groups(runs, "")), "bytes per node")
    assert (found.inside, found.intervals[0]) == (inside, (100, 200))
    assert found.cells()[4] == ("90 to 220" if network else "95 to 210")
    low, high = found.document()["accepted"]
    assert (low <= traffic <= high) is inside


@pytest.mark.parametrize(
    ("mode", "seeds", "accepted"),
    [
        ("sim", 1, "0 to 0.14 (25% or 0.1 s)"),
        ("live", 1, "0.03 to 0.055 (25% or +0.015 s)"),
        ("live", 2, "0.034 to 0.055"),
    ],
)
def test_only_simulations_may_differ_by_a_tenth_of_a_second(base_run, mode, seeds, accepted):
    def with_latency(seconds, mode):
        critical = {"by_priority": {"critical": {"count": 1000, "p50": seconds}}}
        return [with_traffic(base_run, 1, 100, mode, delivery=critical)]

    rows = compare_groups(with_latency(0.04, "sim") * seeds, with_latency(0.08, mode))
    found = row(rows, "critical latency p50")
    assert (found.cells()[4], found.inside) == (accepted, mode == "sim")


def test_tolerance_names_its_delay_last_because_that_adds_to_either_limit():
    tolerance = Tolerance(0.25, late_seconds=0.009, delay_seconds=0.006)
    assert str(tolerance) == "25% or +0.009 s, plus 0.006 s"
    assert [tolerance.widen(0, high)[1] for high in (0.02, 1)] == pytest.approx([0.035, 1.256])


def test_runs_on_emulated_and_kernel_networks_are_not_pooled(base_run):
    kernel = with_traffic(base_run, 3, 100, "live", seed=2, network="kernel")
    runs = [with_traffic(base_run, 1, 100), with_traffic(base_run, 2, 100, "live"), kernel]
    assert select_groups(runs, "")[1] == [kernel]


def test_table_leads_with_the_headlines_and_has_all_judged_measures(base_run):
    groups = [base_run], [base_run]
    comparison = Comparison(STORES, STORES, groups, compare_groups(*groups), ())
    (short,), (long,) = (comparison.findings(details).sections for details in (False, True))
    judged = [cells for cells in long.rows if cells[-1]]
    assert [cells[0] for cells in short.rows[:2]] == ["convergence time (s)", "delivery rate (%)"]
    assert [cells for cells in short.rows if cells[-1]] == judged
    assert len(short.rows) < len(long.rows)
    assert comparison.verdict.startswith(f"{len(judged)} of ")
    assert row(comparison.rows, "lag p50").inside is None


@pytest.mark.parametrize(("name", "slowest"), [("priorities", 7), ("reaction", 20)])
def test_priorities_have_a_colour_and_a_marker_and_the_second_group_is_dashed(
    groups, name, slowest
):
    (panel,) = OVERLAYS[name](groups).panels
    legend = {shape.label: shape for shape in panel.shapes if shape.label}
    assert legend["high"].marker != legend["low"].marker
    assert legend["low"].colour == PRIORITY_COLOURS["low"]
    assert legend["low"].x.max() == slowest
    lines = [each for each in panel.shapes if each.width and not each.label]
    assert [line.dash for line in lines] == ["", legend["after"].dash] * 2 != [""] * 4


def test_priorities_of_a_live_run_are_drawn_beside_its_simulation(make_run):
    (panel,) = plot_priorities([make_run(), make_run(mode="live")]).panels
    assert {"simulated", "live"} < {shape.label for shape in panel.shapes}


def test_alarm_curve_of_several_seeds_does_not_end_with_the_quickest(make_run):
    runs = [make_run(seed=seed) for seed in (1, 2, 3)]
    (panel,) = OVERLAYS["alarms"]({"simulated": runs}).panels
    (line,) = [shape for shape in panel.shapes if shape.label]
    assert line.y[-1] == pytest.approx(1)


def test_single_run_is_drawn_over_the_whole_range_of_the_other_group(make_run):
    runs = [make_run(seed=seed, bytes_per_second=1000.0 * seed) for seed in (1, 2, 3)]
    chart = OVERLAYS["traffic"]({"simulated": runs, "live": runs[:1]})
    (band,) = [shape for shape in chart.panels[0].shapes if not shape.width]
    (lowest,) = [shape for shape in chart.panels[0].shapes if shape.label == "live"]
    assert (band.y.min(), band.y.max()) == pytest.approx((min(lowest.y), 3 * max(lowest.y)), 0.01)
    assert "band: range" in chart.caption
