"""Pure-Python versions of the C helpers in arrays.pxd.

Compiled modules use the inline C functions, whose arrays are raw pointers. Uncompiled modules
import these functions instead, whose arrays are `array.array` or `memoryview` objects.
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect_right
from typing import Any, TypeVar

_Record = TypeVar("_Record", bound=tuple[Any, ...])

logarithm = math.log
exponential = math.exp
truncate = int
round_nearest = round  # ties go to the even integer, as in C
bit_length = int.bit_length  # the C version takes only positive numbers


def as_tuple(record: _Record) -> _Record:
    """Return a named tuple itself. Compiled code then unpacks it directly, without an iterator."""
    return record


def lowest_set_bit(bits: int) -> int:
    """Return the index of the lowest bit that is set."""
    return (bits & -bits).bit_length() - 1


def prefetch_item(items: list[Any], index: int) -> None:
    """Do nothing. The C version starts to load an item's object into the processor's cache."""


def alloc_ints(length: int) -> Any:
    """Return an array of 32-bit zeros."""
    return array("i", bytes(4 * length))


alloc_uninitialized = alloc_ints  # the C version does not clear the memory


def alloc_longs(length: int) -> Any:
    """Return an array of 64-bit zeros."""
    return array("q", bytes(8 * length))


def free_cells(cells: Any) -> None:
    """Do nothing: only the C version has to free memory."""


def view_ints(memory: Any) -> Any:
    """Return a flat view of a buffer of 32-bit integers."""
    return memoryview(memory).cast("B").cast("i")


def view_longs(memory: Any) -> Any:
    """Return a flat view of a buffer of 64-bit integers."""
    view = memoryview(memory)
    return view.cast("B").cast("Q" if view.format == "Q" else "q")


def view_from(cells: Any, start: int) -> Any:
    """Return a view of an array from index `start` on, like `cells + start` in C."""
    return memoryview(cells)[start:]


def copy_ints(cells: Any, start: int, count: int, to: Any, at: int) -> None:
    """Copy `count` 32-bit integers from `cells[start:]` to `to[at:]`."""
    memoryview(to)[at : at + count] = memoryview(cells)[start : start + count]


copy_longs = copy_ints  # only the C version depends on the size of the cells


def count_nonzero(cells: Any, begin: int, end: int) -> int:
    """Count the cells in `cells[begin:end]` that are not 0. No cell may be negative."""
    return sum(map(bool, cells[begin:end]))


def first_above(cells: Any, count: int, number: int) -> int:
    """Return the index of the first of `count` sorted cells that exceeds `number`, or `count`."""
    return bisect_right(cells, number, 0, count)
