"""Builds a simulation without replicas: of an `ArrayProtocol`, or with `has_replica = False`."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import numpy as np

from priomon_core.errors import SettingError
from priomon_sim.engine.array_driver import ArrayDriver, check_can_restart
from priomon_sim.engine.churn import ChurnPlayer
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.lean_driver import LeanDriver
from priomon_sim.engine.workload import create_rows
from priomon_sim.host.resources import available_memory
from priomon_sim.inputs.row_means import Averaging, average_rows
from priomon_sim.network.rng import delay_quantile
from priomon_sim.planning.plan import MAX_NETWORKX_NODES, Plan, create_plan
from priomon_sim.planning.sampling import plan_averaging
from priomon_sim.runner.building import replicas as build
from priomon_sim.runner.interfaces import Simulation
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.topology import GeneratedTopology, ImportedTopology

# Estimates of memory use, for a protocol like push-sum.
NODE_BYTES = {"lean": 1600, "array": 60}
MESSAGE_BYTES = {"lean": 300, "array": 50}  # per message in flight
LINK_BYTES = 96  # per link that has been used, unless the network is simple
VIEW_ENTRY_BYTES = 70
FAULT_BYTES = 300  # per node, while the faults select their nodes
SPARSE_EDGE_BYTES = 100  # per edge, while the graph is generated


class Samples:
    """The values that nodes measure. Few protocols read them, so they are generated on demand."""

    def __init__(self, scenario: Scenario, clock: Clock) -> None:
        self.metrics = scenario.enabled_metrics()
        self.overrides: dict[int, dict[str, float]] = {}  # by node: values that a process has set
        self.summary: dict[str, Any] = {}  # see `WorkloadRows`; empty if no node read a value
        self._scenario = scenario
        self._clock = clock
        self._interval = scenario.sample_interval

    @cached_property
    def _rows(self) -> tuple[build.Series, int]:
        """Every node's rows of values, and the duration of a row."""
        scenario = self._scenario
        values = scenario.nodes * build.count_values(scenario) * len(self.metrics)
        check_memory(scenario, 8 * values)
        rows = create_rows(scenario, build.choose_workload(scenario), self.metrics, self._interval)
        self.summary = rows.summary
        return rows.series, rows.step

    @cached_property
    def _averaging(self) -> Averaging | None:
        return plan_averaging(self._scenario, self._rows[1])

    def latest(self, node: int) -> Mapping[str, float]:
        """Return a node's latest sample, by metric."""
        series, step = self._rows
        sampled_at = int(self._clock.now) // self._interval * self._interval
        row = series[node][sampled_at // step].tolist()
        if averaging := self._averaging:
            first = max(0, (sampled_at - self._interval) // step + 1)
            for metric in averaging.metrics:
                row[metric] = average_rows(series[node][:, metric], first, sampled_at // step)
        sample = {metric.name: value for metric, value in zip(self.metrics, row, strict=True)}
        return sample | self.overrides.get(node, {})


@dataclass(frozen=True)
class LeanSimulation(Simulation):
    """A cluster whose nodes have no replicas."""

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
    needed = nodes * (NODE_BYTES[scenario.level] + _estimate_view_bytes(scenario))
    needed += round(nodes * gossip.fanout * in_flight * MESSAGE_BYTES[scenario.level])
    if scenario.faults:
        needed += nodes * FAULT_BYTES

    edges = nodes * (nodes - 1) // 2
    if graph.kind != "complete":
        edges = graph.estimate_edges(nodes)
        is_generated = nodes > MAX_NETWORKX_NODES and isinstance(graph, GeneratedTopology)
        needed += edges * (SPARSE_EDGE_BYTES if is_generated else build.EDGE_BYTES)
    if graph.role == "underlay":
        is_imported = isinstance(graph, ImportedTopology)
        has_own = is_imported and graph.graph(nodes, scenario.seed, scenario.locate).conditions
        needed += (8 if has_own or network.links else 2) * nodes**2  # the costs of the routes
    is_simple = network.bandwidth is None and network.loss.kind == "bernoulli"
    if scenario.level == "lean" and (scenario.faults or network.links or not is_simple):
        messages = nodes * gossip.fanout * scenario.duration // gossip.period
        needed += LINK_BYTES * min(messages, 2 * edges)
    return needed


def _estimate_view_bytes(scenario: Scenario) -> int:
    """Return the memory of the peers that one node of a protocol from the library remembers."""
    protocol = scenario.gossip.load_class()
    sizes = [getattr(protocol, name) for name in getattr(protocol, "_priomon_views", ())]
    entries: int = sum(min(size, scenario.nodes) for size in sizes if isinstance(size, int))
    return VIEW_ENTRY_BYTES * entries


def check_memory(scenario: Scenario, needed: int) -> None:
    """Raise `SettingError` unless `needed` more bytes fit in memory."""
    available = available_memory()
    if needed > available:
        raise SettingError(
            f"{scenario.name}: {scenario.nodes:,} nodes take {needed / 1e9:,.1f} GB of memory, "
            f"and this machine has {available / 1e9:.1f} GB left; use fewer nodes"
        )


def check_any_level_fits(scenario: Scenario) -> None:
    """Raise `SettingError` if the settings alone show that a run would not fit in memory."""
    if scenario.level == "replica":
        build.check_fits(scenario)
    else:
        check_memory(scenario, estimate_memory(scenario))


def plan_lean_cluster(scenario: Scenario, series: object = None, restarts: int = 0) -> Plan:
    """Plan a cluster that replays no series, and reserves no restarts. Raises `PriomonError`."""
    check_memory(scenario, estimate_memory(scenario))
    plan = create_plan(scenario)
    if scenario.level == "array" and plan.timeline.has_restarts():
        check_can_restart(scenario.gossip.load_class())
    return plan


def build_lean_nodes(
    scenario: Scenario, plan: Plan, stand_in: type | None = None
) -> LeanSimulation:
    """Create the nodes of a `Protocol`, or of the class `stand_in`. Raises `PriomonError`."""
    clock = Clock()
    samples = Samples(scenario, clock)
    driver = LeanDriver(
        clock,
        stand_in or scenario.gossip.load_class(),
        scenario.gossip.settings(),
        plan.peers,
        plan.create_links(),
        samples.latest,
        scenario.seed,
        scenario.together,
        plan.overhead,
        scenario.network.tcp,
    )
    build.schedule_faults(driver, plan.timeline)
    churn = ChurnPlayer(driver, plan.timeline.stream_churn())
    return LeanSimulation(scenario, plan, driver, samples, churn)


def build_arrays(scenario: Scenario, plan: Plan) -> LeanSimulation:
    """Create an `ArrayProtocol`. Raises `PriomonError`."""
    assert plan.latency is not None
    protocol, settings = scenario.gossip.load_class()(), scenario.gossip.settings()
    network = plan.adjacency, plan.latency, plan.network.default.loss.usual
    driver = ArrayDriver(
        Clock(), protocol, settings, *network, scenario.seed, scenario.together, plan.overhead
    )
    build.schedule_faults(driver, plan.timeline)
    churn = ChurnPlayer(driver, plan.timeline.stream_churn())
    driver.start()
    # Arrays of zeros take their memory only when they are used.
    arrays = [value for value in vars(protocol).values() if isinstance(value, np.ndarray)]
    check_memory(scenario, sum(array.nbytes for array in arrays))
    return LeanSimulation(scenario, plan, driver, Samples(scenario, driver.clock), churn)
