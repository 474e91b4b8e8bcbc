"""Tells a target that fails intermittently from one that has an outage."""

from __future__ import annotations

from collections import deque

# A target fails intermittently if this many of the last `FLAKY_WINDOW_PROBES` probes have failed.
FLAKY_FAILURES = 3
FLAKY_WINDOW_PROBES = 10


class FailureWindow:
    """The results of the last probes, for telling whether a target fails intermittently.

    A long run of failures is one event and not a pattern, so it counts as too few to be flaky.
    """

    def __init__(self) -> None:
        self._failed: deque[bool] = deque(maxlen=FLAKY_WINDOW_PROBES)

    @property
    def failure_rate(self) -> float:
        """The share of probes that failed if there are at least `FLAKY_FAILURES`, or else 0."""
        failures = sum(self._failed)
        return failures / len(self._failed) if failures >= FLAKY_FAILURES else 0.0

    def add(self, has_failed: bool) -> None:
        """Record the result of a probe."""
        longest_run = [True] * (FLAKY_FAILURES - 1)
        if not has_failed or list(self._failed)[-len(longest_run) :] != longest_run:
            self._failed.append(has_failed)

    def discard_current_failures(self) -> None:
        """Forget the failures since the last success."""
        while self._failed and self._failed[-1]:
            self._failed.pop()
