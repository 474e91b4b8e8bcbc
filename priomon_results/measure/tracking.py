"""Passes each interval of a run to the measures that follow values from event to event."""

import signal
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import numpy as np

from priomon_core.config import NEVER
from priomon_core.metrics import Priority
from priomon_results.measure.accuracy import AccuracyTracker
from priomon_results.measure.alarms import Alarm, AlarmTracker
from priomon_results.measure.arrays import Integers
from priomon_results.measure.changes import ChangeTracker
from priomon_results.measure.delivery import DeliveryTracker, Start
from priomon_results.measure.dissemination import DisseminationTracker, priorities_of
from priomon_results.measure.fleet import Fleet, weigh_groups
from priomon_results.measure.holders import Holders
from priomon_results.measure.intervals import (
    Arrivals,
    ClusterSnapshot,
    Interval,
    IntervalBuffer,
    Sample,
)
from priomon_results.measure.latency import Latencies, LatenciesByPriority
from priomon_results.measure.stages import Stages, StageTracker, Workload
from priomon_results.measure.warmup import Windows
from priomon_results.measure.windowed import WindowedHistogram


@contextmanager
def uninterrupted() -> Iterator[None]:
    """Put off the handlers of Ctrl-C and SIGTERM, so that an interrupted run can be summarised."""
    is_main = threading.current_thread() is threading.main_thread()
    received: list[int] = []
    handlers = {
        int(number): handler
        for number in (signal.SIGINT, signal.SIGTERM)
        if is_main and callable(handler := signal.getsignal(number))
    }
    try:
        for number in handlers:
            signal.signal(number, lambda number, frame: received.append(number))
        yield
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
    for number in received:
        handlers[number](number, None)


class Tracking:
    """The measures of the tracked `origins` and of all alarms, up to the time `now` (ns).

    Call `flush` before reading any of them. `weights` is by group; see fleet.py.
    """

    def __init__(
        self,
        origins: Sequence[int],
        fleet: Fleet,
        windows: Windows,
        workload: Workload | None,
    ) -> None:
        nodes, metrics, groups = len(fleet.group_of), fleet.metrics, fleet.group_of[[*origins]]
        self.origins = origins
        self.weights = weigh_groups(fleet.sizes, fleet.count_by_group(origins))
        self.node_weights = self.weights[fleet.group_of]
        self.has_workload = workload is not None
        self.now = 0
        self.lags = WindowedHistogram(windows)
        self.accuracy = AccuracyTracker(fleet, groups, self.weights[groups], windows)
        self.changes = ChangeTracker(fleet, groups, windows)
        self.alarms = AlarmTracker(nodes, metrics, workload)
        self.deliveries = DeliveryTracker(fleet, windows)
        self.dissemination = DisseminationTracker(fleet, len(self.deliveries.timings))
        self._sampled_changes = ChangeTracker(fleet, groups, windows)
        self._buffer = IntervalBuffer(origins, nodes, NEVER if workload is None else workload.step)
        self._stages = StageTracker(len(origins), metrics, workload)
        self._fleet = fleet
        self._windows = windows
        self._receivers = 0
        self._latencies: dict[tuple[Start, int], dict[tuple[int, int], Latencies]] = {}

    def mark_absent(self, nodes: list[int]) -> None:
        """Record, before the run, that these nodes will join later."""
        self._buffer.mark_absent(nodes)

    def add(
        self, snapshot: ClusterSnapshot, arrivals: Arrivals | None, samples: Sequence[Sample]
    ) -> None:
        """Add a snapshot, and the events since the previous one."""
        if self._buffer.add(snapshot, arrivals, samples):
            self.flush()

    @uninterrupted()
    def flush(self) -> None:
        """Bring the measures up to the latest snapshot."""
        interval = self._buffer.take()
        if interval is None:
            return
        self._latencies.clear()
        edges = np.array(self._windows.edges())
        edges = edges[(edges > interval.start) & (edges < interval.end)]
        stages = self._stages.advance(interval, edges)
        self._integrate(interval, stages, edges)

        sampled = self._sampled_changes.advance(interval, stages, stages.sampled)
        true = self.changes.advance(interval, stages, stages.true)
        updates, crossed_at = self.alarms.advance(interval, self.dissemination.find_new(interval))
        starts = self.deliveries.begin(updates, sampled, true, crossed_at)
        self.deliveries.add(*self.dissemination.advance(interval, updates, starts))
        self.now, self._receivers = interval.end, max(int(interval.live_next.sum()) - 1, 0)

    def _integrate(self, interval: Interval, stages: Stages, edges: Integers) -> None:
        holders = Holders(interval)
        self.accuracy.add(holders, stages, interval.publications)
        parts = []
        for start, lags in holders.lags(edges, self.node_weights[interval.origins]):
            values, weights = lags.representatives()
            parts.append((np.full(len(values), start), values, weights))
        self.lags.add(*map(np.concatenate, zip(*parts, strict=True)))

    def latencies(self, start: Start, since: int) -> dict[tuple[int, int], Latencies]:
        """Return the durations of deliveries from `since` (ns) on, by group and priority or metric.

        A change that still waits to be published is pending at every other node. Do not change
        the result, because later calls return it again.
        """
        if (start, since) in self._latencies:
            return self._latencies[start, since]
        pending = self.dissemination.pending()
        result = self._latencies[start, since] = {
            (group, timing[1]): self.deliveries.latencies(timing, group, since, pending)
            for group in np.flatnonzero(self._fleet.sizes).tolist()
            for timing in self.deliveries.timings
            if timing[0] is start
        }
        for group, metric in np.argwhere(self._fleet.select()).tolist():
            if start is Start.SAMPLE:
                began = self._sampled_changes.waiting(group, metric, 0)
                self._add_waiting(result[group, self._fleet.priorities[group, metric]], began)
            elif start is Start.CHANGE:
                self._add_waiting(result[group, metric], self.changes.waiting(group, metric, since))
        for (group, _), latencies in result.items():
            if start is not Start.ALARM and self.weights[group] != 1:  # all alarms are followed
                latencies.weigh(self.weights[group])
        return result

    def count_held(self, since: int) -> Integers:
        """Count the changes from `since` (ns) on that the filter holds, as [groups, metrics]."""
        return self.changes.count_held(self._sampled_changes, since)

    def _add_waiting(self, latencies: Latencies, began: Integers) -> None:
        latencies.pending.add((self.now - began) / 1e9, self._receivers * (began < self.now))

    def by_priority(self, start: Start, since: int) -> LatenciesByPriority:
        """Return `latencies` by priority. From `Start.CHANGE`, alarms are added as critical."""
        result = {priority: Latencies() for priority in priorities_of(self._fleet.used_metrics)}
        for (group, key), latencies in self.latencies(start, since).items():
            priority = self._fleet.priorities[group, key] if start is Start.CHANGE else key
            result[Priority(priority)].merge(latencies)
        if start is Start.CHANGE:
            for latencies in self.latencies(Start.ALARM, since).values():
                result[Priority.CRITICAL].merge(latencies)
        return result

    def list_alarms(self) -> list[Alarm]:
        """Return all alarms, in time order."""
        return self.alarms.list_alarms(
            self.dissemination.updates(flag="is_alarm"), self.dissemination.overtaken
        )
