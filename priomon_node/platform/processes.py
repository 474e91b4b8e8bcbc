"""Subprocesses, and the user and resources of this process.

Every client subcommand imports this module, so it delays imports that only some of them need.
"""

from __future__ import annotations

import os
import re
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from priomon_node.platform import IS_WINDOWS

if TYPE_CHECKING:
    from asyncio.subprocess import Process

SHELL = ("cmd.exe", "/c") if IS_WINDOWS else ("/bin/sh", "-c")  # followed by a command line
MAX_WINDOWS_SOCKETS = 512  # the most that Python's `select` accepts there
PIPE_POLL_SECONDS = 0.05
_ARG_START_FIELD = 45  # the index of `arg_start` among the fields after `comm`; see proc(5)

_unreaped_groups: set[int] = set()  # process groups of finished commands that may have children


# Subprocesses

SHELL_OPERATORS = frozenset({"|", "||", "&&"})
# A word of a command line, with its quotes and backslashes still in place.
_RAW_WORD = re.compile(r"""(?:[^\s'"\\]|\\.|'[^']*'|"(?:[^"\\]|\\.)*")+""", re.DOTALL)


def split_command(line: str) -> list[str]:
    """Split a command line into words. Raises `ValueError` for an unclosed quote.

    On Windows a backslash is an ordinary character, because it occurs in paths.
    """
    from shlex import shlex

    lexer = shlex(line, posix=True)
    lexer.whitespace_split = True
    lexer.commenters = ""
    if IS_WINDOWS:
        lexer.escape = ""
    return list(lexer)


def needs_shell(line: str) -> bool:
    """Return whether a command line has one of `SHELL_OPERATORS` as a word, outside quotes."""
    if IS_WINDOWS:
        line = line.replace("\\", "/")  # a backslash escapes nothing
    return not SHELL_OPERATORS.isdisjoint(_RAW_WORD.findall(line))


async def start_group(arguments: Sequence[str], **options: Any) -> Process:
    """Start a command in a process group of its own, which Ctrl-C in the terminal does not reach.

    `options` are those of `asyncio.create_subprocess_exec`.
    """
    import asyncio
    import subprocess

    if sys.platform == "win32":
        options["creationflags"] = subprocess.CREATE_NEW_PROCESS_GROUP | subprocess.CREATE_NO_WINDOW
        if tuple(arguments[:-1]) == SHELL:  # cmd.exe does not understand the usual quoting
            return await asyncio.create_subprocess_shell(arguments[-1], **options)
    return await asyncio.create_subprocess_exec(*arguments, start_new_session=True, **options)


def kill_group(pid: int) -> None:
    """Kill a process from `start_group` together with its children, if they still run."""
    if sys.platform == "win32":
        import psutil

        with suppress(psutil.Error):
            leader = psutil.Process(pid)
            for process in (leader, *leader.children(recursive=True)):
                with suppress(psutil.Error):
                    process.kill()
    else:
        from signal import SIGKILL

        # macOS raises PermissionError for a group that has only zombies.
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(pid, SIGKILL)


def reap_orphans(*groups: int) -> None:
    """Reap the orphaned children in these process groups, and in those of earlier calls.

    An agent that runs as PID 1 in a container inherits these processes, and zombies would pile up.
    """
    if sys.platform == "win32":
        return
    _unreaped_groups.update(groups)
    for group in list(_unreaped_groups):
        try:
            while os.waitpid(-group, os.WNOHANG)[0]:
                pass
        except ChildProcessError:
            _unreaped_groups.discard(group)


def wait_until_stdin_closes(timeout: float) -> bool:
    """Return whether standard input, an empty pipe, is closed within `timeout` seconds."""
    if sys.platform == "win32":  # where `select` accepts only sockets
        import ctypes
        import msvcrt

        pipe = ctypes.c_void_p(msvcrt.get_osfhandle(sys.stdin.fileno()))
        deadline = time.monotonic() + timeout
        while ctypes.windll.kernel32.PeekNamedPipe(pipe, None, 0, None, None, None):
            if time.monotonic() >= deadline:
                return False
            time.sleep(PIPE_POLL_SECONDS)
        return True
    from select import select

    return bool(select([sys.stdin], [], [], timeout)[0])


# This process


def is_root() -> bool:
    """Return whether this process runs as root. On Windows it never does."""
    return sys.platform != "win32" and os.geteuid() == 0


def user_name() -> str:
    """Return the name of this process's user. After `su`, LOGNAME may still name the old one."""
    if sys.platform == "win32":
        return os.getlogin()
    import pwd

    return pwd.getpwuid(os.geteuid()).pw_name


def process_memory() -> tuple[int, int]:
    """Return the virtual and resident size of this process in bytes, or zeros if unknown."""
    if sys.platform == "linux":  # importing psutil would add 1 MB
        try:
            virtual, resident = Path("/proc/self/statm").read_bytes().split()[:2]
        except (OSError, ValueError):
            return 0, 0
        page_size = os.sysconf("SC_PAGE_SIZE")
        return int(virtual) * page_size, int(resident) * page_size
    import psutil

    memory = psutil.Process().memory_info()
    return memory.vms, memory.rss


def open_file_limit() -> int:
    """Return how many files and sockets this process may have open."""
    if sys.platform == "win32":
        return MAX_WINDOWS_SOCKETS
    import resource

    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return sys.maxsize if limit == resource.RLIM_INFINITY else limit


def count_open_files() -> int | None:
    """Return the number of open file descriptors, or None if the system does not list them."""
    try:
        return sum(1 for _ in Path("/dev/fd").iterdir())
    except OSError:
        return None


def describe_errno(number: int) -> str:
    """Return the text of an error number like `os.strerror`, also for Windows' socket errors."""
    if sys.platform == "win32":
        import ctypes
        from errno import WSABASEERR

        if number >= WSABASEERR:
            return ctypes.FormatError(number).rstrip(".")
    return os.strerror(number)


def hide_from_process_list(*secrets: str) -> None:
    """Overwrite arguments of this process with asterisks, so that `ps` does not show them.

    mysql does the same with passwords. This works on Linux and does nothing elsewhere.
    """
    with suppress(OSError, ValueError, IndexError):  # emulators show a shorter /proc/self/stat
        stat_fields = Path("/proc/self/stat").read_text().rpartition(")")[2].split()
        start = int(stat_fields[_ARG_START_FIELD])
        arguments = Path("/proc/self/cmdline").read_bytes()
        with Path("/proc/self/mem").open("r+b", buffering=0) as memory:
            for secret in filter(None, map(os.fsencode, secrets)):
                whole_value = rb"(?:(?<=[\0=])|(?<=\0-\w))" + re.escape(secret) + rb"(?=\0)"
                for match in re.finditer(whole_value, arguments):
                    memory.seek(start + match.start())
                    memory.write(b"*" * len(secret))
