"""What the nodes of a simulation send and receive: bytes, datagrams, data budgets, a hash of every
delivery, and what it taught.
"""

from __future__ import annotations

from array import array
from collections.abc import Callable, Sequence
from hashlib import blake2b

import numpy as np
from numpy.typing import NDArray

from priomon_core.data_budget import ETHERNET_HEADER_BYTES, MONTH, throttle_factor
from priomon_core.table import LongRow, Row, row_of

TRACE_BUFFER_WORDS = 1 << 12  # numbers of the trace that are hashed at once
LOG_BUFFER_ROWS = 1 << 14  # lines of `DeliveryLog` that are handed over at once


class Traffic:
    """Counts for each node, in bytes on the wire, with headers.

    `budgets[i]` is the data budget of node i (B a month, 0: none).
    """

    def __init__(self, budgets: Sequence[int]) -> None:
        count = len(budgets)
        self.budgets = [*budgets]
        self.streams = 0
        """Stream messages that all nodes have sent."""
        self._sent = LongRow(count)
        self._received = LongRow(count)
        self._datagrams = LongRow(count)
        self._frames = LongRow(count)  # datagrams sent and received
        # Unsigned: nodes have numbers of 16 bits, and the first is at the top.
        self._trace_memory = array("Q", bytes(8 * TRACE_BUFFER_WORDS))
        self._trace = LongRow(TRACE_BUFFER_WORDS, self._trace_memory)
        self._traced = 0
        self._hash = blake2b(digest_size=16)

    def count_datagram(self, node: int, size: int) -> None:
        """A datagram leaves a node."""
        self._sent.cells[node] += size
        self._datagrams.cells[node] += 1
        self._frames.cells[node] += 1

    def count_stream(self, node: int, size: int) -> None:
        """A message leaves a node over a connection."""
        self._sent.cells[node] += size
        self.streams += 1

    def count_received(self, node: int, size: int) -> None:
        """A message reaches a node."""
        self._received.cells[node] += size
        self._frames.cells[node] += 1

    def trace_delivery(self, now: int, source: int, target: int, size: int) -> None:
        """Note who was told what, and when (ns)."""
        self._trace.cells[self._traced] = now
        self._trace.cells[self._traced + 1] = source << 48 | target << 32 | size
        self._traced += 2
        if self._traced == TRACE_BUFFER_WORDS:
            self._take_trace()

    def _take_trace(self) -> None:
        self._hash.update(self._trace_memory[: self._traced].tobytes())
        self._traced = 0

    def trace_hash(self) -> str:
        """A hash of every delivery so far: when, from whom, to whom, how many bytes.

        Equal runs have equal hashes on every machine.
        """
        self._take_trace()
        return self._hash.hexdigest()

    @property
    def bytes_sent(self) -> list[int]:
        """By node."""
        return list(self._sent)

    @property
    def bytes_received(self) -> list[int]:
        """By node."""
        return list(self._received)

    @property
    def datagrams_sent(self) -> list[int]:
        """By node."""
        return list(self._datagrams)

    @property
    def messages_sent(self) -> int:
        """Datagrams and stream messages that all nodes have sent."""
        return sum(self._datagrams) + self.streams

    def budget_spent(self, node: int) -> int:
        """Bytes that a node has spent of a data budget, both ways and with the headers of Ethernet."""
        return self._sent[node] + self._received[node] + ETHERNET_HEADER_BYTES * self._frames[node]

    def budget_allowance(self, node: int, now: int) -> float:
        """Bytes that the data budget of a node gives for the time from the start until `now` (ns)."""
        return self.budgets[node] * now / MONTH

    def throttle_factor(self, node: int, now: int) -> int:
        """See `priomon_core.data_budget.throttle_factor`."""
        return throttle_factor(
            self.budget_spent(node), self.budget_allowance(node, now), self.budgets[node]
        )


class DeliveryLog:
    """Logs which message taught a node what of the lives in the slots `tracks`. `held` int32
    [nodes, tracks] is what they have learned.

    `take` gets rows of (at, observer, source, version, track, version before) in the order of time,
    when the log is full or emptied.
    """

    def __init__(
        self,
        tracks: Sequence[int],
        held: NDArray[np.int32],
        take: Callable[[NDArray[np.int64]], None],
    ) -> None:
        self._tracks = row_of(tracks)
        self._held = Row(held.size, held)
        self._take = take
        self._memory = np.zeros((LOG_BUFFER_ROWS, 6), np.int64)
        self._lines = LongRow(self._memory.size, self._memory)
        self._count = 0

    def record(self, now: int, observer: int, source: int, versions: Row) -> None:
        """A node holds these versions after a message from `source`."""
        tracks, held, lines = self._tracks.cells, self._held.cells, self._lines.cells
        first = observer * self._tracks.length
        for track in range(self._tracks.length):
            version, before = versions.cells[tracks[track]], held[first + track]
            if version != before:
                if self._count == LOG_BUFFER_ROWS:
                    self.flush()
                at = 6 * self._count
                lines[at], lines[at + 1], lines[at + 2] = now, observer, source
                lines[at + 3], lines[at + 4], lines[at + 5] = version, track, before
                self._count += 1
                held[first + track] = version

    def flush(self) -> None:
        """Hand all over."""
        self._take(self._memory[: self._count])
        self._count = 0
