"""Tests the report of a run, and the summary sentences and rows in it."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from html.parser import HTMLParser
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from priomon_results.comparison.verdict import judge_live_runs
from priomon_results.files import OutputError
from priomon_results.measure.catalog import common_entries
from priomon_results.overview.run import list_details
from priomon_results.overview.tables import overview_rows
from priomon_results.plots.run import PLOTS
from priomon_results.report import sentences, write_report
from priomon_results.schema import RunRows
from priomon_results.store import Store
from priomon_sim.invariants.check import CheckResult

MakeRun = Callable[..., RunRows]
COMMAND = "python -m priomon_sim scenarios/fake.yaml --seed 1"
VOID = {"meta", "img", "br", "link"}


class Page(HTMLParser):
    """A parsed page: its text, its tags and their nesting."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.tags: list[tuple[str, dict[str, str | None]]] = []
        self.open: list[str] = []
        self.text = ""
        self.feed(html)

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        self.tags.append((tag, dict(attributes)))
        if tag not in VOID:
            self.open.append(tag)

    def handle_endtag(self, tag: str) -> None:
        assert self.open.pop() == tag

    def handle_data(self, data: str) -> None:
        self.text += data


def write(tmp_path: Path, runs: list[int], pictures: Sequence[Path] = ()) -> Page:
    with Store(tmp_path / "fake.sqlite", readonly=True) as store:
        write_report(store, runs, tmp_path / "report.html", pictures=pictures, command=COMMAND)
    page = Page((tmp_path / "report.html").read_text(encoding="utf-8"))
    assert page.open == []
    return page


def test_report_is_self_contained_and_complete(make_run: MakeRun, tmp_path: Path) -> None:
    pictures = [tmp_path / f"{plot.name}.svg" for plot in PLOTS]
    for picture in pictures:
        picture.write_text(f"<svg role='img'><text>{picture.stem}</text></svg>")
    page = write(tmp_path, [make_run().run.id], pictures)
    addresses = [
        value or ""
        for _, attributes in page.tags
        for name, value in attributes.items()
        if name in ("src", "href", "srcset")
    ]
    assert addresses == ["data:,"]  # no icon, so that a browser asks for none
    assert [attributes["id"] for tag, attributes in page.tags if tag == "figure"] == [
        plot.name for plot in PLOTS
    ]
    assert all(plot.name in page.text for plot in PLOTS)
    assert "url(" not in page.text
    assert "@import" not in page.text
    for part in (
        "fake · 40 nodes · seed 1",
        "40 nodes replay 1 recorded machine",
        "0.4 s (p50), 2.5 s (p99), 9.75 s (max)",
        "4 s (t50), 6 s (t99), never (t100)",
        "100 of 1,000",
        "1 (p50), 4.5 (p99), 7.5 (max) %",
        "0.2 (p50), 0.9 (p99), 1.5 (max)",
        COMMAND,
        "hash-of-fake",
        "5eed",
        "two cores",
        "period: 1 s",
    ):
        assert part in page.text, part


def test_baseline_comparison_shows_lag_and_error_of_both_runs(
    make_run: MakeRun, tmp_path: Path
) -> None:
    page = write(tmp_path, [make_run().run.id])
    (section,) = re.findall(r"Comparison with the baseline(.*)More plots", page.text, re.DOTALL)
    for part in (
        "1 kB/s",
        "25 kB/s (25 times this run)",
        "0.2 s (p50), 1.5 s (p99), 3 s (max)",
        "0 (p50), 0.6 (p99), 1.25 (max)",
    ):
        assert part in section, part


def test_report_escapes_user_supplied_text(make_run: MakeRun, tmp_path: Path) -> None:
    evil = "<script>alert(1)</script>"
    fields: dict[str, Any] = {
        "scenario": evil,
        "notes": [evil],
        "machine": {evil: evil},
        "parameters": {"name": evil},
        "code_version": evil,
    }
    page = write(tmp_path, [make_run(**fields).run.id])
    assert "script" not in {tag for tag, _ in page.tags}
    assert page.text.count(evil) >= 6


def test_report_shows_commands_as_code(make_run: MakeRun, tmp_path: Path) -> None:
    page = write(tmp_path, [make_run(notes=["add `--set 'a=<b>'` or `c`"]).run.id])
    tags = [tag for tag, _ in page.tags]
    assert tags.count("code") >= 2 and "b" not in tags
    assert "--set 'a=<b>'" in page.text and "`" not in page.text


def test_an_interrupted_run_gets_a_report_that_says_so(
    make_header: Callable[..., Any], tmp_path: Path
) -> None:
    with (
        Store(tmp_path / "fake.sqlite") as store,
        pytest.raises(KeyboardInterrupt),
        store.begin(make_header()) as writer,
    ):
        writer.add(
            "sample",
            [
                (float(t), t / 100, 40, t * 900, t, t, t, t, None, None, None, None, None)
                for t in range(24)
            ],
        )
        raise KeyboardInterrupt
    page = write(tmp_path, [writer.run])
    assert (
        "40 nodes gossiped for 23 s with the scuttlebutt strategy (seed 1). The run is interrupted"
        in page.text
    )
    assert "All measures" not in page.text


def test_summary_sentences_reflect_the_results(make_run: MakeRun) -> None:
    run = make_run().run
    assert sentences(run) == [
        "40 nodes gossiped for 30 s with the scuttlebutt strategy (seed 1).",
        "Every node knew every other node after 14 s.",
        "90% of the nodes got an update, or a newer one, within 5 s.",
        "A node sent 1 kB/s on average (the busiest 3 kB/s), 25 times less than in baseline-demon.",
    ]
    worse = {
        **run.summary,
        "convergence_seconds": None,
        "coverage_final": 0.875,
        "saving_vs_baseline": {"scenario": "b", "bytes_ratio": 0.5},
    }
    text = sentences(replace(run, summary=worse))
    assert text[-1] == "The cluster did not converge: only 87.5% of the node pairs knew each other."
    assert text[-2].endswith("2 times more than in b.")


DETECTION = {
    "crashes": 5,
    "unnoticed": 1,
    "never": {"suspected": 0, "first": 1, "t99": 1, "t100": 1},
    "seconds": {
        "suspected": {"mean": 1.5, "p50": 1.25, "p99": 2.0, "max": 2.0},
        "first": {"mean": 4.5, "p50": 4.0, "p99": None, "max": 5.0},
        "t99": {"mean": 6.5, "p50": 6.25, "p99": None, "max": 7.0},
        "t100": None,
    },
    "false_suspicions": {"healthy": 0, "parted": 0},
    "false_deaths": {"healthy": 2, "starved subject": 1_000, "parted": 0},
}


def test_detection_appears_in_the_overview_and_the_measures(make_run: MakeRun) -> None:
    run = make_run().run
    with_detection = {**run.summary, "detection": DETECTION}
    found = {row.name: row for row in overview_rows(replace(run, summary=with_detection))}
    assert found["Detection time"].value == "6.25 s"
    shown = {entry.name: entry.format(with_detection) for entry in common_entries([with_detection])}
    assert (shown["crashes"], shown["unnoticed crashes"]) == ("5", "1")
    assert shown["first holds it dead"] == "4 s (p50), never (max)"
    assert shown["false suspicions"] == "0"
    assert shown["false deaths"] == "1,002 (2 healthy, 1,000 starved subject)"


def test_report_says_that_false_positives_are_counted_per_observer(make_run: MakeRun) -> None:
    with_detection = {
        **make_run().run.summary,
        "detection": DETECTION | {"accused": {"suspicion": 0, "death": 3}},
    }
    shown = {entry.name: entry.format(with_detection) for entry in common_entries([with_detection])}
    assert (
        shown["false deaths"]
        == "1,002 (2 healthy, 1,000 starved subject) about 3 nodes, counted at each observer"
    )


def test_detection_without_a_crash_has_no_times(make_run: MakeRun) -> None:
    run = make_run().run
    calm = DETECTION | {
        "crashes": 0,
        "seconds": dict.fromkeys(("suspected", "first", "t99")),
        "false_deaths": {"healthy": 0},
    }
    with_detection = {**run.summary, "detection": calm}
    assert "Detection time" not in {
        row.name for row in overview_rows(replace(run, summary=with_detection))
    }
    assert {entry.name: entry.format(with_detection) for entry in common_entries([with_detection])}[
        "99 % hold it dead"
    ] == "no changes"


def test_detection_entries_are_omitted_if_a_run_has_no_detection(make_run: MakeRun) -> None:
    summary = make_run().run.summary
    assert "false deaths" not in {
        entry.name for entry in common_entries([summary, {**summary, "detection": DETECTION}])
    }


def test_alarm_entries_are_omitted_without_alarms(make_run: MakeRun) -> None:
    summary = make_run().run.summary
    quiet = {
        **summary,
        "alarm_seconds": {
            "count": 0,
            "p50": None,
            "p99": None,
            "max": None,
            "in_time": None,
            "within": 5.0,
        },
    }
    assert "alarm" not in {entry.name for entry in common_entries([quiet])}
    both = {
        entry.name: (entry.format(summary), entry.format(quiet))
        for entry in common_entries([summary, quiet])
    }
    assert both["alarm"] == ("6 s (p50), 9 s (p99), 9.5 s (max)", "no changes")


def test_summary_includes_the_result_of_the_invariant_checks(make_run: MakeRun) -> None:
    run = make_run().run
    examined = {
        **run.summary,
        "examination": {"verdict": "VersionsGrow at 3 s: a version went back"},
    }
    assert "Checkers: VersionsGrow at 3 s: a version went back." in sentences(
        replace(run, summary=examined)
    )


@pytest.mark.parametrize(
    ("seconds", "ending"), [(3.6, "messages."), (None, "the run ended before it converged.")]
)
def test_checkers_give_no_second_time_of_agreement(make_run, seconds, ending):
    run = make_run().run
    examined = {**run.summary, "examination": CheckResult(None, seconds, 9700).to_dict()}
    (text,) = (each for each in sentences(replace(run, summary=examined)) if "Checkers" in each)
    assert text.startswith("Checkers: ok: 9,700 messages") and text.endswith(ending)


@pytest.mark.parametrize(
    ("finding", "overload", "inside", "opening"),
    [
        (None, None, True, "live and simulated agree; as compared"),
        (None, None, False, "live and simulated differ; as compared"),
        (None, "busy", True, "as compared"),
        ({"at": 3}, "busy", True, "failed, because an invariant was violated; as checked"),
    ],
)
def test_verdict_begins_with_the_gravest_outcome(finding, overload, inside, opening):
    run = SimpleNamespace(summary={"examination": {"finding": finding, "verdict": "as checked"}})
    comparison = SimpleNamespace(inconclusive=overload, inside=inside, verdict="as compared")
    assert str(judge_live_runs([run], comparison)) == opening


def test_a_report_that_cannot_be_written_leaves_nothing(make_run: MakeRun, tmp_path: Path) -> None:
    run = make_run().run.id
    (tmp_path / "taken").mkdir()
    (tmp_path / "taken" / "kept").touch()
    with Store(tmp_path / "fake.sqlite", readonly=True) as store:
        with pytest.raises(
            OutputError, match=r"taken: cannot write the file \(.*\); choose another path"
        ):
            write_report(store, [run], tmp_path / "taken", pictures=[], command=COMMAND)
        with pytest.raises(OutputError, match="No such file or directory"):
            write_report(
                store, [run], tmp_path / "missing" / "report.html", pictures=[], command=COMMAND
            )
    assert not list(tmp_path.glob(".*"))


@pytest.mark.parametrize(
    ("detection", "sentence"),
    [
        ({"false_deaths": {"healthy": 0}}, "No running, reachable node was declared dead."),
        ({"accused": {"death": 1}}, "1 running, reachable node was declared dead."),
        ({"accused": {"death": 50}}, "50 running, reachable nodes were declared dead."),
        ({}, "Running, reachable nodes were declared dead."),
    ],
)
def test_summary_always_mentions_false_deaths(make_run: MakeRun, detection, sentence) -> None:
    run = make_run().run
    summary = {**run.summary, "detection": DETECTION | detection}
    assert sentence in sentences(replace(run, summary=summary))


def test_footnotes_say_which_priorities_shared_datagrams(make_run: MakeRun) -> None:
    run = make_run(strategy="tree").run
    notes = " ".join(list_details(run))
    assert "40% of the low updates also carried a more urgent change" in notes
    run.summary["priorities"]["low"]["shared"] = 0
    assert "carried" not in " ".join(list_details(run))


@pytest.mark.parametrize(("traffic", "is_explained"), [(2_900, False), (3_100, True)])
def test_footnotes_explain_a_saving_below_one(make_run: MakeRun, traffic, is_explained) -> None:
    notes = " ".join(list_details(make_run(bytes_per_second=traffic).run))
    assert ("protocol's factor is below 1" in notes) is is_explained


CRASHES = {
    "crashes": 2,
    "unnoticed": 1,
    "never": {"first": 1, "t99": 1, "t100": 1},
    "seconds": {"t99": {"p50": 6.0}},
}


@pytest.mark.parametrize(
    ("changes", "name", "value", "meaning"),
    [
        ({}, "Convergence time", "14 s", "every node"),
        ({}, "Delivery rate", "90%", "or a newer one, in 5 s"),
        ({}, "Low reaction to a sample", "20 s", "from a sample"),
        ({}, "Traffic", "1 kB/s", "the busiest sent 3 kB/s"),
        ({}, "Traffic cut", "-", "not measured"),
        ({}, "Saving over baseline-demon", "25x", "lag is 1.5 s"),
        ({"queries": {"count": 1, "success": 0.5}}, "Query success", "50%", "1 quorum read "),
        (
            {
                "budget_used": {"max": 80.0},
                "budget_basis": {"start_bytes": 0, "seconds": 60, "needed_seconds": 60},
            },
            "Data budget used max",
            "80%",
            "in a month",
        ),
        (
            {"within_bound": {"share": 0.9, "by_metric": {"cpu": 0.7, "memory": 1.0}}},
            "Accuracy against the samples",
            "90%",
            "error bound",
        ),
        (
            {"detection": CRASHES | {"false_deaths": {"healthy": 0}}},
            "Detection time",
            "6 s",
            "1 of 2 crashes went unnoticed",
        ),
    ],
)
def test_overview_row_shows_its_measure(make_run: MakeRun, changes, name, value, meaning) -> None:
    run = make_run().run
    rows = {row.name: row for row in overview_rows(replace(run, summary=run.summary | changes))}
    assert rows[name].value == value and meaning in rows[name].meaning
