"""Chooses the sender for each link, and pushes to several neighbours at once."""

from __future__ import annotations

from priomon_core.config import NEVER
from priomon_core.metrics import Priority
from priomon_core.state.update_log import Entries
from priomon_core.strategy import Strategy
from priomon_core.tree.links import Link
from priomon_core.tree.neighbours import Neighbours
from priomon_core.tree.senders.base import Sender
from priomon_core.tree.senders.metered import MeteredSender
from priomon_core.tree.senders.shared import SharedSender
from priomon_core.tree.senders.throttled import ThrottledSender


class Senders:
    """A node's senders, one for each kind of link. All times are in ns."""

    def __init__(self, strategy: Strategy, neighbours: Neighbours) -> None:
        self.shared = SharedSender(strategy, neighbours)
        self.metered = MeteredSender(strategy, neighbours)
        self.throttled = ThrottledSender(strategy, neighbours)
        self._neighbours = neighbours

    def of(self, link: Link) -> Sender:
        """Return the sender for a link's current kind."""
        if link.interval:
            return self.metered
        if link.throttle is not None:
            return self.throttled
        return self.shared

    def push_to_parent(self, lowest: Priority, now: int) -> None:
        """Push the updates of priority `lowest` or higher to the parent, if there is one."""
        parent = self._neighbours.parent
        if parent is not None:
            self.of(parent).push_up(parent, lowest, now)

    def push_to_children(self, lowest: Priority, has_pulse: bool, now: int) -> None:
        """Push the updates of priority `lowest` or higher to the children, with any new pulse."""
        self.push_parts(self.shared.pending_for_children(lowest, now), has_pulse, now)

    def push_parts(self, parts: list[Entries], has_pulse: bool, now: int) -> None:
        """Push `parts` to the children that share a log, and push over links with their own log."""
        neighbours = self._neighbours
        for link in neighbours.links.values():
            if link is not neighbours.parent:
                self.of(link).push_down(link, parts, has_pulse, now)
        neighbours.flow.mark_sent(parts, neighbours.flow.children)
        if self.throttled.has_links:
            self.throttled.serve(now)

    def next_ack_timeout(self, now: int) -> int:
        """Return when the next push that asked for an acknowledgement becomes overdue."""
        earliest = NEVER
        for link in self._neighbours.links.values():
            if link.wants_ack and link.acked < link.sent and link.sent_at + link.ack_timeout > now:
                earliest = min(earliest, link.sent_at + link.ack_timeout)
        return earliest

    def retransmit_overdue(self, now: int) -> None:
        """Retransmit the pushes that asked for an acknowledgement and got none in time."""
        for link in self._neighbours.links.values():
            is_overdue = link.waited(now) >= link.ack_timeout
            if link.wants_ack and link.acked < link.sent and is_overdue:
                self.of(link).retransmit(link, link.acked, link.sent, now)
