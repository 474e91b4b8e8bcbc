"""Tests for `Worker`, which runs blocking calls in a thread."""

from __future__ import annotations

import asyncio
import threading
from _thread import _count

import pytest

from priomon_node.runtime.concurrency import Worker
from tests.support.waiting import until


def fail() -> None:
    raise LookupError("none")


def test_results_and_errors_are_returned() -> None:
    async def scenario() -> None:
        worker = Worker()
        assert await worker.call(threading.current_thread) is not threading.main_thread()
        with pytest.raises(LookupError, match="none"):
            await worker.call(fail)
        assert await worker.call(lambda: 7) == 7

    asyncio.run(scenario())


def test_calls_share_one_thread_that_exits_with_the_worker() -> None:
    async def scenario() -> None:
        worker = Worker()
        threads = {await worker.call(threading.get_ident) for _ in range(9)}
        before = _count()
        del worker
        until(lambda: _count() < before)
        assert len(threads) == 1

    asyncio.run(scenario())


def test_failure_to_start_a_thread_raises_and_is_retried(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(*_: object) -> None:
        raise RuntimeError("can't start new thread")

    async def scenario() -> None:
        worker = Worker()
        with monkeypatch.context() as full:
            full.setattr("priomon_node.runtime.concurrency.start_new_thread", refuse)
            with pytest.raises(OSError, match="cannot start another thread"):
                await worker.call(lambda: 7)
        assert await worker.call(lambda: 7) == 7
        monkeypatch.setattr("priomon_node.runtime.concurrency.start_new_thread", refuse)
        assert await worker.call(lambda: 8) == 8

    asyncio.run(scenario())


def test_hanging_call_does_not_block_the_event_loop_from_exiting() -> None:
    free, entered, left = threading.Event(), threading.Event(), threading.Event()

    def hang() -> None:
        entered.set()
        free.wait()
        left.set()

    async def scenario() -> None:
        worker = Worker()
        call = asyncio.ensure_future(worker.call(hang))
        await asyncio.sleep(0)
        call.cancel()
        with pytest.raises(OSError, match="an earlier call still hangs"):
            await worker.call(lambda: 7)

    asyncio.run(scenario())
    assert not left.is_set()
    free.set()
    assert left.wait(20)
