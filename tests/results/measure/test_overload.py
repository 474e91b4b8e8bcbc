"""Tests that a live run on an overloaded host is inconclusive."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.runs import Comparison
from priomon_results.overview.run import sentences
from tests.support.comparisons import compare_summaries


@pytest.mark.parametrize(
    ("share", "longest", "overloaded"), [(0.01, 0.1, False), (0.2, 0.1, True), (0.01, 0.9, True)]
)
def test_overloaded_host_makes_a_live_versus_simulated_comparison_inconclusive(
    make_run, share, longest, overloaded
):
    simulated = make_run().run
    timers = {"late_after_seconds": 0.02, "late_share": share, "longest_delay_seconds": longest}
    live = replace(simulated, mode="live", summary={**simulated.summary, "timers": timers})
    found = Comparison(
        ("simulated", "live"),
        (Path(), Path()),
        ([simulated], [live]),
        compare_summaries([simulated.summary], [live.summary]),
        (),
    )
    assert (
        found.verdict.startswith(
            "inconclusive: the host was overloaded during the live run (seed 1)"
        )
        is overloaded
    )
    assert (found.findings().document["inconclusive"] is not None) is overloaded
    assert ("inconclusive" in " ".join(sentences(live))) is overloaded


@pytest.mark.parametrize(
    ("count", "is_reported"),
    [({"skipped_snapshots": 2}, True), ({"skipped_snapshots": 0}, False), ({}, False)],
    ids=["some", "none", "stored by an earlier release"],
)
def test_report_mentions_skipped_snapshots(make_run, count, is_reported):
    run = make_run().run
    timers = {"late_after_seconds": 0.02, "late_share": 0.01, "longest_delay_seconds": 0.2, **count}
    text = " ".join(sentences(replace(run, mode="live", summary={**run.summary, "timers": timers})))
    assert ("skipped" in text) is is_reported
    assert ("skipped 2 of their snapshots" in text) is is_reported


@pytest.mark.parametrize(("seconds", "is_named"), [(0.026, True), (0.04, False), (0.0001, False)])
def test_short_waits_are_named_only_where_they_can_explain_a_time(make_run, seconds, is_named):
    run = make_run().run

    def with_latency(mode, p50, **more):
        delivery = run.summary["delivery"] | {"p50": p50}
        return [replace(run, mode=mode, summary={**run.summary, "delivery": delivery, **more})]

    groups = with_latency("sim", 0.001), with_latency("live", seconds, processing_seconds=0.01)
    found = Comparison(("", ""), (Path(), Path()), groups, compare_groups(*groups), ())
    assert found.outside == ["latency p50"] and not found.inconclusive
    assert ("latency p50, so repeat the run with --slowdown 4" in found.verdict) is is_named

    timers = {"late_after_seconds": 0.02, "late_share": 0.2, "longest_delay_seconds": 0.1}
    groups[1][0].summary["timers"] = timers | {"suggested_slowdown": 6}
    assert re.findall(r"--slowdown (\d+)", found.verdict) == ["6"]
