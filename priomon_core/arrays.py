"""What the loops over rows need of C, where nothing is compiled. cells.pxd has the same functions
in C.
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect_right
from typing import Any


def alloc_ints(length: int) -> Any:
    """`length` zeros of 32 bits."""
    return array("i", bytes(4 * length))


alloc_uninitialized = alloc_ints  # in C, numbers that have to be written before they are read


def alloc_longs(length: int) -> Any:
    """`length` zeros of 64 bits."""
    return array("q", bytes(8 * length))


def view_ints(memory: Any) -> Any:
    """The memory of an array of C integers, of whatever shape."""
    return memoryview(memory).cast("B").cast("i")


def view_longs(memory: Any) -> Any:
    """The memory of an array of 64-bit integers."""
    view = memoryview(memory)
    return view.cast("B").cast("Q" if view.format == "Q" else "q")


def view_from(cells: Any, start: int) -> Any:
    """The same memory from cell `start` on."""
    return memoryview(cells)[start:]


def copy_ints(cells: Any, start: int, count: int, to: Any, at: int) -> None:
    """Copy `count` cells, from `start` on, to the cells of `to` from `at` on."""
    memoryview(to)[at : at + count] = memoryview(cells)[start : start + count]


def copy_longs(cells: Any, start: int, count: int, to: Any, at: int) -> None:
    """See `copy_ints`."""
    copy_ints(cells, start, count, to, at)


def free_cells(cells: Any) -> None:
    """Python frees its memory itself."""


def count_nonzero(held: Any, begin: int, end: int) -> int:
    """How many of some cells are not 0."""
    return sum(map(bool, held[begin:end]))


def first_above(cells: Any, count: int, number: int) -> int:
    """The place of the first of `count` rising cells that exceeds a number; `count` if none does."""
    return bisect_right(cells, number, 0, count)


def lowest_set_bit(bits: int) -> int:
    """The place of the lowest bit that is set."""
    return (bits & -bits).bit_length() - 1


logarithm, exponential = math.log, math.exp


truncate = int  # towards 0


def round_nearest(number: float) -> int:
    """The nearest whole number, the even one of two."""
    return round(number)
