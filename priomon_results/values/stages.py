"""Computes the stages of a followed node's values at the end of a run. Times are in seconds."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric
from priomon_results.measure.stages import Workload
from priomon_results.measure.staleness import Publications, to_values
from priomon_results.values.log import ValueLog
from priomon_results.values.points import Floats, Points, Span

Fault = Mapping[str, Any]  # as in the replay, with the keys kind, from, until and nodes


@dataclass(frozen=True, slots=True)
class FinishedRun:
    """The parts of a run that the stages are computed from."""

    log: ValueLog
    metrics: Sequence[Metric]
    slots: Sequence[Sequence[int]]  # by node, oldest generation first
    publications: Publications  # by slot
    workload: Workload | None  # None if only the samples are known
    faults: Sequence[Fault]
    spikes: Sequence[tuple[int, int, Span]]  # with the node and the index of the metric
    end: int  # ns


def find_downtime(faults: Sequence[Fault], node: int) -> list[Span]:
    """Return the spans in which a node had crashed or left, or had yet to join."""
    return [
        (fault["from"], math.inf if fault["until"] is None else fault["until"])
        for fault in faults
        if fault["kind"] in ("crash", "leave", "join") and node in fault["nodes"]
    ]


class Stages:
    """The values of one followed node. A metric is given by its index.

    The node's updates are numbered from 1 through all of its generations, and 0 stands for none.
    """

    def __init__(self, run: FinishedRun, node: int) -> None:
        self.node, self.peer = node, run.log.peers[node]
        self._run = run
        self._downtime = find_downtime(run.faults, node)
        self._peer_downtime = find_downtime(run.faults, self.peer)

        log, slots = run.publications, list(run.slots[node])
        counts = log.newest[slots]
        slot = np.repeat(slots, counts)
        version = np.concatenate([np.arange(1, count + 1) for count in counts])
        self._published_at = log.times[slot, version] / 1e9
        self._levels = log.levels[slot, version]
        self._carries = log.last_change[slot, version] == version[:, None]  # [updates, metrics]
        earlier_updates = dict(zip(slots, (counts.cumsum() - counts).tolist(), strict=True))
        self._received_at, self._received = self._follow_peer(earlier_updates)

    def _follow_peer(self, earlier_updates: Mapping[int, int]) -> tuple[Floats, NDArray[np.int64]]:
        """Return the times of the arrivals, and the peer's latest update after each."""
        times, slots, versions = self._run.log.arrivals(self.node).T
        # A real agent may have been killed before it reported its last updates.
        is_reported = versions <= self._run.publications.newest[slots]
        held, latest = {}, []
        for slot, version in np.column_stack([slots, versions])[is_reported].tolist():
            held[slot] = earlier_updates[slot] + version if version else 0
            latest.append(max(held.values()))
        return times[is_reported] / 1e9, np.array(latest, np.int64)

    def _decode(self, metric: int) -> Floats:
        levels = self._levels[:, metric]
        is_absent = levels >= ABSENT
        positions = np.where(is_absent, 0, levels) / STEPS_PER_BOUND
        values = to_values(self._run.metrics[metric], positions)
        return np.where(is_absent, np.nan, values)

    def true(self, metric: int) -> Points:
        """Return the steps of the machine's value, or no points if it is not known."""
        if self._run.workload is None:
            return Points(np.empty(0), np.empty(0))
        times, values = self._run.workload.steps(self.node, 0, self._run.end)
        return Points(times / 1e9, values[:, metric]).without(self._downtime)

    def skipped(self, metric: int) -> Points:
        """Return the samples that the filter did not publish."""
        log, parts = self._run.publications, []
        for slot in self._run.slots[self.node]:
            readings = self._run.log.readings(slot, len(self._run.metrics))
            before = readings[:, 1].astype(np.int64)
            after = np.append(before, log.newest[slot])[1:]
            is_skipped = (readings[:, 2] == 1) & (log.last_change[slot, after, metric] <= before)
            parts.append(readings[is_skipped][:, [0, 3 + metric]])
        times, values = np.concatenate(parts).T
        return Points(times / 1e9, values).take(np.isfinite(values))

    def published(self, metric: int) -> Points:
        """Return the published values, rounded as they are on the wire."""
        return Points(self._published_at, self._decode(metric)).take(self._carries[:, metric])

    def delays(self, metric: int) -> Floats:
        """Return how long it took until the peer had each published value or a later one."""
        updates = np.flatnonzero(self._carries[:, metric]) + 1
        arrival = np.maximum.accumulate(self._received).searchsorted(updates)
        delays = np.append(self._received_at, np.nan)[arrival] - self._published_at[updates - 1]
        return np.asarray(np.maximum(delays, 0))  # the clocks of real agents differ a little

    def believed(self, metric: int) -> Points:
        """Return the steps of the value that the peer had."""
        values = np.append(np.nan, self._decode(metric))[self._received]
        return Points(self._received_at, values).without(self._peer_downtime)

    def spans(self, metric: int) -> dict[str, list[Span]]:
        """Return what happened to the node and its peer, by the kinds in the table `value_span`."""
        return {
            "spike": [span for *key, span in self._run.spikes if key == [self.node, metric]],
            "down": self._downtime,
            "peer down": self._peer_downtime,
            "considered dead": self._find_death_spans(),
        }

    def _find_death_spans(self) -> list[Span]:
        verdicts = [(at / 1e9, dead) for at, dead in self._run.log.verdicts[self.node]]
        verdicts += [(start, False) for start, _ in self._peer_downtime]
        spans, since = [], None
        for at, dead in [*sorted(verdicts, key=lambda verdict: verdict[0]), (math.inf, False)]:
            if dead and since is None:
                since = at
            elif not dead and since is not None:
                spans.append((since, at))
                since = None
        return spans
