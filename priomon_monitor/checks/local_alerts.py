"""Raises the warnings about the checks in machines' settings files, as an alert source.

A check that fails is not among them: it is a metric, which the rule `alarm` covers.
"""

from __future__ import annotations

from collections.abc import Iterator

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.shared.checks import DETAILS_TOPIC, LocalCheck, read_local_checks
from priomon_core.shared.status import StatusStore
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_monitor.checks.alerts import CHECK
from priomon_monitor.checks.local import describe_flaky

FLAKY, CERTIFICATE_EXPIRING = "local_check_flaky", "local_certificate_expires"
_RECOVERIES = {
    FLAKY: "no longer fails intermittently",
    CERTIFICATE_EXPIRING: "has a new certificate",
}


class LocalCheckAlerts:
    """The `AlertSource` for local checks that are flaky or have an expiring certificate."""

    rules = tuple(_RECOVERIES)

    def __init__(self, status: StatusStore) -> None:
        self._status = status

    def candidates(self, view: View) -> Iterator[Incident]:
        """Yield an incident for each warning that a running machine has published."""
        for machine in self._status.machines_with(DETAILS_TOPIC):
            checks = read_local_checks(self._status, machine) if machine in view.machines else {}
            for name, check in checks.items():
                subject = Subject.part(machine, CHECK, name)
                yield from (Incident(rule, subject) for rule in _find_problems(check))

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return the state of a warning. A check that fails or has not run has not recovered."""
        node, _, name = incident.subject
        machine, thing = view.machines[node], f"check {name}"
        check = read_local_checks(self._status, node).get(name)
        if check is None:
            if name in machine.readings:
                return Unknown("the check's description has not arrived")
            return Clear(Reason.DELETED, Statement(thing, "was removed"))
        if problem := _find_problems(check).get(incident.rule):
            return Holds(Statement(thing, problem))
        if check.changed_at is None or check.obstacle or name in dict(machine.check_failures):
            return Unknown("the check does not pass")
        if incident.rule == FLAKY and node in view.starting:
            return Unknown("the check has not run often enough since the agent's start")
        return Clear(Reason.RECOVERED, Statement(thing, _RECOVERIES[incident.rule]))

    def subjects(self) -> Iterator[Subject]:
        """Yield the checks of all machines."""
        for machine in self._status.machines_with(DETAILS_TOPIC):
            for name in read_local_checks(self._status, machine):
                yield Subject.part(machine, CHECK, name)


def _find_problems(check: LocalCheck) -> dict[str, str]:
    """Return a predicate for each rule whose condition holds."""
    problems = {}
    if check.failure_rate:
        problems[FLAKY] = describe_flaky(check)
    if check.warning:
        problems[CERTIFICATE_EXPIRING] = f"needs a new certificate: {check.warning}"
    return problems
