"""The subcommands that change the cluster's members through an agent: invite, forget and leave."""

from __future__ import annotations

from typing import TYPE_CHECKING
from urllib.parse import quote

import click

from priomon_core.helpers.formatting import format_duration, format_exact_duration, format_names
from priomon_node.cli import examples
from priomon_node.cli.common import (
    Duration,
    agent_options,
    complete_machine_name,
    print_result,
    print_warnings,
)

if TYPE_CHECKING:
    from priomon_node.client.http_client import Client
    from priomon_node.runtime.types import Json

TIMEOUT_SECONDS = 90.0  # the agent reads all of its installed files for an invitation
NO_INVITATION = "this machine has no open invitation; try the machine that created it"


@click.command(
    epilog=examples(
        "priomon invite", "priomon invite --for 7d --uses 50", "priomon invite | ssh web-2 sh"
    )
)
@click.option(
    "--for",
    "seconds",
    type=Duration(),
    default="1h",
    show_default=True,
    help="How long the invitation is valid.",
)
@click.option(
    "--uses",
    type=click.IntRange(1),
    default=10,
    show_default=True,
    help="How many machines can join with it.",
)
@click.option(
    "--list",
    "listed",
    is_flag=True,
    help="List this machine's open invitations and the machines that used them.",
)
@click.option("--end", is_flag=True, help="Revoke the open invitations of all machines.")
@agent_options
def invite(
    agent: Client, as_json: bool, seconds: float, uses: int, listed: bool, end: bool
) -> None:
    """Print a command that installs PrioMon on another machine and adds it.

    Run it on that machine. Anyone who has it can join until it expires, so treat it like a
    password. The standard output has only the `priomon join` command; --json has all lines.
    """
    if end:
        _revoke_invitations(agent, as_json)
    elif listed:
        response = agent.request("GET", "/v1/invitations", "invitations")
        lines = map(_describe_invitation, response["invitations"])
        print_result(as_json, response, "\n".join(lines) or NO_INVITATION)
    else:
        body = {"seconds": seconds, "uses": uses}
        response = agent.request("POST", "/v1/invitations", "invitation", body, TIMEOUT_SECONDS)
        machines = "one machine" if uses == 1 else f"up to {uses} machines"
        limits = f"It works for {format_exact_duration(seconds)} and {machines}."
        click.echo(f"Keep this invitation secret. {limits}\n", err=True)
        _print_invitation(response["invitation"], as_json)
        print_warnings(response.get("warnings", ()))


def _revoke_invitations(agent: Client, as_json: bool) -> None:
    response = agent.request("DELETE", "/v1/invitations", "ended")
    outdated = response["outdated"]
    text = f"revoked {response['ended']} of this machine"
    print_result(as_json, response, text if outdated else f"{text}, and all of other machines")
    if unreachable := response.get("unreachable"):
        print_warnings([f"those of {format_names(unreachable)} end when it is back in the cluster"])
    if outdated:
        raise click.ClickException(
            f"PrioMon on {format_names(outdated)} is too old, so its invitations may be open; "
            "run `priomon invite --end` there, or upgrade it"
        )


def _print_invitation(invitation: Json, as_json: bool) -> None:
    """Print an invitation's lines. Scripts run the standard output, so it has only `join`."""
    from priomon_node.cli.install_lines import compose_install_lines, read_join_line
    from priomon_node.installation.wheel import WheelError

    result = {key: invitation[key] for key in ("uses", "seconds")}
    result["line"] = read_join_line(invitation)
    try:
        lines = compose_install_lines(invitation)
    except WheelError as error:
        paragraphs = [f"It cannot install PrioMon on the new machine: {error}."]
    else:
        result |= {"install_line": lines.join, "upgrade_line": lines.upgrade}
        paragraphs = [
            f"{_bold('To add a machine that has Python and pipx, run this on it:')}\n{lines.join}",
            click.style(lines.advice, dim=True),
            f"{_bold('To upgrade a member to this release:')}\n{lines.upgrade}",
        ]
    paragraphs.append(_bold("To add a machine that has PrioMon already:"))
    if not as_json or "install_line" not in result:
        click.echo("\n\n".join(paragraphs), err=True)
    print_result(as_json, result, result["line"])


def _bold(text: str) -> str:
    return click.style(text, bold=True)


def _describe_invitation(invitation: Json) -> str:
    joined = invitation["joined"]
    remaining = format_duration(invitation["ends_in_seconds"])
    text = f"expires in {remaining}, used by {len(joined)} of {invitation['uses']} machines"
    return f"{text}: {', '.join(joined)}" if joined else text


@click.command(epilog=examples("priomon forget old-laptop", "priomon forget web-1 web-2"))
@click.argument(
    "nodes", metavar="NODE...", nargs=-1, required=True, shell_complete=complete_machine_name
)
@agent_options
def forget(agent: Client, nodes: tuple[str, ...], as_json: bool) -> None:
    """Remove machines that will not come back.

    Each NODE is removed from the cluster and raises no more alerts. If it starts again, it rejoins.
    To retire a machine that still runs, use `priomon down` on it.
    """
    for node in dict.fromkeys(nodes):
        response = agent.request("DELETE", f"/v1/nodes/{quote(node, safe='')}", "forgotten")
        print_result(as_json, response, f"{node} is no longer in the cluster")
    if not as_json:
        click.echo(
            "A removed machine keeps the cluster key, and rejoins if its agent starts. To lock it "
            "out, replace the key on the others.",
            err=True,
        )


@click.command(epilog=examples("priomon leave --url http://127.0.0.1:7947"))
@agent_options
def leave(agent: Client, as_json: bool) -> None:
    """Stop the agent and remove its machine from the cluster.

    An agent that is stopped in any other way remains a member, and is expected to come back.
    `priomon down` does the same as this command, and also removes the service.
    """
    response = agent.request("POST", "/v1/leave", "leaving")
    print_result(as_json, response, f"the agent at {agent.url} is leaving")
