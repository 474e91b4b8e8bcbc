"""The table, the frontier and the messages that a search makes of its trials."""

from math import inf

import pytest

from priomon_sim.tune.report import TuningResult
from priomon_sim.tune.search import Trial, load_problem

GOALS = ["lag_p99 <= 2 s", "coverage_at_the_end >= 50%"]


@pytest.fixture
def result_of(small):
    """Return a function that ranks (lag, coverage, cost) trials. The first is the original."""

    def make(*trials, goals=GOALS):
        problem = load_problem(small, [], goals, "bytes", [], range(3, 6))
        made = []
        for number, (lag, coverage, cost) in enumerate(trials):
            candidate = tuple(
                (name, number + 1 if name == "fanout" else value)
                for name, value in problem.space.candidate()
            )
            by_goal = [(lag, max(0, lag / 2 - 1)), (coverage, max(0, 1 - coverage / 0.5))]
            worst, misses = zip(*(by_goal[GOALS.index(goal)] for goal in goals), strict=True)
            made.append(Trial(number, candidate, 3, worst, misses, cost))
        return TuningResult(problem, sorted(made, key=lambda trial: trial.rank), "tune\nit")

    return make


TRIALS = [(3, 1, 250), (1, 1, 300), (1.5, 0.8, 200), (1.7, 1, 200), (0.5, 0.4, 10), (4, 0.9, 100)]


@pytest.mark.parametrize(("goals", "numbers"), [(GOALS, [1, 2, 5]), (GOALS[::-1], [4, 3])])
def test_frontier_has_the_trials_that_no_other_beats_and_that_meet_the_other_goals(
    result_of, goals, numbers
):
    frontier = result_of(*TRIALS, (inf, 1, 1), goals=goals).frontier()
    assert [trial.number for trial in frontier] == numbers


def test_table_lists_the_frontier_and_the_original_and_marks_missed_goals(result_of):
    findings = result_of(*TRIALS).findings(7, [])
    (table,) = findings.sections
    assert [[row[0], *row[-4:]] for row in table.rows] == [
        ["", "1", "1", "300", "3"],
        ["chosen", "1.5", "0.8", "200", "3"],
        ["", "4 missed", "0.9", "100", "3"],
        ["yours", "3 missed", "1", "250", "3"],
    ]
    assert len(table.headings) == len(table.rows[0])
    chosen, detection, counts, for_cluster, for_machines = findings.sentences
    assert "small-cluster.yaml" in for_cluster
    assert for_machines.startswith("Change these on each machine")
    assert "fanout=3" in chosen and counts == "6 trials, 7 new runs"
    assert "--set detection.detector=swim" in detection
    assert [trial["chosen"] for trial in findings.document["frontier"]] == [False, True, False]


def test_missed_goal_is_stated_with_its_distance(result_of):
    result = result_of((3, 1, 250), (inf, 1, 1))
    assert result.describe_misses().splitlines()[1:-1] == ["  lag_p99 <= 2 s: it was 3 s, 50% off"]
    assert [row[0] for row in result.findings(0, []).sections[0].rows] == ["best"]


def test_files_say_what_was_achieved_and_the_plot_shows_frontier_and_goal(
    result_of, tmp_path, monkeypatch
):
    charts = []
    monkeypatch.setattr(
        "priomon_sim.tune.report.save_chart", lambda chart, stem: charts.append(chart) or []
    )
    for file in result_of(*TRIALS).write(tmp_path):
        command, goals, worst, median = file.read_text().splitlines()[:4]
        assert (command, goals[-18:]) == ("# Written by: tune it", "with seeds 3 to 5.")
        assert "lag_p99 1.5 s" in worst and "200 B/s" in median
    shapes = {shape.label: shape for shape in charts[0].panels[0].shapes}
    assert [shapes[label].x.flat[0] for label in ("chosen", "your scenario")] == [1.5, 3]
    assert (shapes["frontier"].x.tolist(), shapes["frontier"].y.tolist()) == (
        [1, 1.5, 4],
        [300, 200, 100],
    )
    goal = shapes[f"goal: {GOALS[0]}"]
    assert (goal.x.tolist(), goal.y.tolist()) == ([2, 2], [-inf, inf])
    assert (tmp_path / "plots").is_dir()
