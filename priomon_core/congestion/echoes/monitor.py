"""Decides when a node measures round trips, and passes the results to congestion control.

A node sends echoes only after a sign of trouble, and for two purposes:

- To *test its line*, its own network link. These echoes go to the nearest peer and to random ones.
  If all of them are late, the queue is on the one link that their paths have in common.
- To *measure a path*: to a peer whose answer is late, and over congested paths until they clear.

A healthy cluster sends no echoes. All times are in ns.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from priomon_core.config import NEVER, NO_LIMIT, SECOND
from priomon_core.congestion.admission import admit
from priomon_core.congestion.controller import JAMMED_ECHOES, LATE_ECHOES, Controller, State
from priomon_core.congestion.echoes.message import Echo
from priomon_core.congestion.echoes.reporter import Reporter
from priomon_core.congestion.echoes.sender import EchoSender
from priomon_core.congestion.line_reports import MANY_GUESSES
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.congestion.paths import BURST_DELAY_NS, TARGET_DELAY_NS
from priomon_core.state.messages import HEADER_BYTES, Message, Push, decode_age
from priomon_core.state.peers import Directory, Outbox, Peer
from priomon_core.state.replica import Replica

HEARSAY_FANOUT = 3  # echoes sent at once to spread a report that affects suspicion timeouts
ECHO_SHARE = 0.03  # share of a node's rate for its own echoes; replies take about as much again
ROUND_TRIPS_BETWEEN_ECHOES = 8  # a minimum, because the peers' links may be slow too
MAX_ECHO_INTERVAL_NS = 5 * SECOND
SETTLED_ECHO_INTERVAL_NS = 15 * SECOND
MEASURE_BACK_NS = 30 * SECOND  # between echoes to a neighbour just because it has sent one
LINK_ECHO_INTERVAL_NS = SECOND * 3 // 2  # the minimum, over a tree link that has a queue


class LineMonitor:
    """The part of a node that sends and answers echoes (round-trip probes). Times are in ns.

    `others(n)` returns up to n random live peers, and `locate(key)` a node's peer if it is alive.
    """

    def __init__(
        self,
        replica: Replica,
        controller: Controller,
        outbox: Outbox,
        directory: Directory,
        others: Callable[[int], Sequence[Peer]],
        locate: Callable[[int], Peer | None],
    ) -> None:
        self._replica = replica
        self._controller = controller
        self._sharing = controller.sharing
        self._paths = controller.paths
        self._outbox = outbox
        self._sender = EchoSender(replica, controller, outbox, directory, others, locate)
        self.reporter = Reporter(replica, controller, self._sender)
        self._sharing.key_at = directory.key_at
        controller.measure_late_peer = self.measure_late_peer
        self._measured_at = -NEVER
        self._may_spread = True  # whether urgent reports may still be spread in this round

    def round(self, now: int) -> None:
        """Send the echoes that are due.

        Called once per round while congestion control is active.
        """
        controller = self._controller
        controller.expire(now)
        self._may_spread = True
        self.reporter.publish_report(now)
        if now - self._measured_at >= self._echo_interval(now):
            self._test_line(now)
            # Once the first echo has failed, send several to reach a decision sooner.
            is_failing = controller.state is State.CHECKING and controller.unanswered > 1
            if is_failing and not controller.is_loss_likely(now):
                for _ in range(JAMMED_ECHOES - controller.unanswered):
                    self._test_line(now)
        self._watch_paths(now)
        if controller.outlier is not None and not controller.budget.delay:
            # Any queue has drained by now. If the peer is still slow, it is far away.
            self.measure_late_peer(controller.outlier, now)
            controller.outlier = None
        if controller.reports.has_hearsay() and self._has_fast_line(now):
            self.reporter.verify_hearsay(now)
        self.reporter.expire_denial(now)
        self.reporter.notify_neighbours(now)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Store an echo's link reports, then answer a request or time the round trip of a reply."""
        assert isinstance(message, Echo)
        controller = self._controller
        is_urgent = controller.is_enabled and self.reporter.store_reports(message.reports, now)
        if message.backlog and controller.rate and not self._sharing.rate_of(message.sender):
            # The sender has no limit, so its updates are delayed by this node's network link.
            controller.note_backlog(message.sender, decode_age(message.backlog), now)
        if message.is_answer:
            self._receive_answer(message, source, now)
        is_urgent |= self.reporter.deny_hearsay(now)
        if not message.is_answer:
            self._sender.send(source, message.sender, message.number, is_answer=True)
            if source in self._sharing.linked_peers:
                self._measure_back(message.sender, now)
        is_urgent = is_urgent and controller.reports.count_hearsay() < MANY_GUESSES
        stays_local = controller.state is State.OPEN and len(controller.budget.local) > 0
        if is_urgent and self._may_spread and (stays_local or self._has_fast_line(now)):
            self._may_spread = False
            for _ in range(HEARSAY_FANOUT):
                self._test_line(now)

    def count_received(self, message: Message, now: int) -> None:
        """Count a message of any kind that has arrived."""
        controller = self._controller
        controller.count_received(message.size, now)
        if controller.budget.delay and not isinstance(message, Push):  # pushes come unasked
            controller.budget.note_answer(message.sender, now)

    def enforce_rate(self, start: int, now: int, answers_probe: bool = False) -> None:
        """Count the messages in the outbox from index `start` on, and drop the excess."""
        self._outbox[start:] = admit(self._controller, self._outbox[start:], answers_probe, now)

    def _receive_answer(self, answer: Echo, source: Peer, now: int) -> None:
        """Pass the round trip of an answered echo to congestion control."""
        controller = self._controller
        request = self._sender.take_request(answer, source)
        if request is None:
            return
        _, sent_at, tests_line = request
        key = answer.sender
        old_rate = controller.rate or NO_LIMIT
        delay = controller.note_path(key, sent_at, now)
        if delay is None:
            return
        controller.note_train_answer(answer.number, now)
        if tests_line:
            self._judge_line(key, delay, sent_at, now)
        if self._needs_another_echo(key, tests_line, now) and self._sender.has_room(key, now):
            self._sender.request(source, key, now, tests_line)
        if 0 < controller.rate < old_rate:
            self.reporter.publish_report(now)
            self.reporter.notify_neighbours(now)

    def _needs_another_echo(self, key: int, tests_line: bool, now: int) -> bool:
        """Return whether a decision depends on telling distance from a queue on a path."""
        if not self._paths.is_undecided(key, now):
            return False
        if tests_line:
            return self._controller.state is not State.OPEN
        matters = key in self._sharing.neighbours or self._paths.own_delay(key) > 0
        return matters and not self._sharing.explains_delay(key)

    # Testing the node's own line

    def _echo_interval(self, now: int) -> int:
        """Return the interval between two round-trip measurements."""
        controller = self._controller
        if controller.state is State.CHECKING:
            return 0
        if controller.is_settled():
            return SETTLED_ECHO_INTERVAL_NS
        interval = ROUND_TRIPS_BETWEEN_ECHOES * controller.round_trip(now)
        if controller.state is State.LIMITED:
            echo_size = DATAGRAM_OVERHEAD + HEADER_BYTES
            interval = max(interval, int(echo_size * SECOND / (ECHO_SHARE * controller.rate)))
        elif not controller.reports.has_unforwarded:
            return 2 * NEVER - 1  # longer than the time since `-NEVER`
        elif not controller.reports.has_hearsay():
            return MAX_ECHO_INTERVAL_NS  # no timeout depends on these reports
        return min(interval, MAX_ECHO_INTERVAL_NS)

    def _test_line(self, now: int) -> None:
        """Send an echo that tests this node's own network link."""
        controller = self._controller
        # A rate-limited node starts with a random peer, because its echoes also spread reports.
        is_nearests_turn = controller.unanswered % LATE_ECHOES == (controller.rate > 0)
        is_testing = controller.state is not State.OPEN
        target = self._sender.choose_nearest() if is_testing and is_nearests_turn else None
        if not is_testing and self._paths.was_slow(now):
            target = self._sender.choose_local()  # it only spreads reports, so it avoids the lines
        target = target or self._sender.choose_random()
        if is_testing and target is not None and not self._sender.has_room(target[1], now):
            target = self._sender.choose_neighbour(now)
        if target is None or not self._sender.has_room(target[1], now):
            return
        self._measured_at = now
        controller.note_echo(now)
        first = self._sender.request(*target, now, tests_line=True)
        if controller.rate and controller.capacity.needs_train(now):
            self._complete_train(*target, first, now)

    def _complete_train(self, peer: Peer, key: int, first: Echo, now: int) -> None:
        """Follow the echo `first` with two more, to measure the uplink; see capacity.py."""
        sender = self._sender
        other = sender.choose_random() or (peer, key)
        filler = sender.send_one_way(*other)
        last = sender.request(peer, key, now, tests_line=False)
        size = filler.size + last.size + 2 * DATAGRAM_OVERHEAD
        self._controller.capacity.note_train(first.number, last.number, size, now)

    def _judge_line(self, key: int, delay: int, sent_at: int, now: int) -> None:
        """Take an echo's delay as a sign of this node's own link, unless the peer is to blame."""
        controller = self._controller
        is_peer_slow = self._sharing.rate_of(key) > 0 and delay > TARGET_DELAY_NS
        is_peers_delay = (
            is_peer_slow and not controller.rate and self._sharing.are_slow_lines_rare()
        )
        self._sharing.note_peer(key)
        if not is_peers_delay:
            for _ in range(controller.note_round_trip(key, delay, sent_at, now)):
                self._test_line(now)

    def _has_fast_line(self, now: int) -> bool:
        """Return whether nothing suggests that this node's own network link is congested."""
        controller = self._controller
        if controller.rate or controller.is_jammed(now):
            return False
        return controller.round_trip(now) < TARGET_DELAY_NS and not self._paths.was_slow(now)

    # Measuring paths

    def measure_late_peer(self, key: int, now: int) -> bool:
        """Send an echo to a node whose answer is late, unless a known queue explains that.

        Returns whether the echo was sent.
        """
        is_explained = self._controller.rate or self._controller.budget.drain_rate(key)
        if is_explained or self._sender.count_pending(now - MAX_ECHO_INTERVAL_NS) >= JAMMED_ECHOES:
            return False
        return self._measure_path(key, now)

    def _measure_back(self, key: int, now: int) -> None:
        """Measure the path to a tree neighbour that has done so, and may have found a queue.

        The end of a link that fills a queue may see no other sign of it.
        """
        is_due = now - self._sender.requested_at(key) > MEASURE_BACK_NS
        if is_due and self._sharing.may_fill_path(key):
            self._measure_path(key, now)

    def _watch_paths(self, now: int) -> None:
        """Measure the tree links that may cross a queue."""
        paths, limits = self._paths, self._sharing.path_limits
        budget = self._controller.budget
        if not paths.slow and not limits.rates and not budget.delay:
            return
        for key in self._sharing.neighbours:
            delay = budget.delay_to(key)
            waited = now - self._sender.requested_at(key)
            is_unknown = waited > MEASURE_BACK_NS and not budget.is_free(key, now)
            is_doubtful = is_unknown or delay > BURST_DELAY_NS
            is_limited = key in limits.rates or budget.drain_rate(key)
            if not (is_limited or (is_doubtful and self._sharing.may_fill_path(key))):
                continue
            if waited >= min(max(delay, LINK_ECHO_INTERVAL_NS), MAX_ECHO_INTERVAL_NS):
                self._measure_path(key, now)

    def _measure_path(self, key: int, now: int) -> bool:
        """Send an echo to the node `key`. Return False if that is not possible now."""
        peer = self._sender.peer_if_echoing(key)
        if (
            peer is None
            or not self._controller.is_enabled
            or self._replica.has_budget(self._replica.key)
        ):
            return False
        if not self._sender.has_room(key, now):
            return False
        self._sender.request(peer, key, now, tests_line=False)
        return True
