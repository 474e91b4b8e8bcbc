"""Finds out whether this agent can reach a receiver, so that agents that cannot send last.

Only one agent sends at a time, and an attempt through a firewall blocks all others until it times
out. So an agent with a reason for doubt first tests the connection, without the lease. The test
sends no request. It decides only the order: an agent whose test fails still gets its turn.
"""

from __future__ import annotations

from collections.abc import Callable

from priomon_core.alerting.delivery import BACKOFF_NS
from priomon_core.config import NEVER, SECOND
from priomon_monitor.alerts.delivery.channel import Transport
from priomon_monitor.alerts.delivery.subprocess_transport import find_server, uses_proxy
from priomon_node.settings.channels import Channel

PROOF_NS = 60 * SECOND  # how long a connection counts as proof that the next one will work


def can_test(channel: Channel) -> bool:
    """Return whether a channel's messages go straight to a known server, and not to a proxy."""
    server = find_server(channel)
    return server is not None and not uses_proxy(channel, server)


class Reachability:
    """This agent's knowledge of its way to the server of `channel`. `clock` returns ns."""

    def __init__(self, channel: Channel, transport: Transport, clock: Callable[[], int]) -> None:
        self.channel = channel
        self._transport = transport
        self._clock = clock
        self.can_test = can_test(channel)
        self._has_failed = False  # the latest connection
        self._failed_tests = 0  # in a row
        self._proven_until = 0
        self._test_at = 0  # the earliest time of the next test; NEVER during one

    def is_unproven(self, is_in_doubt: bool) -> bool:
        """Return whether to go last. An agent that `is_in_doubt` needs a recent connection."""
        is_testing = self._test_at == NEVER
        lacks_proof = (is_in_doubt or is_testing) and self._clock() >= self._proven_until
        return self.can_test and (self._has_failed or lacks_proof)

    def record(self, has_connected: bool) -> None:
        """Record whether an attempt to send has reached the server."""
        self._has_failed = not has_connected
        self._proven_until = self._clock() + PROOF_NS * has_connected
        if has_connected:
            self._failed_tests = 0
        if self._test_at != NEVER:
            self._test_at = 0

    def start_test(self) -> bool:
        """Return whether to call `test` now. Tests do not overlap, and back off if they fail."""
        if self._clock() < self._test_at:
            return False
        self._test_at = NEVER
        return True

    async def test(self) -> bool:
        """Open and close a connection to the server, and return whether that worked."""
        try:
            has_connected = await self._transport.is_reachable(self.channel)
        finally:
            self._test_at = 0
        self.record(has_connected)
        if not has_connected:
            self._test_at = self._clock() + BACKOFF_NS[min(self._failed_tests, len(BACKOFF_NS) - 1)]
            self._failed_tests += 1
        return has_connected
