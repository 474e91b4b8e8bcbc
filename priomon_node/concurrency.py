"""How an agent waits without standing still: for the time, for calls that may block, and for
commands.

Its clock counts ns, never runs backwards, and on Linux also counts the time in which the machine
was suspended. `time.monotonic` does not, so values would look younger than they are after a
suspend. asyncio's timers use it and then fire late; this clock shows by how much.

Calls that may block go to a thread beside the event loop. A thread stays once it has begun, so a
machine that has no room for another one costs an agent nothing that it did before. A command that
takes too long or prints too much is killed with all its children.
"""

from __future__ import annotations

import asyncio
import os
import signal
import time
from _thread import (
    # `Thread.start` waits for the new thread, for ever if there is no memory for it.
    start_new_thread,
)
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from errno import EAGAIN, EBUSY
from queue import SimpleQueue
from threading import Lock
from typing import Any, TypeVar

if hasattr(time, "CLOCK_BOOTTIME"):

    def now_ns() -> int:
        """The time since the machine booted."""
        return time.clock_gettime_ns(time.CLOCK_BOOTTIME)

else:
    now_ns = time.monotonic_ns


_offset = 0.0  # of the seconds that `next_tick` counts, from those of the event loop


def align_ticks(at: float) -> None:
    """Let beats fall together with a moment at which the process wakes up anyway (seconds of the
    event loop).
    """
    global _offset
    _offset = at % 1.0


def next_tick(seconds: float) -> float:
    """The beat that comes in about so many seconds, in those of the event loop.

    What waits for beats wakes the process up together.
    """
    now = asyncio.get_running_loop().time() - _offset
    return (now / seconds + 1.5) // 1 * seconds + _offset


async def sleep_until_tick(seconds: float) -> None:
    """Wait for about so many seconds, see `next_tick`."""
    await asyncio.sleep(next_tick(seconds) - asyncio.get_running_loop().time())


Result = TypeVar("Result")


class Worker:
    """A thread that makes calls, one after the other. It ends when nobody refers to it any more.

    A call that hangs, as on a dead network mount, holds up this worker only, neither the event loop
    nor the end of the process.
    """

    def __init__(self) -> None:
        self._given: SimpleQueue[tuple[Future[Any], Callable[[], Any]] | None] = SimpleQueue()
        self._is_started = self._busy = False

    async def call(self, work: Callable[[], Result]) -> Result:
        """What `work` returns or raises.

        Raises `OSError` while an earlier call still hangs, and if there is no room for a thread.
        """
        if self._busy:
            raise OSError(EBUSY, "an earlier call still hangs")
        outcome, self._busy = self.submit(work), True
        outcome.add_done_callback(lambda _: setattr(self, "_busy", False))
        return await asyncio.wrap_future(outcome)

    def submit(self, work: Callable[[], Result]) -> Future[Result]:
        """What `work` will return or raise.

        Raises `OSError` (EAGAIN) if there is no room for the thread.
        """
        if not self._is_started:
            try:
                start_new_thread(_do_all, (self._given,))
            except (RuntimeError, MemoryError):
                raise OSError(EAGAIN, "this machine has no room for another thread") from None
            self._is_started = True
        outcome: Future[Result] = Future()
        # So that a caller who stops waiting does not cancel it.
        outcome.set_running_or_notify_cancel()
        self._given.put((outcome, work))
        return outcome

    def __del__(self) -> None:
        self._given.put(None)


def _do_all(given: SimpleQueue[tuple[Future[Any], Callable[[], Any]] | None]) -> None:
    while (task := given.get()) is not None:
        outcome, work = task
        with suppress(Exception):  # there may be no memory to say how it ended
            try:
                outcome.set_result(work())
            except Exception as error:
                outcome.set_exception(error)
        del task, outcome, work  # or they would keep the thread's owner while it waits


class DiskWorker:
    """Runs file operations in a thread, in the order in which they were requested, and gives each
    `timeout` seconds.

    An operation whose caller was cancelled still runs to its end, and the next one waits for it. So
    a shutdown that interrupts a periodic save can still make the final save. After a timeout, calls
    fail at once until the slow operation has finished.
    """

    def __init__(self, timeout: float) -> None:
        self._timeout = timeout
        self._worker = Worker()
        self._lock = asyncio.Lock()
        self._timed_out: Future[Any] | None = None

    async def call(self, work: Callable[[], Result]) -> Result:
        """Return the result of `work`, or raise its exception.

        Raises `TimeoutError` or another `OSError` if the disk hangs.
        """
        outcome = None
        try:
            async with asyncio.timeout(self._timeout), self._lock:
                if self._timed_out is not None and not self._timed_out.done():
                    raise OSError(EBUSY, "an earlier call still hangs")
                outcome = self._worker.submit(work)
                return await asyncio.wrap_future(outcome)
        except TimeoutError:
            if outcome is not None:
                self._timed_out = outcome
            raise


class TimedWorker:
    """Makes calls that may hang, one after the other. One that does is left behind with its thread,
    and another thread takes the next.

    Threads may share it.
    """

    def __init__(self, patience: float = 2.0) -> None:
        self._patience = patience
        self._worker = Worker()
        self._hanging: dict[str, Future[Any]] = {}
        self._turn = Lock()

    def call(self, subject: str, work: Callable[[], Result]) -> Result:
        """What `work` returns or raises.

        Raises `OSError` if it takes too long, and from then on until it has ended.
        """
        with self._turn:
            if subject in self._hanging and not self._hanging[subject].done():
                raise OSError(EBUSY, "it does not answer")
            outcome = self._worker.submit(work)
            try:
                outcome.exception(self._patience)
            except TimeoutError:
                self._hanging[subject], self._worker = outcome, Worker()
                raise OSError(EBUSY, f"it does not answer within {self._patience:g} s") from None
            self._hanging.pop(subject, None)
        return outcome.result()


MAX_OUTPUT_BYTES = 65_536  # bytes
MAX_STDERR_CHARACTERS = 200  # characters of what a command says on stderr
STDIN_POLL_SECONDS = 0.2  # seconds between two looks whether what a command was given holds
KILL_TIMEOUT_SECONDS = 0.5  # seconds until a killed command is left to the system
# How variables begin that commands must not see.
SECRET_VARIABLE_PREFIXES = ("PRIOMON_KEY", "PRIOMON_NOTIFY")

_orphaned: set[int] = set()  # process groups of commands that have ended


async def run_command(
    words: Sequence[str], given: bytes = b"", holds: Callable[[], bool] = lambda: False
) -> bytes:
    """What a command prints when it reads `given`, and the end of its input as soon as that no
    longer `holds`.

    Raises `ValueError` when it fails or prints too much; cancelling kills it.
    """
    _reap()
    environment = {
        name: value
        for name, value in os.environ.items()
        if not name.startswith(SECRET_VARIABLE_PREFIXES)
    }
    pipe = asyncio.subprocess.PIPE
    source = pipe if given else asyncio.subprocess.DEVNULL
    start = asyncio.create_subprocess_exec(
        *words, stdin=source, stdout=pipe, stderr=pipe, env=environment, start_new_session=True
    )
    starting = asyncio.ensure_future(start)

    def kill() -> None:
        with suppress(ProcessLookupError):
            os.killpg(starting.result().pid, signal.SIGKILL)

    try:
        process = await asyncio.shield(starting)
        assert process.stdout
        assert process.stderr
        giving = asyncio.ensure_future(_give(process.stdin, given, holds))
        try:
            answer, complaint = await asyncio.gather(
                _start_of(process.stdout, kill), _start_of(process.stderr, kill)
            )
            code = await process.wait()
            _reap(process.pid)
        finally:
            giving.cancel()
    except BaseException as error:
        if starting.done() and isinstance(error, RuntimeError) and starting.exception() is error:
            # Which waits for its end.
            raise OSError(EAGAIN, "this machine has no room for another thread") from None
        # Cancelling a start that is under way would leave the command's children.
        process = await starting
        kill()
        with suppress(TimeoutError):
            # Pipes close when they have been read to their end.
            await asyncio.wait_for(process.communicate(), KILL_TIMEOUT_SECONDS)
        process._transport.close()  # type: ignore[attr-defined]  # or never, if a child has left the group and holds them
        if process.returncode is not None:
            _reap(process.pid)
        raise
    check_output_size(max(answer, complaint, key=len))
    if code:
        raise ValueError(
            (
                f"exit code {code} "
                f"{complaint.decode(errors='replace').strip()[-MAX_STDERR_CHARACTERS:]}"
            ).strip()
        )
    return answer


def _reap(*groups: int) -> None:
    """Wait for the children of commands that have ended.

    Process 1 of a container inherits them, and dead ones would pile up.
    """
    _orphaned.update(groups)
    for group in [*_orphaned]:
        try:
            while os.waitpid(-group, os.WNOHANG)[0]:
                pass
        except ChildProcessError:
            _orphaned.discard(group)


async def _give(
    stdin: asyncio.StreamWriter | None, given: bytes, holds: Callable[[], bool]
) -> None:
    """Write to a command that reads something."""
    if stdin is not None:
        stdin.write(given)
        while holds():
            await asyncio.sleep(STDIN_POLL_SECONDS)
        stdin.close()


async def _start_of(stream: asyncio.StreamReader, kill: Callable[[], None]) -> bytes:
    """Read a stream to its end, up to one byte past the largest answer.

    A command that writes more is killed.
    """
    gathered = b""
    while piece := await stream.read(MAX_OUTPUT_BYTES):
        gathered = (gathered + piece)[: MAX_OUTPUT_BYTES + 1]
        if len(gathered) > MAX_OUTPUT_BYTES:
            kill()
    return gathered


def check_output_size(answer: bytes) -> bytes:
    """An answer that is not too long. Raises `ValueError`."""
    if len(answer) > MAX_OUTPUT_BYTES:
        raise ValueError(f"found more than {MAX_OUTPUT_BYTES} bytes")
    return answer
