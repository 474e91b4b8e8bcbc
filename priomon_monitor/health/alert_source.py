"""Raises alerts about the containers, units, arrays and disks of all machines.

It reads only the status and configuration stores, so every agent comes to the same result.
Results from an earlier run of a machine's agent may predate a reboot, so they neither raise nor
resolve an alert.
"""

from __future__ import annotations

from collections.abc import Iterator

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.cluster.acceptances import is_accepted
from priomon_core.shared.health import (
    HealthItem,
    State,
    machines_with_new_items,
    read_counts_generation,
    read_health,
    read_new_items,
)
from priomon_core.shared.registry import Stores
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Observation, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_monitor.health.inspection.runner import SERVICE_KINDS
from priomon_node.cluster.machine_status import NOUNS
from priomon_node.settings.rules import (
    ARRAY_DEGRADED,
    CONTAINER_FAILING,
    DISK_DEFECTS,
    HEALTH_UNKNOWN,
    SERVICE_UNSTABLE,
    UNIT_FAILING,
    Severity,
)

RULE_BY_KIND = {
    "container": CONTAINER_FAILING,
    "unit": UNIT_FAILING,
    "md": ARRAY_DEGRADED,
    "zfs": ARRAY_DEGRADED,
    "btrfs": ARRAY_DEGRADED,
    "disk": DISK_DEFECTS,
}
SELF_EXPLANATORY_KINDS = ("unit", "md")  # names such as backup.service and md0 need no noun


class HealthAlerts:
    """The `AlertSource` for the containers, units, arrays and disks that machines report on."""

    rules = (*dict.fromkeys(RULE_BY_KIND.values()), SERVICE_UNSTABLE, HEALTH_UNKNOWN)

    def __init__(self, stores: Stores) -> None:
        self._stores = stores

    def candidates(self, view: View) -> Iterator[Incident]:
        """Yield an incident for each unhealthy item that was not unhealthy from the start."""
        status = self._stores.status
        for machine in machines_with_new_items(status):
            if machine in view.machines:
                for item in read_new_items(status, machine).values():
                    if item.state is not State.OK and item.kind in RULE_BY_KIND:
                        yield _incident_of(machine, item, view)

    def observe(self, incident: Incident, view: View) -> Observation:
        """Return the state of an item's incident. An unknown or omitted item has not recovered."""
        machine, kind, name = incident.subject
        status, generation = self._stores.status, view.machines[machine].generation
        thing = _name_with_noun(incident.rule, kind, name)
        deleted = Clear(Reason.DELETED, Statement(thing, "is no longer present or monitored"))
        new_item = read_new_items(status, machine).get((kind, name))
        health = read_health(status, machine) if new_item is None else None
        item = new_item or (None if health is None else health.items.get((kind, name)))
        if item is None:
            is_complete = health is not None and health.lists_all(kind)
            is_current = read_counts_generation(status, machine) == generation
            return deleted if is_complete and is_current else Unknown("the list is incomplete")
        if item.generation != generation:
            return Unknown("the item was checked before the agent restarted")

        checked_again = Clear(Reason.RECOVERED, Statement(thing, "can be checked again"))
        if item.is_clear and item.is_gone:
            return deleted
        if incident.rule == HEALTH_UNKNOWN and item.state is not State.UNKNOWN:
            return checked_again  # another rule reports what was found
        if item.is_clear:
            predicate = item.predicate if item.state is State.OK else "has recovered"
            return Clear(Reason.RECOVERED, Statement(thing, predicate))
        if is_accepted(self._stores.config, machine, item, view.now):
            details = "It raises an alert again if it gets worse."
            return Clear(Reason.ACCEPTED, Statement(thing, "was accepted as it is", details))
        if new_item is None or item.state is State.OK or item.kind not in RULE_BY_KIND:
            return Unknown("the item has not recovered yet")
        if _incident_of(machine, item, view) != incident:
            return Unknown("another rule covers the item's state")
        severity: Severity | None = None if item.state is State.FAILING else "warning"
        return Holds(
            Statement(_name_with_noun(incident.rule, kind, item.name), item.predicate), severity
        )

    def subjects(self) -> Iterator[Subject]:
        """Yield the containers, disks and other items that machines list in their health status.

        Machines publish only a count of their healthy items, so those are usually missing.
        """
        status = self._stores.status
        for machine in status.machines():
            if health := read_health(status, machine):
                yield from (Subject(machine, kind, name) for kind, name in health.items)


def _incident_of(machine: str, item: HealthItem, view: View) -> Incident:
    """Return the incident for an unhealthy item."""
    incident = Incident(RULE_BY_KIND[item.kind], Subject.part(machine, item.kind, item.name))
    if item.state is State.UNKNOWN:
        return incident._replace(rule=HEALTH_UNKNOWN)
    has_failed = item.state is State.FAILING or incident.key in view.active
    if item.kind in SERVICE_KINDS and not has_failed:
        # The warning is often a single restart, so this rule waits longer.
        return incident._replace(rule=SERVICE_UNSTABLE)
    return incident


def _name_with_noun(rule: str, kind: str, name: str) -> str:
    """Return an item's name with its kind in front, such as "container web".

    The kind is left out if the name is clear without it. It is also left out for the rule
    `health_unknown`, where the name may be that of a whole data source, such as Docker.
    """
    if kind in SELF_EXPLANATORY_KINDS or kind not in NOUNS or rule == HEALTH_UNKNOWN:
        return name
    return f"{NOUNS[kind]} {name}"
