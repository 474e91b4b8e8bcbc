"""Sends echoes: numbers them, chooses their targets, and attaches reports. Times are in ns."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from priomon_core.config import NEVER
from priomon_core.congestion.budget import Kind
from priomon_core.congestion.controller import Controller
from priomon_core.congestion.echoes.message import Echo
from priomon_core.congestion.line_reports import LineReport
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.state.messages import encode_age
from priomon_core.state.peers import Directory, Outbox, Peer
from priomon_core.state.replica import Replica

ECHO_FORMAT = 3  # the first wire format with echoes
UNASKED = 0  # the number of an echo that is marked as an answer only to prevent a reply
MAX_REPORTS = 8  # in one echo
MAX_PENDING = 128  # unanswered echoes that a node remembers
TARGET_CANDIDATES = 4  # random peers from which the target of an echo is chosen


class Request(NamedTuple):
    """An unanswered echo. Unless it `tests_line`, it only measures the path to `peer`."""

    peer: Peer
    sent_at: int
    tests_line: bool


class EchoSender:
    """Puts one node's echoes into its outbox.

    Attributes:
        others: `others(n)` returns up to n random live peers.
        locate: `locate(key)` returns a node's peer, or None unless the node is alive.
        own_report: Returns the report about this node to attach for a recipient's key, if any.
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
        self.others = others
        self.locate = locate
        self.own_report: Callable[[int], LineReport | None] = lambda key: None
        self._replica = replica
        self._controller = controller
        self._sharing = controller.sharing
        self._paths = controller.paths
        self._outbox = outbox
        self._directory = directory
        self._number = 0  # the sequence number of the last echo
        self._pending: dict[int, Request] = {}  # by number
        self._requested_at: dict[int, int] = {}  # when the last request went to a node, by key

    # Requests and their answers

    def request(self, peer: Peer, key: int, now: int, tests_line: bool) -> Echo:
        """Send an echo, remember it until the answer arrives, and return it."""
        number = self.next_number()
        self._pending[number] = Request(peer, now, tests_line)
        self._requested_at.pop(key, None)
        self._requested_at[key] = now
        for table in (self._pending, self._requested_at):
            if len(table) > MAX_PENDING:
                del table[next(iter(table))]
        echo = self.send(peer, key, number, is_answer=False)
        self._spend(key, echo, now)
        return echo

    def has_room(self, key: int, now: int) -> bool:
        """Return whether the budget for control traffic allows a request to the node `key`.

        It allows any to a local peer, whose answer alone can clear this node's own network link.
        """
        budget = self._controller.budget
        is_linked = key in self._sharing.neighbours
        return key in budget.local or budget.has_room(Kind.ECHO, key, is_linked, now)

    def _spend(self, key: int, echo: Echo, now: int) -> None:
        is_linked = key in self._sharing.neighbours
        self._controller.budget.spend(Kind.ECHO, key, is_linked, echo.size + DATAGRAM_OVERHEAD, now)

    def take_request(self, answer: Echo, source: Peer) -> Request | None:
        """Return and forget the request that an echo answers, or None if there is none."""
        request = self._pending.get(answer.number)
        if request is None or request.peer != source:
            return None
        return self._pending.pop(answer.number)

    def requested_at(self, key: int) -> int:
        """Return when the last request went to the node `key`."""
        return self._requested_at.get(key, -NEVER)

    def count_pending(self, since: int) -> int:
        """Return how many of the requests sent after `since` are unanswered."""
        return sum(request.sent_at > since for request in self._pending.values())

    def next_number(self) -> int:
        """Return the number for a request, which is never `UNASKED`."""
        self._number = self._number % 255 + 1
        self._pending.pop(self._number, None)
        return self._number

    # Targets

    def choose_nearest(self) -> tuple[Peer, int] | None:
        """Return the nearest live peer, and its key.

        The path to that peer has the fewest other queues, so a timely answer clears this node's own
        network link even if most peers are behind a congested line.
        """
        return self._first_live(self._paths.nearest_first())

    def _first_live(self, keys: list[int]) -> tuple[Peer, int] | None:
        for key in keys:
            peer = self.locate(key)
            if peer is not None and self.key_if_echoing(peer) is not None:
                return peer, key
        return None

    def choose_local(self) -> tuple[Peer, int] | None:
        """Return one of the live peers on the local network, which take turns, and its key."""
        keys = sorted(self._controller.budget.local)
        turn = self._number % max(len(keys), 1)
        return self._first_live(keys[turn:] + keys[:turn])

    def choose_neighbour(self, now: int) -> tuple[Peer, int] | None:
        """Return a tree neighbour to which the budget allows an echo, and its key."""
        for key in self._sharing.neighbours:
            if self.has_room(key, now) and (peer := self.peer_if_echoing(key)) is not None:
                return peer, key
        return None

    def choose_random(self) -> tuple[Peer, int] | None:
        """Return a random peer and its key, preferring one without a rate limit or a queue."""
        fallback = None
        for peer in self.others(TARGET_CANDIDATES):
            key = self.key_if_echoing(peer)
            if key is None:
                continue
            if not self._sharing.rate_of(key) and not self._controller.budget.delay_to(key):
                return peer, key
            fallback = fallback or (peer, key)
        return fallback

    def key_if_echoing(self, peer: Peer) -> int | None:
        """Return a peer's key, or None if the peer has a data budget or cannot answer echoes."""
        key = self._directory.key_at(peer)
        if (
            key is None
            or self._replica.format_with(key) < ECHO_FORMAT
            or (self._replica.has_budget(key) and key not in self._replica.gateways)
        ):
            return None
        return key

    def peer_if_echoing(self, key: int) -> Peer | None:
        """Return the peer of the node `key`, or None if it has a budget or cannot answer echoes."""
        peer = self._directory.peer_of(key)
        return None if peer is None or self.key_if_echoing(peer) is None else peer

    # Messages

    def send(self, peer: Peer, key: int, number: int, is_answer: bool) -> Echo:
        """Send and return an echo to the node `key`, with any reports that await forwarding."""
        controller = self._controller
        reports = self._reports_for(key, is_answer) if controller.reports else ()
        backlog = encode_age(controller.backlogs.of(key))
        echo = Echo(self._replica.key, number, is_answer, backlog, reports)
        self._outbox.append((peer, echo))
        return echo

    def send_one_way(self, peer: Peer, key: int) -> Echo:
        """Send and return an echo that gets no reply.

        With a number of this node's, the peer could take it for the answer to a request that was
        lost long ago, and so measure a long queue.
        """
        return self.send(peer, key, UNASKED, is_answer=True)

    def send_reports(self, peer: Peer, key: int, reports: Sequence[LineReport], now: int) -> None:
        """Send particular reports to the node `key`, in an echo that measures nothing."""
        if not self.has_room(key, now):
            return
        backlog = encode_age(self._controller.backlogs.of(key))
        echo = Echo(self._replica.key, self.next_number(), False, backlog, tuple(reports))
        self._spend(key, echo, now)
        self._outbox.append((peer, echo))

    def _reports_for(self, key: int, is_answer: bool) -> tuple[LineReport, ...]:
        """Return the link reports to attach to an echo, including this node's if it is limited."""
        controller = self._controller
        is_free = controller.budget.is_free(key, controller.budget.round_at)
        count = 1 if self._sharing.line_rate(key) or not is_free else MAX_REPORTS - 1
        reports = {report.key: report for report in controller.reports.take_unforwarded(count)}
        if is_answer and not controller.rate and self._sharing.are_slow_lines_rare():
            # The peer may have missed some reports while they were spreading.
            for report in controller.reports.take_in_turn(count - len(reports), reports):
                reports[report.key] = report
        if (own := self.own_report(key)) is not None:
            reports[own.key] = own
        return tuple(sorted(reports.values()))
