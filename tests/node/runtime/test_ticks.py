"""Tests that an idle agent's periodic tasks share their wake-ups."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence

import pytest

from priomon_core import IS_COMPILED
from priomon_core.config import DetectionSettings, GossipSettings
from priomon_node.agent import Agent
from priomon_node.runtime.concurrency import align_ticks, sleep_until_tick
from priomon_results.stats.quantiles import median
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop, call_each_second


@pytest.mark.parametrize("seconds", [0.1, 1.0, 2.5])
def test_tasks_started_at_different_times_wake_up_together(
    virtual_loop: VirtualLoop, seconds: float
) -> None:
    woken: dict[float, list[int]] = {}
    sampled = 7.25
    align_ticks(sampled)

    async def come_round(number: int) -> None:
        await asyncio.sleep(number * seconds * 0.3)
        for _ in range(50):
            await sleep_until_tick(seconds)
            woken.setdefault(round((virtual_loop.now - sampled % 1) / seconds, 6), []).append(
                number
            )

    async def everybody() -> None:
        await asyncio.gather(*map(come_round, range(3)))

    virtual_loop.run_until_complete(everybody())
    first = min(woken)
    assert [*woken] == [first + number for number in range(len(woken))]
    assert first.is_integer()
    assert len(woken) < 53


def test_periodic_checks_coincide_with_sampling(
    virtual_loop: VirtualLoop,
) -> None:
    cluster = VirtualCluster(virtual_loop, DetectionSettings(), GossipSettings())
    cluster.start("n0")
    agent, sampled, looked = cluster.agents["n0"], list[float](), list[float]()

    def sample(now: int) -> Sequence[float]:
        sampled.append(virtual_loop.now)
        return cluster.values["n0"]

    agent._sample = sample
    looking = virtual_loop.create_task(call_each_second(lambda: looked.append(virtual_loop.now)))
    cluster.wait(60)
    looking.cancel()
    assert looked[-50:] == pytest.approx(sampled[-50:], abs=1e-6)


@pytest.mark.skipif(not IS_COMPILED, reason="needs the compiled core")
@pytest.mark.parametrize(("doing", "most"), [("_wake", 150), ("datagram_received", 100)])
def test_idle_node_calls_few_functions(
    virtual_loop: VirtualLoop, monkeypatch: pytest.MonkeyPatch, doing: str, most: int
) -> None:
    """Every call is expensive on an idle machine, because its CPU caches are cold.

    Uncompiled code makes more calls than compiled code.
    """
    work, passed = getattr(Agent, doing), list[int]()

    def count(frame: object, event: str, argument: object) -> None:
        passed[-1] += event == "call"

    def counted(*given: object) -> None:
        passed.append(0)
        before = sys.getprofile()
        sys.setprofile(count)
        try:
            work(*given)
        finally:
            sys.setprofile(before)

    monkeypatch.setattr(Agent, doing, counted)
    cluster = VirtualCluster(virtual_loop, DetectionSettings(), GossipSettings())
    cluster.start(*(f"n{i}" for i in range(5)))
    cluster.wait(120)
    passed.clear()
    cluster.wait(60)
    assert median(passed) <= most, median(passed)
