"""Computes delivery latency and the delivery rate, which is the share delivered by a deadline.

Some deliveries are still pending when their observation ends. Counting them as failures would
penalize the last updates of every run, and leaving them out would hide a backlog. They are
right-censored observations, so the Kaplan-Meier estimator combines them with the completed ones.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import Priority
from priomon_results.measure.arrays import Floats
from priomon_results.stats.histogram import Histogram

EPSILON = 1e-9
# The prefixes of the series that start at the first sample of a change, and at the true change.
REACTION_PREFIX = "reaction "
TRUE_PREFIX = "true reaction "


@dataclass(slots=True)
class Latencies:
    """Histograms of the latency of completed deliveries and the age of pending ones (seconds).

    The histograms include `inferred` deliveries, which stand for untracked origins; see fleet.py.
    """

    complete: Histogram = field(default_factory=Histogram)
    pending: Histogram = field(default_factory=Histogram)
    inferred: int = 0

    @property
    def count(self) -> int:
        """The number of deliveries that were observed."""
        return self.complete.total + self.pending.total - self.inferred

    def weigh(self, weight: float) -> None:
        """Let each delivery stand for `weight` deliveries, which is at least 1."""
        observed = self.count
        self.complete.scale(weight)
        self.pending.scale(weight)
        self.inferred += self.count - observed

    def merge(self, other: Latencies) -> None:
        """Merge the histograms of `other` into this latency distribution."""
        self.complete.merge(other.complete)
        self.pending.merge(other.pending)
        self.inferred += other.inferred

    def summary(self, deadline: float) -> dict[str, Any]:
        """Return the delivery count, the delivery rate and the latency percentiles.

        The rate is the share of deliveries completed within `deadline` seconds. A percentile is
        None if too few deliveries completed. Its true value then exceeds `longest`, the longest
        observed time.
        """
        bins = [(high, count, True) for _, high, count in self.complete.bins()]
        bins += [(high, count, False) for _, high, count in self.pending.bins()]
        if not bins:
            return {"count": 0, "rate": None, "p50": None, "p99": None, "longest": None}
        longest = float(np.fmax(self.complete.maximum, self.pending.maximum))
        seconds, shares = delivery_curve(*map(np.array, zip(*bins, strict=True)))
        seconds = np.minimum(seconds, longest)

        def percentile(share: float) -> float | None:
            reached = seconds[shares >= share - EPSILON]
            return float(reached[0]) if len(reached) else None

        return {
            "count": self.count,
            "rate": float(shares[seconds <= deadline].max(initial=0.0)),
            "p50": percentile(0.5),
            "p99": percentile(0.99),
            "longest": longest,
        }


type LatenciesByPriority = dict[Priority, Latencies]


def delivery_curve(
    seconds: Floats, counts: NDArray[np.int64], complete: NDArray[np.bool_]
) -> tuple[Floats, Floats]:
    """Return the Kaplan-Meier CDF of delivery latency, as times and completed fractions.

    The arguments describe histogram bins of complete and pending deliveries.
    """
    times, index = np.unique(seconds, return_inverse=True)
    completed = np.bincount(index, counts * complete)
    still_observed = np.cumsum(np.bincount(index, counts)[::-1])[::-1]
    return times, 1 - np.cumprod(1 - completed / still_observed, dtype=np.float64)


def combine_latencies(parts: Iterable[Latencies]) -> Latencies:
    """Merge several latency distributions into one."""
    total = Latencies()
    for part in parts:
        total.merge(part)
    return total


def series_name(priority: Priority, complete: bool, prefix: str = "") -> str:
    """Return the name of a latency histogram in the `metric` column of `distribution`."""
    return f"{prefix}{'complete' if complete else 'pending'} {priority.name.lower()}"


def named_histograms(
    latencies: LatenciesByPriority, prefix: str = ""
) -> Iterator[tuple[str, Histogram]]:
    """Yield (series name, histogram) for each priority's complete and pending deliveries."""
    for priority, histograms in sorted(latencies.items()):
        yield series_name(priority, True, prefix), histograms.complete
        yield series_name(priority, False, prefix), histograms.pending
