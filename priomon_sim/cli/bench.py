"""The subcommand `bench`, which runs the simulator's microbenchmarks."""

import json
from pathlib import Path
from typing import Any
lazy from tempfile import TemporaryDirectory

import click

from priomon_sim.cli.options import JSON_OPTION
lazy from priomon_sim.cli import benchmarks

NODES_OPTION = click.option(
    "--nodes", type=click.IntRange(min=2), default=1000, show_default=True, help="Number of nodes."
)
SECONDS_OPTION = click.option(
    "--seconds",
    type=click.IntRange(min=1),
    default=60,
    show_default=True,
    help="Seconds of virtual time to simulate.",
)
LOSS_OPTION = click.option(
    "--loss",
    type=click.FloatRange(0, 1),
    default=0.2,
    show_default=True,
    help="Packet loss, as a fraction.",
)


@click.group()
def bench() -> None:
    """Benchmark the simulator."""


@bench.command()
@NODES_OPTION
@SECONDS_OPTION
@LOSS_OPTION
@JSON_OPTION
def exchange(as_json: bool, **size: Any) -> None:
    """Benchmark gossip exchanges.

    Every node publishes in every round. Nothing is filtered, measured or stored.
    """
    _run_benchmark("exchange", as_json, **size)


@bench.command()
@NODES_OPTION
@SECONDS_OPTION
@LOSS_OPTION
@JSON_OPTION
def clock(as_json: bool, **size: Any) -> None:
    """Benchmark the event loop alone.

    It processes as many events as `bench exchange`, but they do nothing.
    """
    _run_benchmark("clock", as_json, **size)


@bench.command()
@NODES_OPTION
@SECONDS_OPTION
@JSON_OPTION
def store(as_json: bool, **size: Any) -> None:
    """Benchmark writes to the results database.

    It writes one row per node and second: in batches, as a run does, and with one commit per row.
    """
    with TemporaryDirectory() as folder:
        _run_benchmark("store", as_json, folder=Path(folder), **size)


def _run_benchmark(name: str, as_json: bool, **arguments: Any) -> None:
    """Call the function `name` in cli/benchmarks.py, and print its results."""
    results = getattr(benchmarks, name)(**arguments)
    if as_json:
        click.echo(json.dumps(results))
        return
    for key, value in results.items():
        text = f"{value:,.4g}" if isinstance(value, float) else value
        click.echo(f"{key.replace('_', ' '):26} {text}")
