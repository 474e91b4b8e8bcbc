"""The subcommand `settings`, which shows and changes the cluster-wide settings."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from priomon_core.helpers.formatting import escape_terminal
from priomon_monitor.settings.definitions import CLUSTER_SETTINGS
from priomon_node.cli import examples
from priomon_node.cli.common import agent_options, format_columns, print_result, read_input_line
from priomon_node.platform.processes import hide_from_process_list

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client


@click.command(
    epilog=examples(
        "priomon settings",
        "priomon settings public_url https://monitor.example.org",
        "priomon settings watchdog https://hc-ping.com/UUID",
        "priomon settings status_notice --unset",
    )
)
@click.argument("name", required=False, type=click.Choice([*CLUSTER_SETTINGS]), metavar="[NAME]")
@click.argument("value", required=False)
@click.option("--unset", is_flag=True, help="Remove the setting's value.")
@agent_options
def settings(
    agent: Client, as_json: bool, name: str | None, value: str | None, unset: bool
) -> None:
    """Show or change the cluster-wide settings.

    Without NAME, this lists the settings, and without VALUE it prints one. `priomon config` shows
    the settings of this machine. For a secret, the VALUE - reads standard input.
    """
    if unset and (name is None or value is not None):
        raise click.UsageError("--unset takes the name of a setting, and no value")
    if name is not None and value and CLUSTER_SETTINGS[name].is_secret:
        hide_from_process_list(value)
        if value == "-" and not (value := read_input_line().strip()):
            raise click.UsageError("expected the value on standard input")
    if name is not None and (unset or value is not None):
        response = agent.request(
            "POST", "/v1/settings", "settings", {name: value}, is_verbatim=True
        )
        stored = response["settings"][name]
        text = f"{name} is now {stored}" if stored else f"{name} is not set"
    else:
        response = agent.request("GET", "/v1/settings", "settings", is_verbatim=True)
        text = (
            response["settings"].get(name, "") if name else _format_settings(response["settings"])
        )
    lines = text.replace("\N{ZERO WIDTH JOINER}", "").split("\n")
    print_result(as_json, response, "\n".join(map(escape_terminal, lines)))


def _format_settings(values: dict[str, str]) -> str:
    rows = [
        (name, values.get(name, "").replace("\n", " ") or f"not set. {setting.description}")
        for name, setting in CLUSTER_SETTINGS.items()
    ]
    return format_columns(rows)
