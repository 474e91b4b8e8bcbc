"""Measures the time that a real agent adds to a datagram, which the simulator leaves out."""

import math
from collections import deque
from collections.abc import Sequence

from priomon_core.config import SECOND

MAX_DATAGRAMS = 2000  # only the latest are kept
MAX_DELAY_NS = 100_000_000  # a longer delay is a pause or a stall, and not processing


class ProcessingTimes:
    """The delays (ns) in sending datagrams that are due, and in handling those that arrive."""

    def __init__(self) -> None:
        self.sending: deque[int] = deque(maxlen=MAX_DATAGRAMS)
        self.handling: deque[int] = deque(maxlen=MAX_DATAGRAMS)

    def per_hop(self) -> float:
        """Return the mean delay of one hop, in seconds."""
        return (_mean(self.sending) + _mean(self.handling)) / SECOND


def estimate_update_delay(hop_delays: Sequence[float], nodes: int) -> float | None:
    """Return the seconds that agents add to an update, which takes about log2(nodes) hops."""
    if not hop_delays:
        return None
    return math.log2(nodes) * sum(hop_delays) / len(hop_delays)


def _mean(delays: Sequence[int]) -> float:
    usual = [delay for delay in delays if delay <= MAX_DELAY_NS]
    return sum(usual) / max(len(usual), 1)
