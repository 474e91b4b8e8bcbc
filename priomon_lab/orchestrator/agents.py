"""Finds running agents for a run, on other machines or as containers behind one name."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from threading import Event
from typing import NamedTuple

from priomon_core.errors import PriomonError, SettingError
from priomon_core.identity import Address
from priomon_node.client import Client, ReleaseError, UnreachableError
from priomon_node.settings.values import parse_address
from priomon_sim.runner.experiment import InterruptedRunError

# Seconds that agents have to come up; containers of an image that was just built take twenty.
DISCOVERY_TIMEOUT_SECONDS = 60.0
RETRY_INTERVAL_SECONDS = 1.0  # seconds between two times that all who are missing are asked
REQUEST_TIMEOUT_SECONDS = 2.0  # seconds that an agent has to answer whether it is there
MAX_PARALLEL_REQUESTS = 32  # agents that are asked at one time

LogLine = Callable[[str], None]


class AgentError(PriomonError):
    """Agents are too few, or of another version; the message says which."""


class Member(NamedTuple):
    """An agent that takes part: its own name, its gossip address, and a client for its HTTP
    interface.
    """

    name: str
    gossip: Address
    client: Client


def find_agents(
    places: Sequence[Address],
    token: str,
    wanted: int,
    say: LogLine,
    stop: Event,
    patience: float = DISCOVERY_TIMEOUT_SECONDS,
) -> list[Member]:
    """The first `wanted` agents by name of those that answer at `places`.

    A host name stands for all its addresses and is looked up again until enough agents answer.
    `say` writes to the run's log. Raises `AgentError` after `patience` seconds, with those that do
    not answer; `ClientError` at once if one refuses; `InterruptedRunError` on `stop`.
    """
    here: dict[Address, Member] = {}
    deadline = time.monotonic() + patience
    with ThreadPoolExecutor(MAX_PARALLEL_REQUESTS) as threads:
        while True:
            addresses, missing = _look_up(places)
            absent = [address for address in addresses if address not in here]
            for address, answer in zip(
                absent, threads.map(lambda one: _ask(one, token), absent), strict=True
            ):
                if isinstance(answer, Member):
                    here[address] = answer
                else:
                    missing.append(answer)
            # Several addresses may lead to one agent.
            agents = sorted({agent.gossip: agent for agent in here.values()}.values())
            if (
                len(agents) >= wanted
                or time.monotonic() > deadline
                or stop.wait(RETRY_INTERVAL_SECONDS)
            ):
                break
    if stop.is_set():
        raise InterruptedRunError(
            f"stopped while waiting for agents, {len(agents)} of {wanted} were there; "
            "nothing was run"
        )
    if len(agents) < wanted:
        rest = (
            f"; {', '.join(missing)}"
            if missing
            else f", all that the given names lead to; start more, or set nodes={len(agents)}"
        )
        raise AgentError(f"{len(agents)} of {wanted} agents answered within {patience:g} s{rest}")
    say(
        f"{wanted} of {len(agents)} agents take part, {agents[0].name} to {agents[wanted - 1].name}"
    )
    return agents[:wanted]


def _look_up(places: Sequence[Address]) -> tuple[list[Address], list[str]]:
    """All addresses that the places stand for, and a sentence for each place that has none."""
    found: dict[Address, None] = {}
    missing = []
    for place in places:
        try:
            entries = socket.getaddrinfo(place.host, place.port, type=socket.SOCK_STREAM)
        except (OSError, UnicodeError) as error:
            missing.append(
                f"the name of {place} is not known ({getattr(error, 'strerror', None) or error})"
            )
        else:
            found |= {Address(str(address[0]), place.port): None for *_, address in entries}
    return list(found), missing


def _ask(address: Address, token: str) -> Member | str:
    """The agent at an address, or why there is none yet.

    Raises `PriomonError` if it is there and refuses.
    """
    client = Client(f"http://{address}", token)
    try:
        status = client.request("GET", "/v1/status", "name", patience=REQUEST_TIMEOUT_SECONDS)
        client.close()  # it may not take part
        return Member(str(status["name"]), parse_address(status["address"]), client)
    except UnreachableError as error:
        return str(error)
    except (ReleaseError, TypeError, SettingError) as error:
        raise AgentError(
            f"the agent at {address} does not speak as this PrioMon does (its status: {error}); "
            "run the same version everywhere"
        ) from error
