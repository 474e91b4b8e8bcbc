"""Tests which part of a recording is replayed, and how often it is parsed."""

from unittest.mock import Mock

import numpy as np
import pytest

import priomon_sim as sim
from priomon_sim.engine import recordings
from priomon_sim.runner.building.replicas import plan_cluster
from tests.support import bare


@pytest.fixture
def path(tmp_path):
    """A recording whose CPU value is the machine's number, and whose memory value is the time."""
    rows = [f"m{machine},{t},{machine},{t},0,0" for machine in range(12) for t in range(100)]
    (tmp_path / "trace.csv").write_text("\n".join(["node,time,cpu,memory,network,storage", *rows]))
    return tmp_path / "trace.csv"


def load(path, seed=1, **settings):
    trace = {"kind": "trace", "path": path, **settings}
    return bare.load(nodes=3, duration="8 s", seed=seed, workload=trace)


def test_sweep_names_the_part_that_it_replays_and_suggests_a_random_window(path):
    text = " ".join(repr(sim.sweep(load(path), grid={"nodes": [3]}, seeds=2)).split())
    assert "3 of 12 recorded machines (m0, m1 and m2): 10 s of 100 s, from the start" in text
    assert "the same 2.5% of the recording, unless you set `workload.random_window: true`" in text


def test_random_windows_cover_the_recording_and_keep_machines_together(path):
    machines, starts = set(), []
    for seed in range(30):
        plan = plan_cluster(load(path, seed, random_window=True))
        values = np.array(plan.series, int)
        (a, b, c), start = values[:, 0, 0], values[0, 0, 1]
        assert len({a, b, c}) == 3
        assert (values[:, :, 1] == start + np.arange(10)).all()
        assert f"(m{a}, m{b} and m{c}): 10 s of 100 s, from {start or 'the'} s" in plan.notes[0]
        machines |= {a, b, c}
        starts.append(start)
    assert len(machines) == 12 and min(starts) < 15 and max(starts) > 75


def test_recording_is_parsed_once_until_it_is_edited(path, monkeypatch):
    monkeypatch.setattr(recordings, "read_trace", reader := Mock(wraps=recordings.read_trace))
    for seed in 1, 2:
        plan_cluster(load(path, seed))
    assert reader.call_count == 1
    path.write_text(path.read_text().replace("m0,0,0,", "m0,0,7,"))
    assert plan_cluster(load(path)).series[0][0, 0] == 7


def replay(tmp_path, machines, nodes=None, seed=1, seconds=100, **settings):
    """Record machines at the given times. Return the times that the nodes replay, and the notes."""
    rows = [f"{name},{t},{t},0,0,0" for name, times in machines.items() for t in times]
    (tmp_path / "t.csv").write_text("\n".join(["node,time,network,cpu,memory,storage", *rows]))
    trace = {"kind": "trace", "path": tmp_path / "t.csv", "every": "recorded", **settings}
    trace["columns"] = {"network": {"counter": False}}
    scenario = bare.load(nodes=nodes or len(machines), duration=seconds, seed=seed, workload=trace)
    plan = plan_cluster(scenario)
    return np.array(plan.series)[np.argsort(plan.names), :, 2], " ".join(plan.notes)


def test_replay_begins_when_its_machines_all_have_values(tmp_path):
    machines = {"a": range(300), "b": range(60, 300), "c": range(120, 300)}
    times, notes = replay(tmp_path, machines)
    assert (times == np.arange(120, 222)).all() and "skips 180 of their rows" in notes
    times, notes = replay(tmp_path, machines, nodes=2)
    assert (times == np.arange(60, 162)).all() and "skips 60 of their rows" in notes


@pytest.mark.parametrize("step", [5, 7, 14])
def test_machine_with_another_interval_keeps_the_clock(tmp_path, step):
    machines = {name: range(0, 900, 10) for name in "abc"} | {"d": range(0, 900, step)}
    times, notes = replay(tmp_path, machines, seconds=800, gaps="refuse")
    assert (times[:3] == np.arange(0, 820, 10)).all()
    assert abs(times[3] - times[0]).max() < 10 and "to keep the machines in step" in notes


@pytest.mark.parametrize("seed", range(5))
def test_machines_stay_within_an_interval_despite_jitter_and_drift(tmp_path, seed):
    random = np.random.default_rng(seed)
    machines = {
        name: random.uniform(0, 30) + np.cumsum(random.uniform(0.9, 1.1, 300) * speed)
        for name, speed in zip("abcde", (0.8, 1, 1, 1, 1.2), strict=True)
    }
    times, _ = replay(tmp_path, machines, seed=seed, random_window=True)
    assert np.ptp(times, axis=0).max() < 1.6


def test_machines_with_the_same_steps_lose_no_rows(tmp_path):
    uneven = np.cumsum(np.tile([1, 1, 1, 1.25], 50))
    machines = {"a": uneven, "b": uneven, "c": uneven + 0.99}
    times, notes = replay(tmp_path, machines)
    assert (times == np.array([*machines.values()])[:, :102]).all() and "skip" not in notes


def test_machines_start_over_together(tmp_path):
    times, _ = replay(tmp_path, {"a": range(40), "b": range(37)})
    assert (times[:, 80:100] == np.arange(20)).all()


@pytest.mark.parametrize(("first", "align"), [(290, "time"), (1000, "time"), (60, "start")])
def test_recordings_are_shifted_if_they_hardly_overlap_or_on_request(tmp_path, first, align):
    times, notes = replay(tmp_path, {"a": range(300), "b": range(first, first + 300)}, align=align)
    assert list(times[:, 0]) == [0, first]
    assert ("hardly overlap" in notes) == (align == "time")


def test_machine_with_a_wrong_clock_does_not_part_the_others(tmp_path):
    machines = {"a": range(300), "wrong": range(9000, 9300), "c": range(60, 300)}
    times, notes = replay(tmp_path, machines)
    assert list(times[:, 0]) == [60, 9000, 60] and "its own first row: wrong" in notes
