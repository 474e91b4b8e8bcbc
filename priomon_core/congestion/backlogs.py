"""Tracks how long updates wait for a rate limit, and derives the status that users see.

All times are in ns.
"""

from __future__ import annotations

from priomon_core.config import NEVER, SECOND
from priomon_core.congestion.line_reports import LineStatus

STATUS_MEMORY_NS = 35 * SECOND  # how long a backlog stays in the status
CRITICAL_DEADLINE_NS = 5 * SECOND  # a link is overloaded if a critical update waits longer


class Backlogs:
    """The waiting times of the updates to or from each neighbour.

    Attributes:
        held_back_at: When the node's own rate limit last delayed an update.
        overloaded_at: When that limit was last too low even for critical updates.
    """

    def __init__(self) -> None:
        self.held_back_at = self.overloaded_at = -NEVER
        self._waited: dict[int, tuple[int, int]] = {}  # how long, and when that was recorded

    def note(self, key: int, waited: int, now: int) -> None:
        """Record how long the oldest update to or from the node `key` has waited; 0 if none has."""
        self._waited[key] = waited, now

    def note_held_back(self, critical_waited: int, now: int) -> None:
        """Record that the node's own rate limit is delaying updates."""
        self.held_back_at = now
        if critical_waited > CRITICAL_DEADLINE_NS:
            self.overloaded_at = now

    def expire(self, now: int) -> None:
        """Forget the neighbours for which nothing was recorded recently."""
        for key, (_, noted_at) in list(self._waited.items()):
            if now - noted_at >= STATUS_MEMORY_NS:
                del self._waited[key]

    def of(self, key: int) -> int:
        """Return how long the oldest update to or from a node had waited, when last recorded."""
        return self._waited.get(key, (0, 0))[0]

    def status(self, rate: int, now: int) -> LineStatus:
        """Return the status of a network link with this rate limit."""
        is_overloaded = now - self.overloaded_at < STATUS_MEMORY_NS
        is_bottleneck = is_overloaded or now - self.held_back_at < STATUS_MEMORY_NS
        behind = max(map(self.of, self._waited), default=0)
        return LineStatus(rate, is_bottleneck, is_overloaded, behind)
