"""Groups are chosen as a reader expects, differences and verdicts are right, and overlays show both
groups.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from priomon_results.compare import (
    CompareError,
    ComparisonRow,
    check_comparable,
    compare_summaries,
    group_chosen_runs,
    label_groups,
    latest_group,
    select_groups,
)
from priomon_results.measure.catalog import (
    COLD_START_ENTRIES,
    COMMON_ENTRIES,
    DETECTION_ENTRIES,
    Tolerance,
    measures_in,
)
from priomon_results.plots.chart import Chart
from priomon_results.plots.run import OVERLAYS, draw_comparison
from priomon_results.schema import Run, RunRows

MakeRun = Callable[..., RunRows]
Groups = Mapping[str, Sequence[RunRows]]
MEASURES = measures_in([*COLD_START_ENTRIES, *COMMON_ENTRIES])
PLACES = ("a.db", "b.db")


@pytest.fixture
def one(make_run: MakeRun) -> Run:
    """A complete simulated run to make others of."""
    return make_run().run


def summaries(one: Run, key: str, *values: Any) -> list[dict[str, Any]]:
    return [{**one.summary, key: value} for value in values]


def row(rows: list[ComparisonRow], name: str) -> ComparisonRow:
    (found,) = [row for row in rows if row.measure.name == name]
    return found


@pytest.mark.parametrize(
    ("tolerance", "a", "b", "holds"),
    [
        (Tolerance(0.05), 100, 105, True),
        (Tolerance(0.05), 100, 95, True),
        (Tolerance(0.05), 100, 105.1, False),
        (Tolerance(0.05), 100, 94.9, False),
        (Tolerance(1, "round"), 4, 5, True),
        (Tolerance(1, "round"), 4, 2.9, False),
        (Tolerance(0.15), 0, 0, True),
        (Tolerance(0.15), 0, 1e-9, False),
        (Tolerance(1, "round"), math.inf, math.inf, True),
        (Tolerance(1, "round"), 4, math.inf, False),
        (Tolerance(0.15), math.inf, 4, False),
    ],
)
def test_tolerances(tolerance: Tolerance, a: float, b: float, holds: bool) -> None:
    assert tolerance.accepts(a, b) is holds


def test_the_tolerances_are_those_that_were_promised() -> None:
    held = {measure.name: str(measure.tolerance) for measure in MEASURES if measure.tolerance}
    assert held == {
        "convergence": "1 round",
        "bytes per node": "5%",
        "lag p50": "15%",
        "lag p99": "15%",
    }


def test_medians_are_compared_and_differences_are_of_the_first(one: Run) -> None:
    key = "bytes_per_node_per_second"
    found = row(
        compare_summaries(summaries(one, key, 90, 100, 500), summaries(one, key, 104, 104)),
        "bytes per node",
    )
    assert (found.a.low, found.a.median, found.a.high) == (95, 100, 300)
    assert found.b.median == 104
    assert found.difference == pytest.approx(0.04)
    assert found.inside is True
    assert (
        row(
            compare_summaries(summaries(one, key, 104), summaries(one, key, 90)), "bytes per node"
        ).inside
        is False
    )


def test_what_the_seeds_explain_is_no_difference(one: Run) -> None:
    """The medians of all are 10 % apart, twice the tolerance."""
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
            compare_summaries(summaries(one, key, *ours), summaries(one, key, *theirs)),
            "bytes per node",
        )
        assert (found.inside, found.seeds_needed) == (inside, needed)
        assert (found.p_value is None) == (len(ours) == 1)


def test_as_many_seeds_as_it_names_mostly_tell_a_difference(one: Run) -> None:
    key, random = "bytes_per_node_per_second", np.random.default_rng(1)
    needed = row(
        compare_summaries(summaries(one, key, 90, 110), summaries(one, key, 110, 130)),
        "bytes per node",
    ).seeds_needed
    assert needed is not None
    told = 0
    for _ in range(200):
        a, b = (random.normal(mean, math.sqrt(200), needed).tolist() for mean in (100, 120))
        told += (
            row(
                compare_summaries(summaries(one, key, *a), summaries(one, key, *b)),
                "bytes per node",
            ).inside
            is False
        )
    assert 0.7 < told / 200 < 0.95


def test_convergence_is_held_to_a_round_and_never_to_a_number(one: Run) -> None:
    def verdict(a: float | None, b: float | None) -> tuple[float | None, bool | None]:
        found = row(
            compare_summaries(
                summaries(one, "convergence_rounds", a), summaries(one, "convergence_rounds", b)
            ),
            "convergence",
        )
        return found.difference, found.inside

    assert verdict(4.0, 5.0) == (0.25, True)
    assert verdict(4.0, 5.5) == (0.375, False)
    assert verdict(4.0, None) == (None, False)
    assert verdict(None, None) == (0.0, True)


def test_measures_without_a_tolerance_have_no_verdict(one: Run) -> None:
    found = row(
        compare_summaries(summaries(one, "redundancy", 1.0), summaries(one, "redundancy", 9.0)),
        "redundancy",
    )
    assert (found.difference, found.inside) == (8.0, None)


def test_derived_measures(one: Run) -> None:
    rows = compare_summaries([one.summary], summaries(one, "messages_per_node_per_second", 4.5))
    size = row(rows, "bytes per message")
    assert (size.a.median, size.difference) == (1_000 / 2.25, -0.5)
    published = row(rows, "cpu: published")
    assert (published.a.median, published.measure.unit) == (10.0, "%")
    idle = summaries(one, "messages_per_node_per_second", 0)
    assert row(compare_summaries(idle, idle), "bytes per message").a.median == math.inf


def test_only_metrics_of_all_runs_are_compared(one: Run) -> None:
    other = summaries(one, "published", {"storage": 1, "cpu": 100, "temperature": 5})
    names = [row.measure.name for row in compare_summaries([one.summary], other)]
    assert names[-6:] == [
        f"{name}: {what}"
        for name in ("cpu", "storage")
        for what in ("published", "error p50", "error p99")
    ]


def test_detection_is_compared_where_all_runs_have_it(one: Run) -> None:
    times = {name: {"p50": 2.0} for name in ("suspected", "first", "t99", "t100")}
    never = times | {"t100": {"p50": None}, "t99": None}
    counts = {"healthy": 1, "starved subject": 4}
    found = {
        "crashes": 3,
        "unnoticed": 1,
        "seconds": never,
        "false_suspicions": counts,
        "false_deaths": counts,
    }
    rows = compare_summaries(
        summaries(one, "detection", found), summaries(one, "detection", found | {"seconds": times})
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
    # An older store, and nodes that judge nobody.
    for other in ([one.summary], summaries(one, "detection", None)):
        names = [
            row.measure.name for row in compare_summaries(summaries(one, "detection", found), other)
        ]
        assert "false deaths" not in names


def ids(groups: tuple[list[Run], list[Run]]) -> tuple[list[int], list[int]]:
    return [run.id for run in groups[0]], [run.id for run in groups[1]]


def test_live_runs_are_compared_with_simulated_ones_of_their_scenario(one: Run) -> None:
    runs = [
        replace(one, id=1, mode="live"),
        replace(one, id=2, mode="live", seed=2),
        replace(one, id=3),
        replace(one, id=4, seed=2),
        replace(one, id=5, seed=3, status="interrupted"),
        replace(one, id=6, scenario="other", scenario_hash="other"),
    ]
    assert ids(select_groups(runs, "a.db")) == ([3, 4], [1, 2])
    assert ids(
        select_groups([*runs, replace(one, id=7, mode="live", code_version="0.2.0")], "a.db")
    ) == ([3, 4], [7])


def test_else_the_last_two_scenarios_or_versions_are_compared(one: Run) -> None:
    runs = [
        replace(one, id=1, scenario_hash="x"),
        replace(one, id=2),
        replace(one, id=3, code_version="0.2.0"),
        replace(one, id=4, seed=2),
    ]
    assert ids(select_groups(runs, "a.db")) == ([3], [2, 4])
    assert ids(select_groups(runs[::-1], "a.db")) == ([3], [2, 4])
    assert [run.id for run in latest_group(runs, "a.db")] == [2, 4]


def test_chosen_runs_have_to_be_complete_and_of_two_groups(one: Run) -> None:
    runs = [
        replace(one, id=1, scenario_hash="x"),
        replace(one, id=2),
        replace(one, id=3, code_version="0.2.0"),
    ]
    assert ids(group_chosen_runs(runs[:2], "a.db")) == ([1], [2])
    with pytest.raises(CompareError, match=r"make 3 groups .*run 1; .*run 2; .*run 3\)"):
        group_chosen_runs(runs, "a.db")
    with pytest.raises(CompareError, match=r"a\.db: run 9 is failed"):
        group_chosen_runs([*runs, replace(one, id=9, status="failed")], "a.db")


@pytest.mark.parametrize("find", [select_groups, group_chosen_runs, latest_group])
def test_a_store_without_complete_runs_has_nothing_to_compare(find: Callable[..., Any]) -> None:
    with pytest.raises(CompareError, match=r"a\.db: it holds no complete run"):
        find([], "a.db")


def test_seeds_of_one_scenario_are_one_group(one: Run) -> None:
    with pytest.raises(
        CompareError,
        match=r"only one group of complete runs \(fake, scuttlebutt, simulated, 0\.1\.0: runs 1, 2\)",
    ):
        select_groups([one, replace(one, id=2, seed=2)], "a.db")


def test_groups_of_other_sizes_or_lengths_are_refused(one: Run) -> None:
    with pytest.raises(CompareError, match="number of nodes: 40 and 1,000"):
        check_comparable([one], [replace(one, nodes=1_000)])
    with pytest.raises(CompareError, match="duration: 30 s and 29 s"):
        check_comparable([one], [replace(one, virtual_seconds=29.0)])
    with pytest.raises(CompareError, match="duration"):
        check_comparable([one], [one, replace(one, virtual_seconds=60.0)])
    check_comparable([one], [replace(one, virtual_seconds=30.4)])  # a live run ends a moment late


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({"mode": "live"}, ("simulated", "live")),
        ({"scenario": "wan", "scenario_hash": "w"}, ("fake", "wan")),
        ({"code_version": "0.2.0"}, ("0.1.0", "0.2.0")),
        ({"mode": "live", "code_version": "0.2.0"}, ("simulated, 0.1.0", "live, 0.2.0")),
        ({}, PLACES),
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
def test_labels_say_what_differs(
    one: Run, changes: dict[str, Any], expected: tuple[str, str]
) -> None:
    assert label_groups([one], [replace(one, **changes)], PLACES) == expected


@pytest.fixture
def groups(make_run: MakeRun) -> Groups:
    """Three runs, and two of twice the traffic."""
    return {
        "before": [make_run(seed=seed) for seed in (1, 2, 3)],
        "after": [
            make_run(seed=seed, scenario="after", bytes_per_second=2_000.0) for seed in (4, 5)
        ],
    }


@pytest.mark.parametrize("draw", [pytest.param(draw, id=name) for name, draw in OVERLAYS.items()])
def test_every_overlay_shows_both_groups_with_their_bands(
    groups: Groups, draw: Callable[[Groups], Chart]
) -> None:
    chart = draw(groups)
    for panel in chart.panels:
        before, after = (
            [shape for shape in panel.shapes if shape.label.startswith(label)] for label in groups
        )
        assert before[0].label.endswith(", 3 seeds") and after[0].label.endswith(", 2 seeds")
        assert (before[0].dash, after[0].dash) == ("", "6 3")
        assert len([band for band in panel.shapes if not band.width]) == 2
    assert "fake, after · 40 nodes · 5 seeds (1 to 5)" in chart.caption


@pytest.mark.parametrize("draw", [pytest.param(draw, id=name) for name, draw in OVERLAYS.items()])
def test_an_overlay_without_rows_says_so(groups: Groups, draw: Callable[[Groups], Chart]) -> None:
    full = groups["after"][0]
    empty = RunRows(
        full.run, lambda table: {name: values[:0] for name, values in full.rows(table).items()}
    )
    chart = draw({label: [empty, empty] for label in groups})
    assert not chart.panels
    assert "stored" in chart.reason or "followed" in chart.reason


def test_every_overlay_has_its_files(groups: Groups, tmp_path: Path) -> None:
    paths = draw_comparison(groups, tmp_path / "a" / "b")
    assert [path.name for path in paths] == [
        f"{name}.{kind}" for name in OVERLAYS for kind in ("svg", "png")
    ]
    assert len({path.read_bytes() for path in paths}) == len(paths)


def test_what_did_not_happen_has_no_picture(groups: Groups, tmp_path: Path) -> None:
    for run in chain(*groups.values()):
        run.run.summary["start"] = "known"  # type: ignore[index]
        run.run.summary["alarm_seconds"]["count"] = 0
    paths = draw_comparison(groups, tmp_path)
    assert {path.stem for path in paths} == OVERLAYS.keys() - {"coverage", "alarms"}
