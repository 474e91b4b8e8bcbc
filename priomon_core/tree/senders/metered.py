"""The sender for metered links, on which either end has a data budget; see data_budget.py.

A metered link has its own update log and a send interval, and carries one push per interval.
Critical updates are sent immediately if the link can afford that (allowance.py), and retransmitted
until they are acknowledged.
"""

from __future__ import annotations

from priomon_core.budget.data_budget import call_interval
from priomon_core.config import NEVER, SECOND
from priomon_core.metrics import Priority
from priomon_core.state.messages import Push
from priomon_core.state.update_log import INTRODUCED, Entries
from priomon_core.tree.links import Link
from priomon_core.tree.senders.base import LINK_TIMEOUT_PERIODS, Sender

MAX_ACK_TIMEOUT_NS = 10 * SECOND  # so that a lost alarm does not miss a long round
RETRIES_PER_CALL = 2  # of an alarm; a poll is repeated only as often as a cut-off node calls

# metered.pxd declares these as C integers.
_LOW = Priority.LOW
_CRITICAL = Priority.CRITICAL


class MeteredSender(Sender):
    """Sends over the links that have a send interval."""

    def push_up(self, link: Link, lowest: Priority, now: int) -> None:
        """Send the regular push to the parent, or only critical updates if `lowest` says so."""
        self._push_updates(link, lowest == _LOW, False, now)

    def push_down(self, link: Link, parts: list[Entries], has_pulse: bool, now: int) -> None:
        """Push from the link's own log. A node with a data budget forwards every pulse."""
        intervals = self._neighbours.intervals
        is_due = has_pulse and intervals.is_due(link, now)
        self._push_updates(link, is_due, has_pulse and intervals.is_tight, now)

    def push_alarms(self, now: int) -> None:
        """Push critical updates over all metered links."""
        for link in self._neighbours.links.values():
            if link.interval:
                self._push_updates(link, False, False, now)

    def acknowledge(self, push: Push, link: Link, now: int) -> None:
        """Answer a push. A leaf pushes only when it can afford the answer, so that is a poll."""
        is_poll = (
            not self._neighbours.intervals.is_tight
            and link is not self._neighbours.parent
            and now - link.flushed_at >= link.interval * 3 // 4
        )
        self._answer(push, link, is_poll, now)
        if is_poll:
            self._push_updates(link, True, False, now)

    def maintain(self, link: Link, now: int) -> bool:
        """Retry anything that is unanswered, with exponential backoff."""
        silence = now - link.received_at
        if link.key in self._strategy.departed or silence > LINK_TIMEOUT_PERIODS * link.interval:
            return False
        ack_timeout = min(self._neighbours.period, MAX_ACK_TIMEOUT_NS)
        is_unacked = link.acked < link.must_ack and now - link.asked_at >= ack_timeout
        is_silent = 2 * min(silence, now - link.probed_at) > 3 * link.interval
        is_unanswered = False
        has_work = not link.is_open() or link.needs_sync() or is_unacked
        if has_work and link.backoff.try_now(self._max_pause(link, is_unacked), now):
            is_unanswered = is_unacked and link.received_at <= link.asked_at
            if link.needs_sync():
                self._neighbours.repair.compare(link.peer, forced=True)
            if not link.is_open():
                self.begin(link, now)
            elif is_unacked:
                link.asked_at = now
                self.retransmit(link, link.acked, link.sent, now)
        # A leaf behind NAT receives nothing between its polls, so only a missing poll counts.
        if is_silent or (is_unanswered and self._neighbours.intervals.is_tight):
            self._strategy.silent.append(link.key)
            link.probed_at = now
        return True

    def retransmit(self, link: Link, after: int, upto: int, now: int) -> None:
        """Resend the pushes (after, upto], unless the last resend may still be in a queue.

        Each resend asks for an ack, and a queued ack reports the same gap, which would feed itself.
        """
        answer_time = self._strategy._core_congestion.answer_time(link.key, now)
        if not 0 < now - link.resent_at < answer_time:
            link.resent_at = now
            Sender.retransmit(self, link, after, upto, now)

    def _max_pause(self, link: Link, is_unacked: bool) -> int:
        """Return the longest pause between retries. They bring a node back after a dropout."""
        replica = self._neighbours.replica
        if not (is_unacked and self._neighbours.intervals.is_tight):
            return link.interval
        pause = call_interval(replica.values.budget[replica.own])
        return pause // RETRIES_PER_CALL if _awaits_alarm_ack(link) else pause

    def _try_copy(self, link: Link, now: int) -> bool:
        """Pay for a copy as for an alarm, but keep half of the tokens for the alarms themselves."""
        if link.probed_at > link.received_at:
            return False  # copies do not help against a dropout
        return link.allowance is not None and link.allowance.take_spare(now)

    def _try_urgent_push(self, link: Link, now: int) -> bool:
        """Return whether critical updates are waiting and may leave now. If so, pay for that."""
        replica, log = self._neighbours.replica, link.own_log
        if log is None or link.allowance is None or not log.unsent.count:
            return False
        critical = log.pending(replica.withheld, _CRITICAL, now, NEVER, True)
        updates = []
        for index in range(critical.count):
            if critical.sources[index] != link.index:
                slot, version = critical.slots[index], critical.versions[index]
                updates.append((slot, critical.before[index], version))
        if link.interval > link.allowance.interval:  # while a node saves, new origins can wait
            updates = [(slot, base, version) for slot, base, version in updates if base]
        if not updates:
            return False
        return link.allowance.take_for(updates, replica.values, now)

    def _push_updates(self, link: Link, is_due: bool, always: bool, now: int) -> None:
        """Push all updates if the regular push `is_due`, and otherwise the critical ones.

        If the push `is_due` or `always` is set, it is sent even without updates.
        """
        neighbours = self._neighbours
        flow = self._flow
        log = link.own_log
        if log is None:
            return
        log.acknowledge(link.acked)
        is_urgent = self._try_urgent_push(link, now)
        keyed = not neighbours.shares_roster(link)
        slack = neighbours.choose_slack(link, False)
        parts: list[Entries] = []
        if is_due:
            parts = flow.pending(log, _LOW, now, keyed, NEVER, slack)
        elif is_urgent:
            parts = flow.pending(log, _CRITICAL, now, keyed, NEVER, slack)
        pushes = flow.build_pushes(parts, link.index, link.sent)
        self._push(link, pushes, is_due or always, now)
        flow.mark_sent(parts, log)
        if is_due:
            link.flushed_at = now
        if not pushes:
            return
        last = pushes[-1]
        if is_urgent and link.allowance is not None:
            link.allowance.urgent_push = last.number
        # A push with only new origins needs no ack, because its loss can wait for the next push.
        if neighbours.intervals.is_leaf or (is_urgent and not _only_introduces(last)):
            if link.acked >= link.must_ack:  # further alarms must not postpone the timeout
                link.asked_at = now
            link.must_ack = last.number
            last.asks = True


def _awaits_alarm_ack(link: Link) -> bool:
    """Return whether the peer has yet to acknowledge a critical update."""
    return link.allowance is not None and link.acked < link.allowance.urgent_push


def _only_introduces(push: Push) -> bool:
    """Return whether every entry of a push announces a new origin."""
    return all(base == INTRODUCED for _, _, _, base, _, _ in push.entries)
