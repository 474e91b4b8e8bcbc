"""The agent's event loop and clock.

Windows has two event loops, and neither does everything: only the selector loop can watch sockets
with `add_reader`, and only the proactor loop can run subprocesses. The agent uses the selector
loop, as on other systems, and runs its subprocesses on a proactor loop in a second thread.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Callable, Coroutine
from functools import cache
from threading import Thread
from typing import Any, TypeVar

from priomon_node.platform import IS_WINDOWS

Result = TypeVar("Result")
LoopFactory = Callable[[], asyncio.AbstractEventLoop]


def select_clock() -> Callable[[], int]:
    """Return a precise, monotonic clock in nanoseconds that keeps counting during suspend."""
    if sys.platform == "win32":
        return time.perf_counter_ns  # before Python 3.13, `monotonic` has steps of 16 ms
    # On macOS, CLOCK_MONOTONIC includes suspend, although `time.monotonic` does not.
    clock = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
    return lambda: time.clock_gettime_ns(clock)  # looked up late, so that tests can replace it


def run(main: Coroutine[Any, Any, Result], create_loop: LoopFactory | None = None) -> Result:
    """Run a coroutine like `asyncio.run`, by default on a loop that supports `add_reader`."""
    default = asyncio.SelectorEventLoop if IS_WINDOWS else None
    with asyncio.Runner(loop_factory=create_loop or default) as runner:
        return runner.run(main)


def subprocess_loop() -> asyncio.AbstractEventLoop:
    """Return an event loop that can run subprocesses. Pass it to `run_on`."""
    return _start_background_loop() if IS_WINDOWS else asyncio.get_running_loop()


@cache
def _start_background_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    Thread(target=loop.run_forever, name="subprocesses", daemon=True).start()
    return loop


async def run_on(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, Result]) -> Result:
    """Run `work` on a loop that may belong to another thread. Cancelling the call cancels it."""
    if loop is asyncio.get_running_loop():
        return await work
    return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(work, loop))
