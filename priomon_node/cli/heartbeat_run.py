"""The subcommand `heartbeat run`, which runs a job and reports its start and its exit code.

Monitoring must never keep a job from running. A failure to report is therefore only a warning.
"""

from __future__ import annotations

import errno
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from types import FrameType
from urllib.parse import quote

import click

from priomon_node.cli import examples
from priomon_node.cli.common import connection_options, open_client
from priomon_node.client import Client, ClientError
from priomon_node.platform import IS_WINDOWS

START_TIMEOUT_SECONDS = 2.0  # short, because the job waits
END_TIMEOUT_SECONDS = 10.0
END_RETRY_SECONDS = (2.0, 8.0)  # long enough for an agent to restart
# Exit codes as in a shell
CANNOT_EXECUTE, NOT_FOUND, SIGNAL_BASE = 126, 127, 128
MAX_EXIT_CODE = 255  # that a ping can report; Windows has larger ones
FORWARDED_SIGNALS = ("SIGTERM", "SIGHUP", "SIGUSR1", "SIGUSR2")
TERMINAL_SIGNALS = ("SIGINT", "SIGQUIT", "SIGBREAK")  # a terminal sends these to the job too
PING_URL = re.compile(r"(?P<agent>https?://.+)(?P<path>/ping/\w+)/?")

SendPing = Callable[[str, str, float], None]  # takes an agent's URL, an event and a timeout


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
                index += 1 if "=" in word else 2  # every option but --help takes a value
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
        'priomon heartbeat run "$PING_URL" -- ./backup.sh',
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
@connection_options
def run(
    name: str,
    command: Sequence[str],
    fallbacks: Sequence[str],
    url: str,
    token_file: Path | None,
    key_file: Path | None,
    ca_file: Path | None,
) -> None:
    """Run a job, and report its start and its exit code.

    NAME is the heartbeat's name, which needs admin rights, or its ping URL, which needs none. The
    job runs even if no agent answers, and its exit code becomes that of this command.
    """
    send: SendPing
    if match := PING_URL.fullmatch(name):
        from priomon_node.cli.run import hide_from_process_list

        hide_from_process_list(name)
        url = match["agent"]
        send = partial(_ping_by_token, match["path"], ca_file)
    else:
        connect = partial(open_client, token_file=token_file, key_file=key_file, ca_file=ca_file)
        send = partial(_ping_by_name, name, connect)
    agents = [url, *fallbacks]
    _report(send, agents, "start", START_TIMEOUT_SECONDS)  # if this fails, only the end matters
    exit_code = _run_job(command)
    event = str(exit_code if exit_code <= MAX_EXIT_CODE else "fail")
    problem = _report(send, agents, event, END_TIMEOUT_SECONDS)
    for seconds in END_RETRY_SECONDS:
        if problem is not None:
            time.sleep(seconds)
            problem = _report(send, agents, event, END_TIMEOUT_SECONDS)
    if problem is not None:
        click.echo(
            f"priomon: no agent confirmed receiving the job's exit code: {problem}", err=True
        )
    sys.exit(exit_code)


def _report(send: SendPing, agents: Sequence[str], event: str, timeout: float) -> str | None:
    """Send `event` to each agent in turn until one accepts it.

    Return None on success, or the agents' error messages if all of them failed.
    """
    problems = []
    for url in agents:
        try:
            send(url, event, timeout)
        except Exception as error:  # whatever it is, the job must run and keep its exit code
            problems.append(str(error))
        else:
            return None
    return "; ".join(dict.fromkeys(problems))


def _ping_by_name(
    name: str, connect: Callable[[str], Client], url: str, event: str, timeout: float
) -> None:
    if not name or "/" in name:  # do not send or print it, because it may contain a token
        raise ClientError("expected a heartbeat's name, or a URL that ends in /ping/TOKEN")
    path = f"/v1/heartbeats/{quote(name, safe='')}/ping"
    with closing(connect(url)) as client:
        client.request("POST", path, "ok", {"event": event}, timeout)


def _ping_by_token(path: str, ca_file: Path | None, url: str, event: str, timeout: float) -> None:
    url = url.rstrip("/").removesuffix(path)  # a fallback may be a whole ping URL
    try:
        if not url.startswith(("http://", "https://")):
            raise ClientError(f"--fallback {url}: expected something like http://nas:7947")
        with closing(Client(url, ca_file=ca_file)) as client:
            client.request("POST", f"{path}/{event}", "ok", timeout=timeout)
    except ClientError as error:  # cron mails the message, so it must not contain the token
        raise ClientError(str(error).replace(path, "/ping/***")) from None


def _run_job(command: Sequence[str]) -> int:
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
            process = _start_job(command)
        except OSError as error:
            click.echo(f"priomon: cannot run {command[0]}: {error.strerror}", err=True)
            return NOT_FOUND if isinstance(error, FileNotFoundError) else CANNOT_EXECUTE
        for number in unsent:
            on_signal(number, None)
        code = process.wait()
    return code if code >= 0 else SIGNAL_BASE - code


def _start_job(command: Sequence[str]) -> subprocess.Popen[bytes]:
    """Start a command as a shell would. Raises `OSError`."""
    try:
        # Keep inherited descriptors open, such as a lock that the caller holds for the job.
        return subprocess.Popen(command, close_fds=False)
    except OSError as error:
        if error.errno != errno.ENOEXEC or IS_WINDOWS:
            raise
    # A script without a #! line works in a crontab, because the shell then interprets it.
    return subprocess.Popen(["/bin/sh", "-c", 'exec "$@"', "sh", *command], close_fds=False)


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
