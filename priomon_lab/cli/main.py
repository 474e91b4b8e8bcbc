"""The command line of the lab.

Heavy imports happen inside the commands, so that `--help` answers at once.
"""

from __future__ import annotations

import click

from priomon_lab.cli.agent import agent
from priomon_lab.cli.cluster import cluster
from priomon_lab.cli.orchestrate import orchestrate
from priomon_lab.cli.record import record
from priomon_sim.cli.install import SimulatorGroup


@click.group(cls=SimulatorGroup, context_settings={"help_option_names": ["-h", "--help"]})
def main() -> None:
    """Run experiments with real agents, and record machines."""


for _verb in (agent, cluster, orchestrate, record):
    main.add_command(_verb)
