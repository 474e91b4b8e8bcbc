"""The periods in which a metric has a fixed value, for simulated nodes and real agents alike."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from priomon_core.alarm_checks import Reading
from priomon_core.config import NEVER


@dataclass(frozen=True, slots=True)
class Spike:
    """The metric with the index `metric` has `value` from `start` to before `end` (ns)."""

    metric: int
    value: float
    start: int
    end: int


class Spikes:
    """The spikes of one node. Where two overlap, the one that was added later applies.

    A spike that falls between two samples is extended to the second one. Its end is therefore
    `NEVER` until a sample has been taken.

    Attributes:
        all: Every spike, in the order in which they were added.
    """

    def __init__(self, spikes: Iterable[Spike] = ()) -> None:
        self.all: list[Spike] = []
        # These refer to spikes by their index in `all`.
        self._current: list[int] = []  # those that had not ended at the last sample
        self._planned_ends: dict[int, int] = {}  # of those that wait for a sample
        self._set_values: dict[int, int] = {}  # by metric
        for spike in spikes:
            self.add(spike)

    def add(self, spike: Spike) -> None:
        """Add a spike that lasts at least until the first sample after its start."""
        self._planned_ends[self._open(spike)] = spike.end

    def set_value(self, metric: int, value: float | None, now: int) -> None:
        """Give a metric a fixed value until the next call. None only ends the previous value."""
        if metric in self._set_values:
            self._close(self._set_values.pop(metric), now)
        if value is not None:
            self._set_values[metric] = self._open(Spike(metric, value, now, NEVER))

    def _open(self, spike: Spike) -> int:
        self._current.append(len(self.all))
        self.all.append(replace(spike, end=NEVER))
        return self._current[-1]

    def _close(self, index: int, end: int) -> None:
        self.all[index] = replace(self.all[index], end=end)

    def note_sample(self, now: int) -> None:
        """Let the spikes that a sample at the time `now` has seen end."""
        for index in self._current:
            if index in self._planned_ends and self.all[index].start <= now:
                self._close(index, max(self._planned_ends.pop(index), now + 1))
        self._current = [index for index in self._current if self.all[index].end > now]

    def note_restart(self, now: int) -> None:
        """End the spikes that passed while the node was down."""
        self.note_sample(now - 1)

    def apply(self, sample: list[float], now: int) -> None:
        """Replace the spiking values in a sample. Samples must come in time order."""
        self.note_sample(now)
        for index in self._current:
            spike = self.all[index]
            if spike.start <= now:
                sample[spike.metric] = spike.value

    def apply_to_check(self, readings: dict[int, Reading], now: int) -> None:
        """Replace the spiking values in the readings of a check, which never ends a spike."""
        for index in self._current:
            spike = self.all[index]
            if spike.metric in readings and spike.start <= now < spike.end:
                readings[spike.metric] = spike.value

    def between(self, start: int, end: int) -> Iterator[Spike]:
        """Yield the spikes that apply at some time from `start` to before `end`."""
        return (spike for spike in self.all if spike.start < end and spike.end > start)
