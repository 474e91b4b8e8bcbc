"""Estimates how far an agent's clock is from the orchestrator's.

An agent reads its clock after a request was sent and before the response arrives, so each request
limits the offset from both sides (Cristian 1989). The limits of all requests are intersected, and
older ones are widened by the drift that may have happened since. The estimate is the middle, which
is exact if the quickest request and the quickest response took equally long. No measurement can
tell whether they did, so the uncertainty is at least half of the shortest round trip.
"""

import time

from priomon_lab.orchestrator.agents import greet
from priomon_node.client.http_client import Client

MAX_DRIFT = 500e-6  # the limit of NTP; an ordinary crystal stays within a tenth of it
FIRST_READINGS = 5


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
    """The monotonic clock of the agent behind `client`. Raises `ClientError`.

    Attributes:
        uncertainty: The largest error (ns) that the agent's time of the run may have had so far.
        system_offset: The lead (ns) of the agent's system clock at first, which no run depends on.
    """

    def __init__(self, client: Client) -> None:
        self._client = client
        earlier = None
        for _ in range(FIRST_READINGS):
            sent_at, greeting = time.monotonic_ns(), greet(client)
            self._range = OffsetRange(sent_at, greeting.monotonic, client.answered_at_ns)
            if earlier is not None:
                self._range.narrow(earlier)
            earlier = self._range
        self._offset_in_use = self._range.middle
        self.uncertainty = self._range.largest_error(self._offset_in_use)
        epoch = greeting.unix - greeting.monotonic
        self.system_offset = self.convert(time.monotonic_ns()) + epoch - time.time_ns()

    def convert(self, own_time: int) -> int:
        """Return the agent's time for a time on this process's monotonic clock, both in ns."""
        return own_time + self._range.middle

    def add_reading(self, sent_at: int, reading: int) -> None:
        """Take in the response to a request that gave the agent the latest estimate."""
        latest = OffsetRange(sent_at, reading, self._client.answered_at_ns)
        latest.narrow(self._range)
        self.uncertainty = max(self.uncertainty, latest.largest_error(self._offset_in_use))
        self._offset_in_use, self._range = self._range.middle, latest
