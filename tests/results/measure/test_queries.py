"""Tests the rows, the summary and the plot of quorum reads."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from priomon_results.measure.queries import Query, summarise_queries
from priomon_results.plots.distribution import plot_queries
from priomon_results.schema import RunRows

SECOND = 1_000_000_000
ANSWERED = Query(2 * SECOND, 1, 3, "from(3)", True, False, SECOND // 4, 6, 3 * SECOND, 2)
PARTIAL = Query(3 * SECOND, 2, 3, "from(3)", False, True, 2 * SECOND, 10, SECOND, 0)
UNANSWERED = Query(4 * SECOND, 2, 3, "from(3)", False, False, None, 0, None, None)


def test_query_row_has_seconds_and_none_for_missing_values() -> None:
    assert ANSWERED.row() == (2.0, 1, 3, "from(3)", 1, 0, 0.25, 6, 3.0, 2)
    assert UNANSWERED.row() == (4.0, 2, 3, "from(3)", 0, 0, None, 0, None, None)


def test_summary_is_none_without_queries() -> None:
    assert summarise_queries([]) is None


def test_unanswered_query_counts_but_has_no_latency() -> None:
    summary: Any = summarise_queries([ANSWERED, PARTIAL, UNANSWERED, UNANSWERED])
    assert (
        summary["count"],
        summary["success"],
        summary["partial"],
        summary["messages_per_query"],
    ) == (4, 0.25, 0.25, 4)
    assert summary["latency_seconds"] == {"p50": 1.125, "p99": 1.9825, "max": 2.0}
    assert summary["age_seconds"]["max"] == 3.0 and summary["versions_behind"]["max"] == 2
    only: Any = summarise_queries([UNANSWERED])
    assert only["latency_seconds"] == {"p50": None, "p99": None, "max": None}


def test_warmup_queries_are_excluded() -> None:
    assert summarise_queries([ANSWERED, PARTIAL, UNANSWERED], 3 * SECOND) == summarise_queries(
        [PARTIAL, UNANSWERED]
    )
    assert summarise_queries([ANSWERED], 3 * SECOND) is None


def test_query_plot_shows_fractions_of_all_reads_including_unanswered_ones(
    make_run: Callable[..., RunRows],
) -> None:
    panels = plot_queries({"fake": [make_run(nodes=10)]}).panels
    assert [panel.x.label for panel in panels] == [
        "latency (s)",
        "messages per read",
        "age of the answer (s)",
    ]
    # One of the reads had no answer.
    assert [panel.shapes[0].y.max() for panel in panels] == [49 / 50, 1, 49 / 50]
    assert panels[0].shapes[0].label == "fake: 88% of 50 reads succeeded"
