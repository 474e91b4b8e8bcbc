"""Counts how often each value occurs, in memory that does not grow with the number of values.

Unlike `Histogram`, this keeps small integers exact and accepts negative numbers, so it suits
whatever a user measures: degrees, hop counts, delays or errors.
"""

import math
from collections import Counter

import numpy as np
from numpy.typing import NDArray

from priomon_results.stats.quantiles import quantiles

SIGNIFICANT_DIGITS = 3
PERCENTILES = {"p50": 0.5, "p90": 0.9, "p99": 0.99}
BATCH_SIZE = 4096  # single values are counted in batches, which is many times faster
MIN_MAGNITUDE = 1e-300  # scaling a smaller number to three digits would overflow


class Frequencies:
    """The frequencies of finite values, which are rounded to three significant digits.

    The mean, standard deviation, minimum and maximum are those of the exact values.
    """

    def __init__(self) -> None:
        self._batch: list[float] = []
        self._counts: Counter[float] = Counter()
        self._count = 0
        self._mean = 0.0
        self._squared_deviations = 0.0
        self._minimum = math.inf
        self._maximum = -math.inf

    def add(self, value: float) -> None:
        """Count one value."""
        self._batch.append(value)
        if len(self._batch) == BATCH_SIZE:
            self._flush()

    def add_array(self, values: NDArray[np.float64]) -> None:
        """Count all values of a non-empty array."""
        magnitudes = np.floor(np.log10(np.maximum(np.abs(values), MIN_MAGNITUDE)))
        scales = 10.0 ** (SIGNIFICANT_DIGITS - 1 - magnitudes)
        rounded, counts = np.unique(np.rint(values * scales) / scales, return_counts=True)
        for value, count in zip(rounded.tolist(), counts.tolist(), strict=True):
            # Formatting removes the rounding error of the division.
            self._counts[float(f"{value:.{SIGNIFICANT_DIGITS}g}")] += count

        # Combining deviations from the mean is stable, whereas a sum of squares would cancel.
        shift = float(values.mean()) - self._mean
        share = values.size / (self._count + values.size)
        self._squared_deviations += values.size * float(values.var())
        self._squared_deviations += shift**2 * self._count * share
        self._mean += shift * share
        self._count += values.size
        self._minimum = min(self._minimum, float(values.min()))
        self._maximum = max(self._maximum, float(values.max()))

    def _flush(self) -> None:
        if self._batch:
            self.add_array(np.array(self._batch))
            self._batch.clear()

    def items(self) -> list[tuple[float, int]]:
        """Return each rounded value with its count, in ascending order."""
        self._flush()
        return sorted(self._counts.items())

    def statistics(self) -> dict[str, float]:
        """Return the percentiles, moments and extremes. There must be at least one value."""
        values, counts = zip(*self.items(), strict=True)
        percentiles = quantiles(values, [*PERCENTILES.values()], counts)
        percentiles = percentiles.clip(self._minimum, self._maximum)
        return dict(zip(PERCENTILES, percentiles.tolist(), strict=True)) | {
            "mean": self._mean,
            "sd": math.sqrt(self._squared_deviations / self._count),
            "min": self._minimum,
            "max": self._maximum,
            "count": self._count,
            "total": self._mean * self._count,
        }
