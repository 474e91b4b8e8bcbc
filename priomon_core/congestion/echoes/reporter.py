"""Publishes a node's rate limit, and spreads, verifies or denies guesses that a node is slow.

../line_reports.py describes the reports. Times are in ns.
"""

from __future__ import annotations

from collections.abc import Sequence

from priomon_core.config import NEVER, SECOND
from priomon_core.congestion.controller import Controller
from priomon_core.congestion.echoes.message import Echo
from priomon_core.congestion.echoes.sender import MAX_REPORTS, EchoSender
from priomon_core.congestion.line_reports import HEARSAY, HEARSAY_TTL_NS, LineReport
from priomon_core.congestion.meter import WINDOW_NS
from priomon_core.state.messages import Message, State, encode_age
from priomon_core.state.peers import Peer
from priomon_core.state.replica import Replica

NOTIFY_EVERY_NS = 30 * SECOND  # how often a limited node sends its report to each neighbour
NOTIFY_CHANGE = 1.25  # it also does so when the neighbour's share changes by this factor


class Reporter:
    """Sends and receives one node's reports about slow network links."""

    def __init__(self, replica: Replica, controller: Controller, sender: EchoSender) -> None:
        self._replica = replica
        self._controller = controller
        self._sharing = controller.sharing
        self._sender = sender
        self._denied_at = -NEVER
        self._must_deny = False  # whether another node has guessed that this node is slow
        self._has_denied = False  # whether some nodes may still believe a guess that was denied
        self._report: LineReport | None = None  # the last report on this node's own link
        # The share of the rate that was last announced to each neighbour, and when.
        self._notified: dict[int, tuple[float, int]] = {}
        sender.own_report = self._own_report_for

    # This node's own report

    def publish_report(self, now: int, always: bool = False) -> None:
        """Update the report about this node's network link.

        Unless `always` is set, this does nothing if the node has no rate limit now and had none in
        its previous report.
        """
        controller, previous = self._controller, self._report
        if not always and not controller.rate and (previous is None or not previous.rate):
            return
        status = controller.status(now)
        self._report = LineReport(
            key=self._replica.key,
            number=1 if previous is None else previous.number + 1,
            rate=status.rate,
            links=min(len(self._sharing.neighbours), 255),
            round_trip=encode_age(controller.round_trip(now)),
            behind=encode_age(status.behind),
            # Ending a limit is an experiment, and peers must be able to report that it has failed.
            is_bottleneck=status.is_bottleneck or not (always or status.rate),
            is_overloaded=status.is_overloaded,
        )
        controller.add_report(self._report, now)

    def notify_neighbours(self, now: int) -> None:
        """Report this node's rate limit to the neighbours whose share of the limit has changed."""
        controller = self._controller
        if not controller.rate and not self._notified:
            return
        share = controller.rate / max(len(self._sharing.neighbours), 1)
        for key in self._notified.keys() - self._sharing.neighbours:
            del self._notified[key]
        for key in self._sharing.neighbours:
            old_share, notified_at = self._notified.get(key, (0.0, 0))
            has_changed = max(share, old_share) > NOTIFY_CHANGE * min(share, old_share)
            is_stale = share > 0 and now - notified_at >= NOTIFY_EVERY_NS
            if not (has_changed or is_stale):
                continue
            if old_share and not self._sender.has_room(key, now):
                continue
            if (peer := self._sender.peer_if_echoing(key)) is not None:
                self._notified[key] = share, now
                # Only an unlimited neighbour must reply, to report its backlog for this node.
                if self._sharing.rate_of(key) or not self._sender.has_room(key, now):
                    self._sender.send_one_way(peer, key)
                else:
                    self._sender.send(peer, key, self._sender.next_number(), is_answer=False)

    def _own_report_for(self, key: int) -> LineReport | None:
        """Return this node's report if it has a limit, or if the node `key` may believe that."""
        own = self._report
        if own is not None and (own.rate or self._has_denied or key in self._notified):
            return own
        return None

    # Reports about other nodes, and guesses

    def store_reports(self, reports: Sequence[LineReport], now: int) -> bool:
        """Store reports on nodes' network links. Return whether suspicion timeouts are affected."""
        is_urgent = False
        for report in reports:
            if report.key == self._replica.key:
                self._must_deny |= report.number == HEARSAY
            elif self._controller.add_report(report, now):
                is_urgent |= report.number == HEARSAY or not report.rate
        return is_urgent

    def defend_slow_suspects(self, message: Message, source: Peer, now: int) -> None:
        """Reply to suspicions of slow nodes with the reports about those nodes.

        A report says that a node's network link is slow. Gossip brings the report to most nodes,
        but a single node without the report would declare the suspect dead. Each node repeats its
        suspicion just before the timeout, and so receives this reply in time.
        """
        controller = self._controller
        if not controller.reports.limited:
            return
        if isinstance(message, Echo) or self._sharing.line_rate(message.sender):
            return  # two nodes would keep replying to each other, or a slow link would be loaded
        suspects = {claim.key for claim in message.claims if claim.state == State.SUSPECT}
        reports = [
            controller.reports.limited[key] for key in suspects if self._sharing.rate_of(key)
        ]
        if reports and self._sender.key_if_echoing(source) is not None:
            self._sender.send_reports(source, message.sender, sorted(reports)[:MAX_REPORTS], now)

    def verify_hearsay(self, now: int) -> None:
        """Pick a random peer, and ask it to confirm or deny any guess that its link is slow.

        Other echoes avoid slow peers, so the peer would not hear of the guess. Across the cluster,
        the peer is picked about once per round.
        """
        for peer in self._sender.others(1):
            key = self._sender.key_if_echoing(peer)
            report = None if key is None else self._controller.reports.limited.get(key)
            if report is None or report.number != HEARSAY:
                continue
            if not self._controller.budget.delay_to(report.key):
                self._sender.send_reports(peer, report.key, [report], now)

    def deny_hearsay(self, now: int) -> bool:
        """Refute another node's guess that this node is slow, and return whether it was refuted.

        While the guess stands, peers use longer timeouts and would be slow to detect a crash of
        this node. The node first needs a timely echo as proof, so this is called again for each
        echo until the question is settled.
        """
        controller = self._controller
        if not self._must_deny:
            return False
        if controller.rate or controller.has_congested_paths() or now - self._denied_at < WINDOW_NS:
            self._must_deny = False  # the guess is right, or the denial is already spreading
            return False
        if not controller.is_clear(now):
            controller.note_trouble(now, True)
            return False
        self._must_deny = False
        self._has_denied = True
        self._denied_at = now
        self.publish_report(now, always=True)
        return True

    def expire_denial(self, now: int) -> None:
        """Stop repeating a denial once the guess has expired everywhere."""
        if now - self._denied_at > HEARSAY_TTL_NS:
            self._has_denied = False
