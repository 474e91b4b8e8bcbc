"""A virtual cluster whose agents track the addresses of their machines."""

from __future__ import annotations

import asyncio
from typing import Any

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.errors import PriomonError
from priomon_core.purposes import Purpose
from priomon_core.state.identity import Address
from priomon_node.agent import Agent
from priomon_node.cluster.views import describe_nodes
from priomon_node.network.address_tracker import AddressTracker
from priomon_node.network.nat import FORMAT, QUESTION_LENGTH, TRIAL_TO_SOURCE
from tests.support.virtual_cluster import VirtualCluster, call_each_second


class MovingCluster(VirtualCluster):
    """Agents with default settings and an `AddressTracker` each.

    `behind` maps the names of machines behind NAT to their private addresses.
    """

    def __init__(self, loop: Any, count: int) -> None:
        super().__init__(loop, DetectionSettings(), GossipSettings())
        self.behind: dict[str, Address] = {}
        self.forbidden: set[Address] = set()
        self.tasks: list[Any] = []
        self.join(*(f"n{i}" for i in range(count)))

    def join(self, *names: str, network: str = "10.0.0.") -> None:
        self.start(*names, network=network)
        self.until(self.all_alive, 20)

    async def prepare(self, agent: Agent) -> None:
        name = agent.identity.name

        def find(_: str) -> Address:
            return self.behind.get(name, self.address_of(name))

        def check(address: Address) -> None:
            if address in self.forbidden:
                raise PriomonError("make a key first")

        def report(kind: str, **fields: Any) -> None:
            self.reports.append((name, kind, fields))

        address_tracker = AddressTracker(agent, find, check, report)
        await address_tracker.discover()
        self.tasks += [
            asyncio.ensure_future(call_each_second(address_tracker.poll)),
            asyncio.ensure_future(address_tracker.track(fixed=False)),
        ]

    def known_at(self, name: str, place: Address) -> bool:
        """Return whether all agents see the machine alive at this address."""
        seen = [
            node
            for other in self.agents.values()
            for node in describe_nodes(other)
            if node["name"] == name
        ]
        return all(
            (node["address"], node["state"]) == (str(place), "alive") for node in seen
        ) and len(seen) == len(self.agents)

    def lie(self, name: str, place: Address) -> None:
        """Make an agent answer every NAT probe with this false address."""
        probes = self.agents[name].nat_probes
        truth = probes.receive

        def lie(data: bytes, source: Address) -> list[tuple[Address, bytes]]:
            lies = truth(data, place)
            return [
                *((source, said) for _, said in lies),
                *((source, data[:QUESTION_LENGTH] + TRIAL_TO_SOURCE) for _ in lies),
            ]

        self.replace_nat_answers(name, lie)

    def replace_nat_answers(self, name, answer):
        """Make an agent answer NAT probes with this function, and send no trials."""
        agent = self.agents[name]
        agent._handlers[FORMAT] = answer, Purpose.FINDING_PATHS
        agent.send_from_new_port = lambda data, target: None
