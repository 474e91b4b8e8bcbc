"""Times the acknowledgements of urgent pushes between long rounds; see mending.py.

A rare alarm asks for an immediate ack. Frequent alarms share one, because each reveals the loss of
the one before: the receiver acknowledges when they pause, unless a push of its own has done that.
The sender asks only if they never pause.
"""

from __future__ import annotations

from priomon_core.config import NEVER, SECOND

RARE_ALARM_NS = 20 * SECOND  # an alarm is rare if the link has carried none for this long
ACK_DELAY_NS = 3 * SECOND // 2  # the pause after which frequent alarms are acknowledged
MAX_UNASKED_NS = 4 * SECOND  # then the next alarm asks for an ack
QUICK_RETRIES = 2  # a neighbour that leaves this many unanswered is silent


class AckTimer:
    """The acks that the two ends of a link owe each other. All times are in ns.

    Attributes:
        send_at: When this node must send an ack, or `NEVER`.
        expected_at: When the peer should send one, or `NEVER`.
        retries: How often the peer has been asked again.
        max_silence: A round probes a silent peer that has sent nothing for this long.
    """

    def __init__(self) -> None:
        self.send_at = NEVER
        self.max_silence = 0
        self._alarm_at = -NEVER
        self.cancel()

    def cancel(self) -> None:
        """Stop waiting for an ack."""
        self.expected_at = NEVER
        self.retries = 0
        self._number = 0  # the push that must be acknowledged
        self._ask_at = NEVER  # from this time on, alarms ask for an ack

    def is_silent(self) -> bool:
        """Return whether the peer has failed to answer for a few seconds."""
        return self.retries > QUICK_RETRIES

    def note_sent_alarm(self, number: int, now: int) -> bool:
        """Wait for the ack of a push with an alarm, and return whether the push must ask for it."""
        asks = now - self._alarm_at > RARE_ALARM_NS or now >= self._ask_at
        self._alarm_at = now
        self._number = number
        if asks:
            self.note_request(number, now)
        else:
            self.expected_at = now + ACK_DELAY_NS
            self._ask_at = min(self._ask_at, now + MAX_UNASKED_NS)
        return asks

    def note_received_alarm(self, has_gap: bool, now: int) -> None:
        """Plan the ack of an alarm. It cannot wait if an earlier push is missing."""
        self._alarm_at = now
        self.send_at = now if has_gap else now + ACK_DELAY_NS

    def note_request(self, number: int, now: int) -> None:
        """Wait for the ack of a push. An older one may come from a peer that receives nothing."""
        self._number = number
        self.expected_at = min(self.expected_at, now)
        self._ask_at = now

    def note_retry(self, now: int) -> None:
        """Count an ack that is overdue, and wait anew."""
        self.retries += 1
        self.expected_at = self._ask_at = now

    def note_ack(self, acked: int, is_news: bool) -> None:
        """Record that the peer has all pushes up to `acked`. News proves that it receives."""
        if acked >= self._number:
            self.cancel()
        elif is_news:
            self.retries = 0
            self._ask_at = NEVER  # acks that lag behind a flood must not make every alarm ask
        else:
            self.max_silence = 0  # the peer is not paused, but may receive nothing
