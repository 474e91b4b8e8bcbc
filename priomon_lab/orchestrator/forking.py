"""Starts agents by forking one process that has loaded their code; see cli/fork_server.py.

This saves most of the time and much of the memory of each further agent. The orchestrator cannot
fork them itself, because it has threads and the simulator's libraries. The fork server of
`multiprocessing` would run a user's main script again in every agent.
"""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from threading import Event, Thread
from typing import NamedTuple

CAN_FORK = sys.platform == "linux"  # the system libraries of macOS do not survive a fork


class Launch(NamedTuple):
    """The options of an agent, and the path of its network namespace, if it has its own."""

    arguments: Sequence[str]
    namespace: str | None = None


class ForkedProcess:
    """A child of the fork server, with the parts of `subprocess.Popen` that `LocalAgents` uses."""

    def __init__(self, server: subprocess.Popen[bytes], log: int) -> None:
        self._server = server
        self.stderr = os.fdopen(log, "rb")
        self.pid: int | None = None  # until it has been forked
        self.returncode: int | None = None
        self._exited = Event()

    def note_exit(self, returncode: int) -> None:
        """Record the exit code, unless it is already known."""
        if self.returncode is None:
            self.returncode = returncode
            self._exited.set()

    def poll(self) -> int | None:
        """Return the exit code, or None while the process runs."""
        return self.returncode

    def wait(self, timeout: float | None = None) -> int | None:
        """Return the exit code once the process has exited. Raises `subprocess.TimeoutExpired`."""
        if not self._exited.wait(timeout):
            raise subprocess.TimeoutExpired("agent", timeout or 0)
        return self.returncode

    def send_signal(self, number: int) -> None:
        """Signal the process, or the server if that has not forked it yet."""
        if self.returncode is not None:
            return
        if self.pid is None:
            self._server.send_signal(number)
        else:
            with suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def terminate(self) -> None:
        """Ask the process to exit."""
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        """End the process at once."""
        self.send_signal(signal.SIGKILL)


class ForkServer:
    """A server that forks one of the `processes` for each of the `launches`. Raises `OSError`.

    `launcher` is a command that runs the server.
    """

    def __init__(
        self, launches: Sequence[Launch], environment: Mapping[str, str], launcher: Sequence[str]
    ) -> None:
        readers: list[int] = []
        writers: list[int] = []
        try:
            for _ in launches:
                reader, writer = os.pipe()
                readers.append(reader)
                writers.append(writer)
            self._server = subprocess.Popen(
                [*launcher, sys.executable, "-m", "priomon_lab.cli.fork_server"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=writers[0],  # if the code cannot be loaded, the first agent says why
                pass_fds=writers,
                env=environment,
                process_group=0,  # Ctrl-C must reach only the orchestrator
            )
        except OSError:
            for reader in readers:
                os.close(reader)
            raise
        finally:
            for writer in writers:
                os.close(writer)
        self.processes = [ForkedProcess(self._server, reader) for reader in readers]
        requests = [
            launch._asdict() | {"log": log} for launch, log in zip(launches, writers, strict=True)
        ]
        self._thread = Thread(target=self._serve, args=[json.dumps(requests)], daemon=True)
        self._thread.start()

    def wait(self) -> None:
        """Wait for the server, which exits after its last agent."""
        self._thread.join()

    def _serve(self, requests: str) -> None:
        server = self._server
        assert server.stdin is not None and server.stdout is not None
        with suppress(BrokenPipeError), server.stdin:
            server.stdin.write(requests.encode())
        with server.stdout:
            for line in server.stdout:
                match line.split():
                    case [index, b"pid", pid]:
                        self.processes[int(index)].pid = int(pid)
                    case [index, b"returncode", code]:
                        self.processes[int(index)].note_exit(int(code))
        for process in self.processes:
            process.note_exit(server.wait())
