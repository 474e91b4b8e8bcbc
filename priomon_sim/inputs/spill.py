"""Keeps arrays in a temporary file, so that a recording needs little memory at any size."""

import math
import mmap
import os
import weakref
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from tempfile import SpooledTemporaryFile, gettempdir
from typing import Any, Protocol
lazy from multiprocessing.reduction import DupFd

import numpy as np
from numpy.typing import NDArray

from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.csv_file import TraceError

MEMORY_BYTES = 4_000_000  # a smaller recording needs no file
FLOAT_BYTES = 8
# Many machines have short rows next to each other. These are read in pages, to save system calls.
SHORT_FLOATS = 256
PAGE_FLOATS = 4096
MAX_PAGES = 100


class Rows(Protocol):
    """An array, or something that loads an array's rows when it is indexed."""

    def __len__(self) -> int: ...

    def __getitem__(self, rows: Any, /) -> Any: ...


class Spill:
    """A growing sequence of floats. Its file has no name, and goes with the last reference."""

    def __init__(self, inherited: Any = None) -> None:
        self._file: Any = (
            os.fdopen(inherited.detach(), "rb") if inherited else SpooledTemporaryFile(MEMORY_BYTES)  # noqa: SIM115
        )
        self._length = 0
        self._pages: dict[int, Floats] = {}
        self._room = MEMORY_BYTES // FLOAT_BYTES  # for `keep`
        self.close = weakref.finalize(self, _close, self._file)

    def __reduce__(self) -> tuple[Any, ...]:
        """Let a worker process that is being started `map` the same file."""
        return Spill, (DupFd(self._file.fileno()),)

    def write(self, arrays: Iterable[Floats]) -> int:
        """Append arrays, and return the position of their first number. Raises `TraceError`."""
        start = self._length
        try:
            for values in arrays:  # creating one may move the file's position
                self._file.seek(self._length * FLOAT_BYTES)
                self._file.write(np.ascontiguousarray(values, float).data)
                self._length += values.size
            self._file.flush()
        except OSError as error:
            raise TraceError(
                f"cannot keep the recording's numbers in {gettempdir()} ({error.strerror}); "
                "free some space, or set TMPDIR to another folder"
            ) from error
        return start

    def read(self, start: int, into: Floats) -> None:
        """Fill an array with the numbers from a position on."""
        offset, size = start % PAGE_FLOATS, PAGE_FLOATS + SHORT_FLOATS
        if len(into) > SHORT_FLOATS or (page := start - offset) + size > self._length:
            self._file.seek(start * FLOAT_BYTES)
            self._file.readinto(into.data)
            return
        if page not in self._pages:
            if len(self._pages) == MAX_PAGES:
                self._pages.clear()
            self.read(page, self._pages.setdefault(page, np.empty(size)))
        into[:] = self._pages[page][offset : offset + len(into)]

    def keep(self, columns: Iterable[Floats], *shape: int) -> Rows:
        """Return the array with these columns, which is on the disk unless there is room for it."""
        if math.prod(shape) > self._room:
            self._file.rollover()
            return DiskArray(self, self.write(columns), shape)
        self._room -= math.prod(shape)
        values = np.array([*columns]).T.reshape(shape)
        values.flags.writeable = False  # runs share it
        return values

    def map(self) -> mmap.mmap:
        """Map the file. Unlike `read`, this is safe in forked processes, which share a position."""
        return mmap.mmap(self._file.fileno(), 0, access=mmap.ACCESS_READ)


def _close(file: Any) -> None:
    with suppress(OSError):  # on a full disk, closing tries to write again
        file.close()


@dataclass(frozen=True, slots=True)
class DiskArray:
    """An array of which only the rows that are asked for take memory, and only meanwhile."""

    spill: Spill
    start: int
    shape: tuple[int, ...]

    def __len__(self) -> int:
        return self.shape[0]

    def __getitem__(self, rows: Any) -> Any:
        whole = np.ndarray(self.shape, float, self.spill.map(), self.start * FLOAT_BYTES, order="F")
        return whole[rows].copy()

    def __array__(self, dtype: object = None, copy: object = None) -> Any:
        return self[:]


@dataclass(frozen=True, slots=True)
class Selection:
    """Some `rows` of a `source`, which are loaded only when an array of indexes asks for them."""

    source: Rows
    rows: range | NDArray[np.integer]

    def __len__(self) -> int:
        return len(self.rows)

    def __getitem__(self, indexes: NDArray[np.intp]) -> Any:
        rows = self.rows
        return self.source[indexes + rows.start if isinstance(rows, range) else rows[indexes]]
