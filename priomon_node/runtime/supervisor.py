"""Restarts an agent's background tasks when they fail, and reports the agent's state to systemd.

A failing task affects only its own feature and is restarted with exponential backoff. Each distinct
failure is logged once with its traceback, and only counted after that.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterator, Mapping
from functools import partial
from traceback import extract_tb
from typing import Any

from priomon_node.platform.sd_notify import notify_systemd
from priomon_node.runtime.concurrency import next_tick
from priomon_node.runtime.logs import Log

MIN_RESTART_DELAY_SECONDS = 1.0
MAX_RESTART_DELAY_SECONDS = 300.0
# A component that has not failed for this long counts as healthy again.
RECOVERY_SECONDS = 2 * MAX_RESTART_DELAY_SECONDS
MAX_LOGGED_FAILURES = 1000

TaskFunction = Callable[[], Awaitable[object]]


class Supervisor:
    """Runs an agent's background tasks and periodic checks, and logs and counts their failures."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self._loop = asyncio.get_running_loop()
        self._tasks: list[asyncio.Task[None]] = []
        self._check_timer: asyncio.Handle | None = None
        self._failure_counts: dict[str, int] = {}
        self._last_failures: dict[str, tuple[str, float]] = {}  # reason and event loop time
        self._logged_failures: set[tuple[str, ...]] = set()

    def start(
        self,
        tasks: Mapping[str, TaskFunction],
        checks: Mapping[str, Callable[[], object]] | None = None,
    ) -> None:
        """Start the `tasks`, and call each of the `checks` once a second.

        A task that returns is finished and is not restarted. Checks must not block.
        """
        # Export zeros from the start, or a rate() in Prometheus would miss the first failure.
        self._failure_counts |= dict.fromkeys([*tasks, *(checks or ())], 0)
        for part, work in tasks.items():
            self._tasks.append(self._loop.create_task(self._run_with_restarts(part, work)))
        if checks:
            self._check_timer = self._loop.call_soon(self._run_checks, checks)

    def _run_checks(self, checks: Mapping[str, Callable[[], object]]) -> None:
        # This is a timer callback, because waking a task takes longer than most checks.
        for part, check in checks.items():
            try:
                check()
            except Exception as error:
                self.record_failure(part, error)
        self._check_timer = self._loop.call_at(next_tick(1.0), self._run_checks, checks)

    async def stop(self) -> None:
        """Cancel all tasks and checks, and wait for the tasks to end."""
        if self._check_timer is not None:
            self._check_timer.cancel()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def run_once(self, part: str, work: TaskFunction) -> None:
        """Run `work`, and record its failure instead of raising it."""
        try:
            await work()
        except Exception as error:
            self.record_failure(part, error)

    async def _run_with_restarts(self, part: str, work: TaskFunction) -> None:
        delay = 0.0
        while True:
            started = self._loop.time()
            try:
                await work()
                return
            except Exception as error:
                if self._loop.time() - started > RECOVERY_SECONDS:
                    delay = 0.0
                delay = min(max(2 * delay, MIN_RESTART_DELAY_SECONDS), MAX_RESTART_DELAY_SECONDS)
                self.record_failure(part, error)
            await asyncio.sleep(delay)

    def record_failure(self, part: str, error: Exception) -> None:
        """Count an unexpected error, and log it unless the same source line raised it before."""
        while isinstance(error, ExceptionGroup):
            error = error.exceptions[0]
        reason = f"{type(error).__name__}: {error}".removesuffix(": ")
        self._failure_counts[part] = self._failure_counts.get(part, 0) + 1
        self._last_failures[part] = reason, self._loop.time()
        frames = [f"{frame.filename}:{frame.lineno}" for frame in extract_tb(error.__traceback__)]
        signature = (part, type(error).__name__, *frames[-1:])
        if signature in self._logged_failures or len(self._logged_failures) >= MAX_LOGGED_FAILURES:
            return
        self._logged_failures.add(signature)
        self._log.error(
            "a part of this agent failed",
            part=part,
            reason=reason,
            advice="it restarts automatically; please report this bug with the traceback below",
            error=error,
        )

    def status(self) -> list[dict[str, Any]]:
        """Return {part, reason, seconds, failures} for each component that failed recently.

        `seconds` is the time since its last failure, and `failures` the total since the start.
        """
        now = self._loop.time()
        return [
            {
                "part": part,
                "reason": reason,
                "seconds": round(now - failed_at, 1),
                "failures": self._failure_counts[part],
            }
            for part, (reason, failed_at) in self._last_failures.items()
            if now - failed_at < RECOVERY_SECONDS
        ]

    def counters(self) -> dict[str, int]:
        """Return the number of failures of each component, under the key `failed_COMPONENT`."""
        return {f"failed_{part}": count for part, count in self._failure_counts.items()}

    def warnings(self) -> Iterator[str]:
        """Yield a warning for each component that failed recently."""
        for failure in self.status():
            yield (
                f"A part of this agent is failing: {failure['part']} ({failure['reason']}). "
                "See the agent's log for details."
            )


class ServiceManager:
    """A client for systemd's sd_notify protocol. Outside systemd, its methods do nothing."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self.notify = partial(notify_systemd, environment)
        self._watchdog_seconds = 0.0
        own_pid = str(os.getpid())
        if environment.get("WATCHDOG_PID", own_pid) == own_pid:
            self._watchdog_seconds = int(environment.get("WATCHDOG_USEC", "0")) / 1e6

    async def feed_watchdog(self, is_working: Callable[[], bool]) -> None:
        """Send keep-alives to systemd's watchdog, if enabled, while `is_working()` is true."""
        while self._watchdog_seconds:
            if is_working():
                self.notify("WATCHDOG=1")
            await asyncio.sleep(self._watchdog_seconds / 4)
