"""One direction of a connection, with an ideal transport.

The sender cuts a piece from its oldest message whenever its line is free and its window has room.
The window holds just enough to keep the path's slowest line busy, so a slow peer takes no more of
the uplink than it can receive. The transport is ideal because the sender knows that size, and
learns at once that a piece has arrived.

Lost packets are resent after a timeout that doubles with each attempt. If nothing else has arrived
in that time, the stream is *stalled*, and retries only a few packets until one gets through.
"""

import sys
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from heapq import heappop, heappush
from itertools import repeat

from priomon_core.config import SECOND
from priomon_sim.engine.connections.fair_queue import SharedLines
from priomon_sim.engine.pieces import MAX_PIECE_NS, Deliver, Paths, choose_piece_size, draw_latency
from priomon_sim.network.conditions import MTU
from priomon_sim.network.links import count_packets
from priomon_sim.network.rng import MAX_RTO_NS, MIN_RTO_NS, SEGMENTS, child_state, uniform
from priomon_sim.network.routes import Hop, Pair
from priomon_sim.user_code.outgoing import OutgoingMessage

STALLED_WINDOW_BYTES = 10 * MTU
UNLIMITED = sys.maxsize


@dataclass(slots=True)
class Listener:
    """The callbacks of a stream's owner."""

    accept: Callable[[], bool]  # returns whether the target takes a piece that has reached it
    note_progress: Callable[[], None]  # a piece has arrived, and it is not the last
    note_finished: Callable[[], None]  # each message has arrived, or never will


@dataclass(slots=True)
class Transfer:
    """A message. `state` selects its random numbers, of which it has used `draws`."""

    number: int
    size: int
    state: int
    handle: OutgoingMessage
    deliver: Deliver
    count_sent: Callable[[int], None]  # bytes have left the source, perhaps not for the first time
    arrived: int = 0  # bytes
    draws: int = 0
    queued_at: int = 0
    sent_at: int = 0  # when the latest of its bytes first left
    latency: int = 0


@dataclass(slots=True, eq=False)
class Piece:
    """Bytes of one message, which were last sent at `sent_at` (ns) and lost `losses` times."""

    transfer: Transfer
    size: int
    losses: int = 0
    sent_at: int = 0

    def __lt__(self, other: Piece) -> bool:
        # A stalled stream must retry the same bytes each time, or its timeout would not grow.
        return (self.transfer.number, -self.losses) < (other.transfer.number, -other.losses)


class Stream:
    """The messages from one node to another, until none is left. They arrive once and in order.

    A byte is in turn *unsent*, *in flight*, and either acknowledged or *lost*. A lost byte becomes
    unsent again when the sender notices the loss.
    """

    def __init__(self, paths: Paths, lines: SharedLines, pair: Pair, listener: Listener) -> None:
        self._lines = lines
        self._paths = paths
        self._pair = pair
        self._listener = listener
        self._route = self._paths.links.find_route(*pair)
        self._unsent: list[Piece] = []  # a heap
        self._undelivered: deque[Transfer] = deque()  # the messages that have started
        self._lost: dict[Piece, int] = {}  # with the time of each loss (ns)
        self._lost_bytes = 0
        self._bytes_in_flight = 0
        self._window = UNLIMITED  # bytes
        self._longest_latency = 0  # of any message so far (ns)
        self._acknowledged_at = -1
        self._awaits_turn = False
        self._is_stalled = False
        self._is_sending = True
        self._is_finished = False

    def send(self, transfer: Transfer) -> None:
        """Queue a message. It starts in a later event, so that its sender can still cancel it."""
        transfer.queued_at = self._paths.now
        heappush(self._unsent, Piece(transfer, transfer.size))
        self._paths.call_at(self._paths.now, self._proceed)

    def stop_sending(self) -> None:
        """Send nothing more. The pieces in flight may still complete some messages."""
        self._proceed()  # start a message that was queued at this instant
        self._is_sending = False
        self._proceed()

    def finish(self) -> None:
        """End the stream now, and count its remaining messages as lost."""
        self._is_sending, self._is_finished = False, True
        handles = [piece.transfer.handle for piece in self._unsent]
        queued = sum(not (handle.started or handle.cancelled) for handle in handles)
        for _ in range(len(self._undelivered) + queued):
            self._paths.links.count_lost("down")
        self._listener.note_finished()

    # The sender

    def _proceed(self) -> None:
        """Request a turn on the first line if a piece can be sent, or finish if all is done."""
        if self._is_finished:
            return
        if size := self._next_size():
            if not self._awaits_turn:
                self._awaits_turn = True
                self._lines.request(self._route[0].line, self._pair, size, self._take_turn)
        elif not self._bytes_in_flight and not (self._lost and self._is_sending):
            self.finish()

    def _next_size(self) -> int:
        """Drop cancelled messages, and return the size of the piece that can be sent now, or 0."""
        unsent = self._unsent
        while unsent and unsent[0].transfer.handle.cancelled:
            heappop(unsent)
        if not unsent or not self._is_sending or self._bytes_in_flight >= self._window:
            return 0
        largest = choose_piece_size(unsent[0].transfer.size, self._route)
        return min(unsent[0].size, largest, self._allowance())

    def _allowance(self) -> int:
        """Return the bytes that the response to loss lets the stream send now."""
        outstanding = self._bytes_in_flight + self._lost_bytes
        return 0 if self._is_stalled and outstanding >= STALLED_WINDOW_BYTES else UNLIMITED

    def _take_turn(self) -> int:
        self._awaits_turn = False
        self._route = self._paths.links.find_route(*self._pair)  # a fault may have changed it
        free_at = self._paths.now
        if size := self._next_size():
            piece = self._cut_piece(size)
            self._fit_window(piece)
            if self._is_path_open():
                piece.transfer.count_sent(size)
                free_at = self._transmit(piece, self._route[0])
            else:
                self._stall()
                self._lose(piece, size, free_at)
        self._proceed()
        return free_at

    def _cut_piece(self, size: int) -> Piece:
        """Put the first `size` unsent bytes in flight."""
        rest = self._unsent[0]
        rest.size -= size
        if not rest.size:
            heappop(self._unsent)
        transfer = rest.transfer
        if not transfer.handle.started:
            transfer.handle.started = True
            self._undelivered.append(transfer)
            transfer.latency = self._latency(transfer)
            self._longest_latency = max(self._longest_latency, transfer.latency)
        if not rest.losses:
            transfer.sent_at = self._paths.now
        self._bytes_in_flight += size
        return Piece(transfer, size, rest.losses, self._paths.now)

    def _fit_window(self, piece: Piece) -> None:
        """Set the window to the bandwidth-delay product, plus a piece per queue and one spare."""
        self._window = UNLIMITED
        for hop in self._route:
            if bandwidth := hop.line_model.bandwidth:
                rate = bandwidth / (8 * SECOND)
                queued = (len(self._route) + 1) * max(piece.size, MTU, rate * MAX_PIECE_NS)
                window = rate * self._feedback_delay() + queued + hop.line_model.burst
                self._window = min(self._window, int(window))

    def _feedback_delay(self) -> int:
        """Return the time (ns) from sending to the acknowledgement, without queueing."""
        return self._longest_latency

    def _latency(self, transfer: Transfer) -> int:
        return draw_latency(transfer.state, *self._route)

    def _is_path_open(self) -> bool:
        return not self._route[0].is_cut and self._paths.links.reaches(*self._pair, self._paths.now)

    def _acknowledge(self, piece: Piece) -> None:
        self._bytes_in_flight -= piece.size
        self._acknowledged_at = self._paths.now
        self._is_stalled = False
        self._proceed()

    # Loss

    def _lose(self, piece: Piece, size: int, at: int) -> None:
        """Take `size` bytes out of a piece in flight, and start their timeout at the time `at`."""
        lost = Piece(piece.transfer, size, piece.losses + 1, piece.sent_at)
        piece.size -= size
        self._bytes_in_flight -= size
        self._lost_bytes += size
        self._lost[lost] = at
        timeout = min(self._timeout(lost) << piece.losses, MAX_RTO_NS)
        self._paths.call_at(at + timeout, self._expire, lost)

    def _timeout(self, lost: Piece) -> int:
        """Return the time (ns) until a lost piece is resent, before backoff."""
        return MIN_RTO_NS + 2 * self._latency(lost.transfer)

    def _expire(self, lost: Piece) -> None:
        if lost in self._lost:
            self._resend(lost, is_silent=self._acknowledged_at < self._lost[lost])
            self._proceed()

    def _resend(self, lost: Piece, is_silent: bool) -> None:
        """Queue a lost piece again. `is_silent` means that nothing has arrived since its loss."""
        del self._lost[lost]
        self._lost_bytes -= lost.size
        heappush(self._unsent, lost)
        if is_silent:
            self._stall()

    def _stall(self) -> None:
        self._is_stalled = True

    # The path

    def _transmit(self, piece: Piece, hop: Hop) -> int:
        """Send a piece over a hop, and return the time (ns) when the line has sent it."""
        paths = self._paths
        if hop.is_cut:
            self._lose(piece, piece.size, paths.now)
            return paths.now
        departure = paths.links.transmit(hop, piece.size, paths.now)
        if lost := self._draw_lost_bytes(piece, hop, departure):
            self._lose(piece, lost, departure)
        if piece.size:
            arrival = departure + draw_latency(piece.transfer.state, hop)
            paths.call_at(arrival, self._reach, piece, hop.position)
        return departure

    def _draw_lost_bytes(self, piece: Piece, hop: Hop, departure: int) -> int:
        loss, transfer = hop.model.loss, piece.transfer
        survivals: Iterable[float]
        if loss.apart:
            survivals = self._paths.links.burst_survivals(hop, piece.size, departure)
        elif loss.usual:
            survivals = repeat(1.0, count_packets(piece.size))
        else:
            return 0
        usual = (1 - loss.usual) ** hop.count
        state = child_state(transfer.state, SEGMENTS)
        lost = 0
        for packet, survival in enumerate(survivals):
            if uniform(state, transfer.draws + packet) > survival * usual:
                lost += min(MTU, piece.size - packet * MTU)
        transfer.draws += count_packets(piece.size)
        return lost

    def _reach(self, piece: Piece, position: int) -> None:
        if self._is_finished:
            return
        if position != self._pair[1]:
            line = self._paths.links.routes.next_hop(*self._pair, position).line
            turn = partial(self._forward, piece, position)
            self._lines.request(line, self._pair, piece.size, turn)
        elif self._listener.accept():
            self._receive(piece)
        else:
            self.finish()

    def _forward(self, piece: Piece, position: int) -> int:
        size = piece.size
        free_at = self._transmit(piece, self._paths.links.routes.next_hop(*self._pair, position))
        if piece.size < size:  # the loss has made room in the window
            self._proceed()
        return free_at

    # The receiver

    def _receive(self, piece: Piece) -> None:
        piece.transfer.arrived += piece.size
        undelivered = self._undelivered
        while undelivered and undelivered[0].arrived == undelivered[0].size:
            done, now = undelivered.popleft(), self._paths.now
            resent = max(piece.sent_at - done.sent_at, 0) if piece.losses else 0
            done.deliver(now, max(now - done.queued_at - done.latency - resent, 0), resent)
        if undelivered or self._unsent:
            self._listener.note_progress()
        self._send_acknowledgement(piece)

    def _send_acknowledgement(self, piece: Piece) -> None:
        self._acknowledge(piece)
