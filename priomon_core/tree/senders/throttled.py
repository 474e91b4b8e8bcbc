"""The sender for throttled links, which are short of room under a rate limit; see congestion/.

A limit outlasts the burst that caused it, such as a cold start. A link that stays within its share
anyway sends like any other, which costs fewer datagrams and repairs a loss sooner.

A throttled link has its own update log, and a `Throttle` decides what it carries and when. It may
skip pulses, so it marks them as not busy, which makes the nodes below wait longer for the next one.
A node that has alarms to send cannot wait that long, so it asks a silent parent for an ack, and
leaves a parent that gives none.
"""

from __future__ import annotations

from priomon_core.config import SECOND
from priomon_core.metrics import Priority
from priomon_core.state.messages import Pulse, Push
from priomon_core.state.update_log import Entries, has_alarm
from priomon_core.strategy import Strategy
from priomon_core.tree.links import IDLE_PULSE_PERIODS, Link
from priomon_core.tree.neighbours import Neighbours
from priomon_core.tree.scheduler import Throttle
from priomon_core.tree.senders.base import LINK_TIMEOUT_PERIODS, Sender

THROTTLE_TICKS = 8  # how often per period throttled links are polled
MAX_PULSE_PAUSE_PERIODS = 3  # after this long, a pulse or keepalive is sent even under congestion
UNASKED_ALARMS = 3  # further pushes with alarms ask a silent parent for an ack
UNANSWERED_ALARMS = 7  # the parent has failed if this many bring no answer,
ANSWER_TIMEOUT_NS = 8 * SECOND  # and it has had this long besides any known queue


class ThrottledSender(Sender):
    """Sends over the links that have a `Throttle`.

    Attributes:
        has_links: Whether any link has been throttled during this round.
    """

    def __init__(self, strategy: Strategy, neighbours: Neighbours) -> None:
        super().__init__(strategy, neighbours)
        self.has_links = False
        self._congestion = strategy._core_congestion
        self._congestion.share_among([], neighbours.links)

    def share_rate(self, now: int) -> None:
        """Divide the rate limits among the links. Called once per round near a slow line."""
        links = self._neighbours.links
        self._congestion.share_among([link.key for link in links.values()], links)
        self.has_links = False
        for link in links.values():
            self.set_throttle(link, now)

    def set_throttle(self, link: Link, now: int) -> None:
        """Start, adjust or stop throttling a link. Metered links are never throttled."""
        if link.interval:
            return
        neighbours = self._neighbours
        rate = self._congestion.link_rate(link.key)
        if not (rate and self._needs_throttle(link, now)):
            if link.throttle is not None:
                # The peer goes back to a shared log, and anti-entropy fetches what it lacks.
                neighbours.intervals.remove_link(link)
                link.invalidate_sync()
                link.throttle = None
            return
        if link.throttle is None:
            shared = self._flow.parent if link is neighbours.parent else self._flow.children
            link.own_log = neighbours.replica.add_peer_group()
            if shared is not None and link.is_open():
                link.own_log.split_from(shared, link.index)
            settings = self._strategy.settings
            link.throttle = Throttle(
                neighbours.replica, self._congestion, settings, link.index, link.key, now
            )
            link.lossy_until = 0
            link.wants_ack = False
        link.throttle.set_rate(rate)
        self.has_links = True

    def _needs_throttle(self, link: Link, now: int) -> bool:
        """Return whether a link that has a rate limit might exceed it without a throttle."""
        neighbours = self._neighbours
        if not (
            link.is_open() and neighbours.repair.is_stable() and neighbours.shares_roster(link)
        ):
            return True  # new origins are large, and come in bursts
        return self._congestion.is_short_of_room(link.key, link.throttle is not None, now)

    def next_tick(self, now: int) -> int:
        """Return when the network link becomes idle, or the next regular poll if that is sooner."""
        tick = self._neighbours.period // THROTTLE_TICKS
        return now + min(self._congestion.time_until_idle(now) or tick, tick)

    def serve(self, now: int) -> None:
        """Push over each throttled link, starting with the link with the oldest critical update."""
        queue = []
        for link in self._neighbours.links.values():
            if link.throttle is not None and link.own_log is not None and link.is_open():
                link.throttle.poll(link.own_log, now)
                queue.append((link.throttle.critical_since, link.sent_at, link.index, link))
        queue.sort()
        for _, _, _, link in queue:
            self._push_if_idle(link, now)

    def push_up(self, link: Link, lowest: Priority, now: int) -> None:
        """Do nothing, because `serve` decides when each link sends."""

    def push_down(self, link: Link, parts: list[Entries], has_pulse: bool, now: int) -> None:
        """Do nothing, because `serve` decides when each link sends."""

    def acknowledge(self, push: Push, link: Link, now: int) -> None:
        """Record what a push asks for. The answer waits until the network link is idle."""
        assert link.throttle is not None
        link.acked = link.throttle.note_push(push, link.acked)

    def maintain(self, link: Link, now: int) -> bool:
        """Retry anything that is unanswered, but not before its answer could have arrived."""
        neighbours = self._neighbours
        throttle = link.throttle
        assert throttle is not None
        delay = 2 * self._congestion.answer_time(link.key, now)
        silence = now - link.received_at - delay
        is_overdue = now - link.asked_at - delay > ANSWER_TIMEOUT_NS
        if (
            link.key in self._strategy.departed
            or (is_overdue and throttle.unanswered >= UNANSWERED_ALARMS)
            or silence > LINK_TIMEOUT_PERIODS * neighbours.period
        ):
            return False
        if not link.is_open():
            if now - link.sent_at >= neighbours.period and throttle.try_again("begin", now):
                self.begin(link, now)
        elif silence > (IDLE_PULSE_PERIODS + 1) * neighbours.period:
            self._strategy.silent.append(link.key)
        elif self._congestion.has_room(link.peer, now):
            if neighbours.repair.is_stable() and not neighbours.shares_roster(link):
                if throttle.try_again("comparison", now):
                    neighbours.repair.exchange(link.peer)
            elif link.needs_sync() and throttle.try_again("comparison", now):
                neighbours.repair.compare(link.peer, forced=True)
        return True

    def retransmit(self, link: Link, after: int, upto: int, now: int) -> None:
        """Resend the pushes (after, upto]. The throttle has already allowed that."""
        self._resend(link, after, upto, now)

    def _try_copy(self, link: Link, now: int) -> bool:
        """Allow a copy only from rate that no update is waiting for. The caller charges for it."""
        assert link.throttle is not None
        return link.throttle.has_spare() and not self._congestion.has_backlog(link.key)

    def _pulse(self) -> Pulse:
        """Return the root's heartbeat, without the promise that the next one follows soon."""
        pulse = self._neighbours.pulses.pulse
        return Pulse(pulse.root, pulse.number, pulse.hops, False, pulse.lead)

    def _push_if_idle(self, link: Link, now: int) -> None:
        """Push over a link if the network is idle. Retransmissions go first."""
        neighbours = self._neighbours
        throttle = link.throttle
        log = link.own_log
        assert throttle is not None and log is not None
        is_parent = link is neighbours.parent
        has_pulse = not is_parent and throttle.pulse is not neighbours.pulses.pulse
        is_quiet = now - link.sent_at >= MAX_PULSE_PAUSE_PERIODS * neighbours.period
        is_overdue = is_quiet and (has_pulse or is_parent)
        if not is_overdue and not throttle.is_line_idle(now):
            return

        start = len(self._strategy.outbox)
        log.acknowledge(link.acked)
        if (
            throttle.lost is not None
            and throttle.has_tokens()
            and throttle.try_again("retransmission", now)
        ):
            after, upto = throttle.lost
            throttle.lost = None
            self.retransmit(link, after, upto, now)
        else:
            is_due = is_overdue or (has_pulse and throttle.has_spare())
            if not is_due and throttle.has_tokens():
                is_due = throttle.owes_ack or (link.has_gap and throttle.try_again("gap", now))
            keyed = not neighbours.shares_roster(link)
            if not (is_due or is_parent or keyed) and throttle.awaits_pulse(link.sent_at, now):
                return
            slack = neighbours.choose_slack(link, False)
            updates = throttle.select(log, keyed, is_due, now, slack)
            if updates is None and not is_due:
                return
            parts = [] if updates is None else self._flow.split_into_pushes(updates, now, 0, slack)
            pushes = self._flow.build_pushes(parts, link.index, link.sent)
            self._push(link, pushes, is_due, now)
            if is_parent and pushes and has_alarm(pushes[0].entries, neighbours.replica.values):
                if throttle.unanswered == UNASKED_ALARMS:
                    link.asked_at = now
                pushes[0].asks = throttle.unanswered >= UNASKED_ALARMS
                throttle.unanswered += 1
            self._flow.mark_sent(parts, log)
        throttle.pulse = neighbours.pulses.pulse
        throttle.owes_ack = False
        for _, message in self._strategy.outbox[start:]:
            throttle.spend(message.size, now)
