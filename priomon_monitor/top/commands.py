"""The `top` subcommand, and the view that `priomon` shows without a subcommand."""

from __future__ import annotations

import json
import os
import sys
from typing import TYPE_CHECKING

import click

from priomon_monitor.overview.table import render_page
from priomon_node.cli import examples
from priomon_node.cli.common import agent_options
from priomon_node.display.text import line_formatter

if TYPE_CHECKING:
    from priomon_monitor.top.sources import Source
    from priomon_node.client.http_client import Client
    from priomon_node.runtime.types import Json


@click.command(epilog=examples("priomon top", "priomon top --once | grep db-"))
@click.option("--once", is_flag=True, help="Print the table once and exit.")
@agent_options
def top(agent: Client, as_json: bool, once: bool) -> None:
    """Show all machines live in the terminal.

    Press ? for help. If the output is not a terminal, it prints the table once.
    """
    from priomon_monitor.top.sources import AgentSource

    source = AgentSource(agent)
    overview = source.overview()
    if as_json:
        click.echo(json.dumps(overview))
    else:
        _display(source, overview, once)


@click.command()
@agent_options
def default_view(agent: Client, as_json: bool) -> None:
    """Show all machines, or only this one if no agent is running."""
    from priomon_monitor.top.sources import AgentOrThisMachine, AgentSource

    source = AgentOrThisMachine(AgentSource(agent), _measure_this_machine)
    _display(source, source.overview())


def _measure_this_machine() -> Source:
    from priomon_monitor.top.this_machine import ThisMachine  # slow to import, and rarely needed

    return ThisMachine()


def _display(source: Source, overview: Json, once: bool = False) -> None:
    """Run the interactive screen if there is a terminal, and otherwise print the table."""
    is_terminal = sys.stdout.isatty() and os.environ.get("TERM") != "dumb"
    if is_terminal and sys.stdin.isatty() and not once:
        from priomon_monitor.top.screen import run_screen

        run_screen(source, overview)
        return
    format_line = line_formatter(os.environ, sys.stdout.encoding, is_terminal)
    columns = os.get_terminal_size().columns if is_terminal else 0
    for line in render_page(overview, columns):
        click.echo(format_line(line))
