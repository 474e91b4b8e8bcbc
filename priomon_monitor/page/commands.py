"""The `login` subcommand."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from priomon_core.helpers.formatting import format_duration
from priomon_node.cli import examples
from priomon_node.cli.common import agent_options, print_result

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client


@click.command(epilog=examples("priomon login"))
@agent_options
def login(agent: Client, as_json: bool) -> None:
    """Print a link that opens the web page without a password.

    The link logs in one browser, as a reader, and soon expires. To make changes on the page, log in
    with the admin password, which `priomon up` shows.
    """
    link = agent.request("POST", "/v1/login-links", "path")
    url = agent.url + link["path"]
    print_result(as_json, {"url": url, "seconds": link["seconds"]}, url)
    if not as_json:
        if link["page_url"] not in ("", agent.url):
            click.echo(f"From elsewhere: {link['page_url']}{link['path']}", err=True)
        click.echo(f"It logs in once, within {format_duration(link['seconds'])}.", err=True)
