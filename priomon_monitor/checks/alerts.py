"""Raises the built-in alerts about shared checks, as an alert source.

An unknown verdict never ends an alert, and neither does a worse problem of the same check. Nor
does the loss of the machine whose votes raised the alert, until other machines have taken over.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import chain

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.cluster.verdict import Ballot, Status, Verdict, decide
from priomon_core.cluster.votes import Outcome
from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_names
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_monitor.checks import wording
from priomon_monitor.checks.definitions import CheckDefinition
from priomon_node.settings.rules import Severity

CHECK, LOCATION = "check", "location"  # kinds of subjects
CHECK_DOWN = "check_down"
CHECK_PARTIAL = "check_partial"
CHECK_UNKNOWN = "check_unknown"
CHECK_FLAKY = "check_flaky"
CHECK_SLOW = "check_slow"
CERTIFICATE_EXPIRING = "certificate_expiring"
NO_INTERNET = "no_internet"

UNNAMED_LOCATION = "local"  # the subject for machines in a private network without the tag
# A new outage waits this long at most for other checks that are about to fail, so that they share
# one message.
MAX_BATCH_WAIT_NS = 20 * SECOND

LastBallots = Callable[[Incident, Iterable[CheckDefinition]], Iterable[Ballot]]

_RECOVERIES = {
    CHECK_DOWN: "is up again",
    CHECK_PARTIAL: "works from all probing machines again",
    CHECK_UNKNOWN: "can be checked again",
    CHECK_FLAKY: "no longer fails intermittently",
    CHECK_SLOW: "is no longer slow",
    CERTIFICATE_EXPIRING: "has a new certificate",
}


def down_incident(check: str) -> str:
    """Return the key of the incident for a check that is down."""
    return Incident(CHECK_DOWN, Subject.of_cluster(CHECK, check)).key


@dataclass(eq=False)
class CheckAlerts:
    """The `AlertSource` for checks that are down, slow or have an expiring certificate.

    `read` returns the current check definitions and verdicts, by name. `exists` returns whether a
    check exists, even if this agent cannot decrypt its definition, as during a key change.
    `departed_ballots` returns the last votes of the machines that went down during an incident,
    for the given checks, until others have taken over; `replaced_ballots` returns them from then
    on. `is_pending` returns whether an incident has not fired yet.
    """

    rules = (*_RECOVERIES, NO_INTERNET)

    read: Callable[[], tuple[Mapping[str, CheckDefinition], Mapping[str, Verdict]]]
    exists: Callable[[str], bool]
    departed_ballots: LastBallots
    is_pending: Callable[[Incident], bool]
    replaced_ballots: LastBallots = lambda incident, checks: ()
    _checks: Mapping[str, CheckDefinition] = field(default_factory=dict)
    _verdicts: Mapping[str, Verdict] = field(default_factory=dict)
    _problems: dict[Incident, Holds] = field(default_factory=dict)
    _waiting: Container[Incident] = ()  # new outages that wait for related ones
    _batch_started: int | None = None

    def candidates(self, view: View) -> Iterable[Incident]:
        """Return the problems of all checks, and of locations that have lost internet access."""
        checks, verdicts = self.read()
        if checks is not self._checks or verdicts is not self._verdicts:
            self._checks, self._verdicts = checks, verdicts
            self._problems = dict(self._find_offline_locations())
            for name, verdict in verdicts.items():
                self._problems |= _find_problems(checks[name], verdict)
        self._waiting = self._wait_for_batch(view)
        return self._problems

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return the state of a check's or a location's incident."""
        if incident in self._waiting:
            return Unknown("other checks are about to fail")
        if incident in self._problems:
            return self._problems[incident]
        reason = self._end_reason(incident)
        if reason is None:
            return Unknown("the votes do not show a recovery")
        if incident.rule == CHECK_PARTIAL and reason == Reason.RECOVERED:
            name = incident.subject.name
            ballots = self.replaced_ballots(incident, [self._checks[name]])
            if gone := sorted(each.machine for each in ballots if each.outcome == Outcome.FAILING):
                predicate = f"is no longer probed from {format_names(gone)}, from which it failed"
                return Clear(Reason.DELETED, Statement(name, predicate))
        return Clear(reason, _describe_resolution(incident, reason))

    def _wait_for_batch(self, view: View) -> list[Incident]:
        """Return the new outages to hold back, so that related ones share one notification.

        Outages are held back while other checks are about to fail, for at most `MAX_BATCH_WAIT_NS`.
        """
        new = [
            incident
            for incident in self._problems
            if incident.rule == CHECK_DOWN and incident.key not in view.active
        ]
        if not new:
            self._batch_started = None
            return []
        if self._batch_started is None:
            self._batch_started = view.now
        more_may_follow = any(
            verdict.status != Status.DOWN and verdict.votes(Outcome.RETRYING)
            for verdict in self._verdicts.values()
        )
        if more_may_follow and view.now - self._batch_started < MAX_BATCH_WAIT_NS:
            return new
        return []

    def _ballots_by_location(self) -> dict[str, dict[str, list[Ballot]]]:
        """Group the machines' votes on checks by the machine's location, and then by check.

        Votes on targets that are known to have no public address are left out.
        """
        locations: dict[str, dict[str, list[Ballot]]] = {}
        for check, verdict in self._verdicts.items():
            for ballot in verdict.ballots:
                if ballot.vote is None or ballot.vote.is_public:
                    by_check = locations.setdefault(location_subject(ballot.location).name, {})
                    by_check.setdefault(check, []).append(ballot)
        return locations

    def _find_offline_locations(self) -> Iterator[tuple[Incident, Holds]]:
        """Yield a problem for each location that seems to have lost its internet connection."""
        for location, by_check in self._ballots_by_location().items():
            ballots = list(chain.from_iterable(by_check.values()))
            offline = {ballot.machine for ballot in ballots if ballot.outcome == Outcome.OFFLINE}
            unknown = [check for check in by_check if _is_blind(self._verdicts[check])]
            if not offline or (not unknown and any(map(_shows_connection, ballots))):
                continue
            details = f"{format_names(sorted(offline))} cannot look up or reach any public target."
            severity: Severity | None = "warning"
            if unknown:
                names = format_names(unknown)
                details += f" If the internet connection works, these checks are down: {names}."
                severity = None
            statement = Statement(describe_location(location), "seems to be offline", details)
            yield Incident(NO_INTERNET, location_subject(location)), Holds(statement, severity)

    def _end_reason(self, incident: Incident) -> Reason | None:
        """Return why a check's or location's incident has ended, or None if that is unknown."""
        name = incident.subject.name
        if incident.rule == NO_INTERNET:
            by_check = self._ballots_by_location().get(name)
            if by_check is None:
                departed = ballots_of_location(self.departed_ballots, incident, self._checks)
                was_offline = any(ballot.outcome == Outcome.OFFLINE for ballot in departed)
                return None if was_offline else Reason.DELETED
            ballots = chain.from_iterable(by_check.values())
            return Reason.RECOVERED if any(map(_shows_connection, ballots)) else None
        if name not in self._checks:
            return None if self.exists(name) else Reason.DELETED
        if self._checks[name].paused:
            return Reason.PAUSED
        if incident.rule == CHECK_PARTIAL and self._has_failing_machine_departed(incident):
            return None
        verdict = self._verdicts[name]
        if incident.rule == CHECK_DOWN and self._is_down_with_departed_votes(incident, verdict):
            return None
        if incident.rule == CHECK_UNKNOWN and _is_blind(verdict) and self.is_pending(incident):
            # The location's alert covers this time, so it must not count towards this rule's wait.
            return Reason.RECOVERED
        return Reason.RECOVERED if _has_recovered(incident.rule, verdict) else None

    def _has_failing_machine_departed(self, incident: Incident) -> bool:
        """Return whether the incident's check was failing from a machine when it went down."""
        ballots = self.departed_ballots(incident, [self._checks[incident.subject.name]])
        return any(ballot.outcome == Outcome.FAILING for ballot in ballots)

    def _is_down_with_departed_votes(self, incident: Incident, verdict: Verdict) -> bool:
        """Return whether a partial failure is an outage if departed machines' last votes count."""
        if verdict.status != Status.PARTIAL:
            return False  # old votes must not keep the alert open once no running machine fails
        departed = self.departed_ballots(incident, [self._checks[incident.subject.name]])
        # For a short time, a departed machine also has an empty ballot in the verdict.
        ballots = {ballot.machine: ballot for ballot in chain(verdict.ballots, departed)}
        return decide(list(ballots.values())) == Status.DOWN

    def subjects(self) -> list[Subject]:
        """Return everything that this source can alert on: all checks and all probe locations."""
        checks, verdicts = self.read()
        locations = {ballot.location for each in verdicts.values() for ballot in each.ballots}
        subjects = [Subject.of_cluster(CHECK, name) for name in checks]
        return subjects + [location_subject(location) for location in sorted(locations)]


def _find_problems(check: CheckDefinition, verdict: Verdict) -> Iterator[tuple[Incident, Holds]]:
    def problem(rule: str, predicate: str, details: str = "") -> tuple[Incident, Holds]:
        subject = Subject.of_cluster(CHECK, check.name)
        return Incident(rule, subject), Holds(Statement(check.name, predicate, details))

    if verdict.status == Status.DOWN:
        yield problem(CHECK_DOWN, f"is down: {wording.describe_down(verdict)}")
    elif verdict.status == Status.UNKNOWN and not _is_blind(verdict):
        yield problem(CHECK_UNKNOWN, f"has no verdict: {wording.describe_unknown(check, verdict)}")
    elif verdict.status == Status.PARTIAL:
        advice = "If that is expected, limit the check to the machines that can reach it."
        yield problem(CHECK_PARTIAL, wording.describe_partial(verdict), advice)
    if verdict.is_flaky:
        yield problem(CHECK_FLAKY, wording.describe_flaky(verdict))
    if verdict.is_reachable and verdict.is_slow:
        yield problem(CHECK_SLOW, f"is slow: it {wording.describe_slow(check, verdict.seconds)}")
    if verdict.is_reachable and (expiry := wording.describe_expiry(verdict)):
        yield problem(CERTIFICATE_EXPIRING, f"needs a new certificate: {expiry}")


def _describe_resolution(incident: Incident, reason: Reason) -> Statement:
    """Return the text that announces the end of a check's or location's incident."""
    name = incident.subject.name
    if incident.rule == NO_INTERNET:
        is_online = reason == Reason.RECOVERED
        predicate = "is online again" if is_online else "no longer probes public addresses"
        return Statement(describe_location(name), predicate)
    if reason == Reason.DELETED:
        return Statement(f"the check {name}", "was removed")
    if reason == Reason.PAUSED:
        return Statement(f"the check {name}", "was paused")
    return Statement(name, _RECOVERIES[incident.rule])


def _has_recovered(rule: str, verdict: Verdict) -> bool:
    """Return whether a verdict shows that the condition of a rule no longer holds."""
    if rule == CHECK_UNKNOWN:
        return verdict.status != Status.UNKNOWN
    if rule == CHECK_PARTIAL:
        return verdict.status == Status.UP and all(
            ballot.outcome == Outcome.PASSING for ballot in verdict.voters
        )
    return verdict.is_reachable


def _is_blind(verdict: Verdict) -> bool:
    """Return whether a check's state is unknown because its machines are offline or lack DNS."""
    return not verdict.voters and any(
        ballot.outcome == Outcome.OFFLINE or ballot.lacks_dns for ballot in verdict.ballots
    )


def _shows_connection(ballot: Ballot) -> bool:
    """Return whether a machine's vote on a public target shows that the machine is online."""
    vote = ballot.vote
    if vote is None:
        return False
    return vote.outcome in (Outcome.PASSING, Outcome.FAILING) and not vote.may_be_offline


def ballots_of_location(
    read: LastBallots, incident: Incident, checks: Mapping[str, CheckDefinition]
) -> Iterator[Ballot]:
    """Return the last votes from an incident's location on the checks that are not paused."""
    ballots = read(incident, [check for check in checks.values() if not check.paused])
    return (each for each in ballots if location_subject(each.location) == incident.subject)


def location_subject(location: str) -> Subject:
    """Return the subject of the alerts about a location."""
    return Subject.of_cluster(LOCATION, location or UNNAMED_LOCATION)


def describe_location(name: str) -> str:
    """Return a text such as "the location office" for the name of a location's subject."""
    return "the local network" if name == UNNAMED_LOCATION else f"the location {name}"
