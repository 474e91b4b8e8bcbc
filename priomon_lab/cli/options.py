"""Defines the options that choose the agents of a live run, and their network."""

from collections.abc import Callable, Sequence
from pathlib import Path

import click

from priomon_core.errors import SettingError
from priomon_lab.experiment.run_clock import MAX_SLOWDOWN
from priomon_node.settings.values import HTTP_PORT, parse_address
lazy from priomon_lab.orchestrator.pool import AgentPool

AGENTS_OPTION = click.option(
    "--agents",
    multiple=True,
    metavar="HOST:PORT",
    help=(
        "HTTP address of an agent. A host name stands for all of its addresses. May be repeated. "
        "[default: start local processes]"
    ),
)
ALL_AGENTS_OPTION = click.option(
    "--all-agents",
    is_flag=True,
    help="Run scenarios on all agents that --agents finds, unless a run sets its number of nodes.",
)
SLOWDOWN_OPTION = click.option(
    "--slowdown",
    type=click.IntRange(1, MAX_SLOWDOWN),
    default=1,
    envvar="PRIOMON_LAB_SLOWDOWN",  # for Compose, where a user's arguments replace the file's
    metavar="N",
    help=(
        "Run the agents' clock N times slower, for many agents or a busy host. "
        "Results are in the scenario's time."
    ),
)


def testbed_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options that `parse_agents` checks."""
    token_file = click.option(
        "--token-file", type=click.Path(path_type=Path), help="File with the agents' command token."
    )
    network = click.option(
        "--network",
        type=click.Choice(["emulated", "kernel", "real"]),
        default="emulated",
        show_default=True,
        help=(
            "What limits and drops packets: the agents, Linux with tc and nftables, "
            "or the real network between --agents."
        ),
    )
    return AGENTS_OPTION(ALL_AGENTS_OPTION(token_file(network(command))))


def parse_agents(
    agents: Sequence[str], token_file: Path | None, all_agents: bool, network: str
) -> AgentPool | None:
    """Return the agents in --agents, if any. Raises `click.UsageError`."""
    try:
        addresses = [parse_address(agent, HTTP_PORT) for agent in agents]
    except SettingError as error:
        raise click.UsageError(str(error)) from None
    if all_agents and not addresses:
        raise click.UsageError("--all-agents only applies with --agents")
    if network == "real" and not addresses:
        raise click.UsageError("--network real measures the network between agents; set --agents")
    if not addresses:
        return None
    if token_file is None:
        raise click.UsageError("--agents requires the agents' command token; set --token-file")
    if network == "kernel":
        raise click.UsageError("--network kernel starts its own agents; remove --agents")
    return AgentPool(addresses, token_file, all_agents, network == "real")
