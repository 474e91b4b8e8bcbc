"""Run commands in turns, so that all of them meet the same load on a busy host. Needs Linux."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from resource import struct_rusage

TURN_SECONDS = 0.1


class Contender:
    """A command that runs only during its turns, together with the processes that it starts."""

    def __init__(self, command: Sequence[str], folder: Path) -> None:
        self.usage: struct_rusage | None = None  # known once the command has ended
        self._process = subprocess.Popen(command, cwd=folder, process_group=0)

    def resume(self) -> None:
        """Start this command's turn."""
        os.killpg(self._process.pid, signal.SIGCONT)

    def pause(self) -> None:
        """End this command's turn. Raises `CalledProcessError` if the command has failed."""
        # The parent goes first, because it cannot stop while it waits for a child to start.
        os.kill(self._process.pid, signal.SIGSTOP)
        _, status, usage = os.wait4(self._process.pid, os.WUNTRACED)
        if os.WIFSTOPPED(status):
            os.killpg(self._process.pid, signal.SIGSTOP)
            return
        self.usage = usage
        self._process.returncode = os.waitstatus_to_exitcode(status)
        if self._process.returncode:
            raise subprocess.CalledProcessError(self._process.returncode, self._process.args)

    def kill(self) -> None:
        """End the command, unless it has ended by itself."""
        if self.usage is None:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()


def run_in_turns(commands: Sequence[tuple[Sequence[str], Path]]) -> list[struct_rusage]:
    """Run each command in its folder, one at a time, and return the resources that each used."""
    contenders = []
    with ExitStack() as stack:  # after an error or Ctrl-C, no paused process stays behind
        for command, folder in commands:
            contenders.append(contender := Contender(command, folder))
            stack.callback(contender.kill)
            contender.pause()
        while waiting := [each for each in contenders if each.usage is None]:
            for contender in waiting:
                contender.resume()
                time.sleep(TURN_SECONDS)
                contender.pause()
    return [each.usage for each in contenders if each.usage]
