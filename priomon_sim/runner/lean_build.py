"""Builds a simulation without replicas: of an `ArrayProtocol`, or with `has_replica = False`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import groupby
from operator import itemgetter
from typing import Any

import numpy as np

from priomon_core.config import SEAL_OVERHEAD, UDP_IPV4_HEADERS
from priomon_core.errors import SettingError
from priomon_sim.engine.array_driver import ArrayDriver, check_can_restart
from priomon_sim.engine.churn import ChurnPlayer
from priomon_sim.engine.clock import Clock, Scheduled
from priomon_sim.engine.lean_driver import LeanDriver
from priomon_sim.engine.workload import true_values
from priomon_sim.faults.actions import TimedAction, announce_changes
from priomon_sim.network import topology
from priomon_sim.network.rng import delay_quantile
from priomon_sim.network.sparse import Adjacency, CompleteGraph, SparseGraph
from priomon_sim.planning.fault_plan import plan_faults
from priomon_sim.planning.network_notes import find_notes
from priomon_sim.planning.network_plan import NetworkPlan
from priomon_sim.planning.steps import SteppedLatency
from priomon_sim.planning.timeline import Timeline
from priomon_sim.runner import build
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.topology import GeneratedTopology

# Up to this size, random graphs come from networkx, and are the same as in a run with replicas.
MAX_NETWORKX_NODES = 10_000
GRAPH_STREAM = 1  # keeps the random numbers of a graph apart from those of the run

# Estimates of memory use, for a protocol like push-sum.
NODE_BYTES = {"lean": 1600, "array": 60}
MESSAGE_BYTES = {"lean": 300, "array": 50}  # per message in flight
LINK_BYTES = 96  # per link that has been used, unless the network is simple
FAULT_BYTES = 300  # per node, while the faults select their nodes
SPARSE_EDGE_BYTES = 100  # per edge, while the graph is generated


@dataclass(frozen=True, slots=True)
class LeanPlan:
    """The graph, node names and faults of a scenario without replicas."""

    graph: topology.Graph
    peers: Adjacency  # the nodes that each node gossips with
    names: Sequence[str]
    network: NetworkPlan
    timeline: Timeline
    notes: Sequence[str]
    latency: SteppedLatency | None  # only for an `ArrayProtocol`


class Samples:
    """The values that nodes measure. Few protocols read them, so they are generated on demand."""

    def __init__(self, scenario: Scenario, clock: Clock) -> None:
        self.metrics = scenario.enabled_metrics()
        self.overrides: dict[int, dict[str, float]] = {}  # by node: values that a process has set
        self._scenario = scenario
        self._clock = clock
        self._interval = scenario.sample_every or scenario.gossip.period

    @cached_property
    def _series(self) -> build.Series:
        scenario = self._scenario
        values = scenario.nodes * (scenario.duration // self._interval) * len(self.metrics)
        check_memory(scenario, 8 * values)
        if scenario.workload is None:
            return build.default_series(scenario, self.metrics, self._interval)
        return true_values(scenario, scenario.workload, self.metrics, self._interval)[0]

    def latest(self, node: int) -> Mapping[str, float]:
        """Return a node's latest sample, by metric."""
        row = self._series[node][int(self._clock.now) // self._interval].tolist()
        sample = {metric.name: value for metric, value in zip(self.metrics, row, strict=True)}
        return sample | self.overrides.get(node, {})


@dataclass(frozen=True, slots=True)
class LeanSimulation:
    """A cluster without replicas that is ready to run."""

    scenario: Scenario
    plan: LeanPlan
    driver: LeanDriver | ArrayDriver
    samples: Samples
    churn: ChurnPlayer


def estimate_memory(scenario: Scenario) -> int:
    """Return the bytes that a run needs in addition to the interpreter and its libraries."""
    nodes, gossip, graph = scenario.nodes, scenario.gossip, scenario.topology
    network = scenario.network
    latency = network.latency.distribution(scenario.locate)
    # The rounds whose messages are in flight at once. All nodes have their first round together.
    in_flight = 1 + delay_quantile(tuple(map(float, latency)), 0.75) / gossip.period
    needed = nodes * NODE_BYTES[scenario.level]
    needed += round(nodes * gossip.fanout * in_flight * MESSAGE_BYTES[scenario.level])
    if scenario.faults:
        needed += nodes * FAULT_BYTES

    edges = nodes * (nodes - 1) // 2
    if graph.kind != "complete":
        edges = graph.estimate_edges(nodes)
        is_generated = nodes > MAX_NETWORKX_NODES and isinstance(graph, GeneratedTopology)
        needed += edges * (SPARSE_EDGE_BYTES if is_generated else build.EDGE_BYTES)
    if graph.role == "underlay":
        needed += 2 * nodes**2  # the hop counts
    is_simple = network.bandwidth is None and network.loss.kind == "bernoulli"
    if scenario.level == "lean" and (scenario.faults or network.links or not is_simple):
        messages = nodes * gossip.fanout * scenario.duration // gossip.period
        needed += LINK_BYTES * min(messages, 2 * edges)
    return needed


def check_memory(scenario: Scenario, needed: int) -> None:
    """Raise `SettingError` unless `needed` more bytes fit in memory."""
    available = build.available_memory()
    if needed > available:
        raise SettingError(
            f"{scenario.name}: {scenario.nodes:,} nodes take {needed / 1e9:,.1f} GB of memory, "
            f"and this machine has {available / 1e9:.1f} GB left; use fewer nodes"
        )


def plan_lean_cluster(scenario: Scenario) -> LeanPlan:
    """Work out the cluster that a scenario describes. Raises `PriomonError`."""
    check_memory(scenario, estimate_memory(scenario))
    graph = _build_graph(scenario)
    names = graph.names or scenario.node_names()
    if scenario.level == "array" and graph.conditions:
        raise SettingError(
            "topology.edge_attributes: an ArrayProtocol does not support latency, loss or "
            "bandwidth on single edges; set it to false"
        )
    timeline = plan_faults(scenario, names, graph)
    if scenario.level == "array" and timeline.has_restarts():
        check_can_restart(scenario.gossip.load_class())
    network = NetworkPlan(scenario, graph, names)
    notes = [*graph.notes, *find_notes(scenario, network, timeline)]
    latency = None
    if scenario.level == "array":
        latency = SteppedLatency(scenario.gossip, network.default, network.regions)
        notes += latency.notes()
    return LeanPlan(graph, _gossip_peers(scenario, graph), names, network, timeline, notes, latency)


def build_lean_simulation(scenario: Scenario, stand_in: Any = None) -> LeanSimulation:
    """Build the simulation of a scenario without replicas. Raises `PriomonError`.

    `stand_in` is a class to run instead of the scenario's protocol.
    """
    plan = plan_lean_cluster(scenario)
    clock = Clock()
    samples = Samples(scenario, clock)
    protocol_class = stand_in or scenario.gossip.load_class()
    settings = scenario.gossip.settings()
    overhead = UDP_IPV4_HEADERS + (SEAL_OVERHEAD if scenario.gossip.sealed else 0)
    common = scenario.seed, scenario.together, overhead
    driver: LeanDriver | ArrayDriver
    if plan.latency is not None:
        loss = plan.network.default.loss.usual
        driver = ArrayDriver(
            clock, protocol_class(), settings, plan.peers, plan.latency, loss, *common
        )
    else:
        network = plan.network.create_links()
        announce_changes(network, plan.timeline.actions)
        driver = LeanDriver(
            clock, protocol_class, settings, plan.peers, network, samples.latest, *common
        )
    _schedule_faults(driver, plan.timeline.actions)
    churn = ChurnPlayer(driver, plan.timeline.stream_churn())
    if isinstance(driver, ArrayDriver):
        driver.start()
        # Arrays of zeros take their memory only when they are used.
        arrays = [
            value for value in vars(driver.protocol).values() if isinstance(value, np.ndarray)
        ]
        check_memory(scenario, sum(array.nbytes for array in arrays))
    return LeanSimulation(scenario, plan, driver, samples, churn)


def _build_graph(scenario: Scenario) -> topology.Graph:
    nodes, settings = scenario.nodes, scenario.topology
    if settings.kind == "complete":
        return topology.Graph(CompleteGraph(nodes))
    if nodes <= MAX_NETWORKX_NODES or not isinstance(settings, GeneratedTopology):
        graph = settings.graph(nodes, scenario.seed, scenario.locate)
        topology.check_connected(graph, settings.allow_disconnected)
        return graph

    a, b = settings.generate_edges(nodes, np.random.default_rng([scenario.seed, GRAPH_STREAM]))
    sparse = SparseGraph.from_edges(nodes, a, b)
    if not settings.allow_disconnected and (parts := sparse.count_components()) > 1:
        raise topology.TopologyError(
            f"the topology has {parts:,} disconnected parts; "
            "add links, use another seed, or set topology.allow_disconnected: true"
        )
    notes = []
    if repeated := len(a) - sparse.edge_count:
        notes.append(f"{repeated:,} of {len(a):,} random edges were drawn twice, and count once")
    return topology.Graph(sparse, notes=notes)


def _gossip_peers(scenario: Scenario, graph: topology.Graph) -> Adjacency:
    """Return each node's gossip peers. Raises `SettingError` if a node has too few."""
    if scenario.topology.role == "underlay":
        return CompleteGraph(scenario.nodes)
    peers = graph.successors or graph.neighbours
    if not isinstance(peers, Adjacency):
        peers = SparseGraph.from_lists(peers)
    degrees = peers.degrees(np.arange(scenario.nodes))
    if scenario.level == "array" or not scenario.topology.allow_disconnected:
        build.check_fanout(scenario, int(np.argmin(degrees)), int(np.min(degrees)))
    return peers


def _schedule_faults(driver: LeanDriver | ArrayDriver, actions: Sequence[TimedAction]) -> None:
    """Schedule one event for all actions that have the same time."""
    for when, group in groupby(actions, key=itemgetter(0)):
        driver.clock.call_at(when, partial(_apply_all, driver, list(group)))


def _apply_all(
    driver: LeanDriver | ArrayDriver, actions: Sequence[TimedAction], event: Scheduled
) -> None:
    for _, action in actions:
        driver.apply(action)
