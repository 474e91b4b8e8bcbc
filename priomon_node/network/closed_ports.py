"""Remembers which machines are up, but report that no agent listens on the gossip port."""

from __future__ import annotations

from collections.abc import Callable

from priomon_core.config import SECOND
from priomon_core.state.identity import Address
from priomon_node.runtime.bounded_dict import BoundedDict

# After an ICMP "port unreachable" error, the machine is assumed to be up but not running an agent.
# The assumption expires after REFUSAL_TTL_NS, or when MAX_UNANSWERED_TRIES consecutive datagrams
# each fail to trigger that error within REFUSAL_TIMEOUT_NS.
REFUSAL_TTL_NS = 3600 * SECOND
MAX_UNANSWERED_TRIES = 3
REFUSAL_TIMEOUT_NS = 3 * SECOND
MAX_REFUSED_ADDRESSES = 256


class ClosedPorts:
    """The addresses that have refused a datagram. `clock` returns the time in nanoseconds."""

    def __init__(self, clock: Callable[[], int]) -> None:
        self._clock = clock
        # For each address: the number of datagrams sent since the last ICMP error, and the time of
        # the latest error or counted datagram.
        self._refusals = BoundedDict[str, tuple[int, int]](MAX_REFUSED_ADDRESSES)

    def __contains__(self, address: str) -> bool:
        refusal = self._refusals.get(address)
        if refusal is None:
            return False
        tries, last_time = refusal
        lifetime = REFUSAL_TTL_NS if tries < MAX_UNANSWERED_TRIES else REFUSAL_TIMEOUT_NS
        return self._clock() - last_time < lifetime

    def add(self, address: Address) -> None:
        """Record an ICMP "port unreachable" error from `address`."""
        self._refusals[str(address)] = 0, self._clock()

    def presume(self, address: Address) -> bool:
        """Believe another agent that `address` refuses datagrams, until own ones go unanswered.

        Return whether that is still believed. Time alone does not end it, because an agent rarely
        sends to a machine that it has not seen running.
        """
        tries, _ = self._refusals.get(str(address), (0, 0))
        if tries < MAX_UNANSWERED_TRIES and str(address) not in self:
            self._refusals[str(address)] = tries, self._clock()
        return str(address) in self

    def discard(self, address: Address) -> None:
        """Record that an agent listens at `address` again."""
        self._refusals.pop(str(address), None)

    def count_try(self, address: Address) -> None:
        """Record that a datagram is being sent to `address`."""
        refusal = self._refusals.get(str(address)) if self._refusals else None
        if refusal is None:
            return
        tries, last_time = refusal
        now = self._clock()
        if tries < MAX_UNANSWERED_TRIES and now - last_time >= REFUSAL_TIMEOUT_NS:
            self._refusals[str(address)] = tries + 1, now
