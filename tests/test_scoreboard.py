"""`make scoreboard` finds what got worse, ignores noise, and says what it could not compare."""

import json
import shutil
from random import Random

import pytest
from click.testing import CliRunner

from benchmarks.scoreboard import __main__ as scoreboard
from benchmarks.scoreboard import builds, sweep
from benchmarks.scoreboard.builds import Build, Runs
from benchmarks.scoreboard.verdict import CRITERIA, FRESH_SEEDS, SCREENING_SEEDS, decide
from priomon_results.comparison import corrections
from priomon_results.comparison.trade import Side
from priomon_results.measure.purposes import PURPOSES_KEY
from priomon_results.store import Store
from priomon_results.sweep.store import Sweep
from priomon_sim.sweeps.plan import load_plan

CASES = {name: {} for name in "abcdefgh"}
TINY = {"description": "tiny", "nodes": 3, "duration": "8 s", "measure.after": "2 s"}
TRAFFIC = "bytes_per_node_per_second"
LAZY_FILTER = """
def skip_more(worth):
    return lambda self, position, held, now: (
        worth(self, position, held, now) and abs(position - held) >= 2
    )

Bounded.worth, Weighted.worth = skip_more(Bounded.worth), skip_more(Weighted.worth)
"""


def fake_build(version, change=lambda case, seed: {}, problems=()):
    """Return a function like `Build.run`. Its traffic has 3% noise, unless `change` replaces it."""
    source = Sweep(
        scenario="", scenario_hash="", code_version=version, units={}, parameters={}, machine={}
    )

    def run(cases, seeds):
        runs = {
            (case, seed): {TRAFFIC: Random(f"{version}{case}{seed}").gauss(100, 3)}
            | change(case, seed)
            for case in cases
            for seed in seeds
            if case not in problems
        }
        return Runs(Side(source, [*runs], [*runs.values()]), dict.fromkeys(problems, "it fails"))

    return run


def judge(new, old=None):
    old = old or fake_build("0.1.0")
    verdict = decide(CASES, lambda cases, seeds: (old(cases, seeds), new(cases, seeds)))
    return verdict.is_worse, verdict.findings().sentences


def test_loss_is_named_beside_gains():
    is_worse, sentences = judge(
        fake_build("0.2.0", lambda case, _: {TRAFFIC: 115 if case == "c" else 50})
    )
    assert is_worse
    assert sentences[-2:] == ["Better: traffic (a, b, d, e, f, g, h).", "Worse: traffic (c)."]


def test_change_in_traffic_is_split_by_purpose_with_the_seeds_that_decided():
    def sending(acks):
        def change(case, seed):
            sent = acks * (1 if seed in FRESH_SEEDS else 2) if case == "c" else 10
            split = {"updates": {"bytes_per_second": 90}, "acks": {"bytes_per_second": sent}}
            return {TRAFFIC: 90 + sent, PURPOSES_KEY: split}

        return change

    _, sentences = judge(fake_build("0.2.0", sending(30)), fake_build("0.1.0", sending(10)))
    assert sentences[:2] == ["c: Mean traffic changed by +20 B/s: acks +20.", "Compared 8 cases."]


@pytest.mark.parametrize(
    "change",
    [
        lambda case, seed: {},
        lambda case, seed: {TRAFFIC: 150} if seed in SCREENING_SEEDS else {},
        lambda case, seed: {TRAFFIC: 150 if seed in SCREENING_SEEDS else 102},
    ],
    ids=["noise", "bad luck in the screening", "too small to matter"],
)
def test_only_fresh_seeds_decide(change):
    assert not set(SCREENING_SEEDS) & set(FRESH_SEEDS)
    assert not judge(fake_build("0.2.0", change))[0]


def crashes(seconds, never=0):
    times = dict.fromkeys(["mean", "p50", "max"], seconds)
    detection = {"crashes": 2, "seconds": {"t100": times}, "never": {"t100": never}}
    return lambda case, seed: {"detection": detection} if case == "a" else {}


def test_crash_that_is_no_longer_detected_is_worse():
    _, sentences = judge(fake_build("0.2.0", crashes(7, never=1)), fake_build("0.1.0", crashes(7)))
    assert sentences[-1] == "Worse: last crash (a)."


def test_measure_that_only_one_build_has_is_listed():
    _, sentences = judge(fake_build("0.2.0"), fake_build("0.1.0", crashes(7)))
    assert sentences[0].startswith("Not compared: mean crash (a), last crash (a). Only one side")


@pytest.mark.parametrize(("release", "is_worse"), [("0.2.0", False), ("0.1.0", True)])
def test_measure_that_was_corrected_between_the_builds_is_not_worse(monkeypatch, release, is_worse):
    correction = corrections.Correction(release, "it was too low", bool, ["all hold it dead"])
    monkeypatch.setattr(corrections, "CORRECTIONS", [correction])
    found, sentences = judge(fake_build("0.2.0", crashes(14)), fake_build("0.1.0", crashes(7)))
    assert found == is_worse
    note = "Not compared: mean crash (a), last crash (a). Before 0.2.0, it was too low."
    assert (note in sentences) != is_worse


def test_case_is_left_out_if_the_baseline_cannot_run_it_and_worse_if_only_the_new_build_cannot():
    old = fake_build("0.1.0", problems="a")
    is_worse, sentences = judge(fake_build("0.2.0", problems="a"), old)
    assert not is_worse
    assert sentences[:2] == ["Not compared: a: it fails", "Compared 7 cases."]
    is_worse, sentences = judge(fake_build("0.2.0", problems="b"), old)
    assert is_worse
    assert sentences[-1] == "Worse: broken (b)."


def test_cases_are_a_valid_sweep_with_distinct_names():
    assert len(load_plan(scoreboard.BOARD).points) == len(scoreboard.choose_cases([]))
    assert [*scoreboard.choose_cases(["star,lan"])] == ["lan", "star"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [(["moon"], "no case moon; the cases are: three"), (["--against", "a b"], "no commit a b")],
)
def test_mistake_is_not_reported_as_worse(arguments, message):
    result = CliRunner().invoke(scoreboard.main, arguments)
    assert (result.exit_code, message in result.output) == (2, True)


def test_run_is_computed_once_beside_any_other_cases(tmp_path):
    database = tmp_path / "runs.db"
    other = TINY | {"description": "other", "network.loss": "5%"}
    future = TINY | {"description": "future", "teleport": True}
    stored = []
    for cases in ({"tiny": TINY}, {"future": future, "other": other, "tiny": TINY}):
        refused = sweep.run_cases(str(scoreboard.BOARD), cases, [1, 2], str(database), 1)
        with Store(database, readonly=True) as store:
            stored.append(store.query("SELECT wall_seconds, summary FROM point ORDER BY id"))
    assert (len(stored[1]), stored[1][:1]) == (2, stored[0])
    assert [*refused] == ["future"]
    assert "teleport" in refused["future"]
    summary = json.loads(stored[0][0][1])
    assert all(each.measure.reading(summary) != "not stored" for each in CRITERIA)


@pytest.mark.verify
def test_build_runs_its_own_sources_and_shares_runs_only_with_equal_ones(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))

    def run(name):
        build = Build(None, tmp_path / name, scoreboard.BOARD, 1)
        return build.run({"tiny": TINY}, range(5, 7)).side

    first, again = run("first"), run("again")
    assert first.keys == [("tiny", 0), ("tiny", 1)]
    assert first.summaries == again.summaries  # including their wall times
    monkeypatch.setattr(builds, "ROOT", tmp_path / "first")
    with (tmp_path / "first/priomon_core/__init__.py").open("a") as file:
        file.write('__version__ = "99.0.0"\n')
    assert run("edited").source.code_version.startswith("99.0.0+")
    assert len([*tmp_path.glob("cache/priomon/scoreboard/*.db")]) == 2


@pytest.mark.verify
def test_filter_that_skips_too_much_is_worse(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    old = Build(None, tmp_path / "old", scoreboard.BOARD, 1)
    shutil.copytree(tmp_path / "old", tmp_path / "source")
    with (tmp_path / "source/priomon_core/filter.py").open("a") as file:
        file.write(LAZY_FILTER)
    monkeypatch.setattr(builds, "ROOT", tmp_path / "source")
    new = Build(None, tmp_path / "new", scoreboard.BOARD, 1)
    cases = {"tiny": TINY | {"duration": "60 s"}}
    verdict = decide(cases, lambda cases, seeds: (old.run(cases, seeds), new.run(cases, seeds)))
    assert "accuracy (tiny)" in verdict.findings().sentences[-1]
    assert verdict.is_worse
