"""Alerts about machines that are down, for a driver without rules, such as the simulator.

It connects the same parts as an agent does, for one channel.
"""

from __future__ import annotations

from collections.abc import Mapping

from priomon_core.alerting.delivery import Notification, Outbox
from priomon_core.alerting.episodes import Cleared, Episode, Evidence, Firing
from priomon_core.alerting.freshness import Freshness, Standing
from priomon_core.alerting.incidents import CUT_OFF, DOWN, Incident, rule_of
from priomon_core.alerting.ledger import Ledger
from priomon_core.alerting.outages import Outages
from priomon_core.alerting.recorder import Recorder
from priomon_core.cluster.live_nodes import live_keys
from priomon_core.cluster.members import MemberRegistry
from priomon_core.node import GossipNode


class OutageAlerts:
    """The alerts of `node`, which started at `now` (ns). Report each message to `outbox`.

    With `reports_cut_off`, a node without a majority says so, and reports its own problems.
    """

    def __init__(
        self,
        node: GossipNode,
        registry: MemberRegistry | None,
        now: int,
        reports_cut_off: bool = False,
    ) -> None:
        self.ledger = Ledger(node.stores.incidents)
        self._node = node
        self._reports_cut_off = reports_cut_off
        self._freshness = Freshness(node, now, registry)
        self.outages = Outages(node, registry, self._freshness)
        self.states: Mapping[str, bool | None] = {}
        """Whether each incident fires, or None if that is unknown."""
        self._recorder = Recorder(node, self.ledger, self.outages)
        self.outbox = Outbox(node, self.ledger, self._freshness, "people")

    def poll(
        self,
        now: int,
        unix_now: int,
        more: Mapping[str, bool | None] = {},
        evidence: Mapping[str, Evidence] = {},
    ) -> list[Notification]:
        """Return the message to send now, if any.

        `more` has the states of further incidents, and `evidence` the versions of their data.
        """
        self._freshness.tick(now)
        self.ledger.refresh(now)
        self.states = {**self.outages.evaluate(now, self.ledger.firing), **more}
        if self._reports_cut_off:
            self.states = {**self.states, **self._observe_cut_offs()}
        is_current = self._freshness.standing(now) == Standing.CURRENT
        speaks_for_itself = self._reports_cut_off and self._freshness.may_act(now)

        def may_report(incident: str) -> bool:
            return is_current or (speaks_for_itself and self._is_about_itself(incident))

        if is_current or speaks_for_itself:
            observations = {
                key: _observation(key, state, unix_now, evidence.get(key, Evidence()))
                for key, state in self.states.items()
                if key != CUT_OFF and may_report(key)
            }
            self._recorder.update(observations, now, unix_now)
        else:
            self._recorder.reset()
        return self.outbox.poll(
            lambda item: may_report(item.incident) and self._agrees(item, is_current), None, now
        )

    def _name(self, key: int) -> str:
        assert self._node.detection is not None
        return self._node.detection.membership.name(key)

    def _is_about_itself(self, incident: str) -> bool:
        rule, subject = Incident.parse(incident)
        return rule != DOWN and subject.node == self._name(self._node.replica.key)

    def _observe_cut_offs(self) -> dict[str, bool]:
        """Return the incidents "cut-off NAME". One node speaks for all on its side."""
        is_cut_off = self.states.get(CUT_OFF)
        reported = {key for key in self.ledger.firing if rule_of(key) == CUT_OFF}
        if is_cut_off is None or not (is_cut_off or reported):
            return {}
        on_this_side = reported & {f"{CUT_OFF} {self._name(key)}" for key in live_keys(self._node)}
        if not is_cut_off:
            return dict.fromkeys(sorted(on_this_side), False)
        own = f"{CUT_OFF} {self._name(self._node.replica.key)}"
        return {own: True} if own in on_this_side or not on_this_side else {}

    def _agrees(self, item: Notification, is_current: bool) -> bool:
        """Return whether a notification does not contradict what this node sees."""
        state = self.states.get(item.incident)
        if not is_current:
            return item.episode.is_firing and state is True
        if item.episode.is_firing and self._recorder.has_seen_return(item.incident):
            return False
        if item.episode.is_firing and rule_of(item.incident) == CUT_OFF:
            return False  # that is true only on the side without a majority
        return state is not (not item.episode.is_firing)


def _observation(
    incident: str, fires: bool | None, unix_now: int, evidence: Evidence
) -> Firing | Cleared | None:
    if fires is None:
        return None
    rule = rule_of(incident)
    if not fires:
        return Cleared("recovered", evidence=evidence, needs_majority=rule in (DOWN, CUT_OFF))
    is_due = rule != CUT_OFF  # what a node without a majority believed is no news once it is back
    episode = Episode(
        severity="critical", since=unix_now, is_due=is_due, evidence=evidence, problem=incident
    )
    return Firing(episode, rule == DOWN)
