"""Decides whether a silent agent has died, or only the orchestrator's link to it is down.

Agents keep their traces until they are fetched, so a run that waits for them loses nothing. But the
measurements and the live page stand still meanwhile. The run therefore gives an agent up as soon as
there is evidence that it is gone, and at the latest when it must have left the experiment.
"""

import math
from collections.abc import Callable, Collection, Sequence

from priomon_lab.orchestrator.agents import Member
from priomon_node.client.http_client import (
    REQUEST_TIMEOUT_SECONDS,
    ClientError,
    UnreachableError,
    UntrustedError,
)

MIN_MISSED_POLLS = 3  # besides a time, because that also passes while this process is stalled


class Contact:
    """The outcome of the latest polls of all `members`. Times are monotonic seconds.

    An agent is *silent* after `silent_after`, and leaves the experiment after `timeout`.
    """

    def __init__(self, members: Sequence[Member], silent_after: float, timeout: float) -> None:
        self._members = members
        self._silent_after = silent_after
        self._timeout = timeout
        self.last_response = [0.0] * len(members)
        self._missed_polls = [0] * len(members)
        self._errors: dict[int, ClientError] = {}
        self._link_down_at = -math.inf  # when all agents were last silent
        self.lost: set[int] = set()
        """The nodes whose agents have been given up."""

    def count_poll(self) -> None:
        """Count a poll as missed by all agents, until `note_response` says otherwise."""
        self._missed_polls = [count + 1 for count in self._missed_polls]

    def note_response(self, node: int, now: float) -> None:
        """Record that an agent has responded."""
        self.last_response[node], self._missed_polls[node] = now, 0
        self._errors.pop(node, None)
        self.lost.discard(node)

    def note_error(self, node: int, error: ClientError) -> None:
        """Record why a poll has failed."""
        self._errors[node] = error

    def find_silent(self, now: float) -> set[int]:
        """Return the nodes whose agents have not responded for a while."""
        return {
            node
            for node, responded_at in enumerate(self.last_response)
            if now - responded_at > self._silent_after
            and self._missed_polls[node] >= MIN_MISSED_POLLS
        }

    def give_up(
        self,
        candidates: Collection[int],
        witnesses: Collection[int],
        is_declared_dead: Callable[[int, Collection[int]], bool],
        now: float,
    ) -> None:
        """Add the `candidates` that are gone to `lost`. `witnesses` are still in contact."""
        if not witnesses:
            self._link_down_at = now
        # After an outage, the agents come back one by one, as their open requests time out.
        is_link_up = now - self._link_down_at > REQUEST_TIMEOUT_SECONDS + self._silent_after
        self.lost.update(
            node
            for node in candidates
            if now - self.last_response[node] > self._timeout
            or self._has_exited(node, is_link_up)
            or (is_link_up and is_declared_dead(node, witnesses))
        )

    def find_exited(self) -> set[int]:
        """Return the `lost` nodes whose agents have ended, and are not just paused or cut off."""
        return {node for node in self.lost if self._has_exited(node, is_link_up=True)}

    def _has_exited(self, node: int, is_link_up: bool) -> bool:
        error = self._errors.get(node)
        if not isinstance(error, UnreachableError | UntrustedError):  # a handshake can break off
            return error is not None  # it answers, but is no longer in this run
        # A firewall or a broken tunnel also refuses connections, but then to all agents.
        is_refused = isinstance(error.__cause__, ConnectionRefusedError)
        return is_refused and (is_link_up or self._members[node].is_local)
