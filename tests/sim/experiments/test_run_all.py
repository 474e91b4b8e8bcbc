"""The stored results of complete, repeated, compared, interrupted and failed runs."""

from __future__ import annotations

import gc
import json
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from priomon_core.errors import SettingError
from priomon_results.store import Store
from priomon_sim.experiments import run_all as experiment
from priomon_sim.experiments.baselines import check_baseline, find_stored_run
from priomon_sim.experiments.outputs import write_scenario
from priomon_sim.experiments.run_all import run_all
from priomon_sim.host.provenance import code_version
from priomon_sim.runner.observers.basic import OnProbe
from priomon_sim.runner.simulate import InterruptedRunError, into, simulate
from priomon_sim.scenario.document import Scenario, load

pytestmark = pytest.mark.usefixtures("empty_pictures")

MakeScenario = Callable[..., Scenario]
Record = Callable[[str, float], None]


@pytest.fixture
def store(tmp_path: Path) -> Iterator[Store]:
    with Store(tmp_path / "it.db") as opened:
        yield opened


def ignore(now: int) -> None:
    """Discard a progress report."""


def fail_after(seconds: float, error: BaseException) -> Callable[[int], None]:
    """Return a progress callback that raises `error` at the first probe from `seconds` on."""

    def fail(now: int) -> None:
        if now >= seconds * 1e9:
            raise error

    return fail


def no_display(scenario: Scenario) -> AbstractContextManager[Callable[[int], None]]:
    return nullcontext(ignore)


def test_complete_run_stores_its_provenance_and_summary(
    scenario: MakeScenario, store: Store
) -> None:
    chosen = scenario()
    number, summary = simulate(chosen, into(store))
    run = store.run(number)
    assert run.status == "complete"
    assert (run.mode, run.scenario, run.scenario_hash) == ("sim", "small", chosen.hash)
    assert (run.seed, run.nodes) == (1, 8)
    assert run.parameters == json.loads(json.dumps(chosen.dump()))
    assert run.code_version == code_version()
    assert {"system", "processors", "python", "core"} <= run.machine.keys()
    assert {"numpy", "simpy", "networkx"} <= run.machine.keys()
    assert run.summary == summary
    assert run.trace_hash == summary["trace_hash"]
    assert run.virtual_seconds == summary["virtual_seconds"] == 6
    assert run.wall_seconds == summary["wall_seconds"] > 0


def test_run_with_explicit_value_series_replays_them_and_says_so(
    scenario: MakeScenario, store: Store
) -> None:
    measured = [np.full((5, 4), 40.0)] * 8
    number, summary = simulate(scenario("workload=none"), into(store), series=measured)
    assert "replay the values that real agents measured" in store.run(number).notes[0]
    # A constant value is published once.
    assert summary["published"] == dict.fromkeys(("cpu", "memory", "network", "storage"), 8)


def test_rerun_replaces_the_run_and_a_new_seed_adds_one(
    scenario: MakeScenario, store: Store
) -> None:
    first = simulate(scenario(), into(store))[1]
    again = simulate(scenario(), into(store))[1]
    assert first["trace_hash"] == again["trace_hash"]
    assert len(store.runs()) == 1
    other = simulate(scenario("seed=2"), into(store))[1]
    assert other["trace_hash"] != first["trace_hash"]
    assert [run.seed for run in store.runs()] == [1, 2]


def test_interrupted_run_keeps_its_rows_and_is_not_reused(
    scenario: MakeScenario, store: Store
) -> None:
    with pytest.raises(
        InterruptedRunError,
        match=r"small: interrupted at 3 s of 6 s; the partial results are in .*it\.db as run 1",
    ):
        simulate(scenario(), into(store), [OnProbe(fail_after(3, KeyboardInterrupt()))])
    (run,) = store.runs()
    assert run.status == "interrupted"
    assert run.summary["virtual_seconds"] == 3
    assert store.rows(run.id, "sample")["t"].tolist() == [1, 2, 3]
    assert len(store.rows(run.id, "node")["node"]) == 8
    assert find_stored_run(scenario(), store) is None


def test_interrupted_rerun_keeps_the_earlier_complete_run(
    scenario: MakeScenario, store: Store
) -> None:
    number, summary = simulate(scenario(), into(store))
    with pytest.raises(InterruptedRunError):
        simulate(scenario(), into(store), [OnProbe(fail_after(1, KeyboardInterrupt()))])
    assert [run.status for run in store.runs()] == ["complete", "interrupted"]
    assert find_stored_run(scenario(), store) == (number, summary)


def test_failed_run_is_marked_and_the_error_propagates(
    scenario: MakeScenario, store: Store
) -> None:
    with pytest.raises(ZeroDivisionError):
        simulate(scenario(), into(store), [OnProbe(fail_after(2, ZeroDivisionError()))])
    (run,) = store.runs()
    assert (run.status, run.virtual_seconds) == ("failed", 2)


def test_scenario_that_cannot_be_built_stores_nothing(scenario: MakeScenario, store: Store) -> None:
    with pytest.raises(SettingError):
        simulate(scenario("gossip.fanout=2", "topology={kind: star}"), into(store))
    assert store.runs() == []


def test_garbage_collector_is_enabled_again_after_any_run(
    scenario: MakeScenario, store: Store
) -> None:
    states: list[bool] = []
    simulate(scenario(), into(store), [OnProbe(lambda now: states.append(gc.isenabled()))])
    assert not any(states)
    assert gc.isenabled()
    with pytest.raises(ZeroDivisionError):
        simulate(scenario(), into(store), [OnProbe(fail_after(1, ZeroDivisionError()))])
    assert gc.isenabled()


def test_written_scenario_loads_back_unchanged(scenario: MakeScenario, tmp_path: Path) -> None:
    chosen = scenario("gossip.fanout=3", "network.loss=20%")
    write_scenario(chosen, tmp_path / "scenario.yaml")
    assert load(tmp_path / "scenario.yaml") == chosen


def test_run_can_be_repeated_from_its_results_folder(
    scenario: MakeScenario, record: Record, tmp_path: Path, small: Path
) -> None:
    record("mine.csv", 0.0)
    small.write_text(
        small.read_text().replace("{kind: synthetic}", "{kind: trace, path: mine.csv}")
    )
    for folder in ("out", "third"):
        (tmp_path / folder).mkdir()
    (first,) = run_all([scenario()], [], tmp_path / "out", no_display, [])
    record("mine.csv", 40.0)  # another recording under the same name
    (other,) = run_all([scenario()], [], tmp_path / "out", no_display, [])
    (tmp_path / "mine.csv").unlink()
    moved = (tmp_path / "out").rename(tmp_path / "elsewhere")
    (again,) = run_all([load(moved / "scenario.yaml")], [], tmp_path / "third", no_display, [])
    assert again["trace_hash"] == other["trace_hash"] != first["trace_hash"]


@pytest.mark.parametrize(
    "change", ["nodes=9", "duration=7 s", "network.loss=1%", "topology={kind: ring}", "seed=2"]
)
def test_baseline_with_different_conditions_is_refused(scenario: MakeScenario, change: str) -> None:
    section = change.split("=")[0].split(".")[0]
    message = f"--baseline small: its {section} differs from that of small"
    with pytest.raises(SettingError, match=message):
        check_baseline(scenario(), scenario(change))
    check_baseline(scenario(), scenario("gossip.strategy=demon", "filter=none"))


def test_baseline_needs_the_same_draw_of_faults(scenario: MakeScenario) -> None:
    crash = "faults=[{kind: crash, at: 2 s, nodes: 1}]"
    with pytest.raises(SettingError, match="its fault_seed differs"):
        check_baseline(scenario(crash), scenario(crash, "fault_seed=77"))
    check_baseline(scenario(crash, "seed=77"), scenario(crash, "seed=77", "fault_seed=77"))
    check_baseline(scenario(), scenario("fault_seed=77"))


def test_baseline_is_compared_and_reused_from_the_store(
    scenario: MakeScenario, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    reported: list[Any] = []
    monkeypatch.setattr(
        experiment,
        "write_outputs",
        lambda store, runs, *_: reported.append(list(runs)),
    )
    baseline = scenario("gossip.strategy=demon", "filter=none")
    for _ in range(2):
        (summary,) = run_all([scenario()], [baseline], tmp_path, no_display, ["it"])
    with Store(tmp_path / "small.db", readonly=True) as store:
        runs = {run.strategy: run for run in store.runs()}
        assert len(store.runs()) == 2
    saving = summary["saving_vs_baseline"]
    theirs = runs["demon"].summary["bytes_per_node_per_second"]
    assert saving["bytes_ratio"] == pytest.approx(theirs / summary["bytes_per_node_per_second"])
    assert saving["lag_seconds"] == runs["demon"].summary["lag_seconds"]
    assert reported[0] == [1, 2]
    assert reported[1] == [1, 3]  # the baseline was found in the store
    assert summary["database"] == str(tmp_path / "small.db")
    assert summary["report"] == str(tmp_path / "report.html")


def test_baseline_runs_again_after_its_recording_changes(
    record: Record, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(experiment, "write_outputs", lambda *arguments: None)
    (tmp_path / "results").mkdir()
    (tmp_path / "it.yaml").write_text(
        "nodes: 5\nduration: 6 s\ngossip: {strategy: scuttlebutt}\nworkload: {kind: trace, path: "
        "recording.csv}\n"
    )
    published = []
    for jump in (0, 40):
        record("recording.csv", jump)
        chosen = load(tmp_path / "it.yaml")
        baseline = load(tmp_path / "it.yaml", [("gossip.strategy", "rumor")])
        run_all([chosen], [baseline], tmp_path / "results", no_display, ["it"])
        # The saved scenario finds the copy of its recording.
        assert load(tmp_path / "results/scenario.yaml").hash == chosen.hash
        with Store(tmp_path / "results/it.db", readonly=True) as store:
            published.append([run.summary["published"]["cpu"] for run in store.runs()[-2:]])
    (calm, calm_baseline), (restless, restless_baseline) = published
    assert calm == calm_baseline < restless == restless_baseline


def test_run_all_writes_a_report_and_svg_plots(scenario: MakeScenario, tmp_path: Path) -> None:
    command = ["python", "-m", "priomon_sim", "my scenario.yaml"]
    run_all([scenario("seed=1"), scenario("seed=2")], [], tmp_path, no_display, command)
    report = (tmp_path / "report.html").read_text()
    assert "python -m priomon_sim &#39;my scenario.yaml&#39;" in report
    pictures = {path.suffix for path in (tmp_path / "plots").iterdir()}
    assert pictures == {".svg"}
