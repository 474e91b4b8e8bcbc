"""Tests how published values become five-minute blocks."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import ABSENT, BUILT_IN, Metric
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_monitor.history import recorder
from priomon_monitor.history.blocks import TIERS, downsample, read_segments
from priomon_monitor.history.recorder import Recorder
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop

START = 300 * 5_000_000
OTHER = Identity("b", 1, Address("10.0.0.2", 7946))


class Recording:
    """A recorder on a fake agent that receives updates from the node b."""

    def __init__(self, agent: Any) -> None:
        self.agent = agent
        self.ahead = START * SECOND  # the wall clock's offset from the agent's clock
        self.recorder = Recorder(agent, lambda: agent.now + self.ahead)
        self._version = 0

    def publish(self, *changes: tuple[int, int], age: int = 0) -> None:
        self._version += 1
        self.agent.add_node(OTHER, self._version, changes, age)

    def wait(self, seconds: float) -> None:
        self.agent.now += round(seconds * SECOND)
        self.recorder.rotate()

    def known(self, metric: str = "cpu") -> list[tuple[float, float, float]]:
        """Return b's recorded (begin, end, value) segments, in seconds since `START`."""
        blocks = [
            block for block in self.recorder.finished if block.node == "b"
        ] + self.recorder.open_blocks("b")
        found = [segment for block in blocks for segment in read_segments(block).get(metric, ())]
        return [(begin - START, end - START, mean) for begin, end, _, mean, _ in found]


@pytest.fixture
def recording(still_agent: Callable[..., Any]) -> Recording:
    return Recording(still_agent())


def test_recorded_value_stays_valid_until_the_next_update(recording: Recording) -> None:
    recording.wait(10)
    recording.publish((0, 10), (1, 20))
    recording.wait(15)
    recording.publish((0, 30))
    recording.wait(265)
    recording.publish((0, 30))
    recording.wait(20)
    assert recording.known() == [(10, 25, 5), (25, 300, 15), (300, 600, 15)]
    assert recording.known("memory") == [(10, 300, 4), (300, 600, 4)]


def test_value_is_recorded_at_its_sample_time(recording: Recording) -> None:
    recording.wait(60)
    recording.publish((0, 10), age=100)
    ((begin, _, _),) = recording.known()
    assert 50 < begin < 58


def test_recording_stops_when_a_metric_becomes_absent_or_its_node_is_gone(
    recording: Recording,
) -> None:
    recording.publish((0, 10), (1, 20))
    recording.wait(10)
    recording.publish((0, ABSENT + 5))
    recording.wait(10)
    recording.recorder.end("b")
    recording.recorder.end("nobody")
    recording.wait(300)
    assert (recording.known(), recording.known("memory")) == ([(0, 10, 5)], [(0, 20, 4)])


def declare_metric(recording: Recording, generation: int, name: str) -> None:
    """Make node b declare one extra metric, and publish values for that metric and cpu."""
    about = format_description((*BUILT_IN, Metric(name, "jobs", 1.0)))
    recording.agent.add_node(
        Identity("b", generation, OTHER.address, about), 1, ((0, 10), (len(BUILT_IN), 3))
    )


def test_metric_declared_during_a_block_is_recorded_at_once(recording: Recording) -> None:
    recording.publish((0, 10))
    recording.wait(20)
    declare_metric(recording, 2, "queue")
    recording.wait(20)
    declare_metric(recording, 3, "backlog")
    assert [(begin, end) for begin, end, _ in recording.known("queue")] == [(20, 40)]
    assert [(begin, end) for begin, end, _ in recording.known("backlog")] == [(40, 300)]
    assert recording.known() == [(0, 20, 5), (20, 40, 5), (40, 300, 5)]
    older = read_segments(downsample(recording.recorder.open_blocks("b"), TIERS[1]))
    assert older["queue"] and older["backlog"]


def test_node_that_keeps_declaring_metrics_gets_a_limited_number_of_tracks(
    recording: Recording,
) -> None:
    for generation in range(1, 20):
        declare_metric(recording, generation, f"queue_{generation}")
    assert len(recording.recorder.open_blocks("b")) == recorder.MAX_TRACKS_PER_NODE


def test_values_of_a_silent_node_are_not_carried_into_the_next_block(recording: Recording) -> None:
    recording.publish((0, 10))
    recording.wait(300)
    assert recording.known() == [(0, 300, 5)]


def test_values_of_a_node_that_has_just_returned_are_carried_into_the_next_block(recording):
    recording.publish((0, 10))
    recording.recorder.end("b")
    recording.wait(290)
    recording.recorder.resume(OTHER)
    recording.wait(20)
    assert recording.known() == [(290, 300, 5), (300, 600, 5)]


def test_closing_the_recorder_ends_all_series_at_the_current_time(recording: Recording) -> None:
    recording.publish((0, 10))
    recording.wait(100)
    recording.recorder.close()
    assert recording.known() == [(0, 100, 5)]


@pytest.mark.parametrize("jump", [86_400, -86_400])
def test_clock_jump_moves_recorded_values_to_the_correct_time(
    recording: Recording, jump: int
) -> None:
    recording.publish((0, 10))
    recording.wait(20)
    recording.ahead += jump * SECOND
    recording.publish((0, 30))
    assert recording.known() == [(jump, jump + 20, 5), (jump + 20, jump + 300, 15)]


def test_clock_jump_can_split_a_track_into_two_blocks(recording: Recording) -> None:
    recording.wait(5)
    recording.publish((0, 10))
    recording.wait(15)
    recording.ahead += 3590 * SECOND
    recording.publish((0, 30))
    assert recording.known() == [(3595, 3600, 5), (3600, 3610, 5), (3610, 3900, 15)]


def test_track_size_is_limited(recording: Recording, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recorder, "MAX_TRACK_BYTES", 100)
    for i in range(100):
        recording.publish((0, i % 2 * 1000))
    (block,) = recording.recorder.open_blocks("b")
    assert 100 <= len(block.track) < 120


def test_every_agent_records_the_values_of_its_peers(virtual_loop: VirtualLoop) -> None:
    cluster = VirtualCluster(virtual_loop)
    cluster.values["n1"] = [10.0, 50.0, 0.0, 20.0]
    cluster.start("n0", "n1", "n2")
    recorders = {
        name: Recorder(agent, lambda: START * SECOND + virtual_loop.nanoseconds())
        for name, agent in cluster.agents.items()
    }
    for value in (80.0, 30.0):
        cluster.wait(10)
        cluster.values["n1"] = [value, 50.0, 0.0, 20.0]
    cluster.wait(10)
    cluster.crash("n1")
    for name in ("n0", "n2"):
        (block,) = recorders[name].open_blocks("n1")
        found = read_segments(block)
        assert [mean for *_, mean, _ in found["cpu"]] == [10, 80, 30]
        assert [end - begin for begin, end, *_ in found["cpu"][1:2]] == [pytest.approx(10, abs=0.3)]
        assert [mean for *_, mean, _ in found["memory"]] == [50]


@pytest.mark.parametrize(
    ("peak", "pause", "expected"),
    [
        (None, 300, [(10, 300, 5), (300, 310, 5)]),
        (4, 300, [(10, 300, 5), (300, 310, 5)]),
        (50, 300, [(9.9, 10, 50), (10, 300, 5), (300, 310, 5)]),
        (None, 900, [(10, 300, 5)]),  # after a suspend, its value is unknown
    ],
)
def test_check_is_recorded_with_its_peak_until_it_is_removed(recording, peak, pause, expected):
    recording.wait(10)
    recording.recorder.record_subjects(BUILT_IN[:1], {"b": [5]}, {"b": [peak]})
    recording.wait(pause)
    recording.recorder.record_subjects(BUILT_IN[:1], {}, {})
    recording.wait(300)
    assert [(round(begin, 1), *rest) for begin, *rest in recording.known()] == expected
