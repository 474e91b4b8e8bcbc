"""The verb `orchestrate`: serves pages that start and show runs with real agents."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import TYPE_CHECKING

import click

from priomon_core.errors import PriomonError, SettingError
from priomon_node.settings.values import HTTP_PORT, is_loopback, parse_address

if TYPE_CHECKING:
    from priomon_sim.scenario.document import Scenario

DEFAULT_PORT = 4000


@click.command(
    epilog="""\b
Examples:
  python -m priomon_lab orchestrate
  python -m priomon_lab orchestrate scenarios/live10.yaml --agents edge1 --agents edge2:7950 --token-file http.token"""
)
@click.argument(
    "scenario", type=click.Path(path_type=Path, exists=True, dir_okay=False), required=False
)
@click.option(
    "--agents",
    multiple=True,
    metavar="HOST:PORT",
    help=(
        "HTTP address of agents; a name: all its addresses. May be repeated. [default: "
        "processes here]"
    ),
)
@click.option(
    "--token-file",
    type=click.Path(path_type=Path),
    help="File with the token of the agents' HTTP; visitors need it too.",
)
@click.option(
    "--http",
    "place",
    default=f"127.0.0.1:{DEFAULT_PORT}",
    show_default=True,
    metavar="HOST:PORT",
    help="Where the pages are served.",
)
@click.option(
    "--tls-certificate",
    type=click.Path(path_type=Path),
    help="Serve them over TLS with this certificate, in PEM.",
)
@click.option(
    "--tls-key",
    type=click.Path(path_type=Path),
    help="Private key of that certificate, in PEM and without a password.",
)
@click.option(
    "--open",
    "unguarded",
    is_flag=True,
    help="Do not require a token: for a container whose port only its host can reach.",
)
@click.option(
    "--scenarios",
    type=click.Path(path_type=Path, exists=True, file_okay=False),
    default="scenarios",
    show_default=True,
    help="Folder of the scenarios to choose from.",
)
@click.option(
    "--results",
    type=click.Path(path_type=Path),
    default="results",
    show_default=True,
    help="Folder of the results.",
)
def orchestrate(
    scenario: Path | None,
    agents: tuple[str, ...],
    token_file: Path | None,
    place: str,
    tls_certificate: Path | None,
    tls_key: Path | None,
    unguarded: bool,
    scenarios: Path,
    results: Path,
) -> None:
    """Serve pages that start runs with real agents, show them live, and compare them with their
    simulation.

    SCENARIO starts at once; without it, a visitor chooses one. --agents names running agents
    (`python -m priomon_lab agent`); otherwise each run starts its own on this machine. Needs the
    extra `sim`.

    Ends on SIGTERM or Ctrl-C, and stores an unfinished run as interrupted. Exit codes: 0 ended, 1
    could not start, 2 usage.
    """
    try:
        http = parse_address(place, DEFAULT_PORT, lowest_port=0)
        places = [parse_address(one, HTTP_PORT) for one in agents]
    except SettingError as error:
        raise click.UsageError(str(error)) from None
    if places and token_file is None:
        raise click.UsageError(
            "--agents: agents let nobody experiment without their token; "
            "name its file with --token-file"
        )
    if unguarded is False and token_file is None and not is_loopback(http.host):
        raise click.UsageError(
            f"--http {place} can be reached from other machines, but there is no token; "
            "name one with --token-file"
        )
    if (tls_certificate is None) != (tls_key is None):
        raise click.UsageError(
            "a certificate and its key belong together; name both, --tls-certificate and --tls-key"
        )
    try:
        from priomon_lab.orchestrator.agents import LogLine, Member, find_agents
        from priomon_lab.orchestrator.fleet import start_agents
        from priomon_lab.orchestrator.runs import RunManager, check_writable
        from priomon_lab.orchestrator.server import create_app, publish_progress
    except ImportError as error:
        raise click.ClickException(
            f"{error}; install the simulator as well, in a clone of PrioMon: pip install '.[sim]'"
        ) from None
    from priomon_node.network.tokens import Tokens, read_token
    from priomon_node.web.server import Certificate, serve
    from priomon_node.web.streams import EventSource

    @contextmanager
    def provide(scenario: Scenario, say: LogLine, stop: Event) -> Iterator[Sequence[Member]]:
        if places and token_file:
            yield find_agents(places, read_token(token_file), scenario.nodes, say, stop)
        else:
            with start_agents(scenario) as members:
                yield members

    async def run() -> None:
        check_writable(results)
        certificate = Certificate(tls_certificate, tls_key) if tls_certificate and tls_key else None
        tokens = Tokens(commanding=token_file)
        runs = RunManager(results, provide, lambda line: click.echo(line, err=True))
        if scenario is not None:
            runs.start(scenario)
        stop, events = asyncio.Event(), EventSource()
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, stop.set)
        app = create_app(runs, scenarios, results, events, Tokens() if unguarded else tokens)
        telling = asyncio.create_task(publish_progress(runs, events))

        def announce(bound: object) -> None:
            scheme = "http" if certificate is None else "https"
            address = str(bound)
            # A browser cannot open the address that stands for all addresses.
            if http.host in ("0.0.0.0", "::"):
                address = f"localhost:{address.rpartition(':')[2]}"
            runs.url = f"{scheme}://{address}"
            click.echo(f"pages at {runs.url}", err=True)

        try:
            await serve(app, *http, stop, announce, certificate)
        finally:
            telling.cancel()
            await asyncio.to_thread(runs.close)

    try:
        asyncio.run(run())
    except PriomonError as error:
        raise click.ClickException(str(error)) from None
