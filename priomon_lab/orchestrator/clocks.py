"""Estimates how far an agent's clock is from the orchestrator's.

An agent reads its clock after a request was sent and before the response arrives, so each request
limits the offset from both sides (Cristian 1989). The limits of all requests are intersected, and
older ones are widened by the drift that may have happened since. The estimate is the middle, which
is exact if the quickest request and the quickest response took equally long. No measurement can
tell whether they did, so the uncertainty is at least half of the shortest round trip.
"""

from __future__ import annotations

import time

from priomon_lab.orchestrator.agents import greet
from priomon_node.client.http_client import Client

MAX_DRIFT = 500e-6  # the limit of NTP; an ordinary crystal stays within a tenth of it
FIRST_READINGS = 8


class OffsetRange:
    """The range in which the other clock's lead over ours lies. All times are in ns."""

    def __init__(self, sent_at: int, reading: int, received_at: int) -> None:
        self.low, self.high = reading - received_at, reading - sent_at
        self._measured_at = sent_at

    @property
    def middle(self) -> int:
        """The best estimate of the offset."""
        return (self.low + self.high) // 2

    def narrow(self, earlier: OffsetRange) -> None:
        """Use an earlier range too, unless the clock has jumped or drifts too fast for that."""
        drift = round((self._measured_at - earlier._measured_at) * MAX_DRIFT)
        low, high = max(self.low, earlier.low - drift), min(self.high, earlier.high + drift)
        if low <= high:
            self.low, self.high = low, high

    def largest_error(self, estimate: int) -> int:
        """Return how far an estimate may be from the true offset."""
        return max(self.high - estimate, estimate - self.low)


class AgentClock:
    """The monotonic clock of the agent behind `client`. Raises `ClientError`, like `update`.

    Attributes:
        uncertainty: The largest error (ns) that a result of `convert` may have had so far.
        system_offset: The lead (ns) of the agent's system clock at first, which no run depends on.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        self._range, epoch = self._read()
        self.uncertainty = 0
        for _ in range(FIRST_READINGS - 1):
            self.update()
        self.uncertainty = self._range.largest_error(self._range.middle)
        self.system_offset = self.convert(time.monotonic_ns()) + epoch - time.time_ns()

    def convert(self, own_time: int) -> int:
        """Return the agent's time for a time on this process's monotonic clock, both in ns."""
        return own_time + self._range.middle

    def update(self) -> None:
        """Read the agent's clock again."""
        latest, _ = self._read()
        latest.narrow(self._range)
        self.uncertainty = max(self.uncertainty, latest.largest_error(self._range.middle))
        self._range = latest

    def _read(self) -> tuple[OffsetRange, int]:
        """Return the range from one request, and the Unix time at which the agent's clock was 0."""
        sent_at = time.monotonic_ns()
        greeting = greet(self._client)
        offset = OffsetRange(sent_at, greeting.monotonic, time.monotonic_ns())
        return offset, greeting.unix - greeting.monotonic
