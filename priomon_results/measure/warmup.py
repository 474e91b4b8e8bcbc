"""Where the start of a run ends, and its steady state begins.

At the start, nodes get to know each other and build what their protocol needs. That costs many
times the usual traffic, so an average over a whole run would depend on how long the run is. The
start ends when all know each other and the traffic has settled: where what is left of it varies
least around its mean, for its length. That is the MSER rule (White, An Effective Truncation
Heuristic for Bias Reduction in Simulation Output, Simulation 69(6), 1997), here for running
medians, because some rounds cost more than others for good.

At least half of the run is left. Faults belong to no start, so only the time before the first one
is looked at.
"""

from __future__ import annotations

from array import array
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import numpy as np
from numpy.typing import NDArray

from priomon_results.measure.delivery import Batch
from priomon_results.measure.staleness import Distributions
from priomon_results.stats.quantiles import median, quantiles

MIN_HALF_RUN_ROUNDS = 4  # rounds in half of a run, from which on the end of its start can be told
MAX_DRIFT = 0.2  # share by which the traffic may still change after the start
EPSILON = 1e-12
RECENT_WINDOWS = 8  # stretches that late deliveries are likely to have expanded again
MAX_WINDOWS = 64  # stretches in which a run is remembered

SampleCounts = tuple[int, int]  # samples that were published, and that were filtered


@dataclass(frozen=True, slots=True)
class Traffic:
    """What nodes have sent, received and sampled since the start of the run.

    Per node: `bytes_sent` and `bytes_received` on the wire, with headers, and `datagrams_sent`. In
    total: `messages_sent` (datagrams and stream messages), updates `published` and `delivered`,
    also repeated ones, the `samples` of each metric, the datagrams `lost`, and how many of those
    were `queue_drops`.
    """

    bytes_sent: Sequence[int]
    datagrams_sent: Sequence[int]
    bytes_received: Sequence[int]
    messages_sent: int
    published: int
    delivered: int
    samples: Mapping[str, SampleCounts]
    lost: int = 0
    queue_drops: int = 0

    def since(self, before: Traffic) -> Traffic:
        """The difference from an earlier moment of the same run."""

        def less(now: Sequence[int], then: Sequence[int]) -> list[int]:
            return [one - other for one, other in zip(now, then, strict=True)]

        return Traffic(
            less(self.bytes_sent, before.bytes_sent),
            less(self.datagrams_sent, before.datagrams_sent),
            less(self.bytes_received, before.bytes_received),
            self.messages_sent - before.messages_sent,
            self.published - before.published,
            self.delivered - before.delivered,
            {
                name: (now[0] - before.samples[name][0], now[1] - before.samples[name][1])
                for name, now in self.samples.items()
            },
            self.lost - before.lost,
            self.queue_drops - before.queue_drops,
        )


@dataclass(slots=True)
class Window:
    """A part of a run, up to its `end` (ns): what was `seen` in it, the `traffic` of the run until
    then, and how long (ns, added up) nodes had not run until then."""

    end: int
    distributions: Distributions
    traffic: Traffic
    downtime: int

    def extend(self, later: Window) -> None:
        """Let this stretch go on to the end of the next one."""
        self.distributions.add(later.distributions)
        self.end, self.traffic, self.downtime = later.end, later.traffic, later.downtime


class WarmupSplit(NamedTuple):
    """The `start` of a run, None if nothing is left out, and the distributions `after` it.

    `settled` says whether the run was long enough for its start to end; None: the scenario says
    where it does.
    """

    warmup: Window | None
    steady: Distributions
    settled: bool | None


class Windows:
    """A run as stretches, of which the first are its start. That lasts for `start` ns, or until the
    run has settled if that is None.

    The first fault strikes at `disturbed` (ns), if there is one.
    """

    def __init__(
        self, metrics: int, start: int | None = None, disturbed: int | None = None
    ) -> None:
        self._metrics = metrics
        self._start = start
        self._disturbed = disturbed
        self._stretches: list[Window] = []
        self._sent = array("q")  # times, each with the bytes that all nodes had sent by then

    def note_fault(self, now: int) -> None:
        """Note a fault at `now` (ns) that was not known in advance.

        The warm-up ends before the first fault.
        """
        if self._disturbed is None or now < self._disturbed:
            self._disturbed = now

    def record_bytes_sent(self, now: int, sent: int) -> None:
        """Note what all nodes have sent so far, once a round.

        Without that, the end of the start is sought in the stretches.
        """
        self._sent.extend((now, sent))

    def add(self, stretch: Window) -> None:
        """The run has gone on. Long runs are remembered in longer stretches."""
        known = self._stretches
        if self._start is not None and len(known) == 1 and known[0].end < self._start:
            known[0].extend(stretch)
            return
        for recent in known[-RECENT_WINDOWS:]:
            recent.distributions.compact()
        known.append(stretch)
        if len(known) > MAX_WINDOWS:
            first = 0 if self._start is None else 1
            for one, other in zip(known[first::2], known[first + 1 :: 2], strict=False):
                one.extend(other)
                one.distributions.compact()
            del known[first + 1 :: 2]

    def add_deliveries(self, batch: Batch) -> None:
        """Count each delivery in the stretch in which its update was published, so that the
        warm-up's updates can be left out.
        """
        if not self._stretches:
            return
        ends = [stretch.end for stretch in self._stretches[:-1]]
        indexes = np.searchsorted(ends, batch.published, side="right")
        for index in np.flatnonzero(np.bincount(indexes)).tolist():
            batch.add_to(self._stretches[index].distributions.deliveries, indexes == index)

    def split(self, converged: int | None = 0) -> WarmupSplit:
        """What belongs to the start so far, and what does not, if all nodes knew each other when
        the run had `converged` (ns).
        """
        end, settled = (self._start, None) if self._start is not None else self._settles(converged)
        start, after = Distributions.empty(self._metrics), Distributions.empty(self._metrics)
        last = None
        for stretch in self._stretches:
            if end > 0 and (last is None or last.end < end):
                start.add(stretch.distributions)
                last = stretch
            else:
                after.add(stretch.distributions)
        if last is None or last is self._stretches[-1]:
            return WarmupSplit(None, after if last is None else start, settled)
        return WarmupSplit(Window(last.end, start, last.traffic, last.downtime), after, settled)

    def _settles(self, converged: int | None) -> tuple[int, bool]:
        """When the start ends (ns), and whether the run is long enough to tell."""
        told = (
            np.array(self._sent, np.int64)
            if self._sent
            else np.array([(s.end, sum(s.traffic.bytes_sent)) for s in self._stretches])
        )
        told = np.concatenate([[[0, 0]], told.reshape(-1, 2)]).astype(np.int64)
        if self._disturbed is not None:
            told = told[told[:, 0] <= self._disturbed]
        times, rates = told[1:, 0], np.diff(told[:, 1]) / np.maximum(1, np.diff(told[:, 0]))
        half = len(rates) // 2
        if half < MIN_HALF_RUN_ROUNDS:
            return 0, False
        first = mser_truncation(rates)
        middle = (first + len(rates)) // 2
        early, late = median(rates[first:middle]), median(rates[middle:])
        latest = int(times[half - 1])
        settled = (
            abs(early - late) <= MAX_DRIFT * max(early, late)
            and converged is not None
            and converged <= latest
        )
        return min(
            latest, max(int(told[first, 0]), latest if converged is None else converged)
        ), settled


def mser_truncation(values: NDArray[np.float64]) -> int:
    """How many of the first values, at most half of them, the others do without best."""
    padded = np.pad(values, 2, "edge")
    smooth = quantiles(
        np.stack([padded[shift : len(values) + shift] for shift in range(5)]), [0.5]
    )[0]
    left = np.arange(len(values), 0, -1)
    sums, squares = (np.cumsum(each[::-1])[::-1] for each in (smooth, smooth**2))
    errors = (squares - sums**2 / left) / left**2
    errors = errors[: len(values) // 2 + 1]
    return int(np.argmax(errors <= errors.min() + EPSILON * smooth.mean() ** 2))
