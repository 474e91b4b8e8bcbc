"""Finds the incidents that explain other incidents.

The outage of a machine, check or job is the *cause* of the problems of all that depends on it. The
cause is then reported at once, with their highest severity, and its notification names them.
delivery/inhibition.py leaves out their own notifications.
"""

from __future__ import annotations

from collections.abc import Mapping

from priomon_core.cluster.incidents import DOWN, MACHINE, Incident
from priomon_core.cluster.ledger import Ledger
from priomon_core.formatting import format_names
from priomon_node.alerts.dependencies import Dependencies
from priomon_node.alerts.evaluation.sources import Clear, Holds, Observation
from priomon_node.alerts.wording import Reason

OUTAGE_RULES = {  # by kind of subject
    MACHINE: (DOWN,),
    "check": ("check_down",),
    "heartbeat": ("heartbeat_failed", "heartbeat_late"),
}
RULES_WITHOUT_CAUSE = ("certificate_expiring",)
MAX_NAMES = 15  # in each sentence about a cause's dependants


class Causes:
    """The relations between incidents, which are given by their keys."""

    def __init__(self, dependencies: Dependencies, ledger: Ledger) -> None:
        self._dependencies = dependencies
        self._ledger = ledger
        self._observations: Mapping[str, Observation] = {}
        self.effects: dict[str, list[str]] = {}
        """For each cause, the incidents that it explains. The conditions of both hold."""

    def update(self, observations: Mapping[str, Observation]) -> None:
        """Use the observations of a new evaluation."""
        self._observations = observations
        self.effects = {}
        for key, seen in observations.items():
            for cause in self.suspected(key) if isinstance(seen, Holds) else ():
                if isinstance(observations[cause], Holds):
                    self.effects.setdefault(cause, []).append(key)

    def _possible(self, key: str) -> list[str]:
        rule, subject = Incident.parse(key)
        if rule in RULES_WITHOUT_CAUSE:
            return []
        outages = (
            Incident(outage, cause).key
            for cause in self._dependencies.causes(subject)
            for outage in OUTAGE_RULES[cause.kind]
        )
        # A machine that responds explains nothing, even if its agent is dead.
        return [outage for outage in outages if self._reason(outage) != Reason.AGENT_DEAD]

    def _reason(self, key: str) -> str:
        if episode := self._ledger.firing.get(key):
            return episode.reason
        seen = self._observations.get(key)
        return seen.reason if isinstance(seen, Holds) else ""

    def open(self, key: str) -> list[str]:
        """Return the causes of an incident whose episodes are open, starting with the root."""
        return [cause for cause in self._possible(key) if cause in self._ledger.firing]

    def suspected(self, key: str) -> list[str]:
        """Return the causes of an incident whose conditions hold or are in doubt."""
        seen = self._observations
        return [
            cause
            for cause in self._possible(key)
            if cause in seen and not isinstance(seen[cause], Clear)
        ]

    def root(self, key: str) -> str | None:
        """Return the first cause of an incident that holds, if there is one."""
        holding = (cause for cause in self.suspected(key) if key in self.effects.get(cause, ()))
        return next(holding, None)

    def describe_dependants(self, key: str) -> str:
        """Return the sentences that name what depends on a cause, or "" for any other incident."""
        rule, subject = Incident.parse(key)
        if rule not in OUTAGE_RULES.get(subject.kind, ()) or self._reason(key) == Reason.AGENT_DEAD:
            return ""
        affected = {Incident.parse(each).subject.name for each in self.effects.get(key, ())}
        at_risk = {each.name for each in self._dependencies.dependants(subject)} - affected
        return " ".join(
            f"{label}: {format_names(sorted(names), MAX_NAMES)}."
            for label, names in (("Affected", affected), ("At risk", at_risk))
            if names
        )
