"""Agents joined in memory, in virtual time: an hour of a cluster passes in seconds."""

from __future__ import annotations

import asyncio
import json
import selectors
from collections import defaultdict
from collections.abc import Callable, Sequence
from errno import ECONNREFUSED, ENETUNREACH
from random import Random
from typing import Any

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.description import THIS_RELEASE, Release, format_description
from priomon_core.identity import Address, Identity
from priomon_core.metrics import BUILT_IN, Metric
from priomon_node import machines
from priomon_node.agent import Agent
from priomon_node.concurrency import align_ticks, sleep_until_tick
from priomon_node.network.peers import Peers
from priomon_node.network.udp import BROADCAST_HOST

PERIOD = SECOND // 5
DETECTION = DetectionSettings(probe_timeout=PERIOD // 2, reconnect=SECOND // 2)
GOSSIP = GossipSettings(period=PERIOD)
LATENCY_SECONDS = 0.005  # seconds
NEW_PORT = 50_000
PERIOD_SECONDS = PERIOD / SECOND


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop whose time stands still while there is something to do, and else jumps to the
    next timer.
    """

    def __init__(self) -> None:
        self.now = 0.0
        selector = selectors.DefaultSelector()
        select = selector.select

        def jump(timeout: float | None = None) -> Any:
            assert timeout is not None, "everybody waits, and nothing will ever happen"
            self.now += timeout
            return select(0)

        selector.select = jump  # type: ignore[method-assign]
        super().__init__(selector)
        align_ticks(0.0)  # not with an agent of an earlier loop

    def time(self) -> float:
        return self.now

    def close(self) -> None:
        """End all that still runs, and the loop."""
        if not self.is_closed() and (tasks := asyncio.all_tasks(self)):
            for task in tasks:
                task.cancel()
            self.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
        super().close()

    def nanoseconds(self) -> int:
        """The time as an agent's clock."""
        return round(self.now * 1e9)


async def call_each_second(*looks: Callable[[], object]) -> None:
    """What a supervisor does with what looks once a second."""
    while True:
        for look in looks:
            look()
        await sleep_until_tick(1.0)


class MemoryTransport(asyncio.DatagramTransport):
    """Where one agent is joined to the others."""

    def __init__(self, cluster: VirtualCluster, own: Address) -> None:
        super().__init__()
        self._cluster = cluster
        self.own = own

    def sendto(self, data: Any, addr: Any = None) -> None:
        if Address(*addr) in self._cluster.unroutable:
            raise OSError(ENETUNREACH, "Network is unreachable")
        self._cluster.deliver(bytes(data), self.own, Address(*addr))

    def set_protocol(self, protocol: asyncio.BaseProtocol) -> None:
        raise AssertionError("nobody takes the place of an agent here")


class NatRouter:
    """Lets machines whose addresses begin with `inside` call out, each call from another port of
    its own `host`, and only answers in.
    """

    def __init__(self, host: str, inside: str) -> None:
        self.host = host
        self.inside = inside
        self._calls: dict[int, tuple[Address, Address]] = {}  # by port: from whom, to whom

    def translate_outbound(self, source: Address, target: Address) -> Address:
        """Where a datagram seems to come from."""
        call = source, target
        port = next(
            (port for port, known in self._calls.items() if known == call),
            20_000 + len(self._calls),
        )
        self._calls[port] = call
        return Address(self.host, port)

    def translate_inbound(self, source: Address, port: int) -> Address | None:
        """For whom a datagram is, None if it is no answer."""
        inside, called = self._calls.get(port, (None, None))
        return inside if called == source else None


class VirtualCluster:
    """Agents in one loop; the first is the seed of all.

    `cut` says which pairs of addresses cannot reach each other, `unroutable` to which nobody can
    even send, and `values` what the machine of each node would be measured to do.
    """

    def __init__(
        self,
        loop: VirtualLoop,
        detection: DetectionSettings = DETECTION,
        gossip: GossipSettings = GOSSIP,
    ) -> None:
        self.loop = loop
        self.detection = detection
        self.gossip = gossip
        self.values: defaultdict[str, Sequence[float]] = defaultdict(
            lambda: (12.0, 40.0, 2e5, 70.0)
        )
        self.agents: dict[str, Agent] = {}
        self.reports: list[tuple[str, str, dict[str, Any]]] = []
        self.cut: Callable[[Address, Address], bool] = lambda source, target: False
        self.closed: set[Address] = set()
        self.unroutable: set[Address] = set()
        self.routers: list[NatRouter] = []
        self._there: dict[Address, Agent] = {}
        self._plugs: dict[str, MemoryTransport] = {}

    def start(
        self,
        *names: str,
        generation: int = 1,
        port: int = 7946,
        release: Release = THIS_RELEASE,
        network: str = "10.0.0.",
        metrics: Sequence[Metric] = BUILT_IN,
        budget: int = 0,
    ) -> None:
        for name in names:
            address = Address(f"{network}{int(name[1:]) + 1}", port)
            peers = Peers([address], [Address("10.0.0.1", 7946)])

            def report(kind: str, name: str = name, /, **fields: Any) -> None:
                self.reports.append((name, kind, fields))

            def sample(_: int, name: str = name) -> Sequence[float]:
                return self.values[name]

            agent = Agent(
                Identity(
                    name,
                    generation,
                    address,
                    format_description(metrics, release=release, budget=budget),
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
            self.agents[name] = self._there[address] = agent
            self.run(self._plug_in(agent, peers))

    async def _plug_in(self, agent: Agent, peers: Peers) -> None:
        async def itself(seed: Address) -> list[Address]:
            return [seed]

        await peers.resolve(itself)
        agent.refresh_peers()
        self._plugs[agent.identity.name] = plug = MemoryTransport(self, agent.identity.address)
        agent.send_from_new_port = lambda data, target: self.deliver(
            data, Address(plug.own.host, NEW_PORT), target
        )
        agent.start_deferred = True
        agent.connection_made(plug)
        await self.prepare(agent)
        agent.start()

    async def prepare(self, agent: Agent) -> None:
        """Called before an agent takes part."""

    def deliver(self, data: bytes, source: Address, target: Address) -> None:
        for router in self.routers:
            if source.host.startswith(router.inside) != target.host.startswith(router.inside):
                if source.host.startswith(router.inside):
                    source = router.translate_outbound(source, target)
                else:
                    return  # nobody outside knows the way to an address inside
        for router in self.routers:
            if target.host == router.host:
                inside = router.translate_inbound(source, target.port)
                if inside is None:
                    return
                target = inside
        if target.host == BROADCAST_HOST:
            for place in [place for place in self._there if place != source]:
                self.deliver(data, source, place)
            return
        agent = self._there.get(target)
        if self.cut(source, target):
            return
        if agent is not None:
            self.loop.call_later(LATENCY_SECONDS, agent.datagram_received, data, source)
        elif target in self.closed and source in self._there:
            self.loop.call_later(
                LATENCY_SECONDS,
                self._there[source].error_received,
                ConnectionRefusedError(ECONNREFUSED, "", target),
            )

    def kill(self, name: str) -> None:
        """End an agent, not its machine, which then answers that nobody listens."""
        self.closed.add(self.agents[name].identity.address)
        self.crash(name)

    def move(self, **hosts: str) -> None:
        """Give machines other addresses, all at once."""
        places = {name: Address(host, self._plugs[name].own.port) for name, host in hosts.items()}
        for name in places:
            del self._there[self._plugs[name].own]
        for name, place in places.items():
            self._plugs[name].own = place
            self._there[place] = self.agents[name]

    def address_of(self, name: str) -> Address:
        """The address of a machine, whatever its agent says."""
        return self._plugs[name].own

    def crash(self, name: str) -> None:
        del self._there[self._plugs[name].own]
        self.agents.pop(name).connection_lost(None)

    async def leave(self, name: str) -> None:
        self.agents[name].leave()

    def run(self, story: Any) -> None:
        self.loop.run_until_complete(story)

    def wait(self, seconds: float) -> None:
        self.run(asyncio.sleep(seconds))

    def until(self, true: Callable[[], bool], seconds: float) -> float:
        """Let time pass until something holds; returns the seconds that it took."""
        began = self.loop.now
        while not true():
            assert self.loop.now - began <= seconds, f"it does not hold after {seconds:g} s"
            self.wait(PERIOD_SECONDS / 10)
        return float(self.loop.now - began)

    def ask(self, app: Any, path: str) -> tuple[int, Any]:
        """Status and answer of a GET."""
        sent: list[Any] = []

        async def receive() -> dict[str, Any]:
            return {"type": "http.request", "body": b"", "more_body": False}

        async def send(message: Any) -> None:
            sent.append(message)

        self.run(
            app(
                {
                    "type": "http",
                    "method": "GET",
                    "path": path,
                    "headers": [(b"host", b"localhost")],
                },
                receive,
                send,
            )
        )
        return sent[0]["status"], json.loads(sent[1]["body"])

    def state(self, observer: str, name: str) -> Any:
        found = [
            node["state"]
            for node in machines.describe_nodes(self.agents[observer])
            if node["name"] == name
        ]
        return found[0] if found else None

    def all_see(self, name: str, state: str) -> bool:
        return all(
            self.state(observer, name) == state for observer in self.agents if observer != name
        )

    def all_alive(self) -> bool:
        return all(self.all_see(name, "alive") for name in self.agents)

    def find_reports(self, kind: str, about: str | None = None) -> list[tuple[str, dict[str, Any]]]:
        return [
            (by, fields)
            for by, what, fields in self.reports
            if what == kind and about in (None, fields.get("name"))
        ]
