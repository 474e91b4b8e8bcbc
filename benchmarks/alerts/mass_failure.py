"""Measures what a mass failure costs one agent.

    python benchmarks/alerts/mass_failure.py [MEMBERS...]

One real agent runs in virtual time among members that only answer its pings. 49% of them die at
once, and later return at once. The script prints the number of messages each way and the longest
step of the event loop, in CPU time.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[2]))

from priomon_core.filter import Publisher
from priomon_core.metrics import BUILT_IN
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Ask, Call, Claim, State, Update
from tests.support.programs import ALERTS, Cluster

DYING_PERCENT = 49


class SimulatedCluster(Cluster):
    """One real agent, n0, and members that exist only in its replica."""

    def __init__(self, count: int) -> None:
        super().__init__(ALERTS)
        self.answering: dict[Address, Identity] = {}
        self.addresses = [Address(f"10.1.{i // 250}.{1 + i % 250}", 7946) for i in range(count - 1)]

    @property
    def agent(self) -> Any:
        return self["n0"].agent

    def take_message_sizes(self) -> list[int]:
        """Return the number of alerts in each message since the last call."""
        sizes = [len(message["alerts"]) for message in self.channel.messages]
        self.channel.messages.clear()
        return sizes

    def deliver(self, data: bytes, source: Address, target: Address) -> None:
        if target in self.answering:
            self.loop.call_soon(self._acknowledge, self.answering[target])

    def _acknowledge(self, member: Identity) -> None:
        self.agent.node.receive(Call(member.key, Ask.ACK), member.address, self.agent.now_ns())
        self.agent.flush()

    async def boot(self, addresses: Sequence[Address], generation: int) -> None:
        """Add members to the agent's replica, as if it had received their first updates."""
        replica = self.agent.replica
        levels = tuple(Publisher(BUILT_IN).select([20.0, 40.0, 2e5, 30.0], 0))
        for address in addresses:
            member = self.answering[address] = Identity(
                f"host-{address.host}", generation, address, format_description(BUILT_IN)
            )
            slot = replica.introduce(member)
            assert slot is not None
            replica.values.store(slot, Update(1, 0, levels), self.agent.now_ns())
            replica.versions[slot] = 1
        replica.survey()
        self.agent._update_known_peers()

    async def crash_all(self, addresses: Sequence[Address]) -> None:
        """Stop answering for some members, and let another member report them as dead."""
        assert self.agent.detection is not None
        accuser = self.answering[self.addresses[-1]].key
        for address in addresses:
            victim = self.answering.pop(address)
            for state in (State.SUSPECT, State.DEAD):
                self.agent.detection.membership.apply_claim(
                    Claim(victim.key, state, 0, accuser), self.agent.now_ns()
                )


def longest_step(cluster: SimulatedCluster, seconds: float) -> float:
    """Let time pass, and return the CPU time of the event loop's longest step."""
    longest = 0.0
    run = asyncio.Handle._run

    def timed(handle: asyncio.Handle) -> None:
        nonlocal longest
        began = time.thread_time()
        run(handle)
        longest = max(longest, time.thread_time() - began)

    asyncio.Handle._run = timed  # type: ignore[method-assign,assignment]
    try:
        cluster.wait(seconds)
    finally:
        asyncio.Handle._run = run  # type: ignore[method-assign]
    return longest


def measure(count: int) -> tuple[list[int], list[int], float]:
    """Return the message sizes for the deaths and for the returns, and the longest step."""
    with SimulatedCluster(count) as cluster:
        cluster.start("n0")
        cluster.run(cluster.boot(cluster.addresses, 1))
        cluster.wait(12)
        victims = cluster.addresses[: count * DYING_PERCENT // 100]
        cluster.run(cluster.crash_all(victims))
        longest = longest_step(
            cluster, 28
        )  # the agent first waits for the members of a higher rank
        deaths = cluster.take_message_sizes()
        cluster.run(cluster.boot(victims, 2))
        longest = max(longest, longest_step(cluster, 110))
        return deaths, cluster.take_message_sizes(), longest


if __name__ == "__main__":
    for members in map(int, sys.argv[1:] or ["500", "2000"]):
        down, back, step = measure(members)
        print(
            f"{members} members: alerts per message: down {down}, back {back}; "
            f"longest step {step:.3f} s"
        )
