"""A stream that is as fast as Linux's TCP, for `network.tcp`.

It has slow start from ten packets, a restart after idleness, and CUBIC's response to loss. The
sender notices a loss when a later packet is acknowledged, or else after a timeout.

Acknowledgements take the latency of the way back, but use no bandwidth, and are not lost one by
one. The ideal window still applies, so a stream causes no loss by overflowing a queue.
"""

import math
from dataclasses import dataclass

from priomon_core.config import SECOND
from priomon_sim.engine.connections.fair_queue import SharedLines
from priomon_sim.engine.connections.stream import Listener, Piece, Stream
from priomon_sim.engine.pieces import Paths, draw_latency
from priomon_sim.network.conditions import MTU
from priomon_sim.network.links import count_packets
from priomon_sim.network.rng import MIN_RTO_NS, child_state
from priomon_sim.network.routes import Pair

INITIAL_WINDOW_PACKETS = 10
MIN_THRESHOLD_PACKETS = 2
MAX_WINDOW_PACKETS = (4 << 20) // MTU  # Linux's default limit on a send buffer
CUBIC_BETA = 0.7  # the share of the window that remains after a loss
CUBIC_C = 0.4  # packets per second cubed
RENO_PACKETS_PER_ROUND_TRIP = 3 * (1 - CUBIC_BETA) / (1 + CUBIC_BETA)
WAY_BACK = 1 << 32  # derives the random numbers of a message's acknowledgements


@dataclass(slots=True)
class CongestionWindow:
    """The number of packets that may be unacknowledged. Times are in ns."""

    packets: float = INITIAL_WINDOW_PACKETS
    threshold: float = math.inf  # the end of slow start
    plateau: float = 0  # the size at which the cubic curve is flat
    growing_since: int | None = None  # the start of that curve
    most_used: float = 0  # packets, since the window last shrank
    reduced_at: int = -1
    sent_at: int = 0
    round_trip: int = 0  # smoothed

    def restart(self, now: int) -> None:
        """Halve the window for each timeout that has passed in idleness, down to its first size."""
        idle = now - self.sent_at
        if self.growing_since is not None:
            self.growing_since = min(now, self.growing_since + idle)
        timeouts = idle // (MIN_RTO_NS + self.round_trip)
        if timeouts and self.packets > INITIAL_WINDOW_PACKETS:
            self.threshold = max(self.threshold, 0.75 * self.packets)
            self._shrink(max(self.packets * 0.5**timeouts, INITIAL_WINDOW_PACKETS))

    def note_sent(self, wanted: float, now: int) -> None:
        """Note a transmission by a sender that could use a window of `wanted` packets."""
        self.most_used = max(self.most_used, min(wanted, self.packets))
        self.sent_at = now

    def grow(self, packets: float, sent_at: int, now: int) -> None:
        """Handle the acknowledgement of packets that were sent at the time `sent_at`."""
        sample = now - sent_at
        self.round_trip = (7 * (self.round_trip or sample) + sample) // 8
        if sent_at < self.reduced_at:
            return
        if self.packets < self.threshold:
            grown = min(self.packets + packets, self.threshold)
        else:
            grown = self.packets + self._growth_per_round_trip(now) * packets / self.packets
        # A window that is not used says nothing about the path.
        self.packets = max(self.packets, min(grown, 2 * self.most_used, MAX_WINDOW_PACKETS))

    def reduce(self, sent_at: int, now: int) -> None:
        """Handle the loss of a packet. All losses of one round trip count as one."""
        if sent_at < self.reduced_at:
            return
        is_falling = self.packets < self.plateau
        self.plateau = self.packets * ((1 + CUBIC_BETA) / 2 if is_falling else 1)
        self.threshold = max(int(CUBIC_BETA * self.packets), MIN_THRESHOLD_PACKETS)
        self.reduced_at = now
        self._shrink(self.threshold)

    def collapse(self) -> None:
        """Start again from one packet, after a timeout."""
        self._shrink(1)

    def _shrink(self, packets: float) -> None:
        self.packets = min(self.packets, packets)
        self.most_used = 0
        self.growing_since = None

    def _growth_per_round_trip(self, now: int) -> float:
        """Return the packets to add in order to follow the cubic curve, or Reno if it is faster."""
        if self.growing_since is None:
            self.growing_since = now
            self.plateau = max(self.plateau, self.threshold)
        seconds = (now + self.round_trip - self.growing_since) / SECOND
        seconds_to_plateau = math.cbrt((self.plateau - self.threshold) / CUBIC_C)
        target = self.plateau + CUBIC_C * (seconds - seconds_to_plateau) ** 3
        return max(min(target - self.packets, self.packets / 2), RENO_PACKETS_PER_ROUND_TRIP)


class TcpStream(Stream):
    """A stream under a congestion window, which the connection keeps for its next stream."""

    def __init__(
        self,
        paths: Paths,
        lines: SharedLines,
        pair: Pair,
        listener: Listener,
        congestion: CongestionWindow,
    ) -> None:
        super().__init__(paths, lines, pair, listener)
        self._way_back = pair[1], pair[0]
        self._longest_latency_back = 0
        self._congestion = congestion
        congestion.restart(self._paths.now)

    def _allowance(self) -> int:
        room = int(self._congestion.packets) * MTU - self._bytes_in_flight - self._lost_bytes
        return count_packets(room) * MTU if room > 0 else 0

    def _cut_piece(self, size: int) -> Piece:
        # A kernel would hand the rest of the message to the line's queue, so that counts as used.
        wanted = self._bytes_in_flight + self._lost_bytes + self._unsent[0].size
        self._congestion.note_sent(min(wanted, self._window) / MTU, self._paths.now)
        return super()._cut_piece(size)

    def _feedback_delay(self) -> int:
        return self._longest_latency + (self._longest_latency_back or self._longest_latency)

    def _is_path_open(self) -> bool:
        return super()._is_path_open() and self._paths.is_open(*self._way_back)

    def _send_acknowledgement(self, piece: Piece) -> None:
        state = child_state(piece.transfer.state, WAY_BACK)
        latency = draw_latency(state, *self._paths.links.find_route(*self._way_back))
        self._longest_latency_back = max(self._longest_latency_back, latency)
        self._paths.call_at(self._paths.now + latency, self._acknowledge, piece)

    def _acknowledge(self, piece: Piece) -> None:
        self._congestion.grow(piece.size / MTU, piece.sent_at, self._paths.now)
        for lost in [each for each in self._lost if each.sent_at <= piece.sent_at]:
            self._resend(lost, is_silent=False)
        super()._acknowledge(piece)

    def _timeout(self, lost: Piece) -> int:
        return MIN_RTO_NS + max(self._congestion.round_trip, self._feedback_delay())

    def _resend(self, lost: Piece, is_silent: bool) -> None:
        if not self._is_stalled:  # repeated timeouts leave the threshold as it is
            self._congestion.reduce(lost.sent_at, self._paths.now)
        super()._resend(lost, is_silent)

    def _stall(self) -> None:
        self._congestion.collapse()
        super()._stall()
