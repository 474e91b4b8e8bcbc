"""The command `priomon`: the verbs of an agent, the simulator, and experiments.

Without a verb it shows all machines, or this one.
"""

from __future__ import annotations

import click

from priomon_node.cli import SECTIONS, CommandGroup

SIMULATION_COMMANDS = {"sim": "priomon_sim.cli.main:main", "lab": "priomon_lab.cli.main:main"}


@click.pass_context
def show_default_view(context: click.Context) -> None:
    """Show what there is to see if no verb is given."""
    if context.invoked_subcommand is None:
        from priomon_node.cli.common import default_view

        default_view.main([], "priomon", standalone_mode=False)


main = CommandGroup(
    SECTIONS | {"Simulate": SIMULATION_COMMANDS},
    callback=show_default_view,
    invoke_without_command=True,
    help="""See every machine of your cluster from any of them.

    \b
    priomon           show all machines live, or this one if no agent runs
    priomon up        monitor this machine
    priomon invite    let the next machine join
    """,
)
