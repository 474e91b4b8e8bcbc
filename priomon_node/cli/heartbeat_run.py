"""The subcommand `heartbeat run`, which runs a job and reports its start and its exit code.

Monitoring must never keep a job from running. A failure to report is therefore only a warning.
"""

from __future__ import annotations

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

from priomon_core.errors import PriomonError
from priomon_node.cli import examples
from priomon_node.cli.common import connection_options, open_client
from priomon_node.client import Client, ClientError

START_TIMEOUT_SECONDS = 2.0  # short, because the job waits
END_TIMEOUT_SECONDS = 10.0
END_RETRY_SECONDS = (2.0, 8.0)  # long enough for an agent to restart
# Exit codes as in a shell
CANNOT_EXECUTE, NOT_FOUND, SIGNAL_BASE = 126, 127, 128
MAX_EXIT_CODE = 255  # that a ping can report; Windows has larger ones
FORWARDED_SIGNALS = ("SIGTERM", "SIGHUP", "SIGUSR1", "SIGUSR2")
TERMINAL_SIGNALS = ("SIGINT", "SIGQUIT", "SIGBREAK")  # the terminal sends these to the job too
PING_URL = re.compile(r"(?P<agent>https?://.+)(?P<path>/ping/\w+)/?")

SendPing = Callable[[str, str, float], None]  # takes an agent's URL, an event and a timeout


@click.command(
    epilog=examples(
        "priomon heartbeat run backup -- restic backup /srv",
        "priomon heartbeat run backup --fallback http://nas:7947 -- ./backup.sh",
        'priomon heartbeat run "$PING_URL" -- ./backup.sh',
    )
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
        click.echo(f"priomon: the job's result was not confirmed: {problem}", err=True)
    sys.exit(exit_code)


def _report(send: SendPing, agents: Sequence[str], event: str, timeout: float) -> str | None:
    """Ping the agents in turn until one confirms. Return None, or else why they failed."""
    problems = []
    for url in agents:
        try:
            send(url, event, timeout)
        except (PriomonError, click.ClickException, OSError, ValueError) as error:
            problems.append(str(error))
        else:
            return None
    return "; ".join(dict.fromkeys(problems))


def _ping_by_name(
    name: str, connect: Callable[[str], Client], url: str, event: str, timeout: float
) -> None:
    if "/" in name:  # do not send it anywhere or print it, because it may contain a token
        raise ClientError("expected a heartbeat's name, or a URL that ends in /ping/TOKEN")
    path = f"/v1/heartbeats/{quote(name, safe='')}/ping"
    with closing(connect(url)) as client:
        client.request("POST", path, "ok", {"event": event}, timeout)


def _ping_by_token(path: str, ca_file: Path | None, url: str, event: str, timeout: float) -> None:
    try:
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
        elif signal.Signals(number).name in FORWARDED_SIGNALS:
            process.send_signal(number)

    with _handling_signals(on_signal):
        try:
            # Keep inherited descriptors open, such as a lock that the caller holds for the job.
            process = subprocess.Popen(command, close_fds=False)
        except OSError as error:
            click.echo(f"priomon: cannot run {command[0]}: {error.strerror}", err=True)
            return NOT_FOUND if isinstance(error, FileNotFoundError) else CANNOT_EXECUTE
        for number in unsent:
            on_signal(number, None)
        code = process.wait()
    return code if code >= 0 else SIGNAL_BASE - code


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
