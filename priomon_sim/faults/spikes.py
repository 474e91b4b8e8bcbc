"""The periods in which a metric has a fixed value, for simulated nodes and real agents alike.

An *exact* spike is read like the same values in a trace: a sample can miss it, or average it with
the values around it. Of any other spike, some sample always has the full value.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace

from priomon_core.config import NEVER
from priomon_sim.inputs.row_means import average_rows

MIN_STEP_NS = 1_000_000

# Returns the value that a metric (its index) would have at a time (ns) without any spike.
type Background = Callable[[int, int], float]


@dataclass(frozen=True, slots=True)
class Spike:
    """The metric with the index `metric` has `value` from `start` to before `end` (ns).

    If `step` is not 0, the spike is averaged like a trace whose rows last that long. A check
    between samples then covers the last `check_window` ns.
    """

    metric: int
    value: float
    start: int
    end: int
    is_exact: bool = field(default=False, metadata={"optional": True})
    step: int = field(default=0, metadata={"optional": True})
    check_window: int = field(default=0, metadata={"optional": True})


class Spikes:
    """The spikes of one node. Where two overlap, the one that was added later applies.

    Unless it is exact, a spike that falls between two samples is extended to the second one. Its
    end is therefore `NEVER` until a sample has been taken. Without a `background`, a spike is
    averaged with the reading that it changes.

    Attributes:
        all: Every spike, in the order in which they were added.
    """

    def __init__(self, spikes: Iterable[Spike] = (), background: Background | None = None) -> None:
        self.all: list[Spike] = []
        self._background = background
        self._sampled_at: int | None = None
        # These refer to spikes by their index in `all`.
        self._added: dict[Spike, int] = {}
        self._current: list[int] = []  # those that a later reading may cover
        self._planned_ends: dict[int, int] = {}  # of those that wait for a sample
        self._sampled_after: dict[int, int] = {}  # the time of the first sample after the end
        self._set_values: dict[int, int] = {}  # by metric
        for spike in spikes:
            self.add(spike)

    def add(self, spike: Spike) -> None:
        """Add a spike."""
        index = self._added[spike] = self._open(spike)
        if spike.is_exact:
            self._close(index, spike.end)
        else:
            self._planned_ends[index] = spike.end

    def set_value(self, metric: int, value: float | None, now: int) -> None:
        """Give a metric a fixed value until the next call. None only ends the previous value."""
        if metric in self._set_values:
            self._close(self._set_values.pop(metric), now)
        if value is not None:
            self._set_values[metric] = self._open(Spike(metric, value, now, NEVER))

    def _open(self, spike: Spike) -> int:
        self.all.append(replace(spike, end=NEVER))
        self._current.append(len(self.all) - 1)
        return len(self.all) - 1

    def _close(self, index: int, end: int) -> None:
        self.all[index] = replace(self.all[index], end=end)

    def note_sample(self, now: int) -> None:
        """Let the spikes that a sample at the time `now` has seen end."""
        self._sampled_at = now
        for index in self._current:
            if index in self._planned_ends and self.all[index].start <= now:
                self._close(index, max(self._planned_ends.pop(index), now + 1))
            if self.all[index].end <= now:
                self._sampled_after.setdefault(index, now)
        self._current = [
            index
            for index in self._current
            if self.all[index].end + self.all[index].check_window > now
        ]

    def note_restart(self, now: int) -> None:
        """End the spikes that passed while the node was down."""
        self.note_sample(now - 1)
        self._sampled_at = None

    def apply(self, sample: list[float], now: int) -> None:
        """Replace the spiking values in a sample. Samples must come in time order."""
        window = 0 if self._sampled_at is None else now - self._sampled_at
        for metric, spikes in self._find_started(now).items():
            sample[metric] = self._read(spikes, sample[metric], now, window)
        self.note_sample(now)

    def apply_to_check(self, readings: dict[int, float], now: int) -> None:
        """Replace the spiking values in the readings of a check, which never ends a spike."""
        for metric, spikes in self._find_started(now).items():
            if metric in readings:
                window = min(now, max(spike.check_window for spike in spikes))
                readings[metric] = self._read(spikes, readings[metric], now, window)

    def _find_started(self, now: int) -> dict[int, list[Spike]]:
        """Return the current spikes that have started, by metric and the last added first."""
        started: dict[int, list[Spike]] = {}
        for index in reversed(self._current):
            if (spike := self.all[index]).start <= now:
                started.setdefault(spike.metric, []).append(spike)
        return started

    def _read(self, spikes: list[Spike], reading: float, now: int, window: int) -> float:
        """Apply one metric's spikes to a reading, which covers `window` ns if it is a mean."""
        if (latest := _find_at(spikes, now)) and not latest.step:
            return latest.value
        averaged = [spike for spike in spikes if spike.step and spike.end > now - window]
        if not averaged:
            return reading
        metric, step = averaged[0].metric, averaged[0].step
        rows = []
        for age in reversed(range(max(1, round(window / step)))):
            time = now - age * step
            if spike := _find_at(averaged, time):
                rows.append(spike.value)
            else:
                rows.append(self._background(metric, time) if self._background else reading)
        return average_rows(rows, 0, len(rows) - 1)

    def between(self, start: int, end: int) -> Iterator[Spike]:
        """Yield the spikes that apply at some time from `start` to before `end`."""
        return (spike for spike in self.all if spike.start < end and spike.end > start)

    def last_readable(self, added: Spike) -> int:
        """Return the last time at which a sample can show a spike; about `NEVER` until known."""
        index = self._added[added]
        return self._sampled_after.get(index, NEVER) if added.step else self.all[index].end - 1

    def is_overridden(self, added: Spike) -> bool:
        """Return whether a later spike or a set value has replaced some or all of a spike."""
        own, *later = self.all[self._added[added] :]
        return any(
            other.metric == own.metric and other.start < own.end and other.end > own.start
            for other in later
        )


def _find_at(spikes: list[Spike], time: int) -> Spike | None:
    return next((spike for spike in spikes if spike.start <= time < spike.end), None)
