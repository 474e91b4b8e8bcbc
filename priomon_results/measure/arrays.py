"""Provides the array types and operations that several measures use."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

Booleans = NDArray[np.bool_]
Floats = NDArray[np.float64]
Integers = NDArray[np.int64]
Records = NDArray[Any]  # a structured array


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
