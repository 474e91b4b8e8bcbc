"""Lets a node with a data budget wait out a short loss of its own line.

A node that is cut off suspects one peer after another, declares them dead, and must undo all that
when its line returns. That takes over a hundred datagrams, or an hour of a small budget.

So a metered node asks *witnesses* when a probe is late. If nothing at all arrives during the probe,
the node assumes a *dropout*. It then accuses nobody and keeps its place in the tree, where the
retries of its last push restore the contact. Any message ends the dropout. If none comes for a few
minutes, the others may really have failed, and failure detection resumes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from priomon_core.config import NEVER, SECOND
from priomon_core.failure.liveness import Membership
from priomon_core.relays import Relays
from priomon_core.state.messages import State

MAX_DROPOUT_NS = 180 * SECOND
DROPOUT_INTERVALS = 2  # a larger budget has shorter send intervals, and can afford to wait less


class Dropouts:
    """Tells a dropout from the failure of a peer. All times are in ns.

    `heard_at()` returns the time of the last message from any node.
    """

    def __init__(self, membership: Membership, relays: Relays, heard_at: Callable[[], int]) -> None:
        self._membership = membership
        self._replica = membership.replica
        self._relays = relays
        self._heard_at = heard_at
        self._began_at = self._ends_at = -NEVER
        self._turn = 0

    def explains_failure(self, probed_at: int, now: int) -> bool:
        """Record that a probe has failed, and return whether to blame this node's own line."""
        interval = self._replica.pace(self._replica.key)
        if interval and self._began_at <= self._heard_at() < probed_at:
            self._began_at = probed_at
            self._ends_at = probed_at + min(DROPOUT_INTERVALS * interval, MAX_DROPOUT_NS)
        return self.is_waiting(now)

    def is_waiting(self, now: int) -> bool:
        """Return whether the node is waiting for its line to return."""
        return now < self._ends_at and self._heard_at() < self._began_at

    def choose_witnesses(self, peers: Iterable[int | None], target: int) -> list[int]:
        """Return the key of the next peer to ask about `target`, or no key if there is none.

        One metered peer takes its turn too, in case all unmetered ones have failed.
        """
        unmetered: list[int] = []
        metered: list[int] = []
        for key in peers:
            if key is None or key == target or self._relays.needs_relay(key):
                continue
            if self._membership.state(key) == State.ALIVE:
                (metered if self._replica.pace(key) else unmetered).append(key)
        self._turn += 1
        if metered:
            unmetered.append(metered[(self._replica.key + self._turn) % len(metered)])
        return [unmetered[self._turn % len(unmetered)]] if unmetered else []
