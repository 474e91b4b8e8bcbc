"""The queue of membership claims that a node piggybacks on its messages (SWIM, section 4.1).

A claim states that a node is alive, suspect, dead or has left. A node sends each claim a number of
times that grows with the logarithm of the cluster size, and then drops it. The claims that were
sent least often go first. While no node changes its state, the queue is empty and costs no bytes.
"""

from __future__ import annotations

from math import ceil, log10

from priomon_core.state.messages import Claim, claim_size

MAX_CLAIMS = 4096  # when the queue is full, the claim that was sent most often is dropped
_COUNT_BYTES = 2  # for the number of claims in a message


class ClaimQueue:
    """The membership claims that one node still has to send.

    `count` is the length of the queue. Each claim is sent `factor` times log10 of the cluster size,
    with the logarithm rounded up.
    """

    def __init__(self, factor: int) -> None:
        self.count = 0
        self._factor = factor
        # At index i are the claims that were sent i times. Each dict serves as an ordered set.
        self._tiers: list[dict[Claim, None]] = [{}]
        self._times_sent: dict[int, dict[Claim, int]] = {}  # by the key of the claim's subject

    def add(self, claim: Claim) -> None:
        """Queue a claim unless it is a duplicate, and drop weaker claims about the same node."""
        queued = self._times_sent.get(claim.key, {})
        for other in list(queued):
            if (other.incarnation, other.state) < (claim.incarnation, claim.state):
                self._remove(other)
        if claim in queued:
            return
        if self.count >= MAX_CLAIMS:
            most_sent = next(tier for tier in reversed(self._tiers) if tier)
            self._remove(next(iter(most_sent)))
        self._tiers[0][claim] = None
        self._times_sent.setdefault(claim.key, {})[claim] = 0
        self.count += 1

    def drop(self, key: int) -> None:
        """Drop all claims about a node."""
        for claim in list(self._times_sent.get(key, ())):
            self._remove(claim)

    def drop_accusations(self) -> None:
        """Drop all claims that a node is suspect or dead."""
        for tier in self._tiers:
            for claim in list(tier):
                if claim.accuser:
                    self._remove(claim)

    def take(self, room: int, nodes: int) -> list[Claim]:
        """Return the claims for a message with `room` free bytes, and count them as sent.

        `nodes` is the size of the cluster.
        """
        room -= _COUNT_BYTES
        taken: list[tuple[Claim, int]] = []
        for times_sent, tier in enumerate(self._tiers):
            for claim in tier:
                room -= claim_size(claim)
                if room < 0:
                    break
                taken.append((claim, times_sent))
            if room < 0:
                break
        limit = self._factor * ceil(log10(nodes + 1))
        for claim, times_sent in taken:
            if times_sent + 1 < limit:
                self._move_up(claim, times_sent)
            else:
                self._remove(claim)
        return [claim for claim, _ in taken]

    def _move_up(self, claim: Claim, times_sent: int) -> None:
        if times_sent + 1 == len(self._tiers):
            self._tiers.append({})
        old_tier = self._tiers[times_sent]
        new_tier = self._tiers[times_sent + 1]
        del old_tier[claim]
        new_tier[claim] = None
        self._times_sent[claim.key][claim] = times_sent + 1

    def _remove(self, claim: Claim) -> None:
        queued = self._times_sent[claim.key]
        times_sent = queued.pop(claim)
        del self._tiers[times_sent][claim]
        self.count -= 1
        if not queued:
            del self._times_sent[claim.key]
