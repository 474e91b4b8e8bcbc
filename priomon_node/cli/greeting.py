"""Formats the greeting, the startup summary that `up` and `join` print.

It shows the web page's address, its passwords, and the next steps.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Iterable
from contextlib import closing, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING

import click

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node.cli import systemd
from priomon_node.cli.passwords import is_unlogged_terminal, password_rows
from priomon_node.cli.root_services import ROOT_SERVICE_FLAGS
from priomon_node.cli.saved_options import format_options, load_options
from priomon_node.cluster.logins import LINK_SECONDS
from priomon_node.features import has_page
from priomon_node.network.address import is_exposed
from priomon_node.network.invitations import InvitationError
from priomon_node.network.keys import Keyring
from priomon_node.network.peers import find_local_address
from priomon_node.network.tokens import Permission, derive_local_token, find_token
from priomon_node.network.udp import WILDCARDS
from priomon_node.platform import IS_MACOS, IS_WINDOWS
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.default_paths import find_agent_paths
from priomon_node.settings.values import parse_address

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client
    from priomon_node.run import Program

Row = tuple[str, str, str]  # a label, a URL or command, and a remark

# A user who has started this process with sudo needs sudo for the next commands too.
COMMAND_PREFIX = "sudo priomon" if "SUDO_USER" in os.environ else "priomon"
INVITE_ROW: Row = ("Next machine", f"{COMMAND_PREFIX} invite", "prints a command to run there")
INVITATION_SECONDS = 3600
INVITATION_USES = 10


def format_greeting(
    title: str,
    host: str,
    http: Address | None,
    link: str,
    rows: Iterable[Row],
    invitation: str = "",
    scheme: str = "http",
) -> str:
    """Format the startup summary: the web page's URL, extra `rows`, and how to add a machine.

    `link` is the path of a link that logs in, or "".
    """
    table: list[Row] = []
    if http is not None:
        http_label = "Page" if has_page() else "HTTP API"
        # If the agent listens at one other address, localhost would not work.
        has_localhost = http.host in ("127.0.0.1", "::1", "localhost", *WILDCARDS)
        local = Address("localhost", http.port) if has_localhost else http
        table.append((http_label, f"{scheme}://{local}{link}", ""))
        if http.host in WILDCARDS:
            url = f"{scheme}://{Address(host, http.port)}{link}"
            tunnel = f"run `ssh -L {http.port}:localhost:{http.port} {host}` first"
            table.append(("From elsewhere", tunnel if is_exposed(url) else url, ""))
        if link:
            renewal = f"`{COMMAND_PREFIX} login` prints a new link"
            table.append(("", f"logs in once, within {LINK_SECONDS // 60} min; {renewal}", ""))
    table += rows
    if not invitation:
        table.append(INVITE_ROW)

    label_width = max(len(label) for label, _, _ in table)
    value_width = max((len(value) for _, value, remark in table if remark), default=0)
    lines = ["", f"  {click.style('●', fg='green')} {click.style(title, bold=True)}", ""]
    for label, value, remark in table:
        dim_label = click.style(label.ljust(label_width), dim=True)
        lines.append(f"  {dim_label}   {value.ljust(value_width)}   {remark}".rstrip())
    if invitation:
        instruction = "To add a machine, install PrioMon on it and run this there within an hour:"
        lines += ["", f"  {instruction}", "", f"  {invitation}"]
        lines += ["", "  `priomon invite` prints a line that also installs PrioMon."]
    return "\n".join([*lines, ""])


def url_scheme(settings: AgentSettings) -> str:
    return "http" if settings.http_tls_certificate is None else "https"


def local_client(settings: AgentSettings) -> Client:
    """Return a client for the agent on this machine, which is an admin if it can read the key.

    With TLS, the client trusts only the agent's own certificate file.
    """
    from priomon_node.client.credentials import create_member_client
    from priomon_node.client.http_client import Client

    assert settings.http is not None
    host = "127.0.0.1" if settings.http.host in WILDCARDS else settings.http.host
    url = f"{url_scheme(settings)}://{Address(host, settings.http.port)}"
    keyring, token = _load_keyring(settings), find_token(os.environ)
    if keyring and settings.http_tls_certificate is None:
        return create_member_client(url, keyring.keys[0], token)
    local_token = derive_local_token(keyring.keys[0]) if keyring else None
    return Client(url, token, settings.http_tls_certificate, any_name=True, local_token=local_token)


def _load_keyring(settings: AgentSettings) -> Keyring | None:
    """Return the keys in these settings, or None if the user cannot read them."""
    with suppress(PriomonError):
        return Keyring.load(settings.key_file, os.environ)
    return None


def is_own_agent_running(settings: AgentSettings) -> bool:
    """Return whether an agent responds at the address and with the key in these settings."""
    keyring = _load_keyring(settings)
    if keyring and settings.http:
        with suppress(PriomonError), closing(local_client(settings)) as client:
            keys = client.request("GET", "/v1/status", "keys")["keys"]
            return keyring.keys[0].name in (key["id"] for key in keys)
    return False


def local_greeting(settings: AgentSettings, title: str, rows: Iterable[Row]) -> str | None:
    """Return the startup summary of an agent in another process, or None if none responds.

    The heading is the agent's name followed by `title`.
    """
    if settings.http is None:
        return None
    link = ""
    try:
        with closing(local_client(settings)) as client:
            status = client.request("GET", "/v1/status", "uptime_seconds")
            if is_unlogged_terminal(sys.stderr):
                with suppress(PriomonError):  # there may be no page, or no read token
                    link = client.request("POST", "/v1/login-links", "path")["path"]
    except PriomonError as error:
        if getattr(error, "status", None) != HTTPStatus.UNAUTHORIZED:
            return None
        command = systemd.command_line("up", root=True)
        rows = [("Passwords", command, "this user cannot read the agent's key"), *rows]
        name = socket.gethostname()
        return format_greeting(
            f"An agent {title}", name, settings.http, "", rows, scheme=url_scheme(settings)
        )

    keyring = _load_keyring(settings)
    if keyring and [keyring.keys[0].name] == [key["id"] for key in status["keys"][:1]]:
        rows = [*password_rows(settings, keyring, sys.stderr), *rows]
    heading = f"{status['name']} {title}"
    host = parse_address(status["address"]).host
    return format_greeting(heading, host, settings.http, link, rows, scheme=url_scheme(settings))


def saved_option_rows() -> list[Row]:
    """Return the summary rows that show the saved options and how to change them."""
    saved = load_options(find_agent_paths(os.environ))
    if not saved:
        return []
    return [
        ("Saved options", format_options(saved), ""),
        ("Forget one", f"{COMMAND_PREFIX} config --forget {next(iter(saved))}", ""),
    ]


def print_greeting(program: Program) -> None:
    """Print the startup summary of the agent in this process, if stderr is a terminal.

    If the machine has never had peers, the summary includes a `priomon join` command for adding
    another machine.
    """
    if not sys.stderr.isatty():
        return
    agent = program.agent
    settings = program.settings
    is_private = is_unlogged_terminal(sys.stderr)
    has_reader = Permission.READ in program.tokens.permissions.values()
    link = program.logins.create_link() if is_private and has_reader and has_page() else ""
    invitation = ""
    if is_private and agent.is_alone and not agent.is_cut_off and not settings.seeds:
        # This fails if no other machine could reach this one. `priomon invite` explains why.
        with suppress(InvitationError):
            invitation = program.invitations.invite(INVITATION_SECONDS, INVITATION_USES)["line"]

    rows = [*password_rows(settings, program.keyring, sys.stderr), *saved_option_rows()]
    if systemd.has_systemd() or IS_MACOS or IS_WINDOWS:
        flags = ROOT_SERVICE_FLAGS if systemd.has_systemd() else []
        command = systemd.command_line("up", "--service", *flags, root=True)
        rows.append(("Keep running", command, "after Ctrl-C here"))
    greeting = format_greeting(
        f"{agent.identity.name} is up",
        find_local_address(agent).host,
        program.http,
        link,
        rows,
        invitation,
        url_scheme(settings),
    )
    click.echo(greeting, err=True)
