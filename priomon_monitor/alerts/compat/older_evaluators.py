"""Warns about the rules that agents of earlier releases evaluate differently."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from priomon_core.formatting import format_names
from priomon_monitor.alerts.evaluation.rulebook import runs_older_release
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import Rule

MAX_NAMES = 10


def describe_older_evaluators(rule: Rule, machines: Iterable[Machine]) -> Iterator[str]:
    """Yield a warning if some of the machines ignore a rule's `average`."""
    if rule.average and (older := sorted(each.name for each in machines if _cannot_average(each))):
        yield (
            f"agents before 0.6.0 evaluate {rule.name} without averaging; "
            f"upgrade {format_names(older, MAX_NAMES)}"
        )


def _cannot_average(machine: Machine) -> bool:
    return runs_older_release(machine) or (machine.release or "").startswith(("0.4.", "0.5."))
