"""Measures consecutive probes together, and turns them into rows of the results database."""

from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import count, repeat
from typing import Any, NamedTuple

import numpy as np

from priomon_results.measure.arrays import Floats, Integers, to_cells
from priomon_results.measure.fleet import Fleet
from priomon_results.measure.intervals import ClusterSnapshot
from priomon_results.measure.staleness import Staleness, Views, count_known
from priomon_results.measure.warmup import Traffic
from priomon_results.stats.quantiles import quantiles

MAX_BATCH_PROBES = 512
MAX_BATCH_PAIRS = 1 << 17
NO_TRAFFIC = Traffic((), (), (), 0, 0, 0, {})

Row = tuple[Any, ...]


class Probe(NamedTuple):
    """The state of a run at one time. `samples` has the latest ones, as [nodes, metrics]."""

    snapshot: ClusterSnapshot
    samples: Floats
    traffic: Traffic = NO_TRAFFIC  # a spot check reads no counters
    has_unaware_observers: bool = False  # see `DetectionTracker`


def choose_batch_size(nodes: int) -> int:
    """Return how many probes of a cluster are best measured together."""
    return max(1, min(MAX_BATCH_PROBES, MAX_BATCH_PAIRS // nodes**2))


class ProbeBatch:
    """Consecutive `probes`, at which the same generations of the same nodes are live.

    The rows come from generators, so they cost nothing in a sweep, which discards them.
    The constructor reads only what a spot check has too, since a probe may serve as one.

    Attributes:
        times: The time (ns) of each probe.
        staleness: The measures of the `live` nodes' views of each other.
        versions: [probes, nodes, nodes]; see `ClusterSnapshot`.
    """

    def __init__(self, probes: Sequence[Probe], fleet: Fleet) -> None:
        snapshots = [probe.snapshot for probe in probes]
        last = snapshots[-1]
        self.probes = probes
        self.live = live = np.flatnonzero(last.live)
        self.times = np.array([each.now for each in snapshots])
        self._metrics = fleet.metrics
        self._seconds = (self.times / 1e9).tolist()

        # A large cluster has up to 100 million pairs, so they are copied only if necessary.
        versions, publications = last.versions[None], last.publications
        if len(probes) > 1:
            versions = np.array([each.versions for each in snapshots])
        self.versions = versions
        if not last.live.all():
            versions = versions.take(live, axis=1).take(live, axis=2)  # quicker than one index
            publications = publications.select(live)
        newest = np.array([each.publications.newest for each in snapshots])
        samples = np.array([probe.samples for probe in probes])
        views = Views(self.times, versions, newest[:, live], samples[:, live])
        priorities = fleet.priorities[fleet.group_of[live]]
        self.staleness = Staleness(views, publications, fleet.metrics, priorities)

    @cached_property
    def believed_alive(self) -> Integers | None:
        """The counts of `ClusterSnapshot`, as [probes, live nodes]. A spot check takes none."""
        counts = [probe.snapshot.believed_alive for probe in self.probes]
        return None if counts[-1] is None else np.array(counts)[:, self.live]

    def sample_rows(self) -> Iterator[Row]:
        """Yield the rows of the table `sample`."""
        coverages = self.staleness.coverage.tolist()
        lags = to_cells(self.staleness.lag_quantiles(0.5, 0.99, 1.0))
        ages = to_cells(self.staleness.age_quantiles(0.5, 0.99))
        for index, probe in enumerate(self.probes):
            yield (
                self._seconds[index],
                coverages[index],
                len(self.live),
                sum(probe.traffic.bytes_sent),
                sum(probe.traffic.datagrams_sent),
                probe.traffic.messages_sent,
                probe.traffic.published,
                probe.traffic.delivered,
                *lags[index],
                *ages[index],
            )

    def node_rows(self, live_lags: Floats) -> Iterator[Row]:
        """Yield the rows of the table `node_sample`, given the lags of the live nodes."""
        probes, nodes, _ = self.versions.shape
        known = count_known(self.versions.reshape(probes * nodes, nodes)).reshape(probes, nodes)
        lags = np.full((probes, nodes), np.nan)
        lags[:, self.live] = live_lags
        by_probe = zip(self._seconds, self.probes, known.tolist(), to_cells(lags), strict=True)
        for seconds, probe, *measures in by_probe:
            traffic = probe.traffic
            counters = traffic.bytes_sent, traffic.datagrams_sent, traffic.bytes_received
            yield from zip(repeat(seconds), count(), *counters, *measures, strict=False)

    def metric_rows(self) -> Iterator[Row]:
        """Yield the rows of the table `metric_sample`."""
        errors = to_cells(self.staleness.error_quantiles(0.5, 0.99, 1.0))
        for seconds, probe, by_metric in zip(self._seconds, self.probes, errors, strict=True):
            for metric, cells in zip(self._metrics, by_metric, strict=True):
                yield seconds, metric.name, *probe.traffic.samples[metric.name], *cells

    def belief_rows(self) -> Iterator[Row]:
        """Yield the rows of the table `belief`."""
        if self.believed_alive is not None and len(self.live):
            counts = quantiles(self.believed_alive.T, [0.0, 0.5, 1.0]).tolist()
            for seconds, fewest, median, most in zip(self._seconds, *counts, strict=True):
                yield seconds, int(fewest), median, int(most)
