"""Heartbeats for detectors that judge a node by its silence.

A new version of a node counts as a heartbeat, whichever peer delivers it. An idle node rarely
publishes, so it publishes an empty version instead. That costs 7 B per observer. Separate heartbeat
counters would need a second vector of numbers in every digest.
"""

from __future__ import annotations

from itertools import compress

from priomon_core.state.replica import Replica


class Heartbeats:
    """Makes a node publish at the round that is nearest to `interval` ns after it last did."""

    __slots__ = ("_pause", "_replica", "_version", "last")

    def __init__(self, replica: Replica, interval: int, period: int) -> None:
        self._replica = replica
        self._pause = interval - period // 2
        self._version = 0
        self.last = 0  # when that version was first seen

    def send_if_due(self, now: int) -> None:
        """Publish an empty version, unless the node has published recently, or never."""
        version = self._replica.versions[self._replica.own]
        if version != self._version:
            self._version, self.last = version, now
        if version and now - self.last >= self._pause:
            self._version, self.last = self._replica.publish((), now), now


def list_members(replica: Replica) -> dict[int, int]:
    """Return the latest version of each other node that has published, by its key."""
    keys, versions = replica.values.keys, list(replica.versions)
    versions[replica.own] = 0
    return dict(compress(zip(keys, versions, strict=True), versions))
