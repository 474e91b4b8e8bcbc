"""A virtual cluster in which one member sends false data."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import State
from priomon_monitor.history.blocks import TIERS, build_chart, downsample
from priomon_node.agent import Agent
from priomon_node.cluster.views import explain_state
from tests.support.liar import Liar
from tests.support.programs import START_TIME, Cluster, Host
from tests.support.virtual_cluster import VirtualCluster

HONEST = ("n0", "n1", "n2", "n3")
LIES = 100
EVERY = 0.05  # seconds between two lies


def read_everything(host: Host) -> None:
    """Request all views of an agent's state, and compact its history as it would later."""
    host.expect("GET", "/v1/overview")
    assert host.request("GET", "/metrics", parse=bytes)[0] == 200
    for node in host.expect("GET", "/v1/nodes")["nodes"]:
        explain_state(host.agent, node["name"])
        if blocks := host.history._recorder.open_blocks(node["name"]):
            build_chart(blocks, START_TIME, START_TIME + 300, 10)
            downsample(blocks, TIERS[1])


class LiarScenario:
    """A cluster of several honest agents and one node that sends forged messages."""

    def __init__(self, cluster: Cluster | VirtualCluster, seed: int) -> None:
        self.cluster = cluster
        self.cluster.start(*HONEST)
        self.agents = [self.cluster.agents[name] for name in HONEST]
        self.cluster.wait(8)
        assert self.wrong() == []
        own = Identity("m9", 1, Address("10.0.0.10", 7946))
        self.liar = Liar(Random(seed), own, [agent.identity for agent in self.agents])
        self._random = Random(seed)

    def lie(self, lies: int, deceived: Sequence[Agent] = ()) -> None:
        """Send forged messages to some or all of the honest agents."""
        for _ in range(lies):
            target = self._random.choice(deceived or self.agents)
            self.cluster.deliver(
                self.liar.says(), Address("10.0.0.10", 7946), target.identity.address
            )
            self.cluster.wait(EVERY)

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
    with Cluster(has_key=False, cluster="test", history=None) as cluster:
        scene = LiarScenario(cluster, seed)
        for turn in range(LIES // 10):
            scene.lie(10)
            read_everything(cluster[HONEST[turn % len(HONEST)]])
        for _ in range(60):
            if not scene.wrong():
                break
            scene.cluster.wait(1)
        for name in HONEST:
            read_everything(cluster[name])
        assert scene.wrong() == []
