"""Raises the alerts `heartbeat_failed` and `heartbeat_late`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from priomon_core.cluster.incidents import Incident, Subject
from priomon_node.alerts.sources import Problem, SourceContext
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.heartbeats.definitions import KIND, Heartbeat
from priomon_node.heartbeats.pings import RESUMED, SUCCESS
from priomon_node.heartbeats.schedule import Cron
from priomon_node.heartbeats.service import HeartbeatService

FAILED = "heartbeat_failed"
LATE = "heartbeat_late"
RESOLUTIONS: Mapping[Reason, str] = {Reason.PAUSED: "was paused", Reason.DELETED: "was removed"}


class HeartbeatAlerts:
    """The `AlertSource` for heartbeats. `catch_up` asks peers for changes that were missed."""

    rules = (FAILED, LATE)

    def __init__(self, service: HeartbeatService, catch_up: Callable[[], None]) -> None:
        self._service = service
        self._catch_up = catch_up
        self._late: set[str] = set()

    def problems(self, context: SourceContext) -> list[Problem]:
        """Return a problem for each job that has failed or is late."""
        problems = []
        late = set()
        may_lack_pings = self._service.may_lack_pings()
        for name, heartbeat in self._service.heartbeats.items():
            status = self._service.status(heartbeat)
            if status.failure:
                problems.append(Problem(FAILED, _subject(name), Statement(name, status.failure)))
            if status.lateness:
                if may_lack_pings and Incident(LATE, _subject(name)).key not in context.active:
                    continue  # only new alerts wait for the machines that are booting
                late.add(name)
                statement = _describe_late(heartbeat, status.lateness)
                problems.append(Problem(LATE, _subject(name), statement))
        if late - self._late:
            self._catch_up()  # the rule's wait time allows a missed ping to arrive
        self._late = late
        return problems

    def end_reason(self, incident: Incident, context: SourceContext) -> Reason | None:
        """Return why a job's incident has ended, or None if its definition or pings are missing."""
        name = incident.subject.name
        heartbeat = self._service.heartbeats.get(name)
        if heartbeat is None:
            return None if self._service.is_stored(name) else Reason.DELETED
        if heartbeat.paused:
            return Reason.PAUSED
        if incident.rule == FAILED:
            pings = self._service.pings(heartbeat)
            if pings.is_new:
                return Reason.DELETED  # an earlier heartbeat with this name failed
            return {SUCCESS: Reason.RECOVERED, RESUMED: Reason.PAUSED}.get(pings.outcome)
        status = self._service.status(heartbeat)
        has_recovered = status.due_in_seconds is not None and not status.lateness
        return Reason.RECOVERED if has_recovered else None

    def describe_resolution(self, incident: Incident, reason: Reason) -> Statement:
        """Describe the end of a job's incident."""
        recovery = "has run successfully" if incident.rule == FAILED else "is no longer late"
        return Statement(incident.subject.name, RESOLUTIONS.get(reason, recovery))

    def subjects(self) -> Iterator[Subject]:
        """Return all heartbeats."""
        return map(_subject, self._service.heartbeats)


def _subject(name: str) -> Subject:
    return Subject.of_cluster(KIND, name)


def _describe_late(heartbeat: Heartbeat, lateness: str) -> Statement:
    schedule = heartbeat.schedule
    expected = f"at {schedule}" if isinstance(schedule, Cron) else str(schedule)
    return Statement(heartbeat.name, f"is late: it {lateness}", f"It should run {expected}.")
