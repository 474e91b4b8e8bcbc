"""Runs real agents on an in-memory network in virtual time, where an hour takes seconds."""

from __future__ import annotations

import asyncio
import math
import selectors
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from errno import ECONNREFUSED, ENETUNREACH
from functools import partial
from random import Random
from typing import Any

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric
from priomon_core.state.description import THIS_RELEASE, Release, format_description
from priomon_core.state.identity import Address, Identity
from priomon_node.agent import Agent
from priomon_node.cluster.views import describe_nodes
from priomon_node.network.peers import Peers
from priomon_node.network.udp import BROADCAST_HOST
from priomon_node.runtime.concurrency import align_ticks, sleep_until_tick
from tests.support.app_client import call_app

PERIOD = SECOND // 5
DETECTION = DetectionSettings(probe_timeout=PERIOD // 2, reconnect=SECOND // 2)
GOSSIP = GossipSettings(period=PERIOD)
LATENCY_SECONDS = 0.005
NEW_PORT = 50_000
PERIOD_SECONDS = PERIOD / SECOND


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop whose clock jumps to the next timer whenever no callback is ready."""

    def __init__(self) -> None:
        self.now = 0.0
        selector = selectors.DefaultSelector()
        select = selector.select

        def jump(timeout: float | None = None) -> Any:
            assert timeout is not None, "deadlock: all tasks are waiting, and no timer is set"
            self.now += timeout
            # A timer is due if it is earlier than the time plus this. After months, a nanosecond
            # no longer changes the time, and the loop would wait for ever.
            self._clock_resolution = max(1e-9, 2 * math.ulp(self.now))
            return select(0)

        selector.select = jump  # type: ignore[method-assign]
        super().__init__(selector)
        align_ticks(0.0)  # forget the alignment from an earlier loop

    def time(self) -> float:
        return self.now

    def close(self) -> None:
        """Cancel all remaining tasks, and close the loop."""
        if not self.is_closed() and (tasks := asyncio.all_tasks(self)):
            for task in tasks:
                task.cancel()
            self.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
        super().close()

    def nanoseconds(self) -> int:
        """Return the time in ns, for use as an agent's clock."""
        return round(self.now * 1e9)


async def call_each_second(*functions: Callable[[], object]) -> None:
    """Call the functions once a second, as the agent's supervisor does."""
    while True:
        for function in functions:
            function()
        await sleep_until_tick(1.0)


class MemoryTransport(asyncio.DatagramTransport):
    """One agent's connection to the in-memory network."""

    def __init__(self, cluster: VirtualCluster, own: Address) -> None:
        super().__init__()
        self._cluster = cluster
        self.own = own

    def sendto(self, data: Any, addr: Any = None) -> None:
        if Address(*addr) in self._cluster.unroutable:
            raise OSError(ENETUNREACH, "Network is unreachable")
        self._cluster.deliver(bytes(data), self.own, Address(*addr))

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        raise AssertionError("a virtual cluster does not support replacing the protocol")


class NatRouter:
    """A symmetric NAT at the address `host`, for machines whose addresses start with `inside`.

    Each (source, target) pair gets its own port, and only replies from that target are let in.
    """

    def __init__(self, host: str, inside: str) -> None:
        self.host = host
        self.inside = inside
        self._calls: dict[int, tuple[Address, Address]] = {}  # (source, target) by outside port

    def translate_outbound(self, source: Address, target: Address) -> Address:
        """Return the source address of an outgoing datagram after translation."""
        call = source, target
        port = next(
            (port for port, known in self._calls.items() if known == call),
            20_000 + len(self._calls),
        )
        self._calls[port] = call
        return Address(self.host, port)

    def translate_inbound(self, source: Address, port: int) -> Address | None:
        """Return the inside recipient of a datagram, or None if it is not a reply."""
        inside, called = self._calls.get(port, (None, None))
        return inside if called == source else None


class VirtualNetwork:
    """A network between `endpoints`, on which a subclass runs `agents`.

    Datagrams for which `cut(source, target)` is true are dropped. An address in `closed` replies
    with "port unreachable".
    """

    agents: dict[str, Agent]

    def __init__(self, loop: VirtualLoop) -> None:
        self.loop = loop
        self.cut: Callable[[Address, Address], bool] = lambda source, target: False
        self.closed: set[Address] = set()
        self.routers: list[NatRouter] = []
        self.endpoints: dict[Address, Any] = {}

    def deliver(self, data: bytes, source: Address, target: Address) -> None:
        for router in self.routers:
            if source.host.startswith(router.inside) != target.host.startswith(router.inside):
                if source.host.startswith(router.inside):
                    source = router.translate_outbound(source, target)
                else:
                    return  # an inside address cannot be reached from outside
        for router in self.routers:
            if target.host == router.host:
                inside = router.translate_inbound(source, target.port)
                if inside is None:
                    return
                target = inside
        if target.host == BROADCAST_HOST:
            for address in [each for each in self.endpoints if each != source]:
                self.deliver(data, source, address)
            return
        if self.cut(source, target):
            return
        if endpoint := self.endpoints.get(target):
            self.transmit(partial(endpoint.datagram_received, data, source), source, target)
        elif target in self.closed and source in self.endpoints:
            error = ConnectionRefusedError(ECONNREFUSED, "", target)
            self.transmit(partial(self.endpoints[source].error_received, error), target, source)

    def transmit(self, receive: Callable[[], None], source: Address, target: Address) -> None:
        """Call `receive` when a packet has arrived."""
        self.loop.call_later(LATENCY_SECONDS, receive)

    def run(self, coroutine: Any) -> None:
        self.loop.run_until_complete(coroutine)

    def wait(self, seconds: float) -> None:
        self.run(asyncio.sleep(seconds))

    def until(self, condition: Callable[[], bool], seconds: float) -> float:
        """Let time pass until `condition` holds, for at most `seconds`. Return the time taken."""
        began = self.loop.now
        while not condition():
            assert self.loop.now - began <= seconds, f"the condition is false after {seconds:g} s"
            self.wait(PERIOD_SECONDS / 10)
        return float(self.loop.now - began)

    def state(self, observer: str, name: str) -> Any:
        found = [
            node["state"] for node in describe_nodes(self.agents[observer]) if node["name"] == name
        ]
        return found[0] if found else None

    def all_see(self, name: str, state: str) -> bool:
        return all(
            self.state(observer, name) == state for observer in self.agents if observer != name
        )

    def all_alive(self) -> bool:
        return all(self.all_see(name, "alive") for name in self.agents)


class VirtualCluster(VirtualNetwork):
    """Agents called n0, n1, ... in one event loop. n0 is the seed of all others.

    `values` has the measurements of each machine. Sending to an address in `unroutable` raises an
    error. This class is for tests of `Agent`; those of the program use tests/support/programs.
    """

    def __init__(
        self,
        loop: VirtualLoop,
        detection: DetectionSettings = DETECTION,
        gossip: GossipSettings = GOSSIP,
    ) -> None:
        super().__init__(loop)
        self.detection = detection
        self.gossip = gossip
        self.values: defaultdict[str, Sequence[float]] = defaultdict(
            lambda: (12.0, 40.0, 2e5, 70.0)
        )
        self.agents: dict[str, Agent] = {}
        self.reports: list[tuple[str, str, dict[str, Any]]] = []
        self.unroutable: set[Address] = set()
        self.seed = Address("10.0.0.1", 7946)
        self._transports: dict[str, MemoryTransport] = {}

    def start(
        self,
        *names: str,
        generation: int = 1,
        port: int = 7946,
        release: Release = THIS_RELEASE,
        network: str = "10.0.0.",
        metrics: Sequence[Metric] = BUILT_IN,
        budget: int = 0,
        tags: Mapping[str, str] | None = None,
    ) -> None:
        for name in names:
            address = Address(f"{network}{int(name[1:]) + 1}", port)
            peers = Peers([address], [self.seed])

            def report(kind: str, name: str = name, /, **fields: Any) -> None:
                self.reports.append((name, kind, fields))

            def sample(_: int, name: str = name) -> Sequence[float]:
                return self.values[name]

            agent = Agent(
                Identity(
                    name,
                    generation,
                    address,
                    format_description(metrics, tags, release=release, budget=budget),
                ),
                metrics,
                self.gossip,
                self.detection,
                "test",
                peers,
                sample,
                self.gossip.period,
                None,
                report,
                Random(f"{name} {generation}"),
                Random(f"{name} {generation} watch"),
                self.loop.nanoseconds,
            )
            self.agents[name] = self.endpoints[address] = agent
            self.run(self._connect(agent, peers))

    async def _connect(self, agent: Agent, peers: Peers) -> None:
        async def resolve_to_itself(seed: Address) -> list[Address]:
            return [seed]

        await peers.resolve(resolve_to_itself)
        agent.refresh_peers()
        self._transports[agent.identity.name] = transport = MemoryTransport(
            self, agent.identity.address
        )
        agent.send_from_new_port = lambda data, target: self.deliver(
            data, Address(transport.own.host, NEW_PORT), target
        )
        agent.start_deferred = True
        agent.connection_made(transport)
        await self.prepare(agent)
        agent.start()

    async def prepare(self, agent: Agent) -> None:
        """Do nothing. A subclass can override this to set up an agent before it starts."""

    def kill(self, name: str) -> None:
        """Kill an agent but not its machine, which then replies with "port unreachable"."""
        self.closed.add(self.agents[name].identity.address)
        self.crash(name)

    def move(self, **hosts: str) -> None:
        """Give machines other addresses, all at once."""
        addresses = {
            name: Address(host, self._transports[name].own.port) for name, host in hosts.items()
        }
        for name in addresses:
            del self.endpoints[self._transports[name].own]
        for name, address in addresses.items():
            self._transports[name].own = address
            self.endpoints[address] = self.agents[name]

    def address_of(self, name: str) -> Address:
        """Return a machine's actual address, which may differ from the advertised one."""
        return self._transports[name].own

    def crash(self, name: str) -> None:
        del self.endpoints[self._transports[name].own]
        self.agents.pop(name).connection_lost(None)

    async def leave(self, name: str) -> None:
        self.agents[name].leave()

    def ask(self, app: Any, path: str) -> tuple[int, Any]:
        """Send a GET request to an agent's API. Return the status and the parsed JSON body."""
        return self.loop.run_until_complete(call_app(app, "GET", path))

    def find_reports(self, kind: str, about: str | None = None) -> list[tuple[str, dict[str, Any]]]:
        return [
            (by, fields)
            for by, what, fields in self.reports
            if what == kind and about in (None, fields.get("name"))
        ]
