"""Sorts the parsed rows of a recording by machine, and keeps them in a `Spill`.

The later steps load one column of one machine at a time.
"""

from array import array
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_sim.inputs.cells import normalise_name
from priomon_sim.inputs.csv_blocks import Floats
from priomon_sim.inputs.csv_file import CsvFile, TraceError
from priomon_sim.inputs.spill import Spill

MAX_MACHINES = 200_000
BUFFER_ROWS = 100_000  # so many rows are sorted by machine at once
MIN_PIECE_ROWS = 500  # a machine's shorter pieces are copied together, or they would load slowly
LINES_PER_FILE = 2**34  # a row's *place* is its file's number times this, plus its line
PLACES, TIMES, VALUES = range(3)  # the stored columns; each further metric follows


class RowStore:
    """The rows of all files of a recording."""

    def __init__(self, metrics: int) -> None:
        self.metrics = metrics
        self.files: list[CsvFile] = []
        self.spill = Spill()


class MachineRows:
    """The parsed rows of one machine: their places, times, and values for each metric."""

    def __init__(self, store: RowStore, file: CsvFile, host: str = "") -> None:
        self.host = host
        """The machine's name in a column of the file, if the rows have times to be joined by."""
        self.file = file
        """The first of its files."""
        self._store = store
        self._pieces = array("q")  # three numbers for each; see `add`
        self._length = 0

    def __len__(self) -> int:
        return self._length

    @property
    def times(self) -> Floats:
        """The time of each row."""
        return self.load(TIMES)

    def values(self, metric: int) -> Floats:
        """Return a metric's value in each row."""
        return self.load(VALUES + metric)

    def load(self, column: int) -> Floats:
        """Return one of the stored columns."""
        values, end = np.empty(self._length), 0
        for start, stride, count in zip(*[iter(self._pieces)] * 3, strict=True):
            self._store.spill.read(start + column * stride, values[end : (end := end + count)])
        return values

    def add(self, start: int, stride: int, count: int) -> None:
        """Append `count` rows, which are in the spill with `stride` from one column to the next."""
        self._pieces.extend((start, stride, count))
        self._length += count

    def rewrite(self, columns: Iterable[Floats], count: int) -> None:
        """Replace all rows by `count` others, which may be made from them meanwhile."""
        self._pieces = array("q", [self._store.spill.write(columns), count, count])
        self._length = count

    def replace(self, column: int, values: Floats) -> None:
        """Replace one of the stored columns."""
        own = (values if at == column else self.load(at) for at in self._list_columns())
        self.rewrite(own, len(self))

    def keep(self, rows: slice | NDArray[np.intp]) -> None:
        """Keep only the rows with these indexes, in this order."""
        count = len(range(len(self))[rows] if isinstance(rows, slice) else rows)
        self.rewrite((self.load(column)[rows] for column in self._list_columns()), count)

    def compact(self) -> None:
        """Copy many short pieces into one."""
        if len(self._pieces) // 3 > 4 + len(self) // MIN_PIECE_ROWS:
            self.keep(np.s_[:])

    def extend(self, other: MachineRows) -> None:
        """Append the rows from another file."""
        self._pieces += other._pieces
        self._length += other._length

    def merge(self, combine: Sequence[np.ufunc]) -> None:
        """Make one row of the rows with the same time, with a function for each metric."""
        _, first, inverse = np.unique(self.times, return_index=True, return_inverse=True)
        merged = first.argsort().argsort()[inverse]  # times keep the order in which they appear
        first.sort()

        def merge_columns() -> Iterator[Floats]:
            yield from (self.load(column)[first] for column in (PLACES, TIMES))
            for metric, function in enumerate(combine):
                values, result = self.values(metric), np.full(len(first), np.nan)
                is_known = ~np.isnan(values)
                if function is np.add:
                    result[merged[is_known]] = 0
                function.at(result, merged[is_known], values[is_known])
                yield result

        self.rewrite(merge_columns(), len(first))

    def locate(self, row: Any) -> tuple[CsvFile, int]:
        """Return the file and the line of a row."""
        file, line = divmod(int(self.load(PLACES)[row]), LINES_PER_FILE)
        return self._store.files[file], line

    def error(self, row: Any, message: str) -> TraceError:
        """Return an error that names the file and the line of a row."""
        file, line = self.locate(row)
        return file.error(line, message)

    def _list_columns(self) -> range:
        return range(VALUES + self._store.metrics)


class RowSorter:
    """Deals the rows of one file to their machines. All methods raise `TraceError`."""

    def __init__(self, store: RowStore, file: CsvFile, has_hosts: bool) -> None:
        self._store, self._file, self._has_hosts = store, file, has_hosts
        self._first_place = len(store.files) * LINES_PER_FILE
        store.files.append(file)
        self._numbers: dict[str, int] = {}
        self._spellings: dict[str, dict[str, int]] = {}  # the numbers by suffix and raw name
        self._machines: list[MachineRows] = []
        self._buffer: list[tuple[NDArray[np.int32], Floats]] = []
        self._buffered = 0

    def _number(self, name: str) -> int:
        """Return the number of the machine with a name. A new name gets the next one."""
        self._file.check_text(0, name)
        name = normalise_name(name)
        if name not in self._numbers:
            if len(self._numbers) == MAX_MACHINES:
                self._file.refuse_unless_stored(
                    0, f"found more than {MAX_MACHINES:,} machines, which is the limit"
                )
            self._numbers[name] = len(self._machines)
            self._machines.append(MachineRows(self._store, self._file, name * self._has_hosts))
        return self._numbers[name]

    def number_all(self, names: Sequence[str], suffix: str = "") -> NDArray[np.int32]:
        """Return the number of the machine with each name and a suffix."""
        numbers = self._spellings.setdefault(suffix, {})
        try:
            return np.fromiter(map(numbers.__getitem__, names), np.int32, len(names))
        except KeyError:
            numbers |= {name: self._number(name + suffix) for name in dict.fromkeys(names)}
            return self.number_all(names, suffix)

    def add(self, machines: NDArray[np.int32], table: Floats) -> None:
        """Add rows: the number of each one's machine, and their lines, times and values."""
        if np.isinf(table).any():
            line = table[PLACES, np.isinf(table).any(axis=0)].min()
            self._file.refuse_unless_stored(int(line), "expected a finite number")
        table[PLACES] += self._first_place
        self._buffer.append((machines, table))
        self._buffered += len(machines)
        if self._buffered >= BUFFER_ROWS:
            self._flush()

    def finish(self) -> dict[str, MachineRows]:
        """Return the rows of each machine."""
        if self._buffer:
            self._flush()
        for rows in self._machines:
            rows.compact()
        return dict(zip(self._numbers, self._machines, strict=True))

    def _flush(self) -> None:
        machines, table = (np.concatenate(each, -1) for each in zip(*self._buffer, strict=True))
        self._buffer, self._buffered = [], 0
        start = self._store.spill.write([table.take(machines.argsort(kind="stable"), axis=1)])
        counts = np.bincount(machines)
        for machine in np.flatnonzero(counts).tolist():
            self._machines[machine].add(start, len(machines), count := counts.item(machine))
            start += count
