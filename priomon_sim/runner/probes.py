"""Shows a running world to the observer: looks at fixed intervals, what arrives between them, and
what is told at the end.

Probes keep out of step with rounds, because news are under way at the same moments of each second.
In 30 s of quick.yaml, the lag p99 was 0 s with a probe a second, 0.22 s with twenty a second, and
0.56 s with the default of 900 ms, whose few probes weigh more each. At random times, runs and their
live twins could not be compared probe by probe.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import replace
from typing import Any

import numpy as np
import simpy
from numpy.typing import NDArray

from priomon_results.measure.bottleneck import Bandwidth
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.staleness import Publications
from priomon_results.measure.summary import RunFacts, Summary, summarise
from priomon_results.measure.warmup import Traffic, Windows
from priomon_results.store import RunWriter
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.traffic import DeliveryLog
from priomon_sim.faults.actions import Action, PauseNode, ResumeNode, StartNode, StopNode
from priomon_sim.network import topology
from priomon_sim.runner.build import ClusterPlan, Simulation
from priomon_sim.scenario.document import Scenario

MILLISECOND = 1_000_000  # ns


class Prober:
    """Shows a world to an `observer` while time moves. `progress` is called at each probe."""

    def __init__(self, world: Simulation, writer: RunWriter, progress: Callable[[], None]) -> None:
        driver, settings = world.driver, world.scenario.measure
        actions = world.plan.timeline.actions
        stretches = Windows(
            len(world.plan.metrics), settings.after, actions[0][0] if actions else None
        )
        verdicts = world.dispatcher.verdicts
        self.observer = Observer(
            writer,
            world.plan.metrics,
            world.scenario.nodes,
            settings.spread_origins,
            verdicts,
            stretches,
        )
        self._world = world
        self._writer = writer
        self._progress = progress
        self._origins = np.array(self.observer.dissemination.origins)
        self._tracks = [
            driver.generations.slots[origin][0] for origin in self.observer.dissemination.origins
        ]
        self._held: NDArray[np.int32] = np.zeros(
            (world.scenario.nodes, len(self._tracks)), np.int32
        )
        self._heard: list[NDArray[np.int64]] = []
        self._log = DeliveryLog(self._tracks, self._held, self._hear)
        self._follow(take_snapshot(world))
        driver.delivery_logs.append(self._log)
        for when, action in actions:
            # After them, others are to hold an update.
            if isinstance(action, StopNode | StartNode | PauseNode | ResumeNode):
                driver.clock.call_at(when, lambda _: self._follow(take_snapshot(world)))
        driver.clock.process(_repeat(world, settings.every, self._probe))
        driver.clock.process(_repeat(world, world.plan.gossip.period, self._count))
        driver.clock.process(self._await_convergence())

    def note_fault(self, action: Action) -> None:
        """Take account of an action that a process has just carried out."""
        self.observer.windows.note_fault(self._world.driver.now)
        if isinstance(action, StopNode | StartNode):
            self._follow(take_snapshot(self._world))

    def _probe(self) -> None:
        world, seen = self._world, take_snapshot(self._world)
        self._follow(seen)
        _tell(world, self.observer)
        # It takes the trace in, which would else grow with every delivery.
        world.driver.traffic.trace_hash()
        self.observer.probe(
            replace(seen, believed_alive=live_counts(world.driver)),
            world.driver.true_values(),
            _traffic(world),
        )
        self._writer.add("custom_sample", world.driver.measures.take_rows(world.driver.now))
        self._progress()

    def _count(self) -> None:
        driver = self._world.driver
        self.observer.windows.record_bytes_sent(driver.now, sum(driver.traffic.bytes_sent))

    def _hear(self, rows: NDArray[np.int64]) -> None:
        self._heard.append(
            np.column_stack((rows[:, :2], self._origins[rows[:, 4]], rows[:, 5], rows[:, 3]))
        )

    def _follow(self, seen: ClusterSnapshot) -> None:
        """Let the observer know which updates have arrived where since the last time."""
        self._log.flush()
        self.observer.track_updates(seen, np.concatenate(self._heard))
        self._heard.clear()
        # A new life has forgotten all.
        self._held[:] = self._world.driver.versions[np.ix_(self._world.driver.slots, self._tracks)]

    def _await_convergence(self) -> Generator[simpy.Event, Any, None]:
        """Look often until all nodes know each other: every millisecond at first, and later at a
        thousandth of the time.
        """
        driver, missing = self._world.driver, 0  # a node that one of the others lacked
        while self.observer.converged_at is None:
            yield driver.clock.timeout(max(MILLISECOND, driver.now // 1000))
            unaware = driver.slots[self.observer.unconverged_node]
            if driver.is_awake(missing) and not driver.versions[unaware, driver.slots[missing]]:
                continue
            slots = np.array(driver.slots)
            lacking = np.flatnonzero(driver.awake_mask() & (driver.versions[unaware, slots] == 0))
            if len(lacking):
                missing = int(lacking[-1])
            else:
                self._follow(take_snapshot(self._world))


def write_ending(world: Simulation, observer: Observer) -> list[tuple[float, float]]:
    """Let the observer store what is known only at the end; returns the nodes' places in pictures."""
    _tell(world, observer)
    places = topology.layout(world.plan.graph, world.scenario.seed)
    samples = [
        [(published, filtered) for published, filtered in node]
        for node in world.driver.sample_counts().tolist()
    ]
    observer.write_final_tables(
        world.driver.generations.names,
        places,
        world.plan.graph.edges(),
        samples,
        world.dispatcher.fault_rows(),
    )
    return places


def make_ending(scenario: Scenario, **counted: Any) -> RunFacts:
    """What a summary of a run needs beside its observer: what was run, and what its driver
    `counted`.
    """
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
    """Return the speed of each node's line.

    In an underlay, bandwidths belong to the cables instead, and the list is empty.
    """
    if scenario.topology.role == "underlay":
        return []
    nodes = range(scenario.nodes)
    return [
        Bandwidth(
            plan.lines.get(node, plan.link).bandwidth, plan.lines.get(~node, plan.link).bandwidth
        )
        for node in nodes
    ]


def summarise_run(world: Simulation, observer: Observer) -> Summary:
    """What a simulated run came to so far."""
    driver = world.driver
    counted = {
        "lost": driver.links.lost,
        "faults": len(world.dispatcher.fault_rows()),
        "events": driver.clock.events,
    }
    budgets, spent, share = (
        driver.traffic.budgets,
        driver.traffic.budget_spent,
        driver.traffic.budget_allowance,
    )
    counted["budget_used"] = [
        100 * spent(i) / share(i, driver.now)
        for i, budget in enumerate(budgets)
        if budget and driver.now
    ]
    counted["bandwidths"] = line_bandwidths(world.scenario, world.plan)
    about = make_ending(
        world.scenario,
        now=driver.now,
        traffic=_traffic(world),
        trace_hash=driver.traffic.trace_hash(),
        **counted,
    )
    return summarise(observer, about) | {"custom_measures": driver.measures.summary()}


def _repeat(
    world: Simulation, interval: int, act: Callable[[], None]
) -> Generator[simpy.Event, Any, None]:
    """Act after every interval, and at the end of the run."""
    clock, end = world.driver.clock, world.scenario.duration
    while world.driver.now < end:
        yield clock.timeout(min(interval, end - world.driver.now))
        act()


def take_snapshot(world: Simulation) -> ClusterSnapshot:
    """What all nodes know now."""
    driver, ledger = world.driver, world.driver.publications
    publications = Publications(
        ledger.newest.copy(), ledger.times, ledger.last_change, ledger.levels
    )
    if not driver.generations.has_restarts:
        return ClusterSnapshot(driver.now, driver.versions, publications, driver.awake_mask())
    slots = np.array(driver.slots)
    return ClusterSnapshot(
        driver.now,
        driver.versions[np.ix_(slots, slots)],
        publications.select(slots),
        driver.awake_mask(),
        slots,
    )


def live_counts(driver: Driver) -> NDArray[np.int64] | None:
    """How many nodes each node considers alive, including itself; None without failure detection."""
    live = [
        node.detection.membership.live_count for node in driver.nodes if node.detection is not None
    ]
    return np.array(live) if live else None


def _tell(world: Simulation, observer: Observer) -> None:
    if world.queries is not None:
        observer.record_queries(world.queries.take_finished())
    dispatch_events(world)


def dispatch_events(world: Simulation) -> None:
    """Let the run's story go on up to now."""
    driver = world.driver
    world.dispatcher.dispatch_until(
        driver.now,
        driver.take_membership_events(),
        lambda life: np.flatnonzero(driver.versions[:, life]).tolist(),
    )


def _traffic(world: Simulation) -> Traffic:
    driver = world.driver
    totals = driver.sample_counts().sum(axis=0).tolist()
    samples = {
        metric.name: (published, filtered)
        for metric, (published, filtered) in zip(world.plan.metrics, totals, strict=True)
    }
    now, unsent = driver.now, driver.links.unsent_bytes
    left = [sent - unsent(node, now) for node, sent in enumerate(driver.traffic.bytes_sent)]
    return Traffic(
        left,
        driver.traffic.datagrams_sent,
        driver.traffic.bytes_received,
        driver.traffic.messages_sent,
        int(driver.publications.newest.sum()),
        driver.updates_delivered(),
        samples,
        sum(driver.links.lost.values()),
        driver.links.lost["queue"],
    )
