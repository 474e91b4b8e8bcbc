"""Prepares `--service`: becomes root, and continues in a root-owned copy if one is needed."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from typing import NoReturn

import click

from priomon_core import __version__
from priomon_node.cli import systemd
from priomon_node.cli.root_services import ROOT_SERVICES, RootService
from priomon_node.cli.services import require_service_support
from priomon_node.network.tokens import Tokens
from priomon_node.platform.processes import is_root
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.default_paths import find_agent_paths


def prepare_service(service: bool, root_services: Sequence[RootService], channels: object) -> None:
    """Check that the agent's service and the `root_services` can be installed.

    `service` and `channels` are the options --service and --notify. Call this before changing
    anything, because it may run the whole command again in another process, and then exit.
    """
    if not service:
        return
    if not channels and _should_use_sudo():  # sudo would log the passwords of channels
        click.echo("Only root can install a service; continuing with sudo", err=True)
        # -B keeps root from leaving bytecode in the user's folders.
        _rerun("sudo", sys.executable, "-B", "-P", "-m", "priomon")
    require_service_support(channels)
    if systemd.has_systemd():
        _continue_in_copy_if_needed(root_services)


def require_usable_secrets(settings: AgentSettings) -> None:
    """Exit with an error if the service could not use its TLS key, tokens or channels."""
    from priomon_node.web.tls import Certificate  # an agent without HTTP never needs this

    token_files = settings.http_token_file, settings.http_command_token_file
    folder = find_agent_paths(os.environ).state
    # A drop-in may give the service another user, or credentials.
    if systemd.has_systemd() and not systemd.UNIT_FILE.with_suffix(".service.d").exists():
        channel_files = (channel.file for channel in settings.notify)
        for file in (*token_files, settings.http_tls_key, *channel_files):
            if file and not file.resolve().is_relative_to(folder.resolve()):
                raise click.ClickException(
                    f"the service cannot use {file}, because its user can read private files only "
                    f"in {folder}; move it there, run `chmod 600` on it, and give its new path"
                )
    Tokens(*token_files)
    if settings.http_tls_certificate and settings.http_tls_key:
        Certificate(settings.http_tls_certificate, settings.http_tls_key)


def remove_unused_copies() -> None:
    """Delete the root-owned copies of PrioMon that no service runs."""
    from priomon_node.installation import root_copy  # a running agent never needs this

    root_copy.keep_used_copies([systemd.UNIT_FILE, *(each.unit_file() for each in ROOT_SERVICES)])


def _should_use_sudo() -> bool:
    if is_root() or not systemd.has_systemd() or shutil.which("sudo") is None:
        return False
    would_lose_settings = any(name.startswith("PRIOMON_") for name in os.environ)
    return sys.stdin.isatty() and not would_lose_settings


def _continue_in_copy_if_needed(root_services: Sequence[RootService]) -> None:
    if systemd.is_temporary_installation():
        reason = f"{sys.prefix} is temporary"
        _rerun_in_copy(reason, f"a service needs a permanent installation, but {reason}")
    for each in root_services:
        if risk := each.find_installation_risk():
            refusal = (
                f"{each.unit_file().name} runs as root, so no other user may be able to change its "
                f"code, but {risk}. Correct that, or pass --no-{each.FLAG}."
            )
            _rerun_in_copy(risk, refusal)


def _rerun_in_copy(reason: str, refusal: str) -> NoReturn:
    """Continue in a new root-owned copy, or fail with `refusal` if this is one already."""
    from priomon_node.installation import root_copy

    if root_copy.is_running_from_copy():
        raise click.ClickException(refusal)
    click.echo(f"Copying PrioMon {__version__} to {root_copy.COPIES}, because {reason}", err=True)
    try:
        _rerun(str(root_copy.create_copy()))
    finally:
        remove_unused_copies()


def _rerun(*program: str) -> NoReturn:
    """Run `program` with the arguments of this process, and exit with its status."""
    sys.exit(subprocess.run([*program, *sys.argv[1:]], check=False).returncode)
