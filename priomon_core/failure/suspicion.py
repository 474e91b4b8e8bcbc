"""The timeout of a suspicion, which shrinks as other nodes confirm it (Lifeguard, section IV-B).

The timeout falls logarithmically from its maximum, with a single accuser, to its minimum, with
`MAX_CONFIRMATIONS` confirmations, so the first confirmation counts most. A single accuser may be
cut off or slow itself, and the long timeout gives the suspect time to refute.
"""

from __future__ import annotations

from math import log

MAX_CONFIRMATIONS = 3


class Suspicion:
    """The timer that runs while a node is suspected of having failed. All times are in ns.

    The attributes `began` and `deadline` are the timer's start and end. `accusers` maps each
    accuser's key to the time at which its accusation arrived. `needed` confirmations reduce the
    timeout to its minimum. `needed` is at most `possible`, the number of nodes that could confirm,
    so in a cluster of two the timeout starts at its minimum.

    A suspicion `is_convincing` if it has two accusers, or if this node began it while healthy.
    It `is_seconded` if a peer already considers the suspect dead, and so cannot confirm.
    """

    def __init__(
        self, accuser: int, began: int, min_timeout: int, max_timeout: int, possible: int
    ) -> None:
        self.accusers = {accuser: began}
        self.began = began
        self.min_timeout = min_timeout
        self.max_timeout = max(min_timeout, max_timeout)
        self.factor = 1.0
        self.wait = 0
        self.is_convincing = self.is_seconded = False
        self.needed = max(0, min(MAX_CONFIRMATIONS, possible))
        self.deadline = began + self._timeout()

    @property
    def confirmations(self) -> int:
        """The number of accusers after the first."""
        return len(self.accusers) - 1

    def needs(self, accuser: int) -> bool:
        """Return whether an accusation by this node would shorten the timeout."""
        return len(self.accusers) <= self.needed and accuser not in self.accusers

    def confirm(self, accuser: int, now: int) -> bool:
        """Record an accuser. Return whether it is new and shortened the timeout."""
        if not self.needs(accuser):
            return False
        self.accusers[accuser] = now
        self.is_convincing = True
        # With a deadline in the past, the node would conclude that it had stalled.
        self.deadline = max(self.began + self._timeout(), now)
        return True

    def allow_for(self, possible: int) -> None:
        """Wait for more confirmations if `possible` has grown, as it does while a node joins."""
        if self.needed < min(MAX_CONFIRMATIONS, possible):
            self.needed = min(MAX_CONFIRMATIONS, possible)
            self.deadline = max(self.deadline, self.began + self._timeout())

    def postpone(self, by: int) -> None:
        """Delay the deadline by `by` ns, during which this node could not receive a refutation."""
        self.began += by
        self.deadline += by

    def wait_for(self, wait: int) -> None:
        """Add the time that may pass before the suspect can hear of the suspicion."""
        self.wait = wait
        self.deadline = self.began + self._timeout()

    def extend(self, factor: float) -> None:
        """Make the timeout at least `factor` times as long as usual."""
        if factor > self.factor:
            self.factor = factor
            self.deadline = max(self.deadline, self.began + self._timeout())

    def shorten(self, factor: float, now: int) -> None:
        """Take back an extension beyond `factor`, but leave the suspect the shortest timeout."""
        factor = max(factor, 1.0)
        if factor < self.factor:
            self.factor = factor
            earliest = now + self.min_timeout
            self.deadline = min(self.deadline, max(self.began + self._timeout(), earliest))

    def second(self, now: int) -> None:
        """Stop waiting for confirmations, but leave the suspect the shortest timeout from now."""
        self.is_seconded = True
        elapsed = max(now - self.began - self.wait, 0)
        self.max_timeout = min(self.max_timeout, round(elapsed / self.factor) + self.min_timeout)
        earliest = now + self.min_timeout
        self.deadline = min(self.deadline, max(self.began + self._timeout(), earliest))

    def _timeout(self) -> int:
        if not self.needed:
            return self.wait + round(self.min_timeout * self.factor)
        if len(self.accusers) == 1:
            return self.wait + round(self.max_timeout * self.factor)
        progress = log(len(self.accusers)) / log(self.needed + 1)
        reduction = round((self.max_timeout - self.min_timeout) * progress)
        return self.wait + round((self.max_timeout - reduction) * self.factor)
