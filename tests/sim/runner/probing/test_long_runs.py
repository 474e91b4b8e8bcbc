"""Measuring a long run takes work in proportion to what happened, and changes no result."""

import tracemalloc
from contextlib import nullcontext
from unittest.mock import Mock
from weakref import WeakSet

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_core.metrics import CPU, STORAGE
from priomon_results.measure import observer, probe_batch
from priomon_results.measure.dissemination import DisseminationTracker
from priomon_results.measure.fleet import Fleet
from priomon_results.measure.holders import Holders
from priomon_results.measure.intervals import ClusterSnapshot, IntervalBuffer
from priomon_results.measure.staleness import Publications
from priomon_results.plots.chart import Axis, Chart, Panel, Shape
from priomon_results.plots.render import render_svg
from priomon_results.recording import Recorder
from priomon_results.store import Store
from priomon_sim.experiments import run_all as experiment
from priomon_sim.planning.notes import note_frequent_probes
from priomon_sim.runner.simulate import LEVELS, into, simulate
from tests.support.recordings import unpack

FAULTS = """faults=[
    {kind: crash, at: 3 s, nodes: 1, back_after: 4 s},
    {kind: partition, at: 9 s, nodes: 3, lasts: 12 s}
]"""


@pytest.mark.essential
@pytest.mark.parametrize(
    ("settings", "counts"),
    [([FAULTS, "duration=26 s"], (6, 260)), (["duration=3 s"], (2, 30))],
    ids=["faults", "calm"],  # without restarts, a snapshot shares the nodes' table of versions
)
def test_probes_are_measured_in_few_batches_with_the_same_results(
    scenario, tmp_path, monkeypatch, settings, counts
):
    chosen = scenario(*settings, "measure.every=200 ms", "detection.detector=swim")

    def run():
        batches = Mock(wraps=probe_batch.ProbeBatch)
        monkeypatch.setattr(observer, "ProbeBatch", batches)
        with Store(tmp_path / "run.db") as store:
            number, summary = simulate(chosen, into(store))
            tables = "sample", "node_sample", "metric_sample", "belief", "distribution"
            rows = [store.rows(number, table) for table in tables]
        return batches.call_count, [summary | {"wall_seconds": 0}, *rows]

    few, together = run()
    monkeypatch.setattr("priomon_results.measure.staleness.MIN_COUNTED_NODES", 2)
    np.testing.assert_equal(run(), (few, together))
    monkeypatch.setattr(probe_batch, "MAX_BATCH_PROBES", 1)
    many, singly = run()
    assert (few, many) == counts
    np.testing.assert_equal(together, singly)


@pytest.mark.essential
def test_batches_and_blocks_change_nothing_if_a_node_restarts_between_two_probes(monkeypatch):
    def run():
        restart = {"kind": "crash", "at": 21, "nodes": 1, "back_after": 1}
        settings = {"filter": "none", "faults": [restart], "measure": {"every": 4}}
        return sim.run(nodes=4, duration=40, **settings).summary | {"wall_seconds": 0}

    together = run()
    monkeypatch.setattr(probe_batch, "MAX_BATCH_PROBES", 1)
    monkeypatch.setattr("priomon_results.measure.every_update_once.BLOCK_VERSIONS", 7)
    assert run() == together


def test_measuring_after_a_crash_and_a_long_partition_does_not_copy_the_history():
    depth = 1_000_000
    numbers = np.arange(depth)
    times = np.broadcast_to(numbers * SECOND, (3, depth))
    changes = np.broadcast_to(np.column_stack([numbers, numbers // 1000 * 1000]), (3, depth, 2))
    history = Publications(np.full(3, depth - 1), times, changes, changes)
    versions = np.where(np.eye(3), depth - 1, 5)
    snapshot = ClusterSnapshot(depth * SECOND, versions, history, np.array([True, False, True]))
    probe = probe_batch.Probe(snapshot, np.zeros((3, 2)), None, False)
    buffer = IntervalBuffer(range(3), 3, SECOND)
    buffer.add(snapshot, None, [])

    tracemalloc.start()
    fleet = Fleet.without_groups(3, [CPU, STORAGE])
    measured = probe_batch.ProbeBatch([probe], fleet).staleness.combine(0, 1)
    Holders(buffer.take())
    _, peak_bytes = tracemalloc.get_traced_memory()
    tracemalloc.stop()

    assert peak_bytes < 2 * depth  # one node's times alone take 8 bytes per version
    assert [lag.maximum for lag in measured.lag_by_priority.values()] == [depth - 6, depth - 1000]


def test_long_line_is_drawn_with_few_points_and_keeps_the_extremes_of_each_pixel():
    x, y = np.arange(100_000) / 1000, np.random.default_rng(1).normal(size=100_000)
    drawn = Shape(x, y, "black", width=1).place(x, y)
    assert len(drawn.x) <= 400 and (np.diff(drawn.x) > 0).all()
    by_pixel = y.reshape(100, -1)
    assert {y[0], y[-1], *by_pixel.min(axis=1), *by_pixel.max(axis=1)} <= {*drawn.y}


@pytest.mark.parametrize(
    ("change", "is_noted"),
    [
        ("seed=1", True),
        ("measure.every=54 s", False),
        ("gossip.period=1 s", False),
        ("duration=10 min", False),
    ],
)
def test_only_a_run_that_will_mostly_probe_gets_a_note(scenario, change, is_noted):
    chosen = scenario("duration=48 h", "gossip.period=60 s", "measure.every=900 ms", change)
    assert bool(note_frequent_probes([chosen])) == is_noted


def test_run_that_fails_early_has_given_the_note_and_keeps_its_probes(capsys, tmp_path):
    def fail(env, cluster):
        yield env.timeout(2)
        raise LookupError

    with pytest.raises(LookupError):
        sim.run(nodes=2, duration="1 h", gossip={"period": 60}, processes=[fail], folder=tmp_path)
    assert "4,000 probes; `measure.every: 54 s`" in capsys.readouterr().err
    with Store(next(tmp_path.glob("*.db"))) as store:
        assert store.rows(1, "sample")["t"].tolist() == [0.9, 1.8]


def test_updates_behind_a_partition_are_set_aside_with_the_same_results(
    scenario, tmp_path, monkeypatch
):
    faults = """faults=[
        {kind: partition, at: 2 s, nodes: 2, lasts: 25 s},
        {kind: crash, at: 12 s, nodes: 1, back_after: 4 s},
        {kind: partition, at: 50 s, nodes: 1}
    ]"""
    chosen = scenario(faults, "nodes=6", "duration=90 s", "measure.every=2 s")
    monkeypatch.setattr("priomon_results.measure.intervals.MAX_VALUE_ROWS", 1)
    deliver = DisseminationTracker._deliver

    def run():
        handled = []

        def count_updates(tracker, interval):
            deliveries = deliver(tracker, interval)
            handled.append(len(deliveries.updates))
            return deliveries

        monkeypatch.setattr(DisseminationTracker, "_deliver", count_updates)
        with Store(tmp_path / "run.db") as store:
            number, summary = simulate(chosen, into(store))
            rows = [store.rows(number, table) for table in ("update_spread", "distribution")]
        return handled[-1], [summary | {"wall_seconds": 0}, *rows]

    many, expected = run()
    monkeypatch.setattr("priomon_results.measure.dissemination.BLOCK_UPDATES", 4)
    few, results = run()
    assert few < many / 4
    np.testing.assert_equal(results, expected)


def test_long_runs_are_freed_before_their_plots_are_drawn(scenario, tmp_path, monkeypatch):
    workloads, build = WeakSet(), LEVELS["replica"].build

    def build_and_watch(*arguments):
        simulation = build(*arguments)
        workloads.add(simulation.driver.workload)
        return simulation

    alive = []
    monkeypatch.setattr(LEVELS["replica"], "build", build_and_watch)
    monkeypatch.setattr(experiment, "write_outputs", lambda *_: alive.append(len(workloads)))
    monkeypatch.setattr(experiment, "LONG_RUN_VALUES", 1)
    experiment.run_all(
        [scenario("duration=2 s")] * 2, [], tmp_path, lambda _: nullcontext(Mock()), []
    )
    assert alive == [0]


@pytest.mark.parametrize(("version", "cell_bytes"), [(65_535, 2), (65_536, 4)])
def test_replay_keeps_high_versions(version, cell_bytes):
    recorder = Recorder([CPU], [0, 1], [0])
    recorder.record_arrivals(np.array([[SECOND, 1, 0, version, 0]]))
    history = np.arange(version), np.zeros((version, 1))
    _, columns = unpack(recorder.finish({"duration": SECOND}, [history], [], []))
    assert columns["learned"].T.tolist() == [[1000, 1, 0, version]]
    assert columns["learned"].itemsize == cell_bytes


@pytest.mark.parametrize(
    ("label", "seconds", "shown", "tick"),
    [
        ("time (s)", 60, "time (s)", (20, "20")),
        ("time (s)", 1800, "time (min)", (600, "10")),
        ("time (s)", 86_400, "time (h)", (18_000, "5")),
    ],
)
def test_long_time_axis_counts_in_the_unit_that_its_label_names(label, seconds, shown, tick):
    panel = Panel(Axis(label, is_time=True))
    panel.line([0, seconds], [0, 1], "black")
    assert f">{shown}<" in render_svg(Chart("", "", [panel]))
    assert panel.x.ticks(5)[1] == tick
