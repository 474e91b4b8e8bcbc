"""A virtual cluster in which one member sends false data."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from random import Random
from types import SimpleNamespace
from typing import Any

from priomon_core.alerting.delivery import Outbox
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import State
from priomon_monitor.alerts.delivery.message import describe
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.shared_config import SharedConfig
from priomon_monitor.history.blocks import TIERS, build_chart, downsample
from priomon_monitor.history.recorder import Recorder
from priomon_monitor.overview.machines import build_overview
from priomon_node.agent import Agent
from priomon_node.cluster.views import describe_nodes, explain_state
from priomon_node.settings.rules import BUILT_IN_RULES as RULES
from priomon_node.web.prometheus import render_metrics
from tests.support.fake_agent import MACHINE
from tests.support.liar import Liar
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop

HONEST = ("n0", "n1", "n2", "n3")
LIES = 100
EVERY = 0.05  # seconds between two lies


class AgentReader:
    """The consumers of an agent's state: alerts, history, the web page and Prometheus metrics."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._alerts = AlertEvaluator(agent, RULES, lambda *_, **__: None)
        messenger: Any = SimpleNamespace(set_channels=lambda *_: None)
        self._shared = SharedConfig(agent, self._alerts, messenger, lambda: None)
        self._outbox = Outbox(agent.node, self._alerts.ledger, self._alerts.freshness, "phone")
        self._recorder = Recorder(agent, lambda: agent.now_ns())

    def look(self) -> None:
        """Run the periodic work of each consumer once."""
        agent = self._agent
        agent.registry.update(
            agent.now_ns(),
            agent.now_ns() // SECOND,
            may_share=not self._alerts.outages.lacks_majority,
        )
        self._shared.apply()
        self._alerts.evaluate()
        if items := self._outbox.poll(lambda item: True, None, agent.now_ns()):
            for item in items:
                describe(item, 0)
            self._outbox.delivered(items, None, agent.now_ns())
        agent.flush()
        build_overview(agent, self._alerts.notices())
        render_metrics(agent, agent.counters, MACHINE)
        for node in describe_nodes(agent):
            explain_state(agent, node["name"])
            if blocks := self._recorder.open_blocks(node["name"]):
                build_chart(blocks, 0, 300, 10)
                downsample(blocks, TIERS[1])


class LiarScenario:
    """A cluster of several honest agents and one node that sends forged messages."""

    def __init__(self, seed: int) -> None:
        self.loop = VirtualLoop()
        asyncio.set_event_loop(self.loop)
        self.caught: list[Any] = []
        self.loop.set_exception_handler(
            lambda _, context: self.caught.append(context.get("exception") or context)
        )
        self.cluster = VirtualCluster(self.loop, DetectionSettings(), GossipSettings(period=SECOND))
        self.cluster.start(*HONEST)
        self.agents = [self.cluster.agents[name] for name in HONEST]
        self.cluster.wait(8)
        assert self.wrong() == []
        self.readers = [AgentReader(agent) for agent in self.agents]
        own = Identity("m9", 1, Address("10.0.0.10", 7946))
        self.liar = Liar(Random(seed), own, [agent.identity for agent in self.agents])
        self._random = Random(seed)

    def lie(self, lies: int, deceived: Sequence[Agent] = ()) -> None:
        """Send forged messages to some or all of the honest agents."""
        for number in range(lies):
            target = self._random.choice(deceived or self.agents)
            self.cluster.deliver(
                self.liar.says(), Address("10.0.0.10", 7946), target.identity.address
            )
            self.cluster.wait(EVERY)
            if number % 10 == 0:
                self.readers[number // 10 % len(self.readers)].look()

    def wrong(self) -> list[str]:
        """Return the errors in the honest agents' views of each other."""
        found = []
        for observer in self.agents:
            for other in self.agents:
                own, slot = other.identity, observer.replica.known(other.identity.key)
                if slot is None or not observer.replica.versions[slot]:
                    found.append(f"{observer.identity.name} does not know {own.name}")
                elif observer.replica.latest.identity(slot) != own:
                    found.append(
                        f"{observer.identity.name} takes {own} for "
                        f"{observer.replica.latest.identity(slot)}"
                    )
                elif (
                    observer.detection is not None
                    and observer.detection.membership.state(own.key) != State.ALIVE
                ):
                    found.append(
                        f"{observer.identity.name} holds {own.name} for "
                        f"{observer.detection.membership.state(own.key).name}"
                    )
                else:
                    levels = dict(
                        observer.replica.values.changes(slot, 0, observer.replica.versions[slot])
                    )
                    true = dict(other.replica.values.changes(other.replica.own, 0, 1 << 30))
                    if any(levels.get(metric, level) != level for metric, level in true.items()):
                        found.append(
                            f"{observer.identity.name} sees {levels} of {own.name}, "
                            f"which has {true}"
                        )
        return found


def run_liar_scenario(seed: int) -> None:
    """Run one scenario. Check that no agent fails, and that all recover within a minute."""
    scene = LiarScenario(seed)
    try:
        scene.lie(LIES)
        for _ in range(60):
            if not scene.wrong():
                break
            scene.cluster.wait(1)
        for reader in scene.readers:
            reader.look()
        assert scene.caught == []
        assert scene.wrong() == []
    finally:
        scene.loop.close()
