"""Defines the lab's command group.

Commands import heavy modules lazily, so that `--help` is fast.
"""

import click

from priomon_lab.cli.agent import agent
from priomon_lab.cli.cluster import cluster
from priomon_lab.cli.orchestrate import orchestrate
from priomon_lab.cli.process import raise_file_limit
from priomon_lab.cli.record import record
from priomon_lab.cli.sweep import sweep
from priomon_sim.cli.install import SimulatorGroup


@click.group(cls=SimulatorGroup, context_settings={"help_option_names": ["-h", "--help"]})
def main() -> None:
    """Run experiments with real agents, and record a machine's metrics."""
    raise_file_limit()


for _command in (agent, cluster, orchestrate, record, sweep):
    main.add_command(_command)
