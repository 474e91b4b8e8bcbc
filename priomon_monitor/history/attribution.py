"""Decides under which name the values of a machine are recorded.

If several machines want one name, the original's values stay under NAME, and those of a copy go
under NAME@HOST:PORT, whichever of them holds the name (see priomon_core/cluster/namesakes.py).

When a running machine's name appears at another address, the machine has moved or has been cloned.
An original needs a few seconds to speak up, so the new values wait in memory until that is decided.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import NamedTuple

from priomon_core.cluster.conflicts import NAMESAKE_TIMEOUT_NS
from priomon_core.cluster.members import Member
from priomon_core.state.identity import Address, Identity
from priomon_node.agent import Agent

MAX_WAITING_WRITES = 1000  # per name; more than these end the wait early

Write = Callable[[str], None]  # records something under the given name


class _Waiting(NamedTuple):
    since: int  # ns
    writes: list[tuple[Identity, Write]]


class Attribution:
    """Assigns writes to names. `saved` are the members as `agent` knew them in its last run."""

    def __init__(self, agent: Agent, saved: Iterable[Member]) -> None:
        self._agent = agent
        self._addresses: dict[str, Address] = {each.name: each.parsed_address for each in saved}
        self._waiting: dict[str, _Waiting] = {}

    def submit(self, identity: Identity, write: Write) -> None:
        """Call `write` with the name for the data of `identity`, now or in a later `release`."""
        registry = self._agent.registry
        name = registry.wanted_name(identity)
        if name in self._waiting:
            self._waiting[name].writes.append((identity, write))
        elif registry.namesakes.is_copy(name, identity.address):
            write(identity.full_name)
        elif name in registry.namesakes.originals or self._is_at_last_address(name, identity):
            self._addresses[name] = identity.address
            write(name)
        else:
            self._waiting[name] = _Waiting(self._agent.now_ns(), [(identity, write)])

    def release(self, force: bool = False) -> None:
        """Perform the writes that have waited long enough, or with `force` all of them."""
        for name, (since, writes) in list(self._waiting.items()):
            has_waited = self._agent.now_ns() - since >= NAMESAKE_TIMEOUT_NS
            if force or has_waited or len(writes) > MAX_WAITING_WRITES:
                del self._waiting[name]
                latest, _ = writes[-1]
                owner = self._agent.registry.namesakes.originals.get(name, str(latest.address))
                for identity, write in writes:
                    if str(identity.address) == owner:
                        self._addresses[name] = identity.address
                        write(name)
                    else:
                        write(identity.full_name)

    def vacate(self, name: str) -> None:
        """Note that a machine has died or left, so that it may return at any address."""
        self._addresses.pop(name, None)

    def _is_at_last_address(self, name: str, identity: Identity) -> bool:
        return self._addresses.get(name, identity.address) == identity.address
