"""Measures a simulation without replicas. It stores totals over all nodes, and no row per node."""

from collections.abc import Callable, Generator, Mapping
from itertools import chain
from typing import Any, Protocol

import numpy as np
import simpy
from numpy.typing import NDArray

from priomon_results.measure.purposes import PurposeCounts, PurposeLog
from priomon_results.measure.summary import Summary, summarise_traffic
from priomon_results.store import Tables
from priomon_sim.engine.array_driver import ArrayDriver
from priomon_sim.engine.measuring import MeasureHooks
from priomon_sim.faults.actions import Action, StartNode, StopNode, TimedAction
from priomon_sim.faults.intervals import distinct_faults
from priomon_sim.runner.building.events import FaultRow, fault_rows
from priomon_sim.runner.building.lean import LeanSimulation
from priomon_sim.runner.interfaces import Prober
from priomon_sim.runner.probing.fault_summary import group_faults
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.faults import Fault


class MeasuredCluster(Protocol):
    """Nodes that run outside the simulation, on real sockets. The members are as in the drivers."""

    @property
    def datagrams_sent(self) -> int: ...
    @property
    def lost(self) -> Mapping[str, int]: ...
    def count_bytes(self) -> list[int]: ...
    def count_by_purpose(self) -> PurposeCounts: ...
    def measure(self) -> None: ...
    def end(self) -> None: ...


def probe_regularly(
    scenario: Scenario, clock: simpy.Environment, probe: Callable[[int], None]
) -> Generator[simpy.Event, Any]:
    """Call `probe(now)` once per `measure.every`, and at the end. This is a SimPy process."""
    while clock.now < scenario.duration:
        yield clock.timeout(min(scenario.measure.every, scenario.duration - clock.now))
        yield clock.timeout(0)  # let the other events of this instant go first
        probe(int(clock.now))


class LeanProber(Prober):
    """Schedules the periodic measurements (probes) of a run without replicas."""

    def __init__(
        self, simulation: LeanSimulation, tables: Tables, remote: MeasuredCluster | None = None
    ) -> None:
        super().__init__(tables)
        self._simulation = simulation
        self._injected: list[TimedAction] = []
        self._probed_at: int | None = None
        self._purposes = PurposeLog()
        driver, gossip = simulation.driver, simulation.scenario.gossip
        self._traffic = remote or driver
        self._hooks = remote or (
            driver
            if isinstance(driver, ArrayDriver)
            else MeasureHooks(driver, gossip.load_class(), gossip.settings())
        )
        driver.measures.start(lambda: driver.clock.now, simulation.scenario.measure.custom_after)
        driver.clock.process(probe_regularly(simulation.scenario, driver.clock, self._probe))

    def note_fault(self, action: Action) -> None:
        """Log an action that a SimPy process has just applied."""
        self._injected.append((int(self._simulation.driver.clock.now), action))

    def _probe(self, now: int) -> None:
        driver = self._simulation.driver
        self._probed_at = now
        self._hooks.measure()
        if driver.clock.is_stopped or now == self._simulation.scenario.duration:
            self._end_hooks()
        nodes = self._traffic
        sent = nodes.bytes_sent if isinstance(nodes, ArrayDriver) else sum(nodes.count_bytes())
        traffic = sent, nodes.datagrams_sent, nodes.datagrams_sent
        # There is no coverage, lag or age, and no updates are published or delivered.
        row = now / 1e9, None, driver.count_awake(), *traffic, 0, 0, *[None] * 5
        self.tables.add("sample", [row])
        self._purposes.add(now, nodes.count_by_purpose())
        self.tables.add("custom_sample", driver.measures.take_rows(now))
        for listener in self.listeners:
            listener(now)

    def _end_hooks(self) -> None:
        if not isinstance(self._hooks, ArrayDriver):
            self._hooks.end()

    def finish(self) -> Summary:
        """Store the faults, and return the summary of the run up to its current time."""
        scenario, driver = self._simulation.scenario, self._simulation.driver
        now = int(driver.clock.now)
        if driver.clock.is_stopped and self._probed_at != now:
            self._probe(now)
        self._end_hooks()
        self.tables.add("fault", self._fault_rows(now))
        self.tables.add("purpose_sample", self._purposes.rows())
        self.tables.add("custom_distribution", driver.measures.distribution_rows())
        planned = sum(fault.at <= now for fault in scenario.faults)
        summary = summarise_traffic(
            seconds=now / 1e9,
            uptimes=self._uptimes(now),
            bytes_sent=np.asarray(self._traffic.count_bytes()),
            by_purpose=self._traffic.count_by_purpose(),
            datagrams=self._traffic.datagrams_sent,
            lost=self._traffic.lost,
        )
        return {
            "scenario": scenario.name,
            "seed": scenario.seed,
            "nodes": scenario.nodes,
            "strategy": scenario.gossip.strategy,
            "trace_hash": driver.trace_hash(),
            "events": driver.events,
            **summary,
            "step_seconds": driver.step / 1e9 if isinstance(driver, ArrayDriver) else None,
            "faults": planned + len(distinct_faults(self._injected)),
            "fault_groups": self._group_faults(now),
            "churn": self._simulation.plan.timeline.departures.summarise(now),
            "custom_measures": driver.measures.summary(),
            **self._simulation.samples.summary,
        }

    def _group_faults(self, now: int) -> list[dict[str, Any]]:
        """Return the summary's `fault_groups`. They lack churn, whose actions are not stored."""
        plan = self._simulation.plan
        planned = [each for each in plan.timeline.actions if each[0] <= now]
        actions = sorted([*planned, *self._injected], key=lambda each: each[0])
        return group_faults(distinct_faults(actions), plan.names)

    def _uptimes(self, now: int) -> NDArray[np.float64]:
        """Return the seconds for which each node has been running: its ends minus its starts."""
        simulation = self._simulation
        uptimes = simulation.churn.stops_minus_starts.copy()
        np.add(uptimes, now, out=uptimes, where=np.asarray(simulation.driver.running, np.bool_))
        for when, action in chain(simulation.plan.timeline.actions, self._injected):
            if when <= now and isinstance(action, StopNode | StartNode):
                uptimes[action.node] += when if isinstance(action, StopNode) else -when
        return uptimes / 1e9

    def _fault_rows(self, now: int) -> list[FaultRow]:
        """Return a row for each fault of the scenario, and for each that a process has injected."""
        rows = [
            (fault.at / 1e9, _end_of(fault, now), fault.kind, fault.subject)
            for fault in self._simulation.scenario.faults
            if fault.at <= now
        ]
        injected = [row[1:] for row in fault_rows(self._injected, self._simulation.plan.names)]
        in_order = sorted([*rows, *injected], key=lambda row: row[0])
        return [(number, *row) for number, row in enumerate(in_order)]


def _end_of(fault: Fault, now: int) -> float | None:
    """Return when a fault ended, in seconds, or None if it has not ended by `now` (ns)."""
    length = getattr(fault, "lasts", None) or getattr(fault, "back_after", None)
    return (fault.at + length) / 1e9 if length and fault.at + length < now else None
