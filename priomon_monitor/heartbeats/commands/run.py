"""The subcommand `heartbeat run`, which runs a job and reports its start and its exit code.

Monitoring must never keep a job from running. A failure to report is therefore only a warning.
"""

from __future__ import annotations

import errno
import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from types import FrameType
from typing import NamedTuple
from urllib.parse import quote
from uuid import uuid4

import click

from priomon_core.errors import PriomonError
from priomon_monitor.heartbeats.commands.output_capture import OutputCapture
from priomon_node.cli import examples
from priomon_node.cli.common import connection_options, open_client
from priomon_node.client.http_client import Client, ClientError
from priomon_node.platform import IS_WINDOWS
from priomon_node.platform.processes import hide_from_process_list
from priomon_node.runtime.types import Json
from priomon_node.settings.default_paths import local_agent_url

START_TIMEOUT_SECONDS = 2.0  # short, because the job waits
END_TIMEOUT_SECONDS = 10.0
END_RETRY_SECONDS = (2.0, 8.0)  # long enough for an agent to restart
# Exit codes as in a shell
CANNOT_EXECUTE, NOT_FOUND, SIGNAL_BASE = 126, 127, 128
MAX_EXIT_CODE = 255  # that a ping can report; Windows has larger ones
FORWARDED_SIGNALS = ("SIGTERM", "SIGHUP", "SIGUSR1", "SIGUSR2")
TERMINAL_SIGNALS = ("SIGINT", "SIGQUIT", "SIGBREAK")  # a terminal sends these to the job too
PING_URL = re.compile(r"(?P<agent>https?://.+)(?P<path>/ping/[\w-]+)/?")
FLAGS = ("--capture-output", "--help")  # all other options take a value


class Ping(NamedTuple):
    """A report about a run."""

    event: str
    run_id: str
    seconds: float | None = None
    output: bytes = b""

    @property
    def query(self) -> str:
        """The query string that gives the run's ID, machine and duration."""
        duration = "" if self.seconds is None else f"&ping={self.seconds * 1000:.0f}"
        machine = quote(socket.gethostname().partition(".")[0], errors="replace")
        return f"?rid={self.run_id}&machine={machine}{duration}"


SendPing = Callable[[str, Ping, float], Json]  # takes an agent's URL, a ping and a timeout


class JobCommand(click.Command):
    """A command whose options end where the job's command begins, even without `--`."""

    def parse_args(self, context: click.Context, arguments: list[str]) -> list[str]:
        """Parse the arguments, leaving options such as the -h of `df -h` to the job."""
        has_name = False
        index = 0
        while index < len(arguments):
            before, word, after = arguments[:index], arguments[index], arguments[index + 1 :]
            if word == "--":
                if not has_name:  # as with an unset $PING_URL; the job's first word is not a name
                    arguments = [*before, "", "--", *after]
                break
            if word.startswith("-"):
                index += 1 if "=" in word or word in FLAGS else 2
            elif has_name:
                arguments = [*before, "--", word, *after]
                break
            else:
                has_name = True
                index += 1
        return super().parse_args(context, arguments)


@click.command(
    cls=JobCommand,
    epilog=examples(
        "priomon heartbeat run backup -- restic backup /srv",
        "priomon heartbeat run backup --fallback http://nas:7947 -- ./backup.sh",
        'priomon heartbeat run "$PING_URL" --capture-output -- ./backup.sh',
    ),
)
@click.argument("name")
@click.argument("command", nargs=-1, required=True)
@click.option(
    "--fallback",
    "fallbacks",
    multiple=True,
    metavar="URL",
    help="Another agent to report to if the first one fails. Can be repeated.",
)
@click.option(
    "--capture-output",
    is_flag=True,
    help="If the job fails, report the last 4 kB of its output too. Only admins can read them.",
)
@connection_options
def run(
    name: str,
    command: Sequence[str],
    fallbacks: Sequence[str],
    capture_output: bool,
    url: str,
    token_file: Path | None,
    key_file: Path | None,
    ca_file: Path | None,
) -> None:
    """Run a job, and report its start and its exit code.

    NAME is the heartbeat's name, which needs admin rights, or its ping URL, which needs none. If
    the agent in that URL does not answer, the fallbacks and this machine's agent are tried. The job
    runs even if no agent answers, and its exit code becomes that of this command.
    """
    send: SendPing
    if match := PING_URL.fullmatch(name):
        hide_from_process_list(name, *fallbacks)
        agents = [match["agent"], *fallbacks]
        with suppress(PriomonError):  # the environment may name an invalid address
            agents.append(url or local_agent_url(os.environ))
        send = partial(_ping_by_token, match["path"], ca_file)
    else:
        agents = [url, *fallbacks]
        connect = partial(open_client, token_file=token_file, key_file=key_file, ca_file=ca_file)
        send = partial(_ping_by_name, name, connect)
    reporter, run_id = Reporter(send, agents), str(uuid4())
    reporter.report(Ping("start", run_id), START_TIMEOUT_SECONDS)  # only the end must arrive
    capture = OutputCapture() if capture_output else None
    started = time.monotonic()
    exit_code = _run_job(command, capture)
    seconds = time.monotonic() - started
    event = str(exit_code if exit_code <= MAX_EXIT_CODE else "fail")
    output = capture.tail() if capture is not None and exit_code else b""
    if problem := reporter.report_end(Ping(event, run_id, seconds, output)):
        click.echo(
            f"priomon: no agent confirmed receiving the job's exit code: {problem}", err=True
        )
    if capture is not None:
        capture.wait()
    sys.exit(exit_code)


class Reporter:
    """Sends each ping to the first of several agents that accepts it.

    If that agent is cut off from the cluster, the next one gets the ping too.
    """

    def __init__(self, send: SendPing, urls: Sequence[str]) -> None:
        self._send = send
        self._urls = list(dict.fromkeys(urls))

    def report(self, ping: Ping, timeout: float) -> str | None:
        """Try each agent once. Return None on success, or else the agents' error messages."""
        problems = []
        is_accepted = False
        for url in self._urls:
            try:
                response = self._send(url, ping, timeout)
            except Exception as error:  # whatever it is, the job must run and keep its exit code
                problems.append(str(error))
                continue
            is_accepted = True
            if not response.get("is_cut_off"):
                self._urls.remove(url)
                self._urls.insert(0, url)  # the next ping need not wait for a dead agent
                break
        return None if is_accepted else "; ".join(dict.fromkeys(problems))

    def report_end(self, ping: Ping) -> str | None:
        """Like `report`, but retry. The last attempt omits the output, in case it is too long."""
        problem = self.report(ping, END_TIMEOUT_SECONDS)
        for attempt, seconds in enumerate(END_RETRY_SECONDS, start=1):
            if problem is None:
                break
            time.sleep(seconds)
            if attempt == len(END_RETRY_SECONDS):
                ping = ping._replace(output=b"")
            problem = self.report(ping, END_TIMEOUT_SECONDS)
        return problem


def _ping_by_name(
    name: str, connect: Callable[[str], Client], url: str, ping: Ping, timeout: float
) -> Json:
    if not name or "/" in name:  # do not send or print it, because it may contain a token
        raise ClientError("expected a heartbeat's name, or a URL that ends in /ping/TOKEN")
    path = f"/v1/heartbeats/{quote(name, safe='')}/ping{ping.query}"
    body = {"event": ping.event, "output": ping.output.decode(errors="replace")}
    with closing(connect(url)) as client:
        return client.request("POST", path, "ok", body, timeout)


def _ping_by_token(path: str, ca_file: Path | None, url: str, ping: Ping, timeout: float) -> Json:
    url = url.rstrip("/").removesuffix(path)  # a fallback may be a whole ping URL
    try:
        if not url.startswith(("http://", "https://")):
            raise ClientError(f"--fallback {url}: expected something like http://nas:7947")
        with closing(Client(url, ca_file=ca_file)) as client:
            return client.request(
                "POST", f"{path}/{ping.event}{ping.query}", "ok", ping.output, timeout
            )
    except ClientError as error:  # cron mails the message, so it must not contain the token
        raise ClientError(str(error).replace(path, "/ping/***")) from None


def _run_job(command: Sequence[str], capture: OutputCapture | None) -> int:
    """Run a command with this process's input and output, and return its exit code."""
    process: subprocess.Popen[bytes] | None = None
    unsent: list[int] = []  # the signals that arrive while the job is starting

    def on_signal(number: int, _: FrameType | None) -> None:
        if process is None:
            unsent.append(number)
        elif signal.Signals(number).name in FORWARDED_SIGNALS or not _is_in_foreground():
            process.send_signal(number)

    with _handling_signals(on_signal):
        try:
            process = _start_job(command, None if capture is None else subprocess.PIPE)
        except OSError as error:
            message = f"priomon: cannot run {command[0]}: {error.strerror}"
            click.echo(message, err=True)
            if capture is not None:
                capture.add(message.encode(errors="replace"))
            return NOT_FOUND if isinstance(error, FileNotFoundError) else CANNOT_EXECUTE
        if capture is not None:
            capture.start(process)
        for number in unsent:
            on_signal(number, None)
        code = process.wait()
    return code if code >= 0 else SIGNAL_BASE - code


def _start_job(command: Sequence[str], output: int | None) -> subprocess.Popen[bytes]:
    """Start a command as a shell would. Raises `OSError`."""

    def start(arguments: Sequence[str]) -> subprocess.Popen[bytes]:
        # Keep inherited descriptors open, such as a lock that the caller holds for the job.
        return subprocess.Popen(arguments, stdout=output, stderr=output, close_fds=False)

    try:
        return start(command)
    except OSError as error:
        if error.errno != errno.ENOEXEC or IS_WINDOWS:
            raise
    # A script without a #! line works in a crontab, because the shell then interprets it.
    return start(["/bin/sh", "-c", 'exec "$@"', "sh", *command])


def _is_in_foreground() -> bool:
    """Return whether a terminal sends Ctrl-C to this process, and therefore to the job too."""
    if sys.platform == "win32":
        return True
    try:
        with Path("/dev/tty").open("rb", buffering=0) as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:
        return False


@contextmanager
def _handling_signals(handler: Callable[[int, FrameType | None], None]) -> Iterator[None]:
    """Handle the signals that would stop this process, so that it can report the job's end.

    A signal that is ignored, as under nohup, stays ignored for the job too.
    """
    previous = {}
    for name in FORWARDED_SIGNALS + TERMINAL_SIGNALS:
        number = getattr(signal, name, None)
        if number is not None and signal.getsignal(number) != signal.SIG_IGN:
            previous[number] = signal.signal(number, handler)
    try:
        yield
    finally:
        for number, original in previous.items():
            signal.signal(number, original)
