"""Provides the array types and operations that several measures use."""

from typing import Any

import numpy as np
from numpy.typing import NDArray

Booleans = NDArray[np.bool_]
type Floats = NDArray[np.float64]
Integers = NDArray[np.int64]
Records = NDArray[Any]  # a structured array

MAX_CELLS_PER_KEY = 8  # up to this, a table of all possible keys is faster than sorting


class SelectedRows:
    """Stands for `table[rows]`, but copies only the cells that are read."""

    def __init__(self, table: NDArray[Any] | SelectedRows | CappedCells, rows: Integers) -> None:
        self._table = table
        self._rows = rows

    def __getitem__(self, index: Any) -> Any:
        rows, *others = index if isinstance(index, tuple) else (index,)
        return self._table[self._rows[rows], *others]


class CappedCells:
    """Stands for `np.minimum(table, limit)`, but computes only the cells that are read."""

    def __init__(self, table: NDArray[Any], limit: int) -> None:
        self._table = table
        self._limit = limit

    def __getitem__(self, index: Any) -> Any:
        return np.minimum(self._table[index], self._limit)


def are_identical(first: NDArray[Any], second: NDArray[Any]) -> bool:
    """Compare two arrays of one type and shape. On small ones, `np.array_equal` is much slower."""
    return first.tobytes() == second.tobytes()


def to_cells(values: Floats) -> Any:
    """Return an array as nested lists, with None for the values that are not finite."""
    cells = values.astype(object)
    cells[~np.isfinite(values)] = None
    return cells.tolist()


def number_distinct(keys: Integers) -> tuple[Integers, Integers]:
    """Return the distinct non-negative `keys` in order, and the position of each key among them."""
    size = keys.max(initial=0) + 1
    if size > MAX_CELLS_PER_KEY * len(keys):
        return np.unique(keys, return_inverse=True)
    is_used = np.zeros(size, np.bool_)
    is_used[keys] = True
    return np.flatnonzero(is_used), (is_used.cumsum() - 1)[keys]


def expand_ranges(starts: Integers, stops: Integers) -> tuple[Integers, Integers]:
    """Return the index i and the number, for every number of every `range(starts[i], stops[i])`."""
    counts = np.maximum(stops - starts, 0)
    indexes = np.repeat(np.arange(len(counts)), counts)
    return indexes, (stops - counts.cumsum())[indexes] + np.arange(len(indexes))


def stable_order(numbers: Integers) -> NDArray[np.intp]:
    """Return the indexes that stably sort non-negative integers.

    The integers are narrowed first, because numpy sorts 16-bit values ten times as fast.
    """
    return np.argsort(numbers.astype(np.min_scalar_type(numbers.max(initial=0))), kind="stable")
