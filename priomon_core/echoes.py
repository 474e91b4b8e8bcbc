"""Connects a node's messages with its congestion control: measures round trips, spreads line
reports, and enforces the rate.

An `Echo` is answered at once with another one that has the same number. Pings cannot serve for
this, because an ack does not say which of several pings it answers. Echoes go to random peers,
which mostly have empty queues, so the delay is that of the node's own line. A node sends them only
while it checks its line, has a limit, or has reports to pass on, and only to nodes that speak
format 3 of the wire.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from priomon_core.config import NEVER, NO_LIMIT, SECOND
from priomon_core.congestion import (
    BLOCKED_ECHOES,
    DATAGRAM_OVERHEAD,
    TARGET_DELAY_NS,
    WINDOW_NS,
    Congestion,
    State,
)
from priomon_core.line_reports import HEARSAY, LineReport
from priomon_core.messages import (
    HEADER_BYTES,
    Buckets,
    Claim,
    Delta,
    Digest,
    Message,
    Selection,
    claims_size,
    decode_age,
    encode_age,
)
from priomon_core.relays import Directory
from priomon_core.replica import Replica
from priomon_core.strategy import Outbox, Peer, Receiver
from priomon_core.table import varint_size

ECHO_FORMAT = 3  # of the wire, from which on there are echoes
MAX_REPORTS = 8  # in one echo
MAX_PENDING = 32  # echoes whose answer is awaited
CANDIDATES = 4  # random peers among which the target of an echo is chosen
# Echoes that pass on hearsay or the end of a limit at once, because verdicts depend on them.
HEARSAY_FANOUT = 3
# Of a node's rate, for its own echoes; answering those of others takes about as much.
ECHO_SHARE = 0.03
ROUND_TRIPS_BETWEEN_ECHOES = 8  # at least, because the peers' lines may be slow, too
MAX_ECHO_INTERVAL_NS = 5 * SECOND
NOTIFY_EVERY_NS = 30 * SECOND  # a node with a limit sends each neighbour its report this often,
NOTIFY_CHANGE = 1.25  # and whenever the neighbour's share has changed by this factor


class Echo(Message):
    """Asks for an immediate answer with the same `number` (0 to 255), or `is_answer`. Both carry
    `reports`, in the order of their keys.

    `backlog` is how long the sender's oldest update for the recipient has been waiting, as an
    `encode_age`, or 0 if none is waiting.
    """

    def __init__(
        self,
        sender: int,
        number: int,
        is_answer: bool,
        backlog: int,
        reports: tuple[LineReport, ...],
        claims: tuple[Claim, ...] = (),
    ) -> None:
        size = (
            HEADER_BYTES
            + 3
            + varint_size(len(reports))
            + sum(report.size for report in reports)
            + claims_size(claims)
        )
        super().__init__(sender, size, False, claims)
        self.number = number
        self.is_answer = is_answer
        self.backlog = backlog
        self.reports = reports


def is_bulk(message: Message) -> bool:
    """Return whether a message may be dropped on a full line, because a later comparison makes up
    for it.
    """
    if message.probe:
        return False
    if isinstance(message, Delta):
        return not message.introductions  # a node that cannot join would keep asking
    return isinstance(message, Digest | Buckets | Selection) or getattr(message, "is_bulk", False)


class LineMonitor(Receiver):
    """Sends and answers the echoes of the node that owns `replica`.

    `others(n)` returns up to n random live peers. Times are in ns.
    """

    def __init__(
        self,
        replica: Replica,
        congestion: Congestion,
        outbox: Outbox,
        directory: Directory,
        others: Callable[[int], Sequence[Peer]],
    ) -> None:
        self._replica = replica
        self._congestion = congestion
        self._outbox = outbox
        self._directory = directory
        self._others = others
        self._number = 0  # of the last echo
        # The target of each measuring echo and when it was sent, by number.
        self._pending: dict[int, tuple[Peer, int]] = {}
        self._measured_at = self._denied_at = -NEVER
        self._report: LineReport | None = None  # the last one about this node's own line
        # The share that each neighbour was told, and when.
        self._notified: dict[int, tuple[float, int]] = {}

    def round(self, now: int) -> None:
        """Send the echoes that are due.

        Called once a round while the congestion control `is_active`.
        """
        congestion = self._congestion
        congestion.expire(now)
        self._publish_report(now)
        if now - self._measured_at >= self._echo_interval(now):
            self._measure(now)
            # The first one has failed, and more decide sooner.
            if congestion.state is State.CHECKING and congestion.unanswered > 1:
                for _ in range(BLOCKED_ECHOES - congestion.unanswered):
                    self._measure(now)
        self._notify_neighbours(now)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Take the reports of an echo, and answer it or measure its round trip."""
        assert isinstance(message, Echo)
        congestion = self._congestion
        is_urgent = False
        for report in message.reports if congestion.is_enabled else ():
            if report.key == self._replica.key:
                is_urgent |= report.number == HEARSAY and self._deny_hearsay(now)
            elif congestion.add_report(report, now):
                is_urgent |= report.number == HEARSAY or not report.rate
        if is_urgent and not congestion.rate and congestion.round_trip(now) < TARGET_DELAY_NS:
            for _ in range(HEARSAY_FANOUT):
                self._measure(now)
        # The sender has no limit, so its updates wait for this line.
        if message.backlog and not congestion.rate_of(message.sender):
            congestion.note_backlog(message.sender, decode_age(message.backlog), now)
        if not message.is_answer:
            self._send(source, message.sender, message.number, True)
            return
        target, sent_at = self._pending.get(message.number, (None, 0))
        if target != source:
            return
        del self._pending[message.number]
        is_peer_to_blame = (
            congestion.rate_of(message.sender) > 0
            and not congestion.rate
            and congestion.are_slow_lines_rare()
        )
        congestion.note_peer(message.sender)
        if is_peer_to_blame:
            return  # the delay is that of the peer's line
        former_rate = congestion.rate or NO_LIMIT
        for _ in range(congestion.note_round_trip(sent_at, now)):
            self._measure(now)
        if 0 < congestion.rate < former_rate:
            self._publish_report(now)
            self._notify_neighbours(now)

    def enforce_rate(self, start: int, now: int, answers_probe: bool = False) -> None:
        """Count the messages in the outbox from index `start` on, and remove the bulk messages for
        which there is no room.

        If the node `answers_probe`, the first message is the sign of life that the prober waits
        for.
        """
        congestion = self._congestion
        kept: Outbox = []
        for peer, message in self._outbox[start:]:
            is_needed = not is_bulk(message) or (answers_probe and not kept)
            if is_needed or congestion.admit_bulk(peer, message.size, now):
                congestion.count_sent(message.size, now)
                kept.append((peer, message))
        self._outbox[start:] = kept

    def _echo_interval(self, now: int) -> int:
        congestion = self._congestion
        if congestion.state is State.CHECKING:
            return 0
        if congestion.state is State.LIMITED:
            echo_size = DATAGRAM_OVERHEAD + HEADER_BYTES
            interval = int(echo_size * SECOND / (ECHO_SHARE * congestion.rate))
            return min(
                max(interval, ROUND_TRIPS_BETWEEN_ECHOES * congestion.round_trip(now)),
                MAX_ECHO_INTERVAL_NS,
            )
        if congestion.reports.has_news:
            return min(
                ROUND_TRIPS_BETWEEN_ECHOES * congestion.round_trip(now), MAX_ECHO_INTERVAL_NS
            )
        return 2 * NEVER - 1

    def _measure(self, now: int) -> None:
        """Send an echo to a random peer, if possible to one without a limit."""
        candidates = [
            (peer, key)
            for peer in self._others(CANDIDATES)
            if (key := self._key_if_echoing(peer)) is not None
        ]
        if not candidates:
            return
        peer, key = min(
            candidates, key=lambda candidate: self._congestion.rate_of(candidate[1]) > 0
        )
        number = self._next_number()
        self._pending[number] = peer, now
        if len(self._pending) > MAX_PENDING:
            del self._pending[next(iter(self._pending))]
        self._measured_at = now
        self._congestion.note_echo(now)
        self._send(peer, key, number, False)

    def _key_if_echoing(self, peer: Peer) -> int | None:
        """Return the key of a peer that answers echoes and can afford to, else None."""
        key = self._directory.key_at(peer)
        if key is None or self._replica.format_with(key) < ECHO_FORMAT or self._replica.pace(key):
            return None
        return key

    def _next_number(self) -> int:
        self._number = (self._number + 1) % 256
        self._pending.pop(self._number, None)
        return self._number

    def _deny_hearsay(self, now: int) -> bool:
        """Correct the guess that this node's line is slow if it is not, or others would wait too
        long for it.

        Returns whether it did.
        """
        if not self._congestion.is_clear(now) or now - self._denied_at < WINDOW_NS:
            self._congestion.note_trouble(now, True)
            return False
        self._denied_at = now
        self._publish_report(now, always=True)
        return True

    def _publish_report(self, now: int, always: bool = False) -> None:
        """Bring the report about this node's line up to date.

        A node that has no limit and had none says nothing, unless `always`.
        """
        congestion, former = self._congestion, self._report
        if not always and not congestion.rate and (former is None or not former.rate):
            return
        status = congestion.status(now)
        self._report = LineReport(
            key=self._replica.key,
            number=1 if former is None else former.number + 1,
            rate=status.rate,
            links=min(len(congestion.neighbours), 255),
            round_trip=encode_age(congestion.round_trip(now)),
            behind=encode_age(status.behind),
            is_bottleneck=status.is_bottleneck,
            is_overloaded=status.is_overloaded,
        )
        congestion.add_report(self._report, now)

    def _notify_neighbours(self, now: int) -> None:
        """Send the own report to the neighbours whose share of the rate has changed."""
        congestion = self._congestion
        share = congestion.rate / max(len(congestion.neighbours), 1)
        self._notified = {
            key: told for key, told in self._notified.items() if key in congestion.neighbours
        }
        for key in congestion.neighbours:
            told, told_at = self._notified.get(key, (0.0, 0))
            has_changed = max(share, told) > NOTIFY_CHANGE * min(share, told)
            if not has_changed and not (share and now - told_at >= NOTIFY_EVERY_NS):
                continue
            peer = self._directory.peer_of(key)
            if peer is not None and self._key_if_echoing(peer) is not None:
                self._notified[key] = share, now
                # Only a neighbour without a limit has something to answer: how long its updates
                # wait for this line.
                self._send(peer, key, self._next_number(), is_answer=congestion.rate_of(key) > 0)

    def _send(self, peer: Peer, key: int, number: int, is_answer: bool) -> None:
        """Send an echo with the reports that are news.

        A node with a limit always includes its own.
        """
        congestion = self._congestion
        count = 1 if congestion.rate or congestion.rate_of(key) else MAX_REPORTS - 1
        reports = {report.key: report for report in congestion.reports.take_news(count)}
        # The asker may have missed the spreading.
        if is_answer and not congestion.rate and congestion.are_slow_lines_rare():
            for report in congestion.reports.take_in_turn(count - len(reports), reports):
                reports[report.key] = report
        if self._report is not None and (self._report.rate or key in self._notified):
            reports[self._report.key] = self._report
        backlog = encode_age(congestion.backlog_of(key))
        self._outbox.append(
            (
                peer,
                Echo(
                    self._replica.key, number, is_answer, backlog, tuple(sorted(reports.values()))
                ),
            )
        )
