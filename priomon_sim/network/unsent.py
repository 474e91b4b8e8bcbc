"""Tells the purposes of the bytes that have not left their sender.

A run's traffic leaves out what a node's own uplink has dropped or still has in its queue. `Links`
knows how many bytes those are. The queue is first in, first out, so it holds the latest ones.
"""

from collections import defaultdict
from collections.abc import Sequence

from priomon_core.traffic_ledger import Counts, TrafficLedger
from priomon_sim.network.links import Links

FORGET_EVERY = 256  # messages of a node; this bounds the memory between two probes


class UnsentBytes:
    """Takes the unsent bytes out of a `ledger`. `group_of` has each node's group, or is empty.

    `restarted` lists the nodes that may have sent before the ledger began.
    """

    def __init__(
        self,
        links: Links,
        ledger: TrafficLedger,
        group_of: Sequence[int] = (),
        restarted: Sequence[int] = (),
    ) -> None:
        self._links = links
        self._ledger = ledger
        self._group_of = group_of
        # The dropped bytes by node, as of its last message.
        self._dropped = {node: links.dropped_bytes(node) for node in restarted}
        self._recent: dict[int, list[tuple[int, int, int]]] = defaultdict(list)

    def note_sent(self, node: int, purpose: int, size: int, headers: int, now: int) -> None:
        """Note bytes that the ledger has counted, right after limited links have got them."""
        dropped = self._links.dropped_bytes(node)
        if dropped != self._dropped.get(node, 0):
            self._dropped[node] = dropped
            self._ledger.add(self._find_group(node), purpose, 0, -size, -headers)
            return
        self._recent[node].append((purpose, size, headers))
        if len(self._recent[node]) % FORGET_EVERY == 0:
            self._find_queued(node, now)

    def subtract(self, now: int) -> dict[tuple[int, str], Counts]:
        """Return the ledger's totals without the bytes that are in a queue at `now` (ns)."""
        queued = [
            (self._find_group(node), *each)
            for node in [*self._recent]
            for each in self._find_queued(node, now)
        ]
        for group, purpose, size, headers in queued:
            self._ledger.add(group, purpose, 0, -size, -headers)
        totals = self._ledger.totals()
        for group, purpose, size, headers in queued:
            self._ledger.add(group, purpose, 0, size, headers)
        return totals

    def _find_queued(self, node: int, now: int) -> list[tuple[int, int, int]]:
        """Return the parts of messages in a node's queue, and forget those that have left."""
        remaining, recent, queued = self._links.queued_bytes(node, now), self._recent.pop(node), []
        while remaining and recent:
            purpose, size, headers = recent.pop()
            part = min(size, remaining)
            remaining -= part
            queued.append((purpose, part, max(0, headers - (size - part))))  # headers leave first
        if queued:
            self._recent[node] = queued[::-1]
        return queued

    def _find_group(self, node: int) -> int:
        return self._group_of[node] if self._group_of else 0
