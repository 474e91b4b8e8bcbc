"""Keeps the parts of an agent at work, and tells systemd that it works.

A part that fails costs what it does, and begins again after a pause. A fault is logged once, with
its traceback. After that it is only counted, however often it comes back.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import suppress
from traceback import extract_tb
from typing import Any

from priomon_node.concurrency import next_tick
from priomon_node.logs import Log

# Seconds until a part begins again, doubled each time.
MIN_RESTART_DELAY_SECONDS, MAX_RESTART_DELAY_SECONDS = 1.0, 300.0
# Seconds without a failure, after which a part counts as well again.
RECOVERY_SECONDS = 2 * MAX_RESTART_DELAY_SECONDS
MAX_LOGGED_FAILURES = 1000  # that are remembered

TaskFunction = Callable[[], Awaitable[object]]


class Supervisor:
    """The parts of one agent, by name. `log` hears of faults."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._tasks: list[asyncio.Task[None]] = []
        self._timer: asyncio.Handle | None = None  # of the next looks
        self._counts: dict[str, int] = {}
        # Why each part failed last, and when (seconds of the event loop).
        self._last: dict[str, tuple[str, float]] = {}
        self._known: set[tuple[str, ...]] = set()  # faults that were logged

    def start(
        self,
        parts: Mapping[str, TaskFunction],
        looks: Mapping[str, Callable[[], object]] | None = None,
    ) -> None:
        """Begin with these parts.

        One that returns has nothing more to do. `looks` are short, and are called once a second.
        """
        # Known from the start, or a rate would miss the first failure.
        self._counts |= dict.fromkeys((*parts, *(looks or ())), 0)
        self._tasks += [
            self._loop.create_task(self._keep(part, work)) for part, work in parts.items()
        ]
        if looks:
            self._timer = self._loop.call_soon(self._look, looks)

    def _look(self, looks: Mapping[str, Callable[[], object]]) -> None:
        """No task, because to wake one up takes longer than most looks."""
        for part, look in looks.items():
            try:
                look()
            except Exception as error:
                self.record_failure(part, error)
        self._timer = self._loop.call_at(next_tick(1.0), self._look, looks)

    async def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _keep(self, part: str, work: TaskFunction) -> None:
        pause = 0.0
        while True:
            began = self._loop.time()
            try:
                await work()
                return
            except Exception as error:
                pause = (
                    MIN_RESTART_DELAY_SECONDS
                    if not pause or self._loop.time() - began > RECOVERY_SECONDS
                    else min(2 * pause, MAX_RESTART_DELAY_SECONDS)
                )
                self.record_failure(part, error)
            await asyncio.sleep(pause)

    def record_failure(self, part: str, error: Exception) -> None:
        """Take note of an error that nobody expected."""
        while isinstance(error, ExceptionGroup):
            error = error.exceptions[0]
        reason = f"{type(error).__name__}: {error}".removesuffix(": ")
        self._counts[part] = self._counts.get(part, 0) + 1
        self._last[part] = reason, self._loop.time()
        places = [f"{each.filename}:{each.lineno}" for each in extract_tb(error.__traceback__)]
        fault = (part, type(error).__name__, *places[-1:])
        if fault not in self._known and len(self._known) < MAX_LOGGED_FAILURES:
            self._known.add(fault)
            advice = "it restarts by itself; please report this with the lines below"
            self._log.error(
                "a part of this agent failed", part=part, reason=reason, advice=advice, error=error
            )

    def status(self) -> list[dict[str, Any]]:
        """The parts that failed lately: {part, reason, seconds, failures}; `seconds` ago, and how
        often since the start.
        """
        now = self._loop.time()
        return [
            {
                "part": part,
                "reason": reason,
                "seconds": round(now - at, 1),
                "failures": self._counts[part],
            }
            for part, (reason, at) in self._last.items()
            if now - at < RECOVERY_SECONDS
        ]

    def counters(self) -> dict[str, int]:
        """For the agent's counters: how often each part has failed."""
        return {f"failed_{part}": count for part, count in self._counts.items()}

    def warnings(self) -> Iterator[str]:
        """A sentence about each part that failed lately."""
        for each in self.status():
            yield (
                f"A part of this agent fails: {each['part']}. Its log has the details "
                f"({each['reason']})."
            )


class ServiceManager:
    """The service manager that started this process. Without one, all methods do nothing."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._address = environment.get("NOTIFY_SOCKET", "")
        ours = environment.get("WATCHDOG_PID", str(os.getpid())) == str(os.getpid())
        self._patience = int(environment.get("WATCHDOG_USEC", "0")) / 1e6 if ours else 0.0

    def notify(self, *states: str) -> None:
        """Send states such as READY=1."""
        if not self._address:
            return
        address = f"\0{self._address[1:]}" if self._address.startswith("@") else self._address
        # A manager that does not listen is no reason to end.
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
            channel.settimeout(1)
            channel.sendto("\n".join(states).encode(), address)

    async def feed_watchdog(self, working: Callable[[], bool]) -> None:
        """Feed the watchdog, if there is one, for as long as `working()` is true."""
        while self._patience:
            if working():
                self.notify("WATCHDOG=1")
            await asyncio.sleep(self._patience / 4)
