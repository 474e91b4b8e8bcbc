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


class _Entry:
    """A queued claim, with its size and the number of its transmissions."""

    def __init__(self, claim: Claim) -> None:
        self.claim = claim
        self.size = claim_size(claim)
        self.times_sent = 0


class ClaimQueue:
    """The membership claims that one node still has to send.

    `count` is the length of the queue. Each claim is sent `factor` times log10 of the cluster size,
    with the logarithm rounded up.
    """

    def __init__(self, factor: int) -> None:
        self.count = 0
        self._factor = factor
        self._tiers: list[list[_Entry]] = [[]]  # at index i: the claims that were sent i times
        self._entries: dict[int, list[_Entry]] = {}  # by the key of the claim's subject

    def add(self, claim: Claim) -> None:
        """Queue a claim unless it is a duplicate, and drop weaker claims about the same node."""
        precedence = claim.incarnation, claim.state
        is_duplicate = False
        for entry in list(self._entries.get(claim.key, ())):
            if entry.claim == claim:
                is_duplicate = True
            elif (entry.claim.incarnation, entry.claim.state) < precedence:
                self._remove(entry)
        if is_duplicate:
            return
        if self.count >= MAX_CLAIMS:
            most_sent = [tier for tier in self._tiers if tier][-1]
            self._remove(most_sent[0])
        entry = _Entry(claim)
        self._tiers[0].append(entry)
        self._entries.setdefault(claim.key, []).append(entry)
        self.count += 1

    def drop(self, key: int) -> None:
        """Drop all claims about a node."""
        for entry in list(self._entries.get(key, ())):
            self._remove(entry)

    def drop_accusations(self) -> None:
        """Drop all claims that a node is suspect or dead."""
        for tier in self._tiers:
            for entry in list(tier):
                if entry.claim.accuser:
                    self._remove(entry)

    def take(self, room: int, nodes: int) -> list[Claim]:
        """Return the claims for a message with `room` free bytes, and count them as sent.

        `nodes` is the size of the cluster.
        """
        limit = self._factor * ceil(log10(nodes + 1))
        claims = []
        for entry in self._select(room - _COUNT_BYTES):
            claims.append(entry.claim)
            if entry.times_sent + 1 < limit:
                self._move_up(entry)
            else:
                self._remove(entry)
        return claims

    def _select(self, room: int) -> list[_Entry]:
        """Return the first entries, up to the one that no longer fits in `room` bytes."""
        selected: list[_Entry] = []
        for tier in self._tiers:
            for entry in tier:
                room -= entry.size
                if room < 0:
                    return selected
                selected.append(entry)
        return selected

    def _move_up(self, entry: _Entry) -> None:
        self._leave_tier(entry)
        entry.times_sent += 1
        if entry.times_sent == len(self._tiers):
            self._tiers.append([])
        self._tiers[entry.times_sent].append(entry)

    def _leave_tier(self, entry: _Entry) -> None:
        tier, index = self._tiers[entry.times_sent], 0
        while tier[index] is not entry:  # once compiled, much quicker than `list.remove`
            index += 1
        del tier[index]

    def _remove(self, entry: _Entry) -> None:
        self._leave_tier(entry)
        self.count -= 1
        key = entry.claim.key
        self._entries[key].remove(entry)
        if not self._entries[key]:
            del self._entries[key]
