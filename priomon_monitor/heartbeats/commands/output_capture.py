"""Passes a job's output on, as `tee` does, and keeps its end."""

from __future__ import annotations

import os
import select
import subprocess
import sys
import time
from threading import Lock, Thread
from typing import IO

TAIL_BYTES = 4096  # what an agent keeps
CHUNK_BYTES = 1 << 20  # the most that a pipe holds
# The job's last output may still be in the pipes when it exits. A process that it has left running
# keeps them open, and must delay neither the report nor the exit.
DRAIN_SECONDS = 1.0
STDIN, STDOUT, STDERR = 0, 1, 2


class OutputCapture:
    """The end of a job's standard output and standard error, in the order of their arrival."""

    def __init__(self) -> None:
        self._tail = b""
        self._lock = Lock()
        self._threads: list[Thread] = []
        self._end_reader, self._end_writer = os.pipe()  # tells the threads that the job is over

    def start(self, process: subprocess.Popen[bytes]) -> None:
        """Start copying from the pipes of `process` to this process's own output."""
        for pipe, target in ((process.stdout, STDOUT), (process.stderr, STDERR)):
            thread = Thread(target=self._copy, args=(pipe, target), daemon=True)
            thread.start()
            self._threads.append(thread)

    def add(self, data: bytes) -> None:
        """Append to the captured output."""
        with self._lock:
            self._tail = (self._tail + data)[-TAIL_BYTES:]

    def tail(self) -> bytes:
        """Return the end of the output of a job that has exited."""
        deadline = time.monotonic() + DRAIN_SECONDS
        for thread in self._threads:
            thread.join(max(deadline - time.monotonic(), 0))
        return self._tail

    def wait(self) -> None:
        """Pass on the rest of the job's output, and leave a relay for each pipe that stays open."""
        self.tail()
        os.write(self._end_writer, b".")
        for thread in self._threads:
            thread.join()
        os.close(self._end_reader)
        os.close(self._end_writer)

    def _copy(self, pipe: IO[bytes], target: int) -> None:
        with pipe:
            final_reads = 2  # one for all that the job has left in the pipe, and one for its end
            while True:
                if sys.platform != "win32":  # where only sockets can be waited for
                    ready, _, _ = select.select([pipe.fileno(), self._end_reader], [], [])
                    if self._end_reader in ready:
                        is_open = pipe.fileno() not in ready or not final_reads
                        if is_open and _start_relay(pipe, target):
                            return
                        final_reads -= 1
                data = os.read(pipe.fileno(), CHUNK_BYTES)
                self.add(data)
                if not _pass_on(data, target):
                    return


def _pass_on(data: bytes, target: int) -> bool:
    """Write what was read from a pipe, and return whether to go on reading."""
    try:
        rest = data
        while rest:
            rest = rest[os.write(target, rest) :]
    except BrokenPipeError:
        return False  # closing the pipe tells the job, as it would without capturing
    except OSError:
        pass  # a full disk under the log file must not stop the job
    return bool(data)


def _start_relay(pipe: IO[bytes], target: int) -> bool:
    """Start a process that copies a pipe until it is closed. Return whether that has worked.

    Without a reader, the next write would kill the process that the job has left running.
    """
    try:
        subprocess.Popen(
            [sys.executable, "-I", "-S", __file__],
            stdin=pipe,
            stdout=target,
            stderr=subprocess.DEVNULL,
            cwd="/",
            start_new_session=True,
        )
    except OSError:
        return False
    return True


if __name__ == "__main__":  # the relay, which can import only the standard library
    while _pass_on(os.read(STDIN, CHUNK_BYTES), STDOUT):
        pass
