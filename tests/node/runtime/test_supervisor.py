"""Tests that failing components of the agent are logged once, counted and restarted."""

from __future__ import annotations

import asyncio
from itertools import pairwise
from types import SimpleNamespace
from typing import Any

from priomon_node.runtime.supervisor import MAX_RESTART_DELAY_SECONDS, RECOVERY_SECONDS, Supervisor


def test_failing_task_restarts_with_exponential_backoff(virtual_loop: Any) -> None:
    began: list[float] = []
    said: list[dict[str, Any]] = []

    async def odd() -> None:
        began.append(virtual_loop.now)
        await asyncio.sleep(0)
        if len(began) == 12:
            await asyncio.sleep(RECOVERY_SECONDS + 1)
        raise ValueError("no such machine" if len(began) < 14 else f"no machine {len(began)}")

    async def fine() -> None:
        beats.append(virtual_loop.now)
        await asyncio.sleep(3600)

    async def scenario() -> None:
        log: Any = SimpleNamespace(error=lambda kind, **fields: said.append(fields))
        supervisor = Supervisor(log)
        supervisor.start({"odd": odd, "fine": fine})
        await asyncio.sleep(10)
        assert [
            (part["part"], part["failures"], part["reason"]) for part in supervisor.status()
        ] == [("odd", 4, "ValueError: no such machine")]
        assert len([*supervisor.warnings()]) == 1
        await asyncio.sleep(3500)
        assert supervisor.counters() == {"failed_odd": len(began), "failed_fine": 0}
        await supervisor.stop()

    beats: list[float] = []
    virtual_loop.run_until_complete(scenario())
    pauses = [round(after - before) for before, after in pairwise(began)]
    assert pauses[:11] == [
        1,
        2,
        4,
        8,
        16,
        32,
        64,
        128,
        256,
        MAX_RESTART_DELAY_SECONDS,
        MAX_RESTART_DELAY_SECONDS,
    ]
    assert pauses[11] == RECOVERY_SECONDS + 2  # it had worked for long
    assert beats == [0]
    assert [fields["part"] for fields in said] == ["odd"]
    assert said[0]["error"].__traceback__ is not None


def test_component_counts_as_healthy_after_the_recovery_time(virtual_loop: Any) -> None:
    async def scenario() -> None:
        supervisor = Supervisor(SimpleNamespace(error=lambda *_, **__: None))
        supervisor.record_failure("rounds", ExceptionGroup("several", [OSError("full")]))
        assert [part["reason"] for part in supervisor.status()] == ["OSError: full"]
        await asyncio.sleep(RECOVERY_SECONDS)
        assert supervisor.status() == []
        assert supervisor.counters() == {"failed_rounds": 1}

    virtual_loop.run_until_complete(scenario())


def test_failing_check_does_not_block_other_checks(virtual_loop: Any) -> None:
    looked: list[float] = []

    async def scenario() -> None:
        supervisor = Supervisor(SimpleNamespace(error=lambda *_, **__: None))
        supervisor.start(
            {}, {"odd": lambda: 1 / 0, "fine": lambda: looked.append(virtual_loop.now)}
        )
        await asyncio.sleep(3.5)
        assert (supervisor.counters()["failed_odd"], len(looked)) == (4, 4)
        await supervisor.stop()

    virtual_loop.run_until_complete(scenario())
