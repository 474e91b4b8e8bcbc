"""Traffic accounting: bytes, datagrams, data budgets, the trace hash, and a log of deliveries."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Sequence
from hashlib import blake2b

import numpy as np
from numpy.typing import NDArray

from priomon_core.budget.data_budget import ETHERNET_HEADER_BYTES, MONTH
from priomon_core.state.table import LongRow, Row, row_of

TRACE_BUFFER_WORDS = 1 << 12  # 64-bit words that are hashed at a time
LOG_BUFFER_ROWS = 1 << 14


class Traffic:
    """Per-node traffic counters. Sizes are bytes on the wire, including IP and UDP headers.

    `budgets[i]` is the data budget of node i in bytes per month, or 0 if it has none.
    """

    def __init__(self, budgets: Sequence[int]) -> None:
        count = len(budgets)
        self.budgets = [*budgets]
        self.streams = 0
        """The number of TCP messages that all nodes have sent."""
        self._sent = LongRow(count)
        self._received = LongRow(count)
        self._datagrams = LongRow(count)
        self._frames = LongRow(count)  # datagrams sent and received
        # Unsigned, because a 16-bit node index fills the top bits of a word.
        self._trace_buffer = array("Q", bytes(8 * TRACE_BUFFER_WORDS))
        self._trace = LongRow(TRACE_BUFFER_WORDS, self._trace_buffer)
        self._trace_length = 0
        self._hash = blake2b(digest_size=16)

    def count_datagram(self, node: int, size: int) -> None:
        """Count a datagram that a node sends."""
        self._sent.cells[node] += size
        self._datagrams.cells[node] += 1
        self._frames.cells[node] += 1

    def count_stream(self) -> None:
        """Count a message that a node sends over TCP, without its bytes."""
        self.streams += 1

    def count_stream_bytes(self, node: int, size: int) -> None:
        """Count bytes of a message that `count_stream` has counted."""
        self._sent.cells[node] += size

    def count_received(self, node: int, size: int) -> None:
        """Count a message that a node receives."""
        self._received.cells[node] += size
        self._frames.cells[node] += 1

    def trace_delivery(self, now: int, source: int, target: int, size: int) -> None:
        """Add a delivered message to the hash that identifies this run; see `trace_hash`."""
        self._trace.cells[self._trace_length] = now
        self._trace.cells[self._trace_length + 1] = source << 48 | target << 32 | size
        self._trace_length += 2
        if self._trace_length == TRACE_BUFFER_WORDS:
            self._hash_trace_buffer()

    def _hash_trace_buffer(self) -> None:
        self._hash.update(self._trace_buffer[: self._trace_length].tobytes())
        self._trace_length = 0

    def trace_hash(self) -> str:
        """Return a hash of the time, source, target and size of every delivery so far.

        The same run has the same hash on every machine.
        """
        self._hash_trace_buffer()
        return self._hash.hexdigest()

    @property
    def bytes_sent(self) -> list[int]:
        """The bytes that each node has sent."""
        return list(self._sent)

    @property
    def bytes_received(self) -> list[int]:
        """The bytes that each node has received."""
        return list(self._received)

    @property
    def datagrams_sent(self) -> list[int]:
        """The number of datagrams that each node has sent."""
        return list(self._datagrams)

    @property
    def frames(self) -> list[int]:
        """The number of datagrams that each node has sent and received."""
        return list(self._frames)

    @property
    def messages_sent(self) -> int:
        """The total number of datagrams and TCP messages sent."""
        return sum(self._datagrams) + self.streams

    def budget_spent(self, node: int) -> int:
        """Return the bytes that a node has sent and received, including Ethernet headers."""
        return self._sent[node] + self._received[node] + ETHERNET_HEADER_BYTES * self._frames[node]

    def budget_allowance(self, node: int, now: int) -> float:
        """Return the bytes that a node's data budget allows from the start until `now` (ns)."""
        return self.budgets[node] * now / MONTH


class DeliveryLog:
    """A log of the messages that delivered updates from a sample of nodes, the tracked origins.

    The argument `tracks` lists the replica indexes of those origins. `held[i, j]` is node i's
    current version of the j-th tracked origin, and the log keeps `held` up to date. When the buffer
    is full or flushed, `consume` receives the buffered rows in time order: (at, observer, source,
    version, track, previous version).
    """

    def __init__(
        self,
        tracks: Sequence[int],
        held: NDArray[np.int32],
        consume: Callable[[NDArray[np.int64]], None],
        min_buffer_rows: int = 256,
    ) -> None:
        self._tracks = row_of(tracks)
        self._held = Row(held.size, held)
        self._consume = consume
        self._buffer = np.zeros(
            (min(max(held.size, min_buffer_rows), LOG_BUFFER_ROWS), 6), np.int64
        )
        self._cells = LongRow(self._buffer.size, self._buffer)
        self._count = 0

    def record(
        self, now: int, observer: int, source: int, versions: Row, marks: Row | None
    ) -> None:
        """Log the updates of tracked nodes that a message has just delivered to `observer`.

        With `marks`, only the slots whose mark is not 0 can have changed.
        """
        tracks, held, cells = self._tracks.cells, self._held.cells, self._cells.cells
        first = observer * self._tracks.length
        for track in range(self._tracks.length):
            if marks is not None and not marks.cells[tracks[track]]:
                continue
            version = versions.cells[tracks[track]]
            previous = held[first + track]
            if version != previous:
                if 6 * self._count == self._cells.length:
                    self.flush()
                offset = 6 * self._count
                cells[offset], cells[offset + 1], cells[offset + 2] = now, observer, source
                cells[offset + 3], cells[offset + 4], cells[offset + 5] = version, track, previous
                self._count += 1
                held[first + track] = version

    def flush(self) -> None:
        """Pass the buffered rows to the consumer, and empty the buffer."""
        self._consume(self._buffer[: self._count])
        self._count = 0
