"""Measures the time that a real agent adds to a datagram, which the simulator leaves out.

Part of it comes from the emulation: the timer that holds a datagram back fires about 1 ms late.
That can double the round trip within a site, so that the tree takes other sites for near ones and
builds longer paths. The timer is therefore set earlier by its usual lateness.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Sequence

from priomon_core.config import SECOND

MAX_DATAGRAMS = 2000  # only the latest are kept
MAX_DELAY_NS = 100_000_000  # a longer delay is a pause or a stall, and not processing
RECENT_TIMERS = 15
MAX_TIMER_LEAD_NS = 2_000_000  # more lateness comes from a busy host, and varies too much


class ProcessingTimes:
    """The delays (ns) in sending datagrams that are due, and in handling those that arrive."""

    def __init__(self) -> None:
        self.sending: deque[int] = deque(maxlen=MAX_DATAGRAMS)
        self.handling: deque[int] = deque(maxlen=MAX_DATAGRAMS)
        self._timers: deque[int] = deque(maxlen=RECENT_TIMERS)
        self.timer_lead = 0
        """The time (ns) by which a timer should be set early, in order to fire when it is due."""

    def note_timer(self, lateness: int) -> None:
        """Record how late (ns) a timer has fired."""
        self._timers.append(lateness)
        usual = sorted(self._timers)[len(self._timers) // 2]
        self.timer_lead = max(0, min(usual, MAX_TIMER_LEAD_NS))

    def per_hop(self) -> float:
        """Return the mean delay of one hop, in seconds."""
        return (_mean(self.sending) + _mean(self.handling)) / SECOND


def estimate_update_delay(hop_delays: Sequence[float], nodes: int) -> float | None:
    """Return the seconds that agents add to an update, which takes about log2(nodes) hops."""
    if not hop_delays:
        return None
    return math.log2(nodes) * sum(hop_delays) / len(hop_delays)


def _mean(delays: Sequence[int]) -> float:
    usual = [max(delay, 0) for delay in delays if delay <= MAX_DELAY_NS]
    return sum(usual) / max(len(usual), 1)
