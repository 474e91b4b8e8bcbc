"""The verb `join`: gets the cluster's keys from the agent that invited this machine, then does what
`up` does.

Where an agent runs already, it gets the new cluster. It goes on where it runs, with its options and
its history.
"""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from select import select
from typing import TYPE_CHECKING

import click

from priomon_core.errors import PriomonError
from priomon_core.identity import Address
from priomon_node.cli import examples
from priomon_node.cli.run import (
    hide_from_process_list,
    load_or_exit,
    setting_options,
    settings_loader,
)
from priomon_node.cli.up import (
    COMMON_SETTINGS,
    SERVICE_OPTION,
    UNIT_FILE,
    command_line,
    is_service_active,
    local_client,
    local_greeting,
    refuse_second_agent,
    require_service_support,
    start_agent,
)
from priomon_node.default_paths import find_agent_paths
from priomon_node.network.errors import LIKELY_CAUSES, error_name
from priomon_node.network.invitations import FILE as INVITATIONS
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.tokens import Permission
from priomon_node.network.udp import MAX_DATAGRAM_BYTES, bind_towards, to_sockaddr
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.values import GOSSIP_PORT, parse_address
from priomon_node.state import CLUSTER, MEMBERS, NOTES, PEERS, STORES, replace_file

if TYPE_CHECKING:
    from priomon_node.client import Json
    from priomon_node.network.handshake import Request

FIRST_PEER_TIMEOUT_SECONDS = 10.0  # seconds for the first other machine to be seen
POLL_SECONDS = 0.2

MAX_ATTEMPTS = 20
RETRY_SECONDS = 0.5  # seconds between two of them
FULL_SIZE_ATTEMPTS = 4  # before a short request is tried, and again after that was answered
REPLACE_OPTION = click.Option(
    ["--replace"], is_flag=True, help="Leave the cluster that this machine is in."
)


def can_join_while_running(settings: AgentSettings, name: object) -> bool:
    """Whether the agent that runs here has the key that `up` made, and knows no other machine.

    A `name` must be the one it has.
    """
    if settings.http is None or settings.key_file is None or not settings.key_file.exists():
        return False
    with suppress(PriomonError), closing(local_client(settings)) as agent:
        status, ring = (
            agent.request("GET", "/v1/status", "keys"),
            Keyring.load(settings.key_file, {}),
        )
        same = ring is not None and [key["id"] for key in status["keys"]] == [
            key.name for key in ring.keys
        ]
        return same and status["nodes"] == 1 and name in (None, status["name"])
    return False


def join_while_running(settings: AgentSettings, settle: Callable[[], None]) -> None:
    """Let the running agent read what `settle` writes, and wait until it sees another machine."""
    try:
        with closing(local_client(settings, Permission.COMMAND)) as agent:
            # Whoever was invited until now must not get the new cluster's keys.
            agent.request("DELETE", "/v1/invitations", "ended")
            settle()
            if is_service_active():
                # Which gives the service a copy of the key.
                subprocess.run(["systemctl", "reload", UNIT_FILE.name], check=True)
            else:
                agent.request("POST", "/v1/reload", "reloaded")
    except (PriomonError, subprocess.CalledProcessError) as error:
        again = f"{command_line('down')}, then {command_line('up')}"
        raise click.ClickException(
            f"the agent that runs here has not joined: {error}. Start it again: {again}"
        ) from None
    rows = [("All machines", "priomon top", "")]
    if not _sees_others(settings):
        rows = [("What is wrong", "priomon doctor", "because no other machine answers yet")]
    click.echo(local_greeting(settings, "has joined, and goes on where it runs", rows), err=True)


def _sees_others(settings: AgentSettings) -> bool:
    until = time.monotonic() + FIRST_PEER_TIMEOUT_SECONDS
    while time.monotonic() < until:
        with suppress(PriomonError), closing(local_client(settings)) as agent:
            if agent.request("GET", "/v1/status", "nodes")["nodes"] > 1:
                return True
        time.sleep(POLL_SECONDS)
    return False


@click.command(
    params=[
        click.Argument(["address"]),
        click.Argument(["code"], required=False, metavar="CODE"),
        SERVICE_OPTION,
        REPLACE_OPTION,
        *setting_options(*COMMON_SETTINGS),
    ],
    epilog=examples(
        "priomon join 10.0.0.1 hwi6-32w5-uw5y-64w3-np5q",
        "priomon join 10.0.0.1 hwi6-32w5-uw5y-64w3-np5q --service",
    ),
)
def join(
    address: str, code: str | None, service: bool, replace: bool, file: Path | None, **given: object
) -> None:
    """Join a cluster, and do what `up` does. An agent that runs here already, and was alone, joins
    and goes on.

    `priomon invite` prints this line on any machine of the cluster. ADDRESS is that machine, by any
    address or name that leads there.
    """
    from priomon_node.network.handshake import Request, decode_code

    if code is None:
        raise click.UsageError(
            f"expected an address and a code, found only {address}; "
            "copy the whole line that `priomon invite` printed"
        )
    try:
        host, request = parse_address(address, GOSSIP_PORT), Request(decode_code(code))
    except PriomonError as error:
        raise click.UsageError(str(error)) from None
    hide_from_process_list(code)
    if service or is_service_active():
        require_service_support()
    settings = load_or_exit(settings_loader(file, given))
    if settings.key_file is None:
        raise click.ClickException(
            "the keys would go into a file, but PRIOMON_KEY or PRIOMON_KEYS is set; unset it"
        )
    if not replace and _belongs(settings, settings.key_file):
        raise click.ClickException(
            f"this machine is in a cluster already, with the key in {settings.key_file}. "
            "`priomon up` starts its agent there.\n"
            "To leave that cluster for this one, add --replace."
        )
    key_file, takes_over = (
        settings.key_file,
        not service and can_join_while_running(settings, given["name"]),
    )
    if not takes_over:
        refuse_second_agent(settings, service, "this machine has not joined")
    answer = _ask(host, request)
    if takes_over:
        join_while_running(settings, lambda: _settle(settings, key_file, host, answer))
        return
    if service and is_service_active():
        # It writes down what it knows.
        subprocess.run(["systemctl", "stop", UNIT_FILE.name], check=False)
    _settle(settings, key_file, host, answer)
    start_agent(file, given, service)


def _belongs(settings: AgentSettings, key_file: Path) -> bool:
    """Whether this machine is in a cluster.

    It is in none if `up` made the key and no other machine ever came.
    """
    place = find_agent_paths(os.environ)
    knew_others = place.cluster_file.exists() or (
        settings.state_dir is not None and (settings.state_dir / PEERS.name).exists()
    )
    return key_file.exists() and (knew_others or key_file != place.key_file)


def _ask(host: Address, request: Request) -> Json:
    """What the agent at `host` answers. Ends the program if that is nothing or a refusal."""
    try:
        targets = [
            Address(*place[:2]) for *_, place in socket.getaddrinfo(*host, type=socket.SOCK_DGRAM)
        ]
    except OSError as error:
        raise click.ClickException(
            f"{host.host}: {error.strerror or error}; type another name or address of that machine"
        ) from None
    click.echo(f"Asking {host} to let this machine in", err=True)
    answer, likely = _exchange(targets, request)
    if answer is None:
        raise click.ClickException(
            f"nobody answers at {host} (UDP){f': {likely}' if likely else ''}\n"
            "Did that machine print this line, and does its agent run? Does its firewall let UDP "
            f"port {host.port} in?\n"
            "If this machine reaches it by another address or name, "
            f"type that in the place of {host.host}.\n"
            "A tunnel with a small MTU can also drop the request: "
            f"try `ping -s {len(request.datagram)} {host.host}`."
        )
    if "refused" in answer:
        raise click.ClickException(
            f"this invitation is no longer valid: {answer['refused']}. "
            "`priomon invite` prints a new line"
        )
    return answer


def _exchange(targets: Sequence[Address], request: Request) -> tuple[Json | None, str]:
    """Send the request until it is answered.

    Return the answer, or None and the likely reason if the network gave one.
    """
    likely = ""
    with ExitStack() as stack:
        # Each size has its own socket, so that a late answer shows which size got through.
        full = [
            (stack.enter_context(bind_towards(target)), target, request.datagram)
            for target in targets
        ]
        short = [
            (stack.enter_context(bind_towards(target)), target, request.short_datagram)
            for target in targets
        ]
        for attempt in range(MAX_ATTEMPTS):
            is_short = attempt >= FULL_SIZE_ATTEMPTS and attempt % 2 == 0
            for index, route in enumerate(short if is_short else full):
                try:
                    answer = _send_request(request, *route)
                except OSError as error:
                    likely = LIKELY_CAUSES.get(error_name(error), "")
                    time.sleep(RETRY_SECONDS)
                    continue
                if answer is not None:
                    if is_short:
                        _check_full_size(request, *full[index])
                    return answer, ""
    return None, likely


def _send_request(
    request: Request, channel: socket.socket, target: Address, datagram: bytes
) -> Json | None:
    """Send a request once, and return the answer if one comes in time. Raises `OSError`."""
    channel.sendto(datagram, to_sockaddr(*target))
    readable, *_ = select([channel], [], [], RETRY_SECONDS)
    return request.decrypt_response(channel.recv(MAX_DATAGRAM_BYTES)) if readable else None


def _check_full_size(
    request: Request, channel: socket.socket, target: Address, datagram: bytes
) -> None:
    """Warn if the path drops full-size datagrams.

    The short request may also have been the first to get through by chance.
    """
    for _ in range(FULL_SIZE_ATTEMPTS):
        with suppress(OSError):
            if _send_request(request, channel, target, datagram) is not None:
                return
    short = len(request.short_datagram)
    click.echo(
        f"Warning: datagrams of {short} bytes reach {target}, "
        f"but those of {len(datagram)} bytes do not. Gossip can be that large too.\n"
        "Correct the MTU of the tunnel in between, or set `datagram_limit: "
        f"{short}` on all machines.",
        err=True,
    )


def _settle(settings: AgentSettings, key_file: Path, inviting: Address, found: Json) -> None:
    """Keep the cluster's keys, name and addresses where `up` finds them, and forget those of a
    former cluster.
    """
    try:
        keys = [
            Key.parse(str(text), f"key {number} of the answer")
            for number, text in enumerate(found["keys"], start=1)
        ]
        seeds = list(
            dict.fromkeys(str(parse_address(str(seed))) for seed in (inviting, *found["seeds"]))
        )
        cluster = {"cluster": str(found["cluster"]), "seeds": seeds}
    except (LookupError, TypeError, PriomonError):
        raise click.ClickException(
            f"the answer of {inviting} cannot be parsed; does it run another release?"
        ) from None
    place = find_agent_paths(os.environ)
    try:
        for folder in (place.config, key_file.parent):
            folder.mkdir(mode=0o755, parents=True, exist_ok=True)
        # A former cluster's, whose guests must not get these keys.
        for stored in (PEERS, MEMBERS, INVITATIONS, NOTES, *STORES.values()):
            if settings.state_dir is not None:
                (settings.state_dir / stored.name).unlink(missing_ok=True)
        replace_file(place.cluster_file, CLUSTER.write(cluster), mode=0o644)
        replace_file(key_file, "".join(f"{key.text}  # {key.name}\n" for key in keys))
    except OSError as error:
        raise click.ClickException(f"cannot keep the cluster's key: {error}") from None
