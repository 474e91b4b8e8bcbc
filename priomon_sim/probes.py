"""Shows a running world to the observer: looks at fixed intervals, what arrives between them, and what is told at the end.

Probes keep out of step with rounds, because news are under way at the same moments of each second. In 30 s of quick.yaml, the lag p99 was 0
s with a probe a second, 0.22 s with twenty a second, and 0.56 s with the default of 900 ms, whose few probes weigh more each. At random
times, runs and their live twins could not be compared probe by probe.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import replace
from typing import Any

import numpy as np
import simpy
from numpy.typing import NDArray

from priomon_results.bottleneck import Bandwidth
from priomon_results.observer import Look, Observer
from priomon_results.pairs import Publications
from priomon_results.steady import Stretches, Traffic
from priomon_results.store import RunWriter
from priomon_results.summary import Ending, Summary, summarise
from priomon_sim import topology
from priomon_sim.driver import Driver
from priomon_sim.faults.actions import Action, Freezes, Starts, Stops, Thaws
from priomon_sim.scenario.document import Scenario
from priomon_sim.traffic import Deliveries
from priomon_sim.world import Blueprint, World

MILLISECOND = 1_000_000  # ns


class Watch:
    """Shows a world to an `observer` while time moves. `progress` is called at each probe."""

    def __init__(self, world: World, writer: RunWriter, progress: Callable[[], None]) -> None:
        driver, settings = world.driver, world.scenario.measure
        actions = world.plan.timeline.actions
        stretches = Stretches(len(world.plan.metrics), settings.after, actions[0][0] if actions else None)
        verdicts = world.chronicle.verdicts
        self.observer = Observer(writer, world.plan.metrics, world.scenario.nodes, settings.spread_origins, verdicts, stretches)
        self._world = world
        self._writer = writer
        self._progress = progress
        self._origins = np.array(self.observer.spread.origins)
        self._tracks = [driver.lives.slots[origin][0] for origin in self.observer.spread.origins]
        self._held: NDArray[np.int32] = np.zeros((world.scenario.nodes, len(self._tracks)), np.int32)
        self._heard: list[NDArray[np.int64]] = []
        self._log = Deliveries(self._tracks, self._held, self._hear)
        self._follow(look(world))
        driver.logs.append(self._log)
        for when, action in actions:
            if isinstance(action, Stops | Starts | Freezes | Thaws):  # after them, others are to hold an update
                driver.clock.call_at(when, lambda _: self._follow(look(world)))
        driver.clock.process(_repeat(world, settings.every, self._probe))
        driver.clock.process(_repeat(world, world.plan.gossip.period, self._count))
        driver.clock.process(self._await_convergence())

    def note_fault(self, action: Action) -> None:
        """Take account of an action that a process has just carried out."""
        self.observer.stretches.disturb(self._world.driver.now)
        if isinstance(action, Stops | Starts):
            self._follow(look(self._world))

    def _probe(self) -> None:
        world, seen = self._world, look(self._world)
        self._follow(seen)
        _tell(world, self.observer)
        world.driver.traffic.hash()  # it takes the trace in, which would else grow with every delivery
        self.observer.probe(replace(seen, believed=believed(world.driver)), world.driver.truth(), _traffic(world))
        self._writer.add("custom_sample", world.driver.measures.take_rows(world.driver.now))
        self._progress()

    def _count(self) -> None:
        driver = self._world.driver
        self.observer.stretches.count(driver.now, sum(driver.traffic.bytes_sent))

    def _hear(self, rows: NDArray[np.int64]) -> None:
        self._heard.append(np.column_stack((rows[:, :2], self._origins[rows[:, 4]], rows[:, 5], rows[:, 3])))

    def _follow(self, seen: Look) -> None:
        """Let the observer know which updates have arrived where since the last time."""
        self._log.empty()
        self.observer.follow(seen, np.concatenate(self._heard))
        self._heard.clear()
        self._held[:] = self._world.driver.versions[np.ix_(self._world.driver.slots, self._tracks)]  # a new life has forgotten all

    def _await_convergence(self) -> Generator[simpy.Event, Any, None]:
        """Look often until all nodes know each other: every millisecond at first, and later at a thousandth of the time."""
        driver, missing = self._world.driver, 0  # a node that one of the others lacked
        while self.observer.converged_at is None:
            yield driver.clock.timeout(max(MILLISECOND, driver.now // 1000))
            unaware = driver.slots[self.observer.unaware]
            if driver.is_awake(missing) and not driver.versions[unaware, driver.slots[missing]]:
                continue
            slots = np.array(driver.slots)
            lacking = np.flatnonzero(driver.awake() & (driver.versions[unaware, slots] == 0))
            if len(lacking):
                missing = int(lacking[-1])
            else:
                self._follow(look(self._world))


def write_ending(world: World, observer: Observer) -> list[tuple[float, float]]:
    """Let the observer store what is known only at the end; returns the nodes' places in pictures."""
    _tell(world, observer)
    places = topology.layout(world.plan.graph, world.scenario.seed)
    samples = [[(published, filtered) for published, filtered in node] for node in world.driver.sampled().tolist()]
    observer.write_ending(world.driver.lives.names, places, world.plan.graph.edges(), samples, world.chronicle.faults())
    return places


def ending(scenario: Scenario, **counted: Any) -> Ending:
    """What a summary of a run needs beside its observer: what was run, and what its driver `counted`."""
    return Ending(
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


def bandwidths(scenario: Scenario, plan: Blueprint) -> list[Bandwidth]:
    """Return the speed of each node's line. In an underlay, bandwidths belong to the cables instead, and the list is empty."""
    if scenario.topology.role == "underlay":
        return []
    nodes = range(scenario.nodes)
    return [Bandwidth(plan.lines.get(node, plan.link).bandwidth, plan.lines.get(~node, plan.link).bandwidth) for node in nodes]


def summary(world: World, observer: Observer) -> Summary:
    """What a simulated run came to so far."""
    driver = world.driver
    counted = {"lost": driver.links.lost, "faults": len(world.chronicle.faults()), "events": driver.clock.events}
    budgets, spent, share = driver.traffic.budgets, driver.traffic.spent, driver.traffic.share
    counted["budget_used"] = [100 * spent(i) / share(i, driver.now) for i, budget in enumerate(budgets) if budget and driver.now]
    counted["bandwidths"] = bandwidths(world.scenario, world.plan)
    about = ending(world.scenario, now=driver.now, traffic=_traffic(world), trace_hash=driver.traffic.hash(), **counted)
    return summarise(observer, about) | {"custom_measures": driver.measures.summary()}


def _repeat(world: World, interval: int, act: Callable[[], None]) -> Generator[simpy.Event, Any, None]:
    """Act after every interval, and at the end of the run."""
    clock, end = world.driver.clock, world.scenario.duration
    while world.driver.now < end:
        yield clock.timeout(min(interval, end - world.driver.now))
        act()


def look(world: World) -> Look:
    """What all nodes know now."""
    driver, ledger = world.driver, world.driver.ledger
    publications = Publications(ledger.newest.copy(), ledger.times, ledger.last_change, ledger.levels)
    if not driver.lives.several:
        return Look(driver.now, driver.versions, publications, driver.awake())
    slots = np.array(driver.slots)
    return Look(driver.now, driver.versions[np.ix_(slots, slots)], publications.of(slots), driver.awake(), slots)


def believed(driver: Driver) -> NDArray[np.int64] | None:
    """How many nodes each node considers alive, including itself; None without failure detection."""
    live = [node.watch.membership.live for node in driver.nodes if node.watch is not None]
    return np.array(live) if live else None


def _tell(world: World, observer: Observer) -> None:
    if world.queries is not None:
        observer.read(world.queries.take())
    tell(world)


def tell(world: World) -> None:
    """Let the run's story go on up to now."""
    driver = world.driver
    world.chronicle.tell(driver.now, driver.noticed(), lambda life: np.flatnonzero(driver.versions[:, life]).tolist())


def _traffic(world: World) -> Traffic:
    driver = world.driver
    totals = driver.sampled().sum(axis=0).tolist()
    samples = {metric.name: (published, filtered) for metric, (published, filtered) in zip(world.plan.metrics, totals, strict=True)}
    now, unsent = driver.now, driver.links.unsent
    left = [sent - unsent(node, now) for node, sent in enumerate(driver.traffic.bytes_sent)]
    return Traffic(
        left,
        driver.traffic.datagrams_sent,
        driver.traffic.bytes_received,
        driver.traffic.messages_sent,
        int(driver.ledger.newest.sum()),
        driver.delivered(),
        samples,
        sum(driver.links.lost.values()),
        driver.links.lost["queue"],
    )
