"""Raises one alert for a location whose machines cannot look up names, as an alert source."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.cluster.verdict import Verdict
from priomon_core.cluster.votes import Outcome
from priomon_core.helpers.formatting import format_names
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_monitor.checks.alerts import (
    NO_INTERNET,
    LastBallots,
    ballots_of_location,
    describe_location,
    location_subject,
)
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_node.settings.target import is_ip_address

DNS_FAILING = "dns_failing"


class DnsAlerts:
    """The `AlertSource` for failing resolvers. The arguments are those of `CheckAlerts`."""

    rules = (DNS_FAILING,)

    def __init__(
        self,
        read: Callable[[], tuple[Mapping[str, CheckDefinition], Mapping[str, Verdict]]],
        departed_ballots: LastBallots,
    ) -> None:
        self._read = read
        self._departed_ballots = departed_ballots
        self._verdicts: Mapping[str, Verdict] = {}
        self._candidates: set[Incident] = set()

    def candidates(self, view: View) -> Iterable[Incident]:
        """Return an incident for each location in which a machine cannot look up names."""
        _, verdicts = self._read()
        if verdicts is not self._verdicts:
            self._verdicts = verdicts
            self._candidates = {
                Incident(DNS_FAILING, location_subject(ballot.location))
                for verdict in verdicts.values()
                for ballot in verdict.ballots
                if ballot.lacks_dns
            }
        return self._candidates

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return whether DNS is failing in a location.

        It is if a check is left without voters, or if no machine there can look up any name.
        """
        checks, verdicts = self._read()
        place = describe_location(incident.subject.name)
        ballots = [
            (name, ballot)
            for name, verdict in verdicts.items()
            for ballot in verdict.ballots
            if location_subject(ballot.location) == incident.subject and _needs_lookup(checks[name])
        ]
        failing = {ballot.machine for _, ballot in ballots if ballot.lacks_dns}
        blind = {name for name, ballot in ballots if ballot.lacks_dns and not verdicts[name].voters}
        if not blind and any(ballot.vote and ballot.is_voter for _, ballot in ballots):
            return Clear(Reason.RECOVERED, Statement("DNS", f"works again in {place}"))
        is_offline = any(ballot.outcome == Outcome.OFFLINE for _, ballot in ballots)
        if is_offline or Incident(NO_INTERNET, incident.subject).key in view.active:
            return Unknown("the location is offline")
        if failing:
            details = (
                f"Name lookups fail on {format_names(sorted(failing))}. "
                "The DNS server may be down, or unable to reach the internet."
            )
            if blind:
                details += f" These checks cannot run: {format_names(sorted(blind))}."
            statement = Statement("DNS", f"is failing in {place}", details)
            return Holds(statement, None if blind else "warning")
        departed = ballots_of_location(self._departed_ballots, incident, checks)
        if ballots or any(ballot.lacks_dns for ballot in departed):
            return Unknown("no lookup has succeeded yet")
        return Clear(Reason.DELETED, Statement(place, "no longer probes any host name"))

    def subjects(self) -> Iterable[Subject]:
        """Return nothing, because `CheckAlerts` already lists the locations."""
        return ()


def _needs_lookup(check: CheckDefinition) -> bool:
    """Return whether a check uses the machine's resolver."""
    target = check.target.server or check.target
    return target.kind == "dns" or not is_ip_address(target.host)
