"""Keeps the constructor of 0.2.0's `Table` working. PrioMon itself does not use it."""

from __future__ import annotations

from collections.abc import Callable, Sequence, Set

from priomon_sim.inputs.csv_header import Header, choose_header, column_key
from priomon_sim.inputs.csv_table import CsvFile, CsvTable


class Table(CsvTable):
    """A table whose header is the line with normalised names that `is_header` accepts.

    `expected` describes that line for the `TraceError`.
    """

    def __init__(
        self, file: CsvFile, is_header: Callable[[Set[str]], bool], expected: str = ""
    ) -> None:
        def accepts(names: Sequence[str]) -> bool:
            return is_header({*map(column_key, names)})

        headers = (choose_header(file.sample, mark, accepts) for mark in file.separators)
        header = max(filter(None, headers), key=Header.rank, default=None)
        if header is None:
            raise file.error(1, f"found no header with {expected}")
        super().__init__(file, header)
