"""What an agent notes of all nodes: publications at their times, in blocks of five minutes, and
nothing of nodes that fell silent.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from priomon_core.config import SECOND
from priomon_core.description import format_description
from priomon_core.identity import Address, Identity
from priomon_core.metrics import ABSENT, BUILT_IN, Metric
from priomon_node.history import recorder
from priomon_node.history.blocks import TIERS, downsample, read_segments
from priomon_node.history.recorder import Recorder
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop

START = 300 * 5_000_000
OTHER = Identity("b", 1, Address("10.0.0.2", 7946))


class Noting:
    """An agent that knows `b`, and what is noted of it; `wait` lets time pass."""

    def __init__(self, agent: Any) -> None:
        self.agent = agent
        self.ahead = START * SECOND  # of the clock on the wall
        self.recorder = Recorder(agent, lambda: agent.now + self.ahead)
        self._version = 0

    def hear(self, *changes: tuple[int, int], age: int = 0) -> None:
        self._version += 1
        self.agent.hear(OTHER, self._version, changes, age)

    def wait(self, seconds: float) -> None:
        self.agent.now += round(seconds * SECOND)
        self.recorder.rotate()

    def known(self, metric: str = "cpu") -> list[tuple[float, float, float]]:
        """(begin, end, value) of what is noted of b, in seconds after the start."""
        blocks = [
            block for block in self.recorder.finished if block.node == "b"
        ] + self.recorder.open_blocks("b")
        found = [stretch for block in blocks for stretch in read_segments(block).get(metric, ())]
        return [(begin - START, end - START, mean) for begin, end, _, mean, _ in found]


@pytest.fixture
def noting(still_agent: Callable[..., Any]) -> Noting:
    return Noting(still_agent())


def test_values_hold_until_the_next_ones(noting: Noting) -> None:
    noting.wait(10)
    noting.hear((0, 10), (1, 20))
    noting.wait(15)
    noting.hear((0, 30))
    noting.wait(265)
    noting.hear((0, 30))
    noting.wait(20)
    assert noting.known() == [(10, 25, 5), (25, 300, 15), (300, 600, 15)]
    assert noting.known("memory") == [(10, 300, 4), (300, 600, 4)]


def test_a_value_counts_from_its_sample_on(noting: Noting) -> None:
    noting.wait(60)
    noting.hear((0, 10), age=100)
    ((begin, _, _),) = noting.known()
    assert 50 < begin < 58


def test_nothing_is_known_of_a_metric_that_is_not_measured_and_of_nodes_that_ended(
    noting: Noting,
) -> None:
    noting.hear((0, 10), (1, 20))
    noting.wait(10)
    noting.hear((0, ABSENT + 5))
    noting.wait(10)
    noting.recorder.end("b")
    noting.recorder.end("nobody")
    noting.wait(300)
    assert (noting.known(), noting.known("memory")) == ([(0, 10, 5)], [(0, 20, 4)])


def declare_metric(noting: Noting, generation: int, name: str) -> None:
    """Let b declare one more metric than the built-in ones, and publish cpu and that metric."""
    about = format_description((*BUILT_IN, Metric(name, "jobs", 1.0)))
    noting.agent.hear(
        Identity("b", generation, OTHER.address, about), 1, ((0, 10), (len(BUILT_IN), 3))
    )


def test_metric_declared_during_a_block_is_recorded_at_once(noting: Noting) -> None:
    noting.hear((0, 10))
    noting.wait(20)
    declare_metric(noting, 2, "queue")
    noting.wait(20)
    declare_metric(noting, 3, "backlog")
    assert [(begin, end) for begin, end, _ in noting.known("queue")] == [(20, 40)]
    assert [(begin, end) for begin, end, _ in noting.known("backlog")] == [(40, 300)]
    assert noting.known() == [(0, 20, 5), (20, 40, 5), (40, 300, 5)]
    older = read_segments(downsample(noting.recorder.open_blocks("b"), TIERS[1]))
    assert older["queue"] and older["backlog"]


def test_node_that_keeps_declaring_metrics_gets_a_limited_number_of_tracks(noting: Noting) -> None:
    for generation in range(1, 20):
        declare_metric(noting, generation, f"queue_{generation}")
    assert len(noting.recorder.open_blocks("b")) == recorder.MAX_TRACKS_PER_NODE


def test_a_node_that_fell_silent_is_not_carried_on(noting: Noting) -> None:
    noting.hear((0, 10))
    noting.wait(300)
    assert noting.known() == [(0, 300, 5)]


def test_the_end_of_the_agent_is_the_end_of_what_it_knows(noting: Noting) -> None:
    noting.hear((0, 10))
    noting.wait(100)
    noting.recorder.close()
    assert noting.known() == [(0, 100, 5)]


@pytest.mark.parametrize("jump", [86_400, -86_400])
def test_a_clock_that_is_set_begins_another_block(noting: Noting, jump: int) -> None:
    """What was noted by the wrong clock moves to its true time."""
    noting.hear((0, 10))
    noting.wait(20)
    noting.ahead += jump * SECOND
    noting.hear((0, 30))
    assert noting.known() == [(jump, jump + 20, 5), (jump + 20, jump + 300, 15)]


def test_what_moves_with_the_clock_may_fall_into_two_blocks(noting: Noting) -> None:
    noting.wait(5)
    noting.hear((0, 10))
    noting.wait(15)
    noting.ahead += 3590 * SECOND
    noting.hear((0, 30))
    assert noting.known() == [(3595, 3600, 5), (3600, 3610, 5), (3610, 3900, 15)]


def test_what_a_node_can_make_an_agent_keep_is_limited(
    noting: Noting, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(recorder, "MAX_TRACK_BYTES", 100)
    for i in range(100):
        noting.hear((0, i % 2 * 1000))
    (block,) = noting.recorder.open_blocks("b")
    assert 100 <= len(block.track) < 120


def test_all_of_a_cluster_is_noted_by_each(virtual_loop: VirtualLoop) -> None:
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
