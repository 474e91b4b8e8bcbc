"""Checks alarm thresholds between samples, so that an alarm does not wait for the next one.

A check is a quick reading of a few metrics; for CPU and network, it is the mean of the last second.
Most checks are not published. Filters and counters see only those that are, as samples.

*Flapping.* A value that hovers at its threshold would cross it with every other check. So checks
may publish only a few slight crossings in a row, and further ones wait for the next sample, until
the value has been calm for a while. A clear crossing never waits.

*Following.* The reading that crosses is often caught halfway through a change, so it cannot stand
for the rest of a period. Until the second sample after its last crossing, a metric is therefore
*followed*: once a second, a reading is published if it has moved (`MetricGate.has_moved`).
The seconds count from the sample, and not from the crossing, so that each moment is shown once.
state/follow_ups.py decides which of these updates spread at once.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import isfinite

from priomon_core.config import SECOND
from priomon_core.errors import SampleError
from priomon_core.filter import Change, MetricGate
from priomon_core.metrics import CPU, LOAD, MEMORY, NETWORK, SWAP, Metric

DEFAULT_ALARM_EVERY_NS = SECOND // 4
CHECK_WINDOW_NS = SECOND  # of a mean; a shorter one is mostly noise
FOLLOWED_SAMPLES = 2  # the first may come right after the crossing
# The metrics whose collectors are quick. Storage, devices, commands and probes may block.
QUICK_METRICS = {metric.name: metric for metric in (CPU, MEMORY, NETWORK, LOAD, SWAP)}
MEAN_METRICS = (CPU.name, NETWORK.name)

CLEAR_CROSSING_BOUNDS = 0.5
SLIGHT_CROSSING_BURST = 8
SLIGHT_CROSSING_INTERVAL_NS = 30 * SECOND  # a metric earns one more in each calm interval

Reading = float  # of one metric, in a check


def has_own_threshold(metric: Metric) -> bool:
    """Return whether a metric has an alarm threshold other than the default of a quick metric."""
    default = QUICK_METRICS.get(metric.name)
    return metric.alarm is not None and (default is None or metric.alarm != default.alarm)


def is_checkable(metric: Metric) -> bool:
    """Return whether a metric is quick to read, and has a threshold that a user has set."""
    return metric.name in QUICK_METRICS and has_own_threshold(metric)


def select_checked(metrics: Sequence[Metric], sample_every: int, alarm_every: int) -> list[int]:
    """Return the indexes of the metrics that are checked. An `alarm_every` of 0 means never."""
    if not 0 < alarm_every < sample_every:
        return []
    return [
        index
        for index, metric in enumerate(metrics)
        if is_checkable(metric)
        and (metric.name not in MEAN_METRICS or sample_every >= CHECK_WINDOW_NS)
    ]


class AlarmChecks:
    """Decides which checks of one node are published. Readings are keyed by the metric's index.

    Attributes:
        indexes: The metrics to read.
    """

    def __init__(self, gates: tuple[MetricGate, ...], indexes: list[int]) -> None:
        self.indexes = indexes
        self._gates = gates
        self._recovered_at = dict.fromkeys(indexes, 0)  # when a metric has its whole burst again
        self._samples_left = dict.fromkeys(indexes, 0)  # for which a metric is still followed
        self._second_ends = 0

    def select(self, readings: Mapping[int, Reading], now: int) -> list[Change]:
        """Return the changes to publish. An invalid reading is left for a sample to report."""
        ends_second = now >= self._second_ends
        if ends_second:
            self._second_ends = now + CHECK_WINDOW_NS
        changes = []
        for index, value in readings.items():
            gate = self._gates[index]
            crosses = gate.crosses(value)
            is_due = ends_second and self._samples_left[index] > 0
            if not (crosses or is_due) or not self._locate(gate, value):
                continue
            is_admitted = crosses and self._admit(gate, index, now)
            if is_admitted or (is_due and gate.has_moved(value)):
                gate.overrule_filter(now)
                changes.append((index, gate.level(value, now, False)))
                if crosses:
                    self._samples_left[index] = FOLLOWED_SAMPLES
        return changes

    def is_calm(self, readings: Mapping[int, Reading]) -> bool:
        """Return whether readings can be left out until one of these crosses its threshold."""
        for index, value in readings.items():
            gate = self._gates[index]
            if self._samples_left[index] or gate.crosses(value):
                return False
        return True

    def _locate(self, gate: MetricGate, value: float) -> bool:
        """Give a gate the position of a reading, and return whether the reading is valid."""
        try:
            gate.position = gate.rule.locate(value)
        except SampleError:
            return False
        return isfinite(value)

    def _admit(self, gate: MetricGate, index: int, now: int) -> bool:
        """Return whether the limit on flapping lets a crossing be published now."""
        distance = abs(gate.position - gate.rule.metric.position(gate.rule.alarm))
        if distance >= CLEAR_CROSSING_BOUNDS:
            return True
        # A token bucket that a refused crossing empties again, so lasting flapping earns nothing.
        wanted = max(self._recovered_at[index], now) + SLIGHT_CROSSING_INTERVAL_NS
        limit = now + SLIGHT_CROSSING_BURST * SLIGHT_CROSSING_INTERVAL_NS
        self._recovered_at[index] = min(wanted, limit)
        return wanted <= limit

    def reconcile(self, sample: Sequence[float], readings: Mapping[int, Reading]) -> list[float]:
        """Return a sample that agrees with the checks, given their readings of the same moment.

        A sample may be the mean of a whole period. The reading replaces it if the metric is
        followed, because the checks have shown that time already. It also replaces a sample that
        crosses the threshold, because the next check might cross back.
        """
        values = list(sample)
        for index, reading in readings.items():
            gate = self._gates[index]
            is_outdated = self._samples_left[index] or gate.crosses(values[index])
            if is_outdated and isfinite(values[index]) and self._locate(gate, reading):
                values[index] = reading
        return values

    def note_sample(self, sample: Sequence[float], now: int) -> None:
        """Treat a sample as the end of a second. Call this before the sample is filtered."""
        if not self.indexes or len(sample) != len(self._gates):  # the filter refuses such a length
            return
        self._second_ends = now + CHECK_WINDOW_NS
        for index in self.indexes:
            gate = self._gates[index]
            if gate.crosses(sample[index]):
                self._samples_left[index] = FOLLOWED_SAMPLES
            elif self._samples_left[index]:
                self._samples_left[index] -= 1
                if self._locate(gate, sample[index]) and gate.has_moved(sample[index]):
                    gate.overrule_filter(now)
