"""Raises the alerts `heartbeat_failed` and `heartbeat_late`."""

from __future__ import annotations

from collections.abc import Callable, Iterator

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_exact_duration
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_monitor.heartbeats.definitions import KIND, Heartbeat
from priomon_monitor.heartbeats.pings import RESUMED
from priomon_monitor.heartbeats.runs import SUCCESS
from priomon_monitor.heartbeats.schedule import Cron
from priomon_monitor.heartbeats.service import HeartbeatService
from priomon_monitor.heartbeats.status import JobStatus

FAILED = "heartbeat_failed"
LATE = "heartbeat_late"
MAX_FINE_SECONDS = 10.0  # the wall clock can change, and with it when a cron job is due
OUTPUT_WAIT_SECONDS = 3
HOST_REFRESH_NS = 10 * SECOND  # reading the runs of all jobs after every ping would cost too much


class HeartbeatAlerts:
    """The `AlertSource` for heartbeats. `catch_up` asks peers for changes that were missed."""

    rules = (FAILED, LATE)

    def __init__(self, service: HeartbeatService, catch_up: Callable[[], None]) -> None:
        self._service = service
        self._catch_up = catch_up
        self._hosts: dict[Subject, str] = {}
        self._hosts_revision: object = None
        self._hosts_due = 0
        self._late: set[str] = set()
        self._revision: object = None
        self._fine_until = 0.0  # no job can have a problem before this time (s), at `_revision`

    def candidates(self, view: View) -> list[Incident]:
        """Return an incident for each job that has failed or is late."""
        revision, now = self._service.revision, view.now / SECOND
        if revision == self._revision and now < self._fine_until:
            return []
        incidents = []
        late = set()
        fine_seconds = MAX_FINE_SECONDS
        for name, heartbeat in self._service.heartbeats.items():
            status = self._service.status(heartbeat)
            fine_seconds = min(fine_seconds, status.late_in_seconds - 1)  # ages are rounded
            if status.failure:
                incidents.append(Incident(FAILED, _subject(name)))
            if status.lateness:
                incidents.append(Incident(LATE, _subject(name)))
                late.add(name)
        if late - self._late:
            self._catch_up()  # the rule's wait time allows a missed ping to arrive
        self._late = late
        self._revision, self._fine_until = revision, now if incidents else now + fine_seconds
        return incidents

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return whether a job has failed or is late."""
        name = incident.subject.name
        heartbeat = self._service.heartbeats.get(name)
        if heartbeat is None:
            if self._service.is_stored(name):
                return Unknown("this agent cannot read the heartbeat")
            return Clear(Reason.DELETED, Statement(name, "was removed"))
        if heartbeat.paused:
            return Clear(Reason.PAUSED, Statement(name, "was paused"))
        if incident.rule == FAILED:
            return self._observe_failure(heartbeat)
        return self._observe_lateness(heartbeat, incident, view)

    def _observe_failure(self, heartbeat: Heartbeat) -> Observation:
        """Observe a job's latest result. The side that received it needs no majority."""
        name, pings = heartbeat.name, self._service.pings(heartbeat)
        is_first_hand = self._service.was_pinged_on_this_side(heartbeat)
        if failure := self._service.status(heartbeat).failure:
            run = self._service.find_missing_output(heartbeat)
            if run is not None and run.age < OUTPUT_WAIT_SECONDS:
                return Unknown("the run's output has not arrived")
            details = self._service.describe_failure(heartbeat)
            return Holds(Statement(name, failure, details), is_first_hand=is_first_hand)
        if pings.is_new:  # an earlier heartbeat with this name failed
            return Clear(Reason.DELETED, Statement(name, "was removed"))
        if pings.outcome == RESUMED:
            return Clear(Reason.PAUSED, Statement(name, "was paused"))
        if pings.outcome == SUCCESS:
            statement = Statement(name, "has run successfully")
            # A receiver that is only suspected so far may already have a newer failure.
            is_first_hand = is_first_hand and not self._service.is_receiver_suspected(heartbeat)
            return Clear(Reason.RECOVERED, statement, is_first_hand=is_first_hand)
        return Unknown("the job's pings have not arrived")

    def _observe_lateness(
        self, heartbeat: Heartbeat, incident: Incident, view: View
    ) -> Observation:
        status = self._service.status(heartbeat)
        if not status.lateness:
            if status.due_in_seconds is None:
                return Unknown("the job's pings have not arrived")
            return Clear(Reason.RECOVERED, Statement(heartbeat.name, "is no longer late"))
        if (
            self._service.may_lack_pings(-status.late_in_seconds)
            and incident.key not in view.active
        ):
            return Unknown("another machine may have a newer ping")
        if not view.has_majority and not self._service.was_pinged_on_this_side(heartbeat):
            return Unknown("the job reports to a machine that this one cannot reach")
        return Holds(_describe_late(heartbeat, status), may_report=view.is_permanent)

    def dependencies(self) -> dict[Subject, tuple[str, ...]]:
        """Return the names that each job depends on."""
        return {_subject(name): each.depends for name, each in self._service.heartbeats.items()}

    def find_hosts(self, now: int) -> dict[Subject, str]:
        """Return the machine or address of each job whose known runs all came from the same one."""
        if now >= self._hosts_due and self._service.revision != self._hosts_revision:
            self._hosts_due, self._hosts_revision = now + HOST_REFRESH_NS, self._service.revision
            self._hosts = {}
            for name, heartbeat in self._service.heartbeats.items():
                machines = {run.machine for run in self._service.runs(heartbeat) if run.machine}
                if len(machines) == 1:
                    self._hosts[_subject(name)] = machines.pop()
        return self._hosts

    def subjects(self) -> Iterator[Subject]:
        """Return all heartbeats."""
        return map(_subject, self._service.heartbeats)


def _subject(name: str) -> Subject:
    return Subject.of_cluster(KIND, name)


def _describe_late(heartbeat: Heartbeat, status: JobStatus) -> Statement:
    schedule, due_in = heartbeat.schedule, status.due_in_seconds or 0
    if -due_in <= heartbeat.grace_seconds:  # the job is late only because a run has not ended
        details = f"Its grace period is {format_exact_duration(heartbeat.grace_seconds)}."
    elif isinstance(schedule, Cron):
        details = f"It was due at {schedule.format_time(status.due_at)}."
    else:
        details = f"It should run {schedule}."
    return Statement(heartbeat.name, f"is late: it {status.lateness}", details)
