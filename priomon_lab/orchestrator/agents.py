"""Discovers running agents, on other machines or in containers that share a host name."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from threading import Event
from typing import Any, NamedTuple, TypeVar

from priomon_core.errors import PriomonError, SettingError
from priomon_core.formatting import format_names
from priomon_core.state.identity import Address
from priomon_lab.experiment.greeting import Greeting, identify_code
from priomon_lab.kernel.network import KernelNetwork
from priomon_node.client.http_client import Client, ClientError, ReleaseError, UnreachableError
from priomon_node.network.udp import families, family
from priomon_node.settings.values import is_loopback, parse_address
from priomon_sim.runner.experiment import InterruptedRunError

# Containers from a freshly built image take about 20 s to start.
DISCOVERY_TIMEOUT_SECONDS = 60.0
RETRY_INTERVAL_SECONDS = 1.0
REQUEST_TIMEOUT_SECONDS = 2.0
MAX_PARALLEL_REQUESTS = 32
MAX_ATTEMPTS = 3
MIN_AGENTS = 2

LogLine = Callable[[str], None]
Result = TypeVar("Result")


class AgentError(PriomonError):
    """There are too few agents, or one runs an incompatible version."""


class Member(NamedTuple):
    """An agent in a run: its name, its gossip address and a client for its HTTP API."""

    name: str
    gossip: Address
    client: Client
    network: KernelNetwork | None = None  # None if the agent emulates its links
    has_key: bool = False
    greeting: Greeting | None = None  # None for an agent before release 0.8.0
    is_local: bool = False  # whether this process started it, so that it has the same clock

    @property
    def code(self) -> str:
        """The release and the hash of the agent's code."""
        return "a release before 0.8.0" if self.greeting is None else self.greeting.code


def greet(client: Client) -> Greeting:
    """Ask an agent for its host, its code and the time. Raises `ClientError`."""
    answer = client.request("GET", "/v1/experiment", "instance")
    return Greeting(*(answer[name] for name in Greeting._fields))


def retry(function: Callable[..., Result], *arguments: Any) -> Result:
    """Call a function that makes requests, again if packet loss has made one time out."""
    for _ in range(MAX_ATTEMPTS - 1):
        with suppress(UnreachableError):
            return function(*arguments)
    return function(*arguments)


def check_code(members: Sequence[Member], must_match: bool) -> list[str]:
    """Return a warning if agents run other code, or raise `AgentError` if it `must_match`."""
    by_code: dict[str, list[str]] = {}
    for member in members:
        if member.code != identify_code():
            by_code.setdefault(member.code, []).append(member.name)
    if not by_code:
        return []
    others = "; ".join(f"{code} on {format_names(names)}" for code, names in by_code.items())
    problem = f"agents run other code than this machine's {identify_code()} ({others})"
    advice = "install the same version everywhere, and restart the agents"
    if must_match:
        raise AgentError(f"{problem}, which --network real does not allow; {advice}")
    if any(member.greeting is None for member in members):
        problem += ", so neither their clocks nor their network can be measured"
    return [f"{problem}; {advice}"]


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
    # Several addresses may belong to the same agent. The first one counts.
    agents: dict[str | Address, Member] = {}
    for agent in responding.values():
        agents.setdefault(agent.greeting.instance if agent.greeting else agent.gossip, agent)
    return sorted(agents.values(), key=lambda agent: (agent.name, agent.gossip)), errors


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
        greeting = _greet_if_possible(client)
        gossip = _choose_gossip_address(address, parse_address(status["address"]), greeting)
        has_key = bool(status.get("keys"))
        return Member(str(status["name"]), gossip, client, has_key=has_key, greeting=greeting)
    except UnreachableError as error:
        return str(error)
    except (ReleaseError, TypeError, SettingError) as error:
        raise AgentError(
            f"the agent at {address} is incompatible (invalid status: {error}); "
            "run the same version everywhere"
        ) from error
    finally:
        client.close()  # this agent might not be used in the run


def _greet_if_possible(client: Client) -> Greeting | None:
    try:
        return greet(client)
    except UnreachableError:
        raise
    except ClientError:  # it has accepted the token, so it lacks the route
        return None


def _choose_gossip_address(
    named: Address, announced: Address, greeting: Greeting | None
) -> Address:
    """Prefer the host by which the user named an agent, if it listens on all of its addresses.

    The agent itself can only guess, and announces the address of its default route. On a testbed,
    that is often the control network.
    """
    if greeting is None or greeting.wildcard is None or is_loopback(named.host):
        return announced
    bound = parse_address(greeting.wildcard)
    return Address(named.host, bound.port) if family(named) in families(bound.host) else announced
