"""Implements the `agent` command, which runs an agent that can take part in experiments."""

import os
from pathlib import Path

import click

from priomon_node.cli.run import load_or_exit, serve, setting_options
from priomon_node.settings.agent import AgentSettings, load
lazy from priomon_lab.experiment.precise_loop import create_precise_loop


@click.command(
    params=[
        *setting_options(),
        click.Option(
            ["--once"],
            is_flag=True,
            help="Exit after the first experiment, or after two minutes without one.",
        ),
        click.Option(
            ["--extra-seconds"],
            type=click.FloatRange(min=0),
            default=0,
            metavar="SECONDS",
            help="With --once, wait this much longer, while the other agents of a run start.",
        ),
    ],
    epilog="""\b
Examples:
  python -m priomon_lab agent --http-command-token-file http.token
  python -m priomon_lab agent --http 0.0.0.0:7947 --http-command-token-file http.token \\
      --key-file cluster.key --bind 0.0.0.0:7946""",
)
def agent(file: Path | None, once: bool, extra_seconds: float, **options: object) -> None:
    """Run an agent that an orchestrator can use in experiments.

    Anyone who has a command token can inject samples into this node and delay or drop its
    datagrams. Do not use it for monitoring.
    """

    def load_settings() -> AgentSettings:
        # Many lab agents share one machine, and inspecting it would disturb the measurements.
        return load(options, os.environ, file, preset={"disable_health": "all"})[0]

    settings = load_or_exit(load_settings)
    if not (settings.http and settings.http_command_token_file):
        raise click.UsageError(
            "the orchestrator needs HTTP and a command token; set --http-command-token-file"
        )
    if settings.http_tls_certificate:
        raise click.UsageError(
            "the agent derives its certificate from the token; remove --http-tls-certificate"
        )
    from priomon_lab.experiment.api import ExperimentApi  # before the event loop starts

    serve(
        load_settings,
        lambda program: ExperimentApi(program, once, extra_seconds).routes,
        create_loop=create_precise_loop,
    )
