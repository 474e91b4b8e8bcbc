"""The values at which the alerts of a rule begin and end.

An alert begins at its threshold. Once it has fired, it holds until the value has moved back to the
rule's `resolve_at`, or by default by the metric's error bound. This hysteresis prevents flapping.
"""

from __future__ import annotations

from functools import lru_cache
from typing import NamedTuple

from priomon_core.metrics import SWAP, Metric
from priomon_node.cluster.readings import FULL_PERCENT
from priomon_node.settings.rules import Rule

# The default swap alarm fires only above this memory usage. Below it, full swap is harmless: idle
# pages fill a small swap file over time.
SWAP_ALARM_MEMORY_PERCENT = 80.0


class Limit(NamedTuple):
    """An upper or lower threshold, and the value at which its alert ends. Both are inclusive."""

    is_upper: bool
    threshold: float
    resolve_at: float

    def holds(self, value: float, has_fired: bool = False) -> bool:
        """Return whether a value begins an alert, or keeps open one that `has_fired`."""
        if self.is_upper:
            return value >= self.threshold or (has_fired and value > self.resolve_at)
        return value <= self.threshold or (has_fired and value < self.resolve_at)

    def worse(self, first: float, second: float) -> float:
        """Return the one of two values that is worse."""
        return max(first, second) if self.is_upper else min(first, second)

    def quantize(self, metric: Metric) -> Limit:
        """Return this limit for comparisons with published values; see `Metric.level`."""
        return Limit(self.is_upper, metric.level(self.threshold), metric.level(self.resolve_at))


@lru_cache(maxsize=1024)
def find_limits(rule: Rule, metric: Metric) -> tuple[Limit, ...]:
    """Return the limits of a rule on a machine that defines its metric in this way."""
    above = rule.above if rule.has_threshold else metric.alarm
    return tuple(
        _build_limit(is_upper, threshold, rule.resolve_at, metric)
        for is_upper, threshold in ((True, above), (False, rule.below))
        if threshold is not None
    )


def is_reached_with(rule: Rule, other: Rule) -> bool:
    """Return whether a value that reaches a threshold of the `other` rule reaches one of `rule`."""
    return (
        rule.metric == other.metric
        and rule.has_threshold == other.has_threshold
        and (other.above is None or (rule.above is not None and rule.above <= other.above))
        and (other.below is None or (rule.below is not None and rule.below >= other.below))
    )


def find_memory_limit(rule: Rule, metric: Metric, memory: Metric) -> Limit | None:
    """Return the limit that memory must reach as well, if this is the default swap alarm."""
    is_default = (metric.name, metric.unit, metric.alarm) == (SWAP.name, SWAP.unit, SWAP.alarm)
    if rule.has_threshold or not is_default:
        return None
    return _build_limit(True, SWAP_ALARM_MEMORY_PERCENT, None, memory)


def drop_rounding_error(value: float) -> float:
    """Round away the error of floating-point arithmetic, so that equal values compare equal."""
    return float(f"{value:.12g}")


def _build_limit(is_upper: bool, threshold: float, end: float | None, metric: Metric) -> Limit:
    if end is None:
        end = drop_rounding_error(_move_by_bound(threshold, -1 if is_upper else 1, metric))
    # An alert must not wait for a value that cannot occur.
    if not metric.signed:
        end = max(end, 0.0)
    if metric.unit == "%" and threshold <= FULL_PERCENT:
        end = min(end, FULL_PERCENT)
    return Limit(is_upper, threshold, end)


def _move_by_bound(value: float, direction: int, metric: Metric) -> float:
    if metric.scale != "log":
        return value + direction * metric.bound
    return value / metric.bound if direction < 0 else max(value, metric.floor) * metric.bound
