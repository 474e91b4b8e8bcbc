"""Checks alarm thresholds between samples, so that an alarm does not wait for the next one.

A check is a quick reading of a few metrics. It is published only if it has crossed a threshold, and
only then does it count as a sample: filters and counters see no other check.

*Flapping.* A value that hovers at its threshold would cross it with every other check. So checks
may publish only a few slight crossings in a row, and further ones wait for the next sample, until
the value has been calm for a while. A clear crossing never waits.

*Means.* An agent's CPU and network values are means since its previous sample, and their checks are
means over the last second. Once a check has published a crossing, the next sample still covers the
time before it, and could take it back; see `AlarmChecks.reconcile`.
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
# The metrics whose collectors are quick. Storage, devices, commands and probes may block.
QUICK_METRICS = {metric.name: metric for metric in (CPU, MEMORY, NETWORK, LOAD, SWAP)}
MEAN_METRICS = (CPU.name, NETWORK.name)

CLEAR_CROSSING_BOUNDS = 0.5
SLIGHT_CROSSING_BURST = 8
SLIGHT_CROSSING_INTERVAL_NS = 30 * SECOND  # a metric earns one more in each calm interval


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
        published: Those of them for which a check was published since the last sample.
    """

    def __init__(self, gates: tuple[MetricGate, ...], indexes: list[int]) -> None:
        self.indexes = indexes
        self.published: set[int] = set()
        self._gates = gates
        self._recovered_at = dict.fromkeys(indexes, 0)  # when a metric has its whole burst again

    def select(self, readings: Mapping[int, float], now: int) -> list[Change]:
        """Return the crossings to publish. An invalid reading is left for a sample to report."""
        changes = []
        for index, value in readings.items():
            gate = self._gates[index]
            if gate.crosses(value) and self._admit(gate, index, value, now):
                changes.append((index, gate.level(value, now, False)))
                self.published.add(index)
        return changes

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

    def reconcile(self, sample: Sequence[float], readings: Mapping[int, float]) -> list[float]:
        """Return a sample in which a current reading replaces each mean that would cross falsely.

        Call this for the first sample after a published check, with readings of the same moment.
        """
        values = list(sample)
        for index in self.published.intersection(readings):
            gate, value = self._gates[index], readings[index]
            if gate.crosses(values[index]) and isfinite(value) and not gate.crosses(value):
                values[index] = value
        return values
