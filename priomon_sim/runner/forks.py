"""A forked copy of this process, which computes tasks without changing the original.

`multiprocessing` does not fit: its workers cannot have children, and it closes a child's standard
input, which a debugger needs.
"""

from __future__ import annotations

import gc
import os
import signal
import sys
import time
import traceback
import warnings
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout
from io import BytesIO, TextIOWrapper
from multiprocessing.connection import Connection, Pipe
from threading import Thread
from typing import Any, Generic, NamedTuple, NoReturn, TypeVar

from priomon_core.errors import PriomonError
from priomon_sim.runner.pools import RunTimeoutError, WorkerDiedError, serve_tasks

T = TypeVar("T")
R = TypeVar("R")

PARENT_CHECK_SECONDS = 0.5


class _Output(NamedTuple):
    stream: str  # stdout or stderr
    text: str


class Fork(Generic[T, R]):
    """A child process that applies `work` to tasks, until it is closed or its parent dies.

    The parent prints the child's output, because only it can reach a notebook or a progress bar.
    """

    def __init__(self, work: Callable[[T], R]) -> None:
        self._pipe, child_end = Pipe()
        self._exit_code: int | None = None
        parent = os.getpid()
        # Python warns if there are other threads. The child uses none of their streams and sockets.
        with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
            self._pid = os.fork()
        if self._pid == 0:
            _run_child(child_end, work, parent)
        child_end.close()

    def compute(self, task: T, timeout: float | None = None) -> R:
        """Return the result of a task. Raises `WorkerDiedError` and `RunTimeoutError`."""
        started = time.monotonic()
        try:
            self._pipe.send(task)
            while True:
                if timeout is not None:
                    remaining = started + timeout - time.monotonic()
                    if remaining <= 0 or not self._pipe.poll(remaining):
                        raise RunTimeoutError.after(timeout)
                answer: R | _Output | PriomonError = self._pipe.recv()
                if isinstance(answer, PriomonError):
                    raise answer
                if not isinstance(answer, _Output):
                    return answer
                print(answer.text, end="", file=getattr(sys, answer.stream), flush=True)
        except (EOFError, OSError):
            self.close()
            raise WorkerDiedError.with_code(self._exit_code) from None

    def close(self) -> None:
        """Kill the child."""
        if not self._pipe.closed:
            self._pipe.close()
            os.kill(self._pid, signal.SIGKILL)
            self._exit_code = os.waitstatus_to_exitcode(os.waitpid(self._pid, 0)[1])


def _run_child(pipe: Connection, work: Callable[[Any], Any], parent: int) -> NoReturn:
    try:
        gc.freeze()  # the parent's garbage may own files, which only the parent must clean up
        signal.set_wakeup_fd(-1)  # it belongs to the parent's event loop
        Thread(target=_exit_with_parent, args=(parent,), daemon=True).start()
        with redirect_stdout(_forward(pipe, "stdout")), redirect_stderr(_forward(pipe, "stderr")):
            try:
                serve_tasks(pipe, work)
            except BaseException:
                traceback.print_exc()
    finally:
        os._exit(os.EX_SOFTWARE)  # never return into the parent's code


def _exit_with_parent(parent: int) -> NoReturn:
    while os.getppid() == parent:
        time.sleep(PARENT_CHECK_SECONDS)
    os._exit(0)


def _forward(pipe: Connection, stream: str) -> TextIOWrapper:
    """Return a file whose lines the parent writes to its `stream`."""

    class Sender(BytesIO):
        def write(self, data: Any) -> int:
            pipe.send(_Output(stream, bytes(data).decode(errors="replace")))
            return len(data)

    return TextIOWrapper(Sender(), "utf-8", "backslashreplace", line_buffering=True)
