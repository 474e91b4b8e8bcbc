"""Spaces out the urgent updates that a node forwards, so that a flood of them shares datagrams.

Forwarding one update costs a datagram on every link, and nearly all of that is headers. The first
few sends of each second leave at once. The pause before each further one grows, and the updates
that arrive during a pause leave together at its end. Alarms and other critical updates have a
pacer each, so that a busy critical metric does not delay an alarm.

Even these sends can be too many for a slow line. A node whose line has a queue (tree/queues.py)
also pauses for as long as that queue is, so the longer the queue, the less the node adds to it.
"""

from __future__ import annotations

from priomon_core.config import SECOND

FREE_SENDS = 2  # in each window, without a pause
MAX_SENDS = 6
MAX_QUEUE_PAUSE_NS = SECOND
# Pauses of 1, 2, 3, ... steps fill the window, with one step to spare.
_STEPS_PER_WINDOW = sum(range(MAX_SENDS - FREE_SENDS + 1)) + 1


class Pacer:
    """Limits one kind of send per second, or per round if that is shorter. All times are in ns."""

    def __init__(self, period: int) -> None:
        self._window = min(period, SECOND)
        self._window_ends = 0
        self._sends = 0  # in the current window
        self._pause_ends = 0

    def acquire(self, now: int) -> int:
        """Return the earliest time for a send. If that is `now`, count the send."""
        if now >= self._window_ends:
            self._window_ends = now + self._window
            self._sends = 0
        elif now < self._pause_ends:
            return self._pause_ends
        self._sends += 1
        pause = max(0, self._sends + 1 - FREE_SENDS) * self._window // _STEPS_PER_WINDOW
        self._pause_ends = min(now + pause, self._window_ends)
        return now
