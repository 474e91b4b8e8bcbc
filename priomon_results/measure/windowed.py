"""Collects values together with their times, so that the warm-up can be left out later.

The end of the warm-up is known only when the run is over, but it is always the edge of a window
(see warmup.py). The values of one window can therefore be combined, which bounds their memory.
"""

from abc import ABC, abstractmethod
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import NEVER
from priomon_results.measure.arrays import Floats, Integers
from priomon_results.measure.warmup import Windows
from priomon_results.stats.histogram import Histogram, bin_indexes

MAX_CHUNKS = 8
MAX_LOOSE_ROWS = 1024

Columns = tuple[NDArray[Any], ...]  # the first has the times (ns)


class _Windowed(ABC):
    """A table that grows in chunks, and combines its rows from time to time."""

    def __init__(self, windows: Windows, *empty: NDArray[Any]) -> None:
        self._windows = windows
        self._combined: list[Columns] = [(np.zeros(0, np.int64), *empty)]
        self._loose: list[Columns] = []

    @abstractmethod
    def _combine(self, window: Integers, columns: Columns) -> Columns:
        """Combine the rows that have the same `window`, which becomes the first column."""

    def _append(self, *columns: NDArray[Any]) -> None:
        if not len(columns[0]):
            return
        loose = self._loose
        loose.append(columns)
        if len(loose) > MAX_CHUNKS or sum(len(chunk[0]) for chunk in loose) > MAX_LOOSE_ROWS:
            self._combined.append(self._combine_chunks(loose))
            loose.clear()
        if len(self._combined) > MAX_CHUNKS:
            self._combined = [self._combine_chunks(self._combined)]

    def _combine_chunks(self, chunks: list[Columns]) -> Columns:
        times, *others = _concatenate(chunks)
        # The latest time may yet become an edge.
        edges = np.array(sorted([*self._windows.edges(), int(times.max())]))
        edges = edges[edges.searchsorted(times.min(), "right") - 1 :]
        window, *others = self._combine(edges[1:].searchsorted(times, "right"), tuple(others))
        return edges[window], *others

    def _columns(self) -> Columns:
        return _concatenate(self._combined + self._loose)


def _concatenate(chunks: list[Columns]) -> Columns:
    return chunks[0] if len(chunks) == 1 else tuple(map(np.concatenate, zip(*chunks, strict=True)))


class WindowedSums(_Windowed):
    """The sums of the columns of a table that is `width` columns wide."""

    def __init__(self, windows: Windows, width: int) -> None:
        super().__init__(windows, np.zeros((0, width)))

    def add(self, times: Integers, rows: NDArray[Any]) -> None:
        """Add one row for each of the `times` (ns)."""
        self._append(times, rows)

    def since(self, start: int) -> Floats:
        """Return the sums from `start` (ns) on, which must be the edge of a window."""
        times, rows = self._columns()
        return np.asarray(rows[times >= start].sum(axis=0))

    def _combine(self, window: Integers, columns: Columns) -> Columns:
        sums = np.column_stack([np.bincount(window, column) for column in columns[0].T])
        return np.arange(len(sums)), sums


class WindowedHistogram(_Windowed):
    """A weighted histogram. Of each window and bin, it keeps the largest value and the weight."""

    def __init__(self, windows: Windows) -> None:
        super().__init__(windows, np.zeros(0), np.zeros(0))

    def add(self, times: Integers, values: Floats, weights: NDArray[Any]) -> None:
        """Add a value with a positive weight for each of the `times` (ns)."""
        self._append(times, values, weights)

    def between(self, start: int, end: int = NEVER) -> Histogram:
        """Return the histogram of the time between two edges of windows (ns)."""
        times, values, weights = self._columns()
        histogram = Histogram()
        histogram.add(values, weights * ((times >= start) & (times < end)))
        return histogram

    def _combine(self, window: Integers, columns: Columns) -> Columns:
        values, weights = columns
        cells = bin_indexes(values)
        cells -= cells.min()
        width = int(cells.max()) + 1
        cells += window * width
        sums = np.bincount(cells, weights)
        largest = np.zeros(len(sums))
        np.maximum.at(largest, cells, values)
        filled = np.flatnonzero(sums > 0)
        return filled // width, largest[filled], sums[filled]
