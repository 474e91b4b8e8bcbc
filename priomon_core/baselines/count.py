"""The `count` failure detector, which is the rule that the prototype was designed to use.

There is no suspicion phase and no indirect probing. In a cluster of N nodes, a node contacts the
same peer once in N rounds, so three failures take 3N rounds. The first node whose count reaches the
limit declares the peer dead and informs all other nodes.
"""

from __future__ import annotations

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.failure.swim import DetectorActions

MAX_TRACKED_NODES = 4096  # beyond this, the oldest failure counts are dropped


class Count:
    """A detector that declares a node dead after `failures` consecutive failed exchanges."""

    __slots__ = ("_actions", "_deadlines", "_failures", "_max_failures", "_timeout", "deadline")
    probes = True

    def __init__(self, means: DetectorActions, settings: DetectionSettings, period: int) -> None:
        self._actions = means
        self._timeout = max(period, 2 * settings.probe_timeout)
        self._max_failures = settings.failures
        self._deadlines: dict[int, int] = {}  # by key: when its pending exchange times out
        self._failures: dict[int, int] = {}  # by key: its consecutive failures
        self.deadline = NEVER

    def contacted(self, key: int, now: int) -> None:
        """Start the timeout of an exchange with a node."""
        self._deadlines.setdefault(key, now + self._timeout)
        self.deadline = min(self.deadline, now + self._timeout)

    def heard(self, key: int, now: int) -> None:
        """Reset the timeout and the failure count of a node that has answered."""
        self._deadlines.pop(key, None)
        self._failures.pop(key, None)

    def wake(self, now: int) -> None:
        """Count timed-out exchanges, and declare a node dead when its failures reach the limit."""
        if now < self.deadline:
            return
        for key in [key for key, deadline in self._deadlines.items() if deadline <= now]:
            del self._deadlines[key]
            failures = self._failures.pop(key, 0) + 1
            if failures >= self._max_failures:
                self._actions.condemn(key, now, f"{failures} exchanges with it failed in a row")
                continue
            self._failures[key] = failures
            if len(self._failures) > MAX_TRACKED_NODES:
                del self._failures[next(iter(self._failures))]
        self.deadline = min(self._deadlines.values(), default=NEVER)

    def stalled(self, late: int) -> None:
        """Cancel all timeouts after this node was stalled, because it may have missed responses."""
        self._deadlines.clear()
        self.deadline = NEVER
