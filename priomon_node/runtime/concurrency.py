"""Clocks, worker threads and subprocesses that keep an agent's event loop from blocking.

`now_ns` never runs backwards, and it includes time spent in suspend. `time.monotonic` usually does
not, so values would look younger than they are after a suspend. asyncio's timers use
`time.monotonic` and therefore fire late after a suspend; `now_ns` shows by how much.

Calls that may block run in worker threads. A worker keeps its thread once it has started, so a
machine that later runs out of threads does not break work that was already running.

A subprocess that takes too long or prints too much is killed together with its children.
"""

from __future__ import annotations

import asyncio
import os

# Use `_thread`, because `Thread.start` blocks forever if there is no memory for the new thread.
from _thread import start_new_thread
from collections.abc import Awaitable, Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from errno import EAGAIN, EBUSY
from queue import SimpleQueue
from threading import Lock
from typing import Any, TypeVar

from priomon_node.platform.event_loop import run_on, select_clock, subprocess_loop
from priomon_node.platform.processes import kill_group, reap_orphans, start_group

Result = TypeVar("Result")

_NO_THREAD = "cannot start another thread on this machine"
_STILL_HANGING = "an earlier call still hangs"

# Clocks

now_ns = select_clock()

_tick_offset = 0.0  # the fraction of a second, in event loop time, at which ticks fall
_tick_slowdown = 1


def slow_ticks(factor: int) -> None:
    """Make all periodic tasks `factor` times slower, for an experiment on a slow clock."""
    global _tick_slowdown
    _tick_slowdown = factor


def align_ticks(when: float) -> None:
    """Shift the wake-up times of periodic tasks so that one falls on the event loop time `when`.

    Pass a time at which the process has to wake up anyway. See `next_tick`.
    """
    global _tick_offset
    _tick_offset = when % _tick_slowdown


def next_tick(seconds: float) -> float:
    """Return the event loop time at which a task with a period of `seconds` should next wake up.

    The result is the multiple of `seconds` (a "tick") that is closest to one period from now.
    Periodic tasks thus wake up together, which saves CPU time on an idle machine.
    """
    seconds *= _tick_slowdown
    now = asyncio.get_running_loop().time() - _tick_offset
    return (now / seconds + 1.5) // 1 * seconds + _tick_offset


async def sleep_until_tick(seconds: float) -> None:
    """Sleep for about `seconds`, waking together with other periodic tasks; see `next_tick`."""
    await asyncio.sleep(next_tick(seconds) - asyncio.get_running_loop().time())


# Worker threads

_Job = tuple[Future[Any], Callable[[], Any]]


class Worker:
    """A thread that runs calls one at a time, and exits when the worker is garbage collected.

    A call that hangs, for example on a dead network mount, blocks only this worker. It blocks
    neither the event loop nor the exit of the process.
    """

    def __init__(self) -> None:
        self._jobs: SimpleQueue[_Job | None] = SimpleQueue()
        self._is_started = False
        self._is_busy = False

    async def call(self, work: Callable[[], Result]) -> Result:
        """Run `work` in the thread, and return its result or raise its exception.

        Raises `OSError` if an earlier call is still running or the thread cannot be started.
        """
        if self._is_busy:
            raise OSError(EBUSY, _STILL_HANGING)

        def run() -> Result:
            try:
                return work()
            finally:
                self._is_busy = False  # before the caller can see the result and call again

        self._is_busy = True
        try:
            future = self.submit(run)
        except BaseException:
            self._is_busy = False
            raise
        return await asyncio.wrap_future(future)

    def submit(self, work: Callable[[], Result]) -> Future[Result]:
        """Queue `work` and return its future. Raises `OSError` if the thread cannot be started."""
        if not self._is_started:
            try:
                start_new_thread(_run_jobs, (self._jobs,))
            except (RuntimeError, MemoryError):
                raise OSError(EAGAIN, _NO_THREAD) from None
            self._is_started = True
        future: Future[Result] = Future()
        future.set_running_or_notify_cancel()  # cancelling the caller must not cancel the job
        self._jobs.put((future, work))
        return future

    def __del__(self) -> None:
        self._jobs.put(None)


def _run_jobs(jobs: SimpleQueue[_Job | None]) -> None:
    while (job := jobs.get()) is not None:
        future, work = job
        with suppress(Exception):  # there may be no memory left to report the outcome
            try:
                future.set_result(work())
            except Exception as error:
                future.set_exception(error)
        del job, future, work  # these may refer to the worker and would keep it alive


class DiskWorker:
    """A thread that runs file operations in the order requested, each with a timeout in seconds.

    An operation whose caller was cancelled still runs to its end, and the next one waits for it. A
    shutdown that interrupts a periodic save can therefore still make the final save. After a
    timeout, calls fail at once until the slow operation has finished.
    """

    def __init__(self, timeout: float) -> None:
        self._timeout = timeout
        self._worker = Worker()
        self._lock = asyncio.Lock()
        self._timed_out: Future[Any] | None = None

    async def call(self, work: Callable[[], Result]) -> Result:
        """Run `work`, and return its result or raise its exception.

        Raises `TimeoutError` or another `OSError` if the disk hangs.
        """
        future = None
        try:
            async with asyncio.timeout(self._timeout), self._lock:
                if self._timed_out is not None and not self._timed_out.done():
                    raise OSError(EBUSY, _STILL_HANGING)
                future = self._worker.submit(work)
                return await asyncio.wrap_future(future)
        except TimeoutError:
            if future is not None:
                self._timed_out = future
            raise


class TimedWorker:
    """A thread-safe, blocking runner for calls that may hang, with a timeout in seconds.

    A call that times out is abandoned with its thread, and a new thread takes the next call.
    """

    def __init__(self, timeout: float = 2.0) -> None:
        self._timeout = timeout
        self._worker = Worker()
        self._hanging: dict[str, Future[Any]] = {}
        self._lock = Lock()

    def call(self, subject: str, work: Callable[[], Result]) -> Result:
        """Run `work`, and return its result or raise its exception.

        Raises `OSError` after a timeout, and for further calls with the same `subject` until the
        hanging call has returned.
        """
        with self._lock:
            if subject in self._hanging and not self._hanging[subject].done():
                raise OSError(EBUSY, "it does not answer")
            future = self._worker.submit(work)
            try:
                future.exception(self._timeout)
            except TimeoutError:
                self._hanging[subject] = future
                self._worker = Worker()
                raise OSError(EBUSY, f"it does not answer within {self._timeout:g} s") from None
            self._hanging.pop(subject, None)
        return future.result()


# Subprocesses

MAX_OUTPUT_BYTES = 65_536
MAX_STDERR_CHARACTERS = 200  # quoted in an error message
STDIN_POLL_SECONDS = 0.2
EXIT_POLL_SECONDS = 0.2
KILL_TIMEOUT_SECONDS = 0.5  # for a killed command to close its pipes
SECRET_VARIABLE_PREFIXES = ("PRIOMON_KEY", "PRIOMON_NOTIFY")  # hidden from commands


class CommandError(ValueError):
    """A command exited with a code other than 0. `stderr` is the end of its error output."""

    def __init__(self, exit_code: int, stderr: bytes) -> None:
        self.exit_code = exit_code
        self.stderr = stderr.decode(errors="replace").strip()[-MAX_STDERR_CHARACTERS:]
        super().__init__(f"exit code {exit_code} {self.stderr}".strip())


async def run_command(
    arguments: Sequence[str],
    stdin: bytes = b"",
    keep_stdin_open: Callable[[], bool] = lambda: False,
    exit_code_only: bool = False,
) -> bytes:
    """Run a command and return its standard output. Cancelling the call kills the command.

    The command reads `stdin`, and gets end-of-file once `keep_stdin_open()` is false. Raises
    `ValueError` if the command fails or prints too much. With `exit_code_only`, it may print any
    amount and leave children behind, and the result is empty.
    """
    caller = asyncio.get_running_loop()

    async def wait_for_end_of_input() -> None:
        while keep_stdin_open():
            await asyncio.sleep(STDIN_POLL_SECONDS)

    # The command may run in another thread, but `keep_stdin_open` must be called in this one.
    work = _run_command(
        arguments, stdin, lambda: run_on(caller, wait_for_end_of_input()), exit_code_only
    )
    return await run_on(subprocess_loop(), work)


async def _run_command(
    arguments: Sequence[str],
    stdin: bytes,
    end_of_input: Callable[[], Awaitable[None]],
    exit_code_only: bool,
) -> bytes:
    reap_orphans()
    starting = asyncio.ensure_future(_start_process(arguments, bool(stdin), not exit_code_only))

    def kill() -> None:
        kill_group(starting.result().pid)

    try:
        process = await asyncio.shield(starting)
        assert process.stderr
        writing = asyncio.ensure_future(_write_stdin(process.stdin, stdin, end_of_input))
        try:
            if process.stdout is None:
                stdout, stderr = b"", await _read_until_exit(process, process.stderr)
            else:
                stdout, stderr = await asyncio.gather(
                    _read_limited(process.stdout, kill), _read_limited(process.stderr, kill)
                )
            exit_code = await process.wait()
            reap_orphans(process.pid)
        finally:
            writing.cancel()
    except BaseException as error:
        if starting.done() and isinstance(error, RuntimeError) and starting.exception() is error:
            # asyncio could not start the thread that waits for the process.
            raise OSError(EAGAIN, _NO_THREAD) from None
        # Wait until the process has started: cancelling the start would leave its children running.
        process = await starting
        kill()
        with suppress(TimeoutError):  # pipes close only after they have been read to the end
            # Before Python 3.11.3, `asyncio.timeout` does not work in a cancelled task.
            await asyncio.wait_for(process.communicate(), KILL_TIMEOUT_SECONDS)  # noqa: TID251
        # A child that has left the process group may hold the pipes open forever.
        process._transport.close()  # type: ignore[attr-defined]
        if process.returncode is not None:
            reap_orphans(process.pid)
        raise
    check_output_size(stdout)
    check_output_size(stderr)
    if exit_code:
        raise CommandError(exit_code, stderr)
    return stdout


async def _start_process(
    arguments: Sequence[str], has_stdin: bool, has_stdout: bool
) -> asyncio.subprocess.Process:
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(SECRET_VARIABLE_PREFIXES)
    }
    return await start_group(
        arguments,
        stdin=asyncio.subprocess.PIPE if has_stdin else asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE if has_stdout else asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.PIPE,
        env=environment,
    )


async def _write_stdin(
    stream: asyncio.StreamWriter | None, data: bytes, end_of_input: Callable[[], Awaitable[None]]
) -> None:
    if stream is not None:
        stream.write(data)
        await end_of_input()
        stream.close()


async def _read_limited(stream: asyncio.StreamReader, kill: Callable[[], None]) -> bytes:
    """Read a stream to its end, keeping at most one byte more than `MAX_OUTPUT_BYTES`.

    Call `kill` if the stream exceeds that limit.
    """
    data = b""
    while chunk := await stream.read(MAX_OUTPUT_BYTES):
        data = (data + chunk)[: MAX_OUTPUT_BYTES + 1]
        if len(data) > MAX_OUTPUT_BYTES:
            kill()
    return data


async def _read_until_exit(
    process: asyncio.subprocess.Process, stream: asyncio.StreamReader
) -> bytes:
    """Read until the stream closes or the process exits, and return the last bytes read.

    If the process exits, its pipes are closed. `process.wait` is not used, because it also waits
    for every child that inherited the stream.
    """
    tail = b""
    exit_seen = False
    while not (stream.at_eof() or exit_seen):
        exit_seen = process.returncode is not None  # if so, read once more
        with suppress(TimeoutError):
            async with asyncio.timeout(EXIT_POLL_SECONDS):
                tail = (tail + await stream.read(MAX_OUTPUT_BYTES))[-MAX_OUTPUT_BYTES:]
    if exit_seen:
        process._transport.close()  # type: ignore[attr-defined]
    return tail


def check_output_size(output: bytes) -> bytes:
    """Return `output`, or raise `ValueError` if it is longer than `MAX_OUTPUT_BYTES`."""
    if len(output) > MAX_OUTPUT_BYTES:
        raise ValueError(f"the output has more than {MAX_OUTPUT_BYTES} bytes")
    return output
