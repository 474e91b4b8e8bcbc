"""Discovers running agents, on other machines or in containers that share a host name."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from threading import Event
from typing import NamedTuple

from priomon_core.errors import PriomonError, SettingError
from priomon_core.state.identity import Address
from priomon_lab.kernel.network import KernelNetwork
from priomon_node.client.http_client import Client, ReleaseError, UnreachableError
from priomon_node.settings.values import parse_address
from priomon_sim.runner.experiment import InterruptedRunError

# Containers from a freshly built image take about 20 s to start.
DISCOVERY_TIMEOUT_SECONDS = 60.0
RETRY_INTERVAL_SECONDS = 1.0
REQUEST_TIMEOUT_SECONDS = 2.0
MAX_PARALLEL_REQUESTS = 32
MIN_AGENTS = 2

LogLine = Callable[[str], None]


class AgentError(PriomonError):
    """There are too few agents, or one runs an incompatible version."""


class Member(NamedTuple):
    """An agent in a run: its name, its gossip address and a client for its HTTP API."""

    name: str
    gossip: Address
    client: Client
    network: KernelNetwork | None = None  # None if the agent emulates its links
    has_key: bool = False


def find_agents(
    hosts: Sequence[Address],
    token: str,
    count: int | None,
    log: LogLine,
    stop: Event,
    timeout: float = DISCOVERY_TIMEOUT_SECONDS,
) -> list[Member]:
    """Wait for `count` agents to respond at `hosts`, and return the first `count` by name.

    A host name stands for all of its addresses. It is resolved again on every attempt. If `count`
    is None, wait for an agent at every address, and after `timeout` return those that responded.

    Raises:
        AgentError: Too few agents responded within `timeout` seconds.
        ClientError: An agent rejected the request.
        InterruptedRunError: `stop` was set.
    """
    responding: dict[Address, Member] = {}
    deadline = time.monotonic() + timeout
    while True:
        agents, errors = _query_hosts(hosts, token, responding)
        is_complete = len(agents) >= count if count else len(agents) >= MIN_AGENTS and not errors
        if is_complete or time.monotonic() > deadline or stop.wait(RETRY_INTERVAL_SECONDS):
            break
    count = count or max(len(agents), MIN_AGENTS)
    if stop.is_set():
        raise InterruptedRunError(
            f"stopped while waiting for agents ({len(agents)} of {count} found); nothing was run"
        )
    if len(agents) < count:
        details = ", ".join(errors) or f"start more agents, or set nodes={len(agents)}"
        raise AgentError(
            f"{len(agents)} of {count} agents responded within {timeout:g} s; {details}"
        )
    log(f"using {count} of {len(agents)} agents, {agents[0].name} to {agents[count - 1].name}")
    return agents[:count]


def survey_agents(hosts: Sequence[Address], token: str) -> list[Member]:
    """Return the agents that respond at `hosts` now, sorted by name. Raises `PriomonError`."""
    return _query_hosts(hosts, token, {})[0]


def _query_hosts(
    hosts: Sequence[Address], token: str, responding: dict[Address, Member]
) -> tuple[list[Member], list[str]]:
    """Add new agents to `responding`. Return all of them, and the errors of other addresses."""
    addresses, errors = _resolve(hosts)
    pending = [address for address in addresses if address not in responding]
    with ThreadPoolExecutor(MAX_PARALLEL_REQUESTS) as threads:
        results = threads.map(lambda address: _query_agent(address, token), pending)
        for address, result in zip(pending, results, strict=True):
            if isinstance(result, Member):
                responding[address] = result
            else:
                errors.append(result)
    # Several addresses may belong to the same agent.
    return sorted({agent.gossip: agent for agent in responding.values()}.values()), errors


def _resolve(hosts: Sequence[Address]) -> tuple[list[Address], list[str]]:
    """Return all addresses of the `hosts`, and an error message for each unknown host."""
    resolved: dict[Address, None] = {}
    errors = []
    for host in hosts:
        try:
            entries = socket.getaddrinfo(host.host, host.port, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            errors.append(f"cannot resolve {host} ({getattr(error, 'strerror', None) or error})")
        else:
            resolved |= {Address(str(address[0]), host.port): None for *_, address in entries}
    return list(resolved), errors


def _query_agent(address: Address, token: str) -> Member | str:
    """Return the agent at `address`, or an error message if it is unreachable.

    Raises `PriomonError` if the agent rejects the request or is incompatible.
    """
    client = Client(f"http://{address}", token)
    try:
        status = client.request("GET", "/v1/status", "name", timeout=REQUEST_TIMEOUT_SECONDS)
        client.close()  # this agent might not be used in the run
        gossip = parse_address(status["address"])
        return Member(str(status["name"]), gossip, client, has_key=bool(status.get("keys")))
    except UnreachableError as error:
        return str(error)
    except (ReleaseError, TypeError, SettingError) as error:
        raise AgentError(
            f"the agent at {address} is incompatible (invalid status: {error}); "
            "run the same version everywhere"
        ) from error
