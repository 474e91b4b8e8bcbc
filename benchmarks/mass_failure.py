"""Measures what a mass failure costs one agent: `python benchmarks/mass_failure.py [MEMBERS...]`.

One real agent runs in virtual time among members that only answer its pings. 49% of them die at
once, and later return at once. The script prints the number of messages each way and the longest
step of the event loop, in processor time.
"""

from __future__ import annotations

import asyncio
import io
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parent.parent))

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.description import format_description
from priomon_core.filter import Publisher
from priomon_core.identity import Address, Identity
from priomon_core.messages import Ask, Call, Claim, State, Update
from priomon_core.metrics import BUILT_IN
from priomon_node.alerts.service import Alerting
from priomon_node.logs import Log
from priomon_node.settings.rules import BUILT_IN_RULES as RULES
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop, call_each_second

DYING_PERCENT = 49


class Inbox:
    """A channel that counts the alerts in each message."""

    name = target = "inbox"

    def __init__(self) -> None:
        self.sizes: list[int] = []

    async def send(self, message: Any, holds: Callable[[], bool]) -> str:
        self.sizes.append(len(message["alerts"]) if holds() else 0)
        return "ok"


class Crowd(VirtualCluster):
    """The agent n0, and members that exist only in its replica."""

    def __init__(self, loop: VirtualLoop, count: int) -> None:
        super().__init__(loop, DetectionSettings(), GossipSettings())
        self.answering: dict[Address, Identity] = {}
        self.inbox: Any = Inbox()
        self.start("n0")
        self.agent = agent = self.agents["n0"]
        alerting = Alerting(
            agent, RULES, [self.inbox], Log("text", "info", io.StringIO()), lambda: None, str
        )
        looks = call_each_second(
            lambda: agent.registry.update(agent.now_ns(), int(time.time())),
            alerting.evaluator.evaluate,
        )
        self.tasks = [loop.create_task(looks), loop.create_task(alerting.dispatcher.run())]
        self.addresses = [Address(f"10.1.{i // 250}.{1 + i % 250}", 7946) for i in range(count - 1)]

    def deliver(self, data: bytes, source: Address, target: Address) -> None:
        if target in self.answering:
            self.loop.call_soon(self._acknowledge, self.answering[target])

    def _acknowledge(self, member: Identity) -> None:
        self.agent.node.receive(Call(member.key, Ask.ACK), member.address, self.agent.now_ns())
        self.agent.flush()

    async def boot(self, addresses: Sequence[Address], generation: int) -> None:
        replica, levels = (
            self.agent.replica,
            tuple(Publisher(BUILT_IN).select([20.0, 40.0, 2e5, 30.0], 0)),
        )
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
        assert self.agent.watch is not None
        witness = self.answering[self.addresses[-1]].key
        for address in addresses:
            victim = self.answering.pop(address)
            for state in (State.SUSPECT, State.DEAD):
                self.agent.watch.membership.apply_claim(
                    Claim(victim.key, state, 0, witness), self.agent.now_ns()
                )


def longest_step(crowd: Crowd, seconds: float) -> float:
    """Let time pass, and return the processor time of the event loop's longest step."""
    longest, run = 0.0, asyncio.Handle._run

    def timed(handle: asyncio.Handle) -> None:
        nonlocal longest
        began = time.thread_time()
        run(handle)
        longest = max(longest, time.thread_time() - began)

    asyncio.Handle._run = timed  # type: ignore[method-assign,assignment]
    try:
        crowd.wait(seconds)
    finally:
        asyncio.Handle._run = run  # type: ignore[method-assign]
    return longest


def measure(count: int) -> tuple[list[int], list[int], float]:
    """Return the sizes of the messages about the deaths and about the returns, and the longest
    step.
    """
    loop = VirtualLoop()
    try:
        crowd = Crowd(loop, count)
        crowd.run(crowd.boot(crowd.addresses, 1))
        crowd.wait(12)
        victims = crowd.addresses[: count * DYING_PERCENT // 100]
        crowd.run(crowd.crash_all(victims))
        longest = longest_step(crowd, 28)  # the agent first waits for the members of a higher rank
        deaths, crowd.inbox.sizes = crowd.inbox.sizes, []
        crowd.run(crowd.boot(victims, 2))
        longest = max(longest, longest_step(crowd, 80))
        return deaths, crowd.inbox.sizes, longest
    finally:
        loop.close()


if __name__ == "__main__":
    for members in map(int, sys.argv[1:] or ["500", "2000"]):
        down, back, step = measure(members)
        print(
            f"{members} members: alerts per message: down {down}, back {back}; "
            f"longest step {step:.3f} s"
        )
