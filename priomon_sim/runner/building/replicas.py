"""Builds a simulated cluster from a scenario: its topology, links, workload, nodes and faults."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from itertools import groupby
from math import isqrt
from operator import itemgetter
from typing import Any, cast

import numpy as np
from numpy.typing import NDArray

from priomon_core.alarm_checks import select_checked
from priomon_core.config import UDP_IPV4_HEADERS, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.filter import reload_filters
from priomon_core.helpers.formatting import join_words
from priomon_core.metrics import Metric
from priomon_core.state.identity import origin_key
from priomon_core.strategy import create_strategy
from priomon_results.measure.fleet import Fleet
from priomon_sim.engine.array_driver import ArrayDriver
from priomon_sim.engine.clock import Clock, Scheduled
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.fleet_workload import create_fleet_rows, draw_fleet_phases
from priomon_sim.engine.generations import Generations
from priomon_sim.engine.lifecycle import EventDriver
from priomon_sim.engine.node_facts import NodeFacts
from priomon_sim.engine.queries import QueryLoad
from priomon_sim.engine.row_starts import ReadingPlan
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.faults.actions import TimedAction
from priomon_sim.faults.spikes import Spike
from priomon_sim.host.resources import available_memory
from priomon_sim.inputs.row_means import Averaging
from priomon_sim.network.identities import node_identities
from priomon_sim.planning.notes import note_undelayed_metrics
from priomon_sim.planning.plan import Plan, create_plan
from priomon_sim.planning.sampling import plan_averaging
from priomon_sim.planning.seed_node import choose_seed_node
from priomon_sim.planning.spikes import expand_spikes, note_early_spikes
from priomon_sim.planning.timeline import Timeline
from priomon_sim.runner.building.events import EventDispatcher, max_suspicion_time
from priomon_sim.runner.interfaces import Simulation
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.levels import LEVEL_NAMES
from priomon_sim.scenario.repairs import add_models
from priomon_sim.scenario.workload import DEFAULT_MODELS, Workload
from priomon_sim.suggestions import ADVICE_PREFIX

Series = Sequence[NDArray[np.float64]]

# Estimates of memory use. The first two were measured with `tree`, the most memory-hungry strategy.
PAIR_BYTES = 32  # per pair of node generations
GENERATION_BYTES = 80_000  # per generation
PROCESS_BYTES = 100_000_000  # the interpreter and its libraries
ROW_BYTES = 32  # per value of the workload, and of its copies for means and measures
SAMPLE_BYTES = 32  # per sampled value, in the publication log
# Batches of measures, followed values and plots take a multiple of the history, up to a limit.
BUFFER_FACTOR, MAX_BUFFER_BYTES = 4, 40_000_000
PROBE_BYTES = 100  # per node and probe: the stored row, which the plots read back
EDGE_BYTES = 1000  # per edge of a random graph, while networkx builds and checks it
TRIVIAL_BYTES = 10_000_000  # asking whether so little fits would slow a tiny run down
MAX_HISTORY_BYTES = 10**12  # a scenario whose samples need more is refused on any machine


@dataclass(frozen=True, kw_only=True)
class ClusterPlan(Plan):
    """The plan of a cluster with replicas, for simulated or real nodes."""

    metrics: tuple[Metric, ...]  # for a node's own priorities, see `fleet`
    fleet: Fleet
    gossip: GossipSettings
    sample_every: int  # ns
    alarm_every: int = 0  # ns, or 0 for no checks between samples
    # See `TrueValues` for these four. There are no series if agents measure their machines.
    series: Series | None
    row_lengths: list[int]
    phases: list[int] | None  # None if the series are real agents' samples
    averagings: list[Averaging | None]
    spikes: list[tuple[int, Spike]]  # each with one of its nodes
    workload_summary: dict[str, Any] = field(default_factory=dict)  # see `WorkloadRows`
    legacy_nodes: frozenset[int]  # see `NodeFacts`
    budgets: list[int]  # by node: its data budget in bytes per month, or 0
    seed_node: int | None = None  # with `start: seed`
    history_bytes: int = 0  # the memory that grows with the duration of the run

    @property
    def step(self) -> int:
        """The duration (ns) of the shortest rows."""
        return min(self.row_lengths)

    def find_strangers(self, node: int) -> frozenset[int]:
        """Return the nodes whose addresses a node has to learn.

        Those are all but the seed, or without one, the nodes that are no members when it joins.
        """
        if self.seed_node is not None:
            return self._all_but_seed
        joins, removals = self.timeline.joins, self.timeline.removals
        start = joins.get(node, 0)
        later = [other for other, at in joins.items() if at > start]
        return frozenset(later + [other for (other, _), at in removals.items() if at < start])

    @cached_property
    def _all_but_seed(self) -> frozenset[int]:
        return frozenset(range(len(self.peers))) - {self.seed_node}

    @cached_property
    def guest_keys(self) -> frozenset[int]:
        """The keys of the nodes that are not called after they have left. A seed always is."""
        identities = node_identities(len(self.peers)) if self.timeline.removals else []
        return frozenset(
            origin_key(identities[node].name, generation)
            for node, generation in self.timeline.removals
            if node != self.seed_node
        )

    def collect_node_facts(self) -> NodeFacts:
        """Return how the nodes differ, for the `Driver`."""
        return NodeFacts(
            names=self.names,
            group_of=self.fleet.group_of.tolist(),
            metrics=[*map(self.fleet.metrics_of, range(len(self.peers)))],
            budgets=self.budgets,
            generations=self.timeline.generations,
            nat_groups=self.network.nat_groups,
            legacy_nodes=self.legacy_nodes,
            absent=self.timeline.joins,
            guest_keys=self.guest_keys,
            find_strangers=self.find_strangers,
        )

    def create_workload(self) -> TrueValues | None:
        """Return the true values for a new run, or None if agents measure their machines."""
        if self.series is None:
            return None
        return TrueValues(
            self.series,
            self.row_lengths,
            self.phases,
            self.spikes,
            is_sampled=self.phases is None,
            averaging=self.averagings,
            readings=None if self.phases is None else self._plan_readings(),
        )

    def _plan_readings(self) -> ReadingPlan:
        checked = select_checked(self.metrics, self.sample_every, self.alarm_every)
        thresholds = {index: cast(float, self.metrics[index].alarm) for index in checked}
        return ReadingPlan(self.sample_every, self.alarm_every, thresholds)

    @property
    def peak_memory(self) -> int:
        """The estimated peak memory of a process that runs this simulation, in bytes."""
        generations = sum(self.timeline.generations)
        cluster = _cluster_bytes(generations, self.history_bytes)
        return PROCESS_BYTES + self.network.estimate_region_bytes() + cluster


@dataclass(frozen=True)
class ReplicaSimulation(Simulation):
    """A cluster whose nodes have replicas."""

    plan: ClusterPlan
    driver: Driver
    dispatcher: EventDispatcher
    queries: QueryLoad | None


def plan_cluster(
    scenario: Scenario, series: Series | None = None, is_simulated: bool = False
) -> ClusterPlan:
    """Work out the cluster that a scenario describes.

    `series`, if given, replaces the workload with values that real agents measured. Each node has
    one array, with a row per sample and a column per metric. Without a workload, the plan has
    values only if it `is_simulated`. Raises `PriomonError` if the graph, links, recording or
    fan-out are invalid.
    """
    require_replicas(scenario)
    _check_size(scenario, has_workload=series is None and scenario.workload is not None)
    plan = create_plan(scenario)
    names, network = plan.names, plan.network
    metrics = scenario.enabled_metrics()
    sample_every = scenario.sample_interval

    notes: list[str] = []
    workload_summary: dict[str, Any] = {}
    row_lengths, is_sampled = [sample_every] * scenario.nodes, series is not None
    if series is not None:
        _check_series(series, scenario.nodes, len(metrics))
        notes.append(
            "Instead of a workload, nodes replay the values that real agents measured "
            f"(at least {min(map(len, series)):,} samples each)."
        )
    elif scenario.workload is not None or is_simulated:
        series, row_lengths, notes, workload_summary = create_fleet_rows(
            scenario, choose_workload(scenario), metrics, sample_every
        )

    plan.notes[:0] = notes
    plan.notes.extend(note_early_spikes(scenario, plan.timeline, row_lengths))
    plan.notes.extend(note_undelayed_metrics(scenario))

    phases = draw_fleet_phases(scenario, row_lengths)
    averagings = {length: plan_averaging(scenario, length) for length in {*row_lengths}}
    if averaging := averagings[min(row_lengths)]:
        workload_summary["averaged_metrics"] = [metrics[index].name for index in averaging.metrics]

    gossip = scenario.gossip.settings()
    seal = plan.overhead - UDP_IPV4_HEADERS
    budgets = scenario.assign_budgets(names)
    seed_node = None
    if scenario.start == "seed":
        seed_node = choose_seed_node(plan, budgets)
        plan.notes.append(f"the nodes find each other through the seed {names[seed_node]}")

    return ClusterPlan(
        **vars(plan),
        metrics=metrics,
        fleet=scenario.create_fleet(),
        gossip=replace(gossip, datagram_limit=gossip.datagram_limit - seal),
        sample_every=sample_every,
        alarm_every=scenario.alarm_interval,
        averagings=[averagings[length] for length in row_lengths],
        series=series,
        row_lengths=row_lengths,
        spikes=expand_spikes(scenario, plan.timeline, row_lengths),
        workload_summary=workload_summary,
        phases=None if is_sampled else phases,
        legacy_nodes=frozenset(scenario.older_nodes(names, network.nat_groups)),
        seed_node=seed_node,
        history_bytes=_history_bytes(scenario),
        budgets=budgets,
    )


def build_simulation(
    scenario: Scenario, series: Series | None = None, restarts: int = 0
) -> ReplicaSimulation:
    """Plan and build the simulation of a scenario with replicas."""
    return build_replicas(scenario, plan_replicas(scenario, series, restarts))


def plan_replicas(scenario: Scenario, series: Series | None, restarts: int) -> ClusterPlan:
    """Plan a simulated cluster. See `plan_cluster` for `series` and the errors.

    `restarts` reserves that many extra generations of each node, for SimPy processes to start.
    Raises `SettingError` if the simulation would not fit in memory.
    """
    require_replicas(scenario)
    check_fits(scenario, restarts)
    plan = plan_cluster(scenario, series, is_simulated=True)
    plan.timeline.generations = [planned + restarts for planned in plan.timeline.generations]
    _check_memory(scenario, sum(plan.timeline.generations), plan.peak_memory - PROCESS_BYTES)
    return plan


def build_replicas(scenario: Scenario, plan: ClusterPlan) -> ReplicaSimulation:
    """Create the nodes, the network and the faults of a plan."""
    workload = plan.create_workload()
    assert workload is not None
    reload_filters()
    driver = Driver(
        Clock(),
        plan.metrics,
        plan.gossip,
        partial(create_strategy, cls=scenario.gossip.load_class()),
        plan.peers,
        plan.create_links(),
        workload,
        plan.sample_every,
        scenario.seed,
        scenario.together,
        overhead=plan.overhead,
        detection=scenario.detection.settings(),
        reads=scenario.queries is not None,
        tcp=scenario.network.tcp,
        alarm_every=plan.alarm_every,
        facts=plan.collect_node_facts(),
    )
    schedule_faults(driver, plan.timeline)
    if scenario.start == "known":
        driver.introduce_all()

    dispatcher = create_dispatcher(scenario, plan, driver.generations)
    queries = None
    if scenario.queries is not None:
        seed = scenario.effective_workload_seed
        queries = QueryLoad(driver, scenario.queries, seed, scenario.duration)
    return ReplicaSimulation(scenario, plan, driver, dispatcher, queries)


def require_replicas(scenario: Scenario) -> None:
    """Raise `SettingError` if the nodes of a scenario have no replicas."""
    if scenario.level != "replica":
        raise SettingError(
            f"{scenario.name}: {scenario.gossip.strategy} is {LEVEL_NAMES[scenario.level]}, and "
            "this command needs nodes that have replicas; use the subcommand run or sweep"
        )


def create_dispatcher(
    scenario: Scenario, plan: ClusterPlan, generations: Generations
) -> EventDispatcher:
    """Create the dispatcher that feeds a run's faults and membership events to its measurements."""
    grace = max_suspicion_time(scenario.detection.settings(), scenario.nodes, plan.gossip.period)
    return EventDispatcher(plan.timeline.actions, generations, grace, plan.network)


def schedule_faults(driver: EventDriver | ArrayDriver, timeline: Timeline) -> None:
    """Schedule the actions of a timeline, with one event for all that have the same time."""

    def apply_all(actions: Sequence[TimedAction], event: Scheduled) -> None:
        for _, action in actions:
            driver.apply(action)

    for when, group in groupby(timeline.actions, key=itemgetter(0)):
        driver.clock.call_at(when, partial(apply_all, list(group)))


# Workload


def _check_series(series: Series, nodes: int, metrics: int) -> None:
    """Raise `SettingError` unless there is one non-empty series of the right width per node."""
    bad_shapes = [
        values.shape
        for values in series
        if values.ndim != 2 or len(values) == 0 or values.shape[1] != metrics
    ]
    if len(series) != nodes or bad_shapes:
        detail = f", one of shape {bad_shapes[0]}" if bad_shapes else ""
        raise SettingError(
            f"series: found {len(series)}{detail}; "
            f"expected one for each of {nodes} nodes, with at least one sample of {metrics} metrics"
        )


def choose_workload(scenario: Scenario) -> Workload:
    """Return the workload of simulated nodes. Raises `SettingError` if a metric has no model."""
    unknown = [each.name for each in scenario.enabled_metrics() if each.name not in DEFAULT_MODELS]
    if unknown and scenario.workload is None:
        raise SettingError(
            f"{scenario.name}: there is no built-in model of {join_words(unknown)}; "
            "add a workload section to simulate it\n"
            f"{ADVICE_PREFIX}{add_models(unknown, scenario.source())}"
        )
    return scenario.simulated_workload


# Memory


def count_values(scenario: Scenario) -> int:
    """Return the number of a node's samples or of its workload's rows, whichever is larger."""
    workloads = scenario.list_workloads().values() or [scenario.simulated_workload]
    steps = [each.every for each in workloads if each.every]
    return scenario.duration // min([scenario.sample_interval, *steps])


def _history_bytes(scenario: Scenario) -> int:
    """Estimate the memory for a run's samples, publications and stored rows."""
    samples = scenario.duration // scenario.sample_interval
    probes = scenario.duration // scenario.measure.every
    metrics = sum(each.enabled for each in scenario.metrics.values())
    per_metric = count_values(scenario) * ROW_BYTES + samples * SAMPLE_BYTES
    history = scenario.nodes * (metrics * per_metric + probes * PROBE_BYTES)
    return history + min(BUFFER_FACTOR * history, MAX_BUFFER_BYTES)


def _cluster_bytes(generations: int, history_bytes: int) -> int:
    """Estimate the memory for nodes that start `generations` times in total."""
    return PAIR_BYTES * generations**2 + GENERATION_BYTES * generations + history_bytes


def estimate_process_memory(scenario: Scenario) -> int:
    """Estimate the peak memory of a run. Only faults, which may restart nodes, need a plan."""
    if scenario.faults:
        return plan_cluster(scenario).peak_memory
    return PROCESS_BYTES + _cluster_bytes(scenario.nodes, _history_bytes(scenario))


def check_fits(scenario: Scenario, restarts: int = 0) -> None:
    """Raise `SettingError` if a simulation would not fit in memory even without its faults.

    This takes no time, whereas planning a large cluster takes many seconds.
    """
    _check_size(scenario, has_workload=True)
    generations = scenario.nodes * (1 + restarts)
    needed = _cluster_bytes(generations, _history_bytes(scenario))
    _check_memory(scenario, generations, needed)


def _check_size(scenario: Scenario, has_workload: bool) -> None:
    """Raise `SettingError` if the samples or the graph alone would not fit in memory.

    This runs before either is built.
    """
    history = _history_bytes(scenario)
    # Only random graphs have `degree` or `attach`. Other graphs are sparse or store no edges.
    mean_degree = getattr(scenario.topology, "degree", 2 * getattr(scenario.topology, "attach", 0))
    edges = scenario.nodes * mean_degree // 2
    if max(history, edges * EDGE_BYTES) <= TRIVIAL_BYTES:
        return
    available = available_memory()
    limit = max(available, PROCESS_BYTES)
    if history > (limit if has_workload else MAX_HISTORY_BYTES):
        raise SettingError(
            f"{scenario.name}: {scenario.nodes:,} nodes for {scenario.duration / 1e9:g} s need "
            f"{history / 1e9:,.1f} GB of memory for their samples, "
            f"and {available / 1e9:.1f} GB are available; "
            "shorten the duration, or raise workload.every, sample_every and measure.every"
        )
    if edges * EDGE_BYTES > limit:
        raise SettingError(
            f"{scenario.name}: a graph of {edges:,} edges does not fit into "
            f"{available / 1e9:.1f} GB of memory; lower its degree"
        )


def _check_memory(scenario: Scenario, generations: int, needed: int) -> None:
    """Raise `SettingError` unless the `needed` bytes of a simulation fit in memory."""
    if needed <= TRIVIAL_BYTES or needed <= (available := available_memory()):
        return
    # Solve PAIR_BYTES * n**2 + per_node * n = available for the number of nodes n.
    per_node = GENERATION_BYTES + _history_bytes(scenario) // scenario.nodes
    max_nodes = (isqrt(per_node**2 + 4 * PAIR_BYTES * available) - per_node) // (2 * PAIR_BYTES)
    size, advice = f"{scenario.nodes:,} nodes", f", which is enough for {max_nodes:,} nodes"
    if generations > scenario.nodes:
        size += f" that start {generations:,} times"
        advice = "; use fewer nodes, fewer restarts or a shorter duration"
    raise SettingError(
        f"{scenario.name}: {size} take {needed / 1e9:.1f} GB of memory, "
        f"and this machine has {available / 1e9:.1f} GB left{advice}"
    )
