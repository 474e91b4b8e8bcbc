"""Averages each node's lag over the spot checks: how late it sees the others, and they see it.

A node that has just started lacks updates that may be hours old, and one such probe would outweigh
the rest of a run. Here, an observer's lag therefore counts at most from its own start.
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

import numpy as np

from priomon_results.measure.arrays import Floats
from priomon_results.measure.probe_batch import ProbeBatch
from priomon_results.measure.warmup import Windows


class LagSums(NamedTuple):
    """By node: the `probes` at which it and a peer were live, and its mean lags (s), summed."""

    probes: Floats
    as_observer: Floats
    as_origin: Floats

    def average(self, nodes: Sequence[int]) -> dict[str, float | None]:
        """Return the mean lags (s) of some nodes, or None if they never ran."""
        probes, as_observer, as_origin = (float(each[[*nodes]].sum()) for each in self)
        return {
            "observer": as_observer / probes if probes else None,
            "origin": as_origin / probes if probes else None,
        }


class NodeLags:
    """Keeps running totals of the lags, and their values at the edges of the `windows`."""

    def __init__(self, nodes: int, windows: Windows) -> None:
        self.started_at: dict[int, int] = {}
        """The latest start (ns) of each node that started late, as of the next batch."""
        self._windows = windows
        self._totals: Floats = np.zeros((len(LagSums._fields), nodes))
        self._at_edges = {0: self._totals}

    def add(self, batch: ProbeBatch) -> None:
        """Add the next probes."""
        added = np.zeros((1 + len(batch.times), *self._totals.shape))
        if len(batch.live) > 1:
            as_observer, as_origin = _limit_to_uptime(batch, self.started_at)
            columns = [np.ones_like(as_origin), as_observer, as_origin]
            added[1:, :, batch.live] = np.stack(columns, 1)
        added[0] = self._totals
        totals = added.cumsum(axis=0)
        self._totals = totals[-1]
        edges = {*self._windows.edges()}
        for edge in edges - self._at_edges.keys():
            self._at_edges[edge] = totals[batch.times.searchsorted(edge, "right")].copy()
        self._at_edges = {at: row for at, row in self._at_edges.items() if at in edges}

    def since(self, start: int) -> LagSums:
        """Return the sums over the probes after `start` (ns), which is the edge of a window."""
        return LagSums(*(self._totals - self._at_edges.get(start, self._totals)))


def measure_observer_lags(batch: ProbeBatch, joins: Mapping[int, int]) -> Floats:
    """Return the mean lags as [probes, live nodes]. No node lags from before it has joined."""
    if joins and len(batch.live) > 1:
        return _limit_to_uptime(batch, joins)[0]
    return batch.staleness.lag_by_observer


def _limit_to_uptime(batch: ProbeBatch, started_at: Mapping[int, int]) -> tuple[Floats, Floats]:
    """Return the mean lags as observer and as origin, each as [probes, live nodes]."""
    measured, live, times = batch.staleness, batch.live, batch.times[:, None]
    as_observer, as_origin = measured.lag_by_observer.copy(), measured.lag_by_origin.copy()
    oldest_missing = (batch.times - np.nan_to_num(measured.longest_lag) * 1e9).min()
    last = batch.probes[-1].snapshot
    for node, start in started_at.items():
        if start > oldest_missing and last.live[node]:
            lags = last.publications.lags(live, batch.versions[:, node, live], times)
            excess = np.maximum(lags - (times - start), 0) / 1e9 / (len(live) - 1)
            as_observer[:, live.searchsorted(node)] -= excess.sum(axis=1)
            as_origin -= excess
    return as_observer, as_origin
