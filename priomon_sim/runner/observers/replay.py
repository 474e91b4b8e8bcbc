"""Records a simulated run for the replay page and the plot of values, without affecting the run."""

import math
from bisect import bisect_right
from collections.abc import Generator, Iterable, Mapping, Sequence
from operator import itemgetter
from typing import Any, Literal

import numpy as np
import simpy
from numpy.typing import NDArray

from priomon_core.config import NEVER, SECOND
from priomon_results.measure.built_in import BYTES_KEY
from priomon_results.measure.intervals import (
    LOG_OBSERVER,
    LOG_TRACK,
)
from priomon_results.measure.staleness import Publications
from priomon_results.measure.summary import Summary
from priomon_results.recording import (
    Recorder,
    describe_groups,
    select_tracked_slots,
    snapshot_interval,
)
from priomon_results.store import Tables
from priomon_results.values.stages import FinishedRun, Stages
from priomon_results.values.tables import write_values
from priomon_sim.engine.generations import Generations
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.engine.traffic import DeliveryLog
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.faults.actions import (
    CutLinks,
    DegradeEdges,
    DegradeLinks,
    SkewClock,
    StartNode,
    TimedAction,
)
from priomon_sim.faults.intervals import fault_intervals
from priomon_sim.faults.spikes import Spike
from priomon_sim.host.provenance import code_version
from priomon_sim.runner.building.events import EventDispatcher
from priomon_sim.runner.building.replicas import ClusterPlan, ReplicaSimulation
from priomon_sim.runner.interfaces import Prober, RunObserver, Simulation
from priomon_sim.runner.observers.following import choose_followed, choose_peer
from priomon_sim.runner.probing import replicas as probes
from priomon_sim.scenario.document import Scenario

BUFFERED_ARRIVALS = 4096
MAX_CALM_SNAPSHOTS = 600
# After a fault starts or ends, no snapshot is left out for the longer of these times.
DETAIL_NS = 60 * SECOND
DETAIL_PERIODS = 4


def create_recorder(
    scenario: Scenario,
    plan: ClusterPlan,
    generations: Generations,
    dispatcher: EventDispatcher,
    logs_all: bool = False,
    peers: Mapping[int, int] | None = None,
) -> Recorder:
    """Create a run's recorder, and subscribe the recorder to membership changes.

    With `logs_all`, it logs the values of every node, so that those to store can be chosen later.
    `peers` replaces the choice of the followed nodes, and has the peer of each.
    """
    faults = replay_faults(plan.timeline.actions, scenario.duration, scenario.nodes)
    followed = [*peers] if peers else choose_followed(scenario, plan, faults, plan.spikes)
    logged = range(scenario.nodes) if logs_all else followed
    peers = peers or {node: choose_peer(node, scenario.nodes, faults) for node in logged}
    tracks = select_tracked_slots(generations.slots, followed)
    recorder = dispatcher.recorder = Recorder(plan.metrics, generations.node, tracks, peers)
    return recorder


def collect_values(
    recorder: Recorder,
    header: dict[str, Any],
    generations: Generations,
    log: PublicationLog,
    workload: TrueValues | None,
    spikes: Sequence[tuple[int, Spike]],
) -> FinishedRun:
    """Gather the values of a simulated or live run. `header` is from `replay_header`."""
    return FinishedRun(
        recorder.values,
        recorder.metrics,
        generations.slots,
        Publications(log.newest, log.times, log.last_change, log.levels),
        None if workload is None or workload.is_sampled else workload,
        header["faults"],
        [
            (
                node,
                each.metric,
                (each.start / 1e9, each.end / 1e9 if each.end < NEVER else math.inf),
            )
            for node, each in spikes
        ],
        header["duration"],
    )


class ReplayRecorder(RunObserver):
    """Stores the `recording` of a run with replicas. For `peers`, see `create_recorder`."""

    recording = b""

    def __init__(self, peers: Mapping[int, int] | None = None) -> None:
        self._peers = peers

    def start(self, simulation: Simulation, prober: Prober) -> None:
        if isinstance(simulation, ReplicaSimulation) and isinstance(prober, probes.ReplicaProber):
            self._feed = _Feed(simulation, self._peers)
            prober.on_detach.append(self._feed.stop)

    def finish(self, simulation: Simulation, prober: Prober, summary: Summary) -> None:
        if isinstance(prober, probes.ReplicaProber):
            self.recording = self._feed.finish(prober.positions, prober.tables, summary)
            prober.tables.keep(self.recording)
            del self._feed


class _Feed:
    """Feeds a simulation's samples, deliveries and periodic snapshots to a `Recorder`."""

    def __init__(self, simulation: ReplicaSimulation, peers: Mapping[int, int] | None) -> None:
        scenario, plan, driver = simulation.scenario, simulation.plan, simulation.driver
        recorder = create_recorder(
            scenario, plan, driver.generations, simulation.dispatcher, peers=peers
        )
        self.recorder = recorder
        self._simulation = simulation
        edges = {at for _, spike in plan.spikes for at in (spike.start, spike.end)}
        self._spike_edges = [(at, None) for at in sorted(edges)]  # like the timeline's actions
        self._peer_of_track = np.take(recorder.values.peer_of_slot, recorder.tracks)
        self._log = DeliveryLog(
            recorder.tracks.tolist(), recorder.versions, self._record_arrivals, BUFFERED_ARRIVALS
        )
        driver.delivery_logs.append(self._log)
        for node in recorder.values.peers:
            driver.on_reading[node] = recorder.values.record_reading
        driver.on_restart = self._record_versions
        interval = snapshot_interval(scenario.duration, scenario.nodes, len(plan.metrics))
        self._is_stopped = False
        driver.clock.process(self._take_snapshots(interval))

    def stop(self) -> None:
        """Record no more deliveries and snapshots."""
        self._simulation.driver.delivery_logs.remove(self._log)
        self._is_stopped = True

    def _record_arrivals(self, rows: NDArray[np.int64]) -> None:
        self.recorder.record_arrivals(rows)
        self._record_peers(rows)

    def _record_peers(self, rows: NDArray[np.int64]) -> None:
        """Pass on the arrivals of followed nodes' updates at their peers."""
        rows = rows[self._peer_of_track[rows[:, LOG_TRACK]] == rows[:, LOG_OBSERVER]]
        for at, observer, _, version, track, *_ in rows.tolist():
            slot = self.recorder.tracks.item(track)
            self.recorder.values.record_arrival(at, observer, slot, version)

    def _record_versions(self) -> None:
        """Pick up the changes that no message caused, such as a warm start or a restart."""
        driver = self._simulation.driver
        self._log.flush()
        versions = driver.versions[np.ix_(np.array(driver.slots), self.recorder.tracks)]
        self._record_peers(self.recorder.record_versions(driver.now, versions))

    def _take_snapshots(self, interval: int) -> Generator[simpy.Event, Any]:
        """Take a snapshot in every interval around faults, and fewer while a long run is calm."""
        driver = self._simulation.driver
        calm_interval = self._simulation.scenario.duration // MAX_CALM_SNAPSHOTS
        due = 0
        while not self._is_stopped:
            if driver.now >= due or self._is_eventful(driver.now + interval):
                self._record_versions()
                snapshot = probes.take_snapshot(self._simulation)
                self.recorder.record_snapshot(snapshot, driver.true_values())
                due = driver.now + calm_interval
            yield driver.clock.timeout(interval)

    def _is_eventful(self, until: int) -> bool:
        """Return whether the run, a fault or a spike starts or ends soon, or did so recently."""
        plan = self._simulation.plan
        since = self._simulation.driver.now - max(DETAIL_NS, DETAIL_PERIODS * plan.gossip.period)
        for events in (plan.timeline.actions, self._spike_edges):  # processes add actions
            count = bisect_right(events, until, key=itemgetter(0))
            if count and events[count - 1][0] >= since:
                return True
        return since <= 0

    def finish(
        self, positions: Sequence[tuple[float, float]], tables: Tables, summary: Summary
    ) -> bytes:
        """Return the recording for the layout `positions`, and store the followed nodes' values."""
        simulation = self._simulation
        scenario, plan, driver = simulation.scenario, simulation.plan, simulation.driver
        self._log.flush()
        names, code = driver.generations.names, code_version()
        header = replay_header(scenario, "sim", names, plan.timeline.actions, driver.now, code)
        header |= quote_results(summary, simulation.dispatcher, names)
        publications = publications_of(driver.publications, self.recorder.tracks)
        run = collect_values(
            self.recorder,
            header,
            driver.generations,
            driver.publications,
            driver.workload,
            plan.spikes,
        )
        followed = [Stages(run, node) for node in run.log.peers]
        write_values(tables, run, followed)
        edges = list(plan.graph.edges())
        return self.recorder.finish(header, publications, positions, edges, followed)


def publications_of(log: PublicationLog, slots: Iterable[int]) -> list[tuple[Any, Any]]:
    """Return the times and quantised values of the updates that some nodes published.

    `slots` are those nodes' indexes in `log`. The result is input for `Recorder.finish`.
    """
    publications = []
    for slot in slots:
        end = int(log.newest[slot]) + 1
        publications.append((log.times[slot, 1:end], log.levels[slot, 1:end]))
    return publications


def replay_header(
    scenario: Scenario,
    mode: Literal["sim", "live"],
    names: Sequence[str],
    actions: Sequence[TimedAction],
    now: int,
    code: str,
) -> dict[str, Any]:
    """Return the metadata of a replay that ends at the time `now` (ns)."""
    return {
        "name": scenario.name,
        "description": scenario.description,
        "nodes": scenario.nodes,
        "seed": scenario.seed,
        "strategy": scenario.gossip.strategy,
        "period": scenario.gossip.period / 1e9,
        "start": scenario.start,
        "mode": mode,
        "detects": scenario.detection.detector != "none",
        "code": code,
        "duration": now,
        "names": list(names),
        "groups": describe_groups(scenario.create_fleet()),
        "faults": replay_faults(actions, now, len(names)),
    }


def quote_results(
    summary: Summary, dispatcher: EventDispatcher, names: Sequence[str]
) -> dict[str, Any]:
    """Return the results that the player shows. It computes none that a report has too."""
    stops = [stop.describe(names) for stop in dispatcher.verdicts.outcomes()]
    return {"cost": summary[BYTES_KEY], "stops": stops}


def replay_faults(actions: Sequence[TimedAction], now: int, count: int) -> list[dict[str, Any]]:
    """Return the faults up to the time `now` (ns) in the replay's format, for `count` nodes.

    Each fault has the keys `kind`, `from` (s), `until` (s, or None if it has not ended) and
    `nodes`. Both directions of a partition form one fault, whose `nodes` are the smaller side. A
    partition also has the key `apart`, which is true if that side is cut off from all other nodes
    in both directions. A join spans the time before it, in which its node is absent.
    """
    faults: list[dict[str, Any]] = []
    for interval in fault_intervals(timed for timed in actions if timed[0] <= now):
        fault = {"kind": interval.kind, "from": interval.start, "until": interval.end}
        match interval.action:
            case CutLinks(_, sources, targets):
                smaller = min(sorted(targets), sorted(sources), key=lambda side: (len(side), side))
                reverse = _find_open_partition(faults, interval.start, smaller)
                if reverse is None:
                    faults.append({**fault, "nodes": smaller, "apart": False})
                else:
                    reverse["apart"] = len(sources) + len(targets) == count
            case DegradeEdges(_, edges, None, sides) as cut:
                is_apart = len(edges) == 2 and sum(map(len, sides)) == count
                faults.append({**fault, "nodes": sorted(cut.nodes), "apart": is_apart})
            case DegradeLinks(nodes=nodes) | DegradeEdges(nodes=nodes):
                faults.append({**fault, "nodes": sorted(nodes)})
            case StartNode(node):
                faults.append({**fault, "from": 0.0, "nodes": [node]})
            case SkewClock(node):  # a clock stays skewed when its rate changes again
                faults.append({**fault, "until": None, "nodes": [node]})
            case action:
                faults.append({**fault, "nodes": [action.node]})
    return faults


def _find_open_partition(
    faults: Iterable[dict[str, Any]], start: float, nodes: list[int]
) -> dict[str, Any] | None:
    """Return the partition of `nodes` at `start` that has only one direction recorded, or None."""
    for fault in faults:
        if fault.get("apart") is False and fault["from"] == start and fault["nodes"] == nodes:
            return fault
    return None
