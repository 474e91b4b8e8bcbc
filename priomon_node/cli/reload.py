"""The `reload` subcommand: make a running agent read its settings again, and report the result."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from typing import TYPE_CHECKING

import click

from priomon_node import default_paths
from priomon_node.cli import examples
from priomon_node.cli.common import agent_options
from priomon_node.cli.up import UNIT_FILE, command_line, is_service_active

if TYPE_CHECKING:
    from priomon_node.client import Client


@click.command(epilog=examples("priomon reload"))
@agent_options
def reload(agent: Client, as_json: bool) -> None:
    """Apply changed settings without a restart.

    The agent reads its settings, keys, tokens and certificate again. If they contain an error, the
    command prints it and exits with 1, and the agent keeps the previous values. Changes that need a
    restart are listed.
    """
    is_service = agent.url == default_paths.local_agent_url(os.environ) and is_service_active()
    if is_service:
        _reload_service()
    answer = agent.request("POST", "/v1/reload", "reloaded")
    if as_json:
        click.echo(json.dumps(answer))
        return
    click.echo("Settings reloaded.")
    for warning in answer.get("warnings", ()):  # agents before 0.3.0 only log these two lists
        click.echo(f"Warning: {warning}", err=True)
    if names := answer.get("restart_needed"):
        restart = (
            "`sudo systemctl restart priomon`"
            if is_service
            else "stop the agent and start it again"
        )
        click.echo(f"These changes need a restart ({restart}): {', '.join(names)}")


def _reload_service() -> None:
    """Let systemd give the service a new copy of the key file, which only root can read."""
    if os.geteuid() != 0:
        raise click.ClickException(
            f"only root can reload the service: {command_line(*sys.argv[1:], root=True)}"
        )
    if subprocess.run(["systemctl", "reload", UNIT_FILE.name], check=False).returncode != 0:
        raise click.ClickException(
            f"systemd could not reload the service; see `journalctl -u {UNIT_FILE.stem}`"
        )
