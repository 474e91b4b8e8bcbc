"""Turns an agent's observations into the cluster's episodes, from which notifications follow."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import NamedTuple

from priomon_core.alerting.episodes import Cleared, Episode, Firing, severity_rank
from priomon_core.alerting.incidents import CUT_OFF, DOWN, Incident
from priomon_core.alerting.ledger import Ledger
from priomon_core.alerting.outages import Outages
from priomon_core.alerting.recorder import Observations, Recorder
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_monitor.alerts.evaluation.causes import Causes
from priomon_monitor.alerts.evaluation.lifecycle import Alert
from priomon_monitor.alerts.evaluation.return_times import ReturnTimes
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, View
from priomon_monitor.alerts.evaluation.texts import AlertTexts
from priomon_monitor.alerts.wording import Reason
from priomon_node.agent import Agent


class Evaluation(NamedTuple):
    """The result of evaluating all rules once. Its keys are incidents."""

    view: View
    observations: Mapping[str, Observation]
    alerts: Mapping[str, Alert]
    is_held_back: Callable[[str], bool]


class EpisodeWriter:
    """Decides what to record about each incident. The core's `Recorder` decides when."""

    def __init__(
        self,
        agent: Agent,
        ledger: Ledger,
        outages: Outages,
        rulebook: Rulebook,
        causes: Causes,
        texts: AlertTexts,
        returns: ReturnTimes,
    ) -> None:
        self.verdicts: Observations = {}
        """The observations that the last `write` passed on, by incident."""
        self.error = ""
        """A sentence that says why the last `write` failed, or ""."""
        self._agent = agent
        self._ledger = ledger
        self._rulebook = rulebook
        self._causes = causes
        self._texts = texts
        self._returns = returns
        self._recorder = Recorder(agent.node, ledger, outages)

    def reset(self) -> None:
        """Forget the observations, because the agent's data is not current."""
        self.verdicts = {}
        self._recorder.reset()

    def has_cleared(self, key: str) -> bool:
        """Return whether an open episode's condition has ended. A suspicion does not undo that."""
        return isinstance(self.verdicts.get(key), Cleared) or self._recorder.has_seen_return(key)

    def write(
        self, evaluation: Evaluation, fresh: Iterable[str], resting: Iterable[str]
    ) -> list[str]:
        """Pass the `fresh` observations on to the episodes, and return those that may rest."""
        view, observations, _, is_held_back = evaluation
        verdicts: dict[str, Firing | Cleared | None] = {}
        for key in fresh:
            seen = observations[key]
            if isinstance(seen, Holds):
                verdicts[key] = self._as_firing(key, seen, evaluation)
            elif not isinstance(seen, Clear):
                verdicts[key] = None
            elif key in view.reported:
                verdicts[key] = self._as_cleared(key, seen, evaluation)
        for cause, keys in self._causes.effects.items():
            # A silenced cause is recorded too, so that it is ready when the maintenance ends.
            if not is_held_back(cause):
                keys = [key for key in keys if not is_held_back(key)]
            effects = [each.episode for key in keys if isinstance(each := verdicts[key], Firing)]
            if effects and isinstance(seen := observations[cause], Holds):
                verdicts[cause] = self._as_firing(cause, seen, evaluation, effects)
        self.verdicts = {key: self.verdicts[key] for key in resting} | verdicts
        try:
            self._recorder.update(verdicts, view.now, int(self._agent.store_time()))
            self.error = ""
        except SettingError as error:
            self.error = f"New alerts are not sent: {error}."
        if self._agent.node.outbox:
            self._agent.flush()
        related = set(self._causes.effects).union(*self._causes.effects.values())
        return [
            key
            for key in verdicts
            if self._recorder.is_steady(key)
            and key not in related
            and not isinstance(observations[key], Clear)
        ]

    def _as_firing(
        self, key: str, seen: Holds, evaluation: Evaluation, effects: Sequence[Episode] = ()
    ) -> Firing | None:
        """Return what to record for a condition that holds. It explains the `effects`."""
        view, alert = evaluation.view, evaluation.alerts[key]
        if not (alert.has_waited or effects) or not seen.may_report:
            return None
        incident = Incident.parse(key)
        needs_majority = _needs_majority(incident, seen)
        is_own_view = needs_majority and not view.has_majority
        # What a machine without a majority believed is no news once it is back.
        is_summarized = incident.rule != CUT_OFF and not is_own_view
        unix_now = self._agent.store_time()
        began = seen.date_start(alert.observed_since)
        episode = Episode(
            severity=max(
                (alert.rule.severity, *(each.severity for each in effects)), key=severity_rank
            ),
            since=max(0, int(unix_now - (view.now - began) / SECOND)),
            is_due=is_summarized and not evaluation.is_held_back(key),
            is_own_view=is_own_view,
            evidence=seen.evidence,
            rule_version=self._rulebook.version(incident),
            threshold=str(self._rulebook.threshold(incident, view.members) or ""),
            rule="" if alert.rule.name == incident.rule else alert.rule.name,
            check=alert.rule.metric if alert.is_check else "",
            cause=self._recorded_cause(key),
            reason=alert.reason.value,
            problem=alert.title,
            details=self._texts.details(key, alert),
            # A start before this agent's own comes from its files, and not from the current clock.
            written=int(unix_now) if alert.observed_since >= self._agent.started_ns else 0,
        )
        opened = self._ledger.firing.get(key, episode)
        adopts_rule = self._rulebook.takes_over(incident, opened, view.members)
        return Firing(episode, needs_majority and view.has_majority, adopts_rule)

    def _recorded_cause(self, key: str) -> str:
        """Return the cause for an episode. It stays while it is open, so all agents agree."""
        recorded = self._ledger.firing.get(key, Episode()).cause
        return (
            recorded if recorded in self._ledger.firing else next(iter(self._causes.open(key)), "")
        )

    def _as_cleared(self, key: str, seen: Clear, evaluation: Evaluation) -> Cleared | None:
        view, alert = evaluation.view, evaluation.alerts.get(key)
        incident = Incident.parse(key)
        opened = self._ledger.firing[key]
        has_threshold = not incident.subject.has_source and incident.rule not in (DOWN, CUT_OFF)
        depends_on_rule = seen.reason == Reason.RULE_OFF or (
            has_threshold and seen.reason == Reason.RECOVERED
        )
        if depends_on_rule and not self._rulebook.may_end(incident, opened, view.members):
            return None  # the machines that have the episode's version of the rule decide
        statement = self._texts.resolution(key, seen.reason, seen, alert)
        held_at = (seen.last_held, None if alert is None else alert.last_held)
        return Cleared(
            seen.reason.value,
            statement.title(incident.subject.node),
            statement.details,
            # The end of a rule or of a subject does not come from newer data.
            seen.evidence if seen.reason == Reason.RECOVERED else opened.evidence,
            max((at for at in held_at if at is not None), default=None),
            # A metered machine may not have noticed yet that it is cut off too.
            view.has_majority and (incident.rule == CUT_OFF or _needs_majority(incident, seen)),
            self._find_earlier_end(incident, alert, view),
        )

    def _find_earlier_end(self, incident: Incident, alert: Alert | None, view: View) -> int | None:
        """Return when a condition ended (ns), if that was before this agent could record it."""
        if alert is not None and alert.ended_before_restart:
            return alert.ended_at
        is_absence = incident.rule in (DOWN, CUT_OFF)
        return self._returns.find_final(incident, view) if is_absence else None


def _needs_majority(incident: Incident, seen: Holds | Clear) -> bool:
    """Return whether a machine that is cut off could make this observation in error."""
    return incident.rule == DOWN or (incident.subject.is_cluster_wide and not seen.is_first_hand)
