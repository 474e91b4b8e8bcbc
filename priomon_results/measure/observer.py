"""Observes a cluster: measures what its nodes know, follows how updates spread, and writes rows to
the store.

An observer knows no driver. The simulator and the orchestrator of real agents show it a
`ClusterSnapshot` now and then, so the same code measures both.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import Metric
from priomon_results.measure.delivery import DeliveryTracker
from priomon_results.measure.detection import DetectionTracker
from priomon_results.measure.dissemination import (
    SHARES,
    Arrivals,
    DisseminationTracker,
    alarm_crossings,
)
from priomon_results.measure.latency import named_histograms
from priomon_results.measure.queries import Query
from priomon_results.measure.staleness import Publications, Versions, count_known, measure_staleness
from priomon_results.measure.warmup import SampleCounts, Traffic, WarmupSplit, Window, Windows
from priomon_results.stats.histogram import Histogram
from priomon_results.stats.quantiles import finite_or_none, median
from priomon_results.store import RunWriter


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """The knowledge in a cluster at `now` (ns): the version that each observer has of each origin,
    and what origins have published.

    `versions` is [observers, origins], with the nodes in the same order both ways and none ahead of
    `publications.newest`. `live` bool [nodes] are the nodes that run now. `lives` int64 [nodes] are
    the numbers of their lives, None if each has only one. `believed` int64 [nodes] is how many
    nodes each considers alive, None without failure detection.
    """

    now: int
    versions: Versions
    publications: Publications
    live: NDArray[np.bool_]
    instances: NDArray[np.int64] | None = None
    believed_alive: NDArray[np.int64] | None = None

    def live_only(self) -> ClusterSnapshot:
        """The same with live observers and live origins only."""
        if self.live.all():
            return self  # a copy of a million pairs at every look would be felt
        among = np.flatnonzero(self.live)
        return ClusterSnapshot(
            self.now,
            self.versions[np.ix_(among, among)],
            self.publications.select(among),
            self.live[among],
        )


class Observer:
    """Measures a run and changes nothing. It follows the updates of `followed` origins, spread
    evenly over all `nodes`, until each begins another life. The caller reports events of failure
    detection to `verdicts`.

    `publications` are those of the last look, `coverage` is that of the last probe, `stretches`
    have the distributions over all probes, and `converged_at` is the first time (ns) at which all
    live nodes, at least two, knew each other.
    """

    def __init__(
        self,
        writer: RunWriter,
        metrics: Sequence[Metric],
        nodes: int,
        followed: int,
        verdicts: DetectionTracker | None = None,
        stretches: Windows | None = None,
    ) -> None:
        self.metrics = metrics
        self.converged_at: int | None = None
        self.publications: Publications | None = None
        self.coverage = 0.0
        self.windows = stretches or Windows(len(metrics))
        origins = np.linspace(0, nodes - 1, min(nodes, followed)).round().astype(int)
        self.dissemination = DisseminationTracker(origins.tolist(), nodes)
        self._deliveries = DeliveryTracker(origins.tolist(), nodes, metrics)
        self.detection = verdicts
        self.queries: list[Query] = []
        self.unconverged_node = 0
        """A node that did not know all others at the last look."""
        self._numbers = count()  # of false positives
        self._lives: NDArray[np.int64] | None = None
        self._writer = writer
        self._followed_share = len(origins) / nodes
        self._probed_at = 0
        self._had_exact_lags = False

    def track_updates(self, look: ClusterSnapshot, arrivals: Arrivals | None = None) -> None:
        """Follow updates, with what has arrived since the last such look. Without that, the time
        between two looks is the resolution of dissemination times; it always is that of the
        convergence time."""
        if look.instances is not None:
            for origin in (
                []
                if self._lives is None
                else np.flatnonzero(look.instances != self._lives).tolist()
            ):
                self.dissemination.drop(origin)
                self._deliveries.drop(origin)
            self._lives = look.instances
        self.publications = look.publications
        self.dissemination.update(
            look.versions,
            look.publications.newest,
            look.publications.times,
            look.live,
            look.now,
            arrivals,
        )
        self._deliveries.update(look.versions, look.publications, look.live, look.now, arrivals)
        if self.converged_at is None and self._has_converged(look):
            self.converged_at = look.now

    def _has_converged(self, look: ClusterSnapshot) -> bool:
        """Whether all live nodes know each other.

        Asks the one first that did not at the last look.
        """
        live = np.flatnonzero(look.live)
        if len(live) < 2 or (
            look.live[self.unconverged_node]
            and not look.versions[self.unconverged_node, live].all()
        ):
            return False
        unaware = live[~look.live_only().versions.all(axis=1)]
        self.unconverged_node = int(unaware[-1]) if len(unaware) else 0
        return not len(unaware)

    def probe(self, look: ClusterSnapshot, truth: NDArray[np.float64], traffic: Traffic) -> None:
        """Measure and store a look.

        `truth` float64 [nodes, metrics] has the newest samples, nan if there is none.
        """
        among = look.live_only()
        measured = measure_staleness(
            among.versions, among.publications, truth[look.live], self.metrics, look.now
        )
        self.coverage = measured.coverage
        t = look.now / 1e9
        self._writer.add(
            "sample",
            [
                (
                    t,
                    measured.coverage,
                    len(among.versions),
                    sum(traffic.bytes_sent),
                    sum(traffic.datagrams_sent),
                    traffic.messages_sent,
                    traffic.published,
                    traffic.delivered,
                    *map(finite_or_none, measured.lag.quantiles(0.5, 0.99, 1.0)),
                    *map(finite_or_none, measured.age.quantiles(0.5, 0.99)),
                )
            ],
        )
        measured.lag = self._lags_until(look.now, measured.lag)
        absent = 0 if self.detection is None else self.detection.downtime(look.now)
        self.windows.add(Window(look.now, measured, traffic, absent))
        self._file_deliveries()
        known = count_known(look.versions).tolist()
        lags = np.full(len(known), np.nan)
        lags[look.live] = measured.lag_by_observer
        columns = (
            [t] * len(known),
            range(len(known)),
            traffic.bytes_sent,
            traffic.datagrams_sent,
            traffic.bytes_received,
            known,
            map(finite_or_none, lags.tolist()),
        )
        self._writer.add("node_sample", zip(*columns, strict=True))
        self._writer.add(
            "metric_sample",
            [
                (
                    t,
                    metric.name,
                    *traffic.samples[metric.name],
                    *map(finite_or_none, errors.quantiles(0.5, 0.99, 1.0)),
                )
                for metric, errors in zip(self.metrics, measured.error_in_bounds, strict=True)
            ],
        )
        if look.believed_alive is not None and look.live.any():
            held = look.believed_alive[look.live]
            self._writer.add("belief", [(t, int(held.min()), median(held), int(held.max()))])
        self._write_false_positives()

    def split(self) -> WarmupSplit:
        """Return the measurements so far, split at the end of the warm-up, including the deliveries
        that are still pending.
        """
        self._file_deliveries()
        split = self.windows.split(self.converged_at)
        pending = self._deliveries.pending()
        pending.add_to(
            split.steady.deliveries,
            pending.published >= (0 if split.warmup is None else split.warmup.end),
        )
        return split

    def _file_deliveries(self) -> None:
        for batch in self._deliveries.take():
            self.windows.add_deliveries(batch)

    def _lags_until(self, now: int, seen: Histogram) -> Histogram:
        """The lags since the last probe: those of the followed origins in every microsecond, or
        else those `seen` by the probe at `now`.

        A restart ends the former in the middle of a run. A probe then has to weigh as much as they
        would have, or it would not count.
        """
        lasted, self._probed_at = now - self._probed_at, now
        if (exact := self.dissemination.take_lags()) is not None:
            self._had_exact_lags = True
            # The probe covers all origins, so it may have seen a longer lag.
            if seen.maximum > exact.maximum:
                exact.add(np.array([seen.maximum]), np.ones(1, np.int64))
            return exact
        if self._had_exact_lags:
            seen.counts *= max(1, round(lasted / 1000 * self._followed_share))
        return seen

    def record_queries(self, queries: Sequence[Query]) -> None:
        """Keep and store reads that have ended."""
        first = len(self.queries)
        self._writer.add(
            "query", [(number, *query.row()) for number, query in enumerate(queries, first)]
        )
        self.queries += queries

    def write_final_tables(
        self,
        names: Sequence[str],
        places: Sequence[tuple[float, float]],
        edges: Iterable[tuple[int, int]],
        samples: Sequence[Sequence[SampleCounts]],
        faults: Sequence[tuple[Any, ...]] = (),
    ) -> None:
        """Store what is known only at the end: distributions, spreads, and of every node its name,
        place in the picture and `samples`.

        `samples` [nodes, metrics] are counts; `edges` are pairs of nodes that are neighbours;
        `faults` are rows of the table `fault`.
        """
        writer = self._writer
        metrics = [metric.name for metric in self.metrics]
        writer.add(
            "metric_count",
            [
                (node, name, *counts)
                for node, row in enumerate(samples)
                for name, counts in zip(metrics, row, strict=True)
            ],
        )
        start, seen, _ = self.split()
        since = 0 if start is None else start.end
        distributions = [("lag", "", seen.lag), ("age", "", seen.age)]
        distributions += [
            ("error", name, errors)
            for name, errors in zip(metrics, seen.error_in_units, strict=True)
        ]
        distributions += [
            ("error_in_bounds", name, errors)
            for name, errors in zip(metrics, seen.error_in_bounds, strict=True)
        ]
        distributions += [
            ("settled_error", name, errors)
            for name, errors in zip(metrics, seen.settled_error, strict=True)
        ]
        distributions += [
            ("spread", f"t{share * 100:g}", self.dissemination.histogram(share, since))
            for share in SHARES
        ]
        distributions += [
            ("spread", name, histogram) for name, histogram in named_histograms(seen.deliveries)
        ]
        for measured, metric, histogram in distributions:
            writer.add("distribution", [(measured, metric, *row) for row in histogram.bins()])
        spreads = self.dissemination.updates()
        crossed = (
            alarm_crossings(self.publications, self.metrics)
            if self.publications is not None and spreads
            else np.zeros((0, 0), np.bool_)
        )
        writer.add(
            "update_spread",
            [
                (
                    s.origin,
                    s.version,
                    s.published_at / 1e9,
                    *map(finite_or_none, s.reached),
                    bool(crossed[s.origin, s.version]),
                )
                for s in spreads
            ],
        )
        reached = map(finite_or_none, self.dissemination.first_contact.tolist())
        writer.add(
            "node",
            [
                (i, name, *place, seen)
                for i, (name, place, seen) in enumerate(zip(names, places, reached, strict=True))
            ],
        )
        writer.add("edge", [(min(a, b), max(a, b)) for a, b in edges])
        writer.add("fault", faults)
        self._write_false_positives()
        ends = [] if self.detection is None else self.detection.detections()
        writer.add(
            "detection", [(number, end.at / 1e9, *end[1:]) for number, end in enumerate(ends)]
        )

    def _write_false_positives(self) -> None:
        if self.detection is not None and self.detection.false_positives:
            found, self.detection.false_positives = self.detection.false_positives, []
            rows = [(next(self._numbers), f.at / 1e9, *f[1:]) for f in found]
            self._writer.add("false_positive", rows)
