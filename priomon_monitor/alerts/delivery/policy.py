"""Decides whether this agent may send a notification that a channel is owed."""

from __future__ import annotations

from priomon_core.alerting.delivery import Notification
from priomon_core.alerting.episodes import Firing
from priomon_core.alerting.incidents import CUT_OFF, Incident
from priomon_core.alerting.receipts import Kind
from priomon_core.alerting.recorder import MAX_BATCH_WAIT_NS
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_node.agent import Agent


class SendPolicy:
    """A filter for notifications, based on the silences and the majority at its creation."""

    def __init__(self, agent: Agent, evaluator: AlertEvaluator) -> None:
        self._evaluator = evaluator
        self._own_name = agent.identity.name
        self._now = agent.now_ns()
        self._silences = evaluator.silences()
        self._isolated_since = evaluator.freshness.isolated_since

    def allows(self, item: Notification) -> bool:
        """Return whether a notification may be sent."""
        if self._evaluator.is_silenced(item.incident, self._silences):
            return False
        if item.episode.is_firing:
            if self._evaluator.muting.holds_back(item.incident):
                return False
            return not self._has_cleared(item) and self._can_vouch_for(item)
        return not self._evaluator.holds(item.incident) and self._is_known_to_be_owed(item)

    def allows_repeat(self, item: Notification) -> bool:
        """Return whether to send to a channel that forgets the alerts which are not repeated."""
        if item.kind != Kind.REMINDER:
            return self.allows(item)
        return self._isolated_since is None or self._evaluator.holds(item.incident)

    def _has_cleared(self, item: Notification) -> bool:
        """Return whether an open episode is about to be resolved, and is too old to be news."""
        if item.incident not in self._evaluator.verdicts:
            return True  # it has not been evaluated yet, so it may have
        is_clear = self._evaluator.has_cleared(item.incident)
        return is_clear and self._now - self._written_at(item) >= MAX_BATCH_WAIT_NS

    def _can_vouch_for(self, item: Notification) -> bool:
        """Return whether this agent has reason to say that an open episode is firing."""
        if isinstance(self._evaluator.verdicts[item.incident], Firing):
            return True
        rule, subject = Incident.parse(item.incident)
        is_isolated = self._isolated_since is not None
        if rule == CUT_OFF or item.episode.is_own_view:
            # These are true only on the side that has no majority.
            is_on_that_side = is_isolated and subject.node != self._own_name
            return is_on_that_side and item.kind == Kind.FIRING and self._is_known_to_be_owed(item)
        if item.kind == Kind.REMINDER:
            return not is_isolated
        return self._is_known_to_be_owed(item)

    def _is_known_to_be_owed(self, item: Notification) -> bool:
        """Return False while the other side of a partition may have sent the notification."""
        return not self._evaluator.freshness.leaves_to_majority(self._written_at(item), self._now)

    def _written_at(self, item: Notification) -> int:
        return self._evaluator.ledger.episode_stamp(item.incident).at
