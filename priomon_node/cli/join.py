"""The `join` subcommand: fetch the cluster's keys from the inviting agent, then start like `up`.

If an agent is already running on its own, it switches to the new cluster without a restart, and
keeps its options and history. Its shared state is set aside; see joining.py.
"""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from select import select
from typing import TYPE_CHECKING, NamedTuple

import click

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node.cli import DEFAULT_COMMAND, examples, systemd
from priomon_node.cli.greeting import local_client, local_greeting
from priomon_node.cli.root_services import ROOT_SERVICE_OPTIONS, split_options
from priomon_node.cli.run import load_or_exit, setting_options, settings_loader
from priomon_node.cli.saved_options import is_second_agent, save_options
from priomon_node.cli.service_setup import prepare_service
from priomon_node.cli.services import local_service, require_service_support
from priomon_node.cli.up import (
    COMMON_SETTINGS,
    SERVICE_OPTION,
    find_running_settings,
    list_unappliable,
    refuse_second_agent,
    remember_options,
    start_agent,
)
from priomon_node.network.errors import LIKELY_CAUSES, error_name
from priomon_node.network.invitations_file import FILE as INVITATIONS
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.udp import MAX_DATAGRAM_BYTES, bind_towards, to_sockaddr
from priomon_node.platform.processes import hide_from_process_list
from priomon_node.settings.agent import AgentSettings
from priomon_node.settings.default_paths import find_agent_paths
from priomon_node.settings.values import GOSSIP_PORT, parse_address
from priomon_node.state.directory import CLUSTER, PEERS, replace_file

if TYPE_CHECKING:
    from priomon_node.network.handshake import Request
    from priomon_node.runtime.types import Json

FIRST_PEER_TIMEOUT_SECONDS = 10.0
POLL_SECONDS = 0.2
MAX_ATTEMPTS = 20
RETRY_SECONDS = 0.5
FULL_SIZE_ATTEMPTS = 4  # before falling back to a short request, and again before an MTU warning

REPLACE_OPTION = click.Option(
    ["--replace"], is_flag=True, help="Leave the current cluster to join the new one."
)


@click.command(
    params=[
        click.Argument(["address"]),
        click.Argument(["code"], required=False, metavar="CODE"),
        SERVICE_OPTION,
        *ROOT_SERVICE_OPTIONS,
        REPLACE_OPTION,
        *setting_options(*COMMON_SETTINGS),
    ],
    epilog=examples(
        "priomon join 10.0.0.1 hwi6-32w5-uw5y-64w3-np5q",
        "priomon join 10.0.0.1 hwi6-32w5-uw5y-64w3-np5q --service",
    ),
)
def join(
    address: str,
    code: str | None,
    service: bool,
    replace: bool,
    file: Path | None,
    **options: object,
) -> None:
    """Join a cluster and start monitoring this machine.

    `priomon invite`, on any machine of the cluster, prints this command. ADDRESS can be any address
    or host name of that machine. The options are those of `up`.

    If an agent is already running here on its own, it joins without a restart. The cluster's
    channels, rules, checks and heartbeats replace those that were added on this machine.
    """
    from priomon_node.network.handshake import Request, decode_code

    if code is None:
        raise click.UsageError(
            f"expected an address and a code, found only {address}; "
            "copy the whole line that `priomon invite` printed"
        )
    try:
        inviter = parse_address(address, GOSSIP_PORT)
        request = Request(decode_code(code))
    except PriomonError as error:
        raise click.UsageError(str(error)) from None
    hide_from_process_list(code)
    root_services, flags = split_options(options, service)
    prepare_service(service, root_services, flags["notify"])  # before the invitation is used up
    if systemd.is_service_active():
        require_service_support(flags["notify"])

    settings = load_or_exit(settings_loader(file, flags))
    key_file = settings.key_file
    if key_file is None:
        raise click.ClickException(
            "joining saves the keys in a file, but PRIOMON_KEY or PRIOMON_KEYS is set; unset it"
        )
    if not replace and _is_in_cluster(settings, key_file):
        raise click.ClickException(
            f"this machine is already in a cluster, with the key in {key_file}. "
            "`priomon up` starts its agent there.\n"
            "To leave that cluster for this one, add --replace."
        )
    running = find_running_settings(file, flags)
    needs_restart = service or list_unappliable(flags, settings, running)
    keeps_running = not needs_restart and can_join_while_running(settings, flags["name"])
    if not keeps_running:
        refuse_second_agent(running, service, "this machine has not joined")

    cluster = _parse_response(inviter, _request_keys(inviter, request))

    def save() -> None:
        _save_cluster(key_file, cluster, () if is_second_agent(file, flags) else cluster.settings)
        if not service:
            remember_options(file, flags)

    if keeps_running:
        join_while_running(settings, save)
        return
    if service and local_service().is_service_active():
        # Stop the service first, because it saves the old cluster's state as it stops.
        local_service().stop_service()
    if settings.state_dir is not None:
        _set_state_aside(settings.state_dir, _shares_a_key(key_file, cluster))
    save()
    start_agent(file, flags, service, root_services)


def _is_in_cluster(settings: AgentSettings, key_file: Path) -> bool:
    """Return whether this machine is in a cluster.

    A machine that has only generated its own key with `up`, and never had a peer, is not.
    """
    paths = find_agent_paths(os.environ)
    has_saved_peers = settings.state_dir is not None and (settings.state_dir / PEERS.name).exists()
    has_joined = paths.cluster_file.exists()
    return key_file.exists() and (has_saved_peers or has_joined or key_file != paths.key_file)


def can_join_while_running(settings: AgentSettings, name: object) -> bool:
    """Return whether an agent is running here that can join without a restart.

    The agent must use the key file from `settings` and know no other machine. If `name` is given,
    the agent must already have that name.
    """
    if settings.http is None or settings.key_file is None or not settings.key_file.exists():
        return False
    with suppress(PriomonError), closing(local_client(settings)) as agent:
        status = agent.request("GET", "/v1/status", "keys")
        keyring = Keyring.load(settings.key_file, {})
        if keyring is None:
            return False
        has_same_keys = [key["id"] for key in status["keys"]] == [key.name for key in keyring.keys]
        return has_same_keys and status["nodes"] == 1 and name in (None, status["name"])
    return False


def join_while_running(settings: AgentSettings, save_cluster: Callable[[], None]) -> None:
    """Save the new cluster's files, reload the running agent, and wait for its first peer."""
    try:
        with closing(local_client(settings)) as agent:
            # Machines that were invited earlier must not get the new cluster's keys.
            agent.request("DELETE", "/v1/invitations", "ended")
            response = agent.request("DELETE", "/v1/shared-state", "left_behind")
            if response["left_behind"]:
                click.echo(response["left_behind"], err=True)
            save_cluster()
            if systemd.is_service_active():
                # This also gives the service a new copy of the key file.
                subprocess.run(["systemctl", "reload", systemd.UNIT_FILE.name], check=True)
            else:
                agent.request("POST", "/v1/reload", "reloaded")
    except (PriomonError, subprocess.CalledProcessError) as error:
        raise click.ClickException(
            f"the running agent has not joined: {error}. "
            "Stop it with `priomon down`, and run this command again with --replace"
        ) from None
    row = ("All machines", f"priomon {DEFAULT_COMMAND.name}", "")
    if not _wait_for_peer(settings):
        row = ("Troubleshoot", "priomon doctor", "no other machine is responding yet")
    click.echo(local_greeting(settings, "has joined without a restart", [row]), err=True)


def _wait_for_peer(settings: AgentSettings) -> bool:
    """Wait until the local agent knows another machine. Return False on timeout."""
    deadline = time.monotonic() + FIRST_PEER_TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        with suppress(PriomonError), closing(local_client(settings)) as agent:
            if agent.request("GET", "/v1/status", "nodes")["nodes"] > 1:
                return True
        time.sleep(POLL_SECONDS)
    return False


def _request_keys(inviter: Address, request: Request) -> Json:
    """Request the cluster's keys from the inviting agent, and return its response.

    Exit with an error if that agent refuses or does not respond.
    """
    try:
        resolved = socket.getaddrinfo(*inviter, type=socket.SOCK_DGRAM)
    except OSError as error:
        raise click.ClickException(
            f"{inviter.host}: {error.strerror or error}; try another name or address of that "
            "machine"
        ) from None
    targets = [Address(*sockaddr[:2]) for *_, sockaddr in resolved]

    click.echo(f"Asking {inviter} to let this machine join", err=True)
    response, likely_cause = _exchange(targets, request)
    if response is None:
        cause = f": {likely_cause}" if likely_cause else ""
        raise click.ClickException(
            f"no response from {inviter} (UDP){cause}\n"
            "Check that the invitation is from that machine, that its agent is running, "
            f"and that its firewall allows UDP port {inviter.port}.\n"
            f"If this machine reaches it by another address, use that instead of {inviter.host}.\n"
            "A tunnel with a small MTU can also drop the request: "
            f"try `ping -s {len(request.datagram)} {inviter.host}`."
        )
    if "refused" in response:
        raise click.ClickException(
            f"this invitation is no longer valid: {response['refused']}. "
            "`priomon invite` creates a new one"
        )
    return response


class _Attempt(NamedTuple):
    """One join request (full-size or short), with its destination and the socket to send it on."""

    sock: socket.socket
    target: Address
    datagram: bytes


def _exchange(targets: Sequence[Address], request: Request) -> tuple[Json | None, str]:
    """Send the join request to `targets` until one of them answers or the attempts run out.

    Return (response, ""), or (None, likely cause) on failure. The cause is empty unless the network
    reported an error.
    """
    likely_cause = ""
    with ExitStack() as stack:

        def prepare(datagram: bytes) -> list[_Attempt]:
            return [
                _Attempt(stack.enter_context(bind_towards(target)), target, datagram)
                for target in targets
            ]

        # Each size has its own socket, so that a late response shows which size got through.
        full = prepare(request.datagram)
        short = prepare(request.short_datagram)
        for number in range(MAX_ATTEMPTS):
            is_short = number >= FULL_SIZE_ATTEMPTS and number % 2 == 0
            for index, attempt in enumerate(short if is_short else full):
                try:
                    response = _send_request(request, attempt)
                except OSError as error:
                    likely_cause = LIKELY_CAUSES.get(error_name(error), "")
                    time.sleep(RETRY_SECONDS)
                    continue
                if response is not None:
                    if is_short:
                        _check_full_size(request, full[index])
                    return response, ""
    return None, likely_cause


def _send_request(request: Request, attempt: _Attempt) -> Json | None:
    """Send a request once, and return the response if one comes in time. Raises `OSError`."""
    attempt.sock.sendto(attempt.datagram, to_sockaddr(*attempt.target))
    readable, _, _ = select([attempt.sock], [], [], RETRY_SECONDS)
    if not readable:
        return None
    return request.decrypt_response(attempt.sock.recv(MAX_DATAGRAM_BYTES))


def _check_full_size(request: Request, full: _Attempt) -> None:
    """Warn if the network path drops full-size datagrams.

    The full-size request is retried first, because its earlier copies may have been lost by chance.
    """
    for _ in range(FULL_SIZE_ATTEMPTS):
        with suppress(OSError):
            if _send_request(request, full) is not None:
                return
    short_size = len(request.short_datagram)
    click.echo(
        f"Warning: datagrams of {short_size} bytes reach {full.target}, "
        f"but those of {len(full.datagram)} bytes do not. Gossip can be that large too.\n"
        "Correct the MTU of the tunnel in between, "
        f"or set `datagram_limit: {short_size}` on all machines.",
        err=True,
    )


class _Cluster(NamedTuple):
    """The cluster that is being joined: its keys, and the content of cluster.json."""

    keys: list[Key]
    settings: Json


def _parse_response(inviter: Address, response: Json) -> _Cluster:
    try:
        keys = [
            Key.parse(str(text), f"key {number} of the response")
            for number, text in enumerate(response["keys"], start=1)
        ]
        seeds = [str(parse_address(str(seed))) for seed in (inviter, *response["seeds"])]
        cluster = {"cluster": str(response["cluster"]), "seeds": list(dict.fromkeys(seeds))}
    except (LookupError, TypeError, PriomonError):
        raise click.ClickException(
            f"the response from {inviter} cannot be parsed; it may run another release"
        ) from None
    return _Cluster(keys, cluster)


def _shares_a_key(key_file: Path, cluster: _Cluster) -> bool:
    with suppress(PriomonError):
        if keyring := Keyring.load(key_file, {}):
            return any(key in cluster.keys for key in keyring.keys)
    return False


def _set_state_aside(state_dir: Path, is_rejoining: bool) -> None:
    """Move the previous cluster's state out of the way, and say what it contained."""
    from priomon_node.cluster.joining import leave_cluster_while_stopped

    try:
        # The holders of open invitations must not get the new keys.
        (state_dir / INVITATIONS.name).unlink(missing_ok=True)
        message = leave_cluster_while_stopped(state_dir, is_rejoining)
    except OSError as error:
        raise click.ClickException(f"cannot set the previous state aside: {error}") from None
    if message:
        click.echo(message, err=True)


def _save_cluster(key_file: Path, cluster: _Cluster, outdated: Collection[str]) -> None:
    """Save the cluster's keys, name and seeds for `up`, and forget the `outdated` options."""
    paths = find_agent_paths(os.environ)
    try:
        for folder in (paths.config, key_file.parent):
            folder.mkdir(mode=0o755, parents=True, exist_ok=True)
        replace_file(paths.cluster_file, CLUSTER.write(cluster.settings), durable=True, mode=0o644)
        save_options(paths, {}, forget=outdated)
        lines = [f"{key.text}  # {key.name}\n" for key in cluster.keys]
        replace_file(key_file, lines, durable=True)
    except OSError as error:
        raise click.ClickException(f"cannot save the cluster's key: {error}") from None
