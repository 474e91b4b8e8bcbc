"""Finds the published values that have reached their `alarm` thresholds.

A crossing is published at once, but its rule sees it only with the next sample, and the assessment
waits for a round. Meanwhile it is shown like a pending alert. It is kept apart from the real
alerts, so that it neither starts a rule's wait nor delays a resolution.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from priomon_core.alerting.incidents import Incident, Subject
from priomon_monitor.alerts.evaluation.conditions import Conditions
from priomon_monitor.alerts.evaluation.lifecycle import Alert
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_monitor.alerts.evaluation.sources import Holds
from priomon_node.cluster.machines import Machine


def find_crossings(
    machines: Iterable[Machine], rulebook: Rulebook, now: int
) -> Iterator[tuple[str, Alert]]:
    """Yield an incident and a pending alert for each alarm that a live machine has published."""
    conditions = Conditions({}, (), (), (), now)
    for machine in machines:
        for rule in rulebook.of_machine(machine).values() if machine.is_live else ():
            reading = machine.readings.get(rule.metric)
            if reading is None or rule.has_threshold or not reading.metric.is_above(reading.level):
                continue
            key = Incident(rule.name, Subject(machine.name)).key
            seen = conditions.observe_machine(rule, key, machine)
            if isinstance(seen, Holds):
                text, since = seen.statement.text(machine.name), reading.sampled_at_ns
                yield key, Alert(rule, machine.name, text, since, now, is_check=seen.is_check)
