"""Calls that may block: their results and errors arrive, and one that hangs costs its worker alone."""

from __future__ import annotations

import asyncio
import threading
from _thread import _count

import pytest

from priomon_node.concurrency import Worker
from tests.until import until


def fail() -> None:
    raise LookupError("none")


def test_results_and_errors_come_back() -> None:
    async def story() -> None:
        worker = Worker()
        assert await worker.call(threading.current_thread) is not threading.main_thread()
        with pytest.raises(LookupError, match="none"):
            await worker.call(fail)
        assert await worker.call(lambda: 7) == 7

    asyncio.run(story())


def test_calls_share_a_thread_that_ends_with_the_worker() -> None:
    async def story() -> None:
        worker = Worker()
        threads = {await worker.call(threading.get_ident) for _ in range(9)}
        before = _count()
        del worker
        until(lambda: _count() < before)
        assert len(threads) == 1

    asyncio.run(story())


def test_a_machine_without_room_for_a_thread_is_told_and_the_next_call_tries_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def refuse(*_: object) -> None:
        raise RuntimeError("can't start new thread")

    async def story() -> None:
        worker = Worker()
        with monkeypatch.context() as full:
            full.setattr("priomon_node.concurrency.start_new_thread", refuse)
            with pytest.raises(OSError, match="no room for another thread"):
                await worker.call(lambda: 7)
        assert await worker.call(lambda: 7) == 7
        monkeypatch.setattr("priomon_node.concurrency.start_new_thread", refuse)
        assert await worker.call(lambda: 8) == 8

    asyncio.run(story())


def test_a_call_that_hangs_is_left_alone_and_the_loop_ends_without_it() -> None:
    free, entered, left = threading.Event(), threading.Event(), threading.Event()

    def hang() -> None:
        entered.set()
        free.wait()
        left.set()

    async def story() -> None:
        worker = Worker()
        call = asyncio.ensure_future(worker.call(hang))
        await asyncio.sleep(0)
        call.cancel()
        with pytest.raises(OSError, match="an earlier call still hangs"):
            await worker.call(lambda: 7)

    asyncio.run(story())
    assert not left.is_set()
    free.set()
    assert left.wait(20)
