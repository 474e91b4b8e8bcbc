"""The settings of simulated nodes that have replicas."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from priomon_core.config import SECOND, UDP_IPV4_HEADERS, DetectionSettings, GossipSettings
from priomon_core.metrics import Metric

NO_DETECTION = DetectionSettings(detector="none")


@dataclass(frozen=True, kw_only=True)
class NodePlan:
    """The part of a cluster's plan that `Driver` needs. It can be written without a scenario."""

    peers: Sequence[Sequence[int]]  # by node: its gossip peers
    metrics: tuple[Metric, ...]
    gossip: GossipSettings
    seed: int
    detection: DetectionSettings = NO_DETECTION
    sample_every: int = SECOND  # ns
    together: bool = False  # synchronous rounds as in the literature, instead of random phases
    reads: bool = False  # whether nodes can query each other
    tcp: bool = False  # the scenario's `network.tcp`
    overhead: int = UDP_IPV4_HEADERS  # the bytes that each datagram adds to its payload
    names: Sequence[str] = ()  # by default, the nodes are numbered
    budgets: Sequence[int] = ()  # by node: its data budget in bytes per month, or 0
    nat_groups: list[int] | None = None  # by node: the NAT router that it is behind; see `Links`
    legacy_nodes: frozenset[int] = frozenset()  # the nodes that speak only wire format 1
