"""The values that the machines of a run really have, as step functions of time.

Samples read these functions, and accuracy is measured against them. Nodes find their rows on a
regular grid; row_starts.py decides when each row really begins.
"""

import math
from collections.abc import Iterable, Sequence
from functools import partial
from random import Random

import numpy as np
from numpy.typing import NDArray

from priomon_core.alarm_checks import Reading
from priomon_sim.engine.row_starts import ReadingPlan, RowStarts
from priomon_sim.faults.spikes import Spike, Spikes
from priomon_sim.inputs.row_means import Averaging, RowMeans

GOLDEN_FRACTION = (math.sqrt(5) - 1) / 2
LOOK_AHEAD_ROWS = 256  # see `TrueValues.calm_until`


def draw_phases(nodes: int, step: int, seed: int) -> list[int]:
    """Return how far (ns) each node is into its first row when the run starts.

    Each phase is uniformly distributed, so it is independent of the node's samples and rounds.
    Multiples of the golden ratio cover the step evenly for any number of nodes, so the nodes do not
    all move on to their next row at once.
    """
    first = Random(f"{seed} workload").random()
    return [int((first + node * GOLDEN_FRACTION) % 1 * step) for node in range(nodes)]


class TrueValues:
    """Every node's metric values at every time (ns) of a run, whether or not the node is up.

    The past is final, apart from the time since a real agent's last sample. The future can still
    change through `spikes`, and depends on when the nodes take their samples.

    Attributes:
        series: By node: float64 [rows, metrics]. The rows repeat if the run is longer.
        row_lengths: By node: the duration of a row.
        step: The shortest of those.
        phases: By node: see `draw_phases`. By default, rows change halfway between the multiples
            of their length, so that a node that samples at that interval reads each row in turn.
        spikes: By node, for the nodes that have any.
        row_starts: By node, unless its rows begin on their grid.
        is_sampled: Whether the rows are real agents' samples, between which nothing is known.

    With `averaging`, nodes read some metrics as means of several rows. That argument and `step`
    have one value for all nodes, or a list with one for each. Without `readings`, the rows begin
    exactly on their grid.
    """

    def __init__(
        self,
        series: Sequence[NDArray[np.float64]],
        step: int | list[int],
        phases: Sequence[int] | None = None,
        spikes: Iterable[tuple[int, Spike]] = (),
        is_sampled: bool = False,
        averaging: Averaging | list[Averaging | None] | None = None,
        readings: ReadingPlan | None = None,
    ) -> None:
        self.series = [np.asarray(rows, np.float64) for rows in series]
        self.row_lengths = step if isinstance(step, list) else [step] * len(series)
        self.step = min(step) if isinstance(step, list) else step
        self.phases = [length // 2 for length in self.row_lengths] if phases is None else phases
        self.is_sampled = is_sampled
        averagings = averaging if isinstance(averaging, list) else [averaging] * len(series)
        self._means = [
            RowMeans(rows, each) if each else None
            for rows, each in zip(self.series, averagings, strict=True)
        ]
        self._averaged = [each.metrics if each else () for each in averagings]
        self.row_starts = {
            node: RowStarts(rows, self.row_lengths[node], self.phases[node], readings)
            for node, rows in enumerate(self.series)
            if readings
        }
        self.spikes: dict[int, Spikes] = {}
        for node, spike in spikes:
            self.spikes_of(node).add(spike)

    def keep_rows_on_grid(self) -> None:
        """Let the rows begin on their grid, as if there were no `readings`."""
        self.row_starts.clear()

    def spikes_of(self, node: int) -> Spikes:
        """Return the spikes of a node, in order to change them."""
        return self.spikes.setdefault(node, Spikes(background=partial(self._read_row, node)))

    def _read_row(self, node: int, metric: int, time: int) -> float:
        rows = self.series[node]
        return rows.item((time + self.phases[node]) // self.row_lengths[node] % len(rows), metric)

    def sample(self, node: int, now: int) -> list[float]:
        """Take a sample of a node's metrics."""
        rows, row = self.series[node], (now + self.phases[node]) // self.row_lengths[node]
        values: list[float] = rows[row % len(rows)].tolist()
        if means := self._means[node]:
            means.apply_to_sample(values, row)
        if starts := self.row_starts.get(node):
            starts.note_sample(now)
        if node in self.spikes:
            self.spikes[node].apply(values, now)
        return values

    def check(self, node: int, metrics: Iterable[int], now: int) -> dict[int, Reading]:
        """Read some of a node's metrics between two samples, without affecting those."""
        rows, row = self.series[node], (now + self.phases[node]) // self.row_lengths[node]
        readings: dict[int, Reading] = {i: rows.item(row % len(rows), i) for i in metrics}
        if means := self._means[node]:
            means.apply_to_check(readings, row)
        if node in self.spikes:
            self.spikes[node].apply_to_check(readings, now)
        return readings

    def calm_until(self, node: int, metric: int, threshold: float, now: int) -> int:
        """Return a time before which only a spike can take a reading across a threshold."""
        if metric in self._averaged[node]:  # a mean also depends on earlier rows
            return now
        rows, row = self.series[node], (now + self.phases[node]) // self.row_lengths[node]
        ahead = rows[row % len(rows) :, metric][:LOOK_AHEAD_ROWS]
        is_calm = np.isfinite(ahead) & ((ahead >= threshold) == (ahead[0] >= threshold))
        calm_rows = len(ahead) if is_calm.all() else int(is_calm.argmin())
        return (row + calm_rows) * self.row_lengths[node] - self.phases[node]

    def note_sample(self, node: int, now: int) -> None:
        """Record that a real agent has taken a sample; see `Spikes` and `RowStarts`."""
        if starts := self.row_starts.get(node):
            starts.note_sample(now)
        if node in self.spikes:
            self.spikes[node].note_sample(now)

    def note_check(self, node: int, now: int) -> None:
        """Record that a node has published a check; see `RowStarts`."""
        if starts := self.row_starts.get(node):
            starts.note_check(now)

    def note_restart(self, node: int, now: int) -> None:
        """Record that a node has started again; see `Spikes`."""
        if means := self._means[node]:
            means.note_restart()
        if node in self.spikes:
            self.spikes[node].note_restart(now)

    def steps(
        self, node: int, start: int, end: int
    ) -> tuple[NDArray[np.int64], NDArray[np.float64]]:
        """Return a node's values from `start` to before `end`, as times and a row for each time.

        The times rise from `start`. Each row holds until the next time, and may equal the next row.
        """
        rows, (first_row, changes) = self.series[node], self._list_changes(node, start, end)
        times = np.concatenate(([start], changes))
        spikes = list(self.spikes[node].between(start, end)) if node in self.spikes else []
        if edges := [at for spike in spikes for at in (spike.start, spike.end) if start < at < end]:
            times = np.union1d(times, edges)
        values = rows[(first_row + changes.searchsorted(times, "right")) % len(rows)]
        for spike in spikes:
            first, last = times.searchsorted([spike.start, spike.end])
            values[first:last, spike.metric] = spike.value
        return times, values

    def _list_changes(self, node: int, start: int, end: int) -> tuple[int, NDArray[np.int64]]:
        if starts := self.row_starts.get(node):
            return starts.list_starts(start, end)
        step = self.row_lengths[node]
        row, elapsed = divmod(start + self.phases[node], step)
        return row, np.arange(start + step - elapsed, end, step, dtype=np.int64)
