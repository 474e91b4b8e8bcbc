"""The collectors' access to files, commands, sockets and clocks. Tests substitute a subclass."""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from priomon_core.errors import PriomonError

TIMEOUT_SECONDS = 10.0
KILL_TIMEOUT_SECONDS = 1.0
MAX_RESPONSE_BYTES = 16_000_000

# Collectors usually run as root, so programs are never looked up in PATH.
PROGRAM_DIRECTORIES = (
    "usr/sbin",
    "usr/bin",
    "sbin",
    "bin",
    "usr/local/sbin",
    "usr/local/bin",
    "run/current-system/sw/bin",  # NixOS
)


class ReadError(PriomonError):
    """A data source, such as a command, socket or device, cannot be read. The message says why."""


class NotFoundError(ReadError):
    """An HTTP request was answered with status 404."""


class Output(NamedTuple):
    """The exit status and the output of a command."""

    status: int
    stdout: str
    stderr: str = ""

    def checked(self) -> str:
        """Return the standard output, or raise `ReadError` if the command failed."""
        if self.status != 0:
            first_line = self.stderr.strip().partition("\n")[0]
            raise ReadError(first_line or f"the command exited with status {self.status}")
        return self.stdout


class Host:
    """The machine to inspect. Collectors build all their paths from `root`.

    If `reuse_results` is true, collectors may repeat a recent result that is costly to renew.
    """

    def __init__(
        self,
        environment: Mapping[str, str],
        root: Path = Path("/"),
        timeout_seconds: float = TIMEOUT_SECONDS,
        reuse_results: bool = True,
    ) -> None:
        self.environment = environment
        self.root = root
        self.reuse_results = reuse_results
        self._timeout_seconds = timeout_seconds
        self._abandoned: dict[tuple[str, ...], subprocess.Popen[str]] = {}  # by command

    def unix_time(self) -> float:
        """Return the current Unix time in seconds."""
        return time.time()  # noqa: TID251 (systemd and the engines use this clock too)

    def monotonic_time(self) -> float:
        """Return the seconds since boot, on the clock that systemd uses."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Wait between two readings."""
        time.sleep(seconds)

    def find_program(self, name: str) -> Path | None:
        """Return the absolute path of a system program, or None if it is not installed."""
        for directory in PROGRAM_DIRECTORIES:
            path = self.root / directory / name
            if os.access(path, os.X_OK):
                return path
        return None

    def require_access(self, device: Path) -> None:
        """Raise `ReadError` if a device exists and this process may not open it."""
        if os.access(device, os.F_OK) and not os.access(device, os.R_OK):
            raise ReadError(f"permission denied for {device}")

    def is_running(self, name: str, *arguments: str) -> bool:
        """Return whether this user runs a program whose first arguments are `arguments`."""
        for process in self.root.glob("proc/[0-9]*"):
            with suppress(OSError):  # the process has exited
                if read_text(process / "comm") != name or process.stat().st_uid != os.geteuid():
                    continue
                _, *actual = read_text(process / "cmdline").split("\0")
                if tuple(actual[: len(arguments)]) == arguments:
                    return True
        return False

    def run(self, name: str, *arguments: str) -> Output:
        """Run a system program. Raises `ReadError` if it cannot start or times out."""
        program = self.find_program(name)
        if program is None:
            raise ReadError(f"{name} is not installed")
        earlier = self._abandoned.get((name, *arguments))
        if earlier is not None and earlier.poll() is None:
            raise ReadError(f"an earlier run of {name} hangs and cannot be killed")
        try:
            process = subprocess.Popen(
                [program, *arguments],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                env={"LC_ALL": "C", "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
                encoding="utf-8",
                errors="replace",
            )
        except OSError as error:
            raise ReadError(f"{program} cannot be started: {error.strerror}") from None
        try:
            stdout, stderr = process.communicate(timeout=self._timeout_seconds)
        except subprocess.TimeoutExpired:
            _abandon(process)
            self._abandoned[name, *arguments] = process
            raise ReadError(f"{name} timed out after {self._timeout_seconds:g} s") from None
        return Output(process.returncode, stdout, stderr)

    def get_json(self, socket_path: Path, target: str) -> Any:
        """Send a GET request to a Unix socket and parse the response. Raises `ReadError`."""
        try:
            response = self._request(socket_path, target)
        except PermissionError:
            raise ReadError(f"permission denied for {socket_path}") from None
        except TimeoutError:
            raise ReadError(f"{socket_path} timed out after {self._timeout_seconds:g} s") from None
        except OSError as error:
            raise ReadError(f"{socket_path}: {error.strerror or error}") from None

        head, _, body = response.partition(b"\r\n\r\n")
        status_line = re.match(rb"HTTP/1\.[01] (\d{3})", head)
        if status_line is None:
            raise ReadError(f"{socket_path} sent an invalid HTTP response")
        status = int(status_line[1])
        if status != 200:
            error_type = NotFoundError if status == 404 else ReadError
            raise error_type(f"{socket_path} responded with HTTP {status}")
        try:
            return json.loads(body)
        except ValueError:
            raise ReadError(f"{socket_path} sent invalid JSON") from None

    def _request(self, socket_path: Path, target: str) -> bytes:
        """Return the whole response to a GET request, with one deadline for all of it.

        An HTTP/1.0 response is never chunked and ends with the connection, so this needs no HTTP
        library. Importing `http.client` would take longer than querying 30 containers.
        """
        deadline = time.monotonic() + self._timeout_seconds
        response = bytearray()
        with socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(self._timeout_seconds)
            connection.connect(str(socket_path))
            connection.sendall(f"GET {target} HTTP/1.0\r\nHost: localhost\r\n\r\n".encode())
            while (remaining := deadline - time.monotonic()) > 0:
                connection.settimeout(remaining)
                received = connection.recv(65536)
                if not received:
                    return bytes(response)
                response += received
                if len(response) > MAX_RESPONSE_BYTES:
                    raise ReadError(f"{socket_path} sent more than {MAX_RESPONSE_BYTES:,} bytes")
        raise TimeoutError


def _abandon(process: subprocess.Popen[str]) -> None:
    """Kill a process and wait only briefly, because it never exits if blocked on a dead disk."""
    process.kill()
    for pipe in (process.stdout, process.stderr):
        if pipe is not None:
            pipe.close()
    with suppress(subprocess.TimeoutExpired):
        process.wait(KILL_TIMEOUT_SECONDS)


def read_text(file: Path | str) -> str:
    """Return the text of a file without surrounding white space. Raises `OSError`."""
    # For the small files in /proc and /sys, this is several times as fast as `Path.read_text`.
    with open(file, "rb", buffering=0) as opened:  # noqa: PTH123
        return opened.readall().decode(errors="replace").strip()


def read_optional(file: Path | str) -> str:
    """Return the text of a sysfs attribute, or an empty string if it is not available."""
    try:
        return read_text(file)
    except OSError:
        return ""


def list_directory(directory: Path) -> list[Path]:
    """Return the sorted entries of a directory, or nothing if it does not exist.

    Unlike `Path.glob`, this raises `OSError` if the directory cannot be read.
    """
    try:
        return sorted(directory.iterdir())
    except FileNotFoundError:
        return []
