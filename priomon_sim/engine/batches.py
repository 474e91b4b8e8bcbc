"""The messages or timers of an `ArrayProtocol`, kept as batches of arrays until they are due."""

from collections.abc import Callable, Iterator
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.errors import SettingError
from priomon_sim.array_protocol import Handler

LOST = 0  # the delay, in steps, that marks a message as lost

Batch = list[NDArray[Any]]  # columns of equal length


class PendingBatches:
    """Batches by the step in which they are due, and by their handler.

    `wake(step)` is called for each step that has a batch. `method` is for error messages.
    """

    def __init__(self, method: str, wake: Callable[[int], None]) -> None:
        self._method = method
        self._wake = wake
        self._by_step: dict[int, dict[Handler, list[Batch]]] = {}

    def add(self, handler: Handler, batch: Batch, step: int, delays: NDArray[Any]) -> None:
        """Keep a copy of each row until its delay after `step` has passed, unless it is `LOST`."""
        if not len(delays):
            return
        order = delays.argsort(kind="stable")
        delays, *batch = (column.take(order, axis=0) for column in (delays, *batch))
        starts = [0, *((delays[1:] != delays[:-1]).nonzero()[0] + 1).tolist()]
        # A slice keeps its whole batch in memory, so the rows that wait very long get a copy.
        long_delay = 2 * delays.item(len(delays) // 2)
        for start, end in zip(starts, [*starts[1:], None], strict=True):
            delay = delays.item(start)
            if delay == LOST:
                continue
            part = [column[start:end] for column in batch]
            if delay > long_delay:
                part = [column.copy() for column in part]
            if step + delay not in self._by_step:
                self._by_step[step + delay] = {}
                self._wake(step + delay)
            self._by_step[step + delay].setdefault(handler, []).append(part)

    def take(self, step: int) -> Iterator[tuple[Handler, Batch]]:
        """Remove the rows that are due in a step, and yield one batch for each handler."""
        for handler, batches in self._by_step.pop(step, {}).items():
            if len(set(map(len, batches))) > 1:
                raise SettingError(
                    f"{self._method}: the calls for {handler.__name__}() differ in their number of "
                    "columns; give each kind its own handler"
                )
            yield handler, [np.concatenate(columns) for columns in zip(*batches, strict=True)]


def select_rows(batch: Batch, is_kept: NDArray[np.bool_]) -> Batch:
    """Return the rows of a batch for which `is_kept` is true."""
    if is_kept.all():
        return batch
    rows = is_kept.nonzero()[0]
    return [column.take(rows, axis=0) for column in batch]
