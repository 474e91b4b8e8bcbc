"""The peers of an agent: the nodes it knows, its seeds, and addresses that it remembers, also from
before its last stop.

A dead node stays known for a day and is tried meanwhile (see detection.py). After that only its
address is remembered, and one such address takes part in rounds at a time. So a partition heals
even if it lasted longer than any memory of names.

A seed is a host name or address with a port. A name may stand for several addresses, such as those
of a compose service. It is looked up again while the agent is alone, so a name that does not
resolve yet is no error.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import closing, suppress
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any

from priomon_core.cluster.incidents import live_keys
from priomon_core.identity import Address, Identity, nat_group_of
from priomon_node.network.address import lookup

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.logs import Log
    from priomon_node.network.tokens import Tokens

MAX_REMEMBERED_ADDRESSES = 256  # addresses


class Peers:
    """The addresses that an agent may contact, without its `own` ones.

    Rounds choose from `list`, which is a new list after every change: the `known` nodes, the seeds'
    addresses, and of the remembered addresses all while no node is known, else one, another after
    each `resolve`. `unresolved` are the seeds that the last `resolve` did not find.
    """

    def __init__(
        self, own: Iterable[Address], seeds: Iterable[Address], remembered: Iterable[Address] = ()
    ) -> None:
        self.own = set(own)
        self._seeds = list(seeds)
        self.seeds_changed = asyncio.Event()
        self._found: dict[Address, Sequence[Address]] = {}
        self._remembered = list(remembered)
        self.known: list[Address] = []
        self._tried: Address | None = None
        self.unresolved: list[Address] = []
        self.list: list[Address] = []
        self._merge()

    def set_seeds(self, seeds: Iterable[Address]) -> None:
        """Replace the seeds, and look them up soon."""
        self._seeds = list(seeds)
        self.seeds_changed.set()
        self._merge()

    def set_own_addresses(self, former: Address, *own: Address) -> None:
        """The node itself is at its `own` addresses now, and another may be at the `former` one."""
        self.own = self.own - {former} | {*own}
        self._merge()

    @property
    def is_alone(self) -> bool:
        """Whether no other node is known yet."""
        return not self.known

    def set_known(self, addresses: Iterable[Address]) -> None:
        """Replace the addresses of the known nodes."""
        known = dict.fromkeys(address for address in addresses if address not in self.own)
        gone = [address for address in self.known if address not in known]
        self._remembered = [*dict.fromkeys([*gone, *self._remembered])][:MAX_REMEMBERED_ADDRESSES]
        self.known = list(known)
        self._merge()

    async def resolve(
        self,
        resolver: Callable[[Address], Awaitable[Sequence[Address]]],
        found: Callable[[], None] = lambda: None,
    ) -> None:
        """Look up all seeds at once; call `found` after each success.

        A seed that fails keeps its former addresses.
        """
        if self._remembered:
            self._tried = self._remembered.pop()
            self._remembered.insert(0, self._tried)
            self._merge()
            found()

        async def look(seed: Address) -> bool:
            try:
                self._found[seed] = await resolver(seed)
            except OSError:
                return False
            self._merge()
            found()
            return True

        seeds = self._seeds
        resolved = await asyncio.gather(*map(look, seeds))
        self.unresolved = [seed for seed, well in zip(seeds, resolved, strict=True) if not well]

    def _merge(self) -> None:
        # Seeds stay in the list beside the origins they led to: after a partition they are the way
        # back.
        tried = [] if self._tried is None else [self._tried]
        found = (self._found.get(seed, ()) for seed in self._seeds)
        sources = (self.known, *found, self._remembered if self.is_alone else tried)
        self.list = [
            address
            for address in dict.fromkeys(a for source in sources for a in source)
            if address not in self.own
        ]


# Seconds between two look-ups of the seeds while no other living node is known.
LOOKUP_INTERVAL_ALONE_SECONDS = 5.0
LOOKUP_INTERVAL_SECONDS = 60.0


async def look_up_seeds(agent: Agent, log: Log) -> None:
    """Look up the seeds again and again, because they may change."""
    peers = agent.peers
    while True:
        peers.seeds_changed.clear()
        await peers.resolve(lookup, agent.refresh_peers)
        for seed in peers.unresolved:
            log.warning("seed does not resolve", seed=str(seed), advice="trying again")
        with suppress(TimeoutError):
            await asyncio.wait_for(
                peers.seeds_changed.wait(),
                LOOKUP_INTERVAL_ALONE_SECONDS if agent.is_alone else LOOKUP_INTERVAL_SECONDS,
            )


MAX_RESPONSE_BYTES = 16_000_000  # bytes


class PeerClient:
    """Asks other living agents over HTTP. `http` tells where this one answers, None if it does not;
    by convention all use the same port.

    Their addresses come by gossip, so they get a ticket and never a token.
    """

    def __init__(
        self, agent: Agent, tokens: Tokens, http: Callable[[], Address | None], tls: bool
    ) -> None:
        self._agent = agent
        self._tokens = tokens
        self._http = http
        self._tls = tls

    def url_of(self, neighbour: Identity) -> str | None:
        """Where another agent answers; None if it is out of reach, or the ticket would travel the
        internet in clear text.
        """
        http, home = self._http(), nat_group_of(neighbour.address.host)
        host = self._agent.routes.reached_at(neighbour.address).host
        is_reached = home in (None, nat_group_of(self._agent.identity.address.host))
        if http is None or not is_reached or (ip_address(host).is_global and not self._tls):
            return None
        return f"{'https' if self._tls else 'http'}://{Address(host, http.port)}"

    def get(self, url: str, path: str, field: str) -> dict[str, Any]:
        """The answer of the agent at `url`, see `Client.request`; may block.

        Raises `ClientError`.
        """
        from priomon_node.client import Client
        from priomon_node.network.tokens import sign_ticket

        keys = self._tokens.keys
        with closing(Client(url, sign_ticket(keys[0]) if keys else None)) as client:
            return client.request("GET", path, field, largest=MAX_RESPONSE_BYTES)


def live_peers(agent: Agent) -> list[Identity]:
    """All other nodes that are alive."""
    alive = {*live_keys(agent.node)} - {agent.replica.key}
    return [identity for identity in agent.replica.latest.identities() if identity.key in alive]
