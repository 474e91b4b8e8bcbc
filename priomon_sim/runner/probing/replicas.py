"""Feeds a running simulation to the `Observer`, which measures it and stores the results.

A probe is a snapshot of the whole cluster, taken at a fixed interval, so that simulated and live
runs can be compared probe by probe. Probes see only a few phases of a gossip round, so they give
only the time series. The headline measures rest on the samples and arrivals between them, which are
logged with their times. The other figures come from one spot check at random in each interval.
"""

import math
from collections.abc import Callable, Generator, Iterator
from random import Random
from typing import Any

import numpy as np
import simpy
from numpy.typing import NDArray

from priomon_results.measure.arrays import Integers
from priomon_results.measure.bottleneck import Bandwidth, Line
from priomon_results.measure.intervals import Sample
from priomon_results.measure.joins import JoinTracker
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.probe_batch import choose_batch_size
from priomon_results.measure.staleness import Publications
from priomon_results.measure.summary import RunFacts, Summary, summarise
from priomon_results.measure.warmup import Traffic, Windows
from priomon_results.store import Tables
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.measuring import MeasureHooks
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.faults.actions import Action, PauseNode, ResumeNode, StartNode, StopNode
from priomon_sim.network import topology
from priomon_sim.protocol import Protocol
from priomon_sim.runner.building.events import EventDispatcher
from priomon_sim.runner.building.replicas import ClusterPlan, ReplicaSimulation
from priomon_sim.runner.interfaces import Prober
from priomon_sim.runner.probing.arrivals import ArrivalLogs, OriginLog
from priomon_sim.runner.probing.fault_summary import summarise_faults
from priomon_sim.runner.probing.firewall_watch import FirewallWatch, StartWatch
from priomon_sim.runner.probing.spike_tracker import SpikeTracker, summarise_spikes
from priomon_sim.runner.probing.tree_watch import TreeWatch
from priomon_sim.scenario.document import Scenario

MILLISECOND = 1_000_000  # ns
COVERAGE_RESOLUTION = 10  # the coverage is recorded whenever the time has grown by a tenth
MAX_COVERAGE_OBSERVERS = 500
JOIN_RESOLUTION = 50  # joins are timed to a fiftieth, or to `MIN_JOIN_POLL_NS`
MIN_JOIN_POLL_NS = 10 * MILLISECOND


def create_observer[ObserverT: Observer](
    observer_class: type[ObserverT],
    scenario: Scenario,
    plan: ClusterPlan,
    dispatcher: EventDispatcher,
    writer: Tables,
    workload: TrueValues | None,
) -> ObserverT:
    """Create the `Observer` that measures a run.

    Simulated and live runs both use this function, so they are measured in the same way.
    """
    faults = [at for at, _ in plan.timeline.actions[:1]]
    faults += [fault.at for fault, _, _ in plan.timeline.spikes]
    first_fault = min(faults, default=None)
    windows = Windows(len(plan.metrics), scenario.measure.after, first_fault, plan.gossip.period)
    if workload is not None and workload.is_sampled:
        workload = None
    tracked = scenario.measure.spread_origins
    observer = observer_class(
        writer,
        plan.metrics,
        scenario.nodes,
        tracked,
        dispatcher.verdicts,
        windows,
        workload,
        plan.fleet,
    )
    observer.joins = JoinTracker(scenario.nodes, plan.timeline.joins)
    observer.tracking.mark_absent([*plan.timeline.joins])
    return observer


def draw_spot_checks(scenario: Scenario) -> Iterator[int]:
    """Yield a random time (ns) from each interval between two probes; see `Observer.spot_check`."""
    random, every = Random(f"{scenario.seed} probes"), scenario.measure.every
    for start in range(0, scenario.duration, every):
        yield start + random.randint(1, min(every, scenario.duration - start))


class ReplicaProber(Prober):
    """Schedules the periodic measurements (probes) of a run with replicas."""

    def __init__(self, simulation: ReplicaSimulation, tables: Tables) -> None:
        super().__init__(tables)
        scenario, plan, driver = simulation.scenario, simulation.plan, simulation.driver
        self.observer = create_observer(
            Observer, scenario, plan, simulation.dispatcher, tables, driver.workload
        )
        self.observer.batch_size = choose_batch_size(scenario.nodes)
        self._tree = TreeWatch(simulation)
        self._firewalls = FirewallWatch(simulation)
        self._start = StartWatch(simulation)
        self._simulation = simulation
        self._probed_at: int | None = None
        self._changed_at: int | None = None
        self.on_detach: list[Callable[[], None]] = []
        strategy: type = type(driver.members[0].protocol)
        self._hooks = MeasureHooks(driver, strategy, plan.gossip)
        driver.measures.start(lambda: driver.now, scenario.measure.custom_after)

        # Between probes, log every sample and delivery of the origins that the observer tracks.
        origins = self.observer.tracking.origins
        self._arrivals = ArrivalLogs(driver, origins, self.observer.tracking.alarms.untracked)
        first = driver.true_values()  # nodes that start known have sampled already
        self._samples: list[Sample] = [(0, node, 0, first[node].tolist()) for node in origins]
        driver.sample_logs.update(dict.fromkeys(origins, self._samples))
        # Spikes have their own log of arrivals, so that following them changes no measure.
        self.spikes = SpikeTracker(
            plan, plan.spikes, driver.workload, self._find_stopped, scenario.measure.every
        )
        self._spike_arrivals = OriginLog(driver, [], [])
        driver.sample_logs.update({node: self._samples for node, _ in plan.spikes})
        self._track_updates()

        # These actions change which nodes an update has to reach.
        for when, action in plan.timeline.actions:
            if isinstance(action, StopNode | StartNode | PauseNode | ResumeNode):
                driver.clock.call_at(when, self._on_membership_change)
        driver.clock.process(_repeat(simulation, scenario.measure.every, self._probe))
        driver.clock.process(_repeat(simulation, plan.gossip.period, self._on_period))
        driver.clock.process(self._spot_check_at_random())
        driver.clock.process(self._await_convergence())
        for start in sorted({*plan.timeline.joins.values()}):
            driver.clock.process(self._await_joins(start))

    def note_fault(self, action: Action) -> None:
        """Inform the observer of an action that a SimPy process has just applied."""
        self.observer.windows.note_fault(self._simulation.driver.now)
        if isinstance(action, StopNode | StartNode):
            self._track_updates()

    def _find_stopped(self, now: int) -> list[int]:
        return [node for node, runs in enumerate(self._simulation.driver.running) if not runs]

    def _on_membership_change(self, event: object) -> None:
        if self._changed_at != self._simulation.driver.now:  # one event applies all such actions
            self._changed_at = self._track_updates().now

    def probe_if_stopped(self) -> None:
        """Take the last probe of a run that was stopped between two regular probes."""
        driver = self._simulation.driver
        if driver.clock.is_stopped and self._probed_at != driver.now:
            self._probe()
        self.observer.flush_probes()
        self._hooks.end()

    def _probe(self) -> None:
        simulation = self._simulation
        driver = simulation.driver
        self._probed_at = driver.now
        self._hooks.measure()
        if driver.clock.is_stopped or driver.now == simulation.scenario.duration:
            self._hooks.end()
        snapshot = self._track_updates(live_counts(driver))
        _flush_queries_and_events(simulation, self.observer)
        self.observer.probe(snapshot, driver.true_values(), _total_traffic(simulation))
        self.tables.add("custom_sample", driver.measures.take_rows(driver.now))
        for listener in self.listeners:
            listener(driver.now)

    def _spot_check_at_random(self) -> Generator[simpy.Event, Any]:
        driver = self._simulation.driver
        for moment in draw_spot_checks(self._simulation.scenario):
            yield driver.clock.timeout(moment - driver.now)
            dispatch_events(self._simulation)  # the observer must know which nodes have restarted
            self.observer.spot_check(take_snapshot(self._simulation), driver.true_values())

    def detach(self) -> None:
        """Store and show nothing from now on. This is for a fork of the run."""
        self.tables = self.observer.writer = Tables()
        self.listeners.clear()
        for callback in self.on_detach:
            callback()

    def close(self) -> None:
        """Write the probes that wait for their batch to fill."""
        self.observer.flush_probes()

    def finish(self) -> Summary:
        """Write the last rows, and return the summary of the run up to its current time."""
        simulation = self._simulation
        self.probe_if_stopped()
        self.positions = write_ending(simulation, self.observer)
        self.tables.add("custom_distribution", simulation.driver.measures.distribution_rows())
        spikes = summarise_spikes(simulation.plan, self.spikes.list_results())
        watched = self._finish_watching()
        return summarise_run(simulation, self.observer) | spikes | watched

    def _finish_watching(self) -> dict[str, Any]:
        """Store the tree, and return the summary's entries on it, firewalls and the start."""
        self._tree.look()
        self._firewalls.look()
        self._tree.history.write(self.tables)
        return {
            "tree": self._tree.summarise(),
            "imagined_firewalls": self._firewalls.summarise(),
            "slow_start": self._start.summarise(self.observer.converged_at),
        }

    def _on_period(self) -> None:
        """Note what changes with the rounds, so that `measure.every` does not affect it."""
        driver = self._simulation.driver
        self._tree.look()
        self._firewalls.look()
        self._start.look()
        self.observer.windows.record_bytes_sent(driver.now, sum(driver.traffic.bytes_sent))

    def _track_updates(self, believed_alive: Integers | None = None) -> ClusterSnapshot:
        """Pass a new cluster snapshot to the observer for update tracking, and return the snapshot.

        The observer also receives the deliveries and the samples since the previous snapshot.
        """
        snapshot = take_snapshot(self._simulation, believed_alive)
        self.observer.track_updates(snapshot, self._arrivals.take(snapshot), self._samples)
        if self._simulation.plan.spikes:
            self._spike_arrivals.flush()
            self.spikes.add(snapshot, self._spike_arrivals.take(), self._samples)
            self._spike_arrivals.follow(sorted(self.spikes.origins))
        self._samples.clear()
        return snapshot

    def _await_joins(self, start: int) -> Generator[simpy.Event, Any]:
        """Poll the nodes that join at `start`, to time them more exactly than the probes do."""
        driver, joins = self._simulation.driver, self.observer.joins
        yield driver.clock.timeout(start)
        while joins.is_pending(start):
            yield driver.clock.timeout(
                max(MIN_JOIN_POLL_NS, (driver.now - start) // JOIN_RESOLUTION)
            )
            joins.observe(driver.now, driver.versions, driver.awake_mask(), np.array(driver.slots))

    def _await_convergence(self) -> Generator[simpy.Event, Any]:
        """Poll until all nodes know each other, so that the observer records the convergence time.

        The polling interval is 1 ms or 0.1% of the elapsed time, whichever is longer. A snapshot is
        expensive, so this watches one node that has not converged, and takes the next snapshot only
        when that node knows all others.

        Until then, this also records the coverage, which can change a lot between two probes.
        """
        driver = self._simulation.driver
        unknown = 0  # a node that the watched node did not know at the last poll
        coverage_due = 0
        while self.observer.converged_at is None:
            yield driver.clock.timeout(max(MILLISECOND, driver.now // 1000))
            if driver.now >= coverage_due:
                self.observer.record_coverage(driver.now, _estimate_coverage(driver))
                coverage_due = driver.now + driver.now // COVERAGE_RESOLUTION
            watched = driver.slots[self.observer.unconverged_node]
            if driver.is_awake(unknown) and not driver.versions[watched, driver.slots[unknown]]:
                continue
            versions = driver.versions[watched, np.array(driver.slots)]
            still_unknown = np.flatnonzero(driver.awake_mask() & (versions == 0))
            if len(still_unknown):
                unknown = int(still_unknown[-1])
            else:
                self._track_updates()


def _estimate_coverage(driver: Driver) -> float:
    """Return the share of pairs of live nodes that know each other, from a sample of observers."""
    live = np.array(driver.slots)[driver.awake_mask()]
    if len(live) < 2:
        return 0.0
    observers = live[:: math.ceil(len(live) / MAX_COVERAGE_OBSERVERS)]
    is_live = np.bincount(live, minlength=driver.versions.shape[1]) > 0
    known = np.count_nonzero((driver.versions[observers] > 0) & is_live)
    known -= np.count_nonzero(driver.versions[observers, observers])
    return float(known / (len(observers) * (len(live) - 1)))


def write_ending(simulation: ReplicaSimulation, observer: Observer) -> list[tuple[float, float]]:
    """Store the tables that are complete only at the end of a run. Return the nodes' positions."""
    _flush_queries_and_events(simulation, observer)
    driver, graph = simulation.driver, simulation.plan.graph
    positions = topology.layout(graph, simulation.scenario.seed)
    samples = [
        [(published, filtered) for published, filtered in node]
        for node in driver.sample_counts().tolist()
    ]
    faults = simulation.dispatcher.fault_rows()
    observer.write_final_tables(driver.generations.names, positions, graph.edges(), samples, faults)
    return positions


def collect_run_facts(scenario: Scenario, **counted: Any) -> RunFacts:
    """Return the `RunFacts` for a run's summary: scenario settings plus the totals in `counted`."""
    return RunFacts(
        scenario=scenario.name,
        seed=scenario.seed,
        nodes=scenario.nodes,
        strategy=scenario.gossip.strategy,
        period=scenario.gossip.period,
        detects=scenario.detection.detector != "none",
        alarm_within=scenario.measure.alarm_within,
        deadline=scenario.measure.deadline,
        start=scenario.start,
        names=scenario.node_names(),
        **counted,
    )


def line_bandwidths(scenario: Scenario, plan: ClusterPlan) -> list[Bandwidth]:
    """Return each node's uplink and downlink bandwidth.

    The list is empty if messages are routed over the topology graph (an underlay), because the
    bandwidths then belong to the graph's edges.
    """
    if scenario.topology.role == "underlay":
        return []
    bandwidths = []
    for node in range(scenario.nodes):
        uplink = plan.network.lines.get(node, plan.network.default)
        downlink = plan.network.lines.get(~node, plan.network.default)
        bandwidths.append(Bandwidth(uplink.bandwidth, downlink.bandwidth))
    return bandwidths


def _other_lines(simulation: ReplicaSimulation) -> dict[int, Line]:
    """Return the lines that `line_bandwidths` misses: edges, links, and lines that faults slow."""
    links, plan = simulation.driver.links, simulation.plan
    planned = {}
    for node, (upload, download) in enumerate(line_bandwidths(simulation.scenario, plan)):
        planned[node], planned[~node] = upload, download
    used = links.busy_times(simulation.driver.now)
    lines = {number: Line(*links.describe_line(number, plan.names)) for number in used}
    return {key: line for key, line in lines.items() if line.bits_per_second != planned.get(key)}


def narrowest_line(plan: ClusterPlan) -> Line | None:
    """Return the line with the lowest bandwidth, or None if no line has less than the default."""
    names = plan.names
    lines = [
        (model.bandwidth, f"from {names[source]} to {names[target]}")
        for (source, target), model in plan.network.overrides.items()
    ]
    for line, model in plan.network.lines.items():
        where = f"the uplink of {names[line]}" if line >= 0 else f"the downlink of {names[~line]}"
        lines.append((model.bandwidth, where))
    usual = plan.network.default.bandwidth or math.inf
    narrower = [Line(speed, where) for speed, where in lines if speed and speed < usual]
    return min(narrower, default=None)


def summarise_run(simulation: ReplicaSimulation, observer: Observer) -> Summary:
    """Return the summary of a simulation up to its current time."""
    driver = simulation.driver
    traffic = driver.traffic
    accounts = [driver.nodes[i].account for i, budget in enumerate(traffic.budgets) if budget]
    facts = collect_run_facts(
        simulation.scenario,
        now=driver.now,
        traffic=_total_traffic(simulation),
        trace_hash=traffic.trace_hash(),
        lost=driver.links.lost,
        faults=simulation.dispatcher.count_faults(),
        events=driver.clock.events,
        budgets=traffic.budgets,
        saving_times=[each.saving_since for each in accounts if each.saving_since is not None],
        bandwidths=line_bandwidths(simulation.scenario, simulation.plan),
        lines=_other_lines(simulation),
        narrowest_line=narrowest_line(simulation.plan),
        overhead=simulation.plan.overhead,
    )
    actions = simulation.dispatcher.applied
    return summarise(observer, facts) | {
        **summarise_faults(simulation.scenario, simulation.plan, actions, observer, driver.now),
        **simulation.plan.workload_summary,
        "spreads_metrics": _spreads_metrics(simulation),
        "churn": simulation.plan.timeline.departures.summarise(driver.now),
        "custom_measures": driver.measures.summary(),
    }


def _spreads_metrics(simulation: ReplicaSimulation) -> bool:
    """Return false for a custom `Protocol` that sent only messages of its own."""
    driver = simulation.driver
    if driver.updates_delivered() or simulation.scenario.detection.detector != "none":
        return True
    return simulation.queries is not None or any(
        not isinstance(node.protocol, Protocol) or Protocol.has_used_replica(node.protocol)
        for node in driver.members
    )


def take_snapshot(
    simulation: ReplicaSimulation, believed_alive: Integers | None = None
) -> ClusterSnapshot:
    """Return a snapshot of which version each node currently has of every node's data."""
    driver = simulation.driver
    log = driver.publications
    publications = Publications(log.newest.copy(), log.times, log.last_change, log.levels)
    awake = driver.awake_mask()
    if not driver.generations.has_restarts:
        return ClusterSnapshot(
            driver.now, driver.versions, publications, awake, None, believed_alive
        )
    slots = np.array(driver.slots)
    versions = driver.versions[np.ix_(slots, slots)]
    return ClusterSnapshot(
        driver.now, versions, publications.select(slots), awake, slots, believed_alive, publications
    )


def live_counts(driver: Driver) -> NDArray[np.int64] | None:
    """Return how many nodes each node considers alive, including itself; None without detection."""
    counts = [
        node.detection.membership.live_count for node in driver.nodes if node.detection is not None
    ]
    return np.array(counts) if counts else None


def dispatch_events(simulation: ReplicaSimulation) -> None:
    """Dispatch the faults and membership events up to the current time."""
    driver = simulation.driver

    def observers_of(slot: int) -> list[int]:
        observers: list[int] = np.flatnonzero(driver.versions[:, slot]).tolist()
        return observers

    simulation.dispatcher.dispatch_until(driver.now, driver.take_membership_events(), observers_of)


def _flush_queries_and_events(simulation: ReplicaSimulation, observer: Observer) -> None:
    if simulation.queries is not None:
        observer.record_queries(simulation.queries.take_finished())
    dispatch_events(simulation)


def _repeat(
    simulation: ReplicaSimulation, interval: int, callback: Callable[[], None]
) -> Generator[simpy.Event, Any]:
    """Call `callback` after every `interval` ns, and at the end of the run."""
    driver = simulation.driver
    end = simulation.scenario.duration
    while driver.now < end:
        yield driver.clock.timeout(min(interval, end - driver.now))
        callback()


def _total_traffic(simulation: ReplicaSimulation) -> Traffic:
    """Return the traffic and sample counts since the start of the run."""
    driver = simulation.driver
    by_node = driver.sample_counts()
    totals = by_node.sum(axis=0).tolist()
    samples = {
        metric.name: (published, filtered)
        for metric, (published, filtered) in zip(simulation.plan.metrics, totals, strict=True)
    }
    # Count only the bytes that have left each node's uplink.
    bytes_sent = [
        sent - driver.links.unsent_bytes(node, driver.now)
        for node, sent in enumerate(driver.traffic.bytes_sent)
    ]
    return Traffic(
        bytes_sent,
        driver.traffic.datagrams_sent,
        driver.traffic.bytes_received,
        driver.traffic.messages_sent,
        sum(driver.publications.newest.tolist()),
        driver.updates_delivered(),
        samples,
        sum(driver.links.lost.values()),
        driver.links.lost["queue"],
        driver.links.busy_times(driver.now),
        by_node.astype(np.int32) if simulation.plan.groups else 0,
        frames=driver.traffic.frames,
        unread=driver.links.lost.get("down", 0),
        by_purpose=driver.transport.count_by_purpose(),
    )
