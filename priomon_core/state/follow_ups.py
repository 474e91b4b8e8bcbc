"""Recognizes follow-ups: the large changes soon after an alarm, which also spread at once.

When a CPU falls from 100% to 5%, its alarm may carry 76%. Without a follow-up, all other nodes
would show that value until the next round.

Follow-ups have no mark on the wire, so the origin and every forwarder apply the same rule to the
updates that they store. A forwarder does not get the routine updates in between, so the rule
depends only on the urgent ones.
"""

from __future__ import annotations

from dataclasses import dataclass

from priomon_core.alarm_checks import CHECK_WINDOW_NS, is_checkable
from priomon_core.metrics import ABSENT, STEPS_PER_BOUND, Metric
from priomon_core.state.messages import Message, Push
from priomon_core.state.table import Values
from priomon_core.state.update_log import Entries

MAX_FOLLOW_UPS = 3  # per crossing
# The distance from the last urgent value, by scale. On a log scale, even one bound is a lot.
FOLLOW_UP_BOUNDS = {"linear": 3, "log": 1}
MIN_WINDOW_NS = 3 * CHECK_WINDOW_NS  # a mean needs this time to settle, whatever the period


@dataclass(slots=True)
class _Crossing:
    at: int
    level: int  # of the crossing or its latest follow-up
    follow_ups: int = 0


class FollowUps:
    """The latest crossing of each origin's metrics. Origins are given by key, and times in ns.

    Attributes:
        period: The gossip period, which is how long after a crossing a change can follow it up.
    """

    def __init__(self) -> None:
        self.period = 0
        self._crossings: dict[int, dict[str, _Crossing]] = {}

    def note_crossing(self, key: int, metric: Metric, level: int, at: int) -> None:
        """Record that a metric has crossed its threshold, to the quantized value `level`."""
        if is_checkable(metric):
            self._crossings.setdefault(key, {})[metric.name] = _Crossing(at, level)

    def admit(self, key: int, metric: Metric, level: int, at: int) -> bool:
        """Return whether a change that is no crossing is a follow-up, and if so, count it."""
        crossing = self._crossings.get(key, {}).get(metric.name)
        if crossing is None or crossing.follow_ups == MAX_FOLLOW_UPS or level >= ABSENT:
            return False
        if at - crossing.at >= max(self.period, MIN_WINDOW_NS):
            return False
        if abs(level - crossing.level) < FOLLOW_UP_BOUNDS[metric.scale] * STEPS_PER_BOUND:
            return False
        crossing.level = level
        crossing.follow_ups += 1
        return True

    def forget(self, key: int) -> None:
        """Drop the crossings of an origin."""
        self._crossings.pop(key, None)


def has_crossing(entries: Entries, values: Values) -> bool:
    """Return whether any entry carries a crossing itself, and not only its follow-up."""
    for index in range(entries.count):
        slot, version = entries.slots[index], entries.versions[index]
        base = max(entries.bases[index], 0)
        if values.is_alarm(slot, base, version) and values.last_crossing(slot, version) > base:
            return True
    return False


def only_follows_up(message: Message, values: Values) -> bool:
    """Return whether a message that spreads like an alarm is known to have no crossing."""
    if not isinstance(message, Push):
        return False
    push = message
    return not has_crossing(push.entries, values)
