"""Checks alarm thresholds between samples, so that an alarm does not wait for the next one.

A check is a quick reading of a few metrics. It is published only if it has crossed a threshold, and
only then does it count as a sample: filters and counters see no other check.

*Flapping.* A value that hovers at its threshold would cross it with every other check. So checks
may publish only a few slight crossings in a row, and further ones wait for the next sample, until
the value has been calm for a while. A clear crossing never waits.

*Means.* An agent's CPU and network values are means since its previous sample. In a check, the mean
of the last second decides a crossing. That mean is near the threshold whenever it crosses, so the
check publishes the latest reading instead. The next sample still covers the time before the
crossing, so it would show a burst twice, or take the crossing back; see `AlarmChecks.reconcile`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import fsum, isfinite
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.errors import SampleError
from priomon_core.filter import Change, MetricGate
from priomon_core.metrics import CPU, LOAD, MEMORY, NETWORK, SWAP, Metric

DEFAULT_ALARM_EVERY_NS = SECOND // 4
CHECK_WINDOW_NS = SECOND  # of a mean; a shorter one is mostly noise
LATEST_WINDOW_DIVISOR = 4  # the latest reading covers at least 1/4 of that window
# The metrics whose collectors are quick. Storage, devices, commands and probes may block.
QUICK_METRICS = {metric.name: metric for metric in (CPU, MEMORY, NETWORK, LOAD, SWAP)}
MEAN_METRICS = (CPU.name, NETWORK.name)

CLEAR_CROSSING_BOUNDS = 0.5
SLIGHT_CROSSING_BURST = 8
SLIGHT_CROSSING_INTERVAL_NS = 30 * SECOND  # a metric earns one more in each calm interval


class Mean(NamedTuple):
    """The means of a metric over the `window` of a check, and over the `latest` part of that."""

    window: float
    latest: float
    is_exact: bool = False  # the metric was constant during `latest`, as a simulator can know


Reading = float | Mean


def has_own_threshold(metric: Metric) -> bool:
    """Return whether a metric has an alarm threshold other than the default of a quick metric."""
    default = QUICK_METRICS.get(metric.name)
    return metric.alarm is not None and (default is None or metric.alarm != default.alarm)


def select_checked(metrics: Sequence[Metric], sample_every: int, alarm_every: int) -> list[int]:
    """Return the indexes of the metrics that are checked. An `alarm_every` of 0 means never."""
    if not 0 < alarm_every < sample_every:
        return []
    return [
        index
        for index, metric in enumerate(metrics)
        if has_own_threshold(metric)
        and metric.name in QUICK_METRICS
        and (metric.name not in MEAN_METRICS or sample_every >= CHECK_WINDOW_NS)
    ]


class AlarmChecks:
    """Decides which checks of one node are published. Readings are keyed by the metric's index.

    Attributes:
        indexes: The metrics to read.
        published: The latest value that a check has published since the last sample, by metric.
        needs_reconciling: Whether the next sample must pass through `reconcile`.
    """

    def __init__(self, gates: tuple[MetricGate, ...], indexes: list[int]) -> None:
        self.indexes = indexes
        self.published: dict[int, float] = {}
        self.needs_reconciling = False
        self._gates = gates
        self._recovered_at = dict.fromkeys(indexes, 0)  # when a metric has its whole burst again
        self._previous: dict[int, float] = {}  # `Mean.latest` of the previous check
        self._replaced: dict[int, float] = {}  # the samples that published checks have replaced
        self._since_crossing: dict[int, list[float]] = {}  # `Mean.latest` of the later checks

    def note_sample(self) -> None:
        """Forget the checks that were published before a sample."""
        self.published.clear()
        self._replaced.clear()
        self._since_crossing.clear()
        self.needs_reconciling = False

    def select(self, readings: Mapping[int, Reading], now: int) -> list[Change]:
        """Return the crossings to publish. An invalid reading is left for a sample to report."""
        changes = []
        for index, reading in readings.items():
            gate = self._gates[index]
            value = reading.window if isinstance(reading, Mean) else reading
            if gate.crosses(value) and self._admit(gate, index, value, now):
                if isinstance(reading, Mean):
                    value = self._choose_value(gate, index, reading)
                    self._since_crossing[index] = []
                changes.append((index, gate.level(value, now, False)))
                self.published[index] = value
                self.needs_reconciling = True
            elif isinstance(reading, Mean) and index in self._since_crossing and isfinite(value):
                self._since_crossing[index].append(reading.latest)
            if isinstance(reading, Mean):
                self._previous[index] = reading.latest
                self.needs_reconciling = True
        return changes

    def _choose_value(self, gate: MetricGate, index: int, mean: Mean) -> float:
        """Return the value to publish for a mean that has crossed, and prepare its gate."""
        sample = self._replaced.setdefault(index, gate.rule.metric.value(gate.held))
        value = mean.latest if gate.crosses(mean.latest) else mean.window
        # The first reading after a burst still covers the burst's end, so the machine is further
        # from the threshold than that. The sample from before the burst is the better estimate.
        is_mixed = not (mean.is_exact or gate.crosses(self._previous.get(index, value)))
        if is_mixed and gate.crosses(sample):
            value = max(value, sample) if value >= gate.rule.alarm else min(value, sample)
        try:
            gate.position = gate.rule.locate(value)
        except SampleError:
            return mean.window
        return value

    def _admit(self, gate: MetricGate, index: int, value: float, now: int) -> bool:
        """Return whether a crossing may be published now, and if so, prepare its gate."""
        try:
            gate.position = gate.rule.locate(value)
        except SampleError:
            return False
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

        A mean starts at its last published crossing, and the current reading replaces one that
        would cross falsely.
        """
        values = list(sample)
        for index, reading in readings.items():
            if isinstance(reading, Mean):
                window, latest = reading.window, reading.latest
            elif index in self.published:
                window = latest = reading
            else:
                continue
            if not (isfinite(window) and isfinite(values[index])):
                continue
            gate = self._gates[index]
            if index in self._since_crossing and isinstance(reading, Mean):
                since = self._since_crossing[index] or [self.published[index]]
                values[index] = fsum(since) / len(since)
                if gate.crosses(window):  # the sample takes the place of a check
                    values[index] = self._choose_value(gate, index, reading)
            if gate.crosses(values[index]) and not gate.crosses(window):
                values[index] = window if gate.crosses(latest) else latest
        return values
