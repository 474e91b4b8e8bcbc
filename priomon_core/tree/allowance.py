"""Shares a metered link's urgent pushes among the metrics that want them.

Each push between the regular ones takes a token from the link's bucket, which refills over days.
Crossings and critical metrics may use `LINK_ALARM_BURST` tokens, and follow-ups, jumps and copies
the first half of those. Below them lies a *reserve*: the more of it a metric has used, the more it
must leave to others. One node's metric thus gets at most 5 of the 50 tokens, and none if it has
used up the others alone. The same metric of all nodes together gets 25. An update that gets no
token leaves with the next push.

The tokens protect a node's budget, so a new link must not bring new ones. Its ends cannot know what
the old link has spent, but critical updates reach every node. So a new link starts as if it had
carried the recent ones.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from priomon_core.budget.data_budget import LINK_ALARM_BURST, TokenBucket
from priomon_core.metrics import Priority
from priomon_core.state.table import Values

RESERVE = 50  # tokens
REPEAT_WEIGHT = 8  # for each token that it has used, a cause must leave this many more to others
NEW_ORIGIN = ""  # takes the place of a metric's name

Cause = tuple[int, str]  # an origin's key and the name of its metric
Update = tuple[int, int, int]  # an origin's slot, the last version that was sent, and the newest


class Allowance:
    """The tokens for urgent pushes over one link.

    Attributes:
        interval: The link's send interval (ns) while neither end saves. Saving delays no alarm.
        urgent_push: The number of the last such push.
    """

    def __init__(self, interval: int) -> None:
        self.interval = interval
        self.urgent_push = 0
        self._tokens = TokenBucket(LINK_ALARM_BURST + RESERVE)
        self._used_by_cause: Counter[Cause] = Counter()
        self._used_by_metric: Counter[str] = Counter()

    def charge(self, times: Iterable[int]) -> None:
        """Take a token for each push at these past `times`, which must spare the reserve."""
        for at in times:
            self._tokens.take(self.interval, at)

    def take_spare(self, now: int) -> bool:
        """Take a token of the first half, and return whether there was one."""
        has_spare = self._tokens.count(self.interval, now) >= RESERVE + LINK_ALARM_BURST // 2
        return has_spare and self._tokens.take(self.interval, now)

    def take_for(self, updates: list[Update], values: Values, now: int) -> bool:
        """Take a token for a push of critical updates, and return whether they may have one."""
        if self.take_spare(now):
            return True
        cause = min(_find_causes(updates, values), key=self._count_tokens_to_leave, default=None)
        if cause is None:
            return False
        tokens = self._tokens.count(self.interval, now)
        if tokens > RESERVE:  # the reserve is full, so all other causes start anew
            self._used_by_cause = Counter({cause: self._used_by_cause[cause]})
            self._used_by_metric.clear()
        elif tokens > self._count_tokens_to_leave(cause):
            self._used_by_metric[cause[1]] += 1
        else:
            return False
        self._used_by_cause[cause] += 1
        return self._tokens.take(self.interval, now)

    def _count_tokens_to_leave(self, cause: Cause) -> int:
        return self._used_by_metric[cause[1]] + REPEAT_WEIGHT * self._used_by_cause[cause]


def _find_causes(updates: list[Update], values: Values) -> Iterator[Cause]:
    """Yield the reasons for which updates are critical, apart from follow-ups and jumps."""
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
