"""Raises alerts about the containers, units, arrays and disks of all machines.

It reads only the status and configuration stores, so every agent comes to the same result.
Results from an earlier run of a machine's agent may predate a reboot, so they neither raise nor
resolve an alert.
"""

from __future__ import annotations

from collections.abc import Iterator

from priomon_core.cluster.acceptances import is_accepted
from priomon_core.cluster.incidents import Incident, Subject
from priomon_core.shared.health import (
    HealthItem,
    State,
    machines_with_new_items,
    read_counts_generation,
    read_health,
    read_new_items,
)
from priomon_core.shared.stores import Stores
from priomon_node.alerts.sources import Problem, SourceContext
from priomon_node.alerts.wording import Reason, Statement
from priomon_node.inventory.tracker import SERVICE_KINDS
from priomon_node.machine_status import NOUNS
from priomon_node.settings.rules import (
    ARRAY_DEGRADED,
    CONTAINER_FAILING,
    DISK_DEFECTS,
    HEALTH_UNKNOWN,
    SERVICE_UNSTABLE,
    UNIT_FAILING,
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

    def problems(self, context: SourceContext) -> Iterator[Problem]:
        """Yield each unhealthy item, unless it was accepted or was unhealthy from the start."""
        stores = self._stores
        for machine in machines_with_new_items(stores.status):
            if machine not in context.machines:
                continue
            generation = context.machines[machine].generation
            for item in read_new_items(stores.status, machine).values():
                if item.generation != generation:
                    continue
                if item.state is State.OK or item.kind not in RULE_BY_KIND:
                    continue
                if not is_accepted(stores.config, machine, item, context.now):
                    yield _describe_problem(machine, item, context)

    def end_reason(self, incident: Incident, context: SourceContext) -> Reason | None:
        """Return why an incident has ended. An unknown or omitted item has not recovered."""
        machine, kind, name = incident.subject
        health = read_health(self._stores.status, machine)
        generation = context.machines[machine].generation
        if health is None or read_counts_generation(self._stores.status, machine) != generation:
            return None
        item = health.items.get((kind, name))
        if item is None:
            return Reason.DELETED if health.lists_all(kind) else None
        if item.generation != generation:
            return None
        if item.is_clear:
            return Reason.DELETED if item.is_gone else Reason.RECOVERED
        if incident.rule == HEALTH_UNKNOWN and item.state is not State.UNKNOWN:
            return Reason.RECOVERED  # another rule reports what was found
        if is_accepted(self._stores.config, machine, item, context.now):
            return Reason.ACCEPTED
        return None

    def describe_resolution(self, incident: Incident, reason: Reason) -> Statement:
        """Describe the end of an incident."""
        machine, kind, name = incident.subject
        thing = _name_with_noun(incident.rule, kind, name)
        if reason == Reason.ACCEPTED:
            details = "It raises an alert again if it gets worse."
            return Statement(thing, "was accepted as it is", details)
        if reason == Reason.DELETED:
            return Statement(thing, "is no longer present or monitored")
        if incident.rule == HEALTH_UNKNOWN:
            return Statement(thing, "can be checked again")
        item = read_new_items(self._stores.status, machine).get((kind, name))
        if item is None or item.state is not State.OK:
            return Statement(thing, "has recovered")
        return Statement(thing, item.predicate)

    def subjects(self) -> Iterator[Subject]:
        """Yield the containers, disks and other items that machines list in their health status.

        Machines publish only a count of their healthy items, so those are usually missing.
        """
        status = self._stores.status
        for machine in status.machines():
            if health := read_health(status, machine):
                yield from (Subject(machine, kind, name) for kind, name in health.items)


def _describe_problem(machine: str, item: HealthItem, context: SourceContext) -> Problem:
    subject = Subject.part(machine, item.kind, item.name)
    rule = RULE_BY_KIND[item.kind]
    has_failed = item.state is State.FAILING or Incident(rule, subject).key in context.active
    if item.state is State.UNKNOWN:
        rule = HEALTH_UNKNOWN
    elif item.kind in SERVICE_KINDS and not has_failed:
        rule = SERVICE_UNSTABLE  # the warning is often a single restart, so this rule waits longer
    statement = Statement(_name_with_noun(rule, item.kind, item.name), item.predicate)
    return Problem(rule, subject, statement, None if item.state is State.FAILING else "warning")


def _name_with_noun(rule: str, kind: str, name: str) -> str:
    """Return an item's name with its kind in front, such as "container web".

    The kind is left out if the name is clear without it. It is also left out for the rule
    `health_unknown`, where the name may be that of a whole data source, such as Docker.
    """
    if kind in SELF_EXPLANATORY_KINDS or kind not in NOUNS or rule == HEALTH_UNKNOWN:
        return name
    return f"{NOUNS[kind]} {name}"
