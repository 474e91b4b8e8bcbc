"""Tests which part of a recording is replayed, and how often it is parsed."""

from unittest.mock import Mock

import numpy as np
import pytest

import priomon_sim as sim
from priomon_sim.engine import workload
from priomon_sim.runner.build import plan_cluster


@pytest.fixture
def path(tmp_path):
    """A recording whose CPU value is the machine's number, and whose memory value is the time."""
    rows = [f"m{machine},{t},{machine},{t},0,0" for machine in range(12) for t in range(100)]
    (tmp_path / "trace.csv").write_text("\n".join(["node,time,cpu,memory,network,storage", *rows]))
    return tmp_path / "trace.csv"


def load(path, seed=1, **settings):
    trace = {"kind": "trace", "path": path, **settings}
    return sim.load(nodes=3, duration="8 s", seed=seed, workload=trace)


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
    monkeypatch.setattr(workload, "read_trace", reader := Mock(wraps=workload.read_trace))
    for seed in 1, 2:
        plan_cluster(load(path, seed))
    assert reader.call_count == 1
    path.write_text(path.read_text().replace("m0,0,0,", "m0,0,7,"))
    assert plan_cluster(load(path)).series[0][0, 0] == 7
