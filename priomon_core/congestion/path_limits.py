"""Limits the updates on tree links that cross a queue beyond the node's own network link.

Such a queue is usually on a line that a whole site shares. Many nodes fill it, and each sends too
little to find its share by probing. So each node derives its limits directly from the delay, as in
Copa (Arun and Balakrishnan, 2018): a link keeps at most `QUEUED_BYTES` in the queue. Once the queue
is gone, the limit rises with each echo until it ends.

Rates are in bytes per second, and times in ns.
"""

from __future__ import annotations

from collections.abc import Container

from priomon_core.config import SECOND
from priomon_core.congestion.line_reports import MAX_RATE
from priomon_core.congestion.paths import BURST_DELAY_NS, TARGET_DELAY_NS

QUEUED_BYTES = 1000
MIN_PATH_RATE = 50  # enough for a link's keepalives
INCREASE_FACTOR = 1.25  # per echo
AMPLE_RATE = 12_000  # five timely echoes above any late one's rate; an unneeded limit ends here


class PathLimits:
    """The rate limits on a node's congested paths.

    Attributes:
        rates: The limits towards tree neighbours, by key.
    """

    def __init__(self) -> None:
        self.rates: dict[int, int] = {}

    def start(self, key: int, delay: int) -> None:
        """Limit the link to a tree neighbour if its delay is too long for a harmless burst."""
        if delay > BURST_DELAY_NS:
            self.rates.setdefault(key, rate_at(delay))

    def take_over(self, key: int) -> None:
        """Limit a link whose other limits have ended, so that it speeds up gradually."""
        self.rates[key] = rate_at(BURST_DELAY_NS)

    def adjust(self, key: int, delay: int, has_backlog: bool) -> None:
        """Adjust any limit towards a tree neighbour to the queueing delay of its last echo."""
        if key not in self.rates:
            return
        higher = min(max(int(self.rates[key] * INCREASE_FACTOR), rate_at(BURST_DELAY_NS)), MAX_RATE)
        if delay > TARGET_DELAY_NS:
            self.rates[key] = min(higher, rate_at(delay))
        elif has_backlog or higher < AMPLE_RATE:
            self.rates[key] = higher
        else:
            del self.rates[key]

    def keep_only(self, keys: Container[int]) -> None:
        """Drop the limits towards all other nodes."""
        self.rates = {key: rate for key, rate in self.rates.items() if key in keys}


def rate_at(delay: int) -> int:
    """Return the rate at which `QUEUED_BYTES` are waiting in a queue with this delay."""
    return max(QUEUED_BYTES * SECOND // delay, MIN_PATH_RATE)
