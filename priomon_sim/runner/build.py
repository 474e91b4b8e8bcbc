"""Builds a cluster in virtual time from a scenario: its graph, links, workload and nodes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from math import isqrt
from typing import Any

import numpy as np
import psutil
from numpy.typing import NDArray

from priomon_core.config import SEAL_OVERHEAD, UDP_IPV4_HEADERS, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.metrics import Metric
from priomon_core.strategy import create_strategy, needs_streams
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.queries import QueryLoad
from priomon_sim.engine.workload import true_values
from priomon_sim.faults.actions import (
    Action,
    PauseNode,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    change_links,
)
from priomon_sim.faults.targets import match_nodes
from priomon_sim.network import links, topology
from priomon_sim.network.latency import CONSTANT
from priomon_sim.runner.events import EventDispatcher, max_suspicion_time
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.errors import join_words
from priomon_sim.scenario.timeline import Timeline
from priomon_sim.scenario.workload import Synthetic

Series = Sequence[NDArray[np.float64]]
# Bytes for what one life knows of another, and for a life itself: measured with `tree`, which takes
# most.
PAIR_BYTES, GENERATION_BYTES = 32, 80_000
PROCESS_BYTES = 100_000_000  # the interpreter and its libraries
# For each value that a node samples: the workload, and its publication in the ledger.
SAMPLE_BYTES = 64
PROBE_BYTES = 100  # for each node at each probe: its row, which the plots read back
EDGE_BYTES = 1000  # for each edge of a random graph while networkx builds and checks it
MAX_HISTORY_BYTES = 10**12  # bytes of samples above which a scenario is refused on any machine


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterPlan:
    """The plan of a scenario's cluster, simulated or of real agents.

    `peers[i]` are the indexes of the nodes that node i gossips with; `series` the true values of
    every node, float64 [samples, metrics] (None: what the machines themselves measure); `link` the
    model of all links except those in `links`, by (source, target); `lines`, `hops` and `homes` as
    in `Links`, `older` as in `Driver`. `timeline` has the faults, `overhead` is the size of a
    datagram beside its payload (B). `notes` tell a reader of the results what the numbers alone
    would not. `budgets[i]` is the data budget of node i (B a month, 0: none).
    """

    metrics: tuple[Metric, ...]
    gossip: GossipSettings
    overhead: int
    graph: topology.Graph
    peers: Sequence[Sequence[int]]
    sample_every: int
    series: Series | None
    link: links.LinkModel
    lines: dict[int, links.LinkModel]
    links: dict[tuple[int, int], links.LinkModel]
    hops: Callable[[int, int], int] | None
    nat_groups: list[int] | None
    legacy_nodes: frozenset[int]
    timeline: Timeline
    notes: list[str]
    budgets: list[int]

    names: Sequence[str] = ()
    history_bytes: int = 0  # what grows with the duration: samples, publications and stored rows

    @property
    def per_cable(self) -> bool:
        """Whether this is an underlay whose edges have conditions of their own."""
        return self.hops is not None and bool(self.graph.conditions)

    @property
    def peak_memory(self) -> int:
        """An estimate of the peak memory of a process that runs this simulation, in bytes."""
        lives = sum(self.timeline.generations)
        return (
            PROCESS_BYTES
            + PAIR_BYTES * lives**2
            + GENERATION_BYTES * lives
            + self.history_bytes * lives // len(self.peers)
        )


@dataclass(frozen=True, slots=True)
class Simulation:
    """All parts of a run, and the `plan` that they were built from."""

    scenario: Scenario
    plan: ClusterPlan
    driver: Driver
    dispatcher: EventDispatcher
    queries: QueryLoad | None


def plan_cluster(scenario: Scenario, series: Series | None = None) -> ClusterPlan:
    """The blueprint of a scenario. Raises `PriomonError` for a graph, link, trace or fan-out that
    cannot carry it.

    Nodes replay `series` instead of the workload, if it is given: what live nodes measured, float64
    [samples, metrics] for each.
    """
    _check_size(scenario, series is None and scenario.workload is not None)
    graph = scenario.topology.graph(scenario.nodes, scenario.seed, scenario.locate)
    topology.check_connected(graph, scenario.topology.allow_disconnected)
    metrics = scenario.enabled_metrics()
    sample_every = scenario.sample_every or scenario.gossip.period
    note = (
        "there is no workload: real agents measure their machines, "
        "and simulated ones follow the built-in models"
    )
    if series is not None:
        note = _fitting(series, scenario.nodes, len(metrics))
    elif scenario.workload is not None:
        series, note = true_values(scenario, scenario.workload, metrics, sample_every)
    gossip = scenario.gossip.settings()
    names = graph.names or scenario.node_names()
    homes = scenario.network.nat_groups(names, scenario.seed)
    link = scenario.network.model(scenario.locate, scenario.topology.hop_latency, names)
    overrides, lines = _exceptions(scenario, names, link)
    overrides = _edge_models(scenario, graph, link) | overrides
    seal = SEAL_OVERHEAD if scenario.gossip.sealed else 0
    return ClusterPlan(
        metrics=metrics,
        gossip=replace(gossip, datagram_limit=gossip.datagram_limit - seal),
        overhead=UDP_IPV4_HEADERS + seal,
        graph=graph,
        peers=_peers(scenario, graph),
        sample_every=sample_every,
        series=series,
        link=link,
        links=overrides,
        lines=lines,
        hops=topology.hop_counts(graph).item if scenario.topology.role == "underlay" else None,
        nat_groups=homes,
        legacy_nodes=frozenset(scenario.older_nodes(names, homes)),
        timeline=Timeline(
            scenario.faults,
            names,
            scenario.seed,
            scenario.duration,
            lambda changed: changed.model(scenario.locate, names=names),
        ),
        notes=[*filter(None, [note]), *graph.notes],
        names=names,
        history_bytes=_history_bytes(scenario),
        budgets=[0] * scenario.nodes
        if scenario.data is None
        else scenario.data.budgets_by_node(names, scenario.seed),
    )


def available_memory() -> int:
    """Bytes that a program may still take on this machine."""
    left = int(psutil.virtual_memory().available + psutil.swap_memory().free)
    if hasattr(psutil, "RLIMIT_AS"):  # ulimit -v
        process = psutil.Process()
        limit, _ = process.rlimit(psutil.RLIMIT_AS)
        if limit != psutil.RLIM_INFINITY:
            left = min(left, limit - process.memory_info().vms)
    return left


def _history_bytes(scenario: Scenario) -> int:
    samples = scenario.duration // (scenario.sample_every or scenario.gossip.period)
    probes = scenario.duration // scenario.measure.every
    return scenario.nodes * (
        samples * len(scenario.enabled_metrics()) * SAMPLE_BYTES + probes * PROBE_BYTES
    )


def _check_size(scenario: Scenario, has_workload: bool) -> None:
    """Raise `SettingError` if the samples or the graph alone exceed the memory, before anything is
    built.
    """
    left = available_memory()
    history = _history_bytes(scenario)
    if history > (max(left, PROCESS_BYTES) if has_workload else MAX_HISTORY_BYTES):
        raise SettingError(
            f"{scenario.name}: {scenario.nodes:,} nodes for {scenario.duration / 1e9:g} s need "
            f"{history / 1e9:,.1f} GB of memory for their "
            f"samples, and {left / 1e9:.1f} GB are available; shorten the duration, "
            "or raise sample_every and measure.every"
        )
    edges = (
        scenario.nodes
        * getattr(scenario.topology, "degree", 2 * getattr(scenario.topology, "attach", 0))
        // 2
    )
    if edges * EDGE_BYTES > max(left, PROCESS_BYTES):
        raise SettingError(
            f"{scenario.name}: a graph of {edges:,} edges does not fit into {left / 1e9:.1f} GB "
            "of memory; lower its degree"
        )


def _edge_models(
    scenario: Scenario, graph: topology.Graph, usual: links.LinkModel
) -> dict[tuple[int, int], links.LinkModel]:
    """Return the models of the links that edge attributes change.

    The missing direction of a directed edge loses everything.
    """
    if scenario.topology.role == "underlay":
        if graph.successors is not None:
            raise SettingError(
                "topology: an underlay cannot be directed; use role: overlay, "
                "or an undirected graph"
            )
        if graph.conditions and needs_streams(scenario.gossip.strategy):
            raise SettingError(
                f"topology: {scenario.gossip.strategy} uses TCP, "
                "for which an underlay cannot have edge attributes"
            )
    models = {}
    for edge, values in graph.conditions.items():
        model = usual
        if "latency" in values:
            model = replace(model, latency=(CONSTANT, values["latency"]))
        if "loss" in values:
            model = replace(model, loss=links.Loss(values["loss"]))
        if "bandwidth" in values:
            model = replace(model, bandwidth=round(values["bandwidth"] * 8))
        models[edge] = model
    blocked = replace(usual, loss=links.Loss(1.0))
    for source, targets in enumerate(graph.successors or ()):
        models |= {(source, target): blocked for target in {*graph.neighbours[source]} - {*targets}}
    return models


def build_simulation(
    scenario: Scenario, series: Series | None = None, restarts: int = 0
) -> Simulation:
    """The world of a scenario; `series` and errors are those of `plan_cluster`. Raises
    `SettingError`, too, if it takes too much memory.

    `restarts` reserves that many more generations of each node, for processes to start.
    """
    _check_size(scenario, has_workload=True)
    plan = plan_cluster(scenario, series)
    plan.timeline.generations = [planned + restarts for planned in plan.timeline.generations]
    measured = plan.series
    if measured is None:
        usual = Synthetic.model_validate({"kind": "synthetic"})
        if unknown := [metric.name for metric in plan.metrics if metric.name not in usual.metrics]:
            raise SettingError(
                f"{scenario.name}: there is no built-in model of {join_words(unknown)}; "
                "give workload: to simulate it"
            )
        measured, _ = true_values(scenario, usual, plan.metrics, plan.sample_every)
    needed, left = plan.peak_memory - PROCESS_BYTES, available_memory()
    if needed > left:
        lives = sum(plan.timeline.generations)
        per_life = GENERATION_BYTES + plan.history_bytes // scenario.nodes
        size = (
            f"{scenario.nodes:,} "
            f"nodes{f' that start {lives:,} times' if lives > scenario.nodes else ''}"
        )
        raise SettingError(
            f"{scenario.name}: {size} take {needed / 1e9:.1f} GB of memory, "
            f"and this machine has {left / 1e9:.1f} GB left, "
            "which is enough for "
            f"{(isqrt(per_life**2 + 4 * PAIR_BYTES * left) - per_life) // (2 * PAIR_BYTES):,}"
        )
    driver = Driver(
        Clock(),
        plan.metrics,
        plan.gossip,
        create_strategy,
        plan.peers,
        links.Links(
            scenario.nodes,
            scenario.seed,
            plan.link,
            plan.links,
            plan.hops,
            plan.nat_groups,
            plan.lines,
            None if plan.hops is None else plan.graph.neighbours,
            plan.per_cable,
        ),
        measured,
        plan.sample_every,
        scenario.seed,
        scenario.together,
        overhead=plan.overhead,
        detection=scenario.detection.settings(),
        generations=plan.timeline.generations,
        reads=scenario.queries is not None,
        homes=plan.nat_groups,
        older=plan.legacy_nodes,
        budgets=plan.budgets,
        names=plan.names,
    )
    schedule_faults(driver, plan.timeline)
    if scenario.start == "known":
        driver.introduce_all()
    lately = max_suspicion_time(driver.detection, scenario.nodes, plan.gossip.period)
    chronicle = EventDispatcher(plan.timeline.actions, driver.generations, lately)
    queries = (
        None
        if scenario.queries is None
        else QueryLoad(driver, scenario.queries, scenario.seed, scenario.duration)
    )
    return Simulation(scenario, replace(plan, series=driver.series), driver, chronicle, queries)


def schedule_faults(driver: Driver, timeline: Timeline) -> None:
    """Schedule the actions of a timeline."""
    for when, action in timeline.actions:
        driver.clock.call_at(when, partial(apply_action, driver, action))


def apply_action(driver: Driver, action: Action, event: Any = None) -> None:
    """Carry out an action now."""
    match action:
        case StopNode(node, announced):
            driver.stop(node, announced)
        case StartNode(node, generation):
            driver.start(node, generation)
        case PauseNode(node):
            driver.pause(node)
        case ResumeNode(node):
            driver.resume(node)
        case SkewClock(node, rate):
            driver.set_clock_rate(node, rate)
        case _:
            change_links(driver.links, action)


def _peers(scenario: Scenario, graph: topology.Graph) -> Sequence[Sequence[int]]:
    """Whom each node gossips with: its neighbours in an overlay, everybody over an underlay."""
    if scenario.topology.role == "underlay":
        return [topology.OtherNodes(scenario.nodes, node) for node in range(scenario.nodes)]
    peers = graph.successors or graph.neighbours
    poorest = min(range(len(peers)), key=lambda node: len(peers[node]))
    if len(peers[poorest]) < scenario.gossip.fanout and not scenario.topology.allow_disconnected:
        raise SettingError(
            f"gossip.fanout: found {scenario.gossip.fanout}, "
            f"but node {poorest} of the topology has {len(peers[poorest])} neighbours; "
            "expected no more than the fewest neighbours of a node"
        )
    return peers


def _exceptions(
    scenario: Scenario, names: Sequence[str], usual: links.LinkModel
) -> tuple[dict[tuple[int, int], links.LinkModel], dict[int, links.LinkModel]]:
    """Links that are not like the others, by (source, target), and nodes' lines that are not, as in
    `Links`.
    """
    overrides: dict[tuple[int, int], links.LinkModel] = {}
    lines: dict[int, links.LinkModel] = {}

    for link in scenario.network.links:
        model = link.model(scenario.locate, names=names)
        sources, targets = match_nodes(link.source, names), match_nodes(link.target, names)
        # The bandwidth is that of lines, not of each link.
        if scenario.topology.role == "overlay" and "*" in (link.source, link.target):
            lines |= dict.fromkeys(
                sources if link.target == "*" else [~target for target in targets], model
            )
            model = replace(model, bandwidth=usual.bandwidth, queue=usual.queue)
        overrides |= {
            (source, target): model for source in sources for target in targets if target != source
        }
    return overrides, lines


def _fitting(series: Series, nodes: int, metrics: int) -> str:
    """A note about series that were measured elsewhere. Raises `SettingError` unless they fit."""
    misfits = [
        found.shape
        for found in series
        if found.ndim != 2 or len(found) == 0 or found.shape[1] != metrics
    ]
    if len(series) != nodes or misfits:
        raise SettingError(
            f"series: found {len(series)}{f', one of shape {misfits[0]}' if misfits else ''}; "
            f"expected one for each of {nodes} nodes, with at least one sample of {metrics} metrics"
        )
    shortest = min(map(len, series))
    return (
        f"Nodes replay what live nodes measured, at least {shortest:,} samples each, "
        "instead of a workload."
    )
