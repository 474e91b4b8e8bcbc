"""Measures the traffic for shared state, with whole agents in virtual time.

    PYTHONPATH=. python benchmarks/shared_state.py

Sizes include the headers of Ethernet, IPv4 and UDP, and the encryption.
"""

from __future__ import annotations

from collections import Counter
from random import Random

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.data_budget import PACKET_OVERHEAD_BYTES
from priomon_core.encoding import CLAIMS_FLAG
from priomon_core.shared.filesystems import FileSystem, publish_filesystems
from priomon_core.state.identity import Address
from tests.support.alerting import AlertingCluster, FakeChannel
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop, call_each_second

SHARED_STATE_KINDS = (0x55, 0x56)
ALERTING_AGENTS = 3  # only one agent sends each notification, so the others need not evaluate rules
START = 1_800_000_000  # Unix seconds


class Traffic:
    """A counter for the bytes that the agents of a cluster send from now on."""

    def __init__(self, cluster: VirtualCluster) -> None:
        self.total = 0
        self.shared_state: Counter[Address] = Counter()  # by recipient
        deliver = cluster.deliver

        def count(data: bytes, source: Address, target: Address) -> None:
            self.total += len(data) + PACKET_OVERHEAD_BYTES
            if data[0] & ~CLAIMS_FLAG in SHARED_STATE_KINDS:
                self.shared_state[target] += len(data) + PACKET_OVERHEAD_BYTES
            deliver(data, source, target)

        cluster.deliver = count  # type: ignore[method-assign]


def start_agents(cluster: VirtualCluster, count: int) -> None:
    """Start agents that track the members and have three file systems each, and let them settle."""
    for number in range(count):
        if number < ALERTING_AGENTS:
            cluster.start(f"n{number}")
        else:
            VirtualCluster.start(cluster, f"n{number}")
        agent = cluster.agents[f"n{number}"]
        filesystems = [
            FileSystem(mount, 10**11, 4 * 10**10, 40.0, 5.0) for mount in ("/", "/boot", "/srv")
        ]
        publish_filesystems(agent.node.stores.status, filesystems, agent.now_ns())

    def track_members() -> None:
        for agent in cluster.agents.values():
            agent.registry.update(agent.now_ns(), START + int(cluster.loop.now))
            agent.flush()

    cluster.loop.create_task(call_each_second(track_members))
    cluster.wait(30)


def measure_steady_state() -> None:
    """Print how much shared state adds to the traffic of 20 agents with a varying CPU load."""
    cluster = VirtualCluster(VirtualLoop(), DetectionSettings(), GossipSettings())
    random = Random(1)
    start_agents(cluster, 20)
    traffic = Traffic(cluster)
    seconds = 300
    for _ in range(seconds):
        for name in cluster.agents:
            cluster.values[name] = (random.gauss(20, 3), 40.0, 2e5, 40.0)
        cluster.wait(1)
    shared = traffic.shared_state.total()
    print(
        f"20 agents: each sends {traffic.total / 20 / seconds:.0f} B/s, "
        f"of which {shared / 20 / seconds:.1f} B/s are shared state"
    )
    print(f"  ratio to the traffic without it: {traffic.total / (traffic.total - shared):.3f}")
    cluster.loop.close()


def measure_mass_failure() -> None:
    """Print how many bytes of shared state the survivors receive when 49 of 100 agents die."""
    channel = FakeChannel()
    cluster = AlertingCluster(VirtualLoop(), channel)
    start_agents(cluster, 100)
    traffic = Traffic(cluster)
    for number in range(51, 100):
        VirtualCluster.crash(cluster, f"n{number}")
    cluster.wait(150)
    received = sorted(
        traffic.shared_state[agent.identity.address] for agent in cluster.agents.values()
    )
    print(
        f"49 of 100 agents die: in 150 s a survivor receives {received[25] / 1000:.0f} kB, "
        f"at most {received[-1] / 1000:.0f} kB"
    )
    print(f"  notifications: {channel.titles}")
    cluster.loop.close()


if __name__ == "__main__":
    measure_steady_state()
    measure_mass_failure()
