"""Shares a metered link's urgent pushes among the metrics that want them.

Each push between the regular ones takes a token from the link's bucket, which refills over days.
Any urgent update may use the first half of the tokens. The second half is a *reserve*: the more of
it a metric has used, the more it must leave to others. One node's flapping metric thus gets 5 of
the 50 tokens, and the same metric of all nodes together gets 25. The accounts are cleared when the
reserve is full again. An update that gets no token leaves with the next push.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from priomon_core.data_budget import LINK_ALARM_BURST, TokenBucket
from priomon_core.metrics import Priority
from priomon_core.state.table import Values

REPEAT_WEIGHT = 8  # for each token of the reserve, a cause must leave this many more to others
NEW_ORIGIN = ""  # takes the place of a metric's name

Cause = tuple[int, str]  # an origin's key and the name of its metric
Update = tuple[int, int, int]  # an origin's slot, the last version that was sent, and the newest


class Allowance:
    """The tokens for urgent pushes over one link, whose send interval is `interval` ns."""

    def __init__(self) -> None:
        self._tokens = TokenBucket(LINK_ALARM_BURST)
        self._used_by_cause: Counter[Cause] = Counter()
        self._used_by_metric: Counter[str] = Counter()

    def take_spare(self, interval: int, now: int) -> bool:
        """Take a token unless only the reserve is left, and return whether there was one."""
        if not self._tokens.is_half_full(interval, now):
            return False
        self._used_by_cause.clear()
        self._used_by_metric.clear()
        return self._tokens.take(interval, now)

    def take_for(self, updates: list[Update], values: Values, interval: int, now: int) -> bool:
        """Take a token for a push of critical updates, and return whether they may have one."""
        if self.take_spare(interval, now):
            return True
        cause = min(_find_causes(updates, values), key=self._count_tokens_to_leave, default=None)
        if cause is None or self._tokens.count(interval, now) <= self._count_tokens_to_leave(cause):
            return False
        self._used_by_cause[cause] += 1
        self._used_by_metric[cause[1]] += 1
        return self._tokens.take(interval, now)

    def _count_tokens_to_leave(self, cause: Cause) -> int:
        return self._used_by_metric[cause[1]] + REPEAT_WEIGHT * self._used_by_cause[cause]


def _find_causes(updates: list[Update], values: Values) -> Iterator[Cause]:
    """Yield the reasons for which updates are critical. Follow-ups get nothing of the reserve."""
    for slot, base, version in updates:
        key = values.keys[slot]
        if not base:
            yield key, NEW_ORIGIN
            continue
        metrics = values.identity(slot).metrics
        for index, _ in values.changes(slot, base, version):
            is_critical = metrics[index].priority == Priority.CRITICAL
            if is_critical or values.last_crossing_of(slot, version, index) > base:
                yield key, metrics[index].name
