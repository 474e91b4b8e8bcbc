"""Measures round trips, gossips reports about slow network links, and enforces the rate limit.

The receiver of an `Echo` answers immediately with an `Echo` that has the same number. Pings cannot
serve this purpose, because an ack does not say which of several pings it answers. Echoes go to
random peers, most of which have empty queues, so the delay is that of the node's own network link.
A node sends echoes only while it checks for congestion, has a rate limit, or has reports to
forward, and only to nodes that support wire format 3.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from priomon_core.config import NEVER, NO_LIMIT, SECOND
from priomon_core.congestion.controller import BLOCKED_ECHOES, TARGET_DELAY_NS, Congestion, State
from priomon_core.congestion.line_reports import HEARSAY, HEARSAY_TTL_NS, LineReport
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD, WINDOW_NS
from priomon_core.relays import Directory
from priomon_core.state.messages import (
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
from priomon_core.state.messages import State as MemberState
from priomon_core.state.replica import Replica
from priomon_core.state.table import varint_size
from priomon_core.strategy import Outbox, Peer, Receiver

ECHO_FORMAT = 3  # the first wire format with echoes
MAX_REPORTS = 8  # in one echo
MAX_PENDING = 32  # unanswered echoes that a node remembers
TARGET_CANDIDATES = 4  # random peers from which the target of an echo is chosen
HEARSAY_FANOUT = 3  # echoes sent at once to spread a report that affects suspicion timeouts
ECHO_SHARE = 0.03  # share of a node's rate for its own echoes; replies take about as much again
ROUND_TRIPS_BETWEEN_ECHOES = 8  # a minimum, because the peers' links may be slow too
MAX_ECHO_INTERVAL_NS = 5 * SECOND
NOTIFY_EVERY_NS = 30 * SECOND  # how often a limited node sends its report to each neighbour
NOTIFY_CHANGE = 1.25  # it also does so when the neighbour's share changes by this factor


class Echo(Message):
    """A round-trip probe or its immediate reply, matched by `number` (0 to 255).

    Both carry `reports`, sorted by key. `backlog` is how long the sender's oldest update for the
    recipient has been waiting, encoded with `encode_age`, or 0 if none is waiting.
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
    """Return whether a message may be dropped under congestion, since anti-entropy will retry."""
    if message.probe:
        return False
    if isinstance(message, Delta):
        return not message.introductions  # a node that cannot join would keep asking
    return isinstance(message, Digest | Buckets | Selection) or getattr(message, "is_bulk", False)


class LineMonitor(Receiver):
    """The part of a node that sends and answers echoes (round-trip probes). Times are in ns.

    `others(n)` returns up to n random live peers.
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
        self._sharing = congestion.sharing
        self._outbox = outbox
        self._directory = directory
        self._others = others
        self._number = 0  # the sequence number of the last echo
        # By number: an echo's target, when it was sent, and whether it tests this node's own link.
        self._pending: dict[int, tuple[Peer, int, bool]] = {}
        self._measured_at = self._denied_at = -NEVER
        self._must_deny = False  # whether another node has guessed that this node is slow
        self._has_denied = False  # whether some nodes may still believe a guess that was denied
        self._report: LineReport | None = None  # the last report on this node's own link
        # The share of the rate that was last announced to each neighbour, and when.
        self._notified: dict[int, tuple[float, int]] = {}

    def round(self, now: int) -> None:
        """Send the echoes that are due.

        Called once per round while congestion control is active.
        """
        congestion = self._congestion
        congestion.expire(now)
        self._publish_report(now)
        if now - self._measured_at >= self._echo_interval(now):
            self._measure(now)
            # Once the first echo has failed, send several to reach a decision sooner.
            is_failing = congestion.state is State.CHECKING and congestion.unanswered > 1
            if is_failing and not congestion.is_loss_likely(now):
                for _ in range(BLOCKED_ECHOES - congestion.unanswered):
                    self._measure(now)
        if congestion.reports.has_hearsay() and self._has_fast_line(now):
            self._verify_hearsay()
        if now - self._denied_at > HEARSAY_TTL_NS:
            self._has_denied = False
        if congestion.rate or self._notified:
            self._notify_neighbours(now)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Store an echo's link reports, then answer a request or time the round trip of a reply."""
        assert isinstance(message, Echo)
        congestion = self._congestion
        is_urgent = congestion.is_enabled and self._store_reports(message.reports, now)
        if message.backlog and not self._sharing.rate_of(message.sender):
            # The sender has no limit, so its updates are delayed by this node's network link.
            congestion.note_backlog(message.sender, decode_age(message.backlog), now)
        if message.is_answer:
            self._receive_answer(message, source, now)
        if self._must_deny:
            is_urgent |= self._deny_hearsay(now)
        if not message.is_answer:
            self._send(source, message.sender, message.number, is_answer=True)
        if is_urgent and self._has_fast_line(now):
            for _ in range(HEARSAY_FANOUT):
                self._measure(now)

    def _has_fast_line(self, now: int) -> bool:
        """Return whether nothing suggests that this node's own network link is congested."""
        congestion = self._congestion
        if congestion.rate or congestion.is_blocked(now):
            return False
        return congestion.round_trip(now) < TARGET_DELAY_NS

    def _store_reports(self, reports: Sequence[LineReport], now: int) -> bool:
        """Store reports on nodes' network links. Return whether suspicion timeouts are affected."""
        is_urgent = False
        for report in reports:
            if report.key == self._replica.key:
                self._must_deny |= report.number == HEARSAY
            elif self._congestion.add_report(report, now):
                is_urgent |= report.number == HEARSAY or not report.rate
        return is_urgent

    def defend_slow_suspects(self, message: Message, source: Peer) -> None:
        """Reply to suspicions of slow nodes with the reports about those nodes.

        A report says that a node's network link is slow. Gossip brings the report to most nodes,
        but a single node without the report would declare the suspect dead. Each node repeats its
        suspicion just before the timeout, and so receives this reply in time.
        """
        congestion = self._congestion
        if isinstance(message, Echo) or self._sharing.line_rate(message.sender):
            return  # two nodes would keep replying to each other, or a slow link would be loaded
        suspects = {claim.key for claim in message.claims if claim.state == MemberState.SUSPECT}
        reports = [
            congestion.reports.limited[key] for key in suspects if self._sharing.rate_of(key)
        ]
        if reports and self._key_if_echoing(source) is not None:
            self._send_reports(source, message.sender, sorted(reports)[:MAX_REPORTS])

    def _verify_hearsay(self) -> None:
        """Pick a random peer, and ask it to confirm or deny any guess that its link is slow.

        Other echoes avoid slow peers, so the peer would not hear of the guess. Across the cluster,
        the peer is picked about once per round.
        """
        for peer in self._others(1):
            key = self._key_if_echoing(peer)
            report = None if key is None else self._congestion.reports.limited.get(key)
            if report is not None and report.number == HEARSAY:
                self._send_reports(peer, report.key, [report])

    def _send_reports(self, peer: Peer, key: int, reports: Sequence[LineReport]) -> None:
        """Send particular reports to the node `key`, in an echo that measures nothing."""
        backlog = encode_age(self._congestion.backlog_of(key))
        echo = Echo(self._replica.key, self._next_number(), False, backlog, tuple(reports))
        self._outbox.append((peer, echo))

    def _receive_answer(self, answer: Echo, source: Peer, now: int) -> None:
        """Pass the round trip of an answered echo to congestion control."""
        congestion = self._congestion
        target, sent_at, tests_line = self._pending.get(answer.number, (None, 0, False))
        if target != source:
            return
        del self._pending[answer.number]
        congestion.paths.record(answer.sender, now - sent_at)
        if not tests_line:
            return
        is_peer_slow = self._sharing.rate_of(answer.sender) > 0
        is_peers_delay = (
            is_peer_slow and not congestion.rate and self._sharing.are_slow_lines_rare()
        )
        self._sharing.note_peer(answer.sender)
        if is_peers_delay:
            return
        old_rate = congestion.rate or NO_LIMIT
        for _ in range(congestion.note_round_trip(sent_at, now)):
            self._measure(now)
        if 0 < congestion.rate < old_rate:
            self._publish_report(now)
            self._notify_neighbours(now)

    def enforce_rate(self, start: int, now: int, answers_probe: bool = False) -> None:
        """Count the messages in the outbox from index `start` on, and drop excess bulk messages.

        If `answers_probe` is set, the first message is always kept, because the prober is waiting
        for it.
        """
        congestion = self._congestion
        kept: Outbox = []
        for peer, message in self._outbox[start:]:
            is_needed = not is_bulk(message) or (answers_probe and not kept)
            if is_needed or self._sharing.admit_bulk(peer, message.size, now):
                congestion.count_sent(message.size, now)
                kept.append((peer, message))
        self._outbox[start:] = kept

    def _echo_interval(self, now: int) -> int:
        """Return the interval between two round-trip measurements."""
        congestion = self._congestion
        if congestion.state is State.CHECKING:
            return 0
        interval = ROUND_TRIPS_BETWEEN_ECHOES * congestion.round_trip(now)
        if congestion.state is State.LIMITED:
            echo_size = DATAGRAM_OVERHEAD + HEADER_BYTES
            interval = max(interval, int(echo_size * SECOND / (ECHO_SHARE * congestion.rate)))
        elif not congestion.reports.has_unforwarded:
            return 2 * NEVER - 1  # longer than the time since `-NEVER`
        return min(interval, MAX_ECHO_INTERVAL_NS)

    def _measure(self, now: int) -> None:
        """Send an echo to a random peer, to measure the round trip."""
        target = self._choose_target()
        if target is None:
            return
        self._measured_at = now
        self._congestion.note_echo(now)
        self._request(*target, now, tests_line=True)

    def measure_path(self, key: int, now: int) -> None:
        """Send an echo to the node `key`, unless either node cannot afford or answer echoes."""
        peer = self._directory.peer_of(key)
        if peer is None or self._replica.pace(self._replica.key):
            return
        if self._key_if_echoing(peer) is not None:
            self._request(peer, key, now, tests_line=False)

    def _request(self, peer: Peer, key: int, now: int, tests_line: bool) -> None:
        """Send an echo, and remember it until the answer arrives."""
        number = self._next_number()
        self._pending[number] = peer, now, tests_line
        if len(self._pending) > MAX_PENDING:
            del self._pending[next(iter(self._pending))]
        self._send(peer, key, number, is_answer=False)

    def _choose_target(self) -> tuple[Peer, int] | None:
        """Return a random peer and its key, preferring one without a rate limit."""
        fallback = None
        for peer in self._others(TARGET_CANDIDATES):
            key = self._key_if_echoing(peer)
            if key is None:
                continue
            if not self._sharing.rate_of(key):
                return peer, key
            fallback = fallback or (peer, key)
        return fallback

    def _key_if_echoing(self, peer: Peer) -> int | None:
        """Return a peer's key, or None if the peer has a data budget or cannot answer echoes."""
        key = self._directory.key_at(peer)
        if key is None or self._replica.format_with(key) < ECHO_FORMAT or self._replica.pace(key):
            return None
        return key

    def _next_number(self) -> int:
        self._number = (self._number + 1) % 256
        self._pending.pop(self._number, None)
        return self._number

    def _deny_hearsay(self, now: int) -> bool:
        """Refute another node's guess that this node is slow, and return whether it was refuted.

        While the guess stands, peers use longer timeouts and would be slow to detect a crash of
        this node. The node first needs a timely echo as proof, so this is called again for each
        echo until the question is settled.
        """
        congestion = self._congestion
        if congestion.rate or now - self._denied_at < WINDOW_NS:
            self._must_deny = False  # the node's own report is already spreading
            return False
        if not congestion.is_clear(now):
            congestion.note_trouble(now, True)
            return False
        self._must_deny = False
        self._has_denied = True
        self._denied_at = now
        self._publish_report(now, always=True)
        return True

    def _publish_report(self, now: int, always: bool = False) -> None:
        """Update the report about this node's network link.

        Unless `always` is set, this does nothing if the node has no rate limit now and had none in
        its previous report.
        """
        congestion, previous = self._congestion, self._report
        if not always and not congestion.rate and (previous is None or not previous.rate):
            return
        status = congestion.status(now)
        self._report = LineReport(
            key=self._replica.key,
            number=1 if previous is None else previous.number + 1,
            rate=status.rate,
            links=min(len(self._sharing.neighbours), 255),
            round_trip=encode_age(congestion.round_trip(now)),
            behind=encode_age(status.behind),
            is_bottleneck=status.is_bottleneck,
            is_overloaded=status.is_overloaded,
        )
        congestion.add_report(self._report, now)

    def _notify_neighbours(self, now: int) -> None:
        """Report this node's rate limit to the neighbours whose share of the limit has changed."""
        congestion = self._congestion
        share = congestion.rate / max(len(self._sharing.neighbours), 1)
        for key in self._notified.keys() - self._sharing.neighbours:
            del self._notified[key]
        for key in self._sharing.neighbours:
            old_share, notified_at = self._notified.get(key, (0.0, 0))
            has_changed = max(share, old_share) > NOTIFY_CHANGE * min(share, old_share)
            is_stale = share > 0 and now - notified_at >= NOTIFY_EVERY_NS
            if not (has_changed or is_stale):
                continue
            peer = self._directory.peer_of(key)
            if peer is not None and self._key_if_echoing(peer) is not None:
                self._notified[key] = share, now
                # Only an unlimited neighbour must reply, to report its backlog for this node.
                self._send(peer, key, self._next_number(), is_answer=self._sharing.rate_of(key) > 0)

    def _send(self, peer: Peer, key: int, number: int, is_answer: bool) -> None:
        """Send an echo to the node `key`, with any reports that are waiting to be forwarded."""
        congestion = self._congestion
        reports = self._reports_for(key, is_answer) if congestion.reports else ()
        backlog = encode_age(congestion.backlog_of(key))
        self._outbox.append((peer, Echo(self._replica.key, number, is_answer, backlog, reports)))

    def _reports_for(self, key: int, is_answer: bool) -> tuple[LineReport, ...]:
        """Return the link reports to attach to an echo, including this node's if it is limited."""
        congestion = self._congestion
        count = 1 if self._sharing.line_rate(key) else MAX_REPORTS - 1
        reports = {report.key: report for report in congestion.reports.take_unforwarded(count)}
        if is_answer and not congestion.rate and self._sharing.are_slow_lines_rare():
            # The peer may have missed some reports while they were spreading.
            for report in congestion.reports.take_in_turn(count - len(reports), reports):
                reports[report.key] = report
        own = self._report
        if own is not None and (own.rate or self._has_denied or key in self._notified):
            reports[own.key] = own
        return tuple(sorted(reports.values()))
