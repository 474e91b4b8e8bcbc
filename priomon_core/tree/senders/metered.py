"""The sender for metered links, on which either end has a data budget; see data_budget.py.

A metered link has its own update log and a send interval, and carries one push per interval.
Critical updates are sent immediately, and retransmitted until they are acknowledged.
"""

from __future__ import annotations

from priomon_core.config import NEVER
from priomon_core.metrics import Priority
from priomon_core.state.follow_ups import has_crossing
from priomon_core.state.messages import Push
from priomon_core.state.table import Values
from priomon_core.state.update_log import INTRODUCED, Entries
from priomon_core.tree.links import Link
from priomon_core.tree.senders.base import LINK_TIMEOUT_PERIODS, Sender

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
        self._push_updates(link, is_due, has_pulse and intervals.own > 0, now)

    def push_alarms(self, now: int) -> None:
        """Push critical updates over all metered links."""
        for link in self._neighbours.links.values():
            if link.interval:
                self._push_updates(link, False, False, now)

    def acknowledge(self, push: Push, link: Link, now: int) -> None:
        """Answer a push. A leaf pushes only when it can afford the answer, so that is a poll."""
        is_poll = (
            not self._neighbours.intervals.own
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
        is_unacked = link.acked < link.must_ack and now - link.sent_at >= self._neighbours.period
        is_silent = 2 * min(silence, now - link.probed_at) > 3 * link.interval
        has_work = not link.is_open() or link.needs_sync() or is_unacked or is_silent
        if not has_work or not link.backoff.try_now(link.interval, now):
            return True
        if link.needs_sync():
            self._neighbours.repair.compare(link.peer, forced=True)
        if not link.is_open():
            self.begin(link, now)
        elif is_unacked:
            self.retransmit(link, link.acked, link.sent, now)
        # A leaf behind NAT receives nothing between its polls, so only a missing poll counts.
        if is_silent or (is_unacked and self._neighbours.intervals.own):
            self._strategy.silent.append(link.key)
            link.probed_at = now
        return True

    def _try_copy(self, link: Link, now: int) -> bool:
        """Pay for a copy as for an alarm, but keep half of the tokens for the alarms themselves."""
        alarms = link.alarms
        return alarms.is_half_full(link.interval, now) and alarms.take(link.interval, now)

    def _push_updates(self, link: Link, is_due: bool, always: bool, now: int) -> None:
        """Push all updates if the regular push `is_due`, and otherwise the critical ones.

        If the push `is_due` or `always` is set, it is sent even without updates.
        """
        neighbours = self._neighbours
        flow = self._flow
        group = link.group
        may_alarm = link.alarms.has_token(link.interval, now)
        if group is None or not (is_due or always or may_alarm):
            return
        group.acknowledge(link.acked)
        keyed = not neighbours.shares_roster(link)
        slack = neighbours.choose_slack(link, False)
        critical = flow.pending(group, _CRITICAL, now, keyed, NEVER, slack) if may_alarm else []
        is_short = critical and not link.alarms.is_half_full(link.interval, now)
        if is_short and _only_follow_up(critical, neighbours.replica.values):
            critical = []  # the remaining tokens are for the alarms themselves
        parts = critical
        # An overspending node skips pulses. All nodes skip the same ones, by the pulse's number.
        turn = neighbours.pulses.pulse.number + (link is neighbours.parent)
        if is_due and turn % self._strategy._core_throttle_factor == 0:
            parts = flow.pending(group, _LOW, now, keyed, NEVER, slack)
        pushes = flow.build_pushes(parts, link.index, link.sent)
        self._push(link, pushes, is_due or always, now)
        flow.mark_sent(parts, group)
        if is_due:
            link.flushed_at = now
        if not pushes:
            return
        if critical:
            link.alarms.take(link.interval, now)
        last = pushes[-1]
        # A push with only new origins needs no ack, because its loss can wait for the next push.
        if neighbours.intervals.is_leaf or (critical and not _only_introduces(last)):
            link.must_ack = last.number
            last.asks = True


def _only_follow_up(parts: list[Entries], values: Values) -> bool:
    """Return whether nothing but follow-ups of alarms can have made these updates critical."""
    if any(has_crossing(part, values) for part in parts):
        return False
    for part in parts:
        for slot, _, version, base, _, _ in part:
            if base == INTRODUCED:
                return False
            for metric, _ in values.changes(slot, base, version):
                if values.priority[slot * values.metrics + metric] == _CRITICAL:
                    return False
    return True


def _only_introduces(push: Push) -> bool:
    """Return whether every entry of a push announces a new origin."""
    return all(base == INTRODUCED for _, _, _, base, _, _ in push.entries)
