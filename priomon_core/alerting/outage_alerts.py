"""Alerts about machines that are down, for a driver without rules, such as the simulator.

It connects the same parts as an agent does, for one channel.
"""

from __future__ import annotations

from collections.abc import Mapping

from priomon_core.alerting.delivery import Notification, Outbox
from priomon_core.alerting.episodes import Cleared, Episode, Firing
from priomon_core.alerting.freshness import Freshness, Standing
from priomon_core.alerting.incidents import CUT_OFF, DOWN, rule_of
from priomon_core.alerting.ledger import Ledger
from priomon_core.alerting.outages import Outages
from priomon_core.alerting.recorder import Recorder
from priomon_core.cluster.members import MemberRegistry
from priomon_core.node import GossipNode


class OutageAlerts:
    """The alerts of `node`, which started at `now` (ns). Report each message to `outbox`."""

    def __init__(self, node: GossipNode, registry: MemberRegistry | None, now: int) -> None:
        self.ledger = Ledger(node.stores.incidents)
        self._freshness = Freshness(node, now, registry)
        self.outages = Outages(node, registry, self._freshness)
        self.states: Mapping[str, bool | None] = {}
        """Whether each incident fires, or None if that is unknown."""
        self._recorder = Recorder(node, self.ledger, self.outages)
        self.outbox = Outbox(node, self.ledger, self._freshness, "people")

    def poll(
        self, now: int, unix_now: int, more: Mapping[str, bool | None] = {}
    ) -> list[Notification]:
        """Return the message to send now, if any. `more` has the states of further incidents."""
        self._freshness.tick(now)
        self.ledger.refresh(now)
        self.states = {**self.outages.evaluate(now, self.ledger.firing), **more}
        is_current = self._freshness.standing(now) == Standing.CURRENT
        if is_current:
            states = {key: state for key, state in self.states.items() if key != CUT_OFF}
            observations = {key: _observation(key, states[key], unix_now) for key in states}
            self._recorder.update(observations, now, unix_now)
        else:
            self._recorder.reset()
        return self.outbox.poll(lambda item: is_current and self._agrees(item), None, now)

    def _agrees(self, item: Notification) -> bool:
        """Return whether a notification does not contradict what this node sees."""
        if item.episode.is_firing and self._recorder.has_seen_return(item.incident):
            return False
        return self.states.get(item.incident) is not (not item.episode.is_firing)


def _observation(incident: str, fires: bool | None, unix_now: int) -> Firing | Cleared | None:
    needs_majority = rule_of(incident) == DOWN
    if fires is None:
        return None
    if fires:
        return Firing(
            Episode(severity="critical", since=unix_now, is_due=True, problem=incident),
            needs_majority,
        )
    return Cleared("recovered", needs_majority=needs_majority)
