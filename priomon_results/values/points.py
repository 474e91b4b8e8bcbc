"""Values over time, and how to thin them out without losing a peak. Times are in seconds."""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

type Floats = NDArray[np.float64]
Span = tuple[float, float]  # the end is infinite if the span has not ended
POINTS_PER_INTERVAL = 4  # the most that `select_extremes` keeps


class Points(NamedTuple):
    """Values at rising times. NaN means no value. As steps, each holds until the next time."""

    times: Floats
    values: Floats

    def take(self, chosen: NDArray[Any]) -> Points:
        """Return the points that a mask or an array of indexes selects."""
        return Points(self.times[chosen], self.values[chosen])

    def at(self, times: Floats) -> Points:
        """Return the values that the steps have at other times."""
        return Points(
            times, np.append(np.nan, self.values)[self.times.searchsorted(times, "right")]
        )

    def between(self, start: float, end: float) -> Points:
        """Return the steps in a range, with a point at both of its ends."""
        inside = self.times[(self.times > start) & (self.times < end)]
        return self.at(np.concatenate([[start], inside, [end]]))

    def without(self, spans: Iterable[Span]) -> Points:
        """Return the steps with no value during the spans, and with a point only at each change."""
        edges = np.array([*spans]).reshape(-1, 2)
        times, values = self.at(np.union1d(self.times, edges[np.isfinite(edges)]))
        for first, last in times.searchsorted(edges):
            values[first:last] = np.nan
        previous = np.append(np.nan, values)[:-1]
        is_same = (values == previous) | (np.isnan(values) & np.isnan(previous))
        return Points(times, values).take(~is_same)


def select_extremes(points: Points, intervals: int) -> NDArray[np.intp]:
    """Return the indexes of the first, lowest, highest and last point in equal intervals of time.

    With an interval per pixel, these points draw the same line as all points.
    """
    times, values = points
    if len(times) <= POINTS_PER_INTERVAL * intervals:
        return np.arange(len(times))
    interval = np.linspace(times[0], times[-1], intervals, False).searchsorted(times, "right")
    first = np.flatnonzero(np.diff(interval, prepend=0))
    last = np.append(first[1:], len(times)) - 1
    kept = [first, last]
    for extreme in (np.fmin, np.fmax):  # these ignore NaN
        matches = np.flatnonzero(values == extreme.reduceat(values, first).repeat(last - first + 1))
        kept.append(matches[np.diff(interval[matches], prepend=0) > 0])
    return np.unique(np.concatenate(kept))


def thin(points: Points, limit: int, moments: Sequence[float] = ()) -> NDArray[np.intp]:
    """Return the indexes of at most `limit` points: the extremes, and all close to `moments`."""
    if len(points.times) <= limit:
        return np.arange(len(points.times))
    edges = np.array([-np.inf, *sorted(moments), np.inf])
    after = edges.searchsorted(points.times)
    distances = np.minimum(edges[after] - points.times, points.times - edges[after - 1])
    closest = distances.argsort(kind="stable")[: limit // 4 if moments else 0]
    extremes = select_extremes(points, (limit - len(closest)) // POINTS_PER_INTERVAL)
    return np.union1d(closest, extremes)
