"""The addresses that an agent may contact: known nodes, seeds and remembered addresses.

A dead node stays known for a day and is still probed during that time. After that, only its address
is remembered, and gossip rounds include one remembered address at a time. A partition therefore
heals even if it lasts longer than dead nodes stay known.

A seed is a host name or address with a port. A name may resolve to several addresses, as the name
of a Compose service does. Seeds are resolved repeatedly, so a name that does not resolve yet is not
an error.

The address of a machine that was removed from the cluster is left out, unless the user has named it
as a seed. A seed that `priomon join` saved is then tried only while no other member answers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from typing import Protocol

from priomon_core.cluster.live_nodes import live_keys
from priomon_core.node import GossipNode
from priomon_core.state.identity import Address, Identity
from priomon_core.state.nat_addresses import local_address_of
from priomon_core.state.replica import AgentReplica
from priomon_node.network.address import lookup
from priomon_node.network.nat import NatProbes, Routes
from priomon_node.runtime.logs import Log
from priomon_node.settings.values import is_loopback

MAX_REMEMBERED_ADDRESSES = 256
HOST_TOPIC = "host"  # in the status store
LOOKUP_INTERVAL_SECONDS = 60.0
LOOKUP_INTERVAL_ALONE_SECONDS = 5.0  # while no other live node is known
# After a start, Docker Swarm publishes a service's name only once a container has passed its health
# check, for which the image allows 30 s.
SEED_GRACE_SECONDS = 45.0

Addresses = list[Address]  # within `Peers`, `list` is an attribute


class SavedSeed(Address):
    """A seed that `priomon join` has saved, unlike one that the user wrote."""

    __slots__ = ()


class Peers:
    """The addresses that an agent may contact, excluding its `own` addresses.

    Gossip rounds choose from `list`, which is replaced after every change. It contains the `known`
    nodes and the resolved seeds. It also contains the remembered addresses of former nodes: all of
    them while no node is known, and otherwise one, which rotates with each call to `resolve`.
    `unresolved` holds the seeds that the last `resolve` could not look up.
    """

    def __init__(
        self, own: Iterable[Address], seeds: Iterable[Address], remembered: Iterable[Address] = ()
    ) -> None:
        self.own = set(own)
        self._seeds = list(seeds)
        self.seeds_changed = asyncio.Event()
        self._seed_addresses: dict[Address, Sequence[Address]] = {}
        self._remembered = list(remembered)
        self._removed: set[str] = set()
        self._has_members = False
        self.known: list[Address] = []
        self._retrying: Address | None = None  # the remembered address that is in `list`
        self.unresolved: list[Address] = []
        self.list: list[Address] = []
        self._rebuild_list()

    @property
    def is_alone(self) -> bool:
        """Whether this agent knows no other node yet."""
        return not self.known

    @property
    def has_seeds(self) -> bool:
        """Whether any seed is another agent, or may be one once its name resolves.

        A loopback address with this agent's port, such as Debian's 127.0.1.1, counts as this agent.
        """
        seeds = {each for seed in self._seeds for each in self._seed_addresses.get(seed, [seed])}
        ports = {address.port for address in self.own}
        return any(not is_loopback(host) or port not in ports for host, port in seeds - self.own)

    def set_seeds(self, seeds: Iterable[Address]) -> None:
        """Replace the seeds, and wake `look_up_seeds` to resolve them."""
        self._seeds = list(seeds)
        self.seeds_changed.set()
        self._rebuild_list()

    def set_removed(self, addresses: set[str], has_members: bool) -> None:
        """Name the addresses of removed machines, and say whether any other member answers."""
        self._removed = addresses
        self._has_members = has_members
        self._remembered = self._without_removed(self._remembered)
        self._rebuild_list()

    def list_seed_addresses(self) -> Sequence[Address]:
        """Return the resolved addresses of the seeds that are still called."""
        addresses: list[Address] = []
        for seed in self._seeds:
            resolved = self._seed_addresses.get(seed, ())
            is_optional = isinstance(seed, SavedSeed) and self._has_members
            addresses += self._without_removed(resolved) if is_optional else resolved
        return addresses

    def _without_removed(self, addresses: Iterable[Address]) -> Addresses:
        return [each for each in addresses if not self._removed or str(each) not in self._removed]

    def set_own_addresses(self, previous: Address, *own: Address) -> None:
        """Update the addresses that are excluded from the peer list because they are this node's.

        The `previous` address is no longer excluded, because a peer may have taken it over.
        """
        self.own = (self.own - {previous}) | set(own)
        self._rebuild_list()

    def set_known(self, addresses: Iterable[Address]) -> None:
        """Replace the addresses of the known nodes, and remember those that are gone."""
        known = dict.fromkeys(address for address in addresses if address not in self.own)
        gone = self._without_removed(address for address in self.known if address not in known)
        remembered = dict.fromkeys(gone + self._remembered)
        self._remembered = list(remembered)[:MAX_REMEMBERED_ADDRESSES]
        self.known = list(known)
        self._rebuild_list()

    async def resolve(
        self,
        resolver: Callable[[Address], Awaitable[Sequence[Address]]],
        on_change: Callable[[], None] = lambda: None,
    ) -> None:
        """Resolve all seeds concurrently, and rotate to the next remembered address.

        `on_change` is called each time `list` is replaced. A seed that fails to resolve keeps its
        previous addresses.
        """
        if self._remembered:
            self._retrying = self._remembered.pop()
            self._remembered.insert(0, self._retrying)
            self._rebuild_list()
            on_change()

        async def resolve_seed(seed: Address) -> bool:
            try:
                self._seed_addresses[seed] = await resolver(seed)
            except OSError:
                return False
            self._rebuild_list()
            on_change()
            return True

        seeds = self._seeds
        results = await asyncio.gather(*map(resolve_seed, seeds))
        self.unresolved = [seed for seed, ok in zip(seeds, results, strict=True) if not ok]

    def _rebuild_list(self) -> None:
        addresses = self._without_removed(self.known)
        # Seeds stay in the list even when nodes are known, because they help to heal partitions.
        addresses += self.list_seed_addresses()
        if self.is_alone:
            addresses += self._remembered
        elif self._retrying is not None:
            addresses += self._without_removed([self._retrying])
        self.list = [address for address in dict.fromkeys(addresses) if address not in self.own]


class AgentView(Protocol):
    """The part of `Agent` that this package uses. The agent imports the package, not vice versa."""

    cluster: str
    node: GossipNode
    peers: Peers
    replica: AgentReplica
    routes: Routes
    nat_probes: NatProbes
    now_ns: Callable[[], int]
    last_round: int | None
    last_heard: int

    @property
    def identity(self) -> Identity: ...

    @property
    def is_alone(self) -> bool: ...

    def refresh_peers(self) -> None: ...

    def set_address(self, address: Address) -> None: ...

    def greet(self, address: Address) -> None: ...

    def send(self, payload: bytes, peer: Address) -> int: ...

    def send_nat_probes(self, peers: Sequence[Address]) -> None: ...


def read_published_host(agent: AgentView, name: str) -> str:
    """Return the IP address that did not fit into a machine's placeholder address, or ""."""
    host = agent.node.stores.status.get(name, HOST_TOPIC).get(HOST_TOPIC, "")
    return "" if host.strip("0123456789abcdef:.") else host  # it goes into URLs


def find_local_address(agent: AgentView, machine: Identity | None = None) -> Address:
    """Return the own address of a machine, by default this one, instead of a placeholder."""
    machine = machine or agent.identity
    return local_address_of(machine.address, read_published_host(agent, machine.name))


def live_peers(agent: AgentView) -> list[Identity]:
    """Return the identities of all other nodes that are alive."""
    alive = set(live_keys(agent.node)) - {agent.replica.key}
    return [identity for identity in agent.replica.latest.identities() if identity.key in alive]


async def look_up_seeds(agent: AgentView, log: Log) -> None:
    """Resolve the seeds periodically and whenever they change, until cancelled."""
    peers, clock = agent.peers, asyncio.get_running_loop().time
    warn_at = clock() + SEED_GRACE_SECONDS
    while True:
        peers.seeds_changed.clear()
        await peers.resolve(lookup, agent.refresh_peers)
        for seed in peers.unresolved:
            if clock() < warn_at:
                log.info("waiting for the name of a seed", seed=str(seed))
            else:
                log.warning("seed does not resolve", seed=str(seed), advice="trying again")
        interval = LOOKUP_INTERVAL_ALONE_SECONDS if agent.is_alone else LOOKUP_INTERVAL_SECONDS
        with suppress(TimeoutError):
            async with asyncio.timeout(interval):
                await peers.seeds_changed.wait()
