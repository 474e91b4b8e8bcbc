"""Finds the incidents that explain other incidents.

The outage of a machine, check or job is the *cause* of the problems of all that depends on it. The
cause is then reported at once, with their highest severity, and its notification names them.
delivery/inhibition.py leaves out their own notifications.

An episode can stay open long after its outage: while it flaps, while its state is unknown, or while
its machine is back without an agent. So a cause explains others only for as long as this agent
observes the outage, and then for `RECOVERY_TIME_NS`.

A clean shutdown does not explain what had been reported before it. Otherwise a job that failed last
night would turn a restart of its machine's agent into a critical alert.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from priomon_core.alerting.incidents import DOWN, MACHINE, Incident, Subject
from priomon_core.alerting.ledger import Ledger
from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_names
from priomon_monitor.alerts.dependencies import Dependencies
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, View
from priomon_monitor.alerts.wording import Reason

OUTAGE_RULES = {  # by kind of subject
    MACHINE: (DOWN,),
    "check": ("check_down",),
    "heartbeat": ("heartbeat_failed", "heartbeat_late"),
}
RULES_WITHOUT_CAUSE = ("certificate_expiring",)
# The time that dependants get to recover. It is longer than the usual delay of a resolution, so
# those that are still broken share its message.
RECOVERY_TIME_NS = 90 * SECOND
MAX_NAMES = 15  # in each sentence about a cause's dependants


class Causes:
    """The relations between incidents, which are given by their keys."""

    def __init__(self, dependencies: Dependencies, ledger: Ledger) -> None:
        self._dependencies = dependencies
        self._ledger = ledger
        self._observations: Mapping[str, Observation] = {}
        self._now = 0
        self._unconfirmed_since: dict[str, int] = {}  # of open episodes, in ns
        self._due_since: dict[str, int] = {}  # of open episodes on stopped machines, in ns
        self.effects: dict[str, list[str]] = {}
        """For each cause, the incidents that it explains. The conditions of both hold."""

    def update(
        self, observations: Mapping[str, Observation], fresh: Collection[str], view: View
    ) -> None:
        """Use the observations of a new evaluation, in which the `fresh` ones were made."""
        self._observations, self._now = observations, view.now
        # An agent without a majority cannot confirm any outage, and relies on the episodes.
        unconfirmed = self._unconfirmed_since
        self._unconfirmed_since = {
            key: unconfirmed.get(key, view.now)
            for key in (*unconfirmed, *fresh)
            if view.has_majority and key in view.reported and not _is_outage(observations.get(key))
        }
        self._due_since = {key: at for key, at in self._due_since.items() if key in view.reported}
        self.effects = {}
        for key in fresh:
            for cause in self.suspected(key) if isinstance(observations[key], Holds) else ():
                seen = observations[cause]
                if isinstance(seen, Holds) and not self._predates_shutdown(key, seen):
                    self.effects.setdefault(cause, []).append(key)

    def _predates_shutdown(self, key: str, cause: Holds) -> bool:
        """Return whether a cause is a clean shutdown, before which an incident was already due."""
        episode = self._ledger.firing.get(key)
        if cause.reason != Reason.STOPPED or episode is None or not episode.is_due:
            return False
        # The time is kept, because each change of the episode renews its stamp.
        due_since = self._due_since.setdefault(key, self._ledger.episode_stamp(key).at)
        return due_since < (cause.since or 0)

    def _possible(self, key: str) -> list[str]:
        rule, subject = Incident.parse(key)
        if rule in RULES_WITHOUT_CAUSE:
            return []
        outages = (
            Incident(outage, cause).key
            for cause in self._dependencies.causes(subject)
            if subject not in self._dependencies.inferred or self._is_named(subject, cause)
            for outage in OUTAGE_RULES[cause.kind]
        )
        return list(filter(self._may_explain, outages))

    def _is_named(self, dependant: Subject, cause: Subject) -> bool:
        """Return whether the notification about a cause is sure to have room for a dependant."""
        names = (each.name for each in self._dependencies.dependants(cause))
        return sum(name < dependant.name for name in names) < MAX_NAMES

    def _may_explain(self, key: str) -> bool:
        """Return False if an incident is known to be no outage, or has not been one for a while."""
        episode, seen = self._ledger.firing.get(key), self._observations.get(key)
        if episode is None:
            return _is_outage(seen) or not isinstance(seen, Holds)
        unconfirmed_for = self._now - self._unconfirmed_since.get(key, self._now)
        return episode.reason != Reason.AGENT_DEAD and unconfirmed_for < RECOVERY_TIME_NS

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
        if rule not in OUTAGE_RULES.get(subject.kind, ()) or not self._may_explain(key):
            return ""
        affected = {Incident.parse(each).subject.name for each in self.effects.get(key, ())}
        at_risk = {each.name for each in self._dependencies.dependants(subject)} - affected
        return " ".join(
            f"{label}: {format_names(sorted(names), MAX_NAMES)}."
            for label, names in (("Affected", affected), ("At risk", at_risk))
            if names
        )


def _is_outage(seen: Observation | None) -> bool:
    """Return whether a condition holds, unless it is a dead agent on a machine that responds."""
    return isinstance(seen, Holds) and seen.reason != Reason.AGENT_DEAD
