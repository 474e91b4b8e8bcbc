"""The `reload` subcommand: make a running agent reload its settings, and report the result."""

from __future__ import annotations

import json
import os
import sys
from typing import TYPE_CHECKING

import click

from priomon_node.cli import examples, systemd
from priomon_node.cli.common import agent_options, print_warnings
from priomon_node.cli.services import local_service
from priomon_node.platform.processes import is_root
from priomon_node.settings.default_paths import local_agent_url

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client


@click.command(epilog=examples("priomon reload"))
@agent_options
def reload(agent: Client, as_json: bool) -> None:
    """Apply changed settings without a restart.

    This covers keys, tokens and the certificate too. After an error, the agent keeps the previous
    values, and the command exits with 1. Changes that need a restart are listed.
    """
    is_local = agent.url == local_agent_url(os.environ)
    if is_local and systemd.is_service_active():
        _reload_service()
    response = agent.request("POST", "/v1/reload", "reloaded")
    if as_json:
        click.echo(json.dumps(response))
        return
    click.echo("Settings reloaded.")
    print_warnings(response["warnings"])
    if names := response["restart_needed"]:
        service = local_service()
        how = "stop the agent and start it again"
        if is_local and service.is_service_active():
            how = f"`{service.RESTART_COMMAND}`"
        click.echo(f"These changes need a restart ({how}): {', '.join(names)}")


def _reload_service() -> None:
    """Have systemd give the service a new copy of the key file, which only root can read."""
    if not is_root():
        retry = systemd.command_line(*sys.argv[1:], root=True)
        raise click.ClickException(f"only root can reload the service: {retry}")
    if not systemd.systemctl("reload", systemd.UNIT_FILE.name):
        log = f"journalctl -u {systemd.UNIT_FILE.stem}"
        raise click.ClickException(f"systemd could not reload the service; see `{log}`")
