"""Measures the throughput and the backlog of a network link."""

from __future__ import annotations

from collections import deque

from priomon_core.config import SEAL_OVERHEAD, SECOND, UDP_IPV4_HEADERS

DATAGRAM_OVERHEAD = UDP_IPV4_HEADERS + SEAL_OVERHEAD  # bytes counted in addition to each message
MAX_DEBT_NS = 3 * SECOND  # the longest backlog that is counted
WINDOW_NS = 5 * SECOND  # the window for measuring throughput
STEP_NS = WINDOW_NS // 32  # datagrams this close share an entry, so a flood takes no more memory


class Meter:
    """Counts the bytes that cross a network link in one direction. All times are in ns."""

    def __init__(self, now: int) -> None:
        self._started_at = now
        # When a link running at exactly the rate limit would finish the counted datagrams.
        self.busy_until = now
        self._recent: deque[tuple[int, int]] = deque()

    def count(self, size: int, rate: float, now: int) -> None:
        """Count a datagram against a rate in bytes per second, where 0 means no limit."""
        is_close = self._recent and now - self._recent[-1][0] < STEP_NS
        at, earlier = self._recent.pop() if is_close else (now, 0)
        self._recent.append((at, earlier + size))
        while now - self._recent[0][0] > WINDOW_NS:
            self._recent.popleft()
        if rate:
            done_at = max(self.busy_until, now) + int(size * SECOND / rate)
            self.busy_until = min(done_at, now + MAX_DEBT_NS)

    def backlog(self, now: int) -> int:
        """Return the remaining transmission time of the counted datagrams."""
        return max(0, self.busy_until - now)

    def throughput(self, now: int) -> float:
        """Return the mean throughput over the last few seconds, in bytes per second."""
        window = min(max(now - self._started_at, SECOND), WINDOW_NS)
        return sum(size for at, size in self._recent if now - at <= window) * SECOND / window


IDLE = Meter(0)  # a placeholder while traffic is not counted; it is never written to
