"""Options and output helpers for the subcommands that connect to an agent."""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing, suppress
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import click

from priomon_core.errors import PriomonError, SettingError
from priomon_core.helpers.text_files import NOT_UNICODE, decode_text
from priomon_core.state.identity import is_plain_name
from priomon_node.client.nodes import connect
from priomon_node.network.tokens import TOKEN_VARIABLES, Permission
from priomon_node.settings.ambiguities import describe_ambiguity
from priomon_node.settings.default_paths import DEFAULT_URL, local_agent_url
from priomon_node.settings.values import RawValue, parse_duration

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client

COMPLETION_TIMEOUT_SECONDS = 1.0
DETAILS_TIMEOUT_SECONDS = 15.0  # the agent may have to ask another machine


class Duration(click.ParamType):  # type: ignore[type-arg]
    """An option type for durations such as 90s, 30m, 2h or 1d. The value is in seconds."""

    name = "time"

    def convert(
        self, value: Any, param: click.Parameter | None, ctx: click.Context | None
    ) -> float:
        try:
            seconds = parse_duration(RawValue(str(value), "option"))
        except SettingError as error:
            self.fail(str(error), param, ctx)
        if not seconds:
            self.fail("expected a time above 0", param, ctx)
        _warn_if_ambiguous("for", value)
        return seconds


def _warn_if_ambiguous(option: str, value: object) -> None:
    if warning := describe_ambiguity(option, value):
        click.echo(f"Warning: {warning}", err=True)


# An unreadable file is reported when it is opened. `heartbeat run` still runs its job then.
_FILE = click.Path(path_type=Path, readable=False)
_CONNECTION_OPTIONS = (
    click.option(
        "--url",
        default="",
        envvar="PRIOMON_URL",
        show_default=DEFAULT_URL,
        show_envvar=True,
        help="The agent's URL.",
    ),
    click.option(
        "--token-file",
        type=_FILE,
        envvar=TOKEN_VARIABLES,
        show_envvar=True,
        help="A file with a token for the agent.",
    ),
    click.option(
        "--key-file",
        type=_FILE,
        help="The cluster's key file, instead of a token. It is usually found automatically.",
    ),
    click.option(
        "--ca-file",
        type=_FILE,
        envvar="PRIOMON_CA_FILE",
        show_envvar=True,
        help="The agent's certificate or its CA's, if the system does not trust it.",
    ),
)


def connection_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options for connecting to an agent, such as --url, for use with `open_client`."""
    for option in reversed(_CONNECTION_OPTIONS):
        command = option(command)
    return command


def open_client(
    url: str, token_file: Path | None, key_file: Path | None, ca_file: Path | None
) -> Client:
    """Return a client for the agent at `url`, or for the local agent if `url` is empty.

    Raises `click.UsageError` or `PriomonError`.
    """
    from priomon_node.client.credentials import create_client

    return create_client(check_url(url), Permission.COMMAND, token_file, key_file, ca_file)


def check_url(url: str) -> str:
    """Return `url`, or that of the local agent if it is empty. Raises like `open_client`."""
    url = url or local_agent_url(os.environ)
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.netloc:
        raise click.UsageError(f"--url {url}: expected something like {DEFAULT_URL}")
    return url


def agent_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options for connecting to an agent. The command gets a `Client` and `as_json`."""

    @connection_options
    @click.option("--json", "as_json", is_flag=True, help="Print JSON.")
    @wraps(command)
    def with_client(
        url: str,
        token_file: Path | None,
        key_file: Path | None,
        ca_file: Path | None,
        **arguments: Any,
    ) -> None:
        for option, value in arguments.items():
            _warn_if_ambiguous(option, value)
        with closing(open_client(url, token_file, key_file, ca_file)) as client:
            command(client, **arguments)

    return with_client


def complete_machine_name(
    context: click.Context, parameter: click.Parameter, incomplete: str
) -> list[str]:
    """Return the machine names that start with `incomplete`, for shell completion."""
    with suppress(PriomonError), connect() as client:
        response = client.request("GET", "/v1/nodes", "nodes", timeout=COMPLETION_TIMEOUT_SECONDS)
        names = [node["name"] for node in response["nodes"]]
        return [name for name in names if name.startswith(incomplete) and is_plain_name(name)]
    return []


def is_interactive() -> bool:
    """Return whether a person at a terminal can answer a question."""
    return sys.stdin.isatty() and sys.stdout.isatty()


def print_warnings(warnings: Iterable[str]) -> None:
    """Print warnings to standard error."""
    for warning in warnings:
        click.echo(f"Warning: {warning}", err=True)


def print_result(as_json: bool, document: object, text: str) -> None:
    """Print `document` as JSON if --json was given, and otherwise `text`."""
    click.echo(json.dumps(document) if as_json else text)


def format_columns(rows: Sequence[Sequence[str]]) -> str:
    """Align rows in columns that are as wide as their longest cell."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows)


def local_timezone() -> str:
    """Return the IANA name of this machine's time zone. Raises `click.UsageError` if unknown."""
    from tzlocal import get_localzone_name

    with suppress(LookupError, ValueError, OSError):
        if name := get_localzone_name():
            return name
    if time.timezone == 0 and not time.daylight:  # as in a container without time zone files
        return "UTC"
    raise click.UsageError(
        "cannot determine the name of this machine's time zone; "
        "give it with an option such as --timezone Europe/Berlin"
    )


def get_if_supported(agent: Client, path: str, field: str) -> Any:
    """Return a field of the response, or None if the agent's release lacks the endpoint."""
    from priomon_node.client.http_client import ReleaseError

    try:
        return agent.request("GET", path, field, timeout=DETAILS_TIMEOUT_SECONDS)[field]
    except ReleaseError:
        return None


class DefaultListGroup(click.Group):
    """A command group that runs `list` if no subcommand is given."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Insert `list` if the arguments neither name a subcommand nor ask for help."""
        if not args or (args[0].startswith("-") and args[0] not in ctx.help_option_names):
            args = ["list", *args]
        return super().parse_args(ctx, args)


def read_input(path: str) -> str:
    """Return the text in a file, or in standard input if `path` is "-"."""
    try:
        data = sys.stdin.buffer.read() if path == "-" else Path(path).expanduser().read_bytes()
        return decode_text(data)
    except OSError as error:
        raise click.FileError(path, error.strerror) from None
    except UnicodeDecodeError:
        raise click.FileError(path, NOT_UNICODE) from None


def read_input_line() -> str:
    """Return a line that the user types, or the first line of a file on standard input."""
    return sys.stdin.readline() if sys.stdin.isatty() else read_input("-").partition("\n")[0]
